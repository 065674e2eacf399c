import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ReadCheck, SlotChanges } from '../../../src/cache/locks/slot-changes.ts'
import { Result } from '../../../src/cache/operation.ts'
import { REPORTED_CHANGE_MS } from '../../../src/cache/options.ts'
import type { SlotOwnership } from '../../../src/cache/ownership.ts'
import { CacheError } from '../../../src/model/errors.ts'
import { FakeClock } from '../../support/fake-clock.ts'

const test = suite('cache/locks/slot-changes')

function scene() {
  const clock = new FakeClock()
  const ownership = { primaryVersion: 1 }
  const changes = new SlotChanges({ clock, ownership: ownership as SlotOwnership })
  const read = (check: ReadCheck, slot: number): boolean => {
    check.saw(Object.assign(new Result(), { changedAgoUs: changes.agoUs(slot) }))
    return check.mustRepeat
  }
  return { clock, ownership, changes, read }
}

test('a read is repeated only if one of its slots has changed since it began, a tie included', () => {
  const { clock, changes, read } = scene()
  changes.changed([1])
  clock.advance(1)
  const check = new ReadCheck(clock)
  changes.changed([2])
  assert.ok(read(new ReadCheck(clock), 2))
  clock.advance(3)
  assert.equal([read(check, 1), read(check, 3), read(check, 2), read(check, 1)], [false, false, true, true])
})

test('a slot counts as changed when its member becomes a primary', () => {
  const { clock, ownership, changes, read } = scene()
  const check = new ReadCheck(clock)
  clock.advance(1)
  ownership.primaryVersion++
  changes.checkPrimaries()
  clock.advance(1)
  assert.equal([read(new ReadCheck(clock), 1), read(check, 1)], [false, true])
})

test('a read that takes longer than changes are reported is repeated', () => {
  const { clock, changes } = scene()
  const check = new ReadCheck(clock)
  changes.changed([1])
  clock.advance(REPORTED_CHANGE_MS + 1)
  assert.equal([changes.agoUs(1), check.mustRepeat], [0, true])
})

test('an error about a value makes a read repeat, and a missing primary does not', () => {
  const check = new ReadCheck(new FakeClock())
  check.failed(new CacheError('TRY_AGAIN', ''))
  assert.not(check.mustRepeat)
  check.failed(new CacheError('WRONG_TYPE', ''))
  assert.ok(check.mustRepeat)
})

test.run()
