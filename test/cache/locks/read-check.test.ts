import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { changedAgoUs, ReadCheck } from '../../../src/cache/locks/read-check.ts'
import { Result } from '../../../src/cache/operation.ts'
import { REPORTED_CHANGE_MS } from '../../../src/cache/options.ts'
import type { SlotOwnership } from '../../../src/cache/ownership.ts'
import { CacheError } from '../../../src/model/errors.ts'
import { FakeClock } from '../../support/fake-clock.ts'

const test = suite('cache/locks/read-check')

function scene() {
  const clock = new FakeClock()
  const changed = new Map<number, number>()
  const ownership = { changedMs: (slot: number) => changed.get(slot) ?? Number.NEGATIVE_INFINITY } as SlotOwnership
  const agoUs = (slot: number): number => changedAgoUs({ clock, ownership }, slot)
  const read = (check: ReadCheck, slot: number): boolean => {
    check.saw(Object.assign(new Result(), { changedAgoUs: agoUs(slot) }))
    return check.mustRepeat
  }
  return { clock, change: (slot: number) => changed.set(slot, clock.now()), agoUs, read }
}

test('a read is repeated only if one of its slots has changed since it began, a tie included', () => {
  const { clock, change, read } = scene()
  change(1)
  clock.advance(1)
  const check = new ReadCheck(clock)
  change(2)
  assert.ok(read(new ReadCheck(clock), 2))
  clock.advance(3)
  assert.equal([read(check, 1), read(check, 3), read(check, 2), read(check, 1)], [false, false, true, true])
})

test('a read that finishes at once is not repeated for a write just before it', () => {
  const { clock, change, read } = scene()
  const check = new ReadCheck(clock)
  change(1)
  check.start(() => read(check, 1))
  assert.equal([check.mustRepeat, read(check, 1)], [false, true])
})

test('a read that takes longer than changes are reported is repeated', () => {
  const { clock, change, agoUs } = scene()
  const check = new ReadCheck(clock)
  change(1)
  clock.advance(REPORTED_CHANGE_MS + 1)
  assert.equal([agoUs(1), check.mustRepeat], [0, true])
})

test('an error about a value makes a read repeat, and a missing primary does not', () => {
  const check = new ReadCheck(new FakeClock())
  check.failed(new CacheError('TRY_AGAIN', ''))
  assert.not(check.mustRepeat)
  check.failed(new CacheError('WRONG_TYPE', ''))
  assert.ok(check.mustRepeat)
})

test.run()
