/** Which of two member records wins. */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { compareGenerations, compareRecords, isSameMember, type MemberRecord } from '../../src/membership/record.ts'
import { isLive } from '../../src/model/member-state.ts'
import { record } from './samples.ts'

const test = suite('record')

type Change = Partial<MemberRecord>
/** The first record wins. */
const OVERRULES: readonly [string, Change, Change][] = [
  [
    'a later generation, whatever was said of the earlier',
    { generation: 2, incarnation: 0 },
    { generation: 1, incarnation: 99, state: 'dead' },
  ],
  [
    'a later generation over a fact about the earlier',
    { generation: 2, incarnation: 0 },
    { generation: 1, state: 'dead', confirmedGone: true },
  ],
  [
    'the larger mark of one generation',
    { processId: 2, incarnation: 0 },
    { processId: 1, incarnation: 9, state: 'left' },
  ],
  [
    'a fact over any incarnation',
    { state: 'dead', confirmedGone: true, incarnation: 1 },
    { state: 'alive', incarnation: 99 },
  ],
  ['a higher incarnation over suspicion', { incarnation: 2 }, { incarnation: 1, state: 'suspect' }],
  ['a higher incarnation over death', { incarnation: 2 }, { incarnation: 1, state: 'dead' }],
  ['a higher incarnation over a farewell', { incarnation: 2 }, { incarnation: 1, state: 'left' }],
  ['suspect over alive of one incarnation', { state: 'suspect' }, { state: 'alive' }],
  ['death over suspicion', { state: 'dead' }, { state: 'suspect' }],
  ['a farewell over death', { state: 'left' }, { state: 'dead' }],
]

for (const [name, a, b] of OVERRULES) {
  test(name, () => {
    assert.ok(compareRecords(record(a), record(b)) > 0)
    assert.ok(compareRecords(record(b), record(a)) < 0)
  })
}

test('a record does not replace itself, whichever member raised the suspicion', () => {
  assert.is(
    compareRecords(record({ state: 'suspect', suspectedBy: 'x' }), record({ state: 'suspect', suspectedBy: 'y' })),
    0,
  )
})

test('processes differ by generation and process id, not by address or incarnation', () => {
  assert.is(
    compareGenerations(record({ address: 'x:1', incarnation: 1 }), record({ address: 'y:1', incarnation: 2 })),
    0,
  )
  assert.ok(compareGenerations(record({ generation: 2, processId: 1 }), record({ generation: 1, processId: 2 })) > 0)
  assert.ok(isSameMember(record(), record({ incarnation: 99 })))
  assert.not(isSameMember(record(), record({ name: 'b-0' })))
  assert.not(isSameMember(record(), record({ generation: 1 })))
})

test('a suspect counts as live, dead members and those that left do not', () => {
  assert.equal(
    (['alive', 'suspect', 'dead', 'left'] as const).map((state) => isLive(record({ state }))),
    [true, true, false, false],
  )
})

test.run()
