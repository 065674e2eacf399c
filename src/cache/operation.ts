/**
 * Operation: a request for one key, for all protocols and members. All operations have the same
 * shape, so that hot paths can reuse one object. The cache copies what it needs before `execute`
 * returns.
 *
 * An operation is atomic and creates one version. The primary checks its condition during
 * execution, so a read-modify-write such as INCR needs no lock.
 */

import { NO_BYTES } from '../lib/bytes.ts'
import { type BitsOf, type CodeOf, codes, flags, tableOf } from '../lib/codes.ts'
import type { Entry } from '../model/entry.ts'
import { CacheError, type ErrorCode } from '../model/errors.ts'
import { Item, ValueKind } from '../model/item.ts'
import type { EventCode } from '../model/key-event.ts'
import { BATCH_CAPACITY, RequestBatch } from '../model/request-batch.ts'
import { slotIn, slotOf } from '../model/slot.ts'
import { storedKey } from '../model/stored-key.ts'
import type { Timing } from '../model/timing.ts'
import type { Version } from '../model/version.ts'
import type { Requester } from './requester.ts'
import { type ResponseRoom, SMALL_RESULT_BYTES } from './response-room.ts'

export const Op = codes('Op', {
  /** Returns the entry and counts as an access for eviction. */
  Get: 1,
  /**
   * Stores `value` as `kind`, with the given expiry and condition. `Flag.WantOld` returns the
   * replaced entry. The operation's `tags` replace the tags of the entry, except with
   * `Flag.KeepTags`. All other operations keep the tags.
   */
  Set: 2,
  /** `Flag.WantOld` returns the deleted entry. Deleting a missing key changes nothing. */
  Delete: 3,
  /**
   * Changes or removes (`ExpiryMode.None`) the expiry. A past time deletes the key. `Flag.WantOld`
   * returns the entry as it was.
   */
  Expire: 4,
  /**
   * Adds the decimal integer in `value` to the stored integer, or to 0 if the key is missing. Both
   * are 64-bit integers. The sum is stored as a JSON number and returned. `ExpiryMode.None` keeps
   * the key's expiry. With `Flag.KeepOldExpiry`, a new expiry applies only if the key has none.
   */
  Increment: 5,
  /** Like `Increment`, but for floating-point numbers, with the 80-bit arithmetic of Redis. */
  IncrementFloat: 6,
  /** Appends `value`. The result is a string with the same expiry. */
  Append: 7,
  /**
   * Overwrites the value from byte `offset` on and fills a gap with zeros. The result is a string
   * with the same expiry. An empty `value` changes nothing.
   */
  SetRange: 8,
  /**
   * Moves the entry with its expiry to the key in `value`. With `Condition.IfAbsent`, the target
   * key must not exist. Fails with `KEY_NOT_FOUND` if the source key does not exist.
   */
  Rename: 9,
  /** Like `Rename`, but the source entry is kept, and a missing source is not an error. */
  Copy: 10,
  /**
   * For transactions: checks that the key does not exist (`Condition.IfAbsent`) or has not changed
   * (`Condition.IfUnchanged`). If the check fails, the next `skipCount` operations are skipped.
   */
  Require: 11,
  /** Returns `Outcome.usage`. Does not count as an access. */
  Describe: 12,
  /**
   * Reads and changes integers at bit positions of the stored value, like BITFIELD. The operation's
   * `value` lists the accesses, encoded by `encodeFieldAccesses`. The results are returned in the
   * entry of the outcome. The new value is a string with the same expiry.
   */
  BitField: 13,
  /**
   * Executes a command that reads or writes a collection. `value` is the encoded command (see
   * `collections/runner.ts`). The outcome has the numeric result in `count`, and the returned
   * strings in the value of `entry`.
   */
  ReadCollection: 14,
  WriteCollection: 15,
  /**
   * Reads the entry, and may grant a stampede lease: the right to compute the key's value. A lease
   * is granted if the entry is missing or expires within `refreshMs`, and no other client holds
   * one. The lease lasts until the operation's expiry, and the outcome has its `token`. With
   * `Condition.IfLease`, the operation releases the lease instead. The operation's value names the
   * holder. See `stampede-leases.ts`.
   */
  Lease: 16,
  /**
   * Answers the query in `value` (`model/string-query.ts`), in `count` or in the value of `entry`.
   * A missing key counts as an empty string.
   */
  ReadString: 17,
  /** Adds the hashed elements in `value` to a HyperLogLog (`model/hyperloglog.ts`). */
  HyperLogLogAdd: 18,
})
export type Op = CodeOf<typeof Op>

