/**
 * Session: the state of one connection that commands read and change.
 *
 * `control` has the operations that need the socket or the command queue, `server` the state that
 * all sessions share. So commands can be tested without either.
 */

import type { AccessControl, LoggedClient, User } from '../../../access/index.ts'
import type { Cache, Execute } from '../../../cache/cache.ts'
import type { AckMode, Requester } from '../../../cache/operation.ts'
import type { ResponseRoom } from '../../../cache/response-room.ts'
import type { Clock } from '../../../lib/clock.ts'
import { Timing } from '../../../model/timing.ts'
import type { TimeBudget } from '../../../scripting/index.ts'
import { FaultBarrier } from '../../requests/fault-barrier.ts'
import type { LeaseReads } from '../../requests/lease-reads.ts'
import type { ErrorCounter, ReplyWriter } from '../reply-writer.ts'
import type { CommandTrace } from './command-trace.ts'
import type { ErrorStats } from './error-stats.ts'
import type { KeyTracking } from './key-tracking.ts'
import type { KeyspaceEvents } from './keyspace-events.ts'
import type { PubSub, Receiver } from './pubsub.ts'
import { describeRefusal, type ErrorSource } from './refusals.ts'
import type { RemoteReceivers } from './remote-receivers.ts'
import type { SubscriberHandover } from './subscriber-handover.ts'
import type { SubscriptionReports } from './subscription-reports.ts'
import type { TrackedClient } from './tracked-client.ts'

/** The memory for a subscription, a tracked prefix or a watched key, without its text. */
const NAME_BYTES = 400

/** A watched key and its version at the time of WATCH. */
export interface Watch {
  /** The stored key, which includes the database. */
  readonly key: Buffer
  readonly ms: number
  readonly counter: number
  readonly writer: string
}

/**
 * `skip`: the next reply is omitted. `off`: all replies are. `skipping`: CLIENT REPLY SKIP is being
 * executed and has no reply itself.
 */
export type ReplyMode = 'on' | 'off' | 'skip' | 'skipping'

/** Operations of the connection that commands use. */
export interface SessionControl extends Receiver {
  /**
   * Reserves client memory for the reply of the command in progress. The single operations of the
   * pipeline have their own.
   */
  readonly room: ResponseRoom | null
  /** Starts a transaction: the next commands are queued. */
  multi(): void
  /** Executes the queued commands and writes the reply of EXEC, now or later. */
  exec(): void
  /** Discards the queued commands and the watched keys. */
  discard(): void
  readonly inTransaction: boolean
  readonly queued: number
  /** True while a blocking command, such as BLPOP or WAIT, is in progress. */
  readonly blocked: boolean
  /**
   * Ends a command that waits for its keys with an error, or as after its timeout. Returns false if
   * there is none.
   */
  unblock(how: 'timeout' | 'error'): boolean
  /** Closes the connection after the pending replies were sent. No further command is executed. */
  end(): void
  /** True once the server has closed its side of the connection. `send` then has no effect. */
  readonly ended: boolean
  /** Closes the connection at once. */
  destroy(): void
  /** Closes the connection after an exception in the code of a command. */
  fail(error: unknown): void
  /** Writes a push message, which is not a reply. It is sent at the end of this event-loop turn. */
  send(write: (reply: ReplyWriter) => void): void
  /** Bytes of replies that the client has not read, and of input that was not executed. */
  readonly outputBytes: number
  readonly inputBytes: number
}

/** Parameters of CONFIG GET and CONFIG SET. */
export interface RedisSettings {
  /** All names, in lower case. */
  names(): readonly string[]
  get(name: string): string
  /** Returns the reason why `set` would fail, or `null`. Changes nothing. */
  refusal(name: string, value: string): string | null
  /** Sets a value that `refusal` has accepted. */
  set(name: string, value: string): void
}

/** One section of INFO. */
export interface InfoSection {
  /** As in Redis: `Server`, `Memory`. */
  readonly name: string
  readonly fields: readonly (readonly [name: string, value: string | number])[]
}

/** A pause of CLIENT PAUSE. `untilMs` is a time of `Clock.now`. */
export interface Pause {
  readonly untilMs: number
  readonly writesOnly: boolean
}

/** Calls of one command. */
export interface CommandTimes {
  readonly name: string
  readonly calls: number
  readonly seconds: number
  /** Number of calls by duration: `buckets[i]` took up to 2^i microseconds. */
  readonly buckets: readonly number[]
}

