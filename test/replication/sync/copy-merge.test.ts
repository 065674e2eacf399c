/** Copy merge: which copies are sent to the owner of their slot, and when they are deleted. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { DELETED_ENTRIES_PER_TURN } from '../../../src/replication/options.ts'
import { entry, term } from '../fakes.ts'
import { EARLIER, KEY, LATER, Scene, SLOT } from '../replica-scene.ts'

const test = suite('copy merge')

const SLOTS = SlotSet.of([SLOT])

test('a copy whose slot has a new owner without a transfer is sent to it, and deleted when it has arrived', () => {
  const scene = new Scene().streamed(EARLIER, 'v')
  scene.table.adopt(SLOT, LATER)
  scene.isDelivered = false
  scene.review(3)
  assert.equal(scene.sentTo, ['other', 'other'])
  assert.ok(scene.table.needsMerge(SLOT))
  assert.ok(scene.hasCopy)
  scene.isDelivered = true
  scene.review(2)
  assert.not(scene.table.needsMerge(SLOT))
  assert.is(scene.sentTo.length, 3)
  assert.not(scene.hasCopy)
})

test('a copy is sent if the new owner has streamed it for a while, or the former one has ended its stream', () => {
  const streamed = new Scene().streamed(EARLIER, 'v').streamed(LATER, 'w')
  streamed.of('other').write((frames) => frames.unfollow(SLOTS))
  const released = new Scene().streamed(EARLIER, 'v')
  released.table.adopt(SLOT, LATER)
  released.of('one').write((frames) => frames.unfollow(SLOTS))
  for (const scene of [streamed, released]) assert.equal(scene.pass(10).review(3).sentTo, ['other'])
})

test('a copy that followed a transfer, or was released by its owner, is deleted without being sent', () => {
  const transferred = new Scene().streamed(EARLIER, 'v')
  transferred.of('one').write((frames) => frames.transfer(1, LATER, SLOTS))
  const late = new Scene().streamed(EARLIER, 'v')
  late.table.adopt(SLOT, LATER)
  late.copyMerge.review()
  late.of('one').write((frames) => frames.transfer(1, LATER, SLOTS))
  const reverted = new Scene().streamed(EARLIER, 'v')
  reverted.of('one').write((frames) => frames.transfer(1, LATER, SLOTS))
  reverted.of('one').write((frames) => frames.transfer(0, term('one', 300), SLOTS))
  reverted.of('one').write((frames) => frames.unfollow(SLOTS))
  const released = new Scene().streamed(EARLIER, 'v')
  released.of('one').write((frames) => frames.unfollow(SLOTS))
  released.pass(10).table.adopt(SLOT, LATER)
  for (const scene of [transferred, late, reverted, released]) {
    scene.pass(10).review(3)
    assert.equal(scene.sentTo, [])
    assert.not(scene.hasCopy)
  }
})

test('an assigned copy is compared first: it is sent only if it differs after a snapshot', () => {
  for (const isEqual of [true, false]) {
    const scene = new Scene().streamed(EARLIER, 'v').streamed(LATER, 'w')
    scene.isAssigned = true
    scene.review(3)
    assert.equal(scene.sentTo, [])
    if (isEqual) scene.compared(LATER, true)
    else scene.filled(LATER, false)
    assert.is(scene.table.isInSync(SLOT), isEqual)
    assert.equal(scene.review(3).sentTo, isEqual ? [] : ['other'])
  }
})

test('a copy with entries that its owner has removed is not sent to the owner', () => {
  const scene = new Scene().streamed(EARLIER, 'v')
  scene.isAssigned = true
  scene.filled(EARLIER, false)
  assert.equal(scene.review(3).sentTo, [])
})

test('the copy of a deposed primary is sent to the owner, and again to the next one if the process changes', () => {
  const scene = new Scene()
  scene.store.apply(entry(KEY, 'v', 1), 0)
  scene.table.take(SLOT, term('me', 150))
  assert.not(scene.table.needsMerge(SLOT))
  scene.table.adopt(SLOT, LATER)
  assert.ok(scene.table.needsMerge(SLOT))
  scene.isAssigned = true
  assert.equal(scene.review(4).sentTo, ['other'])
  scene.table.adopt(SLOT, term('one', 300))
  assert.equal(scene.review(4).sentTo, ['other', 'one'])
})

test('an owner without memory for the entries receives them again every 30 seconds', () => {
  const scene = new Scene().streamed(EARLIER, 'v')
  scene.table.adopt(SLOT, LATER)
  scene.isRefused = true
  scene.review(100)
  assert.is(scene.sentTo.length, 4)
  assert.ok(scene.table.needsMerge(SLOT) && scene.hasCopy)
  scene.isRefused = false
  scene.review(32)
  assert.not(scene.table.needsMerge(SLOT))
})

/** An unassigned copy with `keys` keys, which its owner allows to delete. */
function large(keys: number): Scene {
  const scene = new Scene().streamed(EARLIER, 'v')
  for (let i = 1; i < keys; i++) scene.store.apply(entry(`{${KEY}}${i}`, 'v', 1, 0, 'one'), 1)
  scene.of('one').write((frames) => frames.unfollow(SLOTS))
  scene.pass(10)
  assert.is(scene.store.slotEntries(SLOT), keys)
  return scene
}

