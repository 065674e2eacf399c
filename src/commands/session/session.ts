/**
 * Session: the state of one connection that commands read and change.
 *
 * Commands reach the socket and the command queue only through the interface `control`, and the
 * state that all sessions share only through `server`. So commands can be tested without a socket
 * or a real server.
 */

import type { AccessControl, LoggedClient, User } from '../../access/index.ts'
import type { Attempt } from '../../cache/attempt.ts'
import type { Cache, Execute } from '../../cache/cache.ts'
import type { AckMode, Requester } from '../../cache/operation.ts'
import type { Chain } from '../../cache/requester.ts'
import type { ResponseRoom } from '../../cache/response-room.ts'
import type { Clock } from '../../lib/clock.ts'
import { Timing } from '../../model/timing.ts'
import { ErrorBoundary } from '../../requests/error-boundary.ts'
import type { LeaseReads } from '../../requests/lease-reads.ts'
import type { TimeBudget } from '../../scripting/index.ts'
import { RequestOrder } from '../execute/request-order.ts'
import type { ErrorCounter, ReplyWriter } from '../reply-writer.ts'
import type { CommandTrace } from './command-trace.ts'
import type { ErrorStats } from './error-stats.ts'
import type { KeyTracking } from './key-tracking.ts'
import type { KeyspaceEvents } from './keyspace-events.ts'
import type { PubSub, Receiver } from './pubsub.ts'
import type { ReadKeys } from './read-keys.ts'
import { describeRefusal, type ErrorSource } from './refusals.ts'
import type { RemoteReceivers } from './remote-receivers.ts'
import type { SubscriberHandover } from './subscriber-handover.ts'
import type { SubscriptionReports } from './subscription-reports.ts'
import type { TrackedClient } from './tracked-client.ts'

/**
 * The estimated memory of one subscription, tracked prefix or watched key, in bytes, not counting
 * its name.
 */
const NAME_BYTES = 400

/** A watched key and its version at the time of WATCH. */
export interface Watch {
  /** The key as it is stored, that is, with its database prefix. */
  readonly key: Buffer
  readonly ms: number
  readonly counter: number
  readonly writer: string
}

/**
 * The state of CLIENT REPLY. `on`: all replies are sent. `off`: none are sent. `skip`: the next
 * reply is omitted. `skipping`: CLIENT REPLY SKIP itself is being executed, and has no reply.
 */
export type ReplyMode = 'on' | 'off' | 'skip' | 'skipping'

/** Operations of the connection that commands use. */
export interface SessionControl extends Receiver {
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
   * Ends a blocked command such as BLPOP, either with an error or as if it had timed out. Returns
   * false if the client is not blocked on keys.
   */
  unblock(how: 'timeout' | 'error'): boolean
  /** Closes the connection after the pending replies were sent. No further command is executed. */
  end(): void
  /** True once the server has closed its side of the connection. `send` then has no effect. */
  readonly ended: boolean
  /** See `Requester`. Without a socket, a client has given up once it is `gone`. */
  hasGivenUp?(): boolean
  /** Closes the connection at once. */
  destroy(): void
  /** Closes the connection after an exception in the code of a command. */
  fail(error: unknown): void
  /**
   * Writes a push message, such as a Pub/Sub message, which is not the reply to a command. The
   * message is sent at the end of this event-loop turn.
   */
  send(write: (reply: ReplyWriter) => void): void
  /**
   * The bytes of replies that the client has not read yet, and the bytes of its input that have not
   * been executed yet.
   */
  readonly outputBytes: number
  readonly inputBytes: number
}

/** Parameters of CONFIG GET and CONFIG SET. */
export interface RedisSettings {
  /** Returns the names of all parameters, in lower case. */
  names(): readonly string[]
  /** The eviction policy depends on the `database` that the client has selected. */
  get(name: string, database: number): string
  /**
   * Validates a new value without setting it. Returns the reason why it is invalid, or `null` if it
   * is valid.
   */
  refusal(name: string, value: string): string | null
  /** Sets a parameter. The caller must have validated the value with `refusal`. */
  set(name: string, value: string): void
}

/** One section of INFO. */
export interface InfoSection {
  /** The name of the section, capitalized as in Redis: `Server`, `Memory`. */
  readonly name: string
  readonly fields: readonly (readonly [name: string, value: string | number])[]
}