/** A call of EVAL or one of its variants. */
export interface ScriptCall {
  readonly session: Session
  /** The source, or the SHA-1 in hexadecimal digits. */
  readonly script: Buffer
  readonly isSha: boolean
  readonly keys: readonly Buffer[]
  readonly args: readonly Buffer[]
  /** True for EVAL_RO and EVALSHA_RO, in which commands that write fail. */
  readonly readOnly: boolean
}

/** The atomic request in which a script with keys runs. */
export interface ScriptUnit {
  readonly execute: Execute
  readonly database: number
  /** The request has keys of several slots, so other members provide only declared keys. */
  readonly spansSlots: boolean
  readonly time: TimeBudget
  /**
   * Collects side effects such as PUBLISH. Those of the last attempt are executed after its writes.
   * `totalBytes` is the size of an effect and of all before it.
   */
  readonly effects: { readonly run: () => void; readonly totalBytes: number }[]
}

/** A script with keys that was found in the script cache and has passed the checks of its flags. */
export interface PreparedScript {
  readonly readOnly: boolean
  /** Runs the script in an atomic unit, and returns its reply in RESP. */
  run(unit: ScriptUnit): Buffer
  /** Encodes the script and its arguments, without its keys, for another member. */
  encode(): Buffer
}

/** The operations behind EVAL, EVALSHA and SCRIPT. */
export interface Scripts {
  /**
   * Runs a script. `done` gets its reply in RESP or the text of the server's error, during this
   * call or later.
   */
  run(call: ScriptCall, done: (reply: Buffer | string) => void): void
  /**
   * Prepares a script with keys for a transaction. `done` gets the script or an error text, during
   * this call or later. Throws `ReplyError` if the script cannot be compiled.
   */
  prepare(call: ScriptCall, done: (script: PreparedScript | string) => void): void
  /**
   * Stores a script at all members. `done` gets its SHA-1. Throws `ReplyError` if the script cannot
   * be compiled or there is no room.
   */
  load(body: Buffer, session: Session, done: (sha: string) => void): void
  /** Tells `done` for each SHA-1 whether any member has the script. */
  exist(shas: readonly string[], done: (known: readonly boolean[]) => void): void
  /** Removes all scripts from all members. */
  flush(done: () => void): void
}

/** The snapshots in the data directory, for BGSAVE and LASTSAVE. */
export interface Snapshots {
  /** Starts a snapshot. Returns false if one is already being written. */
  beginSnapshot(): boolean
  /** `snapshotMs`: when the last snapshot was complete, in ms since 1970. */
  stats(): { readonly snapshotMs: number; readonly hasFailed: boolean }
}

/** State that all sessions of the server share. */
export interface RespServerState {
  readonly access: AccessControl
  readonly clock: Clock
  readonly version: string
  readonly pubsub: PubSub
  readonly subscriptions: SubscriptionReports
  readonly tracking: KeyTracking
  readonly remoteReceivers: RemoteReceivers
  readonly keyspaceEvents: KeyspaceEvents
  readonly leases: LeaseReads
  readonly trace: CommandTrace
  readonly errorStats: ErrorStats
  readonly scripts: Scripts
  readonly sessions: ReadonlyMap<number, Session>
  readonly settings: RedisSettings
  /** `null` if the member has no data directory. */
  readonly snapshots: Snapshots | null
  /** Calls `done` with the report of TOP for the whole cluster. */
  readonly top: (done: (report: object) => void) => void
  readonly debugCommands: boolean
  /**
   * The session is on the cluster port, so its commands are redirected to the owner of their keys.
   */
  readonly cluster: boolean
  readonly pause: Pause | null
  /** Holds back Pub/Sub commands while the subscribers of a stopping member reconnect. */
  readonly handover: Pick<SubscriberHandover, 'isHolding' | 'whenSubscribed'>
  /** Time when this member closes its connections, by `Clock.now`; `null` unless it is stopping. */
  readonly closesAtMs: number | null
  setPause(pause: Pause | null): void
  /** The sections of INFO about this member. */
  info(): readonly InfoSection[]
  commandTimes(): readonly CommandTimes[]
  resetStats(): void
}

