/**
 * Call logins: checks the permission of each call when its metadata arrives, so that nothing is
 * read from clients that may not send the request. Clients log in with the metadata
 * `authorization`, in the format of HTTP.
 */
import type { Metadata } from '@grpc/grpc-js'
import { CacheError } from '../../model/errors.ts'
import type { LoginDone, Permission } from '../connections/client-login.ts'
import type { UserCache } from '../requests/user-cache.ts'
import type { Connections } from './connection.ts'
import type { Methods } from './method.ts'

export class CallLogins {
  readonly #connections: Connections
  /** By the path of a method. Health checks and reflection need no permission. */
  readonly #permissions = new Map<string, Permission>()
  /** Calls of one connection can have different users. */
  readonly #caches = new WeakMap<Metadata, UserCache>()

  constructor(connections: Connections) {
    this.#connections = connections
  }

  add(service: string, methods: Methods): void {
    for (const [name, { permission }] of Object.entries(methods))
      this.#permissions.set(`/${service}/${name}`, permission)
  }

  /** `peer` is the client's address in the format of grpc-js. */
  authorize(path: string, peer: string, metadata: Metadata, done: LoginDone): void {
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
      if (error === null) this.#caches.set(metadata, login.cache)
      done(error)
    })
  }

  /** The cache as the user of an authorized call may use it. */
  cacheOf(metadata: Metadata): UserCache {
    return this.#caches.get(metadata) as UserCache
  }
}
