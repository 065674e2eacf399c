/** Cluster time: which clock a new member uses, and which changes of wall clocks members follow. */
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type ClockChange, type ClockReading, ClusterTime, type PeerClock } from '../../src/membership/cluster-time.ts'

const test = suite('cluster time')

const HOUR_MS = 3_600_000
/** The monotonic time in all tests, and the offset of a correct wall clock. */
const NOW_MS = 5_000
const RIGHT_MS = 1_767_225_600_000
const RIGHT_OFFSET_MS = RIGHT_MS - NOW_MS

interface PeerSituation {
  /** How far its time is ahead of the correct time. */
  readonly clock?: number
  readonly wall?: number
  readonly settled?: boolean
  readonly heardMs?: number
}

function peer({ clock = 0, wall = clock, settled = true, heardMs = NOW_MS }: PeerSituation, i: number = 0): PeerClock {
  return {
    name: `peer-${i}`,
    generation: 1,
    clockOffsetMs: RIGHT_OFFSET_MS + clock,
    wallOffsetMs: RIGHT_OFFSET_MS + wall,
    settled,
    heardMs,
  }
}

interface Situation extends Partial<Omit<ClockReading, 'peers'>> {
  readonly peers?: readonly PeerSituation[]
  /** How far the wall clock of its machine is ahead of the correct time. */
  readonly wall?: number
}

function lookAt(time: ClusterTime, { peers = [], wall = 0, ...rest }: Situation): ClockChange | null {
  const { length } = peers
  return time.update({
    nowMs: NOW_MS,
    wallMs: RIGHT_MS + wall,
    peers: peers.map(peer),
    live: length,
    known: length,
    met: length > 0,
    alone: false,
    ...rest,
  })
}

/** How far the time of the member is ahead of the correct time. */
const aheadMs = (time: ClusterTime): number => time.own.offsetMs - RIGHT_OFFSET_MS

function starting(wall: number = 0): ClusterTime {
  return new ClusterTime(NOW_MS, RIGHT_MS + wall)
}

/** A member with the correct time in a cluster of members with correct clocks. */
function settledAmong(peers: number): ClusterTime {
  const time = starting()
  lookAt(time, peers === 0 ? { alone: true } : { peers: Array(peers).fill({}) })
  assert.ok(time.settled)
  assert.is(aheadMs(time), 0)
  return time
}

test('a member that knows no other uses its own wall clock', () => {
  const time = starting(HOUR_MS)
  assert.equal(lookAt(time, { wall: HOUR_MS, alone: true }), { kind: 'settled', byMs: 0 })
  assert.is(aheadMs(time), HOUR_MS)
})

test('a member that has met no other uses its wall clock, and has not settled', () => {
  const time = starting()
  assert.is(lookAt(time, { wall: 3 * HOUR_MS }), null)
  assert.not.ok(time.settled)
  assert.is(aheadMs(time), 3 * HOUR_MS)
})

for (const wall of [HOUR_MS, -HOUR_MS, 0]) {
  test(`a new member whose wall clock is ${wall} ms off uses the median of the others' clocks`, () => {
    const time = starting(wall)
    assert.equal(lookAt(time, { wall, peers: [{ clock: 7 }, { clock: 2 * HOUR_MS }, { clock: -HOUR_MS }] }), {
      kind: 'settled',
      byMs: 7 - wall,
    })
    assert.is(aheadMs(time), 7)
  })
}

test('a new member uses the times of the others, not their wall clocks', () => {
  const time = starting()
  lookAt(time, {
    peers: [
      { clock: 7_000, wall: 0 },
      { clock: 7_000, wall: 0 },
    ],
  })
  assert.is(aheadMs(time), 7_000)
})

test('of two clocks, the earlier one is used, because a late one loses entries', () => {
  const time = starting()
  lookAt(time, { peers: [{ clock: HOUR_MS }, { clock: 3 }] })
  assert.is(aheadMs(time), 3)
})

test('a new member waits for most clocks, for five, or for two seconds', () => {
  const few = starting(HOUR_MS)
  assert.is(lookAt(few, { wall: HOUR_MS, peers: [{}, {}], live: 4 }), null)
  assert.is(lookAt(few, { wall: HOUR_MS, peers: [{}, {}], live: 4, nowMs: NOW_MS + 1_999 }), null)
  assert.is(lookAt(few, { wall: HOUR_MS, peers: [{}, {}], live: 4, nowMs: NOW_MS + 2_000 })?.kind, 'settled')
  assert.is(lookAt(starting(), { peers: [{}, {}, {}], live: 4 })?.kind, 'settled')
  assert.is(lookAt(starting(), { peers: [{}, {}, {}, {}, {}], live: 400 })?.kind, 'settled')
})

