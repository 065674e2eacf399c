/**
 * Call logins: checks the permission of each call when its metadata arrives, so that nothing is
 * read from clients that may not send the request. Clients log in with the metadata
 * `authorization`, in the format of HTTP. A call ends if its user loses a permission meanwhile.
 */
import type { Metadata } from '@grpc/grpc-js'
import type { ResponseRoom } from '../../cache/response-room.ts'
import { CacheError } from '../../model/errors.ts'
import type { Timing } from '../../model/timing.ts'
import type { Grant, LoginDone, Permission } from '../connections/client-login.ts'
import type { FaultBarrier } from '../requests/fault-barrier.ts'
import type { UserCache } from '../requests/user-cache.ts'
import type { Connections } from './connection.ts'
import type { Methods } from './method.ts'

export interface AuthorizedCall {
  readonly room: ResponseRoom | null
  /** Ends the call without a result. */
  revoke(loss: CacheError): void
}

export class CallLogins {
  readonly #connections: Connections
  /** By the path of a method. Health checks and reflection need no permission. */
  readonly #permissions = new Map<string, Permission>()
  /** The calls in progress. Those of one connection can have different users. */
  readonly #calls = new Map<Metadata, { readonly call: AuthorizedCall; readonly grant: Grant }>()

  constructor(connections: Connections) {
    this.#connections = connections
  }

  add(service: string, methods: Methods): void {
    for (const [name, { permission }] of Object.entries(methods))
      this.#permissions.set(`/${service}/${name}`, permission)
  }

  /** `peer` is the client's address in the format of grpc-js. Call `ended` after the call. */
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

  /** The cache as the user of an authorized call may use it. */
  cacheOf(metadata: Metadata, timing: Timing, barrier: FaultBarrier): UserCache {
    const authorized = this.#calls.get(metadata)
    if (authorized === undefined) throw new Error('the call is not authorized')
    return authorized.grant.cache.forRequest(timing, barrier, authorized.call.room)
  }

  ended(metadata: Metadata): void {
    this.#calls.delete(metadata)
  }

  /** Applies a change of the users to the calls in progress. */
  renewUsers(): void {
    for (const { call, grant } of this.#calls.values()) {
      const loss = grant.loss()
      if (loss !== null) call.revoke(loss)
    }
  }
}
