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
   * Returns the slots that the receiver accepted in a transfer. It will not accept others later.
   */
  TransferStatus: 5,
  /** Returns which copies of the caller may be deleted. */
  MayDeleteCopy: 7,
  /** Notification: terms that are higher than those the receiver acts on. */
  Terms: 8,
  /** Rules for tags that the receiver may have missed. */
  TagRules: 13,
  /** Returns which slots the receiver confirms to their primary, and the voters that it knows. */
  ConfirmSlots: 17,
  /** Keys that the sender has written in a history that has lost. See `conflicts/conflicts.ts`. */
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
  Try: 43,
  ForceFailover: 44,

  // Observability. The bodies are JSON.

  /** Returns the figures, events and copies of the receiver. */
  Monitor: 45,
  /** Returns the `MemberTop` of the receiver. */
  Top: 46,

  // Between the RESP servers, see `Cluster.ask`. Each layout is next to its handler.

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
  /** Begins or ends the time in which the subscribers of a stopping member connect again. */
  HoldMessages: 55,
  /** Returns the number of all subscriptions. */
  Subscriptions: 56,
  /** Returns the member and the user of a connection. */
  FindClient: 61,
  /** Invalidations of CLIENT TRACKING for connections of the receiver. */
  Invalidations: 62,

  // Node.

  /** Returns whether the receiver suspects a process, or takes it for dead. */
  IsMissing: 58,

  // Transport.

  /** The receiver forwards the contained call to a third member. */
  Relay: 60,
} as const
export type CallKind = (typeof CallKind)[keyof typeof CallKind]