test('if no member reports its time, a member uses its own after two seconds', () => {
  const time = starting(HOUR_MS)
  assert.is(lookAt(time, { wall: HOUR_MS, met: true, live: 2 }), null)
  assert.equal(
    lookAt(time, { wall: HOUR_MS, met: true, live: 2, nowMs: NOW_MS + 2_000, wallMs: RIGHT_MS + HOUR_MS + 2_000 }),
    {
      kind: 'settled',
      byMs: 0,
    },
  )
})

test('members that start together use the clock on which most of them agree', () => {
  const right = { settled: false }
  const off = { settled: false, clock: HOUR_MS }
  const good = starting()
  assert.is(lookAt(good, { peers: [off], live: 2 }), null, 'one against one')
  assert.is(lookAt(good, { peers: [off, right] })?.kind, 'settled')
  assert.is(aheadMs(good), 0)
  const bad = starting(HOUR_MS)
  assert.is(lookAt(bad, { wall: HOUR_MS, peers: [right, right] })?.kind, 'settled')
  assert.is(aheadMs(bad), 0)
})

test('two members that start together with different clocks use the earlier one after two seconds', () => {
  for (const [own, other] of [
    [0, HOUR_MS],
    [HOUR_MS, 0],
  ] as const) {
    const time = starting(own)
    const situation = { wall: own, peers: [{ settled: false, clock: other }] }
    assert.is(lookAt(time, situation), null)
    assert.is(lookAt(time, { ...situation, nowMs: NOW_MS + 2_000, wallMs: RIGHT_MS + own + 2_000 })?.kind, 'settled')
    assert.is(aheadMs(time), 0)
  }
})

test('members that start with correct clocks settle immediately and keep them', () => {
  const time = starting(30)
  assert.equal(lookAt(time, { wall: 30, peers: [{ settled: false, clock: -30 }], live: 2 }), {
    kind: 'settled',
    byMs: 0,
  })
  assert.is(aheadMs(time), 30)
})

for (const jump of [HOUR_MS, -HOUR_MS, 501]) {
  test(`a single wall clock that jumps by ${jump} ms is not followed, and this is reported once`, () => {
    for (const peers of [1, 2, 4]) {
      const time = settledAmong(peers)
      const situation = { wall: jump, peers: Array(peers).fill({}) }
      assert.equal(lookAt(time, situation), { kind: 'refused', byMs: jump })
      assert.is(lookAt(time, situation), null)
      assert.is(aheadMs(time), 0)
      assert.equal(time.stats(), { aheadOfWallMs: -jump, spreadMs: 0, followedTotal: 0, refusedTotal: 1 })
    }
  })

  test(`a change of ${jump} ms by most wall clocks is followed`, () => {
    const time = settledAmong(4)
    const stepped = { clock: 0, wall: jump }
    assert.is(lookAt(time, { wall: jump, peers: [stepped, {}, {}, {}] })?.kind, 'refused', 'two of five')
    const situation = { wall: jump, peers: [stepped, stepped, {}, {}] }
    assert.equal(lookAt(time, situation), { kind: 'followed', byMs: jump }, 'three of five')
    assert.is(lookAt(time, situation), null)
    assert.is(aheadMs(time), jump)
    assert.equal(time.stats(), {
      aheadOfWallMs: 0,
      spreadMs: jump > 0 ? jump : -jump,
      followedTotal: 1,
      refusedTotal: 1,
    })
  })
}

test('dead members count, so an isolated member does not follow its own clock', () => {
  const time = settledAmong(2)
  assert.is(lookAt(time, { wall: HOUR_MS, live: 0, known: 2 })?.kind, 'refused')
  assert.is(lookAt(time, { wall: HOUR_MS, live: 0, known: 0 })?.kind, 'followed', 'once it knows of nobody else')
})

test('a change of up to 500 ms is followed silently, and one below 20 ms is ignored', () => {
  const time = settledAmong(2)
  const peers = [{}, {}]
  assert.is(lookAt(time, { wall: 19, peers }), null)
  assert.is(aheadMs(time), 0)
  assert.is(lookAt(time, { wall: 500, peers }), null)
  assert.is(aheadMs(time), 500)
  assert.is(time.stats().followedTotal, 0)
})

