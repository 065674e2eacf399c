/** Leases at one member with a stepped clock: over RESP, over HTTP, and in the client. */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Argument, type ClientOptions, JackdawClient } from '../../packages/client/src/index.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { LeaseReads, type LeaseRequest } from '../../src/requests/lease-reads.ts'
import { bulk, ScriptedServer } from '../client/scripted-server.ts'
import { httpServer } from '../protocols/http/harness.ts'
import { accessWith } from '../support/access.ts'
import { FakeClock, SteppedClock } from '../support/fake-clock.ts'
import { type LocalCache, localCache } from '../support/local-cache.ts'
import { deleteOf } from '../support/operations.ts'
import { FakeRequester } from '../support/requester.ts'
import { respClient } from '../support/resp-server.ts'
import { PATIENT_CLIENT, until } from '../support/until.ts'

const test = suite('server: lease reads')

const USERS = `
user default on nopass ~* +@all
user reader on >reader %R~* +@all
user plain on >plain ~* +get +set
`

interface Scene extends LocalCache {
  /** The clock of the cache. */
  readonly clock: FakeClock
  readonly open: (database?: number, options?: ClientOptions) => JackdawClient
  /** Returns the reply or the error as text. */
  readonly ask: (...words: Argument[]) => Promise<string>
  /** Returns the token for the key `k`, or an empty string. */
  readonly lease: (...options: Argument[]) => Promise<string>
  readonly http: (method: string, headers: Record<string, string>, body?: string) => Promise<Response>
}

function scene(name: string, body: (scene: Scene) => Promise<void>): void {
  test(name, async () => {
    const clock = new FakeClock()
    const local = localCache({ clock })
    const [resp, web] = [
      respClient({ cache: local.cache }),
      httpServer({ cache: local.cache, access: accessWith(USERS) }),
    ]
    const addresses = [`127.0.0.1:${await resp.listen('127.0.0.1', 0)}`]
    const url = `http://127.0.0.1:${await web.listen('127.0.0.1', 0)}/v1/k`
    const clients: JackdawClient[] = []
    const open = (database = 0, options: ClientOptions = {}): JackdawClient => {
      const client = new JackdawClient({ addresses, database, ...PATIENT_CLIENT, ...options })
      clients.push(client)
      return client
    }
    const first = open()
    const ask: Scene['ask'] = (...words) => first.command(words).then(String, String)
    const lease: Scene['lease'] = async (...options) =>
      (await ask('GETLEASE', 'k', 1000, ...options)).split(',')[1] as string
    try {
      await body({
        ...local,
        clock,
        open,
        ask,
        lease,
        http: (method, headers, text) => fetch(url, { method, headers, body: text ?? null }),
      })
    } finally {
      for (const client of clients) client.destroy()
      await Promise.all([resp.close(0), web.close(0)])
    }
  })
}

scene('one client gets the lease, and a waiting one gets its value', async ({ ask, lease, open, stats }) => {
  const token = await lease()
  assert.is(await ask('GETLEASE', 'k', 1000), ',')
  const waiting = open().command(['BGETLEASE', 'k', 1000, 60_000])
  await until(() => stats().getsTotal === 1, 'the waiter')
  assert.is(await ask('SET', 'k', 'v', 'IFLEASE', token), 'OK')
  assert.is(String(await waiting), 'v,')
  assert.is(await ask('SET', 'k', 'again', 'IFLEASE', token), 'null')
})

test('the wait for a lease is no HTTP latency', async () => {
  const clock = new SteppedClock()
  const { cache, stats } = localCache({ clock })
  const seconds: number[] = []
  const web = httpServer({ cache, clock, observe: (_route, _status, each) => seconds.push(each) })
  const url = `http://127.0.0.1:${await web.listen('127.0.0.1', 0)}/v1/k`
  const read = async (): Promise<string> => (await fetch(url, { headers: { 'cache-lease': '60s; wait=2s' } })).text()
  try {
    await read()
    const waiting = read()
    await until(() => stats().getsTotal === 2, 'the waiter')
    clock.advance(2000)
    await waiting
    assert.equal(seconds, [0, 0])
  } finally {
    const closed = web.close(0)
    clock.advance(0)
    await closed
  }
})

for (const words of ['DEL k', 'UNLINK j k', 'SET k v', 'SET k v PX 1', 'INVALIDATE PREFIX k', 'FLUSHDB', 'FLUSHALL']) {
  scene(`${words} during the computation ends the lease`, async ({ ask, lease, clock, store }) => {
    const token = await lease()
    await ask(...words.split(' '))
    clock.advance(500)
    store.sweep(clock.wallMs(), 10_000, () => true)
    assert.is(await ask('SET', 'k', 'outdated', 'IFLEASE', token), 'null')
    if (words !== 'SET k v') assert.is(await ask('SET', 'k', 'new', 'IFLEASE', await lease()), 'OK')
  })
}

