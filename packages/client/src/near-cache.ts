/**
 * Near cache: keeps the values of keys with certain prefixes in the memory of the client process.
 *
 * One dedicated connection receives an invalidation whenever such a key changes at any member
 * (`CLIENT TRACKING` with `BCAST`), and the key is then dropped. Reads use the ordinary
 * connections. The result of a read is cached only if the key has not changed during the read.
 *
 * After a write, the old value is returned for less than 2 s, for two reasons. First, the member
 * sends an invalidation, for that key or for all keys, within little more than a second. Second,
 * the client checks with PING that the dedicated connection still delivers. If no PING is answered
 * for `MAX_SILENCE_MS`, the near cache is bypassed and all reads go to the cluster.
 */
import { Backoff } from './backoff.ts'
import type { Timer } from './clock.ts'
import { Connection, type ConnectionOwner } from './connection.ts'
import { ConnectionLostError, ServerError } from './errors.ts'
import type { Settings } from './options.ts'
import type { StoredEntry } from './reply-shape.ts'
import { Request } from './request.ts'
import { encodeCommands } from './resp.ts'
import { idOf, SingleFlight } from './single-flight.ts'

interface Read {
  /** The value that was read from the server, or `null` if the key does not exist. */
  readonly entry: StoredEntry | null
  readonly expiresMs: number
}

interface Kept extends Read {
  readonly bytes: number
}

const PING_MS = 200
const MAX_SILENCE_MS = 700
const RECONNECT = { baseMs: 100, maxMs: 5000 }
/** The approximate memory of one near cache entry, in bytes, not counting its key and value. */
const ENTRY_BYTES = 200
const PING = [['PING']]

export class NearCache implements ConnectionOwner {
  readonly #settings: Settings
  readonly #prefixes: readonly string[]
  readonly #backoff: Backoff
  /** The cached values by key, ordered from the least to the most recently used. */
  readonly #kept = new Map<string, Kept>()
  readonly #reads = new SingleFlight<Read>()
  #bytes = 0
  #hits = 0
  #state: 'idle' | 'connecting' | 'tracking' | 'closed' = 'idle'
  #connection: Connection | null = null
  /**
   * The time at which the last answered PING was sent. Replies arrive in order, so all
   * invalidations that the member had sent by then have been received.
   */
  #confirmedMs = 0
  #timer: Timer | null = null

  constructor(settings: Settings) {
    this.#settings = settings
    this.#prefixes = settings.near.map(idOf)
    this.#backoff = new Backoff(RECONNECT, settings.random)
  }

  /** The number of reads that were answered from memory, without a request to the server. */
  get hits(): number {
    return this.#hits
  }

  covers(key: string | Uint8Array): boolean {
    const id = idOf(key)
    return this.#prefixes.some((prefix) => id.startsWith(prefix))
  }

