/**
 * Statistics of the RESP server, for INFO and metrics. Fields that end in `Total` count since the
 * server started.
 */
export interface RespStats {
  readonly connections: number
  readonly subscribers: number
  readonly acceptedTotal: number
  readonly rejectedTotal: number
  /**
   * The number of calls, by command name. A subcommand has a name such as `client|kill`. Commands
   * that were never called are left out.
   */
  readonly commandsTotal: Readonly<Record<string, number>>
  readonly bytesInTotal: number
  readonly bytesOutTotal: number
  /** Connections of all protocols that were closed to free client memory. */
  readonly evictedTotal: number
  readonly idleKillsTotal: number
  readonly halfRequestKillsTotal: number
  /** Commands of cluster clients that were redirected to another member. */
  readonly redirectsTotal: number
  /** Transactions over several slots that were not isolated. See `TransactionUnit.wasSplit`. */
  readonly splitTransactionsTotal: number
  readonly protocolErrorsTotal: number
  /** Pub/Sub messages delivered to subscribers of this member. */
  readonly messagesTotal: number
}