/**
 * The pause that a CLIENT PAUSE command has requested. It ends at `untilMs`, measured by
 * `Clock.now`.
 */
export interface Pause {
  readonly untilMs: number
  readonly writesOnly: boolean
}

/** The call statistics of one command: the number of calls and their duration. */
export interface CommandTimes {
  readonly name: string
  readonly calls: number
  readonly seconds: number
  /**
   * A histogram of the call durations: `buckets[i]` counts the calls that took up to 2^i
   * microseconds.
   */
  readonly buckets: readonly number[]
}

/** A call of EVAL or one of its variants. */
export interface ScriptCall {
  readonly session: Session
  /** The Lua source of the script, or for EVALSHA its SHA-1 in hexadecimal digits. */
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
  /**
   * True if the request has keys in several slots. A confined script can then use only its
   * declared keys, because only these are locked.
   */
  readonly spansSlots: boolean
  readonly time: TimeBudget
  /** True outside a transaction, where a script can be restarted as a non-atomic script. */
  readonly mayRestart?: boolean
  /** Set for a script that declares no keys, and runs on locked copies of those that it uses. */
  readonly keyless?: KeylessRun | undefined
  readonly attempt: Attempt
}

/** What the last execution of a script without keys has done. */
export interface KeylessRun {
  usesKeys: boolean
  publishes: boolean
  /** True if it has called a command that asks all members, which an atomic script cannot do. */
  asksMembers: boolean
}

/**
 * A script that is ready to run: its source is known, and the flags in its shebang line
 * allow this call.
 */
export interface PreparedScript {
  readonly readOnly: boolean
  /** See `Script.listsKeys`. */
  readonly listsKeys: boolean
  /** True if the script has lately needed keys outside the one slot of its declared keys. */
  readonly leavesSlot: boolean
  /** The size of the source. */
  readonly bytes: number
  /** Runs the script in an atomic unit, and returns its reply in RESP. */
  run(unit: ScriptUnit): Buffer
  /** Encodes the script and its arguments, without its keys, for another member. */
  encode(): Buffer
  /** Takes the result of the other member, and returns the reply in it. */
  received(result: Buffer): Buffer
}

/** The operations behind EVAL, EVALSHA and SCRIPT. */
export interface Scripts {
  /**
   * Runs a script. `done` gets its reply in RESP or the text of the server's error, during this
   * call or later.
   */
  run(call: ScriptCall, done: (reply: Buffer | string) => void): void
  /**
   * Prepares a script for a transaction. `done` gets the script or an error text, during
   * this call or later. Throws `ReplyError` if the script cannot be compiled.
   */
  prepare(call: ScriptCall, done: (script: PreparedScript | string) => void): void
  /**
   * Stores a script at all members. `done` gets its SHA-1. Throws `ReplyError` if the script cannot
   * be compiled or the script cache is full.
   */
  load(body: Buffer, session: Session, done: (sha: string) => void): void
  /** False if the call or its script is declared as read-only. Throws `ReplyError`. */
  mayWrite(call: ScriptCall): boolean
  /** Tells `done` for each SHA-1 whether any member has the script. */
  exist(shas: readonly string[], done: (known: readonly boolean[]) => void): void
  /** Removes all scripts from all members. */
  flush(done: () => void): void
}

/** The snapshots in the data directory, for BGSAVE and LASTSAVE. */
export interface Snapshots {
  /** Starts a snapshot. Returns false if one is already being written. */
  beginSnapshot(): boolean
  /**
   * Returns the state of the snapshots. `snapshotMs` is the time at which the last snapshot was
   * completed, in ms since 1970.
   */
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
   * True if the client is connected to the port for Redis Cluster clients, so that its commands are
   * redirected to the primary of their keys.
   */
  readonly cluster: boolean
  readonly pause: Pause | null
  /**
   * While a member stops, holds back PUBLISH and PUBSUB until that member's subscribers have
   * reconnected elsewhere, so that they miss no message.
   */
  readonly handover: Pick<SubscriberHandover, 'isHolding' | 'whenSubscribed'>
  /** Time when this member closes its connections, by `Clock.now`; `null` unless it is stopping. */
  readonly closesAtMs: number | null
  setPause(pause: Pause | null): void
  /** The sections of INFO about this member, with the eviction policy of `database`. */
  info(database: number): readonly InfoSection[]
  commandTimes(): readonly CommandTimes[]
  resetStats(): void
}