scene(
  'a deletion that arrives after the fill, but was received before it, wins',
  async ({ ask, lease, clock, cache }) => {
    const token = await lease()
    clock.advance(10)
    const deletion = deleteOf('k')
    clock.advance(900)
    assert.is(await ask('SET', 'k', 'outdated', 'IFLEASE', token), 'OK')
    cache.execute(deletion, () => {})
    assert.is(await ask('GET', 'k'), 'null')
  },
)

scene('a lease ends after its time or with DELLEASE', async ({ ask, lease, clock }) => {
  const late = await lease()
  clock.advance(1001)
  assert.is(await ask('SET', 'k', 'v', 'IFLEASE', late), 'null')
  const token = await lease()
  assert.equal([await ask('DELLEASE', 'k', late), await lease(), await ask('DELLEASE', 'k', token)], ['0', '', '1'])
  assert.ok(await lease())
})

scene('with REFRESH, all get the old value and one gets the lease', async ({ ask, lease, clock }) => {
  await ask('SET', 'k', 'old', 'PX', 1000)
  assert.is(await lease('REFRESH', 500), '')
  clock.advance(600)
  const [value, token = ''] = (await ask('GETLEASE', 'k', 1000, 'REFRESH', 500)).split(',')
  assert.equal([value, await ask('BGETLEASE', 'k', 1000, 60_000, 'REFRESH', 500)], ['old', 'old,'])
  clock.advance(600)
  assert.is(await ask('SET', 'k', 'new', 'IFLEASE', token), 'OK', 'the expiry of the old value does not end the lease')
})

scene(
  'leases are invisible, belong to one database, and leave nothing behind',
  async ({ ask, lease, open, store, clock }) => {
    const token = await lease()
    assert.equal(
      [await ask('DBSIZE'), await ask('SCAN', 0), await ask('RANDOMKEY'), await ask('EXISTS', 'k')],
      ['0', '0,', 'null', '0'],
    )
    await open(1).delete('k')
    await ask('INVALIDATE', 'PREFIX', 'other')
    assert.is(await ask('SET', 'k', 'v', 'IFLEASE', token), 'OK')
    clock.advance(500)
    store.sweep(clock.wallMs(), 10_000, () => true)
    const { entries, tombstones, expiredTotal } = store.stats()
    assert.equal([entries, tombstones, expiredTotal], [1, 0, 0])
  },
)

scene('only the holder of a lease gets its token again, while the lease is valid', async ({ ask, lease, clock }) => {
  const token = await lease('HOLDER', 'a')
  assert.equal([await lease('HOLDER', 'b'), await lease(), await lease('REFRESH', 0, 'HOLDER', 'a')], ['', '', token])
  await ask('DEL', 'k')
  const next = await lease('HOLDER', 'a')
  assert.ok(next !== '' && next !== token)
  clock.advance(1000)
  assert.ok(await lease())
  assert.is(await lease('HOLDER', 'a'), '')
})

scene('wrong arguments are refused', async ({ ask }) => {
  assert.match(await ask('GETLEASE', 'k', 0), 'the lease must be from 1 to 300000 ms')
  assert.match(await ask('BGETLEASE', 'k', 1, 300_001), 'the wait must be')
  assert.match(await ask('GETLEASE', 'k', 1, 'REFRESH'), 'syntax error')
  assert.match(await ask('GETLEASE', 'k', 1, 'HOLDER'), 'syntax error')
  for (const id of ['', 'a'.repeat(65)]) assert.match(await ask('GETLEASE', 'k', 1, 'HOLDER', id), '1 to 64 bytes')
  assert.match(await ask('SET', 'k', 'v', 'NX', 'IFLEASE', '1-1-a'), 'syntax error')
  assert.match(await ask('DELLEASE', 'k', `1-1-${'a'.repeat(256)}`), 'the token must come from GETLEASE')
  await ask('SADD', 'k', 'a')
  assert.match(await ask('GETLEASE', 'k', 1), 'WRONGTYPE')
})

test('the leases of one connection wait for their replicas at the same time', async () => {
  const confirmations: ((confirmed: boolean) => void)[] = []
  const server = respClient({
    cache: localCache({ confirm: (_slot, _all, _ms, done) => confirmations.push(done) }).cache,
  })
  const client = new JackdawClient({
    addresses: [`127.0.0.1:${await server.listen('127.0.0.1', 0)}`],
    connectTimeoutMs: 60_000,
  })
  try {
    const replies = client.pipeline(['a', 'b', 'c'].map((key) => ['GETLEASE', key, 1000]))
    await until(() => confirmations.length === 3, 'three leases')
    for (const confirm of confirmations) confirm(false)
    for (const reply of await replies) assert.match(String(reply), /^,\d+-\d+-local$/)
  } finally {
    client.destroy()
    await server.close(0)
  }
})

