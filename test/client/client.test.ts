/** The methods of the client with a working server. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type FinishedCall,
  JackdawClient,
  type JackdawError,
  NotJsonError,
  ProtocolError,
  ServerError,
  type StoredEntry,
  ValueTooLargeError,
} from '../../packages/client/src/index.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { PATIENT_CLIENT, until } from '../support/until.ts'
import { bulk, deadAddress, type Entries, memory, type Script, ScriptedServer } from './scripted-server.ts'

const test = suite('client: methods')

interface Scene {
  readonly client: JackdawClient
  readonly server: ScriptedServer
  readonly entries: Entries
}

async function scene(body: (scene: Scene) => Promise<void>, script?: Script): Promise<void> {
  const entries: Entries = new Map()
  const server = await ScriptedServer.start(script ?? memory(entries))
  const client = new JackdawClient({ ...PATIENT_CLIENT, addresses: [server.address] })
  try {
    await body({ client, server, entries })
  } finally {
    await client.close()
    await server.close()
  }
}

async function errorOf(promise: Promise<unknown>): Promise<JackdawError> {
  return promise.then(
    (value) => {
      throw new Error(`resolved with ${String(value)}`)
    },
    (error: JackdawError) => error,
  )
}

async function listOf<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = []
  for await (const item of items) list.push(item)
  return list
}

test('values and keys may have any bytes', () =>
  scene(async ({ client }) => {
    const [key, value] = [Buffer.from([0, 13, 10, 255]), Buffer.from([255, 0, 13, 10])]
    assert.is(await client.set(key, value), true)
    assert.equal(await client.get(key), value)
    assert.is(await client.get('nothing'), null)
    await client.set('text', 'grün')
    assert.is(await client.getText('text'), 'grün')
    assert.is(await client.getText('nothing'), null)
    await client.set('array', new Uint8Array([1, 2]))
    assert.equal(await client.get('array'), Buffer.from([1, 2]))
  }))

test('conditions and TTLs are sent with SET', () =>
  scene(async ({ client, server }) => {
    assert.is(await client.set('k', '1', { ifPresent: true }), false)
    assert.is(await client.set('k', '1', { ifAbsent: true, ttlMs: 5000 }), true)
    assert.is(await client.set('k', '2', { ifAbsent: true }), false)
    assert.equal(server.heard, ['1 SET k 1 XX', '1 SET k 1 PX 5000 NX', '1 SET k 2 NX'])
    assert.match((await errorOf(client.set('k', '1', { ifAbsent: true, ifPresent: true }))).message, 'exclusive')
    for (const ttlMs of [0, -1, 1.5, Number.NaN])
      assert.instance(await errorOf(client.set('k', '1', { ttlMs })), RangeError)
    assert.is(server.heard.length, 3)
  }))

test('a write with ifVersion needs an unchanged key', () =>
  scene(async ({ client }) => {
    assert.is(await client.set('k', 'x', { ifVersion: 'v0' }), false)
    await client.set('k', '1')
    const ifVersion = (await client.getEntry('k'))?.version
    assert.is(await client.set('k', '2', { ifVersion }), true)
    assert.is(await client.setJson('k', 3, { ifVersion }), false)
    assert.is(await client.getText('k'), '2')
    assert.match((await errorOf(client.set('k', '1', { ifAbsent: true, ifVersion }))).message, 'mutually exclusive')
  }))

test('updateJson repeats the change if another client has written the key, and keeps the TTL', () =>
  scene(async ({ client, entries }) => {
    const seen: unknown[] = []
    const addItem = (item: string) => async (cart: string[] | null) => {
      seen.push(cart)
      if (seen.length === 1) await client.setJson('cart', ['other'], { ttlMs: 5000 })
      return [...(cart ?? []), item]
    }
    assert.equal(await client.updateJson('cart', addItem('pen')), ['other', 'pen'])
    assert.equal(seen, [null, ['other']])
    assert.is(entries.get('cart')?.ttlMs, 5000)
    await client.updateJson('cart', addItem('ink'), { ttlMs: 700 })
    assert.equal(entries.get('cart'), { value: Buffer.from('["other","pen","ink"]'), ttlMs: 700, json: true })
  }))

test('TTLs can be read, set and removed', () =>
  scene(async ({ client }) => {
    await client.set('k', 'v')
    assert.is(await client.ttl('k'), Infinity)
    assert.is(await client.expire('k', 1234), true)
    assert.is(await client.ttl('k'), 1234)
    assert.is(await client.persist('k'), true)
    assert.is(await client.persist('k'), false)
    assert.is(await client.ttl('nothing'), null)
    assert.is(await client.expire('nothing', 1), false)
  }))

test('JSON is stored and parsed, and the error for another value names the key', () =>
  scene(async ({ client, entries }) => {
    await client.setJson('k', { list: [1, null], text: 'ü' }, { ttlMs: 5000 })
    assert.equal(entries.get('k'), { value: Buffer.from('{"list":[1,null],"text":"ü"}'), ttlMs: 5000, json: true })
    const { version, ...entry } = (await client.getEntry('k')) as StoredEntry
    assert.equal(entry, { value: Buffer.from('{"list":[1,null],"text":"ü"}'), json: true, ttlMs: 5000 })
    assert.type(version, 'string')
    await client.set('s', 'v')
    assert.equal([(await client.getEntry('s'))?.json, (await client.getEntry('s'))?.ttlMs], [false, Infinity])
    assert.is(await client.getEntry('nothing'), null)
    assert.equal(await client.getJson('k'), { list: [1, null], text: 'ü' })
    assert.is(await client.getJson('nothing'), null)
    await client.set('zip', '10115')
    assert.equal([await client.getJson('zip'), await client.getOrSetJson('zip', () => '')], ['10115', '10115'])
    await client.set('text', Buffer.from('secret\xff', 'latin1'))
    const error = await errorOf(client.getJson('text'))
    assert.instance(error, NotJsonError)
    assert.match(error.message, '`text`')
    assert.not.match(JSON.stringify([error.message, error.stack, String(error.cause)]), 'secret')
    assert.instance(await errorOf(client.setJson('k', undefined)), TypeError)
  }))

test('many keys are set, read and deleted in order', () =>
  scene(async ({ client, entries }) => {
    const pairs = Array.from({ length: 1200 }, (_, i) => [`k${i}`, `v${i}`] as const)
    await client.setMany(new Map(pairs), { ttlMs: 700 })
    assert.equal([entries.size, entries.get('k1199')?.ttlMs], [1200, 700])
    const values = await client.getMany(['nothing', ...pairs.map(([key]) => key)])
    assert.equal(values.map(String), ['null', ...pairs.map(([, value]) => value)])
    assert.is(await client.delete(pairs.map(([key]) => key)), 1200)
    assert.is(await client.delete('k1'), 0)
    assert.equal(await client.getMany([]), [])
    await client.setMany([])
    assert.is(await client.size(), 0)
  }))

test('one failed write of many rejects the call', () =>
  scene(
    async ({ client }) => {
      const error = await errorOf(client.setMany([['a', '1'] as const, ['b', '2'] as const], { ttlMs: 700 }))
      assert.instance(error, ServerError)
    },
    ([, key], peer) => peer.send(String(key) === 'b' ? '-OOM full\r\n' : '+OK\r\n'),
  ))

test('numbers are increased and decreased', () =>
  scene(async ({ client }) => {
    assert.is(await client.increment('n'), 1)
    assert.is(await client.increment('n', 41), 42)
    assert.is(await client.increment('n', -2), 40)
    assert.instance(await errorOf(client.increment('n', 0.5)), RangeError)
  }))

test('a counter with a TTL keeps that of its first increment', () =>
  scene(async ({ client, server }) => {
    assert.equal(
      [await client.increment('n', 1, { ttlMs: 900 }), await client.increment('n', 2, { ttlMs: 500 })],
      [1, 3],
    )
    assert.is(await client.ttl('n'), 900)
    assert.is(server.heard[0], '1 INCREX n BYINT 1 PX 900 ENX')
  }))

test('several JSON values are set, read and searched', () =>
  scene(async ({ client, entries }) => {
    const users = Array.from({ length: 5 }, (_, id) => [`user:${id}`, { id }] as const)
    await client.setManyJson(users, { ttlMs: 900 })
    assert.equal(entries.get('user:4'), { value: Buffer.from('{"id":4}'), ttlMs: 900, json: true })
    assert.equal(await client.getManyJson(['user:1', 'nobody']), [{ id: 1 }, null])
    assert.equal(await listOf(client.searchJson({ prefix: 'user:' })), users)
    assert.equal(
      await listOf(client.searchEntries({ prefix: 'user:', limit: 4 })),
      users.slice(0, 4).map(([key, user]) => [key, Buffer.from(JSON.stringify(user))]),
    )
    await client.set('user:text', 'not JSON')
    assert.equal(await listOf(client.searchJson({ prefix: 'user:t' })), [['user:text', 'not JSON']])
  }))

test('deleteByPrefix deletes all pages and nothing else', () =>
  scene(async ({ client, entries }) => {
    await client.setMany(['page:1', 'page:2', 'page:3', 'page:4', 'pag', 'x'].map((key) => [key, ''] as const))
    assert.is(await client.deleteByPrefix('page:'), 4)
    assert.equal([...entries.keys()], ['pag', 'x'])
    assert.instance(await errorOf(client.deleteByPrefix('')), RangeError)
  }))

test('a search reads its pages in order and stops at the limit', () =>
  scene(async ({ client, server }) => {
    await client.setMany(['ab1x', 'ab2x', 'ab3x', 'ab4x', 'ab5x', 'ab6y', 'c1x'].map((key) => [key, ''] as const))
    assert.equal(await listOf(client.search({ prefix: 'ab', suffix: 'x' })), ['ab1x', 'ab2x', 'ab3x', 'ab4x', 'ab5x'])
    const searches = (): string[] => server.heard.filter((command) => command.includes('SEARCH'))
    assert.equal(searches(), [
      '1 SEARCH PREFIX ab SUFFIX x LIMIT 1000',
      '1 SEARCH PREFIX ab SUFFIX x LIMIT 1000 CURSOR ab3x',
    ])
    assert.equal(await listOf(client.search({ suffix: 'x', limit: 4 })), ['ab1x', 'ab2x', 'ab3x', 'ab4x'])
    assert.equal(searches().slice(2), ['1 SEARCH SUFFIX x LIMIT 4', '1 SEARCH SUFFIX x LIMIT 1 CURSOR ab3x'])
    assert.equal(await listOf(client.search({ prefix: 'z' })), [])
    assert.equal(await listOf(client.search({ limit: 0 })), [])
    assert.is((await listOf(client.search())).length, 7)
  }))

test('a search that ends early requests no further pages', () =>
  scene(async ({ client, server }) => {
    await client.setMany(Array.from({ length: 20 }, (_, i) => [`k${i}`, ''] as const))
    for await (const _ of client.search({ prefix: 'k' })) break
    assert.is(server.heard.filter((command) => command.includes('SEARCH')).length, 1)
  }))

test('of many keys, those that the cluster cannot serve are retried', () => {
  let asked = 0
  return scene(
    async ({ client }) => {
      assert.equal((await client.getMany(['a', 'b', 'c'])).map(String), ['a', 'b', 'c'])
      assert.is(asked, 4)
    },
    (words, peer) => {
      const key = String(words[1])
      asked++
      peer.send(key === 'b' && asked < 4 ? '-TRYAGAIN not now\r\n' : bulk(key))
    },
  )
})

test("a search never requests more than the server's maximum page size", () =>
  scene(async ({ client, server }) => {
    await listOf(client.search({ pageSize: 100_000 }))
    assert.equal(server.heard, ['1 SEARCH LIMIT 10000'])
  }))

test('all keys are returned, with or without a pattern, as text or as bytes', () =>
  scene(async ({ client }) => {
    await client.setMany(['user:1', 'user:2', 'order:1', 'x'].map((key) => [key, ''] as const))
    await client.set(Buffer.from([0xff]), '')
    assert.equal((await listOf(client.keys())).sort(), ['order:1', 'user:1', 'user:2', 'x', '\ufffd'])
    assert.equal((await listOf(client.keys({ match: 'user:*', pageSize: 10 }))).sort(), ['user:1', 'user:2'])
    assert.ok((await listOf(client.keysBytes())).some((key) => key.equals(Buffer.from([0xff]))))
    assert.instance(await errorOf(listOf(client.keys({ pageSize: 0 }))), RangeError)
  }))

test('ping, info, stats and flush work', () =>
  scene(async ({ client, entries }) => {
    await client.ping()
    assert.match(await client.info(), 'jackdaw_version:0.1.0')
    assert.is((await client.stats())['server']?.['jackdaw_version'], '0.1.0')
    await client.set('k', 'v')
    await client.flush()
    assert.is(entries.size, 0)
  }))

test('concurrent callers share one read and one load', () =>
  scene(async ({ client, server }) => {
    let loads = 0
    const load = async (): Promise<string> => `loaded ${++loads}`
    const values = await Promise.all(Array.from({ length: 20 }, () => client.getOrSet('k', load, { ttlMs: 900 })))
    assert.equal(new Set(values.map(String)), new Set(['loaded 1']))
    assert.equal(server.heard, ['1 GET k', '1 SET k loaded 1 PX 900 NX'])
    assert.is(String(await client.getOrSet(Buffer.from('k'), load)), 'loaded 1')
    assert.is(loads, 1)
  }))

/** All ways to write the key `k` or all keys. */
const WRITES: Readonly<Record<string, (client: JackdawClient) => Promise<unknown>>> = {
  set: (client) => client.set('k', 'written'),
  setJson: (client) => client.setJson('k', 'written'),
  setMany: (client) => client.setMany([['k', 'written']]),
  'setMany with a time to live': (client) => client.setMany([['k', 'written']], { ttlMs: 1000 }),
  delete: (client) => client.delete('k'),
  'delete of several': (client) => client.delete(['other', Buffer.from('k')]),
  increment: (client) => client.increment('k'),
  flush: (client) => client.flush(),
  deleteByPrefix: (client) => client.deleteByPrefix('k'),
  command: (client) => client.command(['DEL', 'k']),
  'command of all keys': (client) => client.command(['FLUSHALL']),
  'command of a prefix': (client) => client.command(['INVALIDATE', 'PREFIX', 'k']),
  pipeline: (client) => client.pipeline([['PING'], ['DEL', 'other', 'k']]),
}

