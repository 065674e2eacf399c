/** The advice on memory combines the members, and says what it means. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { MissProjection } from '../../src/model/miss-projection.ts'
import { memoryAdviceOf } from '../../src/observability/memory-advice.ts'

const test = suite('memory advice')

function member(misses: number, projected: (number | null)[], forMs: number = 1000): MissProjection {
  return { reads: 1000, misses, projected, forMs }
}

test('the sentence names twice the memory, or the first size that helps', () => {
  const text = (projected: (number | null)[]): string | undefined => memoryAdviceOf([member(177, projected)])?.text
  assert.is(text([100, 65, 60]), 'With twice the memory, misses would fall from 17.7 % to 6.5 %.')
  assert.is(text([176, 175, 60]), 'With 4 times the memory, misses would fall from 17.7 % to 6.0 %.')
  assert.is(
    text([177, 175, null]),
    'More memory would not help: with twice the memory, misses would stay at about 17.7 %.',
  )
})

test('members count by their rate of reads', () => {
  const advice = memoryAdviceOf([member(400, [200, 0, 0]), member(0, [null, null, null], 3000)])
  assert.equal([advice?.missRatio.toFixed(2), advice?.sizes[0]?.missRatio.toFixed(2)], ['0.30', '0.15'])
})

test('there is no advice with few reads, or while a member with misses knows too little', () => {
  assert.is(memoryAdviceOf([{ reads: 10, misses: 5, projected: [5, 5, 5], forMs: 1000 }]), null)
  assert.is(memoryAdviceOf([member(400, [200, 0, 0]), member(1, [null, null, null])]), null)
})

test('the command is for the size of the sentence, and there is none if more would not help', () => {
  const command = (projected: number[]): string | null | undefined =>
    memoryAdviceOf([member(177, projected)], (factor) => `times ${factor}`)?.command
  assert.equal(
    [
      [100, 65, 60],
      [177, 177, 60],
      [177, 177, 177],
    ].map(command),
    ['times 2', 'times 4', null],
  )
})

test.run()
