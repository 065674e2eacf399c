/**
 * Ports of a member's protocol servers. Gossip sends them to other members, which show them to
 * clients.
 */
export interface ProtocolPorts {
  readonly http: number
  readonly resp: number
  /** The RESP port for Redis Cluster clients: see commands/execute/redirects.ts. */
  readonly cluster: number
  readonly text: number
  readonly grpc: number
}

/** The placeholder for a member whose ports are not known yet. */
export const NO_PORTS: ProtocolPorts = { http: 0, resp: 0, cluster: 0, text: 0, grpc: 0 }
