/** CRC-64 with the polynomial of Jones, as Redis uses it for DUMP and RDB files (`crc64.c`). */

/** The polynomial with reversed bits. */
const POLYNOMIAL = 0x95ac9329ac4bc9b5n

const LOW = new Uint32Array(256)
const HIGH = new Uint32Array(256)
for (let byte = 0; byte < 256; byte++) {
  let crc = BigInt(byte)
  for (let bit = 0; bit < 8; bit++) crc = (crc & 1n) === 0n ? crc >> 1n : (crc >> 1n) ^ POLYNOMIAL
  LOW[byte] = Number(crc & 0xffffffffn)
  HIGH[byte] = Number(crc >> 32n)
}

export class Crc64 {
  #low = 0
  #high = 0

  /** Adds `bytes[start, end)`. */
  update(bytes: Buffer, start: number = 0, end: number = bytes.length): this {
    let [low, high] = [this.#low, this.#high]
    for (let i = start; i < end; i++) {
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
  return new Crc64().update(bytes, 0, end).digest()
}
