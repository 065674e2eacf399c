/** Counters of the gRPC server. */
import { status } from '@grpc/grpc-js'

/** Status names by code. */
const STATUS_NAMES: Readonly<Record<number, string>> = Object.fromEntries(
  Object.entries(status).flatMap(([name, code]) =>
    typeof code === 'number' && code !== status.OK ? [[code, name]] : [],
  ),
)
const METHODS = [
  'get',
  'set',
  'delete',
  'increment',
  'expire',
  'getlease',
  'deletelease',
  'getmany',
  'setmany',
  'deletemany',
  'search',
  'watch',
  'flush',
  'invalidate',
  'describe',
  'register',
  'unregister',
  'other',
] as const
/** `other`: health and reflection. */
export type GrpcMethod = (typeof METHODS)[number]

/**
 * Called once for each call, when its status is known. `seconds` is the time since its headers
 * arrived.
 */
export type ObserveCall = (method: GrpcMethod, seconds: number) => void

export interface GrpcStats {
  /** Currently open connections. */
  readonly connections: number
  readonly connectionsTotal: number
  /** Connections over `maxClients`. */
  readonly rejectedTotal: number
  readonly callsTotal: Readonly<Record<GrpcMethod, number>>
  /** Failed calls by the name of their status. Calls that clients ended are `CANCELLED`. */
  readonly errorsTotal: Readonly<Record<string, number>>
  /**
   * Calls aborted because the request did not arrive, or the response was not read, within
   * `idleTimeoutMs`.
   */
  readonly timeoutsTotal: number
}

export class GrpcCounters {
  readonly #observe: ObserveCall
  readonly #calls = Object.fromEntries(METHODS.map((method) => [method, 0])) as Record<GrpcMethod, number>
  readonly #errors: Record<string, number> = Object.fromEntries(Object.values(STATUS_NAMES).map((name) => [name, 0]))
  timeoutsTotal = 0

  constructor(observe: ObserveCall) {
    this.#observe = observe
  }

  /** `code`: the status code of the call. */
  count(method: GrpcMethod, code: number, seconds: number): void {
    this.#calls[method]++
    if (code !== status.OK) {
      // grpc-js and its clients also use UNKNOWN for unknown codes.
      const name = STATUS_NAMES[code] ?? 'UNKNOWN'
      this.#errors[name] = (this.#errors[name] ?? 0) + 1
    }
    this.#observe(method, seconds)
  }

  get errorsTotal(): Readonly<Record<string, number>> {
    return { ...this.#errors }
  }

  get callsTotal(): Readonly<Record<GrpcMethod, number>> {
    return { ...this.#calls }
  }
}

const OWN = ['/jackdaw.cache.v1.Cache/', '/jackdaw.cluster.v1.Cluster/'] as const

/** `path` is the path of the call, such as `/jackdaw.cache.v1.Cache/Get`. */
export function methodOf(path: string): GrpcMethod {
  if (!OWN.some((service) => path.startsWith(service))) return 'other'
  const name = path.slice(path.lastIndexOf('/') + 1).toLowerCase()
  return METHODS.find((method) => method === name) ?? 'other'
}
