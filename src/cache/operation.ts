/**
 * Operation: a request for one key, for all protocols and members. All operations have the same
 * shape, so that hot paths can reuse one object. The cache copies what it needs before `execute`
 * returns.
 *
 * An operation is atomic and creates one version. Conditions are checked where and when it is
 * executed.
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
import { type ResponseRoom, SMALL_RESULT_BYTES } from './response-room.ts'

export const Op = codes('Op', {
  /** Returns the entry and counts as an access for eviction. */
  Get: 1,
  /**
   * Stores `value` as `kind`, with the given expiry and condition. `Flag.WantOld` returns the
   * replaced entry. `tags` replace those of the entry, except with `Flag.KeepTags`. All other
   * operations keep them.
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
   * Adds the decimal integer in `value` to the stored one (default 0), both with 64 bits. The
   * result is a JSON number, and is returned. `ExpiryMode.None` keeps the expiry. With
   * `Flag.KeepOldExpiry`, a new expiry applies only if there is none.
   */
  Increment: 5,
  /** Adds a fraction as `Increment` adds an integer, with the 80-bit arithmetic of Redis. */
  IncrementFloat: 6,
  /** Appends `value`. The result is a string with the same expiry. */
  Append: 7,
  /**
   * Overwrites the value from byte `offset` on and fills a gap with zeros. The result is a string
   * with the same expiry. An empty `value` changes nothing.
   */
  SetRange: 8,
  /**
   * Moves the entry with its expiry to the key in `value`. `Condition.IfAbsent` requires that this
   * key is free. `KEY_NOT_FOUND` if there is no entry.
   */
  Rename: 9,
  /** Like RENAME, but the entry stays, and a missing entry is no error. */
  Copy: 10,
  /**
   * For transactions: requires that the key is free (`Condition.IfAbsent`) or has not changed
   * (`Condition.IfUnchanged`). Otherwise the next `skipCount` operations are skipped.
   */
  Require: 11,
  /** Returns `Outcome.usage`. Does not count as an access. */
  Describe: 12,
  /**
   * Reads and changes integers at bit positions of the value. `value` is a list of
   * `encodeFieldAccesses`, and the entry of the outcome has the results. The new value is a string
   * with the same expiry.
   */
  BitField: 13,
  /**
   * Executes a command that reads or writes a collection: `value` is the command (see
   * `collections/runner.ts`). The outcome has its number in `count` and its strings in the value of
   * `entry`.
   */
  ReadCollection: 14,
  WriteCollection: 15,
  /**
   * Returns the entry. If it is missing or expires within `refreshMs`, and nobody has the lease of
   * the key, grants the lease until the given expiry and returns its `token`. With
   * `Condition.IfLease`, ends the lease instead.
   */
  Lease: 16,
})
export type Op = CodeOf<typeof Op>

/** What happens to the expiry. */
export const ExpiryMode = codes('ExpiryMode', {
  None: 0,
  /** Keeps the expiry. None for a new key. */
  Keep: 1,
  /** `expiryMs` from now, by the clock of the primary. */
  In: 2,
  /** At `expiryMs`, in ms since 1970. */
  At: 3,
})
export type ExpiryMode = CodeOf<typeof ExpiryMode>

/**
 * The latest expiry in ms since 1970. Times have 48 bits in the store and in messages, and half of
 * that is the year 6429.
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
   * For EXPIRE: there is no expiry; there is one; the new one is later; the new one is earlier. No
   * expiry counts as infinitely late.
   */
  IfPersistent: 5,
  IfVolatile: 6,
  IfLater: 7,
  IfEarlier: 8,
  /** There is an expiry, and the new one is earlier. */
  IfVolatileAndEarlier: 9,
  /**
   * For REQUIRE: the key still has the version in `ms`, `counter` and `writer`, which a GET with
   * `Flag.Watch` has returned.
   */
  IfUnchanged: 10,
  /**
   * For SET and DELETE: the value equals the first `comparedBytes` of `value`. SET stores the other
   * bytes.
   */
  IfEqual: 11,
  /** For SET and LEASE: `ms`, `counter` and `writer` are the token of the key's valid lease. */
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
  /** For GET with `NoValue`: a key without a value gets a version too (`store/missing-keys.ts`). */
  Watch: 8,
  /** Also returns collections, as they are stored. Without it, they are a `WRONG_TYPE`. */
  AnyType: 64,
  /** For RENAME: a missing entry is no error, but the same key is (MOVE of Redis). */
  MayBeMissing: 32,
  /** For INCREMENT: the new expiry applies only if the entry has none. */
  KeepOldExpiry: 128,
  /** For SET: the entry keeps its tags. */
  KeepTags: 256,
  /** For DESCRIBE: returns an entry whose value is the list of tags. */
  WantTags: 512,
})
export type Flags = BitsOf<'Flag'>