/** How a write changes the expiry of its key. */
export const ExpiryMode = codes('ExpiryMode', {
  None: 0,
  /** Keeps the key's expiry. A new key gets none. */
  Keep: 1,
  /** The key expires `expiryMs` from now, by the clock of the primary. */
  In: 2,
  /** The key expires at `expiryMs`, in ms since 1970. */
  At: 3,
})
export type ExpiryMode = CodeOf<typeof ExpiryMode>

/**
 * The latest allowed expiry in ms since 1970, which is in the year 6429. It is half the range of
 * the 48 bits that times have in the store and in messages.
 */
export const MAX_EXPIRY_MS = 2 ** 47

/**
 * The condition of a write. If it is not met, nothing is written, and the outcome says so without
 * an error.
 */
export const Condition = codes('Condition', {
  Always: 0,
  IfAbsent: 1,
  IfPresent: 2,
  /** The entry has exactly the version in `ms`, `counter` and `writer`. */
  IfVersion: 3,
  /** There is no entry, or it has another version. */
  UnlessVersion: 4,
  /**
   * The next four conditions are NX, XX, GT and LT of EXPIRE in Redis. A key without an expiry
   * counts as expiring infinitely late.
   */
  IfPersistent: 5,
  IfVolatile: 6,
  IfLater: 7,
  IfEarlier: 8,
  /** The key has an expiry, and the new expiry is earlier (XX together with LT). */
  IfVolatileAndEarlier: 9,
  /**
   * For REQUIRE: the key still has the version in `ms`, `counter` and `writer`, which a GET with
   * `Flag.Watch` has returned.
   */
  IfUnchanged: 10,
  /**
   * For SET and DELETE: the stored value equals the first `comparedBytes` bytes of the operation's
   * `value`. SET stores the remaining bytes of `value` as the new value.
   */
  IfEqual: 11,
  /**
   * For SET and LEASE: the client still holds the key's stampede lease. The client proves this with
   * the lease's token, in the operation's version fields (`ms`, `counter`, `writer`).
   */
  IfLease: 12,
})
export type Condition = CodeOf<typeof Condition>

/** Options of an operation. */
export const Flag = flags('Flag', {
  /** Returns the entry as it was before the write. */
  WantOld: 1,
  /**
   * For GET: returns the entry without its value. `Outcome.length` is still the size of the value.
   */
  NoValue: 2,
  /** Does not count as an access for eviction. */
  NoTouch: 4,
  /**
   * For GET with `NoValue`: a missing key gets a version too, so that WATCH can detect a change
   * (`store/missing-keys.ts`).
   */
  Watch: 8,
  /**
   * Makes a read also return collections, in their stored encoding. Without this flag, reading a
   * collection fails with `WRONG_TYPE`.
   */
  AnyType: 64,
  /**
   * Makes RENAME act like MOVE of Redis: a missing source key is not an error, but a target that
   * equals the source is an error.
   */
  MayBeMissing: 32,
  /** An INCREMENT sets its expiry only if the entry has none. */
  KeepOldExpiry: 128,
  /** A SET keeps the tags of the entry that it replaces. */
  KeepTags: 256,
  /** A DESCRIBE also returns an entry whose value is the list of the key's tags. */
  WantTags: 512,
  /** A read also returns `Outcome.changedAgoUs`. */
  WantChange: 1024,
  /** A read that is repeated with locks. The metrics have counted it already. */
  Repeated: 2048,
})
export type Flags = BitsOf<'Flag'>