for (const [name, write] of Object.entries(WRITES)) {
  test(`a load that began before a write is neither shared nor stored after it: ${name}`, () =>
    scene(async ({ client, server, entries }) => {
      const source = Promise.withResolvers<string>()
      const loading = Promise.withResolvers<void>()
      const before = client.getOrSet('k', () => {
        loading.resolve()
        return source.promise
      })
      await loading.promise
      await write(client)
      const written = entries.get('k')
      const after = client.getOrSet('k', () => 'new')
      source.resolve('old')
      assert.is(String(await before), 'old', 'who asked before the write gets what was there before it')
      assert.is(String(await after), written === undefined ? 'new' : String(written.value))
      assert.is(String(await client.get('k')), String(await after))
      assert.not.ok(server.heard.some((command) => command.includes('old')))
    }))
}

test('a loaded value does not replace what another process has written meanwhile', () =>
  scene(async ({ client, server }) => {
    const other = new JackdawClient({ ...PATIENT_CLIENT, addresses: [server.address] })
    const loadDuringWrite = async (): Promise<string> => {
      await other.set('k', 'newer', { ttlMs: 900 })
      return 'older'
    }
    assert.is(String(await client.getOrSet('k', loadDuringWrite)), 'older')
    assert.is(await client.getText('k'), 'newer')
    assert.is(String(await client.getOrSet('k', loadDuringWrite, { ttlMs: 5000, refreshMs: 1000 })), 'newer')
    await until(() => server.heard.some((command) => command.includes('older PX 5000')), 'the refresh')
    assert.is(await client.getText('k'), 'newer')
    await other.close()
  }))

