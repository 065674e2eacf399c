/**
 * HyperLogLog: estimates the number of different elements, with a standard error of 0.81 %. The
 * format, the hash and the estimate are those of Redis (`hyperloglog.c`), so values can be copied
 * between both servers, and give the same numbers.
 *
 *     value    "HYLL" | u8 0 for dense, 1 for sparse | 3 unused bytes | u64 estimate | registers
 *     dense    16,384 registers of 6 bits, from the lowest bit of each byte on
 *     sparse   runs of n + 1 registers: 00nnnnnn and 01nnnnnn nnnnnnnn are 0, 1vvvvvnn is v + 1
 *
 * The stored estimate is little-endian, and outdated if its highest bit is set. The estimator is
 * that of O. Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", 2017.
 */
import { startsWith } from '../lib/bytes.ts'
import { murmurHash64A } from '../lib/murmur-hash.ts'
import type { ErrorCode } from './errors.ts'
import type { PatchWriter } from './patch.ts'

const MAGIC = Buffer.from('HYLL')
const ENCODING_AT = 4
const DENSE = 0
const SPARSE = 1
const HEADER_BYTES = 16
/** The bit in the last byte of the header that marks the stored estimate as outdated. */
const OUTDATED = 0x80
const SEED = 0xadc83b19

const INDEX_BITS = 14
const REGISTERS = 2 ** INDEX_BITS
/**
 * The low bits of an element's 64-bit hash select a register. This is the number of remaining bits,
 * from which the register's value (the rank) is computed.
 */
const RANK_BITS = 64 - INDEX_BITS
const DENSE_BYTES = HEADER_BYTES + (REGISTERS * 6) / 8

/**
 * The size limit, in bytes, of a HyperLogLog in the sparse encoding. It equals the default
 * `hll-sparse-max-bytes` of Redis.
 */
const MAX_SPARSE_BYTES = 3000
/** A longer sparse value has more runs than there are registers. */
const MAX_VALID_BYTES = HEADER_BYTES + 2 * REGISTERS
const MAX_SPARSE_VALUE = 32
const MAX_VALUE_RUN = 4
const MAX_SHORT_RUN = 64
const LONG_ZEROS = 0x40
const VALUES = 0x80

/** A hashed element: u16 index of its register | u8 rank. */
const HASHED_BYTES = 3
/** The patch for more elements than this would be longer than the whole value. */
const MAX_PATCHED_ELEMENTS = 1024

/** `changesNothing` reads a sparse value once for each element, so it tries at most this many. */
const MAX_PROBED_ELEMENTS = 4

/** Scratch space: how many registers have each value. */
const counts = new Int32Array(64)
/** Scratch space for four partial sets of counts, or for how often each sparse run occurs. */
const tally = new Int32Array(256)

/** Elements as ranges of one buffer. */
interface Elements {
  readonly buffer: Buffer
  readonly count: number
  start(i: number): number
  end(i: number): number
}

/** Hashes the elements from index `first` on for `HyperLogLog.add`. O(their total length). */
export function hashElements(elements: Elements, first: number): Buffer {
  const hashed = Buffer.allocUnsafe((elements.count - first) * HASHED_BYTES)
  for (let i = first, at = 0; i < elements.count; i++) {
    const { high, low } = murmurHash64A(elements.buffer, elements.start(i), elements.end(i), SEED)
    // The low bits of the hash select the register. The value for the register is the number of
    // trailing zero bits in the rest of the hash, plus one.
    const rest = low >>> INDEX_BITS
    hashed[at++] = (low & (REGISTERS - 1)) >>> 8
    hashed[at++] = low
    hashed[at++] = 1 + (rest === 0 ? 32 - INDEX_BITS + trailingZeros(high) : trailingZeros(rest))
  }
  return hashed
}

/**
 * True only if `value` is a valid HyperLogLog that the result of `hashElements` leaves as it is.
 * That is the common case, and needs no expanded registers. False says nothing.
 */
