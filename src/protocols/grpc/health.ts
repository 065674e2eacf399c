/**
 * Health service: the standard service `grpc.health.v1.Health`, which reports the result of
 * `ready()`. While clients watch it, readiness is polled.
 *
 * The service is defined here and not in `proto/`, because clients have its generated code in the
 * health package of their language, and two copies cannot be loaded together.
 */
import {
  type ServerUnaryCall,
  type ServerWritableStream,
  type sendUnaryData,
  status,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js'
import { fromJSON, type Options, type PackageDefinition } from '@grpc/proto-loader'
import type { Clock, Timer } from '../../lib/clock.ts'

type Serving = 'SERVING' | 'NOT_SERVING' | 'SERVICE_UNKNOWN'

interface HealthRequest {
  readonly service: string
}

interface HealthResponse {
  readonly status: Serving
}

/**
 * Returns the protobuf definition of the standard health service, as specified in
 * https://github.com/grpc/grpc/blob/master/doc/health-checking.md
 */
export function healthDefinition(options: Options): PackageDefinition {
  const call = { requestType: 'HealthCheckRequest', responseType: 'HealthCheckResponse', comment: '' }
  const nested = {
    Health: { methods: { Check: call, Watch: { ...call, responseStream: true } } },
    HealthCheckRequest: { fields: { service: { type: 'string', id: 1 } } },
    HealthCheckResponse: {
      fields: { status: { type: 'ServingStatus', id: 1 } },
      nested: { ServingStatus: { values: { UNKNOWN: 0, SERVING: 1, NOT_SERVING: 2, SERVICE_UNKNOWN: 3 } } },
    },
  }
  return fromJSON({ nested: { grpc: { nested: { health: { nested: { v1: { nested } } } } } } }, options)
}

type Watch = ServerWritableStream<HealthRequest, HealthResponse>

/**
 * How often readiness is polled while clients watch it. A change reaches them after at most this
 * time.
 */
const POLL_MS = 250

export interface HealthOptions {
  readonly clock: Clock
  /** Names of services that have a status. The empty name is the server itself. */
  readonly services: readonly string[]
  readonly ready: () => boolean
}

export class Health {
  readonly #options: HealthOptions
  /** The last status that was sent to each watching client. */
  readonly #watches = new Map<Watch, Serving>()
  #timer: Timer | null = null

  constructor(options: HealthOptions) {
    this.#options = options
  }

  /** Returns the handlers for grpc-js, by the names of their methods. */
  implementation(): UntypedServiceImplementation {
    return {
      Check: (call: ServerUnaryCall<HealthRequest, HealthResponse>, callback: sendUnaryData<HealthResponse>) =>
        this.#check(call, callback),
      Watch: (call: Watch) => this.#watch(call),
    }
  }

  /** Sends the current health status to each watching client for which the status has changed. */
  update(): void {
    for (const [watch, sent] of this.#watches) {
      const now = this.#statusOf(watch.request.service)
      if (now === sent) continue
      this.#watches.set(watch, now)
      watch.write({ status: now })
    }
  }

  /** Ends all watches. They never end by themselves, so a closing server must call this. */
  close(): void {
    this.#timer?.cancel()
    this.#timer = null
    for (const watch of this.#watches.keys()) watch.end()
    this.#watches.clear()
  }

  #statusOf(service: string): Serving {
    if (!this.#options.services.includes(service)) return 'SERVICE_UNKNOWN'
    return this.#options.ready() ? 'SERVING' : 'NOT_SERVING'
  }

  #check({ request }: ServerUnaryCall<HealthRequest, HealthResponse>, callback: sendUnaryData<HealthResponse>): void {
    const found = this.#statusOf(request.service)
    if (found === 'SERVICE_UNKNOWN') callback({ code: status.NOT_FOUND, details: 'unknown service' })
    else callback(null, { status: found })
  }

  #watch(call: Watch): void {
    const found = this.#statusOf(call.request.service)
    this.#watches.set(call, found)
    call.on('cancelled', () => this.#watches.delete(call))
    call.write({ status: found })
    this.#poll()
  }

  #poll(): void {
    if (this.#timer !== null || this.#watches.size === 0) return
    this.#timer = this.#options.clock.after(POLL_MS, () => {
      this.#timer = null
      this.update()
      this.#poll()
    })
  }
}
