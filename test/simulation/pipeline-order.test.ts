/** The rules of docs/concepts/pipelines.md. */
import '../support/few-slots.ts'
import { hash } from 'node:crypto'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MAX_MESSAGE_WAIT_MS } from '../../src/cache/options.ts'
import { MAX_BACKLOG_BYTES } from '../../src/replication/options.ts'
import { PipelineScene } from '../support/pipeline-scene.ts'
import { COUNT } from '../support/pipeline-uses.ts'

const test = suite('simulation: the order of a pipeline')

test('a message follows the earlier writes and messages of its connection, also from a script', () => {
  for (const profile of ['cache', 'store'] as const) {
    const scene = new PipelineScene(profile)
    const [primary, forwarder] = scene.membersFor('n')
    const heard: string[] = []
    const keysAtPrimary = (): number => primary.node.cache.cluster.sizesHere()[0]?.keys ?? 0
    forwarder.node.cache.cluster.subscribe((_, message) =>
      heard.push(`${message} after ${Math.min(1, keysAtPrimary())}`),
    )
    const script = "EVAL return(redis.call('PUB'..'LISH','c',2)) 1 n"
    scene.ask(scene.connect(forwarder), [
      'SET n 1',
      'PUBLISH c 1',
      script,
      'MULTI',
      'PUBLISH c 3',
      'INCR n',
      'EXEC',
      'PUBLISH c 4',
    ])
    assert.equal(heard, ['1 after 1', '2 after 1', '3 after 1', '4 after 1'])
    scene.run.close()
  }
})

test('DBSIZE and SCAN share a round trip, and see exactly the earlier writes of their connection', () => {
  const scene = new PipelineScene('cache')
  const connection = scene.connect(scene.membersFor('n')[1])
  scene.setRoundTrip(20)
  const reads = Array.from({ length: 5 }, () => ['DBSIZE', 'SCAN 0']).flat()
  const startMs = scene.run.clock.now()
  const replies = scene.ask(connection, ['SET n 1', ...reads, 'DEL n', ...reads])
  assert.ok(scene.run.clock.now() - startMs < 5 * 20, 'four round trips')
  assert.equal(
    replies.map((reply) => reply === ':1' || reply.endsWith('n')),
    [false, ...reads.map(() => true), true, ...reads.map(() => false)],
  )
  scene.run.close()
})

test('a write waits for a SCAN that has to be repeated, even if a later read has finished', () => {
  const scene = new PipelineScene('cache')
  const [primary, other] = scene.membersFor('n')
  const connection = scene.connect(primary)
  scene.setRoundTrip(20)
  scene.run.clock.after(5, () => scene.run.network.reset(primary.host, other.host))
  const [page] = scene.ask(connection, ['SCAN 0', 'SCAN invalid', 'SET n 1'])
  assert.not.match(page ?? 'n', /n$/)
  scene.run.close()
})

test('LCS of two slots succeeds right after a write to both', () => {
  const scene = new PipelineScene('cache')
  const [primary] = scene.membersFor('n')
  const other = [...'abcdefghijklm'].find((key) => scene.membersFor(key)[0] === primary)
  const replies = scene.ask(scene.connect(primary), [`MSET n abc ${other} bcd`, `LCS n ${other} LEN`])
  assert.equal(replies, ['+OK', ':2'])
  scene.run.close()
})

test('a script that must be fetched from another member keeps its place', () => {
  const scene = new PipelineScene('cache')
  const [primary, forwarder] = scene.membersFor('n')
  const [there, here] = [scene.connect(primary), scene.connect(forwarder)]
  for (let i = 0; i < 20; i++) {
    const source = `return redis.call('GET', KEYS[1]) + ${i}`
    scene.ask(there, [['EVAL', source, '1', 'n']])
    const replies = scene.ask(here, ['SET n 100', `EVALSHA ${hash('sha1', source)} 1 n`, 'SET n 0'])
    assert.equal(replies, ['+OK', `:${100 + i}`, '+OK'])
  }
  scene.run.close()
})

test('after a lost response, nothing is repeated that a later write may have followed', () => {
  const scene = new PipelineScene('cache')
  const [primary, forwarder] = scene.membersFor('n')
  // The first call of a script is a barrier.
  scene.ask(scene.connect(forwarder), [`${COUNT} n`])
  scene.setRoundTrip(20)
  scene.run.clock.after(5, () => scene.run.network.reset(primary.host, forwarder.host))
  const replies = scene.ask(scene.connect(forwarder), ['SET n 1', 'GET n', 'MSET n 5 {n}b 5', `${COUNT} n`, 'GET n'])
  assert.equal(
    replies.map((reply) => reply.replace(/^(-\w+).*/, '$1')),
    ['-OUTCOMEUNKNOWN', '-TRYAGAIN', '-OUTCOMEUNKNOWN', '-OUTCOMEUNKNOWN', '$1 6'],
  )
  scene.run.close()
})