/**
 * The acknowledgement modes. A write is acknowledged once the primary has it (`Local`), once one
 * replica has it too (`Replica`), or once all live replicas have it (`All`).
 */
export const AckMode = codes('AckMode', {
  Local: 0,
  Replica: 1,
  All: 2,
})
export type AckMode = CodeOf<typeof AckMode>

/** The acknowledgement modes by the names that clients and the option `ack` use. */
export const ACK_MODES: ReadonlyMap<string, AckMode> = new Map<string, AckMode>([
  ['local', AckMode.Local],
  ['replica', AckMode.Replica],
  ['all', AckMode.All],
])

/**
 * The value of `Operation.batch` for an operation that this member has already executed, and whose
 * response only waits for a replica or the disk.
 */
export const EXECUTED = -1
/** The value of `Operation.batch` before execution, if no earlier request is unanswered. */
export const NO_PREDECESSOR = 0
/**
 * The value of `Operation.batch` for a request that is neither executed nor in a batch. The next
 * request on its slot must wait for its response. This is also the result if the cache leaves
 * `NO_PREDECESSOR` unchanged.
 */
export const CANNOT_FOLLOW = 0

/** A transaction or script on one slot whose caller does not wait for earlier responses. */
export interface PipelinedUnit {
  readonly slot: number
  /** The approximate size of the request. */
  readonly bytes: number
  readonly writes: boolean
  readonly ack: AckMode
  /** Identifies the client connection, as `ResponseRoom.account` does. */
  readonly account: object
  /** Keeps the order, as `Operation.batch` does. */
  batch: number
}

/** The highest `maxStaleMs` that a read may specify: one day. */
export const MAX_STALE_MS = 86_400_000

/**
 * The safety margin of a flush, in ms. A flush takes time to reach all members, so it also deletes
 * entries that are written up to this long after it began. Once a member has applied the flush, its
 * new writes must survive, so they get versions beyond the margin. Their timestamps may be ahead of
 * the clock by this much.
 */
export const FLUSH_MARGIN_MS = 200

/**
 * A selection of keys: either the keys with a prefix of 1 to 254 bytes, or the keys that have at
 * least one of 1 to 64 tags.
 */
export type KeyGroup = Buffer | { readonly tags: readonly Buffer[] }

export type { Requester }

/**
 * The `maxResultBytes` that means no limit. It exceeds any result and is still a V8 small integer.
 */
const NO_LIMIT = 2 ** 30 - 1

/**
 * What a full store does with the first write of an atomic unit. `try` executes the write if it
 * needs no memory, `refuse` fails even then, and `admit` lets the write exceed the memory limit.
 */
export type IfFull = 'try' | 'refuse' | 'admit'

/**
 * A request for one key. The inherited version fields hold the version that `condition` compares.
 */