export class Session implements Requester, ErrorCounter {
  readonly id: number
  /** The protocol over which the commands arrive. */
  readonly via: 'resp' | 'http'
  /** `host:port` of the client, and of this member. */
  readonly address: string
  readonly localAddress: string
  /** When the connection was accepted, by `Clock.now`. */
  readonly createdAtMs: number
  readonly server: RespServerState
  readonly control: SessionControl
  /** Measures the command in progress. The single operations of the pipeline have their own. */
  readonly timing: Timing
  /** True if the client runs on the same machine as this member. */
  readonly local: boolean
  /** The user of the connection. `null` if the client has to log in first. */
  user: User | null
  /** True if the client has logged in with a password or a certificate, and is not anonymous. */
  loggedIn = false
  lastActiveMs: number
  /** True once the client has closed its side of the connection, or the connection is destroyed. */
  gone = false
  name = ''
  libName = ''
  libVersion = ''
  noEvict = false
  /** Reads do not count as accesses for eviction (CLIENT NO-TOUCH). */
  noTouch = false
  /** When writes are acknowledged (CLIENT ACK). */
  ack: AckMode
  /**
   * Maximum age of the data that this client reads, in ms. 0: it reads from the primary. Set by
   * READONLY, READWRITE and CLIENT MAXSTALE.
   */
  maxStaleMs: number
  /**
   * ASKING was sent: this member executes the next command although it may not own the slot yet.
   */
  asking = false
  replyMode: ReplyMode = 'on'
  /**
   * True while PUBLISH is executed. If the client gets its own message, the reply is sent first.
   */
  publishing = false
  /**
   * The client gets a notification before the member closes the connection (CLIENT
   * MAINT_NOTIFICATIONS).
   */
  hearsMoves = false
  protocol: 2 | 3 = 2
  /** The cache of the selected database. `database` is its number. */
  cache: Cache
  database = 0
  /** The name of the last command, such as `client|kill`. Empty before the first command. */
  lastCommand = ''
  /** The command whose reply is being written, for error statistics. `null` if it is unknown. */
  answering: { readonly name: string } | null = null
  /** True if a script has returned the last error reply, so its code may mean anything. */
  lastErrorIsOfScript = false
  commands = 0
  watches: Watch[] = []
  /** The keys of a WATCH in progress whose versions were not requested yet. */
  keysToWatch: Buffer[] = []
  /** Bytes of the keys of a WATCH in progress whose versions have not arrived. */
  #expectedBytes = 0
  /** The lengths of the watched keys, and of the names of all subscriptions. */
  #watchedBytes = 0
  subscribedBytes = 0
  /**
   * Slots that this client has written to since its first WAIT; `null` before, because most clients
   * never send WAIT.
   */
  writtenSlots: Set<number> | null = null
  /** The cluster's `cachedNowMs` at the first write that no WAIT has covered, if any. */
  unconfirmedSince: number | null = null
  /**
   * `unconfirmedSince` at the last WAIT, if no replica confirmed the writes. The next write resets
   * this field.
   */
  askedSince: number | null = null
  /** `null` unless CLIENT TRACKING is on. */
  tracking: TrackedClient | null = null
  /** Subscribed channels and patterns, as latin1 strings. */
  readonly channels = new Set<string>()
  readonly shardChannels = new Set<string>()
  readonly patterns = new Set<string>()
  /** Wraps the callbacks of commands, so that an exception in one closes only this connection. */
  readonly barrier = new FaultBarrier((error) => this.control.fail(error))
  #guardedCache: Cache | null = null
  #guardedClock: Clock | null = null

  constructor(options: {
    readonly id: number
    /** Default: `resp`. */
    readonly via?: Session['via']
    readonly address: string
    readonly localAddress: string
    readonly local: boolean
    readonly server: RespServerState
    readonly control: SessionControl
    readonly cache: Cache
  }) {
    this.id = options.id
    this.via = options.via ?? 'resp'
    this.address = options.address
    this.localAddress = options.localAddress
    this.local = options.local
    this.server = options.server
    this.timing = new Timing(this.server.clock)
    this.user = options.server.access.anonymous(options.local)
    this.control = options.control
    this.cache = options.cache.select(0)
    this.ack = options.cache.ack
    this.maxStaleMs = options.cache.maxStaleMs
    this.createdAtMs = options.server.clock.now()
    this.lastActiveMs = this.createdAtMs
  }

  /** `cache` with its callbacks wrapped by `barrier`, for commands that are not on a hot path. */
  get guardedCache(): Cache {
    this.#guardedCache ??= this.barrier.cache(this.cache)
    return this.#guardedCache
  }