test('reading a key does not affect its load', () =>
  scene(async ({ client }) => {
    const source = Promise.withResolvers<string>()
    const first = client.getOrSet('k', () => source.promise)
    assert.is(await client.get('k'), null)
    const second = client.getOrSet('k', () => 'not called')
    source.resolve('shared')
    assert.is(await second, await first)
  }))

test('an error of the load goes to all callers, and is not cached', () =>
  scene(async ({ client, entries }) => {
    let loads = 0
    const fail = async (): Promise<string> => {
      loads++
      throw new Error('the source is down')
    }
    const results = await Promise.allSettled([1, 2, 3].map(() => client.getOrSet('k', fail)))
    assert.equal(
      results.map((result) => (result as PromiseRejectedResult).reason.message),
      Array(3).fill('the source is down'),
    )
    assert.equal([loads, entries.size], [1, 0])
    assert.is(String(await client.getOrSet('k', () => 'there again')), 'there again')
  }))

test('with refreshMs, a value that expires soon is returned and replaced in the background', () =>
  scene(async ({ client, entries }) => {
    await client.set('k', 'old', { ttlMs: 900 })
    const options = { ttlMs: 5000, refreshMs: 1000 }
    const fail = (): string => {
      throw new Error('the source is down')
    }
    assert.is(String(await client.getOrSet('k', fail, options)), 'old')
    const source = Promise.withResolvers<string>()
    let loads = 0
    const load = (): Promise<string> => {
      loads++
      return source.promise
    }
    for (let i = 0; i < 3; i++) assert.is(String(await client.getOrSet('k', load, options)), 'old')
    source.resolve('new')
    await until(() => String(entries.get('k')?.value) === 'new', 'the refresh')
    assert.is(String(await client.getOrSet('k', load, options)), 'new')
    assert.equal([loads, entries.get('k')?.ttlMs], [1, 5000])
    for (const refreshMs of [5000, -1])
      assert.instance(await errorOf(client.getOrSet('k', load, { ttlMs: 5000, refreshMs })), RangeError)
  }))