/** The number of entries removed in each turn. Calls `then` between two turns. */
function removals(scene: Scene, then: (times: number) => void = () => {}): number[] {
  const removed: number[] = []
  const dropSlot = scene.store.dropSlot.bind(scene.store)
  scene.store.dropSlot = (slot, most) => {
    assert.not(scene.table.hasCopy(slot), 'the copy counts as deleted')
    removed.push(dropSlot(slot, most))
    scene.clock.soon(() => then(removed.length))
    return removed.at(-1) as number
  }
  return removed
}

test('a large copy counts as deleted at once, and its entries are removed in several turns', () => {
  const scene = large(4 * DELETED_ENTRIES_PER_TURN + 7)
  let turns = 0
  const removed = removals(scene, () => turns++)
  scene.review(1)
  assert.equal(removed, [
    DELETED_ENTRIES_PER_TURN,
    DELETED_ENTRIES_PER_TURN,
    DELETED_ENTRIES_PER_TURN,
    DELETED_ENTRIES_PER_TURN,
    7,
  ])
  assert.is(turns, removed.length)
  assert.not(scene.hasCopy)
})

const USES: readonly (readonly [string, (scene: Scene) => void])[] = [
  ['an entry arrives', (scene) => scene.localReplicas.merge(entry(`{${KEY}}news`, 'w', 200, 0, 'other'), SLOT)],
  ['this member begins a failover', (scene) => scene.table.beginFailover(SLOT)],
  ['this member becomes primary', (scene) => scene.table.take(SLOT, term('me', 150))],
]

for (const [what, use] of USES) {
  test(`the entries of a deleted copy are no longer removed after ${what}`, () => {
    const scene = large(4 * DELETED_ENTRIES_PER_TURN)
    const removed = removals(scene, (times) => times === 2 && use(scene))
    scene.copyMerge.review()
    scene.pass(500)
    assert.equal(removed, [DELETED_ENTRIES_PER_TURN, DELETED_ENTRIES_PER_TURN])
    assert.ok(scene.store.slotEntries(SLOT) >= 2 * DELETED_ENTRIES_PER_TURN)
  })
}

test('a copy that was not removed completely because an entry arrived is deleted later', () => {
  const scene = large(4 * DELETED_ENTRIES_PER_TURN)
  const arriving = entry(`{${KEY}}news`, 'w', 200, 0, 'other')
  removals(scene, (times) => times === 2 && scene.localReplicas.merge(arriving, SLOT))
  scene.copyMerge.review()
  scene.pass(500)
  assert.ok(scene.table.hasCopy(SLOT))
  scene.review(1)
  assert.not(scene.hasCopy)
  assert.not(scene.table.hasCopy(SLOT))
})

test.run()
