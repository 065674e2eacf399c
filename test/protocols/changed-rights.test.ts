/** Every way in which a request can wait, on each protocol, meets every kind of change of users. */
import { once } from 'node:events'
import { connect } from 'node:http2'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseUsers } from '../../src/access/index.ts'
import type { Cache } from '../../src/cache/cache.ts'
import { accessWith, INDEX } from '../support/access.ts'
import { localCache } from '../support/local-cache.ts'
import { until } from '../support/until.ts'
import { type AllServers, type Request, startAllServers } from './all-servers.ts'
import { LineClient } from './text/line-client.ts'

const test = suite('changed rights')

const ADMIN = 'user admin on >pw ~* +@all'
const TENANT = 'user a on >pw ~a:* +@all'
/** The line of the tenant after the change, and whether its requests go on. */
const CHANGES: readonly (readonly [line: string, goesOn: boolean])[] = [
  ['', false],
  ['user a off >pw ~a:* +@all', false],
  ['user a on >pw ~c:* +@all', false],
  ['user a on >pw %W~a:* +@all', false],
  ['user a on >pw ~a:* +ping', false],
  [TENANT, true],
  ['user a on >pw >second ~a* ~b:* &* +@all', true],
]
const AUTHORIZATION = `Basic ${btoa('a:pw')}`

/** A cache that can hold calls back, as if another member had to answer them. */
class SlowCache {
  readonly cache: Cache = this.#slowed<Cache>(localCache().cache)
  /** `null`: calls are executed at once. */
  held: (() => void)[] | null = null

  release(): void {
    const { held } = this
    this.held = null
    for (const call of held ?? []) call()
  }

  #slowed<T extends object>(real: T): T {
    return new Proxy(real, {
      get: (_, name, self) => {
        const member = Reflect.get(real, name)
        if (typeof member !== 'function') return member
        if (name === 'select') return () => self
        if (name === 'executeBatch') return () => 0
        if (name === 'scan') return (query: object) => this.#slowed(member.call(real, query))
        if (!['execute', 'transact', 'atomically', 'next', 'scanSlots'].includes(String(name))) return member.bind(real)
        return (first: { copy?: () => object }, ...rest: unknown[]) => {
          const args = [first.copy?.() ?? first, ...rest]
          if (this.held === null) member.apply(real, args)
          else this.held.push(() => member.apply(real, args))
        }
      },
    })
  }
}

interface Scene extends AllServers {
  readonly slow: SlowCache
  admin(lines: string): Promise<string>
}

/** Begins a request. The returned function ends the wait. Its text has `SECRET` after a success. */
type Wait = (scene: Scene) => Promise<() => Promise<string>>

function forAnotherMember(request: Request): Wait {
  return async ({ slow, admin, ask }) => {
    await admin('SET a:k SECRET\nSET a:SECRET 1')
    const held: (() => void)[] = []
    slow.held = held
    const response = ask(request, 'a')
    await until(() => held.length > 0)
    return () => {
      slow.release()
      return response
    }
  }
}

/** `write` ends the wait, and `check` reads what a request that has ended must have left. */
function forWrite(request: Request, write: string, check: string): Wait {
  return async ({ slow, admin, ask }) => {
    await admin('GETLEASE a:k 60000\nXGROUP CREATE a:s g $ MKSTREAM')
    const held: (() => void)[] = []
    slow.held = held
    const response = ask(request, 'a')
    await until(() => held.length > 0)
    slow.release()
    return async () => {
      await admin(write)
      const text = await response
      if (!text.includes('SECRET')) assert.match(await admin(check), 'SECRET')
      return text
    }
  }
}

const forHttpBody: Wait = async ({ ports, admin }) => {
  const head = `PUT /v1/a:k HTTP/1.1\r\nhost: localhost\r\nauthorization: ${AUTHORIZATION}\r\ncontent-length: 6`
  const client = new LineClient(ports.http).send(`${head}\r\nexpect: 100-continue\r\nconnection: close\r\n\r\n`)
  await client.until(() => client.text.includes(' 100 '))
  return async () => {
    await client.send('SECRET').rest()
    return admin('GET a:k')
  }
}

