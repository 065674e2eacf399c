/** The ring: the same result for the same names, even shares, and minimal movement. */
import { createHash } from 'node:crypto'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom, shuffle } from '../../src/lib/random.ts'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { Ring } from '../../src/placement/ring.ts'

const test = suite('ring')

const name = (ordinal: number): string => `jackdaw-${ordinal}`
const names = (count: number): string[] => Array.from({ length: count }, (_, ordinal) => name(ordinal))

function order(ring: Ring, slot: number): string[] {
  return ring.names.map((_, rank) => ring.at(slot, rank))
}

/** Counts the slots with another first name: those that moved to the new name, and the others. */
function moves(smaller: Ring, larger: Ring, newName: string): { readonly toNewName: number; readonly others: number } {
  let toNewName = 0
  let others = 0
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const after = larger.at(slot, 0)
    if (smaller.at(slot, 0) === after) continue
    if (after === newName) toNewName++
    else others++
  }
  return { toNewName, others }
}

function count(slots: Iterable<string>): Map<string, number> {
  const counts = new Map<string, number>()
  for (const each of slots) counts.set(each, (counts.get(each) ?? 0) + 1)
  return counts
}

const SLOTS = Array.from({ length: SLOT_COUNT }, (_, slot) => slot)

test('the ring does not depend on the order of the names', () => {
  const sorted = Ring.of(names(7))
  const orders = Array.from({ length: 3 }, (_, seed) => shuffle(new SeededRandom(seed), names(7)))
  for (const list of orders) {
    const ring = Ring.of([...list, ...list])
    assert.equal(ring.names, sorted.names)
    for (let slot = 0; slot < SLOT_COUNT; slot += 7) assert.equal(order(ring, slot), order(sorted, slot))
  }
})

test('a ring that is built again is the same', () => {
  const before = Array.from({ length: SLOT_COUNT }, (_, slot) => Ring.of(['b', 'a', 'c']).at(slot, 0))
  const first = Ring.of(['a', 'b', 'c'])
  for (let i = 0; i < 70; i++) Ring.of([`other-${i}`])
  const again = Ring.of(['c', 'b', 'a'])
  assert.is.not(again, first, 'the ring was evicted from the cache')
  assert.equal(
    before,
    Array.from({ length: SLOT_COUNT }, (_, slot) => again.at(slot, 0)),
  )
})

for (let count = 1; count <= 12; count++) {
  test(`with ${count} names, the order of every slot has each name once`, () => {
    const ring = Ring.of(names(count))
    const wanted = [...ring.names]
    for (let slot = 0; slot < SLOT_COUNT; slot += 3) assert.equal(order(ring, slot).sort(), wanted)
  })
}

for (let old = 1; old < 12; old++) {
  test(`from ${old} to ${old + 1} names a fair share moves to the new name, and almost nothing between the others`, () => {
    const { toNewName, others } = moves(Ring.of(names(old)), Ring.of(names(old + 1)), name(old))
    const share = SLOT_COUNT / (old + 1)
    assert.ok(
      toNewName > share * 0.8 && toNewName < share * 1.2,
      `${toNewName} slots moved, a fair share is ${Math.round(share)}`,
    )
    assert.ok(others < SLOT_COUNT * 0.02, `${others} slots moved between old names`)
  })
}

test('removing a name moves the first place of few other slots', () => {
  for (const gone of [0, 2, 4]) {
    const rest = names(5).filter((other) => other !== name(gone))
    assert.ok(moves(Ring.of(rest), Ring.of(names(5)), name(gone)).others < SLOT_COUNT * 0.02)
  }
})

const SETS: Readonly<Record<string, (ordinal: number) => string>> = {
  'of a StatefulSet': name,
  'of a release with a long name': (ordinal) => `shop-production-jackdaw-cache-${ordinal}`,
  'of one letter': (ordinal) => String.fromCharCode(97 + ordinal),
  'that are addresses': (ordinal) => `10.0.0.${ordinal + 4}:7946`,
}

