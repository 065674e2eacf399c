/**
 * Messages between members for operations on keys. Read with `ByteReader`, which throws
 * `MalformedError`. The primary converts a time to live to an expiry time by its own clock.
 */

import { CallKind } from '../../generated/peer.ts'
import { ByteReader, ByteWriter, copyBytes, MalformedError } from '../../lib/bytes.ts'
import { codes } from '../../lib/codes.ts'
import { NameCache } from '../../lib/name-cache.ts'
import { Entry } from '../../model/entry.ts'
import { decodeEntry, encodeEntry } from '../../model/entry-codec.ts'
import { CacheError, ERRORS, type ErrorCode } from '../../model/errors.ts'
import { ValueKind } from '../../model/item.ts'
import type { EventCode } from '../../model/key-event.ts'
import { encodeStamp } from '../../model/stamp-codec.ts'
import { decodeTags, encodeTags } from '../../model/tags.ts'
import { type Timing, WAIT_REASONS } from '../../model/timing.ts'
import { decodeTerm, encodeTerm, type Term } from '../../placement/index.ts'
import {
  AckMode,
  Condition,
  ExpiryMode,
  errorOfForwarded,
  MAX_EXPIRY_MS,
  Op,
  Operation,
  type Outcome,
  Result,
} from '../operation.ts'
import { NoRoomError, SMALL_RESULT_BYTES } from '../response-room.ts'

const HAS_EXPIRY = 1
const HAS_VERSION = 2
const HAS_ARGUMENT = 4
const MAX_ARGUMENT = 0xffffffff
const HAS_ACK = 8
const HAS_TAGS = 16
const HAS_COMPARED = 32
const HAS_FIRST_SENT = 64
/**
 * A bit in an operation's encoded flags. It is set if the message includes a size limit for the
 * operation's result. Without this bit, the limit is `SMALL_RESULT_BYTES`.
 */
const HAS_ROOM = 0x8000
/**
 * Size of an operation without optional fields: code, presence bits, kind, flags, condition, and
 * the lengths of key and value.
 */
const PLAIN_BYTES = 14

/**
 * A call of kind `CallKind.OPERATION` or `CallKind.TRANSACTION`:
 *
 *     u16 slot | u32 ms to wait | [u32 n, for a transaction] | n x operation |
 *     u48 time of sending, in ms since 1970 | u48 count of the response window
 *
 * Returns a view of `writer`, which must be empty.
 */
export function encodeRequest(
  kind: CallKind,
  operations: readonly Operation[],
  slot: number,
  patienceMs: number,
  sentMs: number = 0,
  heardBytes: number = 0,
  writer: ByteWriter = new ByteWriter(),
): Buffer {
  writer.u16(slot).u32(Math.max(0, patienceMs))
  if (kind === CallKind.TRANSACTION) writer.u32(operations.length)
  for (const operation of operations) writeOperation(writer, operation)
  return writer.u48(sentMs).u48(heardBytes).view()
}

export interface DecodedRequest {
  /** When the request was sent, in ms since 1970, by the sender's clock (`HybridClock.sentMs`). */
  readonly sentMs: number
  /**
   * The flow-control acknowledgement of the request's sender: the total bytes of large results that
   * the primary has sent to it, as far as the sender knows. See `ResponseWindow`.
   */
  readonly heardBytes: number
  readonly kind: CallKind
  readonly slot: number
  /**
   * How long the sender waits for the response. The receiver must not start the request after this
   * time.
   */
  readonly timeoutMs: number
  /** The keys and values of these operations point into the message, and are not copied. */
  readonly operations: readonly Operation[]
}

export function decodeRequest(kind: CallKind, body: Buffer): DecodedRequest {
  const reader = new ByteReader(body)
  const slot = reader.u16()
  const timeoutMs = reader.u32()
  const operations: Operation[] = []
  for (let left = kind === CallKind.TRANSACTION ? reader.u32() : 1; left > 0; left--)
    operations.push(readOperation(reader, new Operation()))
  return { kind, slot, timeoutMs, operations, sentMs: reader.u48(), heardBytes: reader.u48() }
}

