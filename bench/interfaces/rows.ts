/** The rows: each request of each interface, with the Redis commands that do the same work. */
import { join } from 'node:path'
import { temporaryFolder } from '../temporary-folder.ts'
import type { Caller } from './caller.ts'
import type { Input, Shape } from './inputs.ts'

export type Request = (caller: Caller, input: Input) => Promise<unknown>

/** What a request does, and the yardstick for that. */
export interface Work {
  readonly shape: Shape
  readonly commands: string
  readonly send: Request
  /** The keys have JSON values instead of strings. */
  readonly isJson?: boolean
  /** The keys are stored again before each pass, which is not timed. */
  readonly deletes?: boolean
}

export type Row = readonly [
  name: string,
  work: Work,
  send: Request,
  /** Runs before the requests are timed. Its result is disposed after them. */
  begin?: (caller: Caller) => Promise<Disposable | undefined>,
]

export interface Interface {
  readonly name: string
  /** The client is part of Jackdaw, so its CPU time counts. */
  readonly countsClient: boolean
  readonly rows: readonly Row[]
}

const HOUR_MS = 3_600_000
const PAGE = 1_000
const AS_JSON = { 'content-type': 'application/json' }

const work = (shape: Shape, commands: string, send: Request): Work => ({ shape, commands, send })
const deletion = (shape: Shape, commands: string, send: Request): Work => ({ shape, commands, send, deletes: true })
const onJson = (work: Work): Work => ({ ...work, isJson: true })
const bytes = (text: string): Buffer => Buffer.from(text)
const pairs = ({ keys, value }: Input): [string, string][] => keys.map((key) => [key, value])
const sets = (input: Input): string[][] => pairs(input).map((pair) => ['set', ...pair])
const gets = ({ keys }: Input): string[][] => keys.map((key) => ['get', key])
const objectText = ({ keys, value }: Input): string => `{${keys.map((key) => `"${key}":${value}`).join()}}`

export async function storeAll(caller: Caller, input: Input, isJson: boolean = false): Promise<void> {
  const commands = isJson ? pairs(input).map((pair) => ['call', 'SETJSON', ...pair]) : sets(input)
  for (let at = 0; at < commands.length; at += PAGE) await caller.pipeline(commands.slice(at, at + PAGE))
}

async function search({ redis }: Caller, prefix: string, ...words: string[]): Promise<void> {
  let from: string[] = []
  do {
    const [cursor] = (await redis.call('SEARCH', 'PREFIX', prefix, 'LIMIT', PAGE, ...from, ...words)) as [string]
    from = cursor === '' ? [] : ['CURSOR', cursor]
  } while (from.length > 0)
}

const GET = work('value', 'GET', (c, i) => c.redis.getBuffer(i.key))
const GET_JSON = onJson(work('value', 'GET', async (c, i) => JSON.parse(String(await c.redis.get(i.key)))))
const SET = work('value', 'SET', (c, i) => c.redis.set(i.key, i.value))
const SET_JSON = work('value', 'SET', (c, i) => c.redis.set(i.key, JSON.stringify(i.document)))
const UPDATE = onJson(work('value', 'GET, SET', (c, i) => GET_JSON.send(c, i).then(() => SET_JSON.send(c, i))))
const INCR = work('value', 'INCR', (c, i) => c.redis.incr(`${i.key}:n`))
const EXPIRE = work('value', 'PEXPIRE', (c, i) => c.redis.pexpire(i.key, HOUR_MS))
const DEL = deletion('value', 'DEL', (c, i) => c.redis.del(i.key))
const GET_LEASE = work('value', 'GETLEASE', (c, i) => c.redis.callBuffer('GETLEASE', i.key, 1_000))
const END_LEASE = work('value', 'GETLEASE, DELLEASE', async ({ redis }, i) => {
  const [, token] = (await redis.call('GETLEASE', i.prefix, 1_000)) as [null, string]
  await redis.call('DELLEASE', i.prefix, token)
})
const MGET = work('batch', 'MGET', (c, i) => c.redis.mgetBuffer(...i.keys))
const MSET = work('batch', 'MSET', (c, i) => c.redis.mset(pairs(i).flat()))
const GETS = work('batch', 'GET', (c, i) => c.pipeline(gets(i)))
const SETS = work('batch', 'SET', storeAll)
const EXEC = work('batch', 'MULTI, SET', (c, i) => c.redis.multi(sets(i)).exec())
const DEL_MANY = deletion('batch', 'DEL', (c, i) => c.redis.del(...i.keys))
const SEARCH = work('batch', 'SEARCH', (c, i) => search(c, i.prefix))
const VALUES = work('batch', 'SEARCH VALUES', (c, i) => search(c, i.prefix, 'VALUES'))
const INVALIDATE = deletion('batch', 'INVALIDATE', (c, i) => c.redis.call('INVALIDATE', 'PREFIX', i.prefix))
const KEYS = work('cache', 'KEYS', (c) => c.redis.keys('*'))
const SCAN = work('cache', 'SCAN', (c) => c.redis.scanStream({ count: PAGE }).toArray())
const ALL_VALUES: Work = { ...VALUES, shape: 'cache' }
const FLUSH = deletion('cache', 'FLUSHDB', (c) => c.redis.flushdb())
const READ_FILE: Work = { ...VALUES, shape: 'file' }
const WRITE_FILE: Work = { ...SETS, shape: 'file' }