/** When a write is acknowledged: after the primary, one replica, or all live replicas have it. */
export const AckMode = codes('AckMode', {
  Local: 0,
  Replica: 1,
  All: 2,
})
export type AckMode = CodeOf<typeof AckMode>

/** By the word of clients and of the option `ack`. */
export const ACK_MODES: ReadonlyMap<string, AckMode> = new Map<string, AckMode>([
  ['local', AckMode.Local],
  ['replica', AckMode.Replica],
  ['all', AckMode.All],
])

/** `Operation.batch`: this member has executed the operation and waits for its acknowledgement. */
export const EXECUTED = -1

/** Limit for the staleness that a read may accept. */
export const MAX_STALE_MS = 86_400_000

/**
 * A flush also deletes entries that are written in this time after it, while it reaches the
 * members. Versions are ahead of the clock by as much.
 */
export const FLUSH_MARGIN_MS = 200

/** The keys with a prefix of 1 to 254 bytes, or those with any of 1 to 64 tags. */
export type KeyGroup = Buffer | { readonly tags: readonly Buffer[] }

/** The client that sent an operation. */
export interface Requester {
  /** The client has closed its connection, or its deadline has passed. */
  readonly gone: boolean
  /** Its writes on this member do not wait for the disk, because it calls `Cluster.sync` later. */
  readonly syncsLater?: boolean
}

/** For `Operation.maxResultBytes`: above all results, and a small integer for V8. */
const NO_LIMIT = 2 ** 30 - 1

/** The inherited version is the one that a condition refers to. */
export class Operation extends Item {
  code: Op = Op.Get
  flags: Flags = 0
  condition: Condition = Condition.Always
  expiry: ExpiryMode = ExpiryMode.None
  expiryMs = 0
  ack: AckMode = AckMode.Local
  /** For SET_RANGE: the first byte to overwrite. */
  offset = 0
  /** For REQUIRE: the number of following operations that depend on it. */
  skipCount = 0
  /** For `Condition.IfEqual`: the length of the expected value, with which `value` begins. */
  comparedBytes = 0
  /** For LEASE: an entry that expires within this time is due for a refresh. */
  refreshMs = 0
  /** For SET: what observers are told. `null`: that the key was set. */
  event: EventCode | null = null
  /** For reads: the maximum staleness of a replica that may respond. 0: only the primary. */
  maxStaleMs = 0
  /**
   * Set by `Cache.execute` if it does not answer at once: the number of the batch that takes the
   * operation to its primary, `EXECUTED`, or 0. Before the caller starts another operation on the
   * same slot without waiting, it copies this number into that operation and calls
   * `Cache.keepsOrder`.
   */
  batch = 0
  /**
   * For a write that is repeated after its response was lost: when it was first sent, in ms since
   * 1970. If it was executed then, it got a later version. Otherwise 0.
   */
  firstSentMs = 0
  requester: Requester | null = null
  /** Where a result above `maxResultBytes` can get room. */
  room: ResponseRoom | null = null
  /** A larger result without room fails the operation with `RESPONSE_TOO_LARGE`. */
  maxResultBytes = NO_LIMIT
  /** The stopwatch of the client's request. */
  timing: Timing | null = null
  /**
   * Identifies the client to observers of changes, so that it does not hear of its own. Usually
   * empty.
   */
  origin = ''
  /** The keys are stored keys (see `model/stored-key.ts`). Set by `Cache.execute`. */
  isStored = false
  /** For RENAME and COPY: the database of the second key. `null`: the same. */
  targetDatabase: number | null = null

  /** Whether `batch` names a batch that takes this operation, or the one before it, to a member. */
  get isBatched(): boolean {
    return this.batch > 0
  }

  /** Whether this is a write that is sent again because its response was lost. */
  get isResent(): boolean {
    return this.firstSentMs !== 0
  }

  /** The response to the message with this operation was lost. Sets `firstSentMs`. */
  lostSince(sentMs: number): void {
    if (this.code === Op.Set || this.code === Op.Delete) this.firstSentMs ||= sentMs
  }

  /** A result that is not small needs room from now on. */
  setRoom(room: ResponseRoom | null): void {
    this.room = room
    if (room !== null) this.maxResultBytes = SMALL_RESULT_BYTES
  }

  /** Whether the result has a limit of its own, which is above that of a small one. */
  get hasRoom(): boolean {
    return this.maxResultBytes > SMALL_RESULT_BYTES && this.maxResultBytes < NO_LIMIT
  }

