/** Terms: all members prefer the same one of two. */

import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteReader, ByteWriter, MalformedError } from '../../src/lib/bytes.ts'
import {
  compareTerms,
  decodeTerm,
  encodeTerm,
  inheritRank,
  sameHistory,
  sameTerm,
  type Term,
} from '../../src/placement/term.ts'
import { forked, term, transferred } from '../support/terms.ts'

const test = suite('term')

const minority = (ms: number, counter: number, name: string, generation: number = 1): Term => {
  const first = term(name, ms, false, generation)
  return { ...first, counter, history: { ...first.history, counter } }
}
const hasQuorum = (ms: number, counter: number, name: string, generation: number = 1): Term => ({
  ...minority(ms, counter, name, generation),
  hasQuorum: true,
})

/** Ascending. */
const LADDER: readonly (Term | null)[] = [
  null,
  minority(0, 0, 'a'),
  minority(5, 0, 'a'),
  minority(5, 0, 'b'),
  minority(5, 1, 'a'),
  minority(9, 0, 'a'),
  hasQuorum(0, 0, 'a'),
  hasQuorum(5, 0, 'a', 1),
  hasQuorum(5, 0, 'a', 2),
  hasQuorum(5, 0, 'b', 1),
  hasQuorum(5, 7, 'a'),
  hasQuorum(6, 0, 'a'),
]

const terms: fc.Arbitrary<Term> = fc.record(
  {
    ms: fc.oneof(fc.integer({ min: 0, max: 2 }), fc.integer({ min: 2 ** 47 - 1, max: 2 ** 47 })),
    counter: fc.constantFrom(0, 1, 0xffff),
    name: fc.constantFrom('a', 'b', 'ü'.repeat(127)),
    generation: fc.constantFrom(0, 1, 2 ** 48 - 1),
    hasQuorum: fc.boolean(),
    history: fc.constant(forked(term('founder', 9), term('source', 1, true, 5), 7).history),
  },
  { noNullPrototype: true },
)

test('a term that is not provisional wins, then a quorum term, the later stamp and the larger name', () => {
  for (const [i, a] of LADDER.entries()) {
    for (const [j, b] of LADDER.entries()) assert.is(Math.sign(compareTerms(a, b)), Math.sign(i - j), `${i} and ${j}`)
  }
})

test('a minority term wins over the terms that were transferred before its own source, and no others', () => {
  const first = term('a', 5)
  const source = transferred(first, 'b', 7)
  const own = term('c', 9, false)
  const heir = { ...own, history: { ...own.history, inheritedStampMs: 5, inheritedTermMs: source.ms } }
  const ascending = [first, heir, source, transferred(source, 'a', 8), term('a', 6)]
  assert.equal(ascending.toReversed().sort(compareTerms), ascending)
})

test('a minority term that continues a newer history wins over a later transfer in an older one', () => {
  const lateTransfer = transferred(term('a', 5), 'b', 20)
  const source = term('c', 9)
  const own = term('d', 12, false)
  const heir = { ...own, history: { ...own.history, ...inheritRank(source) } }
  const ascending = [lateTransfer, heir, source]
  assert.equal(ascending.toReversed().sort(compareTerms), ascending)
})

test('the order of terms is total, whatever their histories', () => {
  const time = fc.integer({ min: 0, max: 2 })
  const times = fc.record({ ms: time, inheritedStampMs: time, inheritedTermMs: time })
  const varied = fc.tuple(terms, times).map(([own, times]) => ({ ...own, history: { ...own.history, ...times } }))
  fc.assert(
    fc.property(fc.array(varied, { minLength: 20 }), (unsorted) => {
      const sorted = unsorted.toSorted(compareTerms)
      for (const [i, a] of sorted.entries()) {
        for (const b of sorted.slice(i)) {
          assert.ok(compareTerms(a, b) <= 0)
          assert.is(Math.sign(compareTerms(a, b)), 0 - Math.sign(compareTerms(b, a)))
        }
      }
    }),
  )
})

test('two terms of one history are the same only if their timestamps, processes and flags are', () => {
  fc.assert(
    fc.property(terms, terms, (a, b) => {
      assert.is(sameTerm(a, b), JSON.stringify(a) === JSON.stringify(b))
      assert.ok(sameTerm(a, { ...a }))
    }),
  )
})

test('two missing terms are equal', () => {
  assert.ok(sameTerm(null, null))
  assert.not(sameTerm(null, minority(0, 0, '')))
})

test('a term is decoded as it was encoded', () => {
  fc.assert(
    fc.property(terms, (term) => {
      const writer = new ByteWriter(1)
      encodeTerm(writer, term)
      const reader = new ByteReader(writer.toBuffer())
      assert.equal(decodeTerm(reader), term)
      assert.is(reader.remaining, 0)
    }),
  )
})

test('a term that is truncated at any byte is malformed', () => {
  const writer = new ByteWriter()
  encodeTerm(writer, hasQuorum(1_767_225_600_000, 3, 'jackdaw-0', 1_767_225_600_001))
  const whole = writer.toBuffer()
  for (let length = 0; length < whole.length; length++) {
    const cut = (): Term => decodeTerm(new ByteReader(whole.subarray(0, length)))
    assert.throws(cut, (error: Error) => error instanceof MalformedError, `${length} bytes`)
  }
})

test('a repeated term is the same object, and another one is not', () => {
  const own = hasQuorum(77_000, 3, 'jackdaw-1')
  const read = (term: Term): Term => {
    const writer = new ByteWriter()
    encodeTerm(writer, { ...term })
    return decodeTerm(new ByteReader(writer.toBuffer()))
  }
  const first = read(own)
  assert.equal(first, own)
  assert.is(read(own), first)
  encodeTerm(new ByteWriter(), own)
  for (const other of [
    { ...own, ms: 77_001 },
    { ...own, counter: 4 },
    { ...own, generation: 2 },
    { ...own, hasQuorum: false },
    { ...own, history: term('jackdaw-0', 5).history },
    { ...own, name: 'jackdaw-2' },
    { ...own, from: { name: 'jackdaw-0', generation: 1 } },
    { ...own, from: { name: 'jackdaw-0', generation: 2 } },
  ])
    assert.equal(read(other), other)
  // After many other terms, it is decoded again.
  for (let i = 0; i < 200; i++) read(hasQuorum(80_000 + i, 0, 'a'))
  assert.equal(read(own), own)
})

test('a transfer continues a history, and a failover of another member or time does not', () => {
  const first = term('a', 5)
  assert.ok(sameHistory(first, transferred(term('a', 5), 'b', 9)))
  for (const other of [term('b', 5), term('a', 6)]) assert.not(sameHistory(first, other))
})

test.run()
