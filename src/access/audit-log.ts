/**
 * AuditLog: records logins, refusals and administration, for all protocol servers.
 *
 * Log lines have the field `audit: true`. They contain neither keys nor anything that may be a
 * password. `ACL LOG` also shows the refused key and the name of a failed login. Equal refusals
 * within a minute produce only one entry and one log line. Repeated logins of one user from one
 * host are logged once a minute too.
 *
 * Failed logins are rate-limited: after 10 failures from one address, further ones get one response
 * a second. Successful logins never wait, because all clients behind a proxy have one address.
 */
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'

export type ProtocolName = 'http' | 'resp' | 'text' | 'grpc'

/** The fields that identify a client in the audit log. */
export interface LoggedClient {
  readonly protocol: ProtocolName
  /** The client's address, as `host:port`. */
  readonly address: string
}

export type RefusalReason = 'auth' | 'command' | 'key' | 'channel'

/** An entry of `ACL LOG`. */
export interface Refusal {
  readonly id: number
  readonly reason: RefusalReason
  /** Where the command came from, as in Redis: `toplevel`, `multi` or `lua`. */
  readonly context: string
  /** The command, key or channel that was refused. */
  readonly object: string
  readonly user: string
  readonly client: LoggedClient
  /** An entry merges equal refusals. This is when the first of them occurred, in ms since 1970. */
  readonly createdAtMs: number
  updatedAtMs: number
  count: number
}

export interface AccessCounters {
  readonly succeeded: number
  readonly failed: number
  readonly denied: number
  /**
   * The number of requests from clients that have not logged in. Requests of the Redis protocol are
   * not counted, because `CLIENT LIST` already shows the user of each such connection.
   */
  readonly anonymous: number
}

const MAX_REFUSALS = 128
/**
 * Equal refusals within this time are merged into one entry of `ACL LOG`. A log line is not
 * repeated within this time.
 */
const SAME_MS = 60_000
/** User names and keys are truncated to this length in `ACL LOG`. */
const MAX_SHOWN_CHARS = 128

const FREE_FAILURES = 10
const FAILURE_INTERVAL_MS = 1000
const MAX_DELAY_MS = 10_000
/** Limit for the size of each rate-limit table: hosts with failed logins, and recent log lines. */
const MAX_TABLE_ENTRIES = 10_000