export class Operation extends Item {
  code: Op = Op.Get
  flags: Flags = 0
  condition: Condition = Condition.Always
  expiry: ExpiryMode = ExpiryMode.None
  expiryMs = 0
  ack: AckMode = AckMode.Local
  /** The position of the first byte that `Op.SetRange` overwrites. */
  offset = 0
  /** How many following operations of the transaction are skipped if this `Op.Require` fails. */
  skipCount = 0
  /**
   * For `Condition.IfEqual`: `value` begins with the expected old value, which has this many bytes.
   */
  comparedBytes = 0
  /**
   * For `Op.Lease`: a stampede lease is granted even for an existing entry if that entry expires
   * within this many ms.
   */
  refreshMs = 0
  /** The keyspace event that observers get for a SET. `null` means the normal `set` event. */
  event: EventCode | null = null
  /** How stale a replica may be to answer this read. With 0, only the primary answers. */
  maxStaleMs = 0
  /**
   * Keeps pipelined operations in order. If `Cache.execute` does not answer at once, it records
   * here what became of the operation: the number of the batch that forwards it, `EXECUTED` if only
   * its confirmation is outstanding, and otherwise `CANNOT_FOLLOW`. To start another operation on
   * the same slot without waiting, the caller copies this value into that operation and calls
   * `Cache.keepsOrder`.
   */
  batch: number = NO_PREDECESSOR
  /**
   * Normally 0. For a write that is resent because its response was lost: the time of the first
   * attempt, in ms since 1970. If the first attempt was executed, it created a version later than
   * this time.
   */
  firstSentMs = 0
  requester: Requester | null = null
  /** Reserves response memory for a result that is larger than `maxResultBytes`. */
  room: ResponseRoom | null = null
  /**
   * The size limit for the result. A larger result fails with `RESPONSE_TOO_LARGE`, unless `room`
   * can reserve memory for it.
   */
  maxResultBytes = NO_LIMIT
  /** Measures the phases of the client's request, for the slow log and traces. */
  timing: Timing | null = null
  /**
   * Identifies the client to observers of changes, so that it is not notified of its own writes.
   * Usually empty.
   */
  origin = ''
  /** True once `storeKeys` has added the database prefix to the keys (`model/stored-key.ts`). */
  isStored = false
  /**
   * The database of the target key of a RENAME or COPY. `null` means the database of the source
   * key.
   */
  targetDatabase: number | null = null
  /** Only the member that executes an atomic unit sets and reads this field. */
  ifFull: IfFull = 'try'

  /**
   * Whether this operation, or the caller's previous operation on the same slot, is in a batch that
   * is forwarded to another member. The field `batch` then holds the number of that batch.
   */
  get isBatched(): boolean {
    return this.batch > 0
  }

  /** Whether this is a write that is sent again because its response was lost. */
  get isResent(): boolean {
    return this.firstSentMs !== 0
  }

  /** Records that the message sent at `sentMs` got no response. Marks a SET or DELETE as resent. */
  lostSince(sentMs: number): void {
    if (this.code === Op.Set || this.code === Op.Delete) this.firstSentMs ||= sentMs
  }

  /**
   * Enables backpressure for the response: a result above `SMALL_RESULT_BYTES` must then reserve
   * memory through `room`. If `room` is `null`, the size limit for the result is left unchanged.
   */
  setRoom(room: ResponseRoom | null): void {
    this.room = room
    if (room !== null) this.maxResultBytes = SMALL_RESULT_BYTES
  }

  /**
   * Whether response memory was reserved for a large result of this operation. The method
   * `madeRoom` records such a reservation by raising `maxResultBytes`.
   */
  get hasRoom(): boolean {
    return this.maxResultBytes > SMALL_RESULT_BYTES && this.maxResultBytes < NO_LIMIT
  }

  /**
   * Records that response memory was reserved for a result of `bytes`. Allows a result of twice
   * that size, because the value may grow before the operation is retried.
   */
  madeRoom(bytes: number): void {
    this.maxResultBytes = Math.min(NO_LIMIT - 1, Math.max(SMALL_RESULT_BYTES, 2 * bytes))
  }

  /** Sets everything except the code to its default. */
  reset(code: Op): this {
    this.code = code
    this.flags = 0
    this.condition = Condition.Always
    this.expiry = ExpiryMode.None
    this.expiryMs = 0
    this.ack = AckMode.Local
    this.kind = ValueKind.String
    this.offset = 0
    this.skipCount = 0
    this.comparedBytes = 0
    this.refreshMs = 0
    this.event = null
    this.maxStaleMs = 0
    this.batch = NO_PREDECESSOR
    this.firstSentMs = 0
    this.requester = null
    this.room = null
    this.maxResultBytes = NO_LIMIT
    this.timing = null
    this.origin = ''
    this.isStored = false
    this.targetDatabase = null
    this.ifFull = 'try'
    this.tagsLength = 0
    return this.setKey(NO_BYTES).setValue(NO_BYTES).setVersion(0, 0, '')
  }

