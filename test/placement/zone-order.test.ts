/**
 * Zones: copies are in different zones if possible, preferred primaries do not change, and movement
 * is minimal.
 */
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom, shuffle } from '../../src/lib/random.ts'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { Ring } from '../../src/placement/ring.ts'
import { ClusterView } from '../../src/placement/view.ts'
import { numberZones, ZoneRanks } from '../../src/placement/zone-order.ts'

const test = suite('zones')

type Zones = Readonly<Record<string, string>>

const zonesOf = (...zones: string[]): Zones =>
  Object.fromEntries(zones.map((zone, ordinal) => [`jackdaw-${ordinal}`, zone]))
const ringOf = (zones: Zones): Ring => Ring.of(Object.keys(zones), (each) => zones[each] ?? '')
const orderOf = (ring: Ring, slot: number): string[] => ring.names.map((_, rank) => ring.at(slot, rank))
/** A member without a zone counts as its own zone. */
const zoneOf = (zones: Zones, name: string): string => zones[name] || `of ${name}`

/** The order of one slot without zones and with zones. */
interface Spread {
  readonly plain: readonly string[]
  readonly zones: Zones
  readonly order: readonly string[]
}

function spread(plain: readonly string[], zones: Zones): Spread {
  const names = [...plain].sort()
  const numbers = numberZones(names, (name) => zones[name] ?? '')
  if (numbers === null) return { plain, zones, order: plain }
  const ranks = new ZoneRanks(numbers)
  const order: string[] = []
  ranks.reset()
  for (const name of plain) order[ranks.next(names.indexOf(name))] = name
  return { plain, zones, order }
}

/** Any order of up to eight members in any zones. An empty string is a member without a zone. */
const someOrder: fc.Arbitrary<Spread> = fc
  .array(fc.constantFrom('', 'a', 'b', 'c'), { minLength: 2, maxLength: 8 })
  .chain((zones) => {
    const names = zones.map((_, i) => `${i}`)
    return fc
      .shuffledSubarray(names, { minLength: names.length })
      .map((plain) => spread(plain, Object.fromEntries(zones.entries())))
  })
const THOROUGH = { numRuns: 5000 }

test('with no zones, one zone, or a zone for each member, the ring does not change', () => {
  const plain = Ring.of(Object.keys(zonesOf('', '', '', '', '', '')))
  for (const zones of [
    ['', '', '', '', '', ''],
    Array(6).fill('only'),
    ['a', 'b', 'c', 'd', 'e', 'f'],
    ['a', '', 'b', '', 'c', ''],
  ]) {
    assert.is(ringOf(zonesOf(...zones)), plain)
  }
})

test('the ring does not depend on the names of the zones or the order of the members', () => {
  for (const [seed, zones] of [zonesOf('a', 'b', 'a', 'b'), zonesOf('b', '', 'b', 'a', 'a')].entries()) {
    const ring = ringOf(zones)
    assert.is(ringOf(Object.fromEntries(shuffle(new SeededRandom(seed), Object.entries(zones)))), ring)
    assert.is(
      ringOf(Object.fromEntries(Object.entries(zones).map(([name, zone]) => [name, zone && `other ${zone}`]))),
      ring,
    )
  }
})

test('the order with zones is the plain order of each slot, spread over the zones', () => {
  const zones = zonesOf('a', 'b', 'a', '', 'b', 'a')
  const [ring, plain] = [ringOf(zones), Ring.of(Object.keys(zones))]
  for (let slot = 0; slot < SLOT_COUNT; slot += 7)
    assert.equal(orderOf(ring, slot), spread(orderOf(plain, slot), zones).order)
})

test('for any number of copies, as many zones as possible are used', () => {
  fc.assert(
    fc.property(someOrder, ({ plain, zones, order }) => {
      assert.equal([...order].sort(), [...plain].sort())
      const all = new Set(plain.map((name) => zoneOf(zones, name)))
      for (let copyCount = 1; copyCount <= order.length; copyCount++) {
        const used = new Set(order.slice(0, copyCount).map((name) => zoneOf(zones, name)))
        assert.is(used.size, Math.min(copyCount, all.size))
        // If copies must share zones, they are distributed evenly.
        const copies = (zone: string): number =>
          order.slice(0, copyCount).filter((name) => zoneOf(zones, name) === zone).length
        const fewest = Math.min(...order.slice(copyCount).map((name) => copies(zoneOf(zones, name))))
        for (const zone of used) assert.ok(copies(zone) <= fewest + 1, `${zone} has ${copies(zone)} of ${copyCount}`)
      }
    }),
    THOROUGH,
  )
})

