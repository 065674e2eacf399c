/**
 * TrackedClient: the settings of CLIENT TRACKING of one connection, and its reads whose replies
 * were not written yet.
 *
 * If another member executes a read, an invalidation of the key can reach the client before the
 * reply of that read. The client would then drop its cached copy first, and cache the old value
 * afterwards. To prevent that, the invalidation is sent again after the reply.
 *
 * The invalidation for a client's own write can overtake the reply too. Redis sends the reply
 * first, so such an invalidation waits for it.
 */
import type { User } from '../../access/index.ts'
import type { ReplyWriter } from '../reply-writer.ts'

export interface TrackingOptions {
  /**
   * The ID of the client that gets the invalidations (REDIRECT). 0 for the tracked client itself.
   */
  readonly redirect: number
  /** BCAST: report all keys with certain prefixes, instead of the keys that the client has read. */
  readonly broadcast: boolean
  /** OPTIN: track only keys that are read after CLIENT CACHING YES. */
  readonly optIn: boolean
  /** OPTOUT: track all keys except those that are read after CLIENT CACHING NO. */
  readonly optOut: boolean
  /** NOLOOP: do not report changes that the client itself has made. */
  readonly noLoop: boolean
}

/** The parts of a `Session` that CLIENT TRACKING needs. */
export interface TrackedSession {
  readonly id: number
  readonly user: User | null
  readonly protocol: 2 | 3
  readonly subscriptions: number
  readonly cache: { readonly topology: { readonly self: string } }
  readonly control: { readonly ended: boolean; end(): void; send(write: (reply: ReplyWriter) => void): void }
  readonly server: { readonly sessions: ReadonlyMap<number, TrackedSession> }
  tracking: TrackedClient | null
}

/**
 * A command in progress whose reply the client may store in its own cache. Each set is created with
 * its first key, because most commands need only one of them.
 */
export interface TrackedRead {
  /** The keys that the command reads, as latin1 strings. */
  keys: Set<string> | null
  /** The keys that the command writes. Their invalidations wait for its reply. */
  written: Set<string> | null
  /** The keys to invalidate after the reply. */
  changed: Set<string> | 'all' | null
  /** The value of `KeyTable.changes` when the command began. */
  readonly since: number
}

/** The table that records which clients have read which keys. */
interface KeyTable {
  remember(key: string, client: TrackedClient): void
  readonly changes: number
  mayHaveChanged(key: string, since: number): boolean
}

/** Sends invalidations to a REDIRECT target at another member. See `remote-receivers.ts`. */
export interface ReceiverLink {
  send(client: TrackedClient, keys: readonly string[] | null): void
  detach(client: TrackedClient): void
}

const CHANNEL = Buffer.from('__redis__:invalidate')

export class TrackedClient {
  readonly session: TrackedSession
  options: TrackingOptions
  readonly prefixes = new Set<string>()
  /**
   * True after CLIENT CACHING, which reverses the default for the next command or transaction: with
   * OPTIN its keys are tracked, and with OPTOUT they are not.
   */
  caching = false
  /** True if the REDIRECT target has disconnected, or is now logged in as a different user. */
  isRedirectBroken = false
  /**
   * The link that carries the invalidations to the REDIRECT target, if that target is connected to
   * another member.
   */
  link: ReceiverLink | null = null
  readonly #table: KeyTable
  readonly #reads = new Set<TrackedRead>()
  /**
   * The record of the keys that the client's latest command reads. `null` if that command is not
   * tracked.
   */
  #current: TrackedRead | null = null

  constructor(session: TrackedSession, options: TrackingOptions, table: KeyTable) {
    this.session = session
    this.options = options
    this.#table = table
  }

  /** Whether the reads of the next command are tracked, given OPTIN, OPTOUT and CLIENT CACHING. */
  get keepsReplies(): boolean {
    const { optIn, optOut } = this.options
    return optIn ? this.caching : !(optOut && this.caching)
  }

  /**
   * A tag that is attached to this client's writes, so that NOLOOP can recognize them and skip
   * their invalidations. Empty without NOLOOP.
   */
  get origin(): string {
    return this.options.noLoop ? `${this.session.cache.topology.self} ${this.session.id}` : ''
  }