  /**
   * Returns a copy of the value. Concurrent reads of a key that is not in memory share one `load`.
   */
  async read(key: string | Uint8Array, load: () => Promise<StoredEntry | null>): Promise<StoredEntry | null> {
    const { clock } = this.#settings
    const id = idOf(key)
    const kept = this.#kept.get(id)
    const startedMs = clock.now()
    if (kept !== undefined && startedMs - this.#confirmedMs <= MAX_SILENCE_MS && startedMs < kept.expiresMs) {
      this.#kept.delete(id)
      this.#kept.set(id, kept)
      this.#hits++
      return copyOf(kept, startedMs)
    }
    if (this.#state === 'idle') void this.#connect()
    const read = await this.#reads.fly(id, async (changed) => {
      const entry = await load()
      const result = { entry, expiresMs: startedMs + (entry?.ttlMs ?? Infinity) }
      if (!changed.aborted && this.#state === 'tracking') {
        this.#keep(id, result)
      }
      return result
    })
    return copyOf(read, startedMs)
  }

  /**
   * Removes a key from the near cache, or all keys if `key` is `null`. The client must call this
   * method before and after it writes the key.
   */
  drop(key: string | Uint8Array | null): void {
    if (key === null) {
      this.#reads.endAll()
      this.#kept.clear()
      this.#bytes = 0
    } else {
      const id = idOf(key)
      this.#reads.end(id)
      this.#forget(id)
    }
  }

  close(): void {
    this.#state = 'closed'
    this.#timer?.cancel()
    this.#connection?.destroy(new ConnectionLostError(this.#connection.address.text, 'was closed'))
    this.drop(null)
  }

  answered(_connection: Connection, request: Request): void {
    request.succeed()
  }

  silent(connection: Connection, silentMs: number): void {
    if (silentMs >= this.#settings.connectTimeoutMs)
      connection.destroy(new ConnectionLostError(connection.address.text, 'received no replies'))
  }

  leaving(connection: Connection): void {
    connection.destroy(new ConnectionLostError(connection.address.text, 'belongs to a member that stops'))
  }

  lost(_connection: Connection, error: Error, unanswered: readonly Request[]): void {
    for (const request of unanswered) request.fail(error)
    if (this.#state !== 'tracking') return
    this.drop(null)
    void this.#connect()
  }

  invalidated(keys: readonly Buffer[] | null): void {
    if (keys === null) this.drop(null)
    else for (const key of keys) this.drop(key)
  }

  #keep(id: string, { entry, expiresMs }: Read): void {
    this.#forget(id)
    const bytes = ENTRY_BYTES + id.length + (entry?.value.length ?? 0)
    this.#kept.set(id, { entry, bytes, expiresMs })
    this.#bytes += bytes
    for (const oldest of this.#kept.keys()) {
      if (this.#bytes <= this.#settings.nearMaxBytes) break
      this.#forget(oldest)
    }
  }

  #forget(id: string): void {
    this.#bytes -= this.#kept.get(id)?.bytes ?? 0
    this.#kept.delete(id)
  }

  /**
   * Opens the connection for invalidations and turns CLIENT TRACKING on. Retries until that
   * succeeds or the near cache is closed. Never rejects.
   */
  async #connect(): Promise<void> {
    const { addresses, clock, random } = this.#settings
    this.#state = 'connecting'
    const first = Math.floor(random() * addresses.length)
    for (let failures = 0; this.#state === 'connecting'; failures++) {
      if (failures > 0) await new Promise<void>((resolve) => clock.after(this.#backoff.delayMs(failures), resolve))
      if (this.#state !== 'connecting') return
      const address = addresses[(first + failures) % addresses.length] as (typeof addresses)[number]
      const connection = new Connection(address, this.#settings, this)
      this.#connection = connection
      try {
        await connection.greet(null)
        const prefixes = this.#settings.near.flatMap((prefix) => ['PREFIX', prefix])
        await this.#ask(connection, [
          ['HELLO', '3'],
          ['CLIENT', 'TRACKING', 'ON', 'BCAST', ...prefixes],
        ])
        // Empty the near cache, because a read that began before CLIENT TRACKING was on may have
        // missed an invalidation.
        this.drop(null)
        this.#state = 'tracking'
        this.#confirm(connection)
      } catch (error) {
        connection.destroy(error as Error)
      }
    }
  }

  #confirm(connection: Connection): void {
    const { clock } = this.#settings
    const sentMs = clock.now()
    this.#ask(connection, PING).then(
      () => {
        this.#confirmedMs = sentMs
      },
      () => {},
    )
    this.#timer = clock.after(PING_MS, () => {
      if (this.#connection === connection && this.#state === 'tracking') this.#confirm(connection)
    })
  }

  async #ask(connection: Connection, commands: readonly (readonly string[])[]): Promise<void> {
    const { clock, connectTimeoutMs } = this.#settings
    const payload = encodeCommands(commands)
    const request = new Request({
      payload,
      replies: commands.length,
      effect: 'read',
      clock,
      timeoutMs: connectTimeoutMs,
      background: true,
    })
    connection.send(request)
    const error = (await request.promise).find((reply) => reply instanceof ServerError)
    if (error !== undefined) throw error
  }
}

/**
 * Returns a copy of the entry with its remaining time to live, because callers may modify the
 * buffer.
 */
function copyOf({ entry, expiresMs }: Read, nowMs: number): StoredEntry | null {
  return entry === null ? null : { ...entry, value: Buffer.from(entry.value), ttlMs: expiresMs - nowMs }
}
