/**
 * Statistics of the RESP server, for INFO and metrics. Fields that end in `Total` count since the start.
 */
export interface RespStats {
  readonly connections: number
  readonly subscribers: number
  readonly acceptedTotal: number
  readonly rejectedTotal: number
  /** Calls by command name, `client|kill` for a subcommand. Commands without calls are absent. */
  readonly commandsTotal: Readonly<Record<string, number>>
  readonly bytesInTotal: number
  readonly bytesOutTotal: number
  /** Connections of all protocols that were closed to free client memory. */
  readonly evictedTotal: number
  readonly idleKillsTotal: number
  readonly halfRequestKillsTotal: number
  /** Commands of cluster clients that were redirected to another member. */
  readonly redirectsTotal: number
  readonly protocolErrorsTotal: number
  /** Pub/Sub messages delivered to subscribers of this member. */
  readonly messagesTotal: number
}
