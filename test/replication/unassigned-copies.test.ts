/** Unassigned copies: when they are deleted. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SlotSet } from '../../src/model/slot-set.ts'
import { EARLIER, Scene, SLOT } from './replica-scene.ts'

const test = suite('unassigned copies')

/** A copy that its owner no longer streams. */
function released(change: Partial<Pick<Scene, 'isAssigned' | 'isClaimed' | 'isDeletable'>> = {}): Scene {
  const scene = Object.assign(new Scene().streamed(EARLIER, 'v'), change)
  scene.of(EARLIER.name).write((frames) => frames.unfollow(SlotSet.of([SLOT])))
  return scene.pass(10)
}

test('a copy that is neither assigned nor streamed is deleted when its owner allows it', () => {
  const scene = released({ isDeletable: false }).review(1)
  assert.ok(scene.hasCopy && scene.unassigned.exist)
  scene.isDeletable = true
  scene.review(2)
  assert.not(scene.hasCopy || scene.table.hasCopy(SLOT) || scene.unassigned.exist)
})

test('a copy stays if it is assigned, streamed, or may take its slot back', () => {
  for (const scene of [
    released({ isAssigned: true }),
    new Scene().streamed(EARLIER, 'v'),
    released({ isClaimed: true }),
  ])
    assert.ok(scene.review(2).hasCopy)
})

test('a copy stays if it is assigned while its owner is being asked', () => {
  const scene = released()
  scene.unassigned.review()
  scene.isAssigned = true
  assert.ok(scene.pass(10).hasCopy)
})

test.run()
