/**
 * The cache as the protocol servers use it. It executes operations on keys, wherever their slots
 * are.
 *
 * Results come by callback: during the call if this member serves the slot, later if the request
 * was forwarded or had to wait. Hot paths therefore create no promises. Each callback is called
 * exactly once, at the latest after `forwardTimeoutMs` and the time on the network, with an error
 * from `model/errors.ts` if necessary. A wait for room (`response-room.ts`) has no time limit. An
 * `Outcome` and its entry are valid until the callback returns or calls the cache again.
 *
 * The limits for keys and values are checked here, so they are equal for all protocols. A rejected
 * request has changed nothing.
 *
 * Order: two operations on the same slot are executed in order if the second one is started after
 * the first was answered. If the first is unanswered, the second may be executed before it, unless
 * `keepsOrder` returned true.
 */
import type { Bytes } from '../lib/bytes.ts'
import type { Entry, ValueKind } from '../model/entry.ts'
import type { CacheError, Done } from '../model/errors.ts'
import type { ChangeListener } from '../model/key-event.ts'
import type { Timing } from '../model/timing.ts'
import type { Limits } from './context.ts'
import type { BatchResponses } from './execute/batch-runner.ts'
import type { AckMode, KeyGroup, OnOutcome, Operation, OperationBatch, Outcome, Requester } from './operation.ts'
import type { Call } from './remote/member-calls.ts'
import type { ResponseRoom } from './response-room.ts'
import type { Topology } from './topology/topology.ts'

export type { Limits } from './context.ts'
export type { KeyGroup } from './operation.ts'
export type { Call as MemberCall } from './remote/member-calls.ts'
export type {
  ClusterMember,
  ClusterReport,
  ClusterSnapshot,
  MemberReport,
  Removal,
  SlotRange,
  Topology,
} from './topology/topology.ts'

export interface SetRequest {
  readonly key: Buffer
  readonly value: Buffer
  readonly kind: ValueKind
  /** Time to live in ms. `null` for none. */
  readonly ttlMs: number | null
  /** The result of `tagList`. Default: no tags. */
  readonly tags?: Buffer
  /** Default: `AckMode.Local`. */
  readonly ack?: AckMode
  readonly requester?: Requester | null
}

/** Executes an operation of an atomic request. */
export type Execute = (operation: Operation) => Outcome

/** Executes an encoded atomic request in a database, like `AtomicRequest.run`. Must not throw. */
export type AtomicHandler = (
  request: Buffer,
  keys: readonly Buffer[],
  execute: Execute,
  database: number,
) => Buffer | Promise<Buffer>

export interface AtomicRequest {
  /** The keys that `run` may use. At most 10,000. */
  readonly keys: readonly Buffer[]
  /** Further keys, of any database (see `model/stored-key.ts`). */
  readonly storedKeys?: readonly Buffer[]
  /** The operations may need more memory than they free, so an overdrawn store refuses writes. */
  readonly stores: boolean
  /** When the writes count as acknowledged. */
  readonly ack: AckMode
  readonly requester: Requester | null
  /** The request begins when this has room for results of an unknown size. */
  readonly room?: ResponseRoom | null
  readonly timing?: Timing
  /** The `Operation.origin` of all operations. */
  readonly origin: string
  /**
   * Executes operations synchronously with `execute`, which throws a `CacheError` for an operation
   * over a limit. What was written before an exception stays. With keys of several slots, `run` may
   * be called several times, also with guessed outcomes. Only the last call counts, so `run` must
   * have no other effects.
   *
   * With keys of one slot, `run` may return a promise, which must not reject. The slot is then
   * locked and `execute` stays valid until it resolves. Replicas get the later writes one by one.
   */
  readonly run: (execute: Execute) => Promise<void> | void
  /**
   * If all keys are in one slot of another member, its `AtomicHandler` gets the encoded request
   * instead of a call of `run`, and `onResult` gets what the handler returns.
   */
  readonly encode: () => Buffer
  readonly onResult: (result: Buffer) => void
  /** After an error, nothing was written, except for `OUTCOME_UNKNOWN` and `NOT_CONFIRMED`. */
  readonly done: (error: CacheError | null) => void
}

export interface SetManyResult {
  readonly set: number
  /**
   * Keys that were not written, or not acknowledged as requested, in the order of the request, and
   * the first reason. Empty on success.
   */
  readonly failed: readonly Buffer[]
  /** Those of `failed` that were written but not acknowledged in time. */
  readonly unconfirmed: readonly Buffer[]
  readonly error: CacheError | null
}

export interface ScanQuery {
  readonly prefix: Bytes
  readonly suffix: Bytes
  /** Only keys above this one in byte order. */
  readonly after: Bytes | null
  /** False: returns keys with empty values. */
  readonly values: boolean
}