/** Validates the operations of a forwarded request. See `errorOfForwarded`. */
export function errorOfRequest({ operations, slot }: DecodedRequest): CacheError | null {
  return operations.reduce<CacheError | null>((error, operation) => error ?? errorOfForwarded(operation, slot), null)
}

/**
 * Whether the condition compares a version. If not, the version field of the message is free, and
 * carries the operation's `origin` (the ID of its client) instead.
 */
function namesVersion(condition: Condition): boolean {
  return (
    condition === Condition.IfVersion ||
    condition === Condition.UnlessVersion ||
    condition === Condition.IfUnchanged ||
    condition === Condition.IfLease
  )
}

/**
 * Returns the numeric argument of an operation, such as the offset of SETRANGE. No operation has
 * more than one, so messages use a single field for all of them. That field is omitted if the
 * argument is 0.
 */
function argumentOf(operation: Operation): number {
  switch (operation.code) {
    case Op.Set:
      return operation.event ?? 0
    case Op.SetRange:
      return operation.offset
    case Op.Require:
      return operation.skipCount
    case Op.Lease:
      return operation.refreshMs
    default:
      return 0
  }
}

function setArgument(operation: Operation, argument: number): void {
  if (operation.code === Op.Set) operation.event = argument as EventCode
  else if (operation.code === Op.SetRange) operation.offset = argument
  else if (operation.code === Op.Require) operation.skipCount = argument
  else if (operation.code === Op.Lease) operation.refreshMs = argument
}

/**
 * Encodes an operation. The encoding ends with the key, the length of the value, and the value,
 * which `Batch.add` relies on.
 *
 *     u8 code | u8 present | u8 kind | u16 flags | u8 condition | [flag 0x8000: u32 result limit]
 *     | [1: u8 expiry mode | f64 ms] | [2: stamp | text writer or origin] | [4: u32 argument]
 *     | [32: u32 compared bytes] | [64: u48 first sent] | [8: u8 ack]
 *     | [16: u32 length | tags] | u32 length | key | u32 length | value
 */
export function writeOperation(writer: ByteWriter, operation: Operation): void {
  const {
    code,
    flags,
    condition,
    expiry,
    expiryMs,
    ack,
    kind,
    comparedBytes,
    hasRoom,
    key,
    keyStart,
    keyEnd,
    value,
    valueStart,
    valueEnd,
  } = operation
  const named = namesVersion(condition)
  const argument = argumentOf(operation)
  const present =
    (expiry === ExpiryMode.None ? 0 : HAS_EXPIRY) |
    (named || operation.origin !== '' ? HAS_VERSION : 0) |
    (argument === 0 ? 0 : HAS_ARGUMENT) |
    (comparedBytes === 0 ? 0 : HAS_COMPARED) |
    (operation.isResent ? HAS_FIRST_SENT : 0) |
    (ack === AckMode.Local ? 0 : HAS_ACK) |
    (operation.tagsLength === 0 ? 0 : HAS_TAGS)
  if (present === 0 && !hasRoom) {
    writePlain(writer, operation)
    return
  }
  writer
    .u8(code)
    .u8(present)
    .u8(kind)
    .u16(hasRoom ? flags | HAS_ROOM : flags)
    .u8(condition)
  if (hasRoom) writer.u32(operation.maxResultBytes)
  if ((present & HAS_EXPIRY) !== 0) writer.u8(expiry).f64(expiryMs)
  if ((present & HAS_VERSION) !== 0) encodeStamp(writer, operation).text(named ? operation.writer : operation.origin)
  // Clamp the argument to 32 bits. That is harmless: only a SETRANGE offset can be larger, and the
  // clamped offset still exceeds the maximum value size.
  if ((present & HAS_ARGUMENT) !== 0) writer.u32(Math.min(argument, MAX_ARGUMENT))
  if ((present & HAS_COMPARED) !== 0) writer.u32(comparedBytes)
  if ((present & HAS_FIRST_SENT) !== 0) writer.u48(operation.firstSentMs)
  if ((present & HAS_ACK) !== 0) writer.u8(ack)
  if ((present & HAS_TAGS) !== 0) encodeTags(writer, operation)
  writer.block(key, keyStart, keyEnd).block(value, valueStart, valueEnd)
}