test('waiters share their attempts, and end with their time, their client or the server', async () => {
  const clock = new FakeClock()
  const { cache, stats } = localCache({ clock })
  const reads = new LeaseReads(cache, clock, SILENT)
  const told = new Set<string>()
  const read = (name: string, request: Partial<LeaseRequest> = {}): void =>
    reads.read(
      {
        database: 0,
        key: Buffer.from('k'),
        leaseMs: 1000,
        waitMs: 5000,
        refreshMs: 0,
        requester: new FakeRequester(),
        ...request,
      },
      ({ error, token }) => told.add(`${name}: ${error?.code ?? (token === null ? 'nothing' : 'token')}`),
    )
  read('first')
  read('gone', { requester: new FakeRequester(true) })
  read('impatient', { waitMs: 500 })
  read('next')
  for (let i = 0; i < 100; i++) read('others')
  const before = stats().otherOperationsTotal
  for (let ms = 0; ms < 1500; ms += 10) {
    clock.advance(10)
    await new Promise(setImmediate)
  }
  assert.ok(stats().otherOperationsTotal - before < 20)
  reads.close()
  assert.equal([...told], ['first: token', 'gone: nothing', 'impatient: nothing', 'next: token', 'others: TRY_AGAIN'])
})

scene('HTTP: the token is a header of the read, and a condition of PUT and DELETE', async ({ ask, http, stats }) => {
  const take = async (status: number, lease = '1s') => {
    const response = await http('GET', { 'cache-lease': lease })
    assert.is(response.status, status)
    return { 'cache-lease-token': response.headers.get('cache-lease-token') ?? '' }
  }
  const released = await take(404)
  assert.equal(await take(404), { 'cache-lease-token': '' })
  assert.equal([(await http('DELETE', released)).status, (await http('PUT', released, 'late')).status], [204, 412])
  const token = await take(404)
  const waiting = http('GET', { 'cache-lease': '1s; wait=1m' })
  await until(() => stats().getsTotal === 4, 'the waiter')
  assert.is((await http('PUT', { ...token, 'if-match': '*' }, 'v')).status, 400)
  assert.is((await http('PUT', token, 'v')).status, 200)
  assert.is(await (await waiting).text(), 'v')
  await ask('EXPIRE', 'k', 5)
  assert.is((await http('DELETE', await take(200, '1s; refresh=10s'))).status, 204)
  await take(200)
  for (const wrong of ['0', '6m', 'soon', '1s; stale=1']) await take(400, wrong)
})

scene('HTTP: a lease needs its permission, and the right to write the key', async ({ http }) => {
  for (const user of ['reader', 'plain'])
    assert.is((await http('GET', { 'cache-lease': '1s', authorization: `Bearer ${user}` })).status, 403)
})

scene('getOrCompute: one process computes, and the next one after its error', async ({ open, stats }) => {
  let computations = 0
  const compute = async (): Promise<number> => {
    const number = ++computations
    await until(() => stats().otherOperationsTotal >= 16, 'the others to wait')
    if (number === 1) throw new Error('failed')
    return number
  }
  const results = await Promise.all([0, 1, 2, 3].map(() => open().getOrCompute('k', 5000, compute).catch(String)))
  assert.equal(results.sort(), [2, 2, 2, 'Error: failed'])
})

scene(
  'getOrCompute: a value is returned but not stored after a deletion, or without the lease',
  async ({ open, ask, lease }) => {
    const client = open()
    assert.is(await client.getOrCompute('k', 5000, () => ask('DEL', 'k')), '0')
    assert.ok(await lease())
    assert.is(await client.getOrCompute('k', 5000, () => 'own', { waitMs: 1 }), 'own')
    assert.equal([await client.get('k'), client.counters().unstored], [null, 2])
  },
)

for (const loss of ['a closed connection', 'a timeout']) {
  scene(`getOrCompute: after ${loss}, the caller gets the lease whose reply was lost`, async ({ ask }) => {
    const clock = new FakeClock()
    let leases = 0
    const proxy = await ScriptedServer.start(async (words, peer) => {
      const reply = await ask(...words)
      if (String(words[0]) !== 'GETLEASE') peer.send(reply === 'OK' ? '+OK\r\n' : bulk(null))
      else if (++leases > 1) {
        const token = reply.slice(1) || null
        peer.send(`*2\r\n${bulk(null)}${bulk(token)}`)
        if (token === null) client.destroy()
      } else if (loss === 'a closed connection') peer.socket.destroy()
      else {
        clock.advance(100)
        peer.send(`*2\r\n${bulk(null)}${bulk(null)}`)
        setImmediate(() => clock.advance(10))
      }
    })
    const client = new JackdawClient({ addresses: [proxy.address], clock })
    try {
      const result = client.getOrCompute('k', 5000, () => 7, { timeoutMs: 100 })
      await until(() => leases === 2, 'the repeated request')
      assert.equal([await result, await ask('GET', 'k')], [7, '7'])
    } finally {
      client.destroy()
      await proxy.close()
    }
  })
}

