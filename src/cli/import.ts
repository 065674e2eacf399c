/**
 * Import: stores the entries of an export and overwrites existing keys. If the input is malformed,
 * the entries before the error are stored, and those after it are not.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type JackdawClient, JackdawError, NoReplicasError } from '../client/index.ts'
import type { DumpEntry } from './dump-line.ts'
import { UsageError } from './exit-code.ts'
import { isTooLarge, isUnknownCommand, isUnreadableDump } from './foreign-server.ts'
import { storeLargeCollection } from './large-collection.ts'
import { typeNameOf } from './rdb-file.ts'

/** Updated during the import, and also valid after a failure. */
export interface ImportCounts {
  /** Number of stored entries. */
  imported: number
  /** The part of them that was JSON and became a string, because the server has no JSON type. */
  asText: number
  /** Values that the server cannot store, by the reason: their type, such as `stream`. */
  readonly skipped: Map<string, number>
}

const ENTRIES_AT_A_TIME = 256
const BYTES_AT_A_TIME = 4 * 1024 * 1024
/** Before each retry of an entry. Their sum is longer than a failover. */
const RETRY_PAUSES_MS = [0, 0, 500, 1000, 2000, 4000]

/** Entries that are stored concurrently. A batch contains each key only once. */
class Batch {
  readonly #entries = new Map<string, DumpEntry>()
  #bytes = 0

  has(entry: DumpEntry): boolean {
    return this.#entries.has(idOf(entry))
  }

  /** Returns true if the batch is full. */
  add(entry: DumpEntry): boolean {
    this.#entries.set(idOf(entry), entry)
    this.#bytes += entry.value.length
    return this.#entries.size >= ENTRIES_AT_A_TIME || this.#bytes >= BYTES_AT_A_TIME
  }

  /** Waits for all entries, and then throws the first error. */
  async store(clientOf: (database: number) => JackdawClient, counts: ImportCounts): Promise<void> {
    const sets = [...this.#entries.values()].map((entry) => storeWithRetries(clientOf(entry.database), entry, counts))
    const results = await Promise.allSettled(sets)
    const failures = results.filter((result) => result.status === 'rejected')
    if (failures[0] !== undefined) throw failures[0].reason
  }
}

function idOf({ database, key }: DumpEntry): string {
  return `${database} ${key.toString('latin1')}`
}

/** Calls `onBatch` after each batch. Throws the errors of `entries` and those of the client. */
export async function importEntries(
  clientOf: (database: number) => JackdawClient,
  entries: AsyncIterable<DumpEntry>,
  counts: ImportCounts,
  onBatch: () => void,
): Promise<void> {
  let batch = new Batch()
  const store = async (): Promise<void> => {
    const full = batch
    batch = new Batch()
    await full.store(clientOf, counts)
    onBatch()
  }
  try {
    for await (const entry of entries) {
      if (batch.has(entry)) await store()
      if (batch.add(entry)) await store()
    }
  } catch (error) {
    if (error instanceof UsageError) await store()
    throw error
  }
  await store()
}

/** After a crash, replicas are missing for a moment. A second write of an entry does no harm. */
async function storeWithRetries(client: JackdawClient, entry: DumpEntry, counts: ImportCounts): Promise<void> {
  for (const pauseMs of RETRY_PAUSES_MS) {
    try {
      return await storeOne(client, entry, counts)
    } catch (error) {
      const isUnconfirmed = error instanceof JackdawError && error.touched !== 'no'
      if (!isUnconfirmed && !(error instanceof NoReplicasError)) throw error
      await sleep(pauseMs)
    }
  }
  await storeOne(client, entry, counts)
}

async function storeOne(client: JackdawClient, entry: DumpEntry, counts: ImportCounts): Promise<void> {
  const { key, value, kind, ttlMs, tags } = entry
  const options = { ttlMs: ttlMs ?? undefined, tags }
  try {
    if (kind === 'dump') await client.command(['RESTORE', key, ttlMs ?? 0, value, 'REPLACE'], { idempotent: true })
    else await client.set(key, value, { ...options, json: kind === 'json' })
  } catch (error) {
    if (kind === 'json' && isUnknownCommand(error)) {
      await client.set(key, value, options)
      counts.asText++
    } else {
      const reason =
        kind === 'dump' && isUnreadableDump(error) ? typeNameOf(value) : await sizeRefusal(client, entry, error)
      if (reason !== null) {
        counts.skipped.set(reason, (counts.skipped.get(reason) ?? 0) + 1)
        return
      }
    }
  }
  counts.imported++
}

/** Stores a collection in parts if it was too large. Returns null, or why it cannot be stored. */
async function sizeRefusal(client: JackdawClient, entry: DumpEntry, error: unknown): Promise<string | null> {
  if (!isTooLarge(error)) throw error
  try {
    if (entry.kind === 'dump' && (await storeLargeCollection(client, entry))) return null
  } catch (partError) {
    if (!isTooLarge(partError)) throw partError
  }
  return 'key or value over the limit'
}