export class AuditLog {
  readonly #clock: Clock
  readonly #logger: Logger
  /** The entries of `ACL LOG`, the newest first. */
  #refusals: Refusal[] = []
  #lastId = 0
  readonly #counters: Record<ProtocolName, { succeeded: number; failed: number; denied: number; anonymous: number }> = {
    http: { succeeded: 0, failed: 0, denied: 0, anonymous: 0 },
    resp: { succeeded: 0, failed: 0, denied: 0, anonymous: 0 },
    text: { succeeded: 0, failed: 0, denied: 0, anonymous: 0 },
    grpc: { succeeded: 0, failed: 0, denied: 0, anonymous: 0 },
  }
  /**
   * Rate limits failed logins with a leaky bucket per host. The value is the time, by `Clock.now`,
   * at which the host's bucket is empty again.
   */
  readonly #failures = new Map<string, number>()
  /** When each distinct log line was last written, by `Clock.now`. */
  readonly #lines = new Map<string, number>()

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  get counters(): Readonly<Record<ProtocolName, AccessCounters>> {
    return this.#counters
  }

  /** Entries of `ACL LOG`, the newest one first. */
  get refusals(): readonly Refusal[] {
    return this.#refusals
  }

  clear(): void {
    this.#refusals = []
  }

  /** Call this for each request of a client that has not logged in. */
  countAnonymous(protocol: ProtocolName): void {
    this.#counters[protocol].anonymous++
  }

  loggedIn(client: LoggedClient, user: string): void {
    this.#counters[client.protocol].succeeded++
    if (this.#isNews(`login ${hostOf(client)} ${user}`))
      this.#logger.info({ audit: true, ...shown(client), user }, 'login')
  }

  /** Records a failed login. Returns by how many ms to delay the response, at most 10 s. */
  loginFailed(client: LoggedClient, user: string): number {
    this.#counters[client.protocol].failed++
    this.#refuse(client, user, 'auth', 'AUTH', 'toplevel')
    if (this.#isNews(`failure ${hostOf(client)}`)) this.#logger.warn({ audit: true, ...shown(client) }, 'login failed')
    return this.#delay(hostOf(client))
  }

  /** Records a refusal. `object` is the command, key or channel that the user may not use. */
  denied(
    client: LoggedClient,
    user: string,
    reason: RefusalReason,
    object: string,
    context: string = 'toplevel',
  ): void {
    this.#counters[client.protocol].denied++
    this.#refuse(client, user, reason, object, context)
    const command = reason === 'command' ? { command: object } : {}
    if (this.#isNews(`denied ${hostOf(client)} ${user} ${reason} ${command.command}`))
      this.#logger.warn({ audit: true, ...shown(client), user, reason, ...command }, 'permission denied')
  }

  /** Writes an audit log line. Call this for each administrative command, and for each flush. */
  administered(client: LoggedClient, user: string, command: string): void {
    this.#logger.info({ audit: true, ...shown(client), user, command }, 'administration')
  }

  /**
   * Deduplicates log lines: returns false if an equal line was logged in the last minute. Otherwise
   * remembers the line and returns true.
   */
  #isNews(line: string): boolean {
    const nowMs = this.#clock.now()
    if (nowMs - (this.#lines.get(line) ?? Number.NEGATIVE_INFINITY) < SAME_MS) return false
    remember(this.#lines, line, nowMs)
    return true
  }

  #refuse(client: LoggedClient, user: string, reason: RefusalReason, object: string, context: string): void {
    const nowMs = this.#clock.wallMs()
    const cut = shortened(object)
    const name = shortened(user)
    const known = this.#refusals.find(
      (entry) =>
        entry.reason === reason &&
        entry.object === cut &&
        entry.user === name &&
        entry.context === context &&
        nowMs - entry.updatedAtMs < SAME_MS,
    )
    if (known !== undefined) {
      known.count++
      known.updatedAtMs = nowMs
      this.#refusals = [known, ...this.#refusals.filter((entry) => entry !== known)]
      return
    }
    const id = this.#lastId++
    const entry = {
      id,
      reason,
      context,
      object: cut,
      user: name,
      client: shown(client),
      createdAtMs: nowMs,
      updatedAtMs: nowMs,
      count: 1,
    }
    this.#refusals = [entry, ...this.#refusals.slice(0, MAX_REFUSALS - 1)]
  }

  #delay(host: string): number {
    const nowMs = this.#clock.now()
    const freeMs = FREE_FAILURES * FAILURE_INTERVAL_MS
    const takenMs = Math.max(this.#failures.get(host) ?? 0, nowMs) + FAILURE_INTERVAL_MS
    remember(this.#failures, host, Math.min(takenMs, nowMs + freeMs + MAX_DELAY_MS))
    return Math.min(MAX_DELAY_MS, Math.max(0, takenMs - nowMs - freeMs))
  }
}

/** Truncates a text and copies it, because in V8 a slice would keep the whole text in memory. */
function shortened(text: string): string {
  return Buffer.from(text.slice(0, MAX_SHOWN_CHARS)).toString()
}

/**
 * Sets an entry in a table of limited size. If the table is full, drops the entry that was set
 * longest ago.
 */
function remember(table: Map<string, number>, name: string, ms: number): void {
  table.delete(name)
  if (table.size >= MAX_TABLE_ENTRIES) table.delete(table.keys().next().value as string)
  table.set(name, ms)
}

function hostOf({ address }: LoggedClient): string {
  return address.slice(0, address.lastIndexOf(':'))
}

/** Copies only the fields to log, because `client` may be a larger object of a protocol server. */
function shown({ protocol, address }: LoggedClient): LoggedClient {
  return { protocol, address }
}