scene('getOrCompute: null has its own TTL, and one process refreshes early', async ({ open, clock, stats }) => {
  const client = open()
  const options = { missingTtlMs: 100, refreshMs: 1000 }
  assert.is(await client.getOrCompute('k', 5000, () => null, options), null)
  assert.is(await client.getOrCompute('k', 5000, () => 'too early', options), null)
  clock.advance(101)
  assert.is(await client.getOrCompute('k', 5000, () => 'old', options), 'old')
  clock.advance(4500)
  const source = Promise.withResolvers<string>()
  let computations = 0
  const compute = (): Promise<string> => {
    computations++
    return source.promise
  }
  const before = stats().otherOperationsTotal
  for (let i = 0; i < 3; i++) assert.is(await open().getOrCompute('k', 5000, compute, options), 'old')
  await until(() => stats().otherOperationsTotal === before + 3, 'all requests for the lease')
  source.resolve('new')
  await until(async () => (await client.getJson('k')) === 'new', 'the refresh')
  assert.is(computations, 1)
})

for (const [words, expected] of Object.entries({ 'INVALIDATE TAG y': 2, 'DEL k': 2, 'INVALIDATE TAG other': 1 })) {
  scene(`getOrCompute: calls after ${words} by another client get computation ${expected}`, async ({ open, ask }) => {
    const client = open()
    const source = Promise.withResolvers<number>()
    let computations = 0
    const call = () =>
      client.getOrCompute('k', 5000, () => (++computations === 1 ? source.promise : computations), { tags: ['y'] })
    const first = call()
    await until(() => computations === 1, 'the computation')
    await ask(...words.split(' '))
    const calls = [first, call(), call()]
    source.resolve(1)
    assert.equal(await Promise.all(calls), [1, expected, expected])
  })
}

scene(
  'getOrCompute: tags can come from the result, and an invalidation during the computation wins',
  async ({ open }) => {
    const [client, other] = [open(), open()]
    const isStored = async (during: () => Promise<unknown>, leaseMs?: number): Promise<boolean> => {
      await client.getOrCompute('k', 5000, () => during().then(() => ['row']), { tags: (rows) => rows, leaseMs })
      const stored = await client.get('k')
      await other.invalidateTags(['row'])
      assert.is(await client.get('k'), null)
      return stored !== null
    }
    for (const by of [client, other]) {
      assert.ok(await isStored(() => by.invalidateTags(['unrelated'])))
      assert.not.ok(await isStored(() => by.invalidateTags(['row'])))
    }
    assert.not.ok(await isStored(() => client.invalidateTags(['row']), 0), 'without a lease')
  },
)

scene('a loaded value whose tags exceed a limit is returned, reported, and not stored', async ({ open, lease }) => {
  const errors: string[] = []
  const client = open(0, { onCall: ({ command, error }) => error && errors.push(`${command} ${error.name}`) })
  for (const rows of [Array.from({ length: 65 }, (_, i) => `row:${i}`), ['x'.repeat(256)], ['']]) {
    assert.equal(await client.getOrCompute('k', 5000, () => rows, { tags: (loaded) => loaded }), rows)
    assert.equal(await client.getOrSetJson('k', () => rows, { tags: rows }), rows)
  }
  assert.equal([await client.get('k'), client.counters().unstored], [null, 6])
  assert.equal(errors, Array(6).fill('SETJSON RangeError'))
  const mistake = await client.getOrCompute('k', 5000, () => 1, { tags: () => 'row' as never }).catch(String)
  assert.match(String(mistake), 'TypeError')
  assert.ok(await lease(), 'the lease is released')
})

scene('a refresh that keeps the tags is refused after one of them was invalidated', async ({ ask, lease }) => {
  await ask('SET', 'k', 'first', 'PX', 60_000, 'TAGS', 1, 't')
  const refresh = (token: string): Promise<string> =>
    ask('SET', 'k', 'next', 'PX', 60_000, 'IFLEASE', token, 'KEEPTAGS')
  assert.is(await refresh(await lease('REFRESH', 100_000)), 'OK')
  const token = await lease('REFRESH', 100_000)
  await ask('INVALIDATE', 'TAG', 't')
  assert.equal([await refresh(token), await ask('EXISTS', 'k')], ['null', '0'])
})

test.run()
