import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KeyspaceEvents } from '../../../src/commands/session/keyspace-events.ts'
import { PubSub, type Receiver } from '../../../src/commands/session/pubsub.ts'
import { EventCode, keyEvent } from '../../../src/model/key-event.ts'
import { type Running, serversOf, withCluster } from '../../protocols/resp/harness.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { localCache } from '../../support/local-cache.ts'

const test = suite('commands/keyspace-events')

const start = serversOf(test)

/** Runs the commands, and returns `key: event` for each notification before that for `end`. */
async function eventsOf(
  server: Running,
  commands: readonly (readonly [command: string, reply: string])[],
): Promise<string[]> {
  const [subscriber, writer] = [await server.client(), await server.client()]
  await subscriber.ask('PSUBSCRIBE __keyspace@*', '*3\r\n$10\r\npsubscribe\r\n$12\r\n__keyspace@*\r\n:1\r\n')
  for (const [command, reply] of [...commands, ['SET end 1', '+OK\r\n'] as const]) await writer.ask(command, reply)
  const text = await subscriber.readTo('__keyspace@0__:end\r\n$3\r\nset\r\n')
  return [...text.matchAll(/__keyspace@(\d+)__:(\S+)\r\n\$\d+\r\n(\S+)\r\n/g)]
    .map(([, , key, event]) => `${key}: ${event}`)
    .slice(0, -1)
}

test('operations have the events of Redis', async () => {
  const events = await eventsOf(await start({ notifyKeyspaceEvents: 'KA' }), [
    ['SET a 1', '+OK\r\n'],
    ['SET a 1 EX 100', '+OK\r\n'],
    ['INCR a', ':2\r\n'],
    ['INCRBYFLOAT a 1', '$1\r\n3\r\n'],
    ['APPEND a x', ':2\r\n'],
    ['SETRANGE a 1 y', ':2\r\n'],
    ['SETBIT a 1 1', ':0\r\n'],
    ['EXPIRE a 50', ':1\r\n'],
    ['PERSIST a', ':1\r\n'],
    ['COPY a b', ':1\r\n'],
    ['RENAME b c', '+OK\r\n'],
    ['MOVE c 1', ':1\r\n'],
    ['GET a', '$2\r\nsy\r\n'],
    ['SET a 1 XX GET', '$2\r\nsy\r\n'],
    ['SET a 1 NX', '$-1\r\n'],
    ['DEL a none', ':1\r\n'],
  ])
  const a = ['set', 'set', 'expire', 'incrby', 'incrbyfloat', 'append', 'setrange', 'setbit', 'expire', 'persist'].map(
    (name) => `a: ${name}`,
  )
  assert.equal(events, [
    ...a,
    'b: copy_to',
    'c: rename_to',
    'b: rename_from',
    'c: move_to',
    'c: move_from',
    'a: set',
    'a: del',
  ])
})

test('commands that store a collection have events of their own', async () => {
  const events = await eventsOf(await start({ notifyKeyspaceEvents: 'KA' }), [
    ['SADD s 1', ':1\r\n'],
    ['SUNIONSTORE a s', ':1\r\n'],
    ['SINTERSTORE a s', ':1\r\n'],
    ['SDIFFSTORE a s', ':1\r\n'],
    ['ZUNIONSTORE a 1 s', ':1\r\n'],
    ['ZINTERSTORE a 1 s', ':1\r\n'],
    ['ZDIFFSTORE a 1 s', ':1\r\n'],
    ['ZRANGESTORE b a 0 -1', ':1\r\n'],
    ['SORT s STORE b', ':1\r\n'],
    ['SDIFFSTORE a s s', ':0\r\n'],
  ])
  const a = ['sunionstore', 'sinterstore', 'sdiffstore', 'zunionstore', 'zinterstore', 'zdiffstore'].map(
    (name) => `a: ${name}`,
  )
  assert.equal(events, ['s: sadd', ...a, 'b: zrangestore', 'b: sortstore', 'a: del'])
})

test('CONFIG SET selects the events', async () => {
  const server = await start()
  const client = await server.client()
  const get = async (expected: string): Promise<void> =>
    client.ask(
      'CONFIG GET notify-keyspace-events',
      `*2\r\n$22\r\nnotify-keyspace-events\r\n$${expected.length}\r\n${expected}\r\n`,
    )
  await get('')
  const set = 'CONFIG SET notify-keyspace-events'
  await client.ask(
    `${set} Km`,
    "-ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - key miss events (m) are not supported\r\n",
  )
  await client.ask(`${set} KEA`, '+OK\r\n')
  await get('AKE')
  await client.ask(`${set} K$n`, '+OK\r\n')
  await get('$nK')
  const events = await eventsOf(server, [
    ['SET a 1', '+OK\r\n'],
    ['SET a 2', '+OK\r\n'],
    ['DEL a', ':1\r\n'],
  ])
  assert.equal(events, ['a: new', 'a: set', 'a: set', 'end: new'])
})

test('a channel for an event has the key as its message', async () => {
  const server = await start({ notifyKeyspaceEvents: 'Eg' })
  const [subscriber, writer] = [await server.client(), await server.client()]
  await subscriber.ask('SUBSCRIBE __keyevent@0__:del', '*3\r\n$9\r\nsubscribe\r\n$18\r\n__keyevent@0__:del\r\n:1\r\n')
  await writer.ask('SET a 1\nDEL a', '+OK\r\n:1\r\n')
  await subscriber.expect('*3\r\n$7\r\nmessage\r\n$18\r\n__keyevent@0__:del\r\n$1\r\na\r\n')
})

test('changes are observed only while a client may hear of them', () => {
  const pubsub = new PubSub(new FakeClock())
  let observers = 0
  const cache = withCluster(localCache().cache, {
    observe: (_listener, ready) => {
      observers++
      ready()
      return () => observers--
    },
  })
  const events = new KeyspaceEvents(cache, pubsub, 'KA')
  const told: string[] = []
  const receiver: Receiver = {
    mayRead: () => true,
    message: () => {},
    patternMessage: (_pattern, channel, message) => told.push(`${channel} ${message}`),
  }
  const change = (): void => events.changed('k', 2, keyEvent(EventCode.Set))
  pubsub.subscribe('news', receiver)
  pubsub.subscribePattern('n*', receiver)
  events.subscribed(() => {})
  assert.is(observers, 0)
  pubsub.subscribePattern('__k?y*', receiver)
  events.subscribed(() => {})
  assert.is(observers, 1)
  change()
  assert.equal(told, ['__keyspace@2__:k set'])
  pubsub.unsubscribePattern('__k?y*', receiver)
  change()
  assert.is(observers, 0)
})

test.run()