  /** Room was made for a result of this size, which may have grown by the next attempt. */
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
    this.batch = 0
    this.firstSentMs = 0
    this.requester = null
    this.room = null
    this.maxResultBytes = NO_LIMIT
    this.timing = null
    this.origin = ''
    this.isStored = false
    this.targetDatabase = null
    this.tagsLength = 0
    return this.setKey(NO_BYTES).setValue(NO_BYTES).setVersion(0, 0, '')
  }

  /** The slot of the key. `database` is that of the cache that executes the operation. */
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

  /** Binds the operation to a database, whichever cache executes it. */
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

  /** An independent copy that owns its bytes. Its value is written to the start of `value`. */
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

/** What an entry costs, and how it is used. */
export interface Usage {
  readonly memoryBytes: number
  /** Time since the last access. */
  readonly idleMs: number
  /** The number of reuses, 0 to 3. `null` if the eviction policy ignores them. */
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
   * Whether the key or its lease was written. False if the condition was not met or nothing
   * changed.
   */
  readonly written: boolean
  /** The requested entry, or `null`. Valid until the callback returns. */
  readonly entry: Entry | null
  /**
   * Size of the value after the operation in bytes. 0 without one. After `RESPONSE_TOO_LARGE`, the
   * size of the result.
   */
  readonly length: number
  /** For the commands of collections: the number that the command returns. */
  readonly count: number
  /** For REQUIRE: whether its condition holds. */
  readonly requirementMet: boolean
  /** For DESCRIBE, if the key has a live entry. */
  readonly usage: Usage | null
  /** For LEASE: the token, if the lease was granted. */
  readonly token: Version | null
  /** In a transaction over several slots: the time that decides about expiry, in ms since 1970. */
  readonly nowMs?: number
  /**
   * The version of the key after the operation, also of a deleted one. `ms` is 0 if it is unknown.
   * A GET sets it only with the flag `Flag.NoValue` or `Flag.NoTouch`, or if it found an entry.
   */
  readonly ms: number
  readonly counter: number
  readonly writer: string
}

/** An outcome that can be filled again. */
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

/** `valueStart` of a request that is an operation. */
export const IS_OPERATION = -2

/**
 * Consecutive requests of one client for one key each. Plain reads and writes of strings are
 * positions only, which is the fastest form. Any other request is an operation with the same key.
 */
export class OperationBatch extends RequestBatch {
  /** By request, for those with `IS_OPERATION`. */
  readonly operations: Operation[] = Array.from({ length: BATCH_CAPACITY }, () => new Operation())
  /** Plain reads also return collections, as with `Flag.AnyType`. */
  anyType = false
  /** The requests are plain writes, and one atomic unit: all are executed, or none. */
  isUnit = false
  /** `Operation.maxStaleMs` of all reads. */
  maxStaleMs = 0
}

/** A copy that owns its bytes and stays valid. */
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
   * The operation may be repeated if its response was lost, because the result does not depend on
   * what was there before.
   */
  readonly repeatable: boolean
  /** `value` is a second key. */
  readonly twoKeys: boolean
  /** The value must not be a collection. */
  readonly needsString: boolean
  /** May store a new value, which needs memory. */
  readonly stores: boolean
  /** The outcome may have a value or items also without `Flag.WantOld`. */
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
  ReadCollection: row('read-collection', { writes: false, repeatable: true, returnsValue: true }),
  WriteCollection: row('write-collection', { stores: true, returnsValue: true }),
  // If the first attempt was granted, nobody has its token, and the lease expires.
  Lease: row('lease', { repeatable: true, returnsValue: true }),
})

/** `undefined` for an unknown code. */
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

/** The client of a transaction. Its first operations may be requirements, which have none. */
export function requesterOf(operations: readonly Operation[]): Requester | null {
  return operations.find(({ requester }) => requester !== null)?.requester ?? null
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
 * Checks an operation of another member and the slot that the member has computed. A write to a
 * wrong slot would be lost.
 */
export function errorOfForwarded(operation: Operation, slot: number): CacheError | null {
  const { code, key, keyStart, keyEnd, value, valueStart, valueEnd } = operation
  const known = ROWS[code]
  if (known === undefined) return new CacheError('INTERNAL', `operation ${code} is not known here`)
  const isInSlot =
    slotOf(key, keyStart, keyEnd) === slot && (!known.twoKeys || slotOf(value, valueStart, valueEnd) === slot)
  return isInSlot ? null : new CacheError('CROSS_SLOT', `an operation on another slot than ${slot}`)
}
