/**
 * Layouts: a layout describes a binary message once, and provides its encoder, its decoder and its
 * TypeScript type. Only gossip uses layouts. Calls between members are defined in `peer.proto`.
 *
 * Decoders throw a `MalformedError`. They ignore bytes after the last known field, so that a later
 * release can append fields.
 */
import { ByteReader, ByteWriter, MalformedError } from '../../lib/bytes.ts'

export interface Layout<T> {
  readonly write: (writer: ByteWriter, value: T) => void
  readonly read: (reader: ByteReader) => T
}

/** The type of the values of a layout. */
export type ValueOf<L> = L extends Layout<infer T> ? T : never

export function encode<T>(layout: Layout<T>, value: T): Buffer {
  const writer = new ByteWriter(256)
  layout.write(writer, value)
  return writer.view()
}

/** Decodes a message from a copy of `bytes`, so the caller may reuse them. */
export function decode<T>(layout: Layout<T>, bytes: Buffer): T {
  return layout.read(new ByteReader(Buffer.from(bytes)))
}

export const u8: Layout<number> = { write: (writer, value) => writer.u8(value), read: (reader) => reader.u8() }
export const u16: Layout<number> = { write: (writer, value) => writer.u16(value), read: (reader) => reader.u16() }
export const u32: Layout<number> = { write: (writer, value) => writer.u32(value), read: (reader) => reader.u32() }
export const u48: Layout<number> = { write: (writer, value) => writer.u48(value), read: (reader) => reader.u48() }
export const bool: Layout<boolean> = {
  write: (writer, value) => writer.u8(value ? 1 : 0),
  read: (reader) => reader.u8() === 1,
}
/** UTF-8 text of at most 255 bytes, after its length. */
export const text: Layout<string> = { write: (writer, value) => writer.text(value), read: (reader) => reader.text() }
/** All remaining bytes. */
export const rest: Layout<Buffer> = {
  write: (writer, value) => writer.raw(value),
  read: (reader) => reader.raw(reader.remaining),
}

/** The layout of an object. Its fields are encoded in the order in which they are listed. */
export function struct<T extends object>(fields: { readonly [Name in keyof T]: Layout<T[Name]> }): Layout<Readonly<T>> {
  const names = Object.keys(fields) as (keyof T)[]
  return {
    write: (writer, value) => {
      for (const name of names) fields[name].write(writer, value[name])
    },
    read: (reader) => Object.fromEntries(names.map((name) => [name, fields[name].read(reader)])) as T,
  }
}

/**
 * The layout of an array: a count, then the items. The decoder allocates item by item, so a false
 * count cannot exhaust memory.
 */
export function list<T>(count: Layout<number>, item: Layout<T>): Layout<readonly T[]> {
  return {
    write: (writer, items) => {
      count.write(writer, items.length)
      for (const value of items) item.write(writer, value)
    },
    read: (reader) => {
      const items: T[] = []
      for (let left = count.read(reader); left > 0; left--) items.push(item.read(reader))
      return items
    },
  }
}

/**
 * Wraps a layout so that its decoder rejects values that fail `isValid`. `what` names the value in
 * the error.
 */
export function checked<T>(layout: Layout<T>, what: string, isValid: (value: T) => boolean): Layout<T> {
  const read = (reader: ByteReader): T => {
    const value = layout.read(reader)
    if (!isValid(value)) throw new MalformedError(`${what} is out of range`)
    return value
  }
  return { write: layout.write, read }
}