  /**
   * `maxStaleMs` for the next read. A value that is read after WATCH is the basis of a write, and a
   * tracked one is kept until it changes again, so both must be current.
   */
  get readStaleMs(): number {
    return this.watches.length > 0 || this.tracking !== null ? 0 : this.maxStaleMs
  }

  /** The server's clock, with its callbacks wrapped by `barrier`. */
  get clock(): Clock {
    this.#guardedClock ??= this.barrier.clock(this.server.clock)
    return this.#guardedClock
  }

  /** Identifies the client in the log of logins and refusals. */
  get client(): LoggedClient {
    return { protocol: this.via, address: this.address }
  }

  countError(text: string, isOfScript: boolean): void {
    this.lastErrorIsOfScript = isOfScript
    this.server.errorStats.count(text, this.answering?.name)
    this.reportRefusal(this.answering, text, isOfScript ? 'script' : 'command')
  }

  reportRefusal(command: Session['answering'], text: string, source: ErrorSource): void {
    this.server.trace.requests.refusals.add({
      ...describeRefusal(command?.name ?? '', text, source),
      protocol: this.via,
      clientAddress: this.address,
      clientName: this.name || this.libName,
    })
  }

  logIn(user: User): void {
    this.user = user
    this.loggedIn = true
  }

  logOut(): void {
    this.user = this.server.access.anonymous(this.local)
    this.loggedIn = false
  }

  /**
   * Call this after a change of the users. Returns false if the connection must be closed, because
   * its user no longer exists or may not use one of its subscriptions.
   */
  renewUser(): boolean {
    const { access, trace } = this.server
    const user = this.loggedIn && this.user !== null ? access.user(this.user.name) : access.anonymous(this.local)
    this.user = user
    if (user === null) return !this.loggedIn && this.subscriptions === 0 && !trace.isMonitor(this)
    const bytes = (name: string): Buffer => Buffer.from(name, 'latin1')
    return (
      [...this.channels, ...this.shardChannels].every((channel) => user.mayUseChannel(bytes(channel))) &&
      [...this.patterns].every((pattern) => user.mayUsePattern(bytes(pattern))) &&
      (!trace.isMonitor(this) || user.mayRun('monitor'))
    )
  }

  select(database: number): void {
    this.cache = this.cache.select(database)
    this.#guardedCache = null
    this.database = database
  }

  /** Call this before a write starts. It records the time from which WAIT must confirm writes. */
  writes(cache: Pick<Cache, 'cluster'>): void {
    if (this.unconfirmedSince !== null) return
    this.unconfirmedSince = cache.cluster.cachedNowMs
    this.askedSince = null
  }

  /**
   * Sends the notification MOVING, as Redis does, if the client has asked for it and the member is
   * stopping. The client connects again after half of the time and finishes its commands here, so
   * that no request is in progress when the connection is closed.
   */
  tellOfStop(): void {
    const { closesAtMs, clock } = this.server
    if (!this.hearsMoves || closesAtMs === null) return
    const seconds = Math.max(0, Math.floor((closesAtMs - clock.now()) / 1000))
    this.control.send((reply) => {
      // Send a push message even in RESP2: an array would be taken for the reply to a command.
      reply.protocol = 3
      reply.push(4)
      reply.protocol = this.protocol
      reply.text('MOVING')
      reply.integer(1)
      reply.integer(seconds)
      reply.nil()
    })
  }

  /** Sets `keysToWatch`. They count towards `heldBytes` until the next call. */
  expectWatches(keys: Buffer[]): void {
    this.keysToWatch = keys
    this.#expectedBytes = keys.reduce((bytes, key) => bytes + NAME_BYTES + key.length, 0)
  }

  /** Records the version of a key that was passed to `expectWatches`. */
  watch(watch: Watch): void {
    if (this.watches.length === 0) this.#watchedBytes = 0
    this.#expectedBytes -= NAME_BYTES + watch.key.length
    this.#watchedBytes += watch.key.length
    this.watches.push(watch)
  }

  /** The memory of subscriptions, tracked prefixes and watched keys. O(1). */
  get heldBytes(): number {
    const names = this.subscriptions + this.watches.length + (this.tracking?.prefixes.size ?? 0)
    if (names === 0) return this.#expectedBytes
    const watchedBytes = this.watches.length === 0 ? 0 : this.#watchedBytes
    return names * NAME_BYTES + this.subscribedBytes + watchedBytes + this.#expectedBytes
  }

  get subscriptions(): number {
    return this.channels.size + this.shardChannels.size + this.patterns.size
  }
}
