/**
 * A client that fills a cluster until it evicts, and checks what a rolling update must keep. The
 * tests of real processes and those on Kubernetes share it. It speaks HTTP and repeats no request.
 *
 * - Without writes, no key is lost.
 * - Hot keys, which are read all the time, survive writes of new keys.
 * - Deleted keys stay deleted, also those that were evicted before their deletion.
 */
import { setTimeout as sleep } from 'node:timers/promises'

/** Sends a GET, or a POST with a JSON body. Status 0 means that there is no response. */
export type Send = (path: string, body?: unknown) => Promise<{ readonly status: number; readonly body: string }>

/** `maxMemoryBytes` of each member. Three members then hold fewer keys than one listing has. */
export const FULL_MEMORY = '16MiB'
/** At most this much fits into three members, with two copies of each entry. */
const CAPACITY_KEYS = 6000
const VALUE = 'x'.repeat(4000)
const LIST_LIMIT = 10_000
const HOT_KEYS = Array.from({ length: 300 }, (_, i) => `hot-${i}`)
/** New keys in one request. The hot keys are read after each such request. */
const BATCH = 50
/** Of the keys that were written half a capacity ago, one in this many is deleted. */
const DELETE_EVERY = 10
const PAUSE_MS = 100
/** Primaries evict for up to a second after the last write. */
const QUIET_MS = 2000

export class FullCache {
  /** Requests whose status was not 200, as `STATUS PATH BODY`. */
  readonly failures: string[] = []
  written = 0
  readonly #send: Send
  readonly #deleted = new Set<string>()
  readonly #missedHotKeys = new Set<string>()

  constructor(send: Send) {
    this.#send = send
  }

  /** Writes more than fits into three members. Throws unless they have evicted keys. */
  async fill(): Promise<void> {
    await this.#request('set', pairsOf(HOT_KEYS))
    while (this.written < 1.5 * CAPACITY_KEYS) {
      await this.#step()
      // The policy has to learn first that these keys are hot.
      if (this.#missedHotKeys.size > 0) await this.#request('set', pairsOf([...this.#missedHotKeys]))
      this.#missedHotKeys.clear()
    }
    const { length } = await this.#restingKeys()
    if (length >= this.written - this.#deleted.size) throw new Error(`none of ${this.written} keys was evicted`)
    await this.#check('while the cache was filled', [])
  }

  /** Runs `event` under reads. Throws if any key is lost. Returns the number of keys. */
  async keepsAllKeys(event: () => Promise<void>): Promise<number> {
    const before = await this.#restingKeys()
    await repeatDuring(event, () => this.#readHotKeys())
    await this.#check('without writes', before)
    return before.length
  }

  /**
   * Runs `event` under writes, and then replaces all keys that are not read. Throws if a hot key is
   * lost. Returns the number of keys that were written during `event`.
   */
  async keepsHotKeys(event: () => Promise<void>): Promise<number> {
    const before = this.written
    await this.writeDuring(event)
    const written = this.written - before
    // Deleted keys that have returned would be evicted by the next writes.
    await this.#check('under writes', [])
    for (let left = CAPACITY_KEYS; left > 0; left -= BATCH) await this.#step()
    await this.#check('under later writes', [])
    return written
  }

  /** Runs `event` under writes, deletions and reads. The caller judges `failures`. */
  writeDuring(event: () => Promise<void>): Promise<void> {
    return repeatDuring(event, () => this.#step())
  }

  /** Deletes before it writes, so that the cache is full afterwards. */
  async #step(): Promise<void> {
    const numbers = Array.from({ length: BATCH }, (_, i) => this.written + i)
    this.written += BATCH
    const old = numbers.map((number) => number - CAPACITY_KEYS / 2).filter((n) => n >= 0 && n % DELETE_EVERY === 0)
    // Most keys of this age were evicted.
    const older = old.map((number) => number - CAPACITY_KEYS / 2 - 1).filter((number) => number >= 0)
    const doomed = [...old, ...older].map(keyOf)
    if (doomed.length > 0 && (await this.#request('delete', doomed)) !== null)
      for (const key of doomed) this.#deleted.add(key)
    await this.#request('set', pairsOf(numbers.map(keyOf)))
    await this.#readHotKeys()
  }

  async #readHotKeys(): Promise<void> {
    const found = await this.#request<Record<string, unknown>>('get', HOT_KEYS)
    if (found !== null) for (const key of HOT_KEYS) if (found[key] !== pairValue(key)) this.#missedHotKeys.add(key)
  }

  async #restingKeys(): Promise<string[]> {
    await sleep(QUIET_MS)
    return this.#keys()
  }

  /** Lists the keys that are not hot. A listing does not count as a read. */
  async #keys(): Promise<string[]> {
    const keys = await this.#request<string[]>(`search?prefix=key-&limit=${LIST_LIMIT}`)
    if (keys === null) throw new Error(`the keys cannot be listed: ${this.failures.at(-1)}`)
    if (keys.length === LIST_LIMIT) throw new Error('the cache has more keys than one listing')
    return keys
  }

  /** Throws one error with all broken rules. */
  async #check(when: string, kept: readonly string[]): Promise<void> {
    await this.#readHotKeys()
    const keys = new Set(await this.#keys())
    const problems = Object.entries({
      'requests failed': this.failures,
      [`of ${kept.length} keys are lost`]: kept.filter((key) => !keys.has(key)),
      [`of ${HOT_KEYS.length} hot keys were missing`]: [...this.#missedHotKeys],
      [`of ${this.#deleted.size} deleted keys are back`]: [...this.#deleted].filter((key) => keys.has(key)),
    }).flatMap(([what, cases]) => (cases.length === 0 ? [] : [`${cases.length} ${what} (first: ${cases[0]})`]))
    if (problems.length > 0) throw new Error(`${when}: ${problems.join('; ')}`)
  }

  /** Returns `null` after a failure. */
  async #request<Result>(path: string, body?: unknown): Promise<Result | null> {
    const response = await this.#send(path, body)
    if (response.status === 200) return JSON.parse(response.body) as Result
    this.failures.push(`${response.status} ${path} ${response.body.slice(0, 200)}`)
    return null
  }
}

/** Repeats `step` with pauses until `event` has ended. */
export async function repeatDuring(event: () => Promise<void>, step: () => Promise<void>): Promise<void> {
  let isOver = false
  const repeat = async (): Promise<void> => {
    while (!isOver) {
      await step()
      await sleep(PAUSE_MS)
    }
  }
  const ended = event().finally(() => {
    isOver = true
  })
  for (const result of await Promise.allSettled([ended, repeat()]))
    if (result.status === 'rejected') throw result.reason
}

function keyOf(number: number): string {
  return `key-${number}`
}

/** Hot keys have short values, because all of them are read at a time. */
function pairValue(key: string): string {
  return key.startsWith('hot-') ? key : VALUE
}

function pairsOf(keys: readonly string[]): Record<string, string> {
  return Object.fromEntries(keys.map((key) => [key, pairValue(key)]))
}