for (const [kind, nameOf] of Object.entries(SETS)) {
  test(`2 to 20 names ${kind} have at most 100 ranges each, and 1.1 times their share of first places and of copies`, () => {
    for (let size = 2; size <= 20; size++) {
      const ring = Ring.of(Array.from({ length: size }, (_, ordinal) => nameOf(ordinal)))
      const share = SLOT_COUNT / size
      const first = count(SLOTS.map((slot) => ring.at(slot, 0)))
      const copies = count(SLOTS.flatMap((slot) => [ring.at(slot, 0), ring.at(slot, 1)]))
      const ranges = count(
        SLOTS.filter((slot) => slot === 0 || ring.at(slot - 1, 0) !== ring.at(slot, 0)).map((slot) => ring.at(slot, 0)),
      )
      assert.ok(Math.max(...first.values()) <= share * 1.1, `${size} names: ${Math.max(...first.values())} of ${share}`)
      assert.ok(
        Math.max(...copies.values()) <= share * 2.2,
        `${size} names: ${Math.max(...copies.values())} copies of ${share * 2}`,
      )
      assert.ok(Math.max(...ranges.values()) <= 100, `${size} names: ${Math.max(...ranges.values())} ranges`)
    }
  })
}

test('each other name is second for some slots of a name', () => {
  for (const size of [3, 5, 10]) {
    const ring = Ring.of(names(size))
    for (const gone of ring.names) {
      const successors = count(SLOTS.filter((slot) => ring.at(slot, 0) === gone).map((slot) => ring.at(slot, 1)))
      assert.is(successors.size, size - 1)
      const loads = count(SLOTS.map((slot) => ring.at(slot, ring.at(slot, 0) === gone ? 1 : 0)))
      assert.ok(Math.max(...loads.values()) <= (SLOT_COUNT / (size - 1)) * 1.2, `${gone} of ${size}: ${[...loads]}`)
    }
  }
})

test('rank is the inverse of at, and the number of names for an unknown one', () => {
  const ring = Ring.of(names(4))
  for (let slot = 0; slot < SLOT_COUNT; slot += 101) {
    for (let rank = 0; rank < 4; rank++) assert.is(ring.rank(slot, ring.at(slot, rank)), rank)
    assert.is(ring.rank(slot, 'unknown'), 4)
  }
})

test('slots of the same range have the same order', () => {
  for (const count of [1, 3, 5]) {
    const ring = Ring.of(names(count))
    const patterns = new Map<number, string>()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const of = order(ring, slot).join()
      assert.is(patterns.get(ring.rangeIndex(slot)) ?? of, of)
      patterns.set(ring.rangeIndex(slot), of)
    }
    assert.ok(patterns.size <= 100 * count)
  }
})

test('precedes follows the order, and puts unknown names last', () => {
  const ring = Ring.of(names(7))
  for (let slot = 0; slot < SLOT_COUNT; slot += 1001) {
    const all = [...order(ring, slot), 'a', 'z']
    for (const [i, one] of all.entries())
      for (const [j, other] of all.entries()) assert.is(ring.precedes(slot, one, other), i < j)
  }
})

// Members of different releases must agree, so other digests need a new feature level.
for (const [count, zones, digest] of [
  [3, 1, '4c5c7eeb348410b5'],
  [12, 3, 'fa332a26e0931d82'],
  [100, 1, '1dfec24fa59de223'],
] as const) {
  test(`the orders of ${count} names in ${zones} zones never change`, () => {
    const ring = Ring.of(names(count), (each) => `zone-${names(count).indexOf(each) % zones}`)
    const hash = createHash('sha256')
    for (const slot of SLOTS) hash.update(order(ring, slot).join())
    assert.is(hash.digest('hex').slice(0, 16), digest)
  })
}

test('names that look like ports or paths are kept', () => {
  const odd = ['a', 'a:11211', 'a:8080', 'a/b', 'a/', 'ä', 'constructor']
  const ring = Ring.of(odd)
  assert.equal(ring.names, [...odd].sort())
  for (let slot = 0; slot < SLOT_COUNT; slot += 50) assert.equal(order(ring, slot).sort(), [...odd].sort())
})

test('a ring may have one name or none', () => {
  const lonely = Ring.of(['only'])
  assert.is(lonely.at(0, 0), 'only')
  assert.is(lonely.at(SLOT_COUNT - 1, 0), 'only')
  const empty = Ring.of([])
  assert.equal(empty.names, [])
  assert.is(empty.rank(0, 'only'), 0)
})

test.run()