test('no pipelined write gets OK unless a replica has confirmed it', () => {
  const scene = new PipelineScene('store')
  const [primary, ...replicas] = scene.membersFor('n')
  const connection = scene.connect(primary)
  // All writes have nearly the same deadline, but only the first one reaches the replicas.
  scene.setRoundTrip(8)
  connection.send(['SET n 1'])
  scene.run.clock.advance(6)
  for (const { host } of replicas) scene.run.network.cut(primary.host, host)
  connection.send(['SET n 2', `${COUNT} n`, 'MSET a 1 b 1', 'SETNX n 4', 'MSETNX a 2 c 2'])
  scene.run.clock.advance(10_000)
  assert.equal(
    connection.replies.map((reply) => reply.split(' ')[0]),
    ['+OK', '-NOTCONFIRMED', '-NOTCONFIRMED', '-NOTCONFIRMED', '-TRYAGAIN', '-TRYAGAIN'],
  )
  scene.run.close()
})

test('small commands that write much wait for a replica that is far behind', () => {
  const scene = new PipelineScene('store')
  const connection = scene.connect(scene.membersFor('n')[0])
  scene.ask(connection, ['SETRANGE large 1000000 x'])
  const copies = Array(Math.ceil(MAX_BACKLOG_BYTES / 1e6) + 1).fill(
    "EVAL return(redis.call('COPY','large','copy','REPLACE')) 0",
  )
  assert.equal([...new Set(scene.ask(connection, copies))], [':1'])
  scene.run.close()
})

test('the keys that a script reads are tracked, even if an untracked command has begun since', () => {
  const scene = new PipelineScene('cache')
  const [primary, forwarder] = scene.membersFor('n')
  const connection = scene.connect(forwarder)
  scene.ask(connection, ['HELLO 3', 'CLIENT TRACKING ON OPTIN'])
  scene.ask(connection, ['CLIENT CACHING YES', "EVAL return(redis.call('GET',KEYS[1])) 1 n", 'GET other'])
  scene.ask(scene.connect(primary), ['SET n 1'])
  scene.run.clock.advance(100)
  assert.equal(connection.replies, ['>2 $10 invalidate *1 $1 n'])
  scene.run.close()
})

test('a split write is completed if its client leaves or is paused, but no later write begins', () => {
  for (const leaves of [true, false]) {
    const scene = new PipelineScene('cache')
    const [primary, forwarder] = scene.membersFor('n')
    const connection = scene.connect(forwarder)
    connection.commandsPerTurn = 1
    scene.ask(connection, ['SET other 1'])
    scene.setRoundTrip(300)
    connection.send(['SET n 1', 'DEL n other', 'SET n 3'])
    scene.run.clock.advance(5)
    if (leaves) connection.close()
    else scene.ask(scene.connect(forwarder), ['CLIENT PAUSE 9000 WRITE'])
    scene.run.clock.advance(1000)
    assert.equal(scene.ask(scene.connect(primary), ['MGET n other']), ['*2 $-1 $-1'])
    scene.run.close()
  }
})

test('a message follows that of a script at another member, and a silent member fails no script', () => {
  const scene = new PipelineScene('store')
  const { network, clock } = scene.run
  const [primary, forwarder, third] = scene.membersFor('n')
  const connection = scene.connect(forwarder)
  const script = "EVAL return(redis.call('PUBLISH','c',1)) 1 n"
  const heard: string[] = []
  third.node.cache.cluster.subscribe((_, message) => heard.push(`${message}`))
  network.cut(primary.host, third.host)
  clock.after(50, () => network.joinAll())
  scene.ask(connection, [script, 'PUBLISH c 2'])
  assert.equal(heard, ['1', '2'])
  network.cut(primary.host, third.host)
  connection.send([script])
  clock.advance(MAX_MESSAGE_WAIT_MS + 50)
  assert.equal(connection.replies, [':0'])
  scene.run.close()
})

test('an invalidation follows the reply of a blocking command, but does not wait while it blocks', async () => {
  const scene = new PipelineScene('store')
  const [primary] = scene.membersFor('n')
  const [connection, other] = [scene.connect(primary), scene.connect(primary)]
  const heard = async (): Promise<string[]> => {
    for (let i = 0; i < 50; i++) await nextTurn(scene.run.clock.advance(2))
    return connection.replies.splice(0)
  }
  const invalidation = '>2 $10 invalidate *1 $2 to'
  scene.ask(connection, ['HELLO 3', 'CLIENT TRACKING ON BCAST PREFIX to'])
  connection.send(['BLMOVE from to LEFT LEFT 0'])
  assert.equal(await heard(), [])
  other.send(['RPUSH to a'])
  assert.equal(await heard(), [invalidation])
  other.send(['RPUSH from b'])
  assert.equal(await heard(), ['$1 b', invalidation])
  scene.run.close()
})

test('a write that waits for its slot is held by CLIENT PAUSE, and dropped long after its client has left', () => {
  const scene = new PipelineScene('cache')
  const [, forwarder] = scene.membersFor('n')
  const [connection, other] = [scene.connect(forwarder), scene.connect(forwarder)]
  const valueAfter = (ms: number): string[] => {
    scene.run.clock.advance(ms)
    return scene.ask(other, ['GET n'])
  }
  connection.commandsPerTurn = 1
  scene.setRoundTrip(300)
  connection.send(['SET n 1', 'SET n 2'])
  scene.run.clock.advance(5)
  scene.ask(other, ['CLIENT PAUSE 2000 WRITE'])
  assert.equal([valueAfter(1000), valueAfter(2000)], [['$1 1'], ['$1 2']])
  connection.send(['SET n 3', 'SET n 4'])
  scene.run.clock.advance(5)
  connection.close()
  assert.equal(valueAfter(1000), ['$1 3'])
  scene.run.close()
})

test.run()
