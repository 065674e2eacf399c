/** Counters of the gRPC server. */
import { status } from '@grpc/grpc-js'

/** The names of the gRPC status codes other than OK, by their numbers. */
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
/** The label of a method in metrics. `other` stands for the health and reflection services. */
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
  /** Connections rejected because of `maxClients`. */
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

  /** Counts a finished call. `code` is its gRPC status code. */
  count(method: GrpcMethod, code: number, seconds: number): void {
    this.#calls[method]++
    if (code !== status.OK) {
      // A status code without a name counts as UNKNOWN, as it does in gRPC clients.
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

/** Returns the label in metrics for the path of a call, such as `/jackdaw.cache.v1.Cache/Get`. */
export function methodOf(path: string): GrpcMethod {
  if (!OWN.some((service) => path.startsWith(service))) return 'other'
  const name = path.slice(path.lastIndexOf('/') + 1).toLowerCase()
  return METHODS.find((method) => method === name) ?? 'other'
}