test('a write during a refresh is not replaced by its older value', () =>
  scene(async ({ client, entries }) => {
    await client.set('k', 'old', { ttlMs: 900 })
    const source = Promise.withResolvers<string>()
    await client.getOrSet('k', () => source.promise, { ttlMs: 5000, refreshMs: 1000 })
    await client.set('k', 'written')
    source.resolve('loaded')
    // Two round trips, so that a wrong write would have arrived.
    await client.ping()
    await client.ping()
    assert.is(String(entries.get('k')?.value), 'written')
  }))

test('a missing record can be remembered as null', () =>
  scene(async ({ client }) => {
    let loads = 0
    const load = (): null => {
      loads++
      return null
    }
    for (let i = 0; i < 2; i++) assert.is(await client.getOrSetJson('user:0', load), null)
    assert.is(loads, 1)
  }))

test('a caller that aborts does not affect the load of the others', () =>
  scene(async ({ client }) => {
    const source = Promise.withResolvers<string>()
    const controller = new AbortController()
    const leaving = errorOf(client.getOrSet('k', () => source.promise, { signal: controller.signal }))
    const staying = client.getOrSet('k', () => 'not called')
    controller.abort()
    assert.is((await leaving).name, 'AbortError')
    source.resolve('from the source')
    assert.is(String(await staying), 'from the source')
  }))

