/**
 * Call kinds: the number of every call and notification between members. The number is one byte on
 * the wire and selects the handler of the receiver. Members of two releases run together during an
 * update, so a released number is never reused.
 */
export const CallKind = {
  // Calls for replication. Most of their bodies are defined in `replication/core/messages.ts`.

  /** Notification: the routing table of the sender. */
  RoutingTable: 1,
  /** Returns the routing table of the receiver. */
  RoutingTableRequest: 2,
  /**
   * Asks about some slots. For each, the receiver returns the term that it knows, the state of its
   * copy of the slot, and the replication position of that copy.
   */
  SlotStatus: 3,
  /** Starts a slot transfer: asks the receiver to become the primary of some slots. */
  TransferOffer: 4,
  /**
   * Asks the receiver which slots of a slot transfer it has accepted. After this call, the receiver
   * accepts no further slots of that transfer.
   */
  TransferStatus: 5,
  /**
   * The caller lists slots of which it stores a copy. The receiver returns those whose copy the
   * caller may delete.
   */
  MayDeleteCopy: 7,
  /**
   * Notification: sends newer terms of some slots, which the receiver adopts in place of its
   * outdated ones.
   */
  Terms: 8,
  /** Sends invalidation rules for tags that the receiver may have missed. */
  TagRules: 13,
  /**
   * Asks the receiver to confirm that the caller is the primary of some slots. The response has the
   * confirmed slots, and the receiver's list of the members that may vote.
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

  // Other calls of the cache. `cache/remote/call-table.ts` describes each of them and the format of
  // its messages.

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

  // Calls for monitoring. Their bodies are JSON.

  /** Returns the receiver's statistics, recent events and the state of its copies. */
  Monitor: 45,
  /** Returns the receiver's hot keys and memory statistics, as a `MemberTop`. */
  Top: 46,

  // Calls between the RESP servers of different members, made with `Cluster.ask`. The message
  // format of each call is defined next to its handler.

  /** Returns the number of subscribers of channels. */
  Subscribers: 50,
  /** Returns the channels or patterns with subscribers. */
  SubscribedNames: 51,
  /** Exchanges the setting `notify-keyspace-events`. */
  KeyspaceEvents: 52,
  /** Returns the Lua scripts that the receiver has loaded and the caller lacks. */
  LoadedScripts: 53,
  /**
   * Asks the receiver for its part of the result of a command that concerns all members, such as
   * CLIENT LIST.
   */
  CommandPart: 54,
  /**
   * Tells the receiver to start or stop buffering published messages. They are buffered while the
   * subscribers of a member that is shutting down reconnect elsewhere.
   */
  HoldMessages: 55,
  /** Returns the number of all subscriptions. */
  Subscriptions: 56,
  /** Looks for a client connection, and returns the member that it is connected to and its user. */
  FindClient: 61,
  /**
   * Delivers CLIENT TRACKING invalidation messages for clients that are connected to the receiver.
   */
  Invalidations: 62,

  // Calls that the code in `node/` handles.

  /** Returns whether the receiver has a given member in the state `suspect`, `dead` or `left`. */
  IsMissing: 58,

  // Calls that the code in `transport/` handles.

  /** The receiver forwards the contained call to a third member. */
  Relay: 60,
} as const
export type CallKind = (typeof CallKind)[keyof typeof CallKind]