test('a wall clock that drifts is followed until it is 500 ms away from most others', () => {
  const time = settledAmong(2)
  for (let wall = 0; wall < 20_000; wall += 100) {
    lookAt(time, { wall, peers: [{}, {}] })
    assert.ok(aheadMs(time) <= 500)
  }
  assert.is(aheadMs(time), 500)
})

test('an ignored wall clock must come within 250 ms of most others before it is used again', () => {
  const time = settledAmong(2)
  const peers = [{}, {}]
  lookAt(time, { wall: HOUR_MS, peers })
  lookAt(time, { wall: 400, peers })
  assert.is(aheadMs(time), 0)
  lookAt(time, { wall: 250, peers })
  assert.is(aheadMs(time), 250)
  assert.is(lookAt(time, { wall: HOUR_MS, peers })?.kind, 'refused', 'the next jump is reported again')
})

test('a member whose time differs from most others uses their time', () => {
  const time = settledAmong(2)
  const peers = [
    { clock: HOUR_MS, wall: HOUR_MS },
    { clock: HOUR_MS + 20, wall: HOUR_MS },
  ]
  assert.equal(lookAt(time, { peers }), { kind: 'yielded', byMs: HOUR_MS })
  assert.is(aheadMs(time), HOUR_MS)
  assert.is(lookAt(time, { peers })?.kind, 'refused')
  assert.is(lookAt(time, { peers }), null)
  assert.is(aheadMs(time), HOUR_MS)
})

test('of two halves with different times, the later one takes the time of the earlier one', () => {
  for (const clock of [-HOUR_MS, HOUR_MS]) {
    const time = settledAmong(3)
    lookAt(time, { peers: [{}, { clock }, { clock }] })
    assert.is(aheadMs(time), Math.min(0, clock))
  }
})

test('a member keeps its time if most wall clocks agree with it, even if most members use another time', () => {
  const time = settledAmong(2)
  assert.is(
    lookAt(time, {
      peers: [
        { clock: HOUR_MS, wall: 0 },
        { clock: HOUR_MS, wall: 0 },
      ],
    }),
    null,
  )
  assert.is(aheadMs(time), 0)
})

test('clocks that were reported more than two minutes ago do not count', () => {
  const time = settledAmong(2)
  const stepped = { clock: 0, wall: HOUR_MS }
  const situation = { wall: HOUR_MS, peers: [stepped, stepped] }
  const later = NOW_MS + 120_001
  assert.is(lookAt(time, { ...situation, nowMs: later, wallMs: RIGHT_MS + HOUR_MS + 120_001 })?.kind, 'refused')
  assert.is(lookAt(time, { ...situation, nowMs: later - 1, wallMs: RIGHT_MS + HOUR_MS + 120_000 })?.kind, 'followed')
})

/**
 * The members compare their clocks in turn, while all wall clocks are constant. Returns their final
 * times.
 */
function settleDown(walls: readonly number[], order: readonly number[]): number[] {
  const times = walls.map(() => settledAmong(walls.length - 1))
  for (let round = 0; round < 4; round++) {
    for (const index of order) {
      const peers = walls
        .map((wall, i) => ({ wall, clock: aheadMs(times[i] as ClusterTime) }))
        .filter((_, i) => i !== index)
      lookAt(times[index] as ClusterTime, { wall: walls[index] as number, peers })
    }
  }
  return times.map(aheadMs)
}

test('for any wall clocks, the members finally use one time: that of most wall clocks, or their last one', () => {
  const someWalls = fc.array(fc.constantFrom(0, HOUR_MS, -HOUR_MS, 2 * HOUR_MS), { minLength: 2, maxLength: 7 })
  const shuffled = someWalls.chain((walls) =>
    fc.tuple(fc.constant(walls), fc.shuffledSubarray([...walls.keys()], { minLength: walls.length })),
  )
  fc.assert(
    fc.property(shuffled, ([walls, order]) => {
      const most = walls.find((wall) => walls.filter((other) => other === wall).length * 2 > walls.length) ?? 0
      assert.equal(
        settleDown(walls, order),
        walls.map(() => most),
      )
    }),
    { numRuns: 1000 },
  )
})

test('the error of measuring other clocks does not stay once the wall clocks agree', () => {
  const time = starting()
  const peers = [{ clock: -9 }, { clock: -9 }]
  lookAt(time, { peers })
  assert.is(aheadMs(time), -9)
  lookAt(time, { peers })
  assert.is(aheadMs(time), 0)
  lookAt(time, { peers, wall: 1 })
  assert.is(aheadMs(time), 0)
})

test.run()