export function changesNothing(value: Buffer, hashed: Buffer): boolean {
  if (hashed.length < HASHED_BYTES || hashed.length > MAX_PROBED_ELEMENTS * HASHED_BYTES) return false
  if (!isHyperLogLog(value)) return false
  for (let at = 0; at + HASHED_BYTES <= hashed.length; at += HASHED_BYTES) {
    const index = hashed.readUInt16BE(at) % REGISTERS
    const rank = value[ENCODING_AT] === DENSE ? registerOf(value, index) : sparseRegisterOf(value, index)
    if (rank < ((hashed[at + 2] as number) & 63)) return false
  }
  return true
}

/** Returns -1 if the runs do not cover exactly all registers. */
function sparseRegisterOf(value: Buffer, wanted: number): number {
  const { length } = value
  let rank = 0
  let index = 0
  for (let at = HEADER_BYTES; at < length && index <= REGISTERS; at++) {
    const run = value[at] as number
    if (run < LONG_ZEROS) index += run + 1
    else if (run < VALUES) index += longZerosAt(value, at++)
    else {
      const next = index + (run & 3) + 1
      if (index <= wanted && wanted < next) rank = rankOfRun(run)
      index = next
    }
  }
  return index === REGISTERS ? rank : -1
}

function trailingZeros(word: number): number {
  return 32 - Math.clz32(~word & (word - 1))
}

/** Estimates the number of different elements of an encoded HyperLogLog. O(its length). */
export function estimateOf(value: Buffer): number | ErrorCode {
  if (!isHyperLogLog(value)) return 'NOT_A_HYPERLOGLOG'
  if (value[ENCODING_AT] === DENSE) countDense(value)
  else if (!countSparse(value)) return 'HYPERLOGLOG_DAMAGED'
  return estimateFromCounts()
}

/** Fills `counts`. Neighbouring registers have separate counters, so that the CPU overlaps them. */
function countDense(dense: Buffer): void {
  tally.fill(0)
  for (let at = HEADER_BYTES; at < DENSE_BYTES; at += 3) {
    const four = threeBytes(dense, at)
    ;(tally[four & 63] as number)++
    ;(tally[64 + ((four >>> 6) & 63)] as number)++
    ;(tally[128 + ((four >>> 12) & 63)] as number)++
    ;(tally[192 + (four >>> 18)] as number)++
  }
  counts.fill(0)
  for (let i = 0; i < tally.length; i++) (counts[i & 63] as number) += tally[i] as number
}

/** Fills `counts`. Returns false if the runs do not cover exactly all registers. */
function countSparse(value: Buffer): boolean {
  tally.fill(0)
  counts.fill(0)
  const { length } = value
  if (length > MAX_VALID_BYTES) return false
  let zeros = 0
  for (let at = HEADER_BYTES; at < length; at++) {
    const run = value[at] as number
    if ((run & (VALUES | LONG_ZEROS)) === LONG_ZEROS) zeros += longZerosAt(value, at++)
    else (tally[run] as number)++
  }
  for (let run = 0; run < LONG_ZEROS; run++) zeros += (run + 1) * (tally[run] as number)
  let others = 0
  for (let run = VALUES; run < tally.length; run++) {
    const registers = ((run & 3) + 1) * (tally[run] as number)
    ;(counts[rankOfRun(run)] as number) += registers
    others += registers
  }
  counts[0] = zeros
  return zeros + others === REGISTERS
}

/** The length of the run of two bytes at `at`. An incomplete run is longer than all registers. */
function longZerosAt(value: Buffer, at: number): number {
  return (((value[at] as number) - LONG_ZEROS) << 8) + (value[at + 1] ?? REGISTERS) + 1
}

function rankOfRun(run: number): number {
  return ((run >>> 2) & 31) + 1
}

function estimateFromCounts(): number {
  let sum = REGISTERS * tau((REGISTERS - (counts[RANK_BITS + 1] as number)) / REGISTERS)
  for (let rank = RANK_BITS; rank > 0; rank--) sum = (sum + (counts[rank] as number)) / 2
  sum += REGISTERS * sigma((counts[0] as number) / REGISTERS)
  return Math.round(((0.5 / Math.LN2) * REGISTERS * REGISTERS) / sum)
}

/** Whether a string has the header of a HyperLogLog. Its registers may still be damaged. */
function isHyperLogLog(value: Buffer): boolean {
  if (value.length < HEADER_BYTES || !startsWith(value, 0, value.length, MAGIC)) return false
  return value[ENCODING_AT] === SPARSE || (value[ENCODING_AT] === DENSE && value.length === DENSE_BYTES)
}

