/**
 * Loan messages. Keys are recalled by their hashes, so a collision only ends a loan early.
 *
 *     recalls          u48 number of recalls so far | u8 all | u16 n | n x u32 hash
 *     RECALL call      text sender | recalls. The response is empty, and confirms them
 *     BORROW call      text sender | u48 number of confirmed recalls | u8 gives everything back |
 *                      u16 n | n x (u32 length | wanted key) | any number of (u32 length | read key)
 *     BORROW response  empty for a refusal, or recalls | n x (u32 lifetime in ms [| value])
 *
 * A call names its sender, because a relayed one seems to come from the member that relays it.
 * A lifetime of 0 refuses the key. A value has the form of `value-messages.ts`.
 */
import type { ByteReader, ByteWriter } from '../../lib/bytes.ts'

/** All recalls that a borrower has not confirmed. */
export interface Recalls {
  /** Names these and all earlier recalls in a confirmation. */
  readonly number: number
  /** `null` recalls everything. */
  readonly hashes: readonly number[] | null
}

export function writeRecalls(writer: ByteWriter, { number, hashes }: Recalls): ByteWriter {
  writer.u48(number).u8(hashes === null ? 1 : 0)
  writer.u16(hashes?.length ?? 0)
  for (const hash of hashes ?? []) writer.u32(hash)
  return writer
}

export function readRecalls(reader: ByteReader): Recalls {
  const [number, isAll] = [reader.u48(), reader.u8() === 1]
  const hashes: number[] = []
  for (let left = reader.u16(); left > 0; left--) hashes.push(reader.u32())
  return { number, hashes: isAll ? null : hashes }
}