  /** Returns the slot of the key. `database` is the database in which the operation is executed. */
  slotIn(database: number): number {
    const { key, keyStart, keyEnd } = this
    return this.isStored ? slotOf(key, keyStart, keyEnd) : slotIn(database, key, keyStart, keyEnd)
  }

  /** The slot of the second key, for RENAME and COPY. */
  secondSlotIn(database: number): number {
    const { value, valueStart, valueEnd } = this
    if (this.isStored) return slotOf(value, valueStart, valueEnd)
    return slotIn(this.targetDatabase ?? database, value, valueStart, valueEnd)
  }

  /** Adds the prefix of `database` to the keys, unless they have been converted already. */
  storeKeys(database: number): void {
    if (this.isStored) return
    this.setKey(storedKey(database, this.keyBytes()))
    if (ROWS[this.code]?.twoKeys) this.setValue(storedKey(this.targetDatabase ?? database, this.valueBytes()))
    this.isStored = true
  }

  setExpiry(expiry: ExpiryMode, expiryMs: number = 0): this {
    this.expiry = expiry
    this.expiryMs = expiryMs
    return this
  }

  /** Returns a deep copy. The copy's value is stored at the start of the buffer `value`. */
  copy(value: Buffer = Buffer.allocUnsafe(this.valueEnd - this.valueStart)): Operation {
    const copy = new Operation()
      .reset(this.code)
      .setExpiry(this.expiry, this.expiryMs)
      .setVersion(this.ms, this.counter, this.writer)
    copy.flags = this.flags
    copy.condition = this.condition
    copy.ack = this.ack
    copy.kind = this.kind
    copy.offset = this.offset
    copy.skipCount = this.skipCount
    copy.comparedBytes = this.comparedBytes
    copy.refreshMs = this.refreshMs
    copy.event = this.event
    copy.maxStaleMs = this.maxStaleMs
    copy.firstSentMs = this.firstSentMs
    copy.requester = this.requester
    copy.room = this.room
    copy.maxResultBytes = this.maxResultBytes
    copy.timing = this.timing
    copy.origin = this.origin
    copy.isStored = this.isStored
    copy.targetDatabase = this.targetDatabase
    const length = this.value.copy(value, 0, this.valueStart, this.valueEnd)
    return copy.setKey(Buffer.from(this.keyBytes())).setValue(value, 0, length).copyTags(this)
  }
}

/** The memory and the access statistics of an entry, as `Op.Describe` returns them. */
export interface Usage {
  readonly memoryBytes: number
  /** Time since the last access. */
  readonly idleMs: number
  /**
   * How often the entry was accessed after its insertion, from 0 to 3. `null` if the eviction
   * policy does not count accesses.
   */
  readonly frequency: number | null
}

/**
 * The result of an operation. Reused: valid until the callback returns or calls the cache again.
 */
export interface Outcome {
  /** `null` on success. After an error, nothing was changed. */
  readonly error: ErrorCode | null
  /** Whether the key had a live entry before. */
  readonly existed: boolean
  /**
   * Whether the key or its stampede lease was written. False if the condition was not met or
   * nothing changed.
   */
  readonly written: boolean
  /** The requested entry, or `null`. Valid until the callback returns. */
  readonly entry: Entry | null
  /**
   * The size of the key's value after the operation in bytes, or 0 if the key has no value. After
   * the error `RESPONSE_TOO_LARGE`, this field holds the size of the refused result instead.
   */
  readonly length: number
  /** The numeric result of a collection command or a string query, such as that of LLEN. */
  readonly count: number
  /** Whether the condition of an `Op.Require` holds. */
  readonly requirementMet: boolean
  /**
   * For DESCRIBE: the memory and access statistics of the entry. `null` if the key does not exist.
   */
  readonly usage: Usage | null
  /** The token of the stampede lease, if an `Op.Lease` has obtained one. Otherwise `null`. */
  readonly token: Version | null
  /**
   * With `Flag.WantChange`: how long ago the key's slot last changed, in µs
   * (`locks/read-check.ts`). 0 if that was not recently.
   */
  readonly changedAgoUs: number
  /** Set only in a cross-slot transaction: the time used to check expiry, in ms since 1970. */
  readonly nowMs?: number
  /**
   * The version of the key after the operation, even if the key was deleted. `ms` is 0 if the
   * version is unknown. A GET that misses sets the version only if it has `Flag.NoValue` or
   * `Flag.NoTouch`.
   */
  readonly ms: number
  readonly counter: number
  readonly writer: string
}

