/** A script that declares no keys is atomic, or is refused before it writes. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MAX_LOCKED_KEYS } from '../../src/cache/options.ts'
import { numbersOf, TransactionScene } from '../support/transaction-scene.ts'

const test = suite('simulation: scripts without keys')

const script = (code: string, ...args: string[]): string[] => ['EVAL', code, '0', ...args]

test('concurrent scripts lose no update, also if a key depends on a value', () => {
  const scene = new TransactionScene('cache')
  const append = script(`local id = (redis.call('GET', 'last') or 0) + 1
    redis.call('SET', 'last', id)
    return redis.call('INCR', 'item' .. id)`)
  const crossed = (a: string, b: string): string[] =>
    script(
      "if redis.call('INCR', ARGV[1]) > 0 and redis.call('GET', ARGV[1] .. '-other') then redis.call('INCR', ARGV[2]) end return 1",
      a,
      b,
    )
  const [x, y] = [scene.keyAt(scene.members[0]), scene.keyAt(scene.members[2])]
  const replies: string[] = []
  let crossings = 0
  scene.last(scene.members[0], `MSET ${x}-other 1 ${y}-other 1`)
  scene.setRoundTrip(4)
  for (let client = 0; client < 6; client++)
    scene.repeat(
      client,
      () => [append],
      (reply) => replies.push(reply),
    )
  scene.repeat(
    0,
    () => [crossed(x, y)],
    () => crossings++,
  )
  scene.repeat(
    2,
    () => [crossed(y, x)],
    () => crossings++,
  )
  scene.run.clock.advance(3000)
  scene.finish()
  assert.equal([scene.errors, [...new Set(replies)]], [[], [':1']])
  assert.equal(numbersOf(scene.last(scene.members[1], `MGET last ${x} ${y}`)), [replies.length, crossings, crossings])
  assert.ok(replies.length > 50 && crossings > 10, `${replies.length} and ${crossings} calls`)
  scene.run.close()
})

test('a script that cannot be atomic is refused, and has written nothing', () => {
  const scene = new TransactionScene('cache')
  const [via] = scene.members
  const many = script(`for i = 0, ${MAX_LOCKED_KEYS} do redis.pcall('SET', 'key' .. i, 1) end`)
  const chain = script("local key = 'link' while key do redis.call('SET', 'seen', 1) key = redis.call('GET', key) end")
  assert.match(scene.last(via, many), /^-OVERLIMIT .*nothing was written/)
  assert.is(scene.last(via, 'DBSIZE'), ':0')
  const links = Array.from({ length: 200 }, (_, i) => [`link${i || ''}`, `link${i + 1}`])
  scene.last(via, ['MSET', ...links.flat()])
  scene.setRoundTrip(100)
  assert.match(scene.last(via, chain), /^-OVERLIMIT .*nothing was written/)
  assert.is(scene.last(via, 'EXISTS seen'), ':0')
  const large = script("for i = 1, 12 do redis.call('SETRANGE', 'large' .. i, 999999, 'x') end")
  assert.match(scene.last(via, large), /^-OVERLIMIT the writes/)
  assert.is(scene.last(via, 'EXISTS large1'), ':0')
  scene.run.close()
})

test('a loop that waits for a value ends early while its key seems missing', () => {
  const scene = new TransactionScene('cache')
  const [via] = scene.members
  const drain = script("for n = 1, 1e9 do if redis.call('LPOP', 'list') == 'c' then return n end end")
  assert.is(scene.last(via, 'RPUSH list a b c d', drain), ':3')
  scene.run.close()
})

test('a script may move and rename keys that it has not declared', () => {
  const scene = new TransactionScene('cache')
  const [via, other] = scene.members
  const [a, b] = [scene.keyAt(via), scene.keyAt(other)]
  const rename = script("redis.call('RENAME', ARGV[1], ARGV[2]) return redis.call('MOVE', ARGV[2], 1)", a, b)
  const replies = scene.ask(scene.connect(via), [`SET ${a} 7`, rename, `EXISTS ${a} ${b}`, 'SELECT 1', `GET ${b}`])
  assert.equal(replies, ['+OK', ':1', ':0', '+OK', '$1 7'])
  scene.run.close()
})

test.run()
