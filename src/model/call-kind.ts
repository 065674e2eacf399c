/**
 * Call kinds: the number of every call and notification between members. The number is one byte on
 * the wire and selects the handler of the receiver. Members of two releases run together during an
 * update, so a released number is never reused.
 */
export const CallKind = {
  // Replication. Most bodies are in `replication/core/messages.ts`.

  /** Notification: the routing table of the sender. */
  RoutingTable: 1,
  /** Returns the routing table of the receiver. */
  RoutingTableRequest: 2,
  /** Returns the term, copy and position of the receiver for the given slots. */
  SlotStatus: 3,
  /** Offers slots to the receiver. */
  TransferOffer: 4,
  /**
   * Returns the slots that the receiver has accepted in a transfer. After this call, the receiver
   * accepts no further slots of that transfer.
   */
  TransferStatus: 5,
  /** Returns which copies of the caller may be deleted. */
  MayDeleteCopy: 7,
  /** Notification: tells the receiver of terms that are higher than the ones it uses. */
  Terms: 8,
  /** Sends invalidation rules for tags that the receiver may have missed. */
  TagRules: 13,
  /**
   * Asks the receiver to confirm the caller as the primary of slots. Returns the confirmed slots
   * and the voters that the receiver knows.
   */
  ConfirmSlots: 17,
  /**
   * Reports the keys that the sender wrote as a deposed primary, so that the new primary can
   * resolve the conflicts. See `conflicts/conflicts.ts`.
   */
  ConflictingKeys: 18,

  // Requests that are forwarded to the primary of their slot, by `cache/remote/`.

  /** Executes one operation. */
  Operation: 20,
  /** Executes a transaction. */
  Transaction: 22,
  /** Executes several operations, independently and in order. */
  Batch: 31,
  /** Executes an atomic request, such as a script. */
  Function: 34,

  // Other calls of the cache. `cache/remote/call-table.ts` describes each, with its layouts.

  Scan: 21,
  CursorScan: 23,
  Size: 24,
  RandomKey: 25,
  Clock: 26,
  Flush: 27,
  Publish: 28,
  Wait: 29,
  Invalidate: 30,
  Lock: 32,
  Unlock: 33,
  Export: 35,
  Count: 36,
  InvalidateTags: 39,
  MemberStats: 40,
  Decommission: 41,
  Removal: 42,
  Speculate: 43,
  ForceFailover: 44,

  // Observability. The bodies are JSON.

  /** Returns the receiver's statistics, recent events and the state of its copies. */
  Monitor: 45,
  /** Returns the receiver's hot keys and memory statistics, as a `MemberTop`. */
  Top: 46,

  // Calls between the RESP servers, made with `Cluster.ask`. Each layout is next to its handler.

  /** Returns the number of subscribers of channels. */
  Subscribers: 50,
  /** Returns the channels or patterns with subscribers. */
  SubscribedNames: 51,
  /** Exchanges the setting `notify-keyspace-events`. */
  KeyspaceEvents: 52,
  /** Returns the loaded scripts that the caller lacks. */
  LoadedScripts: 53,
  /** Executes the receiver's part of a command such as CLIENT LIST. */
  CommandPart: 54,
  /**
   * Begins or ends holding back published messages while the subscribers of a stopping member
   * reconnect.
   */
  HoldMessages: 55,
  /** Returns the number of all subscriptions. */
  Subscriptions: 56,
  /** Returns the member and the user of a connection. */
  FindClient: 61,
  /** Invalidations of CLIENT TRACKING for connections of the receiver. */
  Invalidations: 62,

  // Calls of `node/`.

  /** Returns whether the receiver considers a given member suspect or dead. */
  IsMissing: 58,

  // Calls of `transport/`.

  /** The receiver forwards the contained call to a third member. */
  Relay: 60,
} as const
export type CallKind = (typeof CallKind)[keyof typeof CallKind]
