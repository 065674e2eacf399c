/** The messages on the IPC channel between `jackdaw dev` and `startCluster`. */

export interface Ports {
  readonly http: number
  /** For Redis clients. */
  readonly resp: number
  /** For Redis Cluster clients. */
  readonly cluster: number
  readonly text: number
  readonly grpc: number
  readonly gossip: number
  readonly peer: number
  /** For `/metrics` and the health checks. */
  readonly admin: number
}

export interface MemberAddress {
  readonly name: string
  readonly host: string
  readonly ports: Ports
}

/** All members are ready. This is also the line that `--json` prints. */
export interface Ready {
  readonly ready: true
  readonly pid: number
  readonly members: readonly (MemberAddress & { readonly pid: number | undefined })[]
}

export interface Order {
  readonly id: number
  readonly action: 'kill' | 'restart'
  /** The index of the member. */
  readonly member: number
}

/** The order with this ID has been executed, or has failed. */
export interface Result {
  readonly id: number
  readonly error: string | null
}