const HTTP: readonly Row[] = [
  ['GET /get/{key}', GET, (c, i) => c.http(`GET /get/${i.key}`)],
  ['GET /get/{key} of JSON', onJson(GET), (c, i) => c.http(`GET /get/${i.key}`)],
  ['GET /v1/{key}', GET, (c, i) => c.http(`GET /v1/${i.key}`)],
  ['GET /keys/{key}', GET, (c, i) => c.http(`GET /keys/${i.key}`)],
  ['GET /v1/keys/{key}', GET, (c, i) => c.http(`GET /v1/keys/${i.key}`)],
  ['POST / with GET', GET, (c, i) => c.http('POST /', ['GET', i.key])],
  ['POST / with SET', SET, (c, i) => c.http('POST /', ['SET', i.key, i.value])],
  ['PUT /v1/{key}', SET, (c, i) => c.http(`PUT /v1/${i.key}`, i.value)],
  ['POST /v1/{key} with JSON', SET, (c, i) => c.http(`POST /v1/${i.key}`, i.value, AS_JSON)],
  ['POST /set', SET, (c, i) => c.http('POST /set', objectText(i))],
  ['POST /keys', SET, (c, i) => c.http('POST /keys', `{"key":"${i.key}","value":${i.value}}`)],
  [
    'POST /v1/keys/{key}',
    SET,
    (c, i) => c.http(`POST /v1/keys/${i.key}`, { value: bytes(i.value).toString('base64') }),
  ],
  ['POST /incr/{key}', INCR, (c, i) => c.http(`POST /incr/${i.key}:n`)],
  ['PATCH /v1/{key}', EXPIRE, (c, i) => c.http(`PATCH /v1/${i.key}?ttl=1h`)],
  ['DELETE /v1/{key}', DEL, (c, i) => c.http(`DELETE /v1/${i.key}`)],
  ['DELETE /keys/{key}', DEL, (c, i) => c.http(`DELETE /keys/${i.key}`)],
  ['DELETE /v1/keys/{key}', DEL, (c, i) => c.http(`DELETE /v1/keys/${i.key}`)],
  ['POST /get', MGET, (c, i) => c.http('POST /get', i.keys)],
  ['POST /set', MSET, (c, i) => c.http('POST /set', objectText(i))],
  ['POST /delete', DEL_MANY, (c, i) => c.http('POST /delete', i.keys)],
  ['POST /pipeline with GET', GETS, (c, i) => c.http('POST /pipeline', gets(i))],
  ['POST /pipeline with SET', SETS, (c, i) => c.http('POST /pipeline', sets(i))],
  ['POST /multi-exec', EXEC, (c, i) => c.http('POST /multi-exec', sets(i))],
  ['GET /search', SEARCH, (c, i) => c.http(`GET /search?prefix=${i.prefix}`)],
  ['GET /search with values', VALUES, (c, i) => c.http(`GET /search?prefix=${i.prefix}&values=true`)],
  ['GET /watch and SET', SETS, storeAll, (c) => c.httpWatch()],
  ['POST /invalidate', INVALIDATE, (c, i) => c.http(`POST /invalidate?prefix=${i.prefix}`)],
  ['GET /', ALL_VALUES, (c) => c.http('GET /')],
  ['POST /flush', FLUSH, (c) => c.http('POST /flush')],
]

const grpcPairs = (i: Input): object[] => pairs(i).map(([key, value]) => ({ key: bytes(key), value: bytes(value) }))
const grpcEndLease: Request = async (c, i) => {
  const { token } = await c.grpc<{ token: object }>('GetLease', { key: bytes(i.prefix), lease_ms: 1_000 })
  await c.grpc('DeleteLease', { key: bytes(i.prefix), token })
}

