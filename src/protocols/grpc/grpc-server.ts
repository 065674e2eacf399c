/**
 * The gRPC server: cache.proto, cluster.proto, health and reflection, on grpc-js.
 *
 * It limits the number of connections, of calls (call-limit.ts) and their memory
 * (connection.ts), the size of a message, the time for a request to arrive and for a response to be
 * read, and the time without a call or without a response to a ping. The rate of pings by clients
 * is not limited.
 *
 * A stop has two steps. After `drain()`, the health service reports NOT_SERVING, and all calls are
 * still served. `close()` accepts no more connections, sends GOAWAY to clients, and finishes the
 * current calls.
 */

import type { Socket } from 'node:net'
import { type ConnectionInjector, Server, ServerCredentials, type ServiceDefinition } from '@grpc/grpc-js'
import { loadSync } from '@grpc/proto-loader'
import { ReflectionService } from '@grpc/reflection'
import type { AccessControl } from '../../access/index.ts'
import type { Cache } from '../../cache/cache.ts'
import type { ClientMemory } from '../../connections/client-memory.ts'
import type { ClientTls } from '../../connections/client-tls.ts'
import { requestDeadlineMs } from '../../connections/request-timeout.ts'
import { assetPath } from '../../lib/asset-path.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Logger } from '../../lib/logger.ts'
import { RequestLog } from '../../observability/request-log.ts'
import { KeyWatches } from '../../requests/key-watches.ts'
import { LeaseReads } from '../../requests/lease-reads.ts'
import { CacheService } from './cache-service.ts'
import { callInterceptor } from './call-interceptor.ts'
import { callLimitInterceptor, MAX_CONCURRENT_CALLS } from './call-limit.ts'
import { CallLogins } from './call-logins.ts'
import { ClusterService } from './cluster-service.ts'
import { Connections } from './connection.ts'
import { GrpcCounters, type GrpcStats, type ObserveCall } from './grpc-stats.ts'
import { Health, healthDefinition } from './health.ts'
import { Listener } from './listener.ts'
import { type MethodContext, type Methods, serviceOf } from './method.ts'

export interface GrpcServerOptions {
  readonly access: AccessControl
  readonly cache: Cache
  readonly clock: Clock
  readonly logger: Logger
  /**
   * The slow log, traces and log of refused commands that all protocol servers of a member share.
   * Default: a log for this server alone.
   */
  readonly requests?: RequestLog
  readonly observe: ObserveCall
  /**
   * Returns the readiness that the health service reports. After `drain()`, the service reports
   * NOT_SERVING regardless.
   */
  readonly ready: () => boolean
  /** Maximum number of connections. Further ones receive a GOAWAY frame and are closed. */
  readonly maxClients: number
  readonly clientMemory: ClientMemory
  readonly tls?: ClientTls | undefined
  /**
   * The timeout in ms for a connection without calls, for a request that does not arrive
   * completely, and for a response that the client does not read. 0 disables these timeouts, except
   * that a request must still arrive within a default time (`requestDeadlineMs`).
   */
  readonly idleTimeoutMs: number
}

const CACHE_SERVICE = 'jackdaw.cache.v1.Cache'
const CLUSTER_SERVICE = 'jackdaw.cluster.v1.Cluster'
const HEALTH_SERVICE = 'grpc.health.v1.Health'
/**
 * The space in a request message for everything but keys and the value, such as field tags and
 * lengths.
 */
const MESSAGE_MARGIN_BYTES = 1024
/**
 * The server sends an HTTP/2 ping at this interval, and closes the connection if the client does
 * not answer within the timeout.
 */
const PING_MS = 30_000
const PING_TIMEOUT_MS = 10_000
const PROTO_FILES = ['proto/jackdaw/cache/v1/cache.proto', 'proto/jackdaw/cluster/v1/cluster.proto'] as const
/**
 * Field names stay as in the proto file, because reflection returns them. 64-bit integers are
 * strings, because a JavaScript number cannot hold all of them.
 */
const PROTO_OPTIONS = { keepCase: true, longs: String, enums: String, defaults: true, oneofs: true }

export class GrpcServer {
  readonly #clock: Clock
  readonly #counters: GrpcCounters
  readonly #server: Server
  readonly #listener: Listener
  readonly #watches: KeyWatches
  readonly #leases: LeaseReads
  readonly #health: Health
  readonly #connections: Connections
  #injector: ConnectionInjector | null = null
  #draining = false

