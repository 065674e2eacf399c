/**
 * Executes operations at the primary of their slot, synchronously on the store.
 *
 * The replication stream contains the resulting entry, not the operation, so replicas decide
 * nothing. The version of a write is above the versions of the replaced entry, of all earlier
 * writes of this member, and of the last flush.
 *
 * The version of a write is at most `LATE_MS` later than its receipt, however long the write had to
 * wait. Its client may have given it up and written the key again. If the key has a newer version,
 * the late write is superseded:
 *
 * - A plain SET or DELETE succeeds without effect, as if executed just before the newer write.
 * - An increment or an append is executed if the key has a value, because it undoes nothing.
 * - Any other write fails with `TRY_AGAIN`, because the state that it was meant for is gone.
 *
 * A value that was computed under a lease is as old as the lease, and gets its version from the
 * token. So a write or a deletion during the computation wins, also if it arrives after the value.
 */

import { CommandRunner, writesCollection } from '../../collections/index.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import { addFloat, addInteger } from '../../model/arithmetic.ts'
import { accessFields, writtenFieldsEnd } from '../../model/bit-field.ts'
import { Delta, MIN_DELTA_BYTES } from '../../model/delta.ts'
import { Entry, isCollection, NEVER, ValueKind } from '../../model/entry.ts'
import { EntryHandle } from '../../model/entry-handle.ts'
import type { ErrorCode } from '../../model/errors.ts'
import { type HybridClock, MAX_LEAD_MS, raiseAbove } from '../../model/hybrid-clock.ts'
import { EVENT_NEW_KEY, EventCode } from '../../model/key-event.ts'
import { slotOf } from '../../model/slot.ts'
import { setTagStamp } from '../../model/tags.ts'
import { laterStamp, type Stamp, type Version } from '../../model/version.ts'
import type { Store } from '../../store/index.ts'
import {
  Condition,
  ExpiryMode,
  FLUSH_MARGIN_MS,
  Flag,
  isIdempotent,
  LATE_MS,
  MAX_COLLECTION_BYTES,
  needsRefresh,
  Op,
  type Operation,
  type Outcome,
  operationRow,
  Result,
} from '../operation.ts'
import type { SlotOwnership } from '../ownership.ts'
import { LeaseEntries } from './lease-entries.ts'
import { maxReplyBytes, type ValueLength } from './transaction-size.ts'

/** The store, or the entries of a transaction over several slots. */
type Entries = Pick<Store, 'get' | 'peek' | 'describe' | 'hasRoom' | 'rules' | 'tagRules' | 'mayHaveLeases'>

/** Whether a write was executed without an error, and whether anything was written. */
export interface Effect {
  readonly asked: boolean
  readonly wrote: boolean
}

/** Receives the writes. */
type Writes = Pick<SlotOwnership, 'write' | 'writesMayWait'>

/** Longer entries that an operation returns and replaces get memory of their own. */
const OLD_BYTES = 4096

export class OperationRunner {
  readonly #store: Entries
  readonly #ownership: Writes
  readonly #hybrid: HybridClock
  readonly #name: () => string
  readonly #maxValueBytes: number
  readonly #leases: LeaseEntries
  /**
   * The entry of the key before the operation, and the result of its lookup. Refers to memory of
   * the store.
   */
  readonly found: Entry = new Entry()
  readonly handle: EntryHandle = new EntryHandle()
  /** The same for a second key. */
  readonly #other = new Entry()
  readonly #written = new Entry()
  readonly #old = new Entry()
  readonly #oldBytes = Buffer.allocUnsafeSlow(OLD_BYTES)
  readonly #result = new Result()
  readonly #commands = new CommandRunner()
  /** The strings that a command returns, as the value of an entry. */
  readonly #answer = new Entry()
  readonly #delta = new Delta()
  /** Whether the key of the current operation has a live entry. */
  #live = false
  #known = false
  #nowMs = 0
  /** The time for the version of a late write, else 0. */
  #versionMs = 0
  /** The token of a write under a lease. */
  #token: Stamp | null = null

