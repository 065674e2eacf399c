/**
 * Protobuf: encodes and decodes the messages of `src/generated`, and checks received values.
 *
 * The generated decoders check only the wire format. `decode` also rejects text that is not UTF-8
 * and integers above 48 bits. The caller checks the rest with `required`, `atMost` and `shortText`.
 * All of them throw a `MalformedError`.
 */
import { BinaryReader, BinaryWriter } from '@bufbuild/protobuf/wire'
import { ByteWriter, MalformedError } from './bytes.ts'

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

/** A writer is reused after a message up to this size, because its buffer is slow to allocate. */
const MAX_REUSED_BYTES = 64 * 1024
let idleWriter: Writer | null = null

function bytesOf<T>(type: MessageType<T>, message: T): Uint8Array {
  const writer = idleWriter ?? new Writer()
  idleWriter = null
  const bytes = type.encode(message, writer).finish()
  if (bytes.length <= MAX_REUSED_BYTES) idleWriter = writer
  return bytes
}

export function encode<T>(type: MessageType<T>, message: NoInfer<T>): Buffer {
  const bytes = bytesOf(type, message)
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** Counts the items of a message whose first field is a list, without decoding them. */
export function itemsIn(message: Buffer): number {
  const reader = new BinaryReader(message)
  let items = 0
  while (reader.pos < reader.len) {
    const [field, type] = reader.tag()
    reader.skip(type, field)
    if (field === 1) items++
  }
  return items
}

/** The tag of field 15 with the type `bytes`. */
const BULK_TAG = (15 << 3) | 2
const LENGTH_BYTES = 5

/**
 * Encodes a message whose field 15 is empty, and appends that field once for each of `parts`. A
 * part writes its bytes in place, whereas the library would copy them several times.
 */
export function encodeWithBulk<T>(
  type: MessageType<T>,
  message: NoInfer<T>,
  parts: readonly ((writer: ByteWriter) => void)[],
): Buffer {
  const head = bytesOf(type, message)
  const writer = new ByteWriter(head.length + 256)
  writer.buffer.set(head, writer.claim(head.length))
  for (const write of parts) {
    const at = writer.u8(BULK_TAG).claim(LENGTH_BYTES)
    write(writer)
    // The length is known only now, so it is a varint that is padded to a fixed size.
    const length = writer.length - at - LENGTH_BYTES
    for (let i = 0; i < LENGTH_BYTES; i++)
      writer.patchU8(at + i, ((length >>> (7 * i)) & 0x7f) | (i < LENGTH_BYTES - 1 ? 0x80 : 0))
  }
  return writer.view()
}

/** Decodes a message. Its fields are copies, so the caller may reuse `bytes`. */
export function decode<T>(type: MessageType<T>, bytes: Buffer): T {
  try {
    return type.decode(new Reader(bytes))
  } catch (error) {
    throw new MalformedError(`an invalid protobuf message: ${(error as Error).message}`)
  }
}

/** Turns the request or the response of a call into bytes and back. */
export interface Codec<T> {
  readonly encode: (value: T) => Buffer
  readonly decode: (bytes: Buffer) => T
}

export type ValueOf<C> = C extends Codec<infer T> ? T : never

/** The codec of a message that is used as it is generated. */
export function codecOf<T>(type: MessageType<T>): Codec<T> {
  return { encode: (message) => encode(type, message), decode: (bytes) => decode(type, bytes) }
}

/** The codec of a value that travels as a message. `from` also checks the received message. */
export function mapped<T, M>(
  type: MessageType<M>,
  to: (value: T) => NoInfer<M>,
  from: (message: M) => NoInfer<T>,
): Codec<T> {
  return { encode: (value) => encode(type, to(value)), decode: (bytes) => from(decode(type, bytes)) }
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