/**
 * The fast path of `writeOperation` for the usual operation without optional fields. It checks the
 * capacity of the buffer only once.
 */
function writePlain(writer: ByteWriter, operation: Operation): void {
  const { key, keyStart, keyEnd, value, valueStart, valueEnd } = operation
  const keyBytes = keyEnd - keyStart
  const valueBytes = valueEnd - valueStart
  let at = writer.claim(PLAIN_BYTES + keyBytes + valueBytes)
  const { buffer } = writer
  buffer[at] = operation.code
  buffer[at + 1] = 0
  buffer[at + 2] = operation.kind
  buffer[at + 3] = operation.flags >>> 8
  buffer[at + 4] = operation.flags
  buffer[at + 5] = operation.condition
  at = putLength(buffer, at + 6, keyBytes)
  copyBytes(key, keyStart, keyEnd, buffer, at)
  at = putLength(buffer, at + keyBytes, valueBytes)
  copyBytes(value, valueStart, valueEnd, buffer, at)
}

/** Writes a big-endian 32-bit length, and returns the position after it. */
function putLength(buffer: Buffer, at: number, length: number): number {
  buffer[at] = length >>> 24
  buffer[at + 1] = length >>> 16
  buffer[at + 2] = length >>> 8
  buffer[at + 3] = length
  return at + 4
}

/** Decodes into `operation`, whose key and value then point into the reader's buffer. */
export function readOperation(reader: ByteReader, operation: Operation): Operation {
  // The code and the condition are not validated here. An unknown code is refused before execution,
  // and an unknown condition is never met.
  operation.reset(reader.u8() as Op)
  const present = reader.u8()
  operation.kind = Math.min(reader.u8(), ValueKind.Stream) as ValueKind
  const flags = reader.u16()
  operation.flags = flags & ~HAS_ROOM
  operation.condition = reader.u8() as Condition
  operation.maxResultBytes = (flags & HAS_ROOM) === 0 ? SMALL_RESULT_BYTES : reader.u32()
  if ((present & HAS_EXPIRY) !== 0) {
    const mode = reader.u8()
    if (mode !== ExpiryMode.Keep && mode !== ExpiryMode.In && mode !== ExpiryMode.At)
      throw new MalformedError(`there is no expiry mode ${mode}`)
    const expiryMs = reader.f64()
    if (!(Math.abs(expiryMs) <= MAX_EXPIRY_MS)) throw new MalformedError(`${expiryMs} ms is no expiry`)
    operation.setExpiry(mode, expiryMs)
  }
  if ((present & HAS_VERSION) !== 0) {
    operation.setVersion(reader.u48(), reader.u16(), reader.text())
    if (!namesVersion(operation.condition)) operation.origin = operation.writer
  }
  if ((present & HAS_ARGUMENT) !== 0) setArgument(operation, reader.u32())
  if ((present & HAS_COMPARED) !== 0) operation.comparedBytes = reader.u32()
  if ((present & HAS_FIRST_SENT) !== 0) operation.firstSentMs = reader.u48()
  if ((present & HAS_ACK) !== 0) operation.ack = reader.u8() === AckMode.All ? AckMode.All : AckMode.Replica
  if ((present & HAS_TAGS) !== 0) decodeTags(reader, operation)
  const keyBytes = reader.u32()
  const keyStart = reader.skip(keyBytes)
  const valueBytes = reader.u32()
  const valueStart = reader.skip(valueBytes)
  return operation
    .setKey(reader.buffer, keyStart, keyStart + keyBytes)
    .setValue(reader.buffer, valueStart, valueStart + valueBytes)
}

