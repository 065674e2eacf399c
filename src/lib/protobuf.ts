/**
 * Protobuf: encodes and decodes the messages of `src/generated`, and checks received values.
 *
 * The generated decoders check only the wire format. `decode` also rejects text that is not UTF-8
 * and integers above 48 bits. The caller checks the rest with `required`, `atMost` and `shortText`.
 * All of them throw a `MalformedError`.
 */
import { BinaryReader, BinaryWriter } from '@bufbuild/protobuf/wire'
import { MalformedError } from './bytes.ts'

/** The generated functions of a message. */
export interface MessageType<T> {
  encode(message: T, writer?: BinaryWriter): BinaryWriter
  decode(reader: BinaryReader): T
}

/** Received integers are written to frames and entries again, whose fields have 48 bits. */
const MAX_INTEGER = 2 ** 48 - 1

/** Drops the fraction of a number, such as a time in ms, where the library would throw. */
class Writer extends BinaryWriter {
  override uint32(value: number): this {
    return super.uint32(value >>> 0)
  }

  override uint64(value: number): this {
    return super.uint64(Math.trunc(value))
  }
}

class Reader extends BinaryReader {
  override string(): string {
    return super.string(true)
  }

  override uint64(): bigint | string {
    const value = super.uint64()
    atMost(Number(value), MAX_INTEGER, 'an integer')
    return value
  }
}

export function encode<T>(type: MessageType<T>, message: NoInfer<T>): Buffer {
  const bytes = type.encode(message, new Writer()).finish()
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** Decodes a message. Its fields are copies, so the caller may reuse `bytes`. */
export function decode<T>(type: MessageType<T>, bytes: Buffer): T {
  try {
    return type.decode(new Reader(bytes))
  } catch (error) {
    throw new MalformedError(`an invalid protobuf message: ${(error as Error).message}`)
  }
}

/** Returns a field that the sender must set. `what` names it in the error. */
export function required<T>(field: T | undefined, what: string): T {
  if (field === undefined) throw new MalformedError(`${what} is missing`)
  return field
}

export function atMost(value: number, max: number, what: string): number {
  if (value > max) throw new MalformedError(`${what} is ${value}, over the limit of ${max}`)
  return value
}

/** Returns a text that fits `ByteWriter.text`, such as the name of a member. */
export function shortText(text: string): string {
  atMost(Buffer.byteLength(text), 255, 'the length of a name')
  return text
}
