/**
 * Client login: who the client of a connection is, and what it may do. This class serves HTTP, gRPC
 * and the text protocol. The RESP server has its own login, which uses the errors of Redis.
 *
 * HTTP and gRPC clients send the header `Authorization` with each request: `Basic` with user and
 * password (RFC 7617), or `Bearer` with a password alone (RFC 6750). A connection normally repeats
 * the same header, so only the first request costs a hash, and each further one a comparison.
 *
 * Without configured users, the header is ignored, because it may be meant for a proxy.
 */
import type { Socket } from 'node:net'
import {
  type AccessControl,
  DEFAULT_USER,
  isSameMachine,
  type LoggedClient,
  type ProtocolName,
  type User,
} from '../access/index.ts'
import type { Cache } from '../cache/cache.ts'
import type { Clock } from '../lib/clock.ts'
import { CacheError } from '../model/errors.ts'
import type { ErrorBoundary } from '../requests/error-boundary.ts'
import { UserCache } from '../requests/user-cache.ts'
import { certificateName } from './client-tls.ts'

/**
 * The permission for a request that carries Redis commands. The client only has to be logged in,
 * because each command is checked separately.
 */
export const EACH_COMMAND = 'each command'

/** The Redis command that a user must be allowed to run for a request. */
export type Permission =
  | typeof EACH_COMMAND
  | 'get'
  | 'set'
  | 'del'
  | 'incrby'
  | 'pexpire'
  | 'getlease'
  | 'dellease'
  | 'search'
  | 'explain'
  | 'top'
  | 'flushall'
  | 'invalidate'
  | 'ping'
  | 'cluster|report'
  | 'cluster|join'
  | 'cluster|retire'

export interface ClientLoginParts {
  readonly access: AccessControl
  readonly cache: Cache
  readonly clock: Clock
}

/**
 * Called with `null` if the client may proceed, else with an error. After a failed login, the call
 * is delayed by up to 10 s to slow down password guessing.
 */
export type LoginDone = (error: CacheError | null) => void

/** The permissions that a request had when it began. */
export interface Grant {
  /** A view of the cache that enforces the user's permissions. */
  readonly cache: UserCache
  /**
   * Checks whether the user has lost a permission since the request began, and if so returns an
   * error. The request must then end without a result. Call this whenever the users are reloaded
   * while a request is in progress.
   */
  loss(): CacheError | null
}

export class ClientLogin {
  readonly #parts: ClientLoginParts
  readonly #boundary: ErrorBoundary
  readonly #client: LoggedClient
  readonly #isLocal: boolean
  readonly #certificateName: string
  /**
   * The version of the user configuration (`AccessControl.version`) for which the client's
   * permissions in `#grant` were computed.
   */
  #version: number | null = null
  /**
   * The last `Authorization` header that was accepted, and the version of the user configuration at
   * that time. While both stay the same, the password is not hashed again.
   */
  #header: string | undefined
  #headerVersion: number | null = null
  /** The name of the user who has logged in. `null` without a login. */
  #name: string | null = null
  #grant: Grant | null = null

  /**
   * The error boundary catches exceptions that occur when the delayed response to a failed login is
   * sent.
   */
  constructor(parts: ClientLoginParts, protocol: ProtocolName, socket: Socket, boundary: ErrorBoundary) {
    this.#boundary = boundary
    const { remoteAddress, remotePort, localAddress } = socket
    this.#parts = parts
    this.#client = { protocol, address: `${remoteAddress}:${remotePort}` }
    this.#isLocal = isSameMachine(remoteAddress, localAddress)
    this.#certificateName = certificateName(socket)
  }

  /**
   * The permissions for a request that begins now. Throws `UNAUTHENTICATED` if a login is required.
   */
  get grant(): Grant {
    const grant = this.#current()
    if (grant === null) throw this.#loginRequired()
    return grant
  }

  /** `host:port` of the client. */
  get address(): string {
    return this.#client.address
  }

  /** Whether the client must log in before it may use the cache. */
  get isRequired(): boolean {
    return this.#current() === null
  }

  /** Logs in for this and later requests. After an error, the earlier login stays valid. */
  login(name: string, password: Buffer, done: LoginDone): void {
    this.#finish(this.#parts.access.login(name, password, this.#isLocal), name, done)
  }

