/**
 * The call that locks slots and executes the parts of requests on them (`locks/request.ts`).
 *
 *     call      text id | u8 flags (1 writes, 2 keeps the lock, 4 has a record, 8 has size guards) |
 *               u8 ack | u32 ms to wait | u48 count of the response window |
 *               u16 n | n x u16 slot to lock | u32 n | n x u32 hash of a key |
 *               u32 n | n x (u8 flags (1 no touch, 2 no values, 4 repeat, 8 operations) | u16 slot |
 *               text origin | block) | [block CommitRecord] | [u32 n | n x (block key | u32)]
 *     response  u8 0 | u8 flags (1 full, 2 disk failing, 4 recovers, 8 near a limit) |
 *               u48 count of the response window |
 *               u32 n | n x block result | [u8 3 | text code | block message: not confirmed]
 *       refused u8 2 | u16 n | n x (term | u16 n | n x u16 slot that has this term)
 *       error   u8 3 | text code | block message
 *
 * Further bytes of a call are ignored.
 */
import { CallKind } from '../../generated/peer.ts'
import { ByteReader, ByteWriter, MalformedError } from '../../lib/bytes.ts'
import type { Codec } from '../../lib/protobuf.ts'
import { CacheError } from '../../model/errors.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { decodeTerm, encodeTerm, type Term } from '../../placement/index.ts'
import type { Guard } from '../locks/request.ts'
import { AckMode } from '../operation.ts'
import { call } from './call-codecs.ts'
import { ResponseStatus, readError, writeError } from './operation-messages.ts'

export interface SentPart {
  readonly slot: number
  readonly origin: string
  readonly noTouch: boolean
  readonly isRepeat: boolean
  /** True if the reply has no memory for further values. Commands that return one are refused. */
  readonly refusesValues: boolean
  /** See `Part.isOperations`. */
  readonly isOperations?: boolean | undefined
  readonly body: Buffer
}

export interface PartsCall {
  /** Identifies the lock. */
  readonly id: string
  /** The slots to lock first. Empty if the caller has the lock already. */
  readonly slots: readonly number[]
  /** The hashes of all keys that the caller will use in these slots. Empty if it may use any. */
  readonly keyHashes: readonly number[]
  readonly waitMs: number
  /** Whether any part under this lock writes. */
  readonly writes: boolean
  /** If false, the lock is released after the last of `parts`. */
  readonly keepsLock: boolean
  readonly ack: AckMode
  /** See `ResponseWindow.heardBytes`. */
  readonly heardBytes: number
  readonly parts: readonly SentPart[]
  /** An encoded `CommitRecord`. The primary executes the parts only if it accepts this record. */
  readonly record?: Buffer | undefined
  /** For a new lock. If a value has the size of its guard, the primary executes nothing. */
  readonly guards?: readonly Guard[] | undefined
  /** If true, the parts are only tried (`TrialAttempt`), and their results are empty. */
  readonly isTrial?: boolean | undefined
  /** For a new lock with parts that write. See `HybridClock.sentMs`. */
  readonly sentMs?: number | undefined
}

export interface PartResults {
  /** The results of the first parts. If any part is left, the slots stay locked. */
  readonly results: readonly Buffer[]
  /** Set if the disk has not confirmed these parts, or the replicas all parts under the lock. */
  readonly error: CacheError | null
  /** If one of these is true in the response to a request for a lock, no part was executed. */
  readonly isFull: boolean
  readonly isDiskFailing: boolean
  /** Also after a trial that has met an obstacle. Only working copies can execute the request. */
  readonly isNearLimit?: boolean | undefined
  /** See `Locked.recovers`. */
  readonly recovers?: boolean | undefined
  /** See `ResponseWindow.sentBytes`. */
  readonly sentBytes: number
}

/** Nothing was executed. `moved` has the slots of other primaries. */
export interface Refusal {
  readonly moved: ReadonlyMap<Term, readonly number[]>
}

export type PartsResponse = PartResults | Refusal | CacheError

const WRITES = 1
const KEEPS_LOCK = 2
const HAS_RECORD = 4
const HAS_GUARDS = 8
const HAS_TIME = 16
const TRIAL = 32
const NO_TOUCH = 1
const REFUSES_VALUES = 2
const REPEAT = 4
const OPERATIONS = 8
const FULL = 1
const DISK_FAILING = 2
const RECOVERS = 4
const NEAR_LIMIT = 8
/** Upper bounds for the fixed fields of a message, and of each part. */
const HEAD_BYTES = 96
const PART_HEAD_BYTES = 8