/** A mutable outcome, which hot paths reuse. */
export class Result implements Outcome {
  error: ErrorCode | null = null
  existed = false
  written = false
  entry: Entry | null = null
  length = 0
  count = 0
  requirementMet = false
  usage: Usage | null = null
  token: Version | null = null
  changedAgoUs = 0
  ms = 0
  counter = 0
  writer = ''

  clear(): this {
    this.error = null
    this.existed = false
    this.written = false
    this.entry = null
    this.length = 0
    this.count = 0
    this.requirementMet = false
    this.usage = null
    this.token = null
    this.changedAgoUs = 0
    this.ms = 0
    this.counter = 0
    this.writer = ''
    return this
  }

  versionOf({ ms, counter, writer }: Version): this {
    this.ms = ms
    this.counter = counter
    this.writer = writer
    return this
  }
}

/** Receives the outcome of operation `index` of a list. */
export type OnOutcome = (index: number, outcome: Outcome) => void

/**
 * A special value in `OperationBatch.valueStart`. It means that the request at this index is not a
 * plain GET or SET, and has a full `Operation`.
 */
export const IS_OPERATION = -2

/**
 * A batch of consecutive requests from one client, each for a single key. A plain GET or SET is
 * stored only as offsets into the buffer, which is fastest. Any other request also has an
 * `Operation`.
 */
export class OperationBatch extends RequestBatch {
  /** The operations by request index. Valid only where `valueStart` is `IS_OPERATION`. */
  readonly operations: Operation[] = Array.from({ length: BATCH_CAPACITY }, () => new Operation())
  /** If true, the plain GETs of this batch also return collections, as with `Flag.AnyType`. */
  anyType = false
  /** If true, all requests are plain SETs and form one atomic unit: all are executed, or none. */
  isUnit = false
  /** If true, the batch stops at its first write, which must wait for a replica. */
  readsOnly = false
  /** How stale a replica may be to answer the reads of this batch, in ms. */
  maxStaleMs = 0
}

/** Returns a deep copy of an outcome, which stays valid after the callback has returned. */
export function copyOutcome(outcome: Outcome): Outcome {
  const { error, existed, written, entry, length, count, requirementMet, usage, token, ms, counter, writer } = outcome
  return {
    error,
    existed,
    written,
    entry: entry === null ? null : entry.copy(),
    length,
    count,
    requirementMet,
    usage,
    token,
    changedAgoUs: outcome.changedAgoUs,
    ms,
    counter,
    writer,
  }
}

/** Properties of one kind of operation. */
export interface OperationRow {
  readonly name: string
  readonly writes: boolean
  /**
   * True if the operation may be repeated after its response was lost, because its result does not
   * depend on the key's previous value.
   */
  readonly repeatable: boolean
  /** The `value` of the operation is a second key, as in RENAME and COPY. */
  readonly twoKeys: boolean
  /** The operation fails with `WRONG_TYPE` if the key holds a collection. */
  readonly needsString: boolean
  /** The operation may store a new value, which needs memory. */
  readonly stores: boolean
  /** The outcome may contain a value or items even without `Flag.WantOld`. */
  readonly returnsValue: boolean
}

