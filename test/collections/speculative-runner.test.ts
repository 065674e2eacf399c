import assert from 'node:assert/strict'
import { suite } from 'uvu'
import {
  type BuiltCollection,
  buildCollection,
  CommandRunner,
  HashCommand,
  ItemPart,
  isSameCommand,
  ListCommand,
  SetCommand,
  SortedSetCommand,
  SpeculativeRunner,
  writeDouble,
  writeString,
} from '../../src/collections/index.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { type Random, randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { Entry, ValueKind } from '../../src/model/entry.ts'

const test = suite('speculative runner')

const NO_LIMITS = { isFull: false, maxResultBytes: Number.POSITIVE_INFINITY }

function commandOf(code: number, ...args: (string | number | { score: number })[]): Buffer {
  const writer = new ByteWriter().u8(code)
  for (const arg of args) {
    if (typeof arg === 'object') writeDouble(writer, arg.score)
    else writeString(writer, Buffer.from(String(arg)))
  }
  return writer.toBuffer()
}

/** An entry whose value lies between other bytes, as in the store. */
function stored({ buffer, start, end, kind }: BuiltCollection): Entry {
  const entry = new Entry()
  entry.kind = kind
  const value = Buffer.concat([Buffer.alloc(5, 0xee), buffer.subarray(start, end), Buffer.alloc(5, 0xee)])
  return entry.setValue(value, 5, value.length - 5)
}

function listOf(elements: number): Entry {
  const strings = commandOf(0, ...Array.from({ length: elements }, (_, i) => `element ${i}`)).subarray(1)
  return stored(buildCollection(ValueKind.List, strings))
}

/** For each kind: a command that adds an item, then others. */
function commandsOf(random: Random): Record<string, (() => Buffer)[]> {
  const below = (end: number): number => randomBelow(random, end)
  const name = (): string => `name ${below(600)}`
  const text = (): string => 'x'.repeat(below(below(20) === 0 ? 3000 : 100))
  return {
    list: [
      () => commandOf(below(2) === 0 ? ListCommand.PushLeft : ListCommand.PushRight, name() + text()),
      () => commandOf(below(2) === 0 ? ListCommand.PopLeft : ListCommand.PopRight, 1 + below(below(9) === 0 ? 40 : 2)),
      () => commandOf(ListCommand.Set, below(300), text()),
      () => commandOf(ListCommand.Insert, 'before', 'x', text()),
      () => commandOf(ListCommand.Trim, below(3), -1 - below(3)),
      () => commandOf(ListCommand.Range, below(100), below(100)),
    ],
    set: [
      () => commandOf(SetCommand.Add, name() + 'x'.repeat(60), name() + text()),
      () => commandOf(SetCommand.Remove, name() + 'x'.repeat(60)),
      () => commandOf(SetCommand.Pop, ItemPart.Keys, below(1e9), below(6)),
    ],
    hash: [() => commandOf(HashCommand.Set, name(), text()), () => commandOf(HashCommand.Delete, name(), name())],
    'sorted set': [
      () => commandOf(SortedSetCommand.Add, 0, name() + 'x'.repeat(40), { score: below(1000) }),
      () => commandOf(SortedSetCommand.Remove, name() + 'x'.repeat(40)),
    ],
  }
}

for (const kind of Object.keys(commandsOf(new SeededRandom(1)))) {
  test(`a speculative execution on a ${kind} changes no byte, and has the results of the real commands`, () => {
    const random = new SeededRandom(7)
    const makers = commandsOf(random)[kind] as [() => Buffer]
    const [speculative, real] = [new SpeculativeRunner(), new CommandRunner()]
    const first = makers[0]()
    real.run(first, 0, first.length, null)
    let entry = stored(real.collection)
    for (let round = 0; round < 250; round++) {
      const pick = (): number => (round < 80 || random.next() < 0.5 ? 0 : randomBelow(random, makers.length))
      const commands = Array.from({ length: 6 }, () => (makers[pick()] as () => Buffer)())
      const before = Buffer.from(entry.value)
      const speculated = speculative.runAll(entry, commands.slice(0, 2), commands.slice(2), NO_LIMITS)
      assert.ok(entry.value.equals(before), `round ${round}`)
      const expected = commands.map((command) => {
        const error = real.run(command, 0, command.length, entry)
        if (error === null && real.changed && real.collection.buffer !== entry.value) entry = stored(real.collection)
        return [error, real.count, real.results.toBuffer().toString('latin1')]
      })
      const found = speculated.map(({ error, count, results }) => [error, count, results.toString('latin1')])
      assert.deepEqual(found, expected.slice(2), `round ${round}`)
    }
    assert.ok(entry.value.length > 10_000)
  })
}

test('a speculative execution ends with the command that empties the collection, or that reaches the limit for results', () => {
  const [pop, all] = [commandOf(ListCommand.PopLeft, 600), commandOf(ListCommand.Range, 0, -1)]
  const emptied = new SpeculativeRunner().runAll(listOf(1000), [], [pop, pop, pop], NO_LIMITS).map((one) => one.emptied)
  assert.deepEqual(emptied, [false, true])
  assert.equal(
    new SpeculativeRunner().runAll(listOf(1000), [], [all, all, all], { isFull: false, maxResultBytes: 15_000 }).length,
    2,
  )
})

test('in a full store, only a command that needs a larger value fails', () => {
  const commands = ['short', 'x'.repeat(50_000)].map((element) => commandOf(ListCommand.PushRight, element))
  // A new list has no space to grow.
  const grown = new CommandRunner()
  const push = commands[0] as Buffer
  grown.run(push, 0, push.length, listOf(5000))
  const errors = new SpeculativeRunner()
    .runAll(stored(grown.collection), [], commands, { ...NO_LIMITS, isFull: true })
    .map(({ error }) => error)
  assert.deepEqual(errors, [null, 'OUT_OF_MEMORY'])
})

test('commands are the same if only their random numbers differ', () => {
  const pop = (seed: number, count: number): Buffer => commandOf(SetCommand.Pop, ItemPart.Keys, seed, count)
  assert.ok(isSameCommand(pop(1, 2), pop(123_456, 2)))
  assert.ok(!isSameCommand(pop(1, 2), pop(1, 3)))
  assert.ok(!isSameCommand(commandOf(ListCommand.Range, 0, 1), commandOf(ListCommand.Range, 0, 2)))
})

test.run()