const GRPC: readonly Row[] = [
  ['Get', GET, (c, i) => c.grpc('Get', { key: bytes(i.key) })],
  ['Set', SET, (c, i) => c.grpc('Set', { key: bytes(i.key), value: bytes(i.value) })],
  ['Increment', INCR, (c, i) => c.grpc('Increment', { key: bytes(`${i.key}:n`) })],
  ['Expire', EXPIRE, (c, i) => c.grpc('Expire', { key: bytes(i.key), ttl_ms: HOUR_MS })],
  ['Delete', DEL, (c, i) => c.grpc('Delete', { key: bytes(i.key) })],
  ['GetLease', GET_LEASE, (c, i) => c.grpc('GetLease', { key: bytes(i.key), lease_ms: 1_000 })],
  ['GetLease, DeleteLease', END_LEASE, grpcEndLease],
  ['GetMany', MGET, (c, i) => c.grpc('GetMany', { keys: i.keys.map(bytes) })],
  ['SetMany', MSET, (c, i) => c.grpc('SetMany', { pairs: grpcPairs(i) })],
  ['DeleteMany', DEL_MANY, (c, i) => c.grpc('DeleteMany', { keys: i.keys.map(bytes) })],
  ['Search', SEARCH, (c, i) => c.grpcStream('Search', { prefix: bytes(i.prefix) })],
  ['Search with values', VALUES, (c, i) => c.grpcStream('Search', { prefix: bytes(i.prefix), values: true })],
  ['Watch and SET', SETS, storeAll, (c) => c.grpcWatch()],
  ['Invalidate', INVALIDATE, (c, i) => c.grpc('Invalidate', { prefix: bytes(i.prefix) })],
  ['Flush', FLUSH, (c) => c.grpc('Flush', {})],
]

const TEXT: readonly Row[] = [
  ['GET', GET, (c, i) => c.text([`GET ${i.key}`])],
  ['SET', SET, (c, i) => c.text([`SET ${i.key} ${i.value}`])],
  ['DELETE', DEL, (c, i) => c.text([`DELETE ${i.key}`])],
  ['KEYS', KEYS, (c, i) => c.text(['KEYS'], i.keys.length)],
  ['FLUSH', FLUSH, (c) => c.text(['FLUSH'])],
]

const CLIENT: readonly Row[] = [
  ['get', GET, (c, i) => c.client.get(i.key)],
  ['set', SET, (c, i) => c.client.set(i.key, i.value)],
  ['getJson', GET_JSON, (c, i) => c.client.getJson(i.key)],
  ['setJson', SET_JSON, (c, i) => c.client.setJson(i.key, i.document)],
  ['updateJson', UPDATE, (c, i) => c.client.updateJson(i.key, (document) => document)],
  ['getOrCompute', GET_JSON, (c, i) => c.client.getOrCompute(i.key, HOUR_MS, () => i.document)],
  ['increment', INCR, (c, i) => c.client.increment(`${i.key}:n`)],
  ['expire', EXPIRE, (c, i) => c.client.expire(i.key, HOUR_MS)],
  ['delete', DEL, (c, i) => c.client.delete(i.key)],
  ['getMany', MGET, (c, i) => c.client.getMany(i.keys)],
  ['setMany', MSET, (c, i) => c.client.setMany(pairs(i))],
  ['delete', DEL_MANY, (c, i) => c.client.delete(i.keys)],
  ['pipeline', SETS, (c, i) => c.client.pipeline(sets(i))],
  ['search', SEARCH, (c, { prefix }) => Array.fromAsync(c.client.search({ prefix }))],
  ['searchEntries', VALUES, (c, { prefix }) => Array.fromAsync(c.client.searchEntries({ prefix }))],
  ['invalidatePrefix', INVALIDATE, (c, i) => c.client.invalidatePrefix(i.prefix)],
  ['keys', SCAN, (c) => Array.fromAsync(c.client.keys())],
]

let folder: string | undefined
function backupFile(): string {
  folder ??= temporaryFolder('backup')
  return join(folder, 'backup.jsonl.zst')
}
const backUp = (c: Caller): Promise<undefined> => c.jackdaw('backup', backupFile()).then(() => undefined)

const COMMAND_LINE: readonly Row[] = [
  ['backup', READ_FILE, backUp],
  ['restore', WRITE_FILE, (c) => c.jackdaw('restore', backupFile()), backUp],
]

export const INTERFACES: readonly Interface[] = [
  { name: 'HTTP', countsClient: false, rows: HTTP },
  { name: 'gRPC', countsClient: false, rows: GRPC },
  { name: 'text', countsClient: false, rows: TEXT },
  { name: 'client', countsClient: true, rows: CLIENT },
  { name: 'command line', countsClient: true, rows: COMMAND_LINE },
]
