import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ItemPart, RangeBy, RangeOption, SortedSetCommand, StringReader } from '../../src/collections/index.ts'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { equalHashes, StoredCollection } from './stored.ts'

const test = suite('sorted sets')

/** The members and scores that the last command has returned. */
function returned({ runner }: StoredCollection): string[] {
  const strings = new StringReader(runner.results.view())
  const found: string[] = []
  while (strings.hasMore) found.push(`${strings.bytes()} ${strings.double()}`)
  return found
}

function scanned(stored: StoredCollection): { found: string[]; calls: number } {
  const found: string[] = []
  let calls = 0
  for (let cursor = 0; calls === 0 || cursor !== 0; calls++) {
    stored.run(SortedSetCommand.Scan, String(ItemPart.Keys | ItemPart.Values), String(cursor), '10')
    found.push(...returned(stored))
    cursor = stored.runner.count
  }
  return { found: found.sort(), calls }
}

test('the order and the index have the same members after random changes, also with equal abbreviations', () => {
  const random = new SeededRandom(7)
  const stored = new StoredCollection()
  const twins = equalHashes(4, 'a prefix that all of them share')
  const model = new Map<string, number>()
  const member = (): string => {
    const number = randomBelow(random, 2000)
    if (number % 10 === 1) return twins[randomBelow(random, twins.length)] as string
    return `${number}`.padEnd(number % 50 === 0 ? number : number % 30, 'x')
  }
  for (let step = 0; step < 6000; step++) {
    const grows = step % 3000 < 2000
    const chance = random.next()
    if (chance < (grows ? 0.9 : 0.1)) {
      const pairs = Array.from({ length: 3 }, () => [member(), randomBelow(random, 100)] as const)
      for (const [name, score] of pairs) model.set(name, score)
      stored.run(SortedSetCommand.Add, '0', ...pairs.flat())
    } else if (chance < 0.95) {
      const names = [member(), member()]
      for (const name of names) model.delete(name)
      stored.run(SortedSetCommand.Remove, ...names)
    } else {
      const first = randomBelow(random, 100)
      stored.run(SortedSetCommand.RemoveRange, String(RangeBy.Score), first, first)
      for (const [name, score] of model) if (score === first) model.delete(name)
    }
    if (step % 100 !== 0) continue
    const expected = [...model].map(([name, score]) => `${name} ${score}`).sort()
    stored.run(SortedSetCommand.Range, String(RangeBy.Rank | RangeOption.WithScores), '0', '-1')
    assert.equal(returned(stored).sort(), expected, `step ${step}`)
    assert.equal(scanned(stored).found, expected, `step ${step}`)
    for (const twin of twins) {
      stored.run(SortedSetCommand.Scores, twin)
      const score = new StringReader(stored.runner.results.view())
      assert.is(score.remainingBytes === 1 ? undefined : score.double(), model.get(twin), `step ${step}`)
    }
  }
})

test('a scan of long members with one score and one prefix returns each once, in few calls', () => {
  const stored = new StoredCollection()
  const members = Array.from({ length: 5000 }, (_, i) => `https://example.com/articles/${i}`)
  stored.run(SortedSetCommand.Add, '0', ...members.flatMap((member) => [member, 0]))
  const { found, calls } = scanned(stored)
  assert.equal(found, members.map((member) => `${member} 0`).sort())
  assert.ok(calls <= 33, `${calls} calls`)
})

test.run()