  constructor(store: Entries, ownership: Writes, hybrid: HybridClock, name: () => string, maxValueBytes: number) {
    this.#store = store
    this.#ownership = ownership
    this.#hybrid = hybrid
    this.#name = name
    this.#maxValueBytes = maxValueBytes
    this.#leases = new LeaseEntries(store, ownership, hybrid, name)
  }

  /** The fast path of `run(GET)`. `null` for a miss. */
  get(key: Buffer, start: number, end: number, slot: number, anyType: boolean = false): Outcome {
    const result = this.#result.clear()
    const found = this.found
    if (!this.#store.get(key, start, end, this.#hybrid.physicalMs(), found, slot)) return result
    result.existed = true
    if (!anyType && isCollection(found.kind)) return this.#fail('WRONG_TYPE')
    result.entry = found
    result.length = found.valueEnd - found.valueStart
    return result.versionOf(found)
  }

  /**
   * Executes one operation. The outcome is valid until the next one. The limits for keys and values
   * have been checked.
   */
  run(operation: Operation, slot: number): Outcome {
    if (operation.code === Op.Get) return this.#read(operation, slot)
    const { key, keyStart, keyEnd } = operation
    return this.runFound(operation, slot, this.#store.peek(key, keyStart, keyEnd, this.found, slot, this.handle))
  }

  /**
   * The same for an operation other than GET, after `Store.peek` or `peekAt` has returned `known`
   * for its key and filled `found` and `handle`.
   */
  runFound(operation: Operation, slot: number, known: boolean): Outcome {
    this.#result.clear()
    this.#describeFound(known)
    if (operation.code === Op.Lease) return this.#lease(operation, slot)
    this.#token = operation.condition === Condition.IfLease ? operation : null
    this.#written.origin = operation.origin
    this.#versionMs = this.#versionMsOf(operation)
    if (this.isSuperseded(operation)) return this.#superseded(operation)
    if (this.#live && isCollection(this.found.kind) && needsString(operation)) return this.#fail('WRONG_TYPE')
    switch (operation.code) {
      case Op.Set:
        return this.#set(operation, slot)
      case Op.Delete:
        return this.#delete(operation, slot)
      case Op.Expire:
        return this.#expire(operation, slot)
      case Op.Increment:
      case Op.IncrementFloat:
        return this.#increment(operation, slot)
      case Op.Append:
        return this.#append(operation, slot)
      case Op.SetRange:
        return this.#setRange(operation, slot)
      case Op.BitField:
        return this.#bitField(operation, slot)
      case Op.Rename:
      case Op.Copy:
        return this.#transfer(operation, slot)
      case Op.ReadCollection:
      case Op.WriteCollection:
        return this.#runCommand(operation, slot)
      case Op.Require:
        return this.#require(operation)
      case Op.Describe:
        return this.#describe(operation)
      default:
        return this.#fail('INTERNAL')
    }
  }

  /**
   * Returns why no operation of a transaction may be executed, or `null`: one of them is
   * superseded, or a value could not be stored.
   */
  refusalOf(list: readonly Operation[]): 'TRY_AGAIN' | 'OUT_OF_MEMORY' | null {
    if (list.some((operation) => this.isSuperseded(operation))) return 'TRY_AGAIN'
    const stores = list.some(({ code }) => operationRow(code)?.stores)
    return stores && !this.hasRoom ? 'OUT_OF_MEMORY' : null
  }

  /** See `Cache.hasRoom`. */
  get hasRoom(): boolean {
    return this.#store.hasRoom(this.#hybrid.physicalMs())
  }

  /**
   * Executes operations in order. An operation whose requirement is not met skips those that depend
   * on it.
   */
  runAll(list: readonly Operation[], each: (index: number, outcome: Outcome) => void): Effect {
    let asked = false
    let wrote = false
    for (let i = 0; i < list.length; i++) {
      const operation = list[i] as Operation
      const outcome = this.run(operation, slotOf(operation.key, operation.keyStart, operation.keyEnd))
      const skipped = operation.code === Op.Require && !outcome.requirementMet ? operation.skipCount : 0
      if (operationRow(operation.code)?.writes && outcome.error === null) {
        asked = true
        wrote ||= outcome.written
      }
      each(i, outcome)
      i += skipped
    }
    return { asked, wrote }
  }

  /** Whether the operation is a late write and its key has a newer version. O(1). */
  isSuperseded(operation: Operation): boolean {
    const versionMs = this.#versionMsOf(operation)
    if (versionMs === 0) return false
    const { code, key, keyStart, keyEnd, value, valueStart, valueEnd } = operation
    const row = operationRow(code)
    if (row?.writes !== true) return false
    if (this.#isNewer(key, keyStart, keyEnd, versionMs, row.adds)) return true
    return row.twoKeys && this.#isNewer(value, valueStart, valueEnd, versionMs, false)
  }

  #versionMsOf({ receivedMs, condition }: Operation): number {
    if (receivedMs === 0 || condition === Condition.IfLease) return 0
    const versionMs = this.#hybrid.physicalAt(receivedMs) + LATE_MS
    return versionMs < this.#hybrid.physicalMs() ? versionMs : 0
  }

  #isNewer(key: Buffer, start: number, end: number, versionMs: number, adds: boolean): boolean {
    const found = this.#other
    const nowMs = this.#hybrid.physicalMs()
    const beforeMs = versionMs + this.#hybrid.skewMs
    const isInvalidated = this.#store.rules.latestMs(key, start, end) > beforeMs + FLUSH_MARGIN_MS
    if (!this.#store.peek(key, start, end, found)) return isInvalidated
    if (adds && !found.tombstone && !found.isExpired(nowMs)) return false
    // After all clocks were set back, versions are ahead of them for a while.
    return isInvalidated || (found.ms > beforeMs && found.ms <= nowMs + MAX_LEAD_MS)
  }

  #superseded(operation: Operation): Outcome {
    if (!isIdempotent(operation) || (operation.flags & Flag.MaybeLater) !== 0) return this.#fail('TRY_AGAIN')
    const result = this.#result
    const sets = operation.code === Op.Set
    result.written = sets || this.#live
    result.length = sets ? operation.valueEnd - operation.valueStart : 0
    // The client must not take the newer value for its own.
    result.ms = this.#versionMs
    result.counter = 0
    return result
  }

  /** The maximum size of the results, computed before any operation runs. */
  answerBytes(list: readonly Operation[]): number {
    const found = this.#other
    const nowMs = this.#hybrid.physicalMs()
    const lengthOf: ValueLength = (key, start, end) => {
      const known = this.#store.peek(key, start, end, found)
      return known && !found.tombstone && !found.isExpired(nowMs) ? found.valueEnd - found.valueStart : 0
    }
    return maxReplyBytes(list, lengthOf, this.#maxValueBytes)
  }

  #look(key: Buffer, start: number, end: number, slot: number): void {
    this.#describeFound(this.#store.peek(key, start, end, this.found, slot, this.handle))
  }

  #describeFound(known: boolean): void {
    const { found } = this
    this.#nowMs = this.#hybrid.physicalMs()
    this.#known = known
    this.#live = known && !found.tombstone && !found.isExpired(this.#nowMs)
    const result = this.#result
    result.existed = this.#live
    if (this.#known) result.versionOf(found)
    if (this.#live) result.length = found.valueEnd - found.valueStart
  }

  #read(operation: Operation, slot: number): Outcome {
    const { flags, key, keyStart, keyEnd } = operation
    if ((flags & (Flag.NoValue | Flag.NoTouch)) === 0)
      return this.get(key, keyStart, keyEnd, slot, (flags & Flag.AnyType) !== 0)
    const result = this.#result.clear()
    this.#look(key, keyStart, keyEnd, slot)
    const found = this.found
    if (!this.#live) return result
    if ((flags & Flag.NoTouch) === 0) this.#store.get(key, keyStart, keyEnd, this.#nowMs, found)
    if (isCollection(found.kind) && (flags & (Flag.NoValue | Flag.AnyType)) === 0) return this.#fail('WRONG_TYPE')
    result.entry = found
    if ((flags & Flag.NoValue) !== 0) found.setValue(NO_BYTES)
    return result
  }

  #set(operation: Operation, slot: number): Outcome {
    const { value, valueStart, valueEnd } = operation
    const old = this.#oldFor(operation)
    if (operation.condition !== Condition.Always && !this.#holds(operation, NEVER)) return this.#unwritten(old)
    const expiresAtMs = this.#expiryOf(operation)
    if (this.#isPast(expiresAtMs)) return this.#bury(operation, slot, old)
    const entry = this.#written
    entry.setValue(
      value,
      operation.condition === Condition.IfEqual ? valueStart + operation.comparedBytes : valueStart,
      valueEnd,
    )
    return this.#write(operation, slot, operation.kind, expiresAtMs, old)
  }

  #delete(operation: Operation, slot: number): Outcome {
    const old = this.#oldFor(operation)
    if (operation.condition !== Condition.Always && !this.#holds(operation, NEVER)) return this.#unwritten(old)
    return this.#bury(operation, slot, old)
  }

  #expire(operation: Operation, slot: number): Outcome {
    if (!this.#live) return this.#unwritten(null)
    const found = this.found
    const old = this.#oldFor(operation)
    const expiresAtMs = this.#expiryOf(operation)
    if (expiresAtMs === found.expiresAtMs && expiresAtMs === NEVER) return this.#unwritten(old)
    if (operation.condition !== Condition.Always && !this.#holds(operation, expiresAtMs)) return this.#unwritten(old)
    if (this.#isPast(expiresAtMs)) return this.#bury(operation, slot, old)
    const { kind, value, valueStart, valueEnd } = found
    if (isCollection(kind) && valueEnd - valueStart > MIN_DELTA_BYTES) {
      this.#written.setValue(value, valueStart, valueEnd)
      return this.#write(operation, slot, kind, expiresAtMs, old, this.#delta.set(found, NO_BYTES, 0, 0))
    }
    // The value must not refer to the store during a write.
    this.#written.setValue(Buffer.from(found.valueBytes()))
    return this.#write(operation, slot, kind, expiresAtMs, old)
  }

  #increment(operation: Operation, slot: number): Outcome {
    if (operation.condition !== Condition.Always && !this.#holds(operation, NEVER)) return this.#unwritten(null)
    const add = operation.code === Op.Increment ? addInteger : addFloat
    const sum = add(this.#live ? this.found : null, operation)
    if (!Buffer.isBuffer(sum)) return this.#fail(sum)
    this.#written.setValue(sum)
    const keptMs = this.#expiryKept()
    const keeps =
      operation.expiry === ExpiryMode.None || (keptMs !== NEVER && (operation.flags & Flag.KeepOldExpiry) !== 0)
    return this.#write(operation, slot, ValueKind.Json, keeps ? keptMs : this.#expiryOf(operation), this.#written)
  }

  #append(operation: Operation, slot: number): Outcome {
    if (operation.condition !== Condition.Always && !this.#holds(operation, NEVER)) return this.#unwritten(null)
    const { value, valueStart, valueEnd } = operation
    const stored = this.#live ? this.found.valueBytes() : NO_BYTES
    if (stored.length + valueEnd - valueStart > this.#maxValueBytes) return this.#fail('VALUE_TOO_LARGE')
    this.#written.setValue(Buffer.concat([stored, value.subarray(valueStart, valueEnd)]))
    return this.#write(operation, slot, ValueKind.String, this.#expiryKept(), null)
  }

  #setRange(operation: Operation, slot: number): Outcome {
    const { value, valueStart, valueEnd, offset } = operation
    if (valueEnd === valueStart) return this.#unwritten(null)
    if (operation.condition !== Condition.Always && !this.#holds(operation, NEVER)) return this.#unwritten(null)
    const end = offset + valueEnd - valueStart
    if (end > this.#maxValueBytes) return this.#fail('VALUE_TOO_LARGE')
    const stored = this.#live ? this.found.valueBytes() : NO_BYTES
    const result = Buffer.alloc(Math.max(stored.length, end))
    stored.copy(result)
    value.copy(result, offset, valueStart, valueEnd)
    this.#written.setValue(result)
    return this.#write(operation, slot, ValueKind.String, this.#expiryKept(), null)
  }

  #bitField(operation: Operation, slot: number): Outcome {
    if (operation.condition !== Condition.Always && !this.#holds(operation, NEVER)) return this.#unwritten(null)
    const accesses = operation.valueBytes()
    const end = writtenFieldsEnd(accesses)
    if (end > this.#maxValueBytes) return this.#fail('VALUE_TOO_LARGE')
    const stored = this.#live ? this.found.valueBytes() : NO_BYTES
    const value = Buffer.alloc(Math.max(stored.length, end))
    stored.copy(value)
    const { results, changed } = accessFields(accesses, value)
    const answer = new Entry().setKey(operation.keyBytes()).setValue(Buffer.from(results))
    if (!changed && value.length === stored.length) return this.#unwritten(answer)
    this.#written.setValue(value)
    return this.#write(operation, slot, ValueKind.String, this.#expiryKept(), answer)
  }

  #runCommand(operation: Operation, slot: number): Outcome {
    const { value, valueStart, valueEnd } = operation
    const isRead = operation.code === Op.ReadCollection
    if (isRead === writesCollection(value[valueStart] as number)) return this.#fail('INTERNAL')
    const commands = this.#commands
    const found = this.found
    const error = commands.run(value, valueStart, valueEnd, this.#live ? found : null)
    if (error !== null) return this.#fail(error)
    const { collection, count, effect, results } = commands
    const answer = this.#answer
      .setKey(operation.key, operation.keyStart, operation.keyEnd)
      .setValue(results.buffer, 0, results.length)
    // Counts the access, or the miss.
    if (isRead)
      this.#store.get(operation.key, operation.keyStart, operation.keyEnd, this.#nowMs, found, slot, this.handle)
    if (!commands.changed) this.#unwritten(answer)
    else if (collection.length === 0) this.#bury(operation, slot, answer)
    else if (collection.end - collection.start > MAX_COLLECTION_BYTES) return this.#fail('VALUE_TOO_LARGE')
    else {
      this.#written.setValue(collection.buffer, collection.start, collection.end)
      const delta = !this.#live
        ? undefined
        : effect === null
          ? this.#delta.set(found, value, valueStart, valueEnd)
          : this.#delta.set(found, effect, 0, effect.length)
      this.#write(operation, slot, collection.kind, this.#expiryKept(), answer, delta)
    }
    this.#result.count = count
    return this.#result
  }

  /**
   * RENAME and COPY. The target is written first, so that the source stays if there is no memory.
   */
  #transfer(operation: Operation, slot: number): Outcome {
    const { value, valueStart, valueEnd, key, keyStart, keyEnd, condition } = operation
    const target = Buffer.from(value.subarray(valueStart, valueEnd))
    const isSame = target.equals(key.subarray(keyStart, keyEnd))
    const isRename = operation.code === Op.Rename && (operation.flags & Flag.MayBeMissing) === 0
    if (isSame && !isRename) return this.#fail('SAME_KEY')
    if (!this.#live) return isRename ? this.#fail('KEY_NOT_FOUND') : this.#unwritten(null)
    const other = this.#other
    const known = this.#store.peek(target, 0, target.length, other)
    const taken = known && !other.tombstone && !other.isExpired(this.#nowMs)
    if ((condition === Condition.IfAbsent && taken) || isSame) return this.#unwritten(null)
    const source = this.found.copy()
    const entry = this.#written
    entry.tombstone = false
    entry.needsTombstone = false
    entry.kind = source.kind
    entry.expiresAtMs = source.expiresAtMs
    const isMove = (operation.flags & Flag.MayBeMissing) !== 0
    entry.event =
      (isRename ? EventCode.RenameTo : isMove ? EventCode.MoveTo : EventCode.CopyTo) + (taken ? 0 : EVENT_NEW_KEY)
    entry.setKey(target).setValue(source.value).copyTags(source)
    // The caller has checked that both keys are in one slot, or that all slots are here.
    if (!this.#put(entry, known ? other : null, slotOf(target, 0, target.length))) return this.#fail('OUT_OF_MEMORY')
    if (operation.code === Op.Copy) {
      this.#result.written = true
      return this.#result
    }
    // The write may have evicted the source.
    this.#look(key, keyStart, keyEnd, slot)
    const outcome = this.#bury(operation, slot, null, isMove ? EventCode.MoveFrom : EventCode.RenameFrom)
    this.#result.existed = true
    this.#result.written = true
    return outcome
  }

  #lease(operation: Operation, slot: number): Outcome {
    const { found } = this
    const result = this.#result
    const key = operation.keyBytes()
    if (operation.condition === Condition.IfLease) {
      result.written = this.#hasLease(operation)
      if (result.written) this.#leases.end(key, slot)
      return result
    }
    if (this.#live && isCollection(found.kind)) return this.#fail('WRONG_TYPE')
    // Counts as an access for eviction.
    this.#store.get(key, 0, key.length, this.#nowMs, found, slot, this.handle)
    const current = this.#known ? found : null
    const isFresh = this.#live && !needsRefresh(found, operation.refreshMs, this.#nowMs)
    if (isFresh || this.#leases.tokenOf(key, current) !== null) return this.#unwritten(this.#live ? found : null)
    // The write of the lease may move or evict the entry.
    result.entry = this.#live ? found.copy() : null
    const token = this.#leases.grant(key, slot, current, this.#expiryOf(operation))
    if (token === null) return this.#fail('OUT_OF_MEMORY')
    result.written = true
    result.token = { ms: token.ms, counter: token.counter, writer: token.writer }
    return result
  }

  #hasLease(operation: Operation): boolean {
    const token = this.#leases.tokenOf(operation.keyBytes(), this.#known ? this.found : null)
    return token !== null && isVersion(token, operation)
  }

  #require(operation: Operation): Outcome {
    this.#result.requirementMet = this.#holds(operation, NEVER)
    return this.#result
  }

  #describe({ flags, key, keyStart, keyEnd }: Operation): Outcome {
    const facts = this.#store.describe(key, keyStart, keyEnd, this.#nowMs)
    const result = this.#result
    if (!this.#live || facts === null) return result
    result.usage = { memoryBytes: facts.bytes, idleMs: facts.idleMs, frequency: facts.frequency }
    const { tags, tagsStart, tagsLength } = this.found
    if ((flags & Flag.WantTags) !== 0)
      result.entry = this.#answer
        .setKey(key, keyStart, keyEnd)
        .setValue(Buffer.from(tags.subarray(tagsStart, tagsStart + tagsLength)))
    return result
  }

  /** Whether the condition is met. `expiresAtMs` is the new expiry. */
  #holds(operation: Operation, expiresAtMs: number): boolean {
    const { condition, flags } = operation
    const found = this.found
    const live = this.#live
    const oldMs = lastingUntil(live ? found.expiresAtMs : NEVER)
    const newMs = lastingUntil(expiresAtMs)
    switch (condition) {
      case Condition.Always:
        return true
      case Condition.IfAbsent:
        return !live
      case Condition.IfPresent:
        return live
      case Condition.IfVersion:
        return live && isVersion(found, operation)
      case Condition.UnlessVersion:
        return !live || !isVersion(found, operation)
      case Condition.IfEqual:
        return live && hasValue(found, operation)
      case Condition.IfLease:
        return this.#hasLease(operation)
      case Condition.IfPersistent:
        return live && found.expiresAtMs === NEVER
      case Condition.IfVolatile:
        return live && found.expiresAtMs !== NEVER
      case Condition.IfLater:
        return live && newMs > oldMs
      case Condition.IfEarlier:
        return live && newMs < oldMs
      case Condition.IfVolatileAndEarlier:
        return live && found.expiresAtMs !== NEVER && newMs < oldMs
      case Condition.IfUnchanged:
        if (live !== ((flags & Flag.WasLive) !== 0)) return false
        return !this.#known || isVersion(found, operation)
      default:
        return false
    }
  }

  /**
   * The entry as it was, if the operation returns it. A copy, because the write may use its memory.
   * Valid until the next operation.
   */
  #oldFor({ flags }: Operation): Entry | null {
    if ((flags & Flag.WantOld) === 0 || !this.#live) return null
    const found = this.found
    return found.bytes > OLD_BYTES ? found.copy() : found.copyTo(this.#old, this.#oldBytes)
  }

  #expiryKept(): number {
    return this.#live ? this.found.expiresAtMs : NEVER
  }

  #expiryOf({ expiry, expiryMs }: Operation): number {
    if (expiry === ExpiryMode.None) return NEVER
    if (expiry === ExpiryMode.Keep) return this.#expiryKept()
    // 0 would mean no expiry.
    return Math.max(1, Math.ceil(expiry === ExpiryMode.In ? this.#nowMs + expiryMs : expiryMs))
  }

  #isPast(expiresAtMs: number): boolean {
    return expiresAtMs !== NEVER && expiresAtMs <= this.#nowMs
  }

  /**
   * Replaces a live entry by a tombstone. Without a live entry, writes a tombstone only if older
   * writes may be waiting at another member.
   */
  #bury(operation: Operation, slot: number, old: Entry | null, event: EventCode = EventCode.Delete): Outcome {
    const result = this.#result
    result.length = 0
    if (!this.#live && !this.#ownership.writesMayWait) {
      if (this.#store.mayHaveLeases(slot)) this.#leases.end(operation.keyBytes(), slot)
      result.entry = old
      return result
    }
    const entry = this.#written
    entry.tombstone = true
    entry.tagsLength = 0
    entry.kind = ValueKind.String
    entry.expiresAtMs = NEVER
    entry.event = event
    entry.setKey(operation.key, operation.keyStart, operation.keyEnd).setValue(NO_BYTES)
    if (!this.#put(entry, this.#known ? this.found : null, slot, this.handle)) return this.#fail('OUT_OF_MEMORY')
    result.written = true
    result.entry = old
    return result.versionOf(entry)
  }

  /** Writes the value in `#written` under the key of the operation. */
  #write(
    operation: Operation,
    slot: number,
    kind: ValueKind,
    expiresAtMs: number,
    answer: Entry | null,
    delta?: Delta,
  ): Outcome {
    const entry = this.#written
    entry.tombstone = false
    entry.needsTombstone = false
    entry.kind = kind
    entry.expiresAtMs = expiresAtMs
    entry.event =
      (operation.code === Op.WriteCollection ? this.#commands.event : eventOf(operation)) +
      (this.#live ? 0 : EVENT_NEW_KEY)
    entry.setKey(operation.key, operation.keyStart, operation.keyEnd)
    const isSet = operation.code === Op.Set
    entry.tagsLength = 0
    if (isSet && operation.tagsLength > 0) this.#stampTags(entry.copyTags(operation))
    else if (this.#live && this.found.tagsLength > 0 && (!isSet || (operation.flags & Flag.KeepTags) !== 0))
      entry.copyTags(this.found)
    if (!this.#put(entry, this.#known ? this.found : null, slot, this.handle, delta)) return this.#fail('OUT_OF_MEMORY')
    const result = this.#result
    result.written = true
    result.entry = answer
    result.length = entry.valueEnd - entry.valueStart
    return result.versionOf(entry)
  }

  /** New tags are above their rules, unless the write or its lease is older than one of them. */
  #stampTags(entry: Entry): void {
    if (this.#token !== null) {
      setTagStamp(entry, this.#token)
      return
    }
    const stamp = { ms: this.#versionMs === 0 ? this.#nowMs : this.#versionMs, counter: 0 }
    const rule = this.#store.tagRules.latest(entry)
    const isLate =
      rule !== null && this.#versionMs !== 0 && rule.ms > this.#versionMs + this.#hybrid.skewMs + FLUSH_MARGIN_MS
    if (rule !== null && !isLate) raiseAbove(stamp, rule)
    setTagStamp(entry, stamp)
  }

  /** Sets the version of the entry and stores it. Returns false if there is no memory. */
  #put(entry: Entry, replaced: Entry | null, slot: number, handle?: EntryHandle, delta?: Delta): boolean {
    const token = this.#token
    if (token !== null) this.#hybrid.stampAt(token.ms, entry, laterStamp(token, this.#store.rules.highest), replaced)
    else if (this.#versionMs === 0) this.#hybrid.stamp(entry, this.#store.rules.highest, replaced)
    else this.#hybrid.stampAt(this.#versionMs, entry, this.#store.rules.highest, replaced)
    entry.writer = this.#name()
    if (this.#ownership.write(entry, slot, handle, delta) === 'full') return false
    if (this.#store.mayHaveLeases(slot)) this.#leases.end(entry.keyBytes(), slot)
    return true
  }

  #unwritten(entry: Entry | null): Outcome {
    this.#result.entry = entry
    return this.#result
  }

  #fail(error: ErrorCode): Outcome {
    const result = this.#result
    result.error = error
    result.entry = null
    result.written = false
    return result
  }
}

/** What observers are told of a write that has stored a value. */
function eventOf({ code, expiry, event }: Operation): EventCode {
  switch (code) {
    case Op.Expire:
      return expiry === ExpiryMode.None ? EventCode.Persist : EventCode.Expire
    case Op.Increment:
      return EventCode.Increment
    case Op.IncrementFloat:
      return EventCode.IncrementFloat
    case Op.Append:
      return EventCode.Append
    case Op.SetRange:
      return EventCode.SetRange
    case Op.BitField:
      return EventCode.SetBits
    default:
      if (event !== null) return event
      return expiry === ExpiryMode.In || expiry === ExpiryMode.At ? EventCode.SetWithExpiry : EventCode.Set
  }
}

/** Whether the operation fails if its value is a collection. */
function needsString({ code, condition, flags }: Operation): boolean {
  if ((flags & Flag.AnyType) !== 0) return false
  return operationRow(code)?.needsString === true || condition === Condition.IfEqual || (flags & Flag.WantOld) !== 0
}

function lastingUntil(expiresAtMs: number): number {
  return expiresAtMs === NEVER ? Number.POSITIVE_INFINITY : expiresAtMs
}

/** An operation of another member can have any `comparedBytes`. */
function hasValue(found: Entry, { value, valueStart, valueEnd, comparedBytes }: Operation): boolean {
  return (
    valueStart + comparedBytes <= valueEnd &&
    value.compare(found.value, found.valueStart, found.valueEnd, valueStart, valueStart + comparedBytes) === 0
  )
}

function isVersion(found: Version, { ms, counter, writer }: Operation): boolean {
  return found.ms === ms && found.counter === counter && found.writer === writer
}
