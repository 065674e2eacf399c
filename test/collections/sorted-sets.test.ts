import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Collection } from '../../src/collections/collection.ts'
import { CommandRunner, RangeBy, SortedSetCommand, writeDouble, writeString } from '../../src/collections/index.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { Entry } from '../../src/model/entry.ts'
import { ValueKind } from '../../src/model/item.ts'

const test = suite('sorted sets')

/** Encodes a command. Numbers are doubles. */
function command(code: number, ...values: readonly (number | string)[]): Buffer {
  const writer = new ByteWriter().u8(code)
  for (const value of values) {
    if (typeof value === 'number') writeDouble(writer, value)
    else writeString(writer, Buffer.from(value))
  }
  return writer.toBuffer()
}

/** Returns the members with their scores, in both forms. */
function contentOf(value: Buffer): { items: string[]; members: string[] } {
  const collection = new Collection().open(value, 0, value.length)
  const { buffer } = collection
  const [items, members] = [collection.items, collection.members].map((sequence) => {
    const found: string[] = []
    for (let more = sequence.first(); more; more = sequence.next())
      found.push(
        `${buffer.readDoubleLE(sequence.valueStart)} ${buffer.toString('latin1', sequence.keyStart, sequence.keyEnd)}`,
      )
    return found
  }) as [string[], string[]]
  return { items, members }
}

test('both copies of the members are equal after random changes', () => {
  const random = new SeededRandom(7)
  const runner = new CommandRunner()
  const entry = new Entry()
  entry.kind = ValueKind.SortedSet
  let value: Buffer | null = null
  const model = new Map<string, number>()
  const member = (): string => {
    const number = randomBelow(random, 2000)
    return `${number}${number % 50 === 0 ? 'x'.repeat(number) : ''}`
  }
  for (let step = 0; step < 6000; step++) {
    const grows = step % 3000 < 2000
    const chance = random.next()
    let bytes: Buffer
    if (chance < (grows ? 0.9 : 0.1)) {
      const pairs = Array.from({ length: 3 }, () => [member(), randomBelow(random, 100)] as const)
      for (const [name, score] of pairs) model.set(name, score)
      bytes = command(SortedSetCommand.Add, '0', ...pairs.flat())
    } else if (chance < 0.95) {
      const names = [member(), member()]
      for (const name of names) model.delete(name)
      bytes = command(SortedSetCommand.Remove, ...names)
    } else {
      const first = randomBelow(random, 100)
      bytes = command(SortedSetCommand.RemoveRange, String(RangeBy.Score), first, first)
      for (const [name, score] of model) if (score === first) model.delete(name)
    }
    assert.is(runner.run(bytes, 0, bytes.length, value === null ? null : entry.setValue(value)), null)
    const { collection } = runner
    if (!runner.changed) continue
    // A change in place has changed `value` already.
    if (collection.buffer !== value) value = Buffer.from(collection.buffer.subarray(collection.start, collection.end))
    if (collection.length === 0) value = null
    if (value === null || step % 100 !== 0) continue
    const { items, members } = contentOf(value)
    assert.is(items.length, model.size, `step ${step}`)
    assert.equal([...items].sort(), [...members].sort(), `step ${step}`)
    assert.equal([...items].sort(), [...model].map(([name, score]) => `${score} ${name}`).sort(), `step ${step}`)
  }
})

test.run()
