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
import type { ErrorCode } from './errors.ts'
import type { PatchWriter } from './patch.ts'

const MAGIC = 'HYLL'
const ENCODING_AT = 4
const DENSE = 0
const SPARSE = 1
const ESTIMATE_AT = 8
const OUTDATED = 1n << 63n
const HEADER_BYTES = 16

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
const MAX_SPARSE_VALUE = 32
const MAX_VALUE_RUN = 4
const MAX_SHORT_RUN = 64
const LONG_ZEROS = 0x40
const VALUES = 0x80

/** A hashed element: u16 index of its register | u8 rank. */
const HASHED_BYTES = 3
/** The patch for more elements than this would be longer than the whole value. */
const MAX_PATCHED_ELEMENTS = 1024

/** Hashes `count` elements for `HyperLogLog.add`. O(total length of the elements). */
export function hashElements(count: number, elementAt: (i: number) => Buffer): Buffer {
  const hashed = Buffer.allocUnsafe(count * HASHED_BYTES)
  for (let i = 0; i < count; i++) {
    const hash = murmurHash64A(elementAt(i))
    const rest = (hash >> BigInt(INDEX_BITS)) | (1n << BigInt(RANK_BITS))
    // The low bits of the hash select the register. The value for the register is the number of
    // trailing zero bits in the rest of the hash, plus one.
    const at = hashed.writeUInt16BE(Number(hash & BigInt(REGISTERS - 1)), i * HASHED_BYTES)
    hashed[at] = (rest & -rest).toString(2).length
  }
  return hashed
}

/** Whether a string has the header of a HyperLogLog. Its registers may still be damaged. */
function isHyperLogLog(value: Buffer): boolean {
  if (value.length < HEADER_BYTES || value.toString('latin1', 0, MAGIC.length) !== MAGIC) return false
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

  clear(): this {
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
    const counts = new Uint32Array(64)
    for (let at = HEADER_BYTES; at < DENSE_BYTES; at += 3) {
      const four = threeBytes(this.#dense, at)
      for (let shift = 0; shift < 24; shift += 6) (counts[(four >>> shift) & 63] as number)++
    }
    let sum = REGISTERS * tau((REGISTERS - (counts[RANK_BITS + 1] as number)) / REGISTERS)
    for (let rank = RANK_BITS; rank > 0; rank--) sum = (sum + (counts[rank] as number)) / 2
    sum += REGISTERS * sigma((counts[0] as number) / REGISTERS)
    return Math.round(((0.5 / Math.LN2) * REGISTERS * REGISTERS) / sum)
  }

  /**
   * Encodes the registers as a Redis value, whose cached estimate is marked as outdated. The buffer
   * is valid until the next change.
   */
  encode(): Buffer {
    const sparse = this.#maySparse ? this.#sparse() : null
    const value = sparse ?? this.#dense.subarray(0, DENSE_BYTES)
    value.fill(0, 0, HEADER_BYTES).write(MAGIC, 'latin1')
    value[ENCODING_AT] = sparse === null ? DENSE : SPARSE
    value.writeBigUInt64LE(OUTDATED, ESTIMATE_AT)
    return value
  }

  #raise(index: number, rank: number): boolean {
    const dense = this.#dense
    const old = registerOf(dense, index)
    if (rank <= old) return false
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
      const [own, other] = [threeBytes(dense, at), threeBytes(value, at)]
      let merged = 0
      for (let mask = 63; mask < 1 << 24; mask <<= 6) merged |= Math.max(own & mask, other & mask)
      dense[at] = merged
      dense[at + 1] = merged >>> 8
      dense[at + 2] = merged >>> 16
    }
  }

  #mergeSparse(value: Buffer): ErrorCode | null {
    let index = 0
    for (let at = HEADER_BYTES; at < value.length && index <= REGISTERS; at++) {
      const run = value[at] as number
      if (run < LONG_ZEROS) index += run + 1
      else if (run < VALUES) index += ((run - LONG_ZEROS) << 8) + (value[++at] ?? REGISTERS) + 1
      else
        for (let left = run & 3; left >= 0; left--, index++)
          if (index < REGISTERS) this.#raise(index, ((run >>> 2) & 31) + 1)
    }
    return index === REGISTERS ? null : 'HYPERLOGLOG_DAMAGED'
  }

  /** Encodes the registers in the sparse format. Returns `null` if they do not fit into it. */
  #sparse(): Buffer | null {
    const value = Buffer.allocUnsafe(MAX_SPARSE_BYTES + 2)
    let at = HEADER_BYTES
    for (let index = 0, run = 1; index < REGISTERS; index += run) {
      const rank = registerOf(this.#dense, index)
      const most = Math.min(REGISTERS - index, rank === 0 ? REGISTERS : MAX_VALUE_RUN)
      for (run = 1; run < most && registerOf(this.#dense, index + run) === rank; ) run++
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

const MURMUR_FACTOR = 0xc6a4a7935bd1e995n
const MURMUR_SEED = 0xadc83b19n

/** MurmurHash64A by Austin Appleby, with the seed of Redis. */
function murmurHash64A(bytes: Buffer): bigint {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const wholeEnd = bytes.length & ~7
  let hash = MURMUR_SEED ^ multiplied(BigInt(bytes.length))
  for (let at = 0; at < wholeEnd; at += 8)
    hash = multiplied(hash ^ multiplied(folded(multiplied(view.getBigUint64(at, true)))))
  for (let at = wholeEnd; at < bytes.length; at++) hash ^= BigInt(bytes[at] as number) << BigInt(8 * (at - wholeEnd))
  if (wholeEnd < bytes.length) hash = multiplied(hash)
  return folded(multiplied(folded(hash)))
}

function multiplied(value: bigint): bigint {
  return BigInt.asUintN(64, value * MURMUR_FACTOR)
}

function folded(value: bigint): bigint {
  return BigInt.asUintN(64, value ^ (value >> 47n))
}