  constructor(options: GrpcServerOptions) {
    const {
      cache,
      clock,
      logger,
      maxClients,
      clientMemory,
      tls,
      idleTimeoutMs,
      requests = new RequestLog(clock),
    } = options
    const { maxKeyBytes, maxValueBytes } = cache.limits
    this.#clock = clock
    this.#counters = new GrpcCounters(options.observe)
    const maxMessageBytes = 2 * maxKeyBytes + maxValueBytes + MESSAGE_MARGIN_BYTES
    const requestTimeoutMs = idleTimeoutMs || requestDeadlineMs(maxMessageBytes)
    this.#connections = new Connections(options, clientMemory)
    const logins = new CallLogins(this.#connections)
    options.access.onChange(() => logins.renewUsers())
    this.#server = new Server({
      interceptors: [
        callLimitInterceptor(clock, clientMemory.work.limits.executionBytes, () => this.#listener.connections),
        callInterceptor({
          counters: this.#counters,
          clock,
          connections: this.#connections,
          logins,
          refusals: requests.refusals,
          requestTimeoutMs,
        }),
      ],
      'grpc.max_receive_message_length': maxMessageBytes,
      'grpc.max_concurrent_streams': MAX_CONCURRENT_CALLS,
      'grpc.keepalive_time_ms': PING_MS,
      'grpc.keepalive_timeout_ms': PING_TIMEOUT_MS,
      'grpc.enable_channelz': 0,
      ...(idleTimeoutMs > 0 ? { 'grpc.max_connection_idle_ms': idleTimeoutMs } : {}),
    })
    const ready = (): boolean => !this.#draining && options.ready()
    this.#health = new Health({ clock, services: ['', CACHE_SERVICE, CLUSTER_SERVICE], ready })
    const connected = (socket: Socket): void => {
      this.#connections.add(socket)
      this.#injector?.injectConnection(socket)
    }
    this.#listener = new Listener({
      gate: options.clientMemory.gate,
      clock,
      logger,
      maxClients,
      prefaceTimeoutMs: idleTimeoutMs || requestDeadlineMs(0),
      tls,
      connected,
    })
    this.#watches = new KeyWatches(options)
    this.#leases = new LeaseReads(cache, clock, logger)
    const cacheService = new CacheService(cache.limits, this.#watches, this.#leases, maxMessageBytes, {
      clock,
      counters: this.#counters,
      stallTimeoutMs: idleTimeoutMs,
    })
    this.#addServices(
      { [CACHE_SERVICE]: cacheService.methods(), [CLUSTER_SERVICE]: new ClusterService(cache.topology).methods() },
      logins,
      { clock, logger, requests },
    )
  }

  /**
   * Starts listening and returns the port. Port 0 selects a free one. Rejects if the port is taken.
   */
  listen(host: string, port: number): Promise<number> {
    this.#injector = this.#server.createConnectionInjector(ServerCredentials.createInsecure())
    return this.#listener.listen(host, port)
  }

  /**
   * Makes the health service report NOT_SERVING, also to clients that watch it. All calls are still
   * accepted.
   */
  drain(): void {
    this.#draining = true
    this.#health.update()
  }

  /** Accepts no more connections, finishes current calls, and aborts the rest after `graceMs`. */
  async close(graceMs: number): Promise<void> {
    this.drain()
    this.#health.close()
    this.#watches.close()
    this.#leases.close()
    const deadline = this.#clock.after(graceMs, () => this.#listener.destroy())
    const closed = this.#listener.close()
    await new Promise<void>((resolve) => this.#server.tryShutdown(() => resolve()))
    await closed
    deadline.cancel()
  }

  /** Returns the counters since the start of the server. */
  stats(): GrpcStats {
    const { connections, connectionsTotal, rejectedTotal } = this.#listener
    const { callsTotal, errorsTotal, timeoutsTotal } = this.#counters
    return { connections, connectionsTotal, rejectedTotal, callsTotal, errorsTotal, timeoutsTotal }
  }

  /** The total bytes of responses that clients have not read yet. O(connections). */
  get outputBytes(): number {
    return this.#connections.outputBytes
  }

  /**
   * Registers `services`, which need a login, and the health and reflection services, which need
   * none.
   */
  #addServices(services: Readonly<Record<string, Methods>>, logins: CallLogins, context: MethodContext): void {
    const files = PROTO_FILES.map((name) => assetPath(name))
    const definition = { ...loadSync(files, PROTO_OPTIONS), ...healthDefinition(PROTO_OPTIONS) }
    for (const [name, methods] of Object.entries(services)) {
      logins.add(name, methods)
      this.#server.addService(...serviceOf(definition[name] as ServiceDefinition, methods, logins, context))
    }
    this.#server.addService(definition[HEALTH_SERVICE] as ServiceDefinition, this.#health.implementation())
    new ReflectionService(definition).addToServer(this.#server)
  }
}