/** The flags in the first byte of an encoded outcome. */
export const EXISTED = 1
export const WRITTEN = 2
const HAS_ENTRY = 4
const FAILED = 8
const HAS_USAGE = 16
const HAS_COUNT = 32
const HAS_TOKEN = 64
const REQUIREMENT_MET = 128
/**
 * A bit in the length of an encoded outcome, set if `changedAgoUs` follows. Only the response to an
 * operation with `Flag.WantChange` can have it.
 */
const HAS_CHANGE = 2 ** 31
/** The encoding of a `Usage.frequency` of `null`. */
const NOT_TRACKED = -1

/**
 * Encodes an outcome. The response to a single operation has one outcome, after the byte
 * `ResponseStatus.Done`. The response to a transaction has one for each executed operation, after
 * that operation's index.
 *
 *     u8 flags | [8: text error] | u32 length | [its top bit: u32 µs since the change]
 *     | stamp | text writer | [32: u32 count]
 *     | [16: u32 bytes | f64 idle ms | f64 frequency] | [64: stamp | text: token] | [4: entry]
 */
export function writeOutcome(writer: ByteWriter, outcome: Outcome): void {
  const { error, existed, written, entry, length, count, requirementMet, usage, token, writer: author } = outcome
  writer.u8(
    (existed ? EXISTED : 0) |
      (written ? WRITTEN : 0) |
      (entry === null ? 0 : HAS_ENTRY) |
      (error === null ? 0 : FAILED) |
      (usage === null ? 0 : HAS_USAGE) |
      (count === 0 ? 0 : HAS_COUNT) |
      (token === null ? 0 : HAS_TOKEN) |
      (requirementMet ? REQUIREMENT_MET : 0),
  )
  if (error !== null) writer.text(error)
  if (outcome.changedAgoUs > 0) writer.u32(length + HAS_CHANGE).u32(outcome.changedAgoUs)
  else writer.u32(length)
  encodeStamp(writer, outcome).text(author)
  if (count !== 0) writer.u32(count)
  if (usage !== null)
    writer
      .u32(usage.memoryBytes)
      .f64(usage.idleMs)
      .f64(usage.frequency ?? NOT_TRACKED)
  if (token !== null) encodeStamp(writer, token).text(token.writer)
  if (entry !== null) encodeEntry(writer, entry, true, false)
}

/** Decodes an outcome. Its entry points into the reader's buffer. */
export function readOutcome(reader: ByteReader, into: Result = new Result()): Outcome {
  const bits = reader.u8()
  into.existed = (bits & EXISTED) !== 0
  into.written = (bits & WRITTEN) !== 0
  into.error = (bits & FAILED) !== 0 ? errorCode(reader.text()) : null
  const length = reader.u32()
  into.length = length < HAS_CHANGE ? length : length - HAS_CHANGE
  into.changedAgoUs = length < HAS_CHANGE ? 0 : reader.u32()
  readVersion(reader, into)
  into.requirementMet = (bits & REQUIREMENT_MET) !== 0
  into.count = (bits & HAS_COUNT) !== 0 ? reader.u32() : 0
  into.usage =
    (bits & HAS_USAGE) !== 0
      ? { memoryBytes: reader.u32(), idleMs: reader.f64(), frequency: readTracked(reader) }
      : null
  into.token = (bits & HAS_TOKEN) !== 0 ? { ms: reader.u48(), counter: reader.u16(), writer: reader.text() } : null
  into.entry = (bits & HAS_ENTRY) !== 0 ? decodeEntry(reader, new Entry()) : null
  return into
}

function readTracked(reader: ByteReader): number | null {
  const value = reader.f64()
  return value === NOT_TRACKED ? null : value
}

const WRITERS = new NameCache()

export function readVersion(reader: ByteReader, into: Result): void {
  into.ms = reader.u48()
  into.counter = reader.u16()
  const length = reader.u8()
  into.writer = WRITERS.nameAt(reader.buffer, reader.skip(length), length)
}