const ROWS = tableOf(Op, {
  Get: row('get', { writes: false, repeatable: true, returnsValue: true }),
  Set: row('set', { repeatable: true, stores: true }),
  Delete: row('delete', { repeatable: true }),
  Expire: row('expire', {}),
  Increment: row('increment', { needsString: true, stores: true }),
  IncrementFloat: row('increment-float', { needsString: true, stores: true }),
  Append: row('append', { needsString: true, stores: true }),
  SetRange: row('set-range', { needsString: true, stores: true }),
  Rename: row('rename', { twoKeys: true }),
  Copy: row('copy', { twoKeys: true, stores: true }),
  Require: row('require', { writes: false, repeatable: true }),
  Describe: row('describe', { writes: false, repeatable: true }),
  BitField: row('bit-field', { needsString: true, stores: true, returnsValue: true }),
  ReadString: row('read-string', { writes: false, repeatable: true, needsString: true, returnsValue: true }),
  HyperLogLogAdd: row('hyperloglog-add', { needsString: true, stores: true }),
  ReadCollection: row('read-collection', { writes: false, repeatable: true, returnsValue: true }),
  WriteCollection: row('write-collection', { stores: true, returnsValue: true }),
  // A lease request is safe to resend. If the first attempt was granted the lease and its response
  // was lost, a request with a holder gets the same lease. Otherwise that lease expires unused.
  Lease: row('lease', { repeatable: true, returnsValue: true }),
})

/** Returns the properties of an operation code, or `undefined` for an unknown code. */
export function operationRow(code: Op): OperationRow | undefined {
  return ROWS[code]
}

/**
 * Whether a second execution leaves the same result: reads, plain SETs and DELETEs. Conditional
 * writes, and writes that return the old entry, are not idempotent. A repeated DELETE may find
 * nothing, which its caller must handle.
 */
export function isIdempotent(operation: Operation): boolean {
  const known = ROWS[operation.code]
  if (known === undefined || !known.writes) return true
  if (operation.expiry === ExpiryMode.Keep) return false
  return known.repeatable && operation.condition === Condition.Always && (operation.flags & Flag.WantOld) === 0
}

/** Whether the size of the operation's result depends on what is stored. */
export function returnsValue({ code, flags }: Operation): boolean {
  return (flags & Flag.WantOld) !== 0 || (ROWS[code]?.returnsValue === true && (flags & Flag.NoValue) === 0)
}

/**
 * Returns the client that sent a transaction. The whole list is searched, because the `Op.Require`
 * operations at its start have no requester.
 */
export function requesterOf(operations: readonly Operation[]): Requester | null {
  return operations.find(({ requester }) => requester !== null)?.requester ?? null
}

/**
 * Returns the acknowledgement mode of a transaction: the strongest mode that any of its writes
 * requests.
 */
export function strongestAck(list: readonly Operation[]): AckMode {
  return list.reduce<AckMode>(
    (most, { code, ack }) => (operationRow(code)?.writes && ack > most ? ack : most),
    AckMode.Local,
  )
}

function row(name: string, properties: Partial<OperationRow>): OperationRow {
  const defaults = {
    writes: true,
    repeatable: false,
    twoKeys: false,
    needsString: false,
    stores: false,
    returnsValue: false,
  }
  return { name, ...defaults, ...properties }
}

/**
 * Validates a forwarded operation: its code must be known, and its keys must be in the slot that
 * the sender named. A write to a wrong slot would be lost.
 */
export function errorOfForwarded(operation: Operation, slot: number): CacheError | null {
  const { code, key, keyStart, keyEnd, value, valueStart, valueEnd } = operation
  const known = ROWS[code]
  if (known === undefined) return new CacheError('INTERNAL', `operation ${code} is not known here`)
  const isInSlot =
    slotOf(key, keyStart, keyEnd) === slot && (!known.twoKeys || slotOf(value, valueStart, valueEnd) === slot)
  return isInSlot ? null : new CacheError('CROSS_SLOT', `an operation on another slot than ${slot}`)
}

/**
 * Returns the key of an operation, and for RENAME and COPY also the target key, without copying
 * them.
 */
export function keysOf({ code, key, keyStart, keyEnd, value, valueStart, valueEnd }: Operation): Buffer[] {
  const first = key.subarray(keyStart, keyEnd)
  return operationRow(code)?.twoKeys === true ? [first, value.subarray(valueStart, valueEnd)] : [first]
}
