/** A member that forwards replies as the primary does. */
import '../support/few-slots.ts'
import { connect, type Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { slotOf } from '../../src/model/slot.ts'
import { type Say, SimulatedResp } from '../support/simulated-resp.ts'

const test = suite('simulation: the same replies through a member that forwards')

const HERE = 'jackdaw-0'

let scene: SimulatedResp
let say: Say
const sockets: Socket[] = []
/** Hash tags whose primaries are the two other members. */
let far = ''
let further = ''

function tagOf(name: string): string {
  const { topology } = scene.run.instance(HERE).node.cache
  for (let i = 0; ; i++) if (topology.ownerFor(slotOf(Buffer.from(`{${i}}`))) === name) return `{${i}}`
}

test.before(async () => {
  scene = new SimulatedResp({ nodes: 3, seed: 1 })
  await scene.advance(10_000)
  say = await scene.connect(HERE)
  far = tagOf('jackdaw-1')
  further = tagOf('jackdaw-2')
})
test.before.each(async () => {
  await say('FLUSHALL')
  await scene.advance(500)
})
test.after.each(() => {
  for (const socket of sockets.splice(0)) socket.destroy()
})
test.after(() => scene.close())

/** Connects a client. The result sends lines, and returns all that arrives until it is quiet. */
async function listener(setup: string): Promise<(lines?: string) => Promise<string>> {
  const socket = connect(await scene.portOf(HERE), '127.0.0.1')
    .on('error', () => {})
    .setNoDelay()
  sockets.push(socket)
  let heard = ''
  socket.on('data', (bytes) => (heard += String(bytes).replaceAll('\r\n', ' ')))
  const ping = async (lines: string): Promise<void> => {
    socket.write(`${lines}\nPING\n`)
    while (!heard.includes('+PONG ')) await scene.during(setImmediate())
    heard = heard.replace('+PONG ', '')
  }
  const exchange = async (lines: string = ''): Promise<string> => {
    await ping(lines)
    await scene.advance(200)
    await ping('')
    const all = heard.trim()
    heard = ''
    return all
  }
  await exchange(setup)
  return exchange
}

const TRACKING = 'HELLO 3\nCLIENT TRACKING ON'
const invalidation = (key: string): string => `>2 $10 invalidate *1 $${key.length} ${key}`

test('a script tracks the keys that it reads, and not those that it declares', async () => {
  const script = `EVAL_RO "return redis.call('STRLEN', KEYS[1]..'x')" 1 ${far}`
  const client = await listener(TRACKING)
  for (const [lines, reply] of [
    [script, ':0'],
    [`MULTI\n${script}\nEXEC`, '+OK +QUEUED *1 :1'],
  ]) {
    assert.is(await client(lines), reply)
    await say(`MSET ${far} 1 ${far}x 1`)
    assert.is(await client(), invalidation(`${far}x`))
  }
})

test('a change that overtakes the reply of a script is reported after it', async () => {
  const client = await listener(`${TRACKING}\nCLIENT ACK REPLICA`)
  const script = `EVAL "redis.call('GET', KEYS[1]..'x') return redis.call('INCR', KEYS[1]..'x')" 1 ${far}`
  assert.is(await client(script), `:1 ${invalidation(`${far}x`)}`)
})

test('a script that reads too many keys to report empties the cache of its client', async () => {
  const client = await listener(TRACKING)
  const script = `EVAL "for i = 1, 2000 do redis.call('GET', KEYS[1]..string.rep('x', 240)..i) end return 1" 1 ${far}`
  assert.is(await client(script), ':1 >2 $10 invalidate _')
})

test("the invalidation for a client's own write follows the reply", async () => {
  const client = await listener(`${TRACKING}\nCLIENT ACK REPLICA\nGET ${far}`)
  assert.is(await client(`INCR ${far}`), `:1 ${invalidation(far)}`)
})

test('CLIENT PAUSE WRITE holds back the scripts that may write, and their clients count as blocked', async () => {
  const [alone, queued] = [await scene.connect(HERE), await scene.connect(HERE)]
  const increment = ["return redis.call('INCR', KEYS[1])", '1', far]
  await queued('MULTI')
  await queued('EVAL', ...increment)
  await say('CLIENT PAUSE 600000 WRITE')
  const replies = Promise.all([alone('EVAL', ...increment), queued('EXEC')])
  assert.is(await say('EVAL_RO', 'return 1', '1', far), ':1')
  assert.is(await say('EVAL', '#!lua flags=no-writes\nreturn 1', '1', far), ':1')
  const [value, info] = [await say(`GET ${far}`), await say('INFO clients')]
  await say('CLIENT UNPAUSE')
  await replies
  assert.is(value, '$-1')
  assert.match(info, 'blocked_clients:2')
  assert.is(await say(`GET ${far}`), '$1 2')
  assert.match(await say('INFO clients'), 'blocked_clients:0')
})

const transactions = (): number => scene.run.instance(HERE).node.stats().cache.transactionsTotal

test('XREAD reads streams of several members without locks, and a missing group delivers nothing', async () => {
  for (const key of [far, further]) await say(`XADD ${key} 1-1 f v`)
  await say(`XGROUP CREATE ${far} g 0`)
  const read = `XREADGROUP GROUP g c BLOCK 10 STREAMS ${far} ${further} > >`
  const both = `*2 ${[far, further].map((key) => `*2 $${key.length} ${key} *1 *2 $3 1-1 *2 $1 f $1 v`).join(' ')}`
  assert.match(await say(read), `-NOGROUP No such key '${further}'`)
  await say(`XGROUP CREATE ${further} g 0`)
  assert.equal([await say(read), await say(read)], [both, '*-1'])
  scene.run.clock.advance(1)
  const before = transactions()
  assert.is(await say(`XREAD STREAMS ${far} ${further} 0 0`), both)
  assert.is(transactions(), before)
})

test('BLMPOP tries its first list alone, and then all lists together', async () => {
  await say(`RPUSH ${further} a b c`)
  const before = transactions()
  assert.is(await say(`BLMPOP 0 2 ${far} ${further} LEFT COUNT 2`), `*2 $${further.length} ${further} *2 $1 a $1 b`)
  assert.is(transactions() - before, 2)
})

test('BLPOP takes an item of its second list only while the first is empty', async () => {
  const push = await scene.connect('jackdaw-1')
  const { network } = scene.run
  const { options } = network
  network.options = { ...options, minDelayMs: 5, maxDelayMs: 5 }
  const popped = new Set()
  for (let delayMs = 0; delayMs < 12; delayMs++) {
    await say(`DEL ${far} ${further}`)
    await say(`RPUSH ${further} other`)
    const pop = say(`BLPOP ${far} ${further} 0`)
    await scene.during(new Promise<void>((resolve) => scene.run.clock.after(delayMs, resolve)))
    // After its push, the first list has an item. If the second still has one, the pop comes later.
    await push(`RPUSH ${far} first`)
    const left = await push(`LLEN ${further}`)
    const reply = await pop
    if (left === ':1') popped.add(reply.split(' ').at(-1))
  }
  network.options = options
  assert.equal([...popped], ['first'])
})

test.run()