test('a loaded value that cannot be stored is returned and counted', () =>
  scene(
    async ({ client }) => {
      assert.is(String(await client.getOrSet('k', () => 'v')), 'v')
      assert.is(client.counters().unstored, 1)
    },
    ([name], peer) => peer.send(String(name) === 'GET' ? bulk(null) : '-OOM full\r\n'),
  ))

test('if the read fails, the value is loaded, and this is counted', async () => {
  await scene(
    async ({ client }) => {
      assert.is(String(await client.getOrSet('k', () => 'from the source')), 'from the source')
      assert.equal(await client.getOrSetJson('k', () => ({ from: 'the source' })), { from: 'the source' })
      const { failedLookUps, unstored } = client.counters()
      assert.equal([failedLookUps, unstored], [2, 2])
    },
    (_, peer) => peer.send('-ERR broken\r\n'),
  )
  const client = new JackdawClient({ ...PATIENT_CLIENT, addresses: [await deadAddress(), await deadAddress()] })
  for (let i = 0; i < 100; i++) assert.is(String(await client.getOrSet('k', () => `${i}`)), `${i}`)
  await client.close()
})

test('getOrSetJson parses an object or array that another client has stored as text', () =>
  scene(async ({ client }) => {
    const results = []
    for (const text of ['{"price":5}', '[1]', '[draft] title', 'null']) {
      await client.set('k', text)
      results.push(await client.getOrSetJson<unknown>('k', () => 'loaded'))
    }
    assert.equal(results, [{ price: 5 }, [1], '[draft] title', 'null'])
  }))

test('every caller of getOrSetJson receives its own object', () =>
  scene(async ({ client }) => {
    const load = (): { list: number[] } => ({ list: [1] })
    const [a, b] = await Promise.all([client.getOrSetJson('k', load), client.getOrSetJson('k', load)])
    a.list.push(2)
    assert.equal(b, { list: [1] })
    assert.equal(await client.getOrSetJson<unknown>('k', load), { list: [1] })
    assert.instance(await errorOf(client.getOrSetJson('u', () => undefined)), TypeError)
  }))

