/**
 * Call logins: checks the permission of each call when its metadata arrives, so that the request
 * message of an unauthorized client is never read. Clients log in with the metadata
 * `authorization`, which has the format of the HTTP header. A call in progress ends if its user
 * loses a permission.
 */
import type { Metadata } from '@grpc/grpc-js'
import type { ResponseRoom } from '../../cache/response-room.ts'
import type { Grant, LoginDone, Permission } from '../../connections/client-login.ts'
import { CacheError } from '../../model/errors.ts'
import type { Timing } from '../../model/timing.ts'
import type { ErrorBoundary } from '../../requests/error-boundary.ts'
import type { KeyOrder } from '../../requests/key-order.ts'
import type { UserCache } from '../../requests/user-cache.ts'
import type { WorkTicket } from '../../requests/work-limit.ts'
import type { Connections } from './connection.ts'
import type { Methods } from './method.ts'

export interface AuthorizedCall {
  /** Set when the handler of the call begins. */
  timing: Timing | null
  readonly room: ResponseRoom | null
  readonly ticket: WorkTicket | null
  readonly order: KeyOrder | null
  /** Ends the call with an error, because its user has lost a permission. */
  revoke(loss: CacheError): void
}

export class CallLogins {
  readonly #connections: Connections
  /**
   * The permission that each method needs, by the path of the method. Health checks and reflection
   * need none and have no entry.
   */
  readonly #permissions = new Map<string, Permission>()
  /**
   * The authorized calls in progress, by their metadata object. Each call has its own login result,
   * because the calls of one connection can have different users.
   */
  readonly #calls = new Map<Metadata, { readonly call: AuthorizedCall; readonly grant: Grant }>()

  constructor(connections: Connections) {
    this.#connections = connections
  }

  add(service: string, methods: Methods): void {
    for (const [name, { permission }] of Object.entries(methods))
      this.#permissions.set(`/${service}/${name}`, permission)
  }

  /**
   * Logs the client in and checks its permission for the method at `path`. `peer` is the client's
   * address in the format of grpc-js. The caller must call `ended` when the gRPC call is over.
   */
  authorize(call: AuthorizedCall, path: string, peer: string, metadata: Metadata, done: LoginDone): void {
    const permission = this.#permissions.get(path)
    if (permission === undefined) {
      done(null)
      return
    }
    const login = this.#connections.get(peer)?.login
    if (login === undefined) {
      done(new CacheError('TRY_AGAIN', 'the connection has closed'))
      return
    }
    login.authorize(metadata.get('authorization')[0]?.toString(), permission, (error) => {
      if (error === null) this.#calls.set(metadata, { call, grant: login.grant })
      done(error)
    })
  }

  /** Returns the cache, restricted to the permissions of the user of an authorized call. */
  cacheOf(metadata: Metadata, timing: Timing, boundary: ErrorBoundary): UserCache {
    const authorized = this.#calls.get(metadata)
    if (authorized === undefined) throw new Error('the call is not authorized')
    const { call, grant } = authorized
    const cache = grant.cache.forRequest(timing, boundary, call.room, call.ticket)
    call.timing = timing
    cache.order = call.order
    return cache
  }

  ended(metadata: Metadata): void {
    this.#calls.delete(metadata)
  }

  /**
   * Ends the calls in progress whose user has lost a permission. Called after the users have
   * changed.
   */
  renewUsers(): void {
    for (const { call, grant } of this.#calls.values()) {
      const loss = grant.loss()
      if (loss !== null) call.revoke(loss)
    }
  }
}
