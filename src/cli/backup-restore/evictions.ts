/**
 * Counts the evictions during an import. A full server acknowledges each write and evicts other
 * entries to store it, so only its eviction counter shows that entries are gone.
 *
 * The counters of all members are read with CLUSTER EVICTIONS. If that command is missing or not
 * permitted, the counter of one server is read with INFO. If neither works, nothing is counted. The
 * counters also include the evictions that other clients cause meanwhile.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type JackdawClient, JackdawError, ServerError } from '../../../packages/client/src/index.ts'
import type { Loss } from './losses.ts'
import { withRetries } from './retries.ts'

interface Reading {
  /**
   * The number of evictions of each process, by its `run_id`. A restarted member has a new ID, and
   * counts from 0.
   */
  readonly counts: ReadonlyMap<string, number>
  /** True if the cluster may have further members whose eviction counters could not be read. */
  readonly isPartial: boolean
}

type Read = (client: JackdawClient) => Promise<Reading | null>

/**
 * A server may evict entries some time after it has acknowledged a write. So the eviction counters
 * are taken as final only when they have not changed for this long.
 */
const SETTLE_MS = 200
/**
 * The maximum number of times that the eviction counters are polled after an import. They may never
 * stop growing while other clients write.
 */
const SETTLE_ROUNDS = 10

export class Evictions {
  /** The number of evictions between `start` and the last call of `settle`. */
  count = 0
  readonly #client: JackdawClient
  readonly #read: Read
  readonly #before: Reading
  #isPartial = false

  private constructor(client: JackdawClient, read: Read, before: Reading) {
    this.#client = client
    this.#read = read
    this.#before = before
  }

  /** Reads the counters before an import. Returns `null` if the server does not offer them. */
  static async start(client: JackdawClient): Promise<Evictions | null> {
    for (const read of [readMembers, readServer]) {
      const before = await attempt(read, client)
      if (before !== null) return new Evictions(client, read, before)
    }
    return null
  }

  /**
   * Waits until the evictions that the import's last writes have caused are over. Returns a `Loss`
   * (a message for the user) with the number of evictions during the import, or `null` if there
   * were none.
   */
  async settle(): Promise<Loss | null> {
    await this.#update()
    for (let round = 0; round < SETTLE_ROUNDS; round++) {
      await sleep(SETTLE_MS)
      if (!(await this.#update())) break
    }
    if (this.count === 0) return null
    const entries = `${this.#isPartial ? 'at least ' : ''}${this.count} ${this.count === 1 ? 'entry' : 'entries'}`
    return {
      reason:
        `the cache is full and evicted ${entries} during the import, so imported or earlier keys are missing: ` +
        'raise maxMemoryBytes (Redis: maxmemory) or add members, and import again',
    }
  }

  /** Reads the eviction counters again, and returns whether `count` has grown. */
  async #update(): Promise<boolean> {
    const now = await attempt(this.#read, this.#client)
    const before = this.#before.counts
    this.#isPartial = now === null || now.isPartial || [...before.keys()].some((id) => !now.counts.has(id))
    let count = 0
    for (const [id, total] of now?.counts ?? []) count += Math.max(0, total - (before.get(id) ?? 0))
    if (count <= this.count) return false
    this.count = count
    return true
  }
}

/**
 * Reads the eviction counters, with retries. Returns `null` if the client throws an error. The
 * error is not reported here: if the same problem affects the import's writes, the import reports
 * it.
 */
async function attempt(read: Read, client: JackdawClient): Promise<Reading | null> {
  const unknown = (error: unknown): null => {
    if (error instanceof JackdawError) return null
    throw error
  }
  const once = (): Promise<Reading | null> =>
    read(client).catch((error: unknown) => {
      if (error instanceof ServerError && error.transient) throw error
      return unknown(error)
    })
  return withRetries(once).catch(unknown)
}

async function readMembers(client: JackdawClient): Promise<Reading | null> {
  const reply = await client.command(['CLUSTER', 'EVICTIONS'], { idempotent: true })
  if (!Array.isArray(reply)) return null
  const members = reply.filter((member) => Array.isArray(member))
  return { counts: new Map(members.map(([id, count]) => [String(id), Number(count)])), isPartial: false }
}

async function readServer(client: JackdawClient): Promise<Reading | null> {
  const { server = {}, stats = {} } = await client.stats()
  const count = Number(stats['evicted_keys'])
  if (Number.isNaN(count)) return null
  return { counts: new Map([[server['run_id'] ?? '', count]]), isPartial: 'jackdaw_version' in server }
}
