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
import type { RunTime } from '../../../scripting/index.ts'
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
  /** For the command in progress. The single operations of the pipeline have their own. */
  readonly room: ResponseRoom | null
  /** Starts a transaction: the next commands are queued. */
  multi(): void
  /** Executes the queued commands and writes the reply of EXEC, now or later. */
  exec(): void
  /** Discards the queued commands and the watched keys. */
  discard(): void
  readonly inTransaction: boolean
  readonly queued: number
  /** The client waits for a command that blocks on purpose. */
  readonly blocked: boolean
  /**
   * Ends a command that waits for its keys with an error, or as after its timeout. Returns false if
   * there is none.
   */
  unblock(how: 'timeout' | 'error'): boolean
  /** Closes the connection after the pending replies were sent. No further command is executed. */
  end(): void
  /** The server has closed its side, so `send` has no effect. */
  readonly ended: boolean
  /** Closes the connection at once. */
  destroy(): void
  /** Closes the connection after an exception in the code of a command. */
  fail(error: unknown): void
  /** Writes a message that is no reply. It is sent at the end of this event-loop turn. */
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

/** CLIENT PAUSE. `untilMs` is by `Clock.now`. */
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

/** EVAL and its variants. */
export interface ScriptCall {
  readonly session: Session
  /** The source, or the SHA-1 in hexadecimal digits. */
  readonly script: Buffer
  readonly isSha: boolean
  readonly keys: readonly Buffer[]
  readonly args: readonly Buffer[]
  /** EVAL_RO and EVALSHA_RO: commands that write fail. */
  readonly readOnly: boolean
}

/** The atomic request in which a script with keys runs. */
export interface ScriptUnit {
  readonly execute: Execute
  readonly database: number
  /** The request has keys of several slots, so other members provide only declared keys. */
  readonly spansSlots: boolean
  readonly time: RunTime
  /**
   * Collects effects on other things than keys. Those of the run that counts follow its writes.
   * `totalBytes` is the size of an effect and of all before it.
   */
  readonly effects: { readonly run: () => void; readonly totalBytes: number }[]
}

/** A script with keys that has been found and may run. */
export interface PreparedScript {
  readonly readOnly: boolean
  /** Returns the reply in RESP. */
  run(unit: ScriptUnit): Buffer
  /** The script and its arguments, without its keys, for another member. */
  encode(): Buffer
}

/** What the script commands need. */
export interface Scripts {
  /**
   * Runs a script. `done` gets its reply in RESP or the text of the server's error, during this
   * call or later.
   */
  run(call: ScriptCall, done: (reply: Buffer | string) => void): void
  /**
   * For a script with keys in a transaction. `done` gets the script or an error text, during this
   * call or later. Throws `ReplyError` if the script cannot be compiled.
   */
  prepare(call: ScriptCall, done: (script: PreparedScript | string) => void): void
  /**
   * Stores a script at all members. `done` gets its SHA-1. Throws `ReplyError` if the script cannot
   * be compiled or there is no room.
   */
  load(body: Buffer, session: Session, done: (sha: string) => void): void
  /** Whether any member knows the scripts. */
  exist(shas: readonly string[], done: (known: readonly boolean[]) => void): void
  /** Removes all scripts from all members. */
  flush(done: () => void): void
}

/** The data on disk: BGSAVE and LASTSAVE. */
export interface Snapshots {
  /** Returns false if a snapshot is being written. */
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
  /** `null`: the member has no data directory. */
  readonly snapshots: Snapshots | null
  /** Calls `done` with the report of TOP for the whole cluster. */
  readonly top: (done: (report: object) => void) => void
  readonly debugCommands: boolean
  /**
   * The session is on the cluster port, so its commands are redirected to the owner of their keys.
   */
  readonly cluster: boolean
  readonly pause: Pause | null
  /** Whether Pub/Sub waits for the subscribers of a stopping member. */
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
  /** By `Clock.now`. */
  readonly createdAtMs: number
  readonly server: RespServerState
  readonly control: SessionControl
  /** Measures the command in progress. The single operations of the pipeline have their own. */
  readonly timing: Timing
  /** The client runs on this machine. */
  readonly local: boolean
  /** `null`: the client has to log in. */
  user: User | null
  /** The client has sent a password. */
  loggedIn = false
  lastActiveMs: number
  /** The client has closed its side of the connection. */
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
  /** The client publishes a message. If it gets the message too, the reply comes first. */
  publishing = false
  /**
   * The client gets a notification before the member closes the connection (CLIENT
   * MAINT_NOTIFICATIONS).
   */
  hearsMoves = false
  protocol: 2 | 3 = 2
  /** The selected database and its number. */
  cache: Cache
  database = 0
  /** `client|kill` for a subcommand; empty before the first command. */
  lastCommand = ''
  /** The command whose reply is being written. `null` if the client has named no known one. */
  answering: { readonly name: string } | null = null
  commands = 0
  watches: Watch[] = []
  /** The keys that a WATCH in progress has not asked for yet. */
  keysToWatch: Buffer[] = []
  /** The memory of a WATCH that waits for other members. */
  #expectedBytes = 0
  /** The lengths of the watched keys, and of the names of all subscriptions. */
  #watchedBytes = 0
  subscribedBytes = 0
  /**
   * Slots that this client has written to since its first WAIT; `null` before, because most clients
   * never send WAIT.
   */
  writtenSlots: Set<number> | null = null
  /** The cluster's `turnMs` at the first write that no WAIT has covered, if any. */
  unconfirmedSince: number | null = null
  /**
   * `unconfirmedSince` of the last WAIT, if no replica confirmed it. The next write resets it.
   */
  askedSince: number | null = null
  /** `null` unless CLIENT TRACKING is on. */
  tracking: TrackedClient | null = null
  /** Subscribed channels and patterns, as latin1 strings. */
  readonly channels = new Set<string>()
  readonly shardChannels = new Set<string>()
  readonly patterns = new Set<string>()
  /** For the callbacks of commands. */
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

  /** `cache` behind the barrier, for commands that are not on a hot path. */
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

  /** The clock behind the barrier. */
  get clock(): Clock {
    this.#guardedClock ??= this.barrier.clock(this.server.clock)
    return this.#guardedClock
  }

  /** For the log of logins and refusals. */
  get client(): LoggedClient {
    return { protocol: this.via, address: this.address }
  }

  countError(text: string, isOfScript: boolean): void {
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

  /** Call this before a write starts. */
  writes(cache: Pick<Cache, 'cluster'>): void {
    if (this.unconfirmedSince !== null) return
    this.unconfirmedSince = cache.cluster.turnMs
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
      // A push message in RESP2 too. An array would be taken for the reply to a command.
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

  /** Adds the version of one of the expected keys. */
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
