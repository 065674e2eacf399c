/**
 * Export: reads all entries of all databases. Jackdaw returns them slot by slot, so that changes of
 * several keys in one slot are exported completely or not at all. A slot may be read twice while
 * members change, which does no harm at the import.
 *
 * Redis servers have no command for that. Their keys are scanned and read one by one.
 */
import { type ClientOptions, type JackdawClient, type Reply, ServerError } from '../client/index.ts'
import { SLOT_COUNT } from '../model/slot.ts'
import { type DumpEntry, writeDumpLine, writeDumpMark } from './dump-line.ts'
import { isUnknownCommand, lookUp } from './foreign-server.ts'

export interface ExportPage {
  readonly entries: readonly DumpEntry[]
  /** How much of `Export.total` was read. */
  readonly done: number
}

export interface Export {
  readonly total: number
  /** The unit of `total`. */
  readonly unit: string
  readonly pages: AsyncIterable<ExportPage>
}

/** Number of keys that are read at a time. Their values must fit into memory. */
const KEYS_AT_A_TIME = 64
/** Cursors of EXPORT are positions in slots. */
const CURSORS_PER_SLOT = 4096

export async function openExport(
  client: JackdawClient,
  openClient: (changes: ClientOptions) => JackdawClient,
): Promise<Export> {
  try {
    const first = await readPage(client, '0')
    return { total: SLOT_COUNT, unit: 'slots', pages: readSlots(client, first) }
  } catch (error) {
    if (!isUnknownCommand(error)) throw error
  }
  const { keyspace = {} } = await client.stats()
  const sizes = Object.entries(keyspace).map(
    ([name, facts]) => [Number(name.slice('db'.length)), Number(/keys=(\d+)/.exec(facts)?.[1])] as const,
  )
  const total = sizes.reduce((sum, [, keys]) => sum + keys, 0)
  return {
    total,
    unit: 'keys',
    pages: readKeys(sizes.map(([database]) => ({ database, client: openClient({ database }) }))),
  }
}

/** Returns the lines of an export. `onPage` is called when the lines of a page were taken. */
export async function* dumpLines(
  pages: AsyncIterable<ExportPage>,
  onPage: (exported: number, done: number) => void,
): AsyncGenerator<string, void, undefined> {
  let exported = 0
  yield writeDumpMark({ export: 'begin' })
  for await (const { entries, done } of pages) {
    exported += entries.length
    yield entries.map(writeDumpLine).join('')
    onPage(exported, done)
  }
  yield writeDumpMark({ export: 'end', entries: exported })
}

interface SlotPage {
  readonly cursor: string
  readonly entries: readonly DumpEntry[]
}

async function* readSlots(client: JackdawClient, first: SlotPage): AsyncGenerator<ExportPage, void, undefined> {
  let page = first
  while (page.cursor !== '0') {
    yield { entries: page.entries, done: Math.floor(Number(page.cursor) / CURSORS_PER_SLOT) }
    page = await readPage(client, page.cursor)
  }
  yield { entries: page.entries, done: SLOT_COUNT }
}

async function readPage(client: JackdawClient, cursor: string): Promise<SlotPage> {
  const [next, entries] = (await client.command(['EXPORT', cursor], { idempotent: true })) as [Buffer, Reply[]]
  return {
    cursor: next.toString(),
    entries: entries.map((reply) => {
      const [database, key, kind, value, ttlMs, ...tags] = reply as [
        number,
        Buffer,
        Buffer,
        Buffer,
        number,
        ...Buffer[],
      ]
      return {
        ...dumpEntry(key, value, kind.toString() as DumpEntry['kind'], ttlMs < 0 ? Infinity : ttlMs, database),
        tags,
      }
    }),
  }
}

async function* readKeys(
  databases: readonly { readonly database: number; readonly client: JackdawClient }[],
): AsyncGenerator<ExportPage, void, undefined> {
  let done = 0
  for (const { database, client } of databases) {
    let keys: Buffer[] = []
    const readAll = async (): Promise<ExportPage> => {
      const entries = await Promise.all(keys.map((key) => readEntry(client, key, database)))
      done += keys.length
      keys = []
      return { entries: entries.filter((entry) => entry !== null), done }
    }
    for await (const key of client.keysBytes()) if (keys.push(key) === KEYS_AT_A_TIME) yield await readAll()
    yield await readAll()
  }
}

/** Returns null if the key was deleted or has expired since the scan. */
async function readEntry(client: JackdawClient, key: Buffer, database: number): Promise<DumpEntry | null> {
  try {
    const entry = await lookUp(client, key)
    return entry && dumpEntry(key, entry.value, entry.json ? 'json' : 'string', entry.ttlMs, database)
  } catch (error) {
    if (!(error instanceof ServerError && error.replyCode === 'WRONGTYPE')) throw error
  }
  const [value, ttlMs] = await Promise.all([client.command(['DUMP', key], { idempotent: true }), client.ttl(key)])
  return value === null || ttlMs === null ? null : dumpEntry(key, value as Buffer, 'dump', ttlMs, database)
}

function dumpEntry(key: Buffer, value: Buffer, kind: DumpEntry['kind'], ttlMs: number, database: number): DumpEntry {
  // An entry in its last millisecond has a remaining time of 0.
  return { key, value, kind, ttlMs: ttlMs === Infinity ? null : Math.max(1, ttlMs), database }
}