/**
 * The registers of one HyperLogLog, or of the union of several. In memory, the registers always use
 * the dense encoding, even if they were read from a sparse value.
 */
export class HyperLogLog {
  /**
   * The header and the registers, plus one byte of padding so that every register can be read as
   * two bytes.
   */
  readonly #dense = Buffer.alloc(DENSE_BYTES + 1)
  #isEmpty = true
  /**
   * Whether the result may use the sparse encoding. False once a value in the dense encoding was
   * merged in, as in Redis.
   */
  #maySparse = true
  /** How many registers have each value. Valid only as long as `#maySparse` is true. */
  readonly #counts = new Int32Array(64).fill(REGISTERS, 0, 1)

  clear(): this {
    this.#counts.fill(0)[0] = REGISTERS
    this.#dense.fill(0)
    this.#isEmpty = true
    this.#maySparse = true
    return this
  }

  /**
   * Merges an encoded HyperLogLog into this one, so that this one counts the union of their
   * elements. After an error, the registers are undefined.
   */
  merge(value: Buffer): ErrorCode | null {
    if (!isHyperLogLog(value)) return 'NOT_A_HYPERLOGLOG'
    const wasEmpty = this.#isEmpty
    this.#isEmpty = false
    if (value[ENCODING_AT] === SPARSE) return this.#mergeSparse(value)
    this.#maySparse = false
    if (wasEmpty) this.#dense.set(value)
    else this.#mergeDense(value)
    return null
  }