export interface ScanPage {
  /** In ascending order, above those of earlier pages. The receiver owns the entries. */
  readonly entries: readonly Entry[]
  /** True for the last page. */
  readonly done: boolean
}

/**
 * A scan over all keys of the cluster in byte order. Every key that exists during the whole scan is
 * returned exactly once, also while slots move.
 */
export interface Scan {
  /** Returns the next page. Must not be called again before `done`. */
  next(done: Done<ScanPage>): void
  /** Ends the scan. A running `next` is not answered. */
  close(): void
}

/** A page of a cursor scan. */
export interface SlotPage {
  /** Without values, except for an export. The receiver owns the entries. */
  readonly entries: readonly Entry[]
  /** The cursor of the next page. 0 at the end. */
  readonly cursor: number
}

export interface FlushResult {
  /** Members that did not answer. Their entries may return. */
  readonly unreached: readonly string[]
}

/**
 * Called for every message that is published on any member. The bytes are valid during the call.
 * Returns the number of receivers.
 */
export type Subscriber = (channel: Buffer, message: Buffer) => number

/** Both numbers include expired keys that were not removed yet. */
export interface DatabaseSize {
  readonly keys: number
  /** Keys with an expiry. */
  readonly expiring: number
}

/** Services of the cluster that belong to no database. */
export interface Cluster {
  /** With `persistSync: always`, waits until the writes on this member are on its disk. */
  sync(done: (error: CacheError | null) => void): void
  /**
   * True if this member is the only one. Then all calls of a `Cache` except `scan`, writes of
   * large values and requests that wait for room call back immediately.
   */
  readonly alone: boolean

  /** The names of the other live members, including those that are stopping. */
  readonly others: readonly string[]

  /** When this turn of the event loop began, in ms of a monotonic clock. For `confirm`. */
  readonly cachedNowMs: number

  /**
   * Delivers a message to the subscribers on all members, at most once, and returns their number.
   * `PARTLY_PUBLISHED` if a member has neither confirmed the message nor left within
   * `forwardTimeoutMs`. The text of the error says how many received it.
   */
  publish(channel: Buffer, message: Buffer, done: Done<number>): void

  /**
   * Asks other members, and returns their responses in no order. A question may arrive twice. A
   * member that leaves or dies meanwhile has no response. `TRY_AGAIN` if another one has not
   * responded within `forwardTimeoutMs`. Without members, `done` is called immediately.
   */
  ask<Q, R>(members: readonly string[], call: Call<Q, R>, question: Q, done: Done<readonly R[]>): void

  /** Sets the function that responds to `ask` of other members. It must not throw. */
  answer<Q, R>(call: Call<Q, R>, handler: (question: Q, respond: (response: R) => void) => void): void

  /** The size of each database. Every key of the cluster counts once. */
  sizes(done: Done<readonly DatabaseSize[]>): void

  /** The same for the slots that this member is primary of. O(slots). */
  sizesHere(): readonly DatabaseSize[]

  /** Receives the messages of all members. Returns a function that ends the subscription. */
  subscribe(subscriber: Subscriber): () => void

  /**
   * Reports the changes of all keys of all databases and members to `listener`, until the returned
   * function is called. `ready` is called when the reports begin: during this call if this member
   * hears of all changes already, else within a second. What is read after `ready` is followed by a
   * report if it changes, or by a reset, within little more than a second.
   *
   * A report can overtake the outcome of a read that another member executes. So a listener that
   * keeps values must discard those whose key was reported while they were being read.
   */
  observe(listener: ChangeListener, ready: () => void): () => void

  /**
   * Waits until `wanted` replicas have everything that was written to these slots since `sinceMs`,
   * or until `timeoutMs` have passed. Returns the smallest number of replicas among the slots.
   * `sinceMs` is the value of `cachedNowMs` at the first of the writes. A slot that had a failover since
   * then may have lost the write and counts as 0.
   */
  confirm(
    slots: Iterable<number>,
    sinceMs: number,
    wanted: number,
    timeoutMs: number,
    done: (replicas: number) => void,
  ): void
}

/** All keys of a database that is not sharded, at its primary. */
export interface LocalKeys {
  /** Including expired keys that were not removed yet. O(1). */
  readonly size: number

  /** Whether this member may still execute operations. An atomic request asks after each pause. */
  readonly isOwned: boolean

  /** `null` without keys, and perhaps if nearly all have expired. */
  randomKey(): Buffer | null