test('an unknown option is an error, and nothing is sent', () =>
  scene(async ({ client, server }) => {
    const ttl = { ttl: 5 } as object
    const wrong: readonly (readonly [() => Promise<unknown>, string])[] = [
      [() => client.set('k', 'v', ttl), 'unknown option `ttl`; `ttlMs` is in milliseconds'],
      [() => client.set('k', 'v', 60 as unknown as object), 'options are an object, not 60'],
      [() => client.setJson('k', 'v', ttl), '`ttl`'],
      [() => client.setJson('k', 'v', 60 as unknown as object), 'not 60'],
      [() => client.setMany([['k', 'v']], ttl), '`ttl`'],
      [() => client.getOrSet('k', () => 'v', ttl), '`ttl`'],
      [() => client.getOrSetJson('k', () => 'v', 60 as unknown as object), 'not 60'],
      [() => client.get('k', { ttlMs: 5 } as object), '`ttlMs`'],
      [() => client.get('k', { timeout: 5 } as object), '`timeoutMs` is in milliseconds'],
      [() => client.getMany(['k'], ttl), '`ttl`'],
      [() => client.delete('k', ttl), '`ttl`'],
      [() => client.increment('k', 1, ttl), '`ttl`'],
      [() => client.ping(ttl), '`ttl`'],
      [() => client.command(['GET', 'k'], ttl), '`ttl`'],
      [() => client.pipeline([['GET', 'k']], ttl), '`ttl`'],
      [() => listOf(client.search({ prefx: 'a' } as object)), '`prefx`'],
      [() => listOf(client.keys({ prefix: 'a' } as object)), '`prefix`'],
    ]
    for (const [call, message] of wrong) {
      const error = await errorOf(call())
      assert.instance(error, TypeError)
      assert.match(error.message, message)
    }
    assert.equal(server.heard, [])
  }))

test('a load that returns nothing is an error', () =>
  scene(async ({ client, server }) => {
    for (const [nothing, message] of [
      [undefined, 'load returned undefined; getOrSet stores strings'],
      [null, 'load returned null'],
      [{}, 'load returned object'],
    ] as const) {
      const error = await errorOf(client.getOrSet('k', () => nothing as unknown as string))
      assert.instance(error, TypeError)
      assert.match(error.message, message)
    }
    assert.match((await errorOf(client.getOrSetJson('k', () => undefined))).message, 'undefined cannot be stored')
    assert.ok(server.heard.every((command) => /^1 GET(ENTRY)? k$/.test(command)))
  }))

test('getOrCompute waits for a silent member at each step, as in a failover', () => {
  const clock = new FakeClock()
  const replies = ['$-1\r\n', '*2\r\n$-1\r\n$5\r\n1-0-a\r\n', '+OK\r\n']
  return scene(
    async ({ server }) => {
      await using client = new JackdawClient({ addresses: [server.address], clock })
      assert.is(await client.getOrCompute('k', 1000, () => 1), 1)
      const { failedLookUps, unstored } = client.counters()
      assert.equal([failedLookUps, unstored, replies], [0, 0, []])
    },
    ([name], peer) => {
      if (String(name) === 'CLUSTER') return peer.send('-ERR unknown command\r\n')
      clock.advance(2000)
      peer.send(replies.shift() ?? '-ERR too many\r\n')
    },
  )
})

test('getOrCompute asks again after timeouts', () => {
  const clock = new FakeClock()
  let requests = 0
  return scene(
    async ({ server }) => {
      await using client = new JackdawClient({ addresses: [server.address], clock })
      const result = client.getOrCompute('k', 1000, () => 'own', { timeoutMs: 100 })
      for (const count of [1, 2]) {
        await until(() => requests === count, 'the request')
        clock.advance(100)
      }
      await new Promise(setImmediate)
      clock.advance(10)
      await until(() => requests === 3, 'the last request')
      assert.is(await result, 7)
    },
    (_, peer) => {
      if (++requests === 3) peer.send('$-1\r\n$-1\r\n*2\r\n$1\r\n7\r\n$-1\r\n')
    },
  )
})

test('getOrCompute computes without a lease if the server does not know leases', () =>
  scene(
    async ({ client }) => {
      assert.is(await client.getOrCompute('k', 1000, () => 1), 1)
      assert.equal([client.counters().failedLookUps, client.counters().unstored], [1, 0])
    },
    ([name], peer) => peer.send(String(name) === 'GETLEASE' ? '-ERR unknown command\r\n' : '$-1\r\n'),
  ))

test('getOrCompute takes a lease from a member that does not know HOLDER', () =>
  scene(
    async ({ client, server }) => {
      assert.is(await client.getOrCompute('k', 1000, () => 1), 1)
      assert.is(server.heard.at(-1), '1 SETJSON k 1 PX 1000 IFLEASE 1-0-a')
    },
    (words, peer) => {
      if (String(words[0]) !== 'GETLEASE') peer.send('$-1\r\n')
      else peer.send(words.length > 5 ? '-ERR syntax error\r\n' : '*2\r\n$-1\r\n$5\r\n1-0-a\r\n')
    },
  ))

