/** CRC-64 with the polynomial of Jones, as Redis uses it for DUMP and RDB files (`crc64.c`). */

/** The polynomial with reversed bits. */
const POLYNOMIAL = 0x95ac9329ac4bc9b5n

/** V8 may enter optimized code only at the next call, so one long call can be 20 times slower. */
const PIECE_BYTES = 16 * 1024

/** Four tables: the checksum of each byte with 0 to 3 zeros after it (slicing-by-4). */
const LOW = new Int32Array(4 * 256)
const HIGH = new Int32Array(4 * 256)
for (let byte = 0; byte < 256; byte++) {
  for (let crc = BigInt(byte), at = byte; at < LOW.length; at += 256) {
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1n) === 0n ? crc >> 1n : (crc >> 1n) ^ POLYNOMIAL
    LOW[at] = Number(crc & 0xffffffffn)
    HIGH[at] = Number(crc >> 32n)
  }
}

export class Crc64 {
  #low = 0
  #high = 0

  /** Adds `bytes[start, end)`. */
  update(bytes: Buffer, start: number = 0, end: number = bytes.length): this {
    let low = this.#low
    let high = this.#high
    let i = start
    for (; i + 4 <= end; i += 4) {
      const a = 768 + ((low ^ (bytes[i] as number)) & 0xff)
      const b = 512 + (((low >>> 8) ^ (bytes[i + 1] as number)) & 0xff)
      const c = 256 + (((low >>> 16) ^ (bytes[i + 2] as number)) & 0xff)
      const d = (low >>> 24) ^ (bytes[i + 3] as number)
      low = high ^ (LOW[a] as number) ^ (LOW[b] as number) ^ (LOW[c] as number) ^ (LOW[d] as number)
      high = (HIGH[a] as number) ^ (HIGH[b] as number) ^ (HIGH[c] as number) ^ (HIGH[d] as number)
    }
    for (; i < end; i++) {
      const at = (low ^ (bytes[i] as number)) & 0xff
      low = ((low >>> 8) | (high << 24)) ^ (LOW[at] as number)
      high = (high >>> 8) ^ (HIGH[at] as number)
    }
    this.#low = low
    this.#high = high
    return this
  }

  /** Returns the checksum as 8 bytes, little-endian. */
  digest(): Buffer {
    const sum = Buffer.allocUnsafe(8)
    sum.writeInt32LE(this.#low | 0)
    sum.writeInt32LE(this.#high | 0, 4)
    return sum
  }
}

/** Returns the checksum of `bytes[0, end)` as 8 bytes, the lowest first. */
export function crc64(bytes: Buffer, end: number = bytes.length): Buffer {
  const sum = new Crc64()
  for (let at = 0; at < end; at += PIECE_BYTES) sum.update(bytes, at, Math.min(end, at + PIECE_BYTES))
  return sum.digest()
}