  /**
   * Visits the keys with a prefix in any order, until `visit` returns false. The entry is valid
   * during the call. O(keys with the prefix), or O(keys) until the search index is complete.
   */
  visit(prefix: Buffer, visit: (entry: Entry) => boolean): void

  /** Deletes all keys here, and soon in the other copies. Throws `CacheError`. */
  flush(): void
}

/** One database of the cache. */
export interface Cache {
  /** Its number, from 0 to 15. */
  readonly database: number

  /** Only for an atomic request whose keys are all in databases that are not sharded. */
  readonly local: LocalKeys

  readonly limits: Limits

  /**
   * The `Operation.maxStaleMs` for reads of clients that name no limit. Protocol servers apply it,
   * because only they know which reads prepare a write.
   */
  readonly maxStaleMs: number
  /** The `Operation.ack` for writes of clients that name none. Protocol servers apply it. */
  readonly ack: AckMode

  /** The members and the slots that they serve. */
  readonly topology: Topology

  /** Shared by all databases. */
  readonly cluster: Cluster

  /** Whether this member has memory for a further small value, or may evict others. */
  readonly hasRoom: boolean

  /** Milliseconds since 1970 by the clock that decides about expiry. */
  readonly nowMs: number

  /** How far the times of versions and removals are ahead of `nowMs`. Usually 0. */
  readonly stampLeadMs: number

  /** The `error` of an outcome becomes the error of `done`. */
  execute(operation: Operation, done: Done<Outcome>): void

  /**
   * Whether `execute` would now execute the operation after all unanswered ones of the same caller
   * on the same slot. The operation must have the `batch` of the latest of them. If false, the
   * caller must wait for the responses.
   */
  keepsOrder(operation: Operation): boolean

  /**
   * Executes requests in order until one cannot be answered at once without an error. Returns the
   * number of executed requests. The keys and values of plain reads and writes must be within the
   * limits. `each` gets the outcomes of operations.
   */
  executeBatch(batch: OperationBatch, responses: BatchResponses, each: OnOutcome): number

  /**
   * Executes operations in order and without interruption, on keys of any slots. An operation that
   * fails (see `Outcome.error`) does not stop the others. `Op.Require` skips operations that
   * depend on it. `each` is called in order for every operation that was not skipped, before
   * `done`. After an error, nothing was executed, except for `OUTCOME_UNKNOWN` and `NOT_CONFIRMED`.
   * The strongest requested acknowledgement applies to all. If an operation may return a value, the
   * transaction begins when the `room` of that operation has room for results of an unknown size.
   *
   * Keys of one slot cost one message to its primary. Keys of several slots are locked first (see
   * `locks/cross-slot.ts`).
   */
  transact(operations: readonly Operation[], each: OnOutcome, done: (error: CacheError | null) => void): void

  /** Executes a function of several operations without interruption, on keys of any slots. */
  atomically(request: AtomicRequest): void

  /** Sets the function that executes the atomic requests of other members. */
  handleAtomic(handler: AtomicHandler): void

  /** Checks all requests before it writes any. Each key is then written independently. */
  setMany(requests: readonly SetRequest[], done: Done<SetManyResult>, timing?: Timing | null): void

  scan(query: ScanQuery): Scan

  /**
   * Returns a page of about `count` keys (1 to 100,000) in the order of slots. `cursor` is 0 or the
   * result of an earlier page from any member. Keys that exist from the first to the last page are
   * returned exactly once, also while slots move. Cursors are integers below 2^48.
   */
  scanSlots(cursor: number, count: number, done: Done<SlotPage>): void

  /**
   * Returns a page of the entries of all databases, with values and stored keys (see
   * `model/stored-key.ts`), in the order of slots. Cursors are as for `scanSlots`. The entries of
   * one slot are those of one moment, up to 10,000 entries and 8 MiB. Larger slots have several
   * pages.
   */
  exportSlots(cursor: number, done: Done<SlotPage>): void

  /** The number of keys, including expired ones that were not removed yet. */
  size(done: Done<number>): void

  /** A random key, or `null` if there is none. */
  randomKey(done: Done<Buffer | null>): void

  /** Another database of the same cache, from 0 to 15. */
  select(database: number): Cache

  /** Deletes all keys of all databases. See `flush`. */
  flushAll(done: Done<FlushResult>): void

  /** Deletes all keys that were written before. After an error, nothing was deleted. */
  flush(done: Done<FlushResult>): void

  /**
   * Makes all keys of a group invisible that were written before, and removes them soon. After an
   * error, nothing was invalidated.
   */
  invalidate(group: KeyGroup, done: Done<FlushResult>): void

  /** The number of keys of a group. Reads all keys with the prefix, and for tags all keys. */
  count(group: KeyGroup, done: Done<number>): void
}
