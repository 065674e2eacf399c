/** How long a primary remembers which large values a replica has. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LargeValues } from '../../../src/replication/stream/large-values.ts'

const test = suite('large values')

const SLOTS = [1, 2, 3, 4]

const CASES: readonly (readonly [rule: string, change: (values: LargeValues) => unknown, kept: number[]])[] = [
  ['last through the steps of a synchronisation', (values) => values.stateChanged(2, 4, true), SLOTS],
  ['end with the synchronisation of their slots', (values) => values.stateChanged(2, 4, false), [1, 4]],
  ['end when a snapshot is declined', (values) => values.declined(2), [1, 3, 4]],
  ['outlast a refused write', (values) => [values.refused(2), values.refused(9)], SLOTS],
  [
    'end at the step after a refused write',
    (values) => [values.refused(2), values.stateChanged(2, 4, true)],
    [1, 3, 4],
  ],
]

for (const [rule, change, kept] of CASES)
  test(`the records ${rule}`, () => {
    const values = new LargeValues()
    for (const slot of SLOTS) values.of(slot).add('key')
    change(values)
    assert.equal(
      SLOTS.filter((slot) => values.of(slot).has('key')),
      kept,
    )
  })

test.run()
