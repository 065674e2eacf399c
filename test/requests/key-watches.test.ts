/** Watches: their rules on a stepped clock, and their streams over HTTP and gRPC. */
import { once } from 'node:events'
import { status } from '@grpc/grpc-js'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseUsers, type User } from '../../src/access/index.ts'
import { KeyWatches } from '../../src/requests/key-watches.ts'
import { withServer } from '../protocols/grpc/running.ts'
import { httpServer } from '../protocols/http/harness.ts'
import { accessWith, INDEX } from '../support/access.ts'
import { THROWING } from '../support/boundaries.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { localCache } from '../support/local-cache.ts'
import { deleteOf, setOf } from '../support/operations.ts'
import { until } from '../support/until.ts'

const test = suite('server: key watches')
const ignore = (): void => {}

function watching(prefix: string, keys: string = '~*') {
  const clock = new FakeClock()
  const { cache } = localCache({ clock })
  const access = accessWith(`user default on nopass ${keys} +@all`)
  const user = access.user('default') as User
  const watches = new KeyWatches({ access, cache, clock })
  const told: string[] = []
  const unread: (() => void)[] = []
  const start = (): (() => void) =>
    watches.start(Buffer.from(prefix), user, {
      boundary: THROWING,
      write: (changes, sent) => {
        told.push(...(changes.length === 0 ? ['heartbeat'] : changes.map(({ cause, key }) => `${cause} ${key}`.trim())))
        unread.push(sent)
      },
      end: ({ message }) => told.push(message),
    })
  /** Accepts the last batch, and returns the next one. */
  const read = (ms: number = 1): string[] => {
    unread.pop()?.()
    clock.advance(ms)
    return told.splice(0)
  }
  const stop = start()
  assert.equal(read(), ['reset'])
  return { cache, clock, access, start, stop, read }
}

/** A cache that counts its observers. */
function observed() {
  const { cache } = localCache()
  const observers = new Set<unknown>()
  const observe = cache.cluster.observe.bind(cache.cluster)
  cache.cluster.observe = (listener, ready) => {
    const stop = observe(listener, ready)
    observers.add(listener)
    return () => {
      observers.delete(listener)
      stop()
    }
  }
  return { cache, observers }
}

test('a watch reports the changes of its prefix in database 0, or a heartbeat', () => {
  const { cache, read, stop } = watching('a:')
  for (const operation of [setOf('a:1', 'v'), setOf('b:1', 'v'), deleteOf('a:1')]) cache.execute(operation, ignore)
  cache.select(1).execute(setOf('a:2', 'v'), ignore)
  for (const prefix of ['a', 'b', 'a:1']) cache.invalidate(Buffer.from(prefix), ignore)
  assert.equal(read(), ['set a:1', 'delete a:1', 'invalidate a', 'invalidate a:1'])
  assert.equal(read(501), ['heartbeat'])
  stop()
  assert.equal(read(5000), [])
})

test('a client that does not read gets a reset in place of too many changes', () => {
  const { cache, clock, read } = watching('')
  for (let i = 0; i < 20_000; i++) {
    cache.execute(setOf(`key-${i}`, 'v'), ignore)
    clock.advance(1)
  }
  const told = read()
  assert.equal([told[0], told.at(-1), told.length < 6000], ['reset', 'set key-19999', true])
})

test('a user hears only of readable keys, and only until the users change', () => {
  const { cache, access, read, start } = watching('', '~a:*')
  cache.invalidate(Buffer.from('secret'), ignore)
  for (const key of ['a:1', 'secret']) cache.execute(setOf(key, 'v'), ignore)
  assert.equal(read(), ['reset', 'set a:1'])
  access.replace(parseUsers('user default off', INDEX))
  cache.execute(setOf('a:2', 'v'), ignore)
  assert.equal(read(), ['the users have changed'])
  assert.throws(start, /the users have changed/)
})

test('the number of watches is limited', () => {
  const { start, stop } = watching('')
  for (let i = 1; i < 1000; i++) start()
  assert.throws(start, /already has 1000 watches/)
  stop()
  start()
})

test('HTTP: a watch ends with its client, and with a complete response at a stop', async () => {
  const { cache, observers } = observed()
  const server = httpServer({ cache })
  const url = `http://127.0.0.1:${await server.listen('127.0.0.1', 0)}/watch?prefix=ä`
  try {
    assert.is((await fetch(url, { method: 'HEAD' })).headers.get('content-type'), 'text/event-stream')
    assert.is((await fetch(url + 'x'.repeat(1024))).status, 400)
    await (await fetch(url)).body?.cancel()
    await until(() => observers.size === 0, 'the end of the watch')
    const response = await fetch(url)
    cache.execute(setOf('ä\n1', 'v'), ignore)
    cache.invalidate(Buffer.from('ä'), ignore)
    let text = ''
    for await (const chunk of response.body?.pipeThrough(new TextDecoderStream()) ?? []) {
      text += chunk
      if (text.includes('invalidate')) void server.close(60_000)
    }
    const events = ['{"cause":"reset"}', '{"cause":"set","key":"ä\\n1"}', '{"cause":"invalidate","prefix":"ä"}']
    assert.is(text.replace(/^:\n/gm, ''), events.map((event) => `data: ${event}\n\n`).join(''))
  } finally {
    await server.close(0)
  }
})

test('gRPC: a watch ends with its client, and with UNAVAILABLE at a stop', () => {
  const { cache, observers } = observed()
  return withServer({ cache }, async ({ client, server }) => {
    const watch = () => client.stream('Watch', { prefix: Buffer.from('a') }, { deadline: Infinity })
    const cancelled = watch().on('error', ignore)
    await once(cancelled, 'data')
    cancelled.cancel()
    await until(() => observers.size === 0, 'the end of the watch')
    const told: string[] = []
    const stream = watch().on('data', ({ changes }: { changes: { cause: string; key: Buffer }[] }) => {
      told.push(...changes.map(({ cause, key }) => `${cause} ${key}`))
    })
    await once(stream, 'data')
    for (const key of ['b', 'aä']) cache.execute(setOf(key, 'v'), ignore)
    await until(() => told.length === 2, 'the change')
    const [[error]] = await Promise.all([once(stream, 'error'), server.close(60_000)])
    assert.equal(
      [told, error.code, error.details],
      [['CAUSE_RESET ', 'CAUSE_SET aä'], status.UNAVAILABLE, 'this member is stopping'],
    )
  })
})

test.run()
