/**
 * Exports the entries of a Redis or Valkey server, which has no export command. Keys are scanned
 * and read one by one: in each database of a single server, or on each primary of a cluster.
 */
import { type ClientOptions, type JackdawClient, type Reply, ServerError } from '../../../packages/client/src/index.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { isUnknownCommand } from '../foreign-server.ts'
import { type DumpEntry, expiryOf } from './dump-line.ts'
import type { Export, ExportPage } from './export-page.ts'
import type { OnLoss } from './losses.ts'

export type OpenClient = (changes: ClientOptions) => JackdawClient

/** One database of one server. */
interface Source {
  readonly database: number
  readonly client: JackdawClient
  readonly keys: number
}

/** Number of keys that are read at a time. Their values must fit into memory. */
const KEYS_AT_A_TIME = 64
/** The special replies of PTTL and PEXPIRETIME. */
const NO_KEY = -2
const NO_EXPIRY = -1

export async function exportServer(client: JackdawClient, openClient: OpenClient, onLoss: OnLoss): Promise<Export> {
  await reportFunctions(client, onLoss)
  return exportOf(await sourcesOf(client, openClient), onLoss)
}

/**
 * Exports the keys of all primaries of a Redis Cluster. The export fails if slots move meanwhile,
 * because keys that move to an already scanned node would be missed.
 */
export async function exportCluster(openClient: OpenClient, onLoss: OnLoss): Promise<Export> {
  const client = openClient({ clusterNode: true })
  const primaries = await readPrimaries(client)
  await reportFunctions(client, onLoss)
  const served = primaries.flatMap(({ slots }) => slots).reduce((sum, range) => sum + slotsIn(range), 0)
  if (served < SLOT_COUNT) onLoss({ reason: `no node of the cluster serves ${SLOT_COUNT - served} of the slots` })
  const sources: Source[] = []
  for (const { address } of primaries) {
    // In a cluster with a single node, CLUSTER NODES reports no host. Use the configured address
    // then.
    const node = { clusterNode: true, ...(address.startsWith(':') ? {} : { addresses: [address] }) }
    sources.push(...(await sourcesOf(openClient(node), (changes) => openClient({ ...node, ...changes }))))
  }
  const { pages, ...size } = exportOf(sources, onLoss)
  const checked = async function* (): AsyncGenerator<ExportPage, void, undefined> {
    yield* pages
    if (JSON.stringify(await readPrimaries(client)) !== JSON.stringify(primaries)) throw slotsMove()
  }
  return { ...size, pages: checked() }
}

function slotsMove(): ServerError {
  return new ServerError('CLUSTER slots are moving, so keys could be missed: retry the export afterwards')
}

function slotsIn(range: string): number {
  const [first, last = first] = range.split('-')
  return Number(last) - Number(first) + 1
}

/**
 * Returns the address and slot ranges of each primary. A line of CLUSTER NODES has an ID,
 * `host:port@...`, six other fields, and then the slot ranges.
 */
async function readPrimaries(client: JackdawClient): Promise<{ address: string; slots: string[] }[]> {
  const lines = String(await client.command(['CLUSTER', 'NODES'], { idempotent: true })).split(/\r?\n/)
  const primaries = lines
    .sort()
    .map((line) => line.split(' '))
    .filter((fields) => fields.length > 8)
    .map((fields) => ({
      address: (fields[1] as string).replace(/@.*/, '').replace(/^(.*:.*):/, '[$1]:'),
      slots: fields.slice(8),
    }))
  if (primaries.some(({ slots }) => slots.some((range) => range.startsWith('[')))) throw slotsMove()
  return primaries
}

async function reportFunctions(client: JackdawClient, onLoss: OnLoss): Promise<void> {
  // An error reply is ignored, because it only means that the server does not support functions, or
  // that this user may not list them.
  const [libraries] = await client.pipeline([['FUNCTION', 'LIST']], { idempotent: true })
  for (const library of Array.isArray(libraries) ? libraries : [])
    onLoss({ reason: `the function library ${(library as Reply[])[1]} is not exported` })
}

async function sourcesOf(client: JackdawClient, openClient: OpenClient): Promise<Source[]> {
  const { keyspace = {} } = await client.stats()
  return Object.entries(keyspace).map(([name, facts]) => {
    const database = Number(name.slice('db'.length))
    return { database, client: openClient({ database }), keys: Number(/keys=(\d+)/.exec(facts)?.[1]) }
  })
}

function exportOf(sources: readonly Source[], onLoss: OnLoss): Export {
  return { total: sources.reduce((sum, { keys }) => sum + keys, 0), unit: 'keys', pages: readKeys(sources, onLoss) }
}

async function* readKeys(sources: readonly Source[], onLoss: OnLoss): AsyncGenerator<ExportPage, void, undefined> {
  let done = 0
  for (const source of sources) {
    let keys: Buffer[] = []
    const readAll = async (): Promise<ExportPage> => {
      const entries = await Promise.all(keys.map((key) => readEntry(source, key, onLoss)))
      done += keys.length
      keys = []
      return { entries: entries.filter((entry) => entry !== null), done }
    }
    for await (const key of source.client.keysBytes()) if (keys.push(key) === KEYS_AT_A_TIME) yield await readAll()
    yield await readAll()
  }
}

/**
 * Reads the value and expiry of a key. Returns `null` if the key was deleted or has expired since
 * the scan. If the server refuses to read the key, reports a loss and returns `null`.
 */
async function readEntry({ client, database }: Source, key: Buffer, onLoss: OnLoss): Promise<DumpEntry | null> {
  try {
    const [found, expiresAtMs] = await Promise.all([readValue(client, key), readExpiry(client, key)])
    if (found === null || expiresAtMs === NO_KEY) return null
    return { key, ...found, expiresAtMs: expiresAtMs === NO_EXPIRY ? null : expiryOf(expiresAtMs), database }
  } catch (error) {
    if (!(error instanceof ServerError && ['ERR', 'NOPERM'].includes(error.replyCode))) throw error
    onLoss({ key, database, reason: `not exported: ${error.message}` })
    return null
  }
}

async function readValue(client: JackdawClient, key: Buffer): Promise<Pick<DumpEntry, 'kind' | 'value'> | null> {
  try {
    const value = await client.get(key)
    return value && { kind: 'string', value }
  } catch (error) {
    if (!(error instanceof ServerError && error.replyCode === 'WRONGTYPE')) throw error
  }
  const value = (await client.command(['DUMP', key], { idempotent: true })) as Buffer | null
  return value && { kind: 'dump', value }
}

async function readExpiry(client: JackdawClient, key: Buffer): Promise<number> {
  try {
    return Number(await client.command(['PEXPIRETIME', key]))
  } catch (error) {
    if (!isUnknownCommand(error)) throw error
  }
  // Redis before 7.0 has no PEXPIRETIME.
  const ttlMs = Number(await client.command(['PTTL', key]))
  return ttlMs < 0 ? ttlMs : Date.now() + ttlMs
}