test('timeoutMs of getOrSet limits the read and the write, but not the load', () => {
  const clock = new FakeClock()
  return scene(
    async ({ server }) => {
      const client = new JackdawClient({ addresses: [server.address], clock })
      const source = Promise.withResolvers<string>()
      const loading = Promise.withResolvers<void>()
      const result = client.getOrSet(
        'k',
        () => {
          loading.resolve()
          return source.promise
        },
        { timeoutMs: 100 },
      )
      await until(() => server.heard.length === 1, 'the look-up')
      clock.advance(100)
      await loading.promise
      clock.advance(7000)
      source.resolve('v')
      await until(() => server.heard.length === 2, 'the value to be sent')
      clock.advance(100)
      assert.is(String(await result), 'v')
      client.destroy()
    },
    () => {},
  )
})

test('a value that is too large is rejected without affecting other calls', () =>
  scene(async ({ client, server }) => {
    const results = await Promise.allSettled([
      client.set('page', 'x'.repeat(100_001)),
      client.get('y'.repeat(100_001)),
      ...Array.from({ length: 50 }, () => client.increment('visits')),
    ])
    for (const result of results.slice(0, 2)) {
      const error = (result as PromiseRejectedResult).reason as ValueTooLargeError
      assert.instance(error, ValueTooLargeError)
      assert.equal([error.touched, error.message.includes('100001 bytes')], ['no', true])
    }
    assert.is(await client.getText('visits'), '50')
    assert.is(server.peers.length, 1)
    assert.is(String(await client.getOrSet('page', () => 'x'.repeat(100_001))).length, 100_001)
  }))

test('connecting to the port for cluster clients is an error with an explanation', () =>
  scene(async ({ client, server }) => {
    server.info = 'redis_mode:cluster\r\njackdaw_version:1\r\n'
    const error = (await errorOf(client.get('k'))) as ServerError
    assert.equal([error.code, error.replyCode], ['REFUSED', 'MOVED'])
    assert.match(error.message, `${server.address} is the Redis Cluster port`)
  }))

for (const field of ['redis_mode', 'server_mode']) {
  test(`a Redis or Valkey cluster node is refused, because it has only some keys: ${field}`, () =>
    scene(async ({ client, server }) => {
      server.info = `${field}:cluster\r\n`
      assert.is(((await errorOf(client.get('k'))) as ServerError).replyCode, 'CLUSTER')
    }))
}

test('a script that does not close the client still ends', () =>
  scene(async ({ server }) => {
    const script = `
      import { JackdawClient } from '${new URL('../../packages/client/src/index.ts', import.meta.url)}'
      const client = new JackdawClient({ addresses: ['${server.address}'], ...${JSON.stringify(PATIENT_CLIENT)} })
      await client.set('k', 'v')
      console.log(process.getActiveResourcesInfo().join())`
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script])
    assert.not.match(stdout, /Timeout|TCP/, 'no timer and no socket keeps the process running')
  }))

test('an invalid argument is rejected before it is sent', () =>
  scene(async ({ client, server }) => {
    assert.instance(await errorOf(client.set('k', undefined as unknown as string)), TypeError)
    assert.instance(await errorOf(client.get({} as string)), TypeError)
    assert.instance(await errorOf(client.command(['INCRBY', 'k', Number.NaN])), TypeError)
    assert.instance(await errorOf(client.get('k', { timeoutMs: 0 })), RangeError)
    assert.instance(await errorOf(client.command([])), TypeError)
    assert.is(server.heard.length, 0)
  }))

test('an argument of the wrong shape is named, and fails nothing but its own call', () => {
  const clock = new FakeClock()
  return scene(async ({ server }) => {
    await using client = new JackdawClient({ addresses: [server.address], clock })
    const signal = new AbortController() as never
    const wrong: readonly (readonly [() => Promise<unknown>, string])[] = [
      [() => client.get('k', { signal }), 'signal must be an AbortSignal'],
      [
        () => client.getOrSet('k', () => Promise.reject(new Error('loaded')), { signal }),
        'signal must be an AbortSignal',
      ],
      [() => client.getOrSet('k', 'v' as never), 'load must be a function'],
      [() => client.getOrCompute('k', 1000, Promise.resolve(1) as never), 'load must be a function'],
      [() => client.setMany([['k', undefined as never]]), 'not undefined'],
      [() => client.setMany(['kv'] as never), '[key, value]'],
      [() => client.setManyJson({ k: 1 } as never), 'must be an array'],
      [() => client.setManyJson(['kv'] as never), '[key, value]'],
      [() => client.get(7 as never), 'a key is a string or a Uint8Array, not 7'],
      [() => client.getOrSet(7 as never, () => 'v'), 'a key is a string'],
      [() => client.deleteByPrefix(undefined as never), 'a key is a string'],
      [() => client.getMany('key' as never), 'must be an array'],
      [() => client.set('k', {} as never), 'not object; use setJson'],
      [() => client.set('k', 'v', { ttlMs: '60' as never }), 'ttlMs is a string'],
      [() => client.set('k', 'v', { tags: [7 as never] }), 'tags must be an array of strings'],
      [() => client.command('PING' as never), 'a command is an array'],
      [() => client.pipeline(['GET', 'k'] as never), 'a command is an array'],
    ]
    for (const [call, message] of wrong) assert.match((await errorOf(call())).message, message)
    // A request that nobody awaits would end the process with an unhandled rejection.
    clock.advance(10_000)
    assert.equal(await client.invalidateTags([]), { unreached: [] })
    assert.equal(server.heard, [])
  })
})