const forGrpcMessage: Wait = async ({ ports, admin }) => {
  const session = connect(`http://127.0.0.1:${ports.grpc}`)
  const headers = { ':method': 'POST', 'content-type': 'application/grpc', authorization: AUTHORIZATION }
  const stream = session.request({ ...headers, ':path': '/jackdaw.cache.v1.Cache/Set' }).resume()
  const closed = once(stream, 'close').catch(() => {})
  await once(session, 'connect')
  // The second ping is certain to follow the headers.
  for (let i = 0; i < 2; i++) await new Promise((resolve) => session.ping(resolve))
  return async () => {
    stream.end('\0\0\0\0\x0d\x0a\x03a:k\x12\x06SECRET')
    await closed
    session.destroy()
    return admin('GET a:k')
  }
}

const key = Buffer.from('a:k')
const SLOW: readonly Request[] = [
  ['resp', 'GET a:k'],
  ['resp', 'MGET a:k a:j'],
  ['resp', 'MULTI\nGET a:k\nEXEC'],
  ['resp', 'KEYS *'],
  ['resp', 'SCAN 0 COUNT 100000'],
  ['resp', `EVAL "return redis.call('get', 'a:k')" 0`],
  ['text', 'GET a:k'],
  ['text', 'KEYS'],
  ['http', 'GET /v1/a:k'],
  ['http', 'GET /'],
  ['http', 'GET /console/keys'],
  ['http', 'POST /', '["GET","a:k"]'],
  ['http', 'POST /pipeline', '[["MGET","a:j","a:i"],["GET","a:k"]]'],
  ['http', 'POST /multi-exec', '[["GET","a:k"]]'],
  ['http', 'POST /', `["EVAL","return redis.call('get', 'a:k')",0]`],
  ['grpc', 'Get', { key }],
  ['grpc', 'GetMany', { keys: [key] }],
  ['grpc', 'Search', {}],
]
const LEASES: readonly Request[] = [
  ['resp', 'BGETLEASE a:k 1000 60000'],
  ['http', 'GET /v1/a:k', '', { 'cache-lease': '1s; wait=60s' }],
  ['grpc', 'GetLease', { key, lease_ms: 1000, wait_ms: 60_000 }],
]
const POPS = ['BLPOP a:q 0', 'BRPOPLPUSH a:q a:r 0', 'BLMPOP 0 1 a:q LEFT']
const READ_GROUP = 'XREADGROUP GROUP g c BLOCK 0 STREAMS a:s >'
const WAITS: readonly (readonly [name: string, wait: Wait])[] = [
  ...SLOW.map((request) => [`${request[0]} ${request[1]}`, forAnotherMember(request)] as const),
  ...LEASES.map((request) => [`${request[0]} lease`, forWrite(request, 'SET a:k SECRET', 'GET a:k')] as const),
  ...POPS.map((line) => [line, forWrite(['resp', line], 'RPUSH a:q SECRET', 'LPOP a:q')] as const),
  [READ_GROUP, forWrite(['resp', READ_GROUP], 'XADD a:s * f SECRET', 'XREADGROUP GROUP g d STREAMS a:s >')],
  ['http body', forHttpBody],
  ['grpc message', forGrpcMessage],
]

for (const [line, goesOn] of CHANGES) {
  test(`requests in progress ${goesOn ? 'go on' : 'end without a result'} after "${line}"`, async () => {
    const access = accessWith()
    const slow = new SlowCache()
    const servers = await startAllServers(slow.cache, access)
    const admin = (lines: string): Promise<string> => servers.ask(['resp', lines], 'admin')
    try {
      for (const [name, wait] of WAITS) {
        access.replace(parseUsers(`${ADMIN}\n${TENANT}`, INDEX))
        await admin('FLUSHALL')
        const finish = await wait({ ...servers, slow, admin })
        access.replace(parseUsers(`${ADMIN}\n${line}`, INDEX))
        const text = await finish()
        assert.is(text.includes('SECRET'), goesOn, `${name}: ${text}`)
      }
    } finally {
      await servers.close()
    }
  })
}

test.run()
