/** A script may use keys that it has not declared. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MAX_LOCKED_KEYS } from '../../src/cache/options.ts'
import { multi, TransactionScene } from '../support/transaction-scene.ts'

const test = suite('simulation: further keys of scripts')

let scripts = 0
/** Each script is new to the members, so that they cannot know what it needs. */
const script = (code: string, keys: string[], ...args: string[]): string[] => [
  'EVAL',
  `-- ${scripts++}\n${code}`,
  String(keys.length),
  ...keys,
  ...args,
]

test('a script that finds a further key runs and publishes exactly once', () => {
  const scene = new TransactionScene('cache')
  const [own, other] = [scene.keyAt(scene.members[0]), scene.keyAt(scene.members[1])]
  let messages = 0
  scene.members[2].node.cache.cluster.subscribe(() => ++messages)
  const code =
    "redis.call('INCR', KEYS[1]) redis.call('PUBLISH', 'news', 'x') redis.pcall('INCR', ARGV[1]) return redis.call('GET', KEYS[1])"
  let calls = 0
  for (const via of scene.members) {
    assert.is(scene.last(via, script(code, [own], other)), `$1 ${++calls}`)
    assert.is(
      scene.last(via, `WATCH ${own}`, ...multi(script(code.replace('pcall', 'call'), [own], other))),
      `*1 $1 ${++calls}`,
    )
  }
  scene.run.clock.advance(100)
  assert.equal([scene.last(scene.members[0], `GET ${other}`), messages], [`$1 ${calls}`, calls])
  scene.run.close()
})

test('a pipeline keeps its order around a script that finds a further key', () => {
  const scene = new TransactionScene('cache')
  const [own, other] = [scene.keyAt(scene.members[0]), scene.keyAt(scene.members[1])]
  const code = "if ARGV[2] then redis.call('APPEND', ARGV[1], 's') end return redis.call('APPEND', KEYS[1], 's')"
  for (const via of scene.members) {
    const around = (one: string[]): string =>
      scene.last(via, `MSET ${own} a ${other} a`, one, `APPEND ${own} b`, `APPEND ${other} b`, `MGET ${own} ${other}`)
    assert.is(around(script(code, [own], other, 'yes')), '*2 $3 asb $3 asb')
    // This script has kept to its slot so far, so only the commands on that slot wait for it.
    const known = script(code, [own], other)
    scene.last(via, known)
    assert.match(around([...known, 'yes']), /^\*2 \$3 asb /)
    assert.is(around([...known, 'yes']), '*2 $3 asb $3 asb')
  }
  scene.run.close()
})

test('a script may delete more values than copies could hold, and still read some', () => {
  const scene = new TransactionScene('cache')
  const [via] = scene.members
  const keys = Array.from({ length: 400 }, (_, i) => `page${i}`)
  for (const key of keys) scene.last(via, `SETRANGE ${key} 99999 x`, `ZADD tag 0 ${key}`)
  const code = `local last = redis.call('GET', KEYS[#KEYS])
    for i = 1, #KEYS do redis.call('DEL', KEYS[i]) redis.call('ZREM', ARGV[1], KEYS[i]) end return #last`
  assert.equal([scene.last(via, script(code, keys, 'tag')), scene.last(via, 'DBSIZE')], [':100000', ':0'])
  scene.run.close()
})

test('beyond the limit, a further key gets an error that the script can catch', () => {
  const scene = new TransactionScene('cache')
  const loop = (call: string): string[] =>
    script(
      `redis.call('INCR', KEYS[1]) local refused = 0
      for i = 0, ${MAX_LOCKED_KEYS} do if type(redis.${call}('DEL', 'key' .. i)) == 'table' then refused = refused + 1 end end
      return refused`,
      ['calls'],
    )
  const via = scene.membersFor('calls')[1]
  assert.ok(Number(scene.last(via, loop('pcall')).slice(1)) > 0.9 * MAX_LOCKED_KEYS)
  assert.match(scene.last(via, loop('call')), /^-OVERLIMIT Script attempted to access a non local key/)
  assert.is(scene.last(via, 'GET calls'), '$1 1')
  scene.run.close()
})

test('keys that seem missing lock no limit away, and count neither as misses nor as idle', () => {
  const scene = new TransactionScene('cache')
  const [primary, via] = scene.membersFor('bucket:2')
  const search =
    "for i = 0, 86400 do local value = redis.call('GET', 'bucket:' .. i) if value then return value end end"
  scene.last(primary, 'SET bucket:2 found')
  scene.run.clock.advance(5000)
  assert.is(scene.last(via, script(search, [])), '$5 found')
  const { getsTotal, hitsTotal } = via.node.stats().cache
  assert.equal([getsTotal, hitsTotal, scene.last(primary, 'OBJECT IDLETIME bucket:2')], [3, 1, ':0'])
  scene.run.close()
})

test('a transaction over several slots is whole, although its scripts run at their primaries', () => {
  const scene = new TransactionScene('cache')
  const [via, first, second] = scene.members
  const [source, target, other] = [scene.keyAt(first), scene.keyAt(second), scene.keyAt(via)]
  let messages = 0
  via.node.cache.cluster.subscribe(() => ++messages)
  const exec = (code: string): string[] => {
    const one = script(`redis.call('INCR', KEYS[1]) redis.call('PUBLISH', 'news', 'x') ${code}`, [target], other)
    const reply = scene.last(via, `MSET ${source} 1 ${target} 0 ${other} 0`, ...multi(one, `DEL ${source}`))
    scene.run.clock.advance(100)
    return [
      reply.replace(/(-OVERLIMIT)[^-]*/g, '$1'),
      `${scene.last(via, `MGET ${source} ${target} ${other}`)} ${messages}`,
    ]
  }
  assert.equal(exec("return string.rep('x', 2^30)"), ['-OVERLIMIT', '*3 $1 1 $1 0 $1 0 0'])
  assert.equal(exec('return 7'), ['*2 :7 :1', '*3 $-1 $1 1 $1 0 1'])
  assert.equal(exec("return redis.call('INCR', ARGV[1])"), ['*2 :1 :1', '*3 $-1 $1 1 $1 1 2'])
  assert.equal(exec("return redis.call('SETRANGE', KEYS[1], 400000000, 'x')"), [
    '*2 -OVERLIMIT-OVERLIMIT',
    '*3 $1 1 $1 1 $1 0 3',
  ])
  scene.run.close()
})

test('a transaction with thousands of scripts that publish has no limit of copies', () => {
  const scene = new TransactionScene('cache')
  const [eval_, code] = script("redis.call('PUBLISH', 'news', 'x') return redis.call('INCR', KEYS[1])", []) as [
    string,
    string,
  ]
  const scripts = Array.from({ length: 4500 }, (_, i) => [eval_, code, '1', `key${i % 100}`])
  assert.not.match(scene.last(scene.members[0], ...multi(...scripts)), '-')
  assert.is(scene.last(scene.members[1], 'GET key7'), '$2 45')
  scene.run.close()
})

test('a script reads many large values in a few round trips', () => {
  const scene = new TransactionScene('cache')
  const [via] = scene.members
  const keys = Array.from({ length: 400 }, (_, i) => `page${i}`)
  for (const key of keys) scene.last(via, `SETRANGE ${key} 99999 x`)
  scene.setRoundTrip(100)
  const code = "local sum = 0 for i = 1, #KEYS do sum = sum + #redis.call('GET', KEYS[i]) end return sum"
  assert.is(scene.last(via, script(code, keys)), ':40000000')
  scene.run.close()
})

test.run()