  /**
   * Logs in with the `Authorization` header of a request, and checks that the user has
   * `permission`.
   */
  authorize(header: string | undefined, permission: Permission | null, done: LoginDone): void {
    if (permission === null) {
      done(null)
      return
    }
    const { access } = this.#parts
    if (header === this.#header && access.version === this.#headerVersion) {
      done(this.refusalOf(permission))
      return
    }
    const loggedIn: LoginDone = (error) => {
      if (error === null) {
        this.#header = header
        this.#headerVersion = access.version
      }
      done(error ?? this.refusalOf(permission))
    }
    if (header === undefined || !access.configured) {
      this.#name = null
      this.#use(this.#anonymous())
      loggedIn(null)
      return
    }
    const { name, password } = readHeader(header)
    if (name === null) this.#finish(access.loginWithPassword(password), '', loggedIn)
    else this.login(name, password, loggedIn)
  }

  /** Returns an error if the client lacks the permission. */
  refusalOf(permission: Permission | null): CacheError | null {
    if (permission === null) return null
    const user = this.#current()?.cache.user
    if (user === undefined) return this.#loginRequired()
    const { access } = this.#parts
    const isCommand = permission !== EACH_COMMAND
    if (isCommand && !user.mayRun(permission)) {
      access.log.denied(this.#client, user.name, 'command', permission)
      const why = access.configured
        ? `the user '${user.name}' may not run`
        : 'without configured users, other machines may not run'
      return new CacheError('PERMISSION_DENIED', `${why} '${permission}'`)
    }
    if (this.#name === null && user.name === DEFAULT_USER) access.log.countAnonymous(this.#client.protocol)
    if (isCommand && access.administrates(permission)) access.log.administered(this.#client, user.name, permission)
    return null
  }

  /**
   * Returns the user for a client that has not logged in: the user named in its TLS certificate, or
   * else the default user.
   */
  #anonymous(): User | null {
    const { access } = this.#parts
    return access.certified(this.#certificateName) ?? access.anonymous(this.#isLocal)
  }

  /**
   * Returns the client's current permissions, and recomputes them if the users have changed.
   * Returns `null` if the client must log in first.
   */
  #current(): Grant | null {
    if (this.#version !== this.#parts.access.version) this.#use(this.#userOf(this.#name))
    return this.#grant
  }

  #userOf(name: string | null): User | null {
    return name === null ? this.#anonymous() : this.#parts.access.user(name)
  }

  #finish(user: User | null, name: string, done: LoginDone): void {
    const { access, clock } = this.#parts
    if (user !== null) {
      access.log.loggedIn(this.#client, user.name)
      this.#name = access.configured ? user.name : null
      this.#use(user)
      done(null)
      return
    }
    const error = new CacheError('UNAUTHENTICATED', 'invalid username or password')
    const delayMs = access.log.loginFailed(this.#client, name)
    if (delayMs === 0) done(error)
    else
      clock.after(
        delayMs,
        this.#boundary.around(() => done(error)),
      )
  }

  /**
   * Returns the error for a client that may not proceed without a login. In protected mode, no
   * login is possible, so the message says how to set a password.
   */
  #loginRequired(): CacheError {
    const { configured, whyLoginIsRequired } = this.#parts.access
    return new CacheError(configured ? 'UNAUTHENTICATED' : 'PERMISSION_DENIED', whyLoginIsRequired)
  }

  #use(user: User | null): void {
    const { access, cache } = this.#parts
    this.#version = access.version
    this.#grant = null
    if (user === null) return
    const name = this.#name
    this.#grant = {
      cache: new UserCache(cache, access, user, (reason, object) =>
        access.log.denied(this.#client, user.name, reason, object),
      ),
      loss: () => {
        const present = this.#userOf(name)
        if (present === null) return this.#loginRequired()
        return present.covers(user) ? null : new CacheError('TRY_AGAIN', "the user's permissions have changed")
      },
    }
  }
}

/**
 * Parses an `Authorization` header. `name` is `null` for a bearer token. An unknown scheme yields
 * the default user with an empty password.
 */
function readHeader(header: string): { readonly name: string | null; readonly password: Buffer } {
  const [scheme = '', credentials = ''] = header.split(' ', 2)
  if (scheme.toLowerCase() === 'bearer') return { name: null, password: Buffer.from(credentials, 'latin1') }
  const pair = Buffer.from(scheme.toLowerCase() === 'basic' ? credentials : '', 'base64')
  const colon = pair.indexOf(':')
  return { name: pair.toString('utf8', 0, Math.max(0, colon)) || DEFAULT_USER, password: pair.subarray(colon + 1) }
}
