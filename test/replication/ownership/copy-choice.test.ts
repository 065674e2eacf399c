/** Copy choice: which copies may take over, and in which order. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Term } from '../../../src/placement/index.ts'
import type { Copy } from '../../../src/replication/core/messages.ts'
import { CURRENT_MS, CURRENT_ON_DISK_MS } from '../../../src/replication/options.ts'
import { currentCopies, outranks } from '../../../src/replication/ownership/copy-choice.ts'
import { compareCopies, takeoverCandidates } from '../../../src/replication/ownership/in-sync-rule.ts'
import { forked, term, transferred } from '../../support/terms.ts'

const test = suite('copy choice')

const FIRST = term('first', 1000)
const FORK_MS = 50_000
const END_MS = 100_000
const SECOND = forked(term('second', FORK_MS + 500), FIRST, FORK_MS)

function complete(of: Term, ms: number): Copy {
  return { term: of, position: { ms, counter: 0 }, isComplete: true, isRestored: false }
}

function partial(of: Term, ms: number): Copy {
  return { ...complete(of, ms), isComplete: false }
}

/** The names of the current copies, best first. */
function chosen(copies: Record<string, Copy>, known: Term | null): string {
  const all = Object.entries(copies).map(([name, copy]) => ({ name, copy }))
  const [text, reversed] = [all, all.toReversed()].map((given) => {
    const offers = currentCopies(given, known).sort(
      (a, b) => compareCopies(b.copy, a.copy) || a.name.localeCompare(b.name),
    )
    return offers.map(({ name }) => name).join(' ')
  })
  assert.is(reversed, text, 'the order of the responses matters')
  return text as string
}

test('a complete copy comes first, then the further one, then the preferred member', () => {
  const [near, far] = [complete(FIRST, END_MS - 1), complete(FIRST, END_MS)]
  assert.is(chosen({ a: partial(FIRST, END_MS + 1), b: near, c: far, d: far }, FIRST), 'c d b a')
  assert.is(chosen({}, null), '')
})

test('a copy that has fallen behind is not used, and one from disk may be further behind', () => {
  for (const [isRestored, mostMs] of [
    [false, CURRENT_MS],
    [true, CURRENT_ON_DISK_MS],
  ] as const) {
    const a = { ...complete(FIRST, END_MS - mostMs), isRestored }
    assert.is(chosen({ a, b: { ...partial(FIRST, END_MS), isRestored } }, FIRST), 'a b')
    assert.is(chosen({ a, b: { ...partial(FIRST, END_MS + 1), isRestored } }, FIRST), 'b')
  }
})

test('a copy counts after a transfer only if it was current then', () => {
  const copies = { a: complete(FIRST, END_MS) }
  assert.is(chosen(copies, transferred(FIRST, 'next', END_MS + 10)), 'a')
  assert.is(chosen(copies, transferred(FIRST, 'next', END_MS + CURRENT_MS + 1)), '')
})

test('a copy of a replaced history is not used, however far it is', () => {
  const a = complete(FIRST, END_MS + 10)
  assert.is(chosen({ a, b: partial(SECOND, END_MS) }, null), 'b')
  assert.is(chosen({ a }, SECOND), '')
})

test('a history of a higher rank leads only if it went on beside the later one', () => {
  const later = { ...SECOND, hasQuorum: false }
  const b = complete(later, END_MS)
  assert.is(chosen({ a: complete(FIRST, FORK_MS + CURRENT_MS), b }, later), 'b')
  assert.is(chosen({ a: complete(FIRST, FORK_MS + CURRENT_MS + 1), b }, later), 'a')
  assert.not(outranks(complete(FIRST, END_MS), { ...FIRST, hasQuorum: false }), 'the same history')
})

test('a volume is not current if a live copy is further', () => {
  const a = { ...complete(FIRST, END_MS), isRestored: true }
  assert.is(chosen({ a, b: partial(FIRST, END_MS) }, FIRST), 'a b')
  assert.is(chosen({ a, b: partial(FIRST, END_MS + 1) }, FIRST), 'b')
})

/** The copies that a takeover may use, under a set of `a` and `b` that was recorded at the end. */
function candidates(copies: Record<string, Copy>, of: Term = FIRST): string {
  const offers = Object.entries(copies).map(([name, copy]) => ({ name, copy }))
  const set = { ms: END_MS, counter: 0, term: of, members: ['a', 'b'], voters: 3 }
  return takeoverCandidates(offers, set)
    .map(({ name }) => name)
    .join(' ')
}

test('a takeover prefers a complete copy, unless a listed copy with a gap is far ahead', () => {
  const [a, b] = [partial(FIRST, END_MS), partial(FIRST, 0)]
  assert.is(candidates({ a, b, c: complete(FIRST, END_MS - CURRENT_ON_DISK_MS) }), 'a b c')
  assert.is(candidates({ a, b, c: complete(FIRST, END_MS - CURRENT_ON_DISK_MS - 1) }), 'a b')
  assert.is(candidates({ a: partial(SECOND, END_MS), c: complete(FIRST, END_MS) }, SECOND), 'a')
})

test('a takeover may use any copy that has reached the set, and an unlisted partial one only as a last resort', () => {
  assert.is(candidates({ a: partial(FIRST, 2 * END_MS), b: complete(FIRST, END_MS) }), 'a b')
  assert.is(candidates({ a: partial(FIRST, 0), c: partial(FIRST, END_MS) }), 'a')
  assert.is(candidates({ c: partial(FIRST, END_MS) }), 'c')
})

test.run()