/**
 * The two forms of the notification MOVING. With an address, a client reconnects at once. Without
 * one, it reconnects to its configured address after half of the remaining time.
 */
export type StopNotice = 'with-address' | 'without-address'

export class Session implements Requester, ErrorCounter {
  readonly id: number
  /** The protocol over which the commands arrive. */
  readonly via: 'resp' | 'http'
  /** The client's address and this member's address, each as `host:port`. */
  readonly address: string
  readonly localAddress: string
  /** The address to which MOVING can send this client. `null` if there is no usable one. */
  readonly movingAddress: string | null
  /** When the connection was accepted, by `Clock.now`. */
  readonly createdAtMs: number
  readonly server: RespServerState
  readonly control: SessionControl
  /**
   * The stopwatch of the latest command, and the reservation of client memory for its reply. A
   * command must not read these fields after its last request, because the next one has then begun.
   */
  timing: Timing
  room: ResponseRoom | null = null
  #order: RequestOrder | null = null
  /** True if the client runs on the same machine as this member. */
  readonly local: boolean
  /** The user of the connection. `null` if the client has to log in first. */
  user: User | null
  /** True if the client has logged in with a password or a certificate, and is not anonymous. */
  loggedIn = false
  lastActiveMs: number
  /** True once the client has closed its side of the connection, or the connection is destroyed. */
  gone = false
  /** True while the current command must run to its end, even if the client leaves. */
  mustFinish = false
  name = ''
  libName = ''
  libVersion = ''
  noEvict = false
  /**
   * True after CLIENT NO-TOUCH ON: the client's reads then do not count as accesses for eviction.
   */
  noTouch = false
  /**
   * The acknowledgement mode of this client's writes (CLIENT ACK): which members must have stored a
   * write before the client gets the reply.
   */
  ack: AckMode
  /**
   * Maximum age of the data that this client reads, in ms. 0: it reads from the primary. Set by
   * READONLY, READWRITE and CLIENT MAXSTALE.
   */
  maxStaleMs: number
  /**
   * True after ASKING: this member executes the client's next command even if it does not own the
   * slot yet.
   */
  asking = false
  replyMode: ReplyMode = 'on'
  /**
   * True during the synchronous part of PUBLISH, and until a subscription is confirmed. Messages
   * for this client are then held back, so that the reply to its command is sent first.
   */
  holdsMessages = false
  /**
   * The notification that the client wants before this member stops and closes the connection
   * (CLIENT MAINT_NOTIFICATIONS). `null`: none.
   */
  stopNotice: StopNotice | null = null
  protocol: 2 | 3 = 2
  /** The cache of the selected database. `database` is its number. */
  cache: Cache
  database = 0
  /** The name of the last command, such as `client|kill`. Empty before the first command. */
  lastCommand = ''
  /** The command whose reply is being written, for error statistics. `null` if it is unknown. */
  answering: { readonly name: string } | null = null
  /**
   * True if the last error reply came from a script. Its error code then says nothing about the
   * state of the server, because a script can return any code.
   */
  lastErrorIsOfScript = false
  commands = 0
  watches: Watch[] = []
  /**
   * While a WATCH command is in progress, this list holds those of its keys whose versions have not
   * been requested from the cache yet.
   */
  keysToWatch: Buffer[] = []
  /**
   * While a WATCH command is in progress, this is the memory, in bytes, of those of its keys whose
   * versions have not been read yet.
   */
  #expectedBytes = 0
  /** The total length of all watched keys, and that of the names of all subscriptions, in bytes. */
  #watchedBytes = 0
  subscribedBytes = 0
  /**
   * The slots that this client has written to, for WAIT. They are only recorded after the client's
   * first WAIT, because most clients never send one. `null` while they are not recorded.
   */
  writtenSlots: Set<number> | null = null
  /**
   * The cluster time, in ms, of the client's first write since its last WAIT. `null` if it has not
   * written since then.
   */
  unconfirmedSince: number | null = null
  /** Whether the unsent replies may acknowledge a write. The sender of the replies resets it. */
  hasWritten = false
  /**
   * Lets a client repeat a WAIT for the same writes. If no replica confirmed the writes during the
   * last WAIT, this field has the cluster time of the first of them. The client's next write resets
   * the field to `null`.
   */
  askedSince: number | null = null
  /** `null` unless CLIENT TRACKING is on. */
  tracking: TrackedClient | null = null
  /** In the session of a forwarded script whose client tracks its reads: the keys read so far. */
  readKeys: ReadKeys | null = null
  /** Subscribed channels and patterns, as latin1 strings. */
  readonly channels = new Set<string>()
  readonly shardChannels = new Set<string>()
  readonly patterns = new Set<string>()
  /** Wraps the callbacks of commands, so that an exception in one closes only this connection. */
  readonly boundary = new ErrorBoundary((error) => this.control.fail(error))
  #guardedCache: Cache | null = null
  #guardedClock: Clock | null = null

