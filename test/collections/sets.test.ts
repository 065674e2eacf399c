import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CommandRunner, ItemPart, SetCommand, writeString } from '../../src/collections/index.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { Entry } from '../../src/model/entry.ts'
import { ValueKind } from '../../src/model/item.ts'

const test = suite('sets')

function command(code: number, ...strings: readonly (string | number)[]): Buffer {
  const writer = new ByteWriter().u8(code)
  for (const string of strings) writeString(writer, Buffer.from(String(string)))
  return writer.toBuffer()
}

/** A copy of a set, as the primary or a replica has it. */
class Copy {
  #entry: Entry | null = null
  readonly #commands = new CommandRunner()

  /** Returns the results, and the command for replicas. */
  run(bytes: Buffer): { readonly results: Buffer; readonly effect: Buffer } {
    assert.is(this.#commands.run(bytes, 0, bytes.length, this.#entry), null)
    const { buffer, start, end } = this.#commands.collection
    if (this.#commands.changed) this.#entry = new Entry().setValue(Buffer.from(buffer.subarray(start, end)))
    if (this.#entry !== null) this.#entry.kind = ValueKind.Set
    return { results: this.#commands.results.toBuffer(), effect: this.#commands.effect ?? bytes }
  }
}

test('a replica removes the members that SPOP has chosen', () => {
  const [primary, replica] = [new Copy(), new Copy()]
  const members = Array.from({ length: 3000 }, (_, i) => `member:${i}`)
  for (const copy of [primary, replica]) copy.run(command(SetCommand.Add, ...members))
  for (const count of [1, 7, 500, 2000]) {
    const { results, effect } = primary.run(command(SetCommand.Pop, ItemPart.Keys, 12345, count))
    assert.ok(results.length > 8 * count)
    replica.run(effect)
    assert.equal(replica.run(command(SetCommand.All)).results, primary.run(command(SetCommand.All)).results)
  }
})

test.run()
