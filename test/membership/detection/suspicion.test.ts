/** The duration of a suspicion. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Suspicion } from '../../../src/membership/detection/suspicion.ts'

const test = suite('suspicion')

/** Number of members, and the duration without and with a confirmation. */
const TABLE: readonly [number, number, number][] = [
  [2, 1_500, 1_500],
  [3, 1_500, 1_500],
  [4, 6_000, 1_500],
  [10, 6_000, 1_500],
  [100, 12_000, 3_000],
]

for (const [members, aloneMs, confirmedMs] of TABLE) {
  test(`with ${members} members: ${aloneMs} ms, ${confirmedMs} ms if another member suspects it too`, () => {
    const suspicion = new Suspicion(members, 'a', 100)
    assert.is(suspicion.deadlineMs, 100 + aloneMs)
    assert.is(suspicion.confirm('b'), aloneMs !== confirmedMs)
    assert.is(suspicion.deadlineMs, 100 + confirmedMs)
  })
}

test('one other member confirms the suspicion, and further ones change nothing', () => {
  const suspicion = new Suspicion(5, 'a', 0)
  assert.not(suspicion.confirm('a'))
  assert.ok(suspicion.confirm('b'))
  assert.not(suspicion.confirm('b'))
  assert.not(suspicion.confirm('c'))
})

test('an extension can only delay the deadline', () => {
  const suspicion = new Suspicion(3, 'a', 0)
  suspicion.extendDeadline(5_000)
  assert.is(suspicion.deadlineMs, 6_500)
  const slow = new Suspicion(4, 'a', 0)
  slow.extendDeadline(100)
  assert.is(slow.deadlineMs, 6_000)
})

test.run()