test('zones do not change the preferred primary, nor the order within a zone or of the first members of the zones', () => {
  fc.assert(
    fc.property(someOrder, ({ plain, zones, order }) => {
      assert.is(order[0], plain[0])
      for (const zone of ['a', 'b', 'c']) {
        const inZone = (name: string): boolean => zones[name] === zone
        assert.equal(order.filter(inZone), plain.filter(inZone))
      }
      const isFirst = (name: string): boolean =>
        plain.find((other) => zoneOf(zones, other) === zoneOf(zones, name)) === name
      assert.equal(order.filter(isFirst), plain.filter(isFirst))
    }),
    THOROUGH,
  )
})

test('removing a member replaces it by one other in each slot, and adding one moves nothing else', () => {
  fc.assert(
    fc.property(someOrder, fc.nat(), ({ plain, zones, order }, pick) => {
      const gone = plain[pick % plain.length] as string
      // Without the member, the others keep their order.
      const rest = spread(
        plain.filter((name) => name !== gone),
        zones,
      ).order
      for (let copyCount = 1; copyCount < order.length; copyCount++) {
        const had = order.slice(0, copyCount)
        const has = rest.slice(0, copyCount)
        const lost = had.filter((name) => !has.includes(name))
        assert.equal(lost, had.includes(gone) ? [gone] : [], `${order.join()} became ${rest.join()}`)
      }
    }),
    THOROUGH,
  )
})

test('a changed zone of a member moves at most one copy of each slot', () => {
  fc.assert(
    fc.property(someOrder, fc.nat(), fc.constantFrom('', 'a', 'b'), ({ plain, zones, order }, pick, zone) => {
      const after = spread(plain, { ...zones, [plain[pick % plain.length] as string]: zone }).order
      for (let copyCount = 1; copyCount < order.length; copyCount++) {
        const lost = order.slice(0, copyCount).filter((name) => !after.slice(0, copyCount).includes(name))
        assert.ok(lost.length <= 1, `${order.join()} became ${after.join()}`)
      }
    }),
    THOROUGH,
  )
})

test('the first zone in a cluster moves nothing', () => {
  assert.is(ringOf(zonesOf('', '', 'a', '', '')), ringOf(zonesOf('', '', '', '', '')))
})

for (const zones of [
  ['a', 'b', 'a', 'b', 'a', 'b'],
  ['a', 'b', 'c', 'a', 'b', 'c'],
  ['a', 'a', 'a', 'a', 'a', 'a'],
]) {
  test(`in the zones ${zones.join()}, no member has more than 1.15 times its share of first places or copies`, () => {
    const ring = ringOf(zonesOf(...zones))
    for (const copyCount of [1, 2]) {
      const counts = new Map<string, number>()
      for (let slot = 0; slot < SLOT_COUNT; slot++) {
        for (let rank = 0; rank < copyCount; rank++)
          counts.set(ring.at(slot, rank), (counts.get(ring.at(slot, rank)) ?? 0) + 1)
      }
      const ratio = Math.max(...counts.values()) / ((SLOT_COUNT * copyCount) / zones.length)
      assert.ok(ratio <= 1.15, `${ratio} with ${copyCount} copies`)
    }
  })
}

test('an absent member is replaced by one of another zone if possible', () => {
  const zones = zonesOf('a', 'b', 'a', 'b', 'a', 'b')
  for (const away of Object.keys(zones)) {
    const present = Object.keys(zones).filter((name) => name !== away)
    const view = new ClusterView({
      ringNames: Object.keys(zones),
      present: present.map((name) => ({ name, generation: 1, leaving: false })),
      confirmedGone: [],
      replicas: 2,
      zoneOf: (name) => zones[name] ?? '',
    })
    for (let slot = 0; slot < SLOT_COUNT; slot += 32) {
      const first = view.firstAvailable(slot, () => true) as string
      const copies = [first, ...view.replicaMembers(slot, first)]
      assert.is(new Set(copies.map((name) => zones[name])).size, 2, `slot ${slot}: ${copies.join()}`)
    }
  }
})

test('an order is spread by the number of earlier members of the same zone', () => {
  const names = ['p', 'q', 'r', 's', 't', 'u']
  const zones = numberZones(names, (name) => ({ p: 'a', q: 'a', r: 'a', s: 'b', t: 'b' })[name] ?? '') as number[]
  const ranks = new ZoneRanks(zones)
  ranks.reset()
  assert.equal(
    names.map((_, name) => ranks.next(name)),
    [0, 3, 5, 1, 4, 2],
  )
})

test.run()
