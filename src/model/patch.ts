/**
 * Patch: the command of a delta that changes a string. APPEND, SETRANGE, SETBIT, BITFIELD and PFADD
 * all have a patch as their effect.
 *
 *     patch   u8 255 | u32 new length of the string | pieces
 *     piece   u32 offset | u32 length | bytes
 *
 * A patch never shortens a string. New bytes that no piece covers are zero. Commands only read the
 * stored string, and the store applies their patch once it has accepted the write. So a refused
 * write changes nothing.
 */
import { ByteWriter, copyBytes } from '../lib/bytes.ts'

/** The first byte of a patch. No command on collections has this code. */
const PATCH_CODE = 255
const HEADER_BYTES = 5
const PIECE_HEADER_BYTES = 8

/** The patch in `command[start, end)`. */
interface Patch {
  readonly command: Buffer
  readonly start: number
  readonly end: number
}

/** A patch that is being written. The object is reused. */
export class PatchWriter implements Patch {
  readonly #writer = ByteWriter.scratch()
  readonly start = 0

  get command(): Buffer {
    return this.#writer.buffer
  }

  get end(): number {
    return this.#writer.length
  }

  /** Begins a patch after which the string has `length` bytes. */
  begin(length: number): this {
    this.#writer.reset()
    this.#writer.u8(PATCH_CODE).u32(length)
    return this
  }

  put(offset: number, bytes: Buffer, start: number, end: number): void {
    this.#writer.u32(offset).block(bytes, start, end)
  }

  putByte(offset: number, byte: number): void {
    this.#writer.u32(offset).u32(1).u8(byte)
  }
}

export function isPatch({ command, start, end }: Patch): boolean {
  return end - start >= HEADER_BYTES && command[start] === PATCH_CODE
}

export function patchedLength({ command, start }: Patch): number {
  return command.readUInt32BE(start + 1)
}

/**
 * Whether a patch from the network or the disk is well-formed for a string of `oldLength` bytes.
 */
export function isValidPatch(patch: Patch, oldLength: number): boolean {
  const { command, start, end } = patch
  const length = patchedLength(patch)
  let at = start + HEADER_BYTES
  while (at + PIECE_HEADER_BYTES <= end) {
    const bytes = command.readUInt32BE(at + 4)
    if (command.readUInt32BE(at) + bytes > length) return false
    at += PIECE_HEADER_BYTES + bytes
  }
  return at === end && length >= oldLength
}

/**
 * Changes the string of `oldLength` bytes at `value[valueStart]`, which must have space to grow.
 */
export function applyPatch(patch: Patch, value: Buffer, valueStart: number, oldLength: number): void {
  const { command, start, end } = patch
  const length = patchedLength(patch)
  if (length > oldLength) value.fill(0, valueStart + oldLength, valueStart + length)
  for (let at = start + HEADER_BYTES; at < end; ) {
    const from = at + PIECE_HEADER_BYTES
    const to = from + command.readUInt32BE(at + 4)
    copyBytes(command, from, to, value, valueStart + command.readUInt32BE(at))
    at = to
  }
}

/** Calls `visit` with the range of the string that each piece replaces. */
export function visitPieces({ command, start, end }: Patch, visit: (from: number, to: number) => void): void {
  for (let at = start + HEADER_BYTES; at < end; ) {
    const [offset, length] = [command.readUInt32BE(at), command.readUInt32BE(at + 4)]
    visit(offset, offset + length)
    at += PIECE_HEADER_BYTES + length
  }
}

export function patchedCopy(patch: Patch, old: Buffer): Buffer {
  const value = Buffer.allocUnsafe(patchedLength(patch))
  applyPatch(patch, value, 0, old.copy(value))
  return value
}