/** First byte of the response to an operation. */
export const ResponseStatus = codes('ResponseStatus', {
  Done: 0,
  /** In a batch: a GET has found an entry, which follows in a short form. */
  Value: 1,
  /**
   * Not executed: the receiver is not the primary of the slot. This byte is followed by the slot's
   * leadership term as the receiver knows it.
   */
  Refused: 2,
  /** Not executed: the code and message of an error follow. */
  Error: 3,
  /** In a batch: not executed, and must be sent as a single request. */
  RetrySingle: 4,
  /**
   * Not executed: the sender must first reserve response memory. The size of the result follows as
   * a u32.
   */
  NoRoom: 5,
  /**
   * Not executed: too many large results are in flight to the sender. A u48 follows: the total
   * bytes of large results sent to it so far (see `ResponseWindow`).
   */
  WindowFull: 6,
  /** In a batch: the response to a transaction or script follows, after its length as a u32. */
  Unit: 7,
  /** Ends the response to a batch that took too long: the remaining requests were not executed. */
  Postponed: 8,
  /** Not executed: a script needs a key of another slot, so the sender must lock its keys. */
  NeedsLocks: 9,
})

/**
 * The encoding of the leadership term that follows `ResponseStatus.Refused` in the response to an
 * operation. It is the slot's term as the refusing member knows it, or `null`.
 */
export const KNOWN_TERM = {
  write(writer: ByteWriter, term: Term | null): void {
    writer.u8(term === null ? 0 : 1)
    if (term !== null) encodeTerm(writer, term)
  },
  read: (reader: ByteReader): Term | null => (reader.u8() === 1 ? decodeTerm(reader) : null),
}

export function writeError(writer: ByteWriter, error: CacheError): ByteWriter {
  if (error instanceof NoRoomError) return writer.u8(ResponseStatus.NoRoom).u32(error.bytes)
  return writer.u8(ResponseStatus.Error).text(error.code).block(Buffer.from(error.message))
}

export function encodeWindowFull(sentBytes: number): Buffer {
  return new ByteWriter(8).u8(ResponseStatus.WindowFull).u48(sentBytes).view()
}

export function encodeError(error: CacheError, timing: Timing | null = null): Buffer {
  return writeTiming(writeError(new ByteWriter(64), error), timing).view()
}

export const TIMING_BYTES = 12
const MAX_PHASE_US = 0xffffffff

/**
 * Appends to a response how long the request spent in each phase at the primary. Only requests that
 * were forwarded alone, not in a batch, get these durations.
 *
 *     u32 µs queue | u32 µs execute | u32 µs replicate [| u8 index in `WAIT_REASONS`]
 *
 * The last byte is omitted if the request did not wait.
 */
export function writeTiming(writer: ByteWriter, timing: Timing | null): ByteWriter {
  if (timing === null) return writer
  const { queueMs, executeMs, replicateMs, waitedFor } = timing.update()
  for (const ms of [queueMs, executeMs, replicateMs]) writer.u32(Math.min(Math.round(ms * 1000), MAX_PHASE_US))
  return waitedFor === '' ? writer : writer.u8(WAIT_REASONS.indexOf(waitedFor))
}

export function readTiming(reader: ByteReader, timing: Timing | null): void {
  if (timing === null || reader.remaining < TIMING_BYTES) return
  const ms = (): number => reader.u32() / 1000
  timing.addRemote(ms(), ms(), ms(), reader.remaining > 0 ? WAIT_REASONS[reader.u8()] : undefined)
}

/** Decodes the error that follows `ResponseStatus.Error`. */
export function readError(reader: ByteReader): CacheError {
  return new CacheError(errorCode(reader.text()), reader.block().toString())
}

export function errorCode(text: string): ErrorCode {
  return Object.hasOwn(ERRORS, text) ? (text as ErrorCode) : 'INTERNAL'
}