  /** Adds the result of `hashElements`, and returns the indexes of the changed registers. */
  add(hashed: Buffer): number[] {
    const changed: number[] = []
    this.#isEmpty = false
    for (let at = 0; at + HASHED_BYTES <= hashed.length; at += HASHED_BYTES) {
      const index = hashed.readUInt16BE(at) % REGISTERS
      if (this.#raise(index, (hashed[at + 2] as number) & 63)) changed.push(index)
    }
    return changed
  }

  /**
   * Writes the patch that updates the `changed` registers in the one value that was merged. Returns
   * false if that value must be replaced instead, because it is sparse or has too many changes.
   */
  writePatch(changed: readonly number[], patch: PatchWriter): boolean {
    if (this.#maySparse || changed.length > MAX_PATCHED_ELEMENTS) return false
    patch.begin(DENSE_BYTES).put(0, this.encode(), 0, HEADER_BYTES)
    for (const index of changed) {
      const at = HEADER_BYTES + ((6 * index) >>> 3)
      patch.put(at, this.#dense, at, Math.min(at + 2, DENSE_BYTES))
    }
    return true
  }

  estimate(): number {
    if (this.#maySparse) counts.set(this.#counts)
    else countDense(this.#dense)
    return estimateFromCounts()
  }

  /**
   * Encodes the registers as a Redis value, whose cached estimate is marked as outdated. The buffer
   * is valid until the next change.
   */
  encode(): Buffer {
    const sparse = this.#maySparse ? this.#sparse() : null
    const value = sparse ?? this.#dense.subarray(0, DENSE_BYTES)
    value.fill(0, 0, HEADER_BYTES).set(MAGIC)
    value[ENCODING_AT] = sparse === null ? DENSE : SPARSE
    value[HEADER_BYTES - 1] = OUTDATED
    return value
  }

  #raise(index: number, rank: number): boolean {
    const dense = this.#dense
    const old = registerOf(dense, index)
    if (rank <= old) return false
    ;(this.#counts[old] as number)--
    ;(this.#counts[rank] as number)++
    const at = HEADER_BYTES + ((6 * index) >>> 3)
    const flipped = (old ^ rank) << ((6 * index) & 7)
    dense[at] = (dense[at] as number) ^ flipped
    dense[at + 1] = (dense[at + 1] as number) ^ (flipped >>> 8)
    return true
  }

  /**
   * Merges a HyperLogLog in the dense encoding: each register becomes the maximum of its own value
   * and the other's. Every three bytes hold four registers.
   */
  #mergeDense(value: Buffer): void {
    const dense = this.#dense
    for (let at = HEADER_BYTES; at < DENSE_BYTES; at += 3) {
      const own = threeBytes(dense, at)
      const other = threeBytes(value, at)
      const merged = higherOf(own, other) | (higherOf(own >>> 6, other >>> 6) << 6)
      dense[at] = merged
      dense[at + 1] = merged >>> 8
      dense[at + 2] = merged >>> 16
    }
  }

  #mergeSparse(value: Buffer): ErrorCode | null {
    const { length } = value
    let index = 0
    for (let at = HEADER_BYTES; at < length && index <= REGISTERS; at++) {
      const run = value[at] as number
      if (run < LONG_ZEROS) index += run + 1
      else if (run < VALUES) index += longZerosAt(value, at++)
      else
        for (let left = run & 3; left >= 0; left--, index++) if (index < REGISTERS) this.#raise(index, rankOfRun(run))
    }
    return index === REGISTERS ? null : 'HYPERLOGLOG_DAMAGED'
  }

  /** Encodes the registers in the sparse format. Returns `null` if they do not fit into it. */
  #sparse(): Buffer | null {
    const value = Buffer.allocUnsafe(MAX_SPARSE_BYTES + 2)
    let at = HEADER_BYTES
    for (let index = 0, run = 1; index < REGISTERS; index += run) {
      const rank = registerOf(this.#dense, index)
      const most = Math.min(REGISTERS - index, MAX_VALUE_RUN)
      if (rank === 0) run = nextNonZero(this.#dense, index) - index
      else for (run = 1; run < most && registerOf(this.#dense, index + run) === rank; ) run++
      if (rank > 0) value[at++] = VALUES | ((rank - 1) << 2) | (run - 1)
      else if (run <= MAX_SHORT_RUN) value[at++] = run - 1
      else at = value.writeUInt16BE((LONG_ZEROS << 8) | (run - 1), at)
      if (rank > MAX_SPARSE_VALUE || at > MAX_SPARSE_BYTES) return null
    }
    return value.subarray(0, at)
  }
}

function threeBytes(bytes: Buffer, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8) | ((bytes[at + 2] as number) << 16)
}

/** Compares the registers in bits 0 to 5 and 12 to 17 of two words, and returns the higher ones. */
function higherOf(one: number, other: number): number {
  const REGISTER_BITS = 0x3f03f
  const BORROW_BITS = 0x40040
  // A borrow bit survives the subtraction if the register of `one` is at least as high.
  const isHigher = (((one & REGISTER_BITS) | BORROW_BITS) - (other & REGISTER_BITS)) & BORROW_BITS
  const mask = isHigher - (isHigher >>> 6)
  return (one & mask) | (other & (mask ^ REGISTER_BITS))
}

/** The index of the first register from `from` on that is not 0, or `REGISTERS`. */
function nextNonZero(dense: Buffer, from: number): number {
  let index = from
  for (; index < REGISTERS && registerOf(dense, index) === 0; index++)
    while (
      (index & 3) === 3 &&
      index + 4 < REGISTERS &&
      threeBytes(dense, HEADER_BYTES + 3 * ((index + 1) >>> 2)) === 0
    )
      index += 4
  return index
}

function registerOf(dense: Buffer, index: number): number {
  const at = HEADER_BYTES + ((6 * index) >>> 3)
  return (((dense[at] as number) | ((dense[at + 1] as number) << 8)) >>> ((6 * index) & 7)) & 63
}

/**
 * The function sigma of Ertl's HyperLogLog estimator, which corrects for registers that are still
 * 0. `x` is the fraction of the registers that are 0.
 */
function sigma(x: number): number {
  if (x === 1) return Number.POSITIVE_INFINITY
  let sum = x
  for (let power = x * x, weight = 1; sum + power * weight !== sum; power *= power, weight *= 2) sum += power * weight
  return sum
}

/**
 * The function tau of Ertl's HyperLogLog estimator, which corrects for registers that have the
 * highest possible value. `x` is the fraction of the registers that are below that value.
 */
function tau(x: number): number {
  if (x === 0 || x === 1) return 0
  let sum = 1 - x
  for (let root = Math.sqrt(x), weight = 0.5; ; root = Math.sqrt(root), weight /= 2) {
    const next = sum - (1 - root) ** 2 * weight
    if (next === sum) return sum / 3
    sum = next
  }
}
