/** A collection as the store keeps it, for tests that run commands on it. */
import { type CommandCode, CommandRunner, writeDouble, writeString } from '../../src/collections/index.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { Entry } from '../../src/model/entry.ts'
import type { ErrorCode } from '../../src/model/errors.ts'

export type Argument = Buffer | number | string

export class StoredCollection {
  readonly runner: CommandRunner = new CommandRunner()
  readonly #entry = new Entry()
  value: Buffer | null = null
  /** Commands that were not executed in place, also refused ones. */
  copies = 0

  /** Numbers are encoded as doubles. */
  run(code: CommandCode, ...args: readonly Argument[]): ErrorCode | null {
    const writer = new ByteWriter().u8(code)
    for (const arg of args) {
      if (typeof arg === 'number') writeDouble(writer, arg)
      else writeString(writer, Buffer.from(arg))
    }
    const { runner, value } = this
    const error = runner.run(writer.buffer, 0, writer.length, value === null ? null : this.#entry.setValue(value))
    const { buffer, start, end, kind, length } = runner.collection
    if (buffer === value) return error
    this.copies++
    this.#entry.kind = kind
    if (runner.changed) this.value = length === 0 ? null : Buffer.from(buffer.subarray(start, end))
    return error
  }

  get bytes(): number {
    return this.value?.length ?? 0
  }
}

/** FNV-1a, as in `sequence.ts`. */
function hashOf(text: string, from: number): number {
  let hash = from
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return hash
}

/** Returns 2^n members with the same hash: each part has two forms that lead to the same state. */
export function equalHashes(parts: number, prefix: string = ''): string[] {
  let members = [prefix]
  let state = hashOf(prefix, 0x811c9dc5 | 0)
  for (let part = 0; part < parts; part++) {
    const seen = new Map<number, string>()
    for (let i = 0; ; i++) {
      const text = Math.imul(i, 0x9e3779b1).toString(36).padStart(7, '0')
      const next = hashOf(text, state)
      const other = seen.get(next)
      seen.set(next, text)
      if (other === undefined) continue
      members = members.flatMap((member) => [member + text, member + other])
      state = next
      break
    }
  }
  return members
}
