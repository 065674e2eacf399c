import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { PrefixRule } from '../../src/model/invalidation-rule.ts'
import { compareStamps } from '../../src/model/version.ts'
import { InvalidationRules } from '../../src/store/invalidation-rules.ts'
import { PrefixRules } from '../../src/store/prefix-rules.ts'

const test = suite('prefix rules')

function rule(prefix: string, ms: number, counter: number = 0): PrefixRule {
  return { scope: 'prefix', prefix: Buffer.from(prefix, 'latin1'), ms, counter }
}

test('the latest rule for a key is found, whatever was added and removed', () => {
  const words = fc.string({ unit: fc.constantFrom('a', 'b', '\xff'), minLength: 1, maxLength: 4 })
  const steps = fc.array(fc.record({ prefix: words, ms: fc.integer({ min: 1, max: 9 }), removes: fc.boolean() }), {
    maxLength: 40,
  })
  fc.assert(
    fc.property(steps, fc.array(words, { minLength: 1, maxLength: 9 }), (list, keys) => {
      const rules = new PrefixRules()
      const model = new Map<string, PrefixRule>()
      for (const { prefix, ms, removes } of list) {
        const known = model.get(prefix)
        if (removes && known !== undefined) {
          rules.delete(known)
          model.delete(prefix)
        } else {
          const next = rule(prefix, ms)
          const isNews = known === undefined || known.ms < ms
          assert.is(rules.raise(next), isNews)
          if (isNews) model.set(prefix, next)
        }
      }
      assert.is(rules.size, model.size)
      assert.equal(new Set(rules), new Set(model.values()))
      for (const key of keys) {
        const matching = [...model].filter(([prefix]) => key.startsWith(prefix)).map(([, known]) => known)
        const bytes = Buffer.from(`<${key}>`, 'latin1')
        const found = rules.latest(bytes, 1, bytes.length - 1)
        assert.is(found?.ms ?? 0, Math.max(0, ...matching.map(({ ms }) => ms)))
      }
    }),
  )
})

test('a rule covers versions up to its stamp, in its database only', () => {
  const rules = new InvalidationRules()
  rules.raise(rule('user:', 5, 3))
  const covers = (key: string, ms: number, counter: number): boolean =>
    rules.covers(Buffer.from(key), 0, key.length, ms, counter)
  assert.equal(
    [covers('user:1', 5, 3), covers('user:1', 5, 4), covers('user:1', 4, 9), covers('user', 4, 9)],
    [true, false, true, false],
  )
  assert.not.ok(covers('\0\x02user:1', 4, 0), 'a key of database 2')
  rules.raise({ scope: 'database', database: 2, ms: 7, counter: 0 })
  assert.equal([covers('\0\x02user:1', 7, 0), covers('user:1', 6, 0)], [true, false])
  assert.is(rules.latestMs(Buffer.from('user:1'), 0, 6), 5)
})

test('rules are forgotten after their time, and the oldest of too many earlier', () => {
  const rules = new InvalidationRules()
  for (let i = 0; i < 3000; i++) {
    assert.not.ok(rules.isFull)
    rules.raise(rule(`p${i}`, 1 + i))
  }
  assert.ok(rules.isFull)
  const left = (oldMs: number, spreadMs: number): number => {
    rules.forget(oldMs, spreadMs)
    return rules.prefixes.size
  }
  assert.is(left(0, 0), 3000, 'older entries may still arrive')
  assert.is(left(0, 500), 2500)
  assert.is(left(0, 9000), 1000, 'a thousand are kept')
  assert.is(left(2000, 9000), 1000)
  assert.is(left(3000, 9000), 0)
  assert.is(compareStamps(rules.highest, { ms: 3000, counter: 0 }), 0, 'new versions stay above all rules')
})

test.run()