test('command returns replies unchanged, and rejects commands that change the connection', () =>
  scene(async ({ client, server }) => {
    assert.is(await client.command(['DBSIZE']), 0)
    for (const words of [
      ['MULTI'],
      ['subscribe', 'news'],
      ['Auth', 'x'],
      ['CLIENT', 'reply', 'off'],
      ['client', 'ack', 'all'],
      ['CLIENT', 'MAXSTALE', '1000'],
      [Buffer.from('hello'), '3'],
    ]) {
      assert.match((await errorOf(client.command(words))).message, 'changes the connection')
      assert.match((await errorOf(client.pipeline([['PING'], words]))).message, 'changes the connection')
    }
    assert.equal(server.heard, ['1 DBSIZE'])
    assert.instance(await errorOf(client.command(['CLIENT', 'LIST'])), ServerError)
    const [error] = await client.pipeline([['NONSENSE']])
    assert.instance(error, ServerError)
    assert.equal(await client.pipeline([]), [])
  }))

test('an unexpected type of reply is a protocol error', () =>
  scene(
    async ({ client }) => {
      for (const call of [
        client.get('k'),
        client.delete('k'),
        client.getMany(['k']),
        listOf(client.keys()),
        client.info(),
      ]) {
        assert.instance(await errorOf(call), ProtocolError)
      }
    },
    (_, peer) => peer.send('+what\r\n'),
  ))

test('onCall receives each call with its duration, its error and the reason for retries', async () => {
  let attempts = 0
  const server = await ScriptedServer.start(([name], peer) => {
    if (String(name) === 'GET' && ++attempts === 1) peer.socket.destroy()
    else peer.send(String(name) === 'GET' ? bulk('v') : '-ERR refused\r\n')
  })
  const calls: FinishedCall[] = []
  const client = new JackdawClient({
    ...PATIENT_CLIENT,
    addresses: [server.address],
    onCall: (call) => calls.push(call),
  })
  await client.get('k')
  await errorOf(client.set('k', 'v'))
  assert.equal(
    calls.map(({ command, retries, error }) => [command, retries, error?.message]),
    [
      ['GET', 1, undefined],
      ['SET', 0, 'ERR refused'],
    ],
  )
  assert.match(calls[0]?.retriedAfter?.message ?? '', 'closed')
  assert.ok((calls[0]?.durationMs ?? 0) > 0)
  await client.close()
  await server.close()
})

test('await using closes the client', async () => {
  const server = await ScriptedServer.start(memory(new Map()))
  let kept: JackdawClient
  {
    await using client = new JackdawClient({ ...PATIENT_CLIENT, addresses: [server.address] })
    kept = client
    await client.ping()
  }
  assert.is((await errorOf(kept.ping())).code, 'CLOSED')
  await server.close()
})

test('an invalidation resolves with the members that did not respond, also after a retry', () => {
  const partly = '+OK unreached: a-0, a-1\r\n'
  const replies = [partly, null, partly, '+OK\r\n', '-ERR syntax error\r\n']
  return scene(
    async ({ client }) => {
      assert.equal(await client.invalidateTags(['t']), { unreached: ['a-0', 'a-1'] })
      assert.equal(await client.invalidatePrefix('p'), { unreached: ['a-0', 'a-1'] })
      assert.equal(await client.invalidateTags(['t']), { unreached: [] })
      assert.instance(await errorOf(client.invalidateTags(['t'])), ServerError)
    },
    ([name], peer) => {
      const reply = String(name) === 'INVALIDATE' ? replies.shift() : '-ERR unknown command\r\n'
      if (reply) peer.send(reply)
      else peer.socket.destroy()
    },
  )
})

test.run()