const request: Codec<PartsCall> = {
  encode: ({
    id,
    slots,
    keyHashes,
    waitMs,
    writes,
    keepsLock,
    ack,
    heardBytes,
    parts,
    record,
    guards,
    sentMs,
    isTrial,
  }) => {
    const bytes = parts.reduce(
      (sum, { body }) => sum + PART_HEAD_BYTES + body.length,
      HEAD_BYTES + 2 * slots.length + 4 * keyHashes.length + (record?.length ?? 0),
    )
    const appended =
      (record ? HAS_RECORD : 0) | (guards ? HAS_GUARDS : 0) | (sentMs ? HAS_TIME : 0) | (isTrial ? TRIAL : 0)
    const writer = new ByteWriter(bytes).text(id).u8((writes ? WRITES : 0) | (keepsLock ? KEEPS_LOCK : 0) | appended)
    writeSlots(writer.u8(ack).u32(waitMs).u48(heardBytes), slots)
    writer.u32(keyHashes.length)
    for (const hash of keyHashes) writer.u32(hash)
    writer.u32(parts.length)
    for (const { slot, origin, noTouch, isRepeat, refusesValues, isOperations, body } of parts) {
      const bits = (noTouch ? NO_TOUCH : 0) | (refusesValues ? REFUSES_VALUES : 0) | (isRepeat ? REPEAT : 0)
      writer.u8(bits | (isOperations ? OPERATIONS : 0))
      writer.u16(slot).text(origin).block(body)
    }
    if (record) writer.block(record)
    if (guards) writer.u32(guards.length)
    for (const [key, bytes] of guards ?? []) writer.block(key).u32(bytes)
    if (sentMs) writer.u48(sentMs)
    return writer.view()
  },
  decode: (bytes) => {
    const reader = new ByteReader(bytes)
    const [id, flags, ack, waitMs, heardBytes] = [reader.text(), reader.u8(), reader.u8(), reader.u32(), reader.u48()]
    if (ack > AckMode.All) throw new MalformedError(`there is no acknowledgement mode ${ack}`)
    const slots = readSlots(reader)
    const keyHashes: number[] = []
    for (let left = reader.u32(); left > 0; left--) keyHashes.push(reader.u32())
    const parts: SentPart[] = []
    for (let left = reader.u32(); left > 0; left--) {
      const bits = reader.u8()
      const part: SentPart = {
        slot: readSlot(reader),
        origin: reader.text(),
        noTouch: (bits & NO_TOUCH) !== 0,
        isRepeat: (bits & REPEAT) !== 0,
        refusesValues: (bits & REFUSES_VALUES) !== 0,
        body: reader.block(),
      }
      parts.push((bits & OPERATIONS) === 0 ? part : Object.assign(part, { isOperations: true }))
    }
    const [writes, keepsLock] = [(flags & WRITES) !== 0, (flags & KEEPS_LOCK) !== 0]
    const call: PartsCall = { id, slots, keyHashes, waitMs, writes, keepsLock, ack: ack as AckMode, heardBytes, parts }
    if ((flags & HAS_RECORD) !== 0) Object.assign(call, { record: reader.block() })
    if ((flags & HAS_GUARDS) !== 0) Object.assign(call, { guards: readGuards(reader) })
    if ((flags & HAS_TIME) !== 0) Object.assign(call, { sentMs: reader.u48() })
    if ((flags & TRIAL) !== 0) Object.assign(call, { isTrial: true })
    return call
  },
}

const response: Codec<PartsResponse> = {
  encode: (value) => {
    if (value instanceof CacheError) return writeError(new ByteWriter(HEAD_BYTES), value).view()
    if ('moved' in value) {
      const writer = new ByteWriter(HEAD_BYTES).u8(ResponseStatus.Refused).u16(value.moved.size)
      for (const [term, slots] of value.moved) {
        encodeTerm(writer, term)
        writeSlots(writer, slots)
      }
      return writer.view()
    }
    const { results, error, isFull, isDiskFailing, isNearLimit, recovers, sentBytes } = value
    const writer = new ByteWriter(results.reduce((sum, { length }) => sum + PART_HEAD_BYTES + length, HEAD_BYTES))
    const obstacles = (isFull ? FULL : 0) | (isDiskFailing ? DISK_FAILING : 0) | (isNearLimit ? NEAR_LIMIT : 0)
    writer.u8(ResponseStatus.Done).u8(obstacles | (recovers ? RECOVERS : 0))
    writer.u48(sentBytes).u32(results.length)
    for (const result of results) writer.block(result)
    return (error === null ? writer : writeError(writer, error)).view()
  },
  decode: (bytes) => {
    const reader = new ByteReader(bytes)
    const status = reader.u8()
    if (status === ResponseStatus.Error) return readError(reader)
    if (status === ResponseStatus.Refused) {
      const moved = new Map<Term, number[]>()
      for (let left = reader.u16(); left > 0; left--) moved.set(decodeTerm(reader), readSlots(reader))
      return { moved }
    }
    if (status !== ResponseStatus.Done) throw new MalformedError(`there is no response ${status}`)
    const [flags, sentBytes] = [reader.u8(), reader.u48()]
    const results: Buffer[] = []
    for (let left = reader.u32(); left > 0; left--) results.push(reader.block())
    const error = reader.remaining > 0 && reader.u8() === ResponseStatus.Error ? readError(reader) : null
    const [isFull, isDiskFailing] = [(flags & FULL) !== 0, (flags & DISK_FAILING) !== 0]
    const value = { results, error, isFull, isDiskFailing, sentBytes }
    return (flags & RECOVERS) === 0 ? value : { ...value, recovers: true, isNearLimit: (flags & NEAR_LIMIT) !== 0 }
  },
}

export const PARTS = call(CallKind.PARTS, request, response)

function readGuards(reader: ByteReader): Guard[] {
  const guards: Guard[] = []
  for (let left = reader.u32(); left > 0; left--) guards.push([reader.block(), reader.u32()])
  return guards
}

function writeSlots(writer: ByteWriter, slots: readonly number[]): void {
  writer.u16(slots.length)
  for (const slot of slots) writer.u16(slot)
}

function readSlots(reader: ByteReader): number[] {
  const slots: number[] = []
  for (let left = reader.u16(); left > 0; left--) slots.push(readSlot(reader))
  return slots
}

function readSlot(reader: ByteReader): number {
  const slot = reader.u16()
  if (slot >= SLOT_COUNT) throw new MalformedError(`there is no slot ${slot}`)
  return slot
}
