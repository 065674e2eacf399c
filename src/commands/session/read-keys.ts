/**
 * Read keys: the keys that a forwarded script has read, for CLIENT TRACKING at the member of its
 * client. They travel in front of the script's reply, which never begins with one of these bytes:
 *
 *     u8 0 | u32 n | n x block key | reply
 *     u8 1 | reply                             if the keys are too many to report
 */
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'

const LISTED = 0
const TOO_MANY = 1
/** The memory for the keys of one script, of which each takes `KEY_OVERHEAD_BYTES` more. */
const MAX_BYTES = 512 * 1024
const KEY_OVERHEAD_BYTES = 48

export class ReadKeys {
  readonly #keys = new Set<string>()
  #bytes = 0

  /** Records a key, given as a latin1 string. */
  remember(key: string): void {
    if (this.#bytes > MAX_BYTES || this.#keys.has(key)) return
    this.#keys.add(key)
    this.#bytes += key.length + KEY_OVERHEAD_BYTES
  }

  prependTo(reply: Buffer): Buffer {
    if (this.#bytes > MAX_BYTES) return Buffer.concat([Buffer.of(TOO_MANY), reply])
    const writer = new ByteWriter().u8(LISTED).u32(this.#keys.size)
    for (const key of this.#keys) writer.block(Buffer.from(key, 'latin1'))
    return Buffer.concat([writer.view(), reply])
  }
}

/** Splits the result of a forwarded script. `keys` is `null` if they were too many to report. */
export function splitReadKeys(result: Buffer): { keys: readonly string[] | null; reply: Buffer } {
  if (result[0] === TOO_MANY) return { keys: null, reply: result.subarray(1) }
  if (result[0] !== LISTED) return { keys: [], reply: result }
  const reader = new ByteReader(result, 1)
  const keys: string[] = []
  for (let left = reader.u32(); left > 0; left--) keys.push(reader.block().toString('latin1'))
  return { keys, reply: result.subarray(reader.at) }
}