  constructor(options: {
    readonly id: number
    /** Default: `resp`. */
    readonly via?: Session['via']
    readonly address: string
    readonly localAddress: string
    readonly movingAddress?: string | null
    readonly local: boolean
    readonly server: RespServerState
    readonly control: SessionControl
    readonly cache: Cache
  }) {
    this.id = options.id
    this.via = options.via ?? 'resp'
    this.address = options.address
    this.localAddress = options.localAddress
    this.movingAddress = options.movingAddress ?? null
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

  /**
   * Commands on keys send their requests here instead of to `cache`, to keep pipelines in order.
   */
  get order(): RequestOrder {
    this.#order ??= new RequestOrder(this)
    return this.#order
  }

  get chain(): Chain {
    return this.order.chain
  }

  /**
   * The session's cache, wrapped so that an exception in a callback closes only this connection.
   * The wrapper has a cost, so commands on hot paths do not use it.
   */
  get guardedCache(): Cache {
    this.#guardedCache ??= this.boundary.cache(this.cache)
    return this.#guardedCache
  }

  /**
   * How stale the result of the next read may be, in ms. It is 0 after WATCH, because the client
   * will base a write on the value. It is also 0 with CLIENT TRACKING, because the client will
   * cache the value until the key changes again.
   */
  get readStaleMs(): number {
    return this.watches.length > 0 || this.tracking !== null ? 0 : this.maxStaleMs
  }

  /**
   * The server's clock, wrapped so that an exception in a timer callback closes only this
   * connection.
   */
  get clock(): Clock {
    this.#guardedClock ??= this.boundary.clock(this.server.clock)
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
      isRedisCommand: true,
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
   * Looks up the session's user again after the ACL users have changed. Returns false if the
   * connection must be closed, because the user no longer exists or is no longer allowed one of its
   * subscriptions.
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

  hasGivenUp(): boolean {
    return !this.mustFinish && (this.control.hasGivenUp?.() ?? this.gone)
  }

  /**
   * Records the time of the client's first write since its last WAIT, so that the next WAIT knows
   * which writes to confirm. Call this before each write starts.
   */
  writes(cache: Pick<Cache, 'cluster'>): void {
    this.hasWritten = true
    if (this.unconfirmedSince !== null) return
    this.unconfirmedSince = cache.cluster.cachedNowMs
    this.askedSince = null
  }

  /**
   * Sends the maintenance notification MOVING, as Redis does, if this member is stopping and the
   * client has asked for this form. The notification states in how many seconds the connection will
   * be closed. The client opens a new connection and lets its commands on the old one finish, so
   * that the close interrupts no request.
   */
  tellOfStop(notice: StopNotice): void {
    const { closesAtMs, clock } = this.server
    if (this.stopNotice !== notice || closesAtMs === null) return
    const address = notice === 'with-address' ? this.movingAddress : null
    // node-redis drops its subscriptions when it moves, but restores them after a close.
    if (address !== null && this.subscriptions > 0) return
    const seconds = Math.max(0, Math.floor((closesAtMs - clock.now()) / 1000))
    this.control.send((reply) => {
      // Send a push message even in RESP2: the client would mistake an array for the reply to a
      // command.
      reply.protocol = 3
      reply.push(4)
      reply.protocol = this.protocol
      reply.text('MOVING')
      reply.integer(1)
      reply.integer(seconds)
      if (address === null) reply.nil()
      else reply.text(address)
    })
  }

  /**
   * Stores the keys of a WATCH command whose versions still have to be read. Their memory is
   * charged to the client (`heldBytes`) in the meantime.
   */
  expectWatches(keys: Buffer[]): void {
    this.keysToWatch = keys
    this.#expectedBytes = keys.reduce((bytes, key) => bytes + NAME_BYTES + key.length, 0)
  }

  /**
   * Adds a key with its version to the watched keys. The key must have been announced with
   * `expectWatches`.
   */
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