  /**
   * Starts recording the keys that the client's next command reads, for CLIENT TRACKING. Returns
   * the record, or `null` if the command's reads are not tracked.
   */
  begin(): TrackedRead | null {
    this.#current = this.keepsReplies ? { keys: null, written: null, changed: null, since: this.#table.changes } : null
    if (this.#current !== null) this.#reads.add(this.#current)
    return this.#current
  }

  /** Records that the current command reads a key, given as a latin1 string. */
  remember(key: string): void {
    if (this.#current === null) return
    this.#current.keys ??= new Set()
    this.#current.keys.add(key)
    if (!this.options.broadcast) this.#table.remember(key, this)
  }

  /** The record of the current command. `null` if its reads are not tracked. */
  get current(): TrackedRead | null {
    return this.#current
  }

  /** Calls `work` on behalf of the command with the record `read`, which may be an earlier one. */
  during<T>(read: TrackedRead | null, work: () => T): T {
    const latest = this.#current
    this.#current = read
    try {
      return work()
    } finally {
      this.#current = latest
    }
  }

  /**
   * Records keys that the current command has already read at another member, so that their changes
   * may have been reported since. `null` means that the keys are unknown.
   */
  rememberLate(keys: readonly string[] | null): void {
    const read = this.#current
    if (read === null) return
    if (keys === null) read.changed = 'all'
    for (const key of keys ?? []) {
      if (this.options.broadcast && !this.prefixes.values().some((prefix) => key.startsWith(prefix))) continue
      if (this.#table.mayHaveChanged(key, read.since)) invalidateAfter(read, key)
      else this.remember(key)
    }
  }

  /** Records that the current command writes a key. */
  writes(key: string): void {
    if (this.#current === null || this.options.redirect !== 0) return
    this.#current.written ??= new Set()
    this.#current.written.add(key)
  }

  /** Sends the invalidations that wait for the current command, because it blocks. */
  blocks(): void {
    const read = this.#current
    if (read === null) return
    const { changed } = read
    read.written = null
    // If the command also reads keys, their invalidations must be repeated after its reply.
    if (read.keys === null) read.changed = null
    if (changed !== null) this.#send(changed === 'all' ? null : [...changed])
  }

  /**
   * Ends a tracked read. Call this after its reply was written. If a key changed during the read,
   * the key's invalidation is sent again, because the first invalidation may have reached the
   * client before the reply with the old value.
   */
  end(read: TrackedRead): void {
    this.#reads.delete(read)
    if (read.changed !== null) this.#send(read.changed === 'all' ? null : [...read.changed])
  }

  /** Tells the client that the given keys have changed. `null` tells it to drop its whole cache. */
  invalidate(keys: readonly string[] | null): void {
    for (const read of this.#reads)
      for (const key of keys ?? read.keys ?? []) if (read.keys?.has(key)) invalidateAfter(read, key)
    const due = keys?.filter((key) => !this.#holdForWrite(key)) ?? null
    if (due?.length !== 0) this.#send(due)
  }

  /** Defers the invalidation of a key to the reply of the oldest unanswered write of it, if any. */
  #holdForWrite(key: string): boolean {
    const write = this.#reads.values().find(({ written }) => written?.has(key))
    if (write !== undefined) invalidateAfter(write, key)
    return write !== undefined
  }

  /**
   * Whether the tracked client's user currently has read permission for the key, so that an
   * invalidation may reveal the key's name.
   */
  mayKnow(key: string): boolean {
    const { user } = this.session
    return user !== null && (user.readsAllKeys || user.mayRead(Buffer.from(key, 'latin1')))
  }

  /**
   * Call this when the tracked connection closes. Its REDIRECT target is told to drop all cached
   * values, because changes of the keys that this connection has read are no longer reported.
   */
  close(): void {
    if (this.options.redirect !== 0) this.#send(null)
  }

  /**
   * Marks the REDIRECT as broken. Called when the member of the target connection is unreachable or
   * could not deliver an invalidation.
   */
  loseReceiver(): void {
    if (!this.isRedirectBroken) this.#reportBroken()
  }

  #send(changed: readonly string[] | null): void {
    const { session, link } = this
    const { redirect } = this.options
    // If the user may no longer read a key, hide its name and invalidate all keys instead.
    const keys = changed?.every((key) => this.mayKnow(key)) ? changed : null
    if (link !== null) link.send(this, keys)
    else if (redirect === 0) {
      if (session.protocol === 3) deliver(session, userOf(session), keys)
    } else if (!deliver(session.server.sessions.get(redirect), userOf(session), keys)) this.#reportBroken()
  }

  #reportBroken(): void {
    this.isRedirectBroken = true
    if (this.session.protocol === 3) this.session.control.send((reply) => writeBroken(reply, this.options.redirect))
  }
}

function invalidateAfter(read: TrackedRead, key: string): void {
  read.changed ??= new Set()
  if (read.changed !== 'all') read.changed.add(key)
}

/**
 * Returns the name of the session's user. A tracked client and its REDIRECT target must be logged
 * in as the same user.
 */
export function userOf({ user }: TrackedSession): string {
  return user?.name ?? ''
}

/**
 * Sends an invalidation to `receiver`. Returns false if the receiver has disconnected, or is now
 * logged in as someone other than `user`. In the latter case it may still have cached values but
 * must not see key names, so it is told to drop all cached values instead.
 */
export function deliver(
  receiver: TrackedSession | undefined,
  user: string,
  changed: readonly string[] | null,
): boolean {
  if (receiver === undefined || receiver.control.ended) return false
  const isSameUser = userOf(receiver) === user
  const keys = isSameUser ? changed : null
  if (receiver.protocol === 3) {
    receiver.control.send((reply) => {
      reply.push(2)
      reply.text('invalidate')
      writeKeys(reply, keys)
    })
  } else if (receiver.subscriptions > 0) {
    receiver.control.send((reply) => {
      reply.array(3)
      reply.text('message')
      reply.bulk(CHANNEL)
      writeKeys(reply, keys)
    })
  }
  return isSameUser
}

function writeBroken(reply: ReplyWriter, redirect: number): void {
  reply.push(2)
  reply.text('tracking-redir-broken')
  reply.integer(redirect)
}

function writeKeys(reply: ReplyWriter, keys: readonly string[] | null): void {
  if (keys === null) {
    reply.nil()
    return
  }
  reply.array(keys.length)
  for (const key of keys) reply.bulk(Buffer.from(key, 'latin1'))
}
