/** Which names are on the ring, and how long absent ones stay. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { REJOIN_GRACE_MS } from '../../src/placement/options.ts'
import { RingMembers } from '../../src/placement/ring-members.ts'

const test = suite('ring members')

function of(...names: string[]): RingMembers {
  const ring = new RingMembers()
  for (const name of names) ring.memberUp(name, false)
  return ring
}

test('present members are on the ring, sorted, each once', () => {
  const ring = of('b', 'a', 'b')
  assert.equal(ring.names(0), ['a', 'b'])
  assert.equal(ring.names(1e12), ['a', 'b'])
})

for (const absence of ['stopped', 'crashed'] as const) {
  test(`a member that ${absence} keeps its place for ${REJOIN_GRACE_MS} ms`, () => {
    const ring = of('a', 'b')
    ring.memberDown('b', absence, 1000)
    assert.equal(ring.names(1000), ['a', 'b'])
    assert.equal(ring.names(1000 + REJOIN_GRACE_MS - 1), ['a', 'b'])
    assert.equal(ring.names(1000 + REJOIN_GRACE_MS), ['a'])
  })
}

test('a new name replaces absent ones, and a returning name does not', () => {
  const ring = of('a', 'b', 'c')
  ring.memberDown('a', 'stopped', 0)
  ring.memberDown('b', 'crashed', 0)
  ring.memberUp('b', false)
  ring.memberUp('c', false)
  assert.equal(ring.names(1), ['a', 'b', 'c'])
  ring.memberUp('e', true)
  assert.equal(ring.names(1), ['a', 'b', 'c'], 'it is removed permanently')
  ring.memberUp('d', false)
  assert.equal(ring.names(1), ['b', 'c', 'd'])
  assert.equal(ring.missing(1), [])
})

test('a crashed member without a place is missing', () => {
  const ring = of('a', 'b')
  ring.memberDown('b', 'crashed', 0)
  ring.memberUp('c', false)
  assert.equal(ring.missing(1), ['b'])
})

test('a crashed member is missing after its grace period, until it returns or is confirmed gone', () => {
  const ring = of('a', 'b', 'c', 'd')
  ring.memberDown('b', 'crashed', 0)
  ring.memberDown('c', 'stopped', 0)
  ring.memberDown('d', 'for-good', 0)
  assert.equal(ring.missing(19_999), [])
  assert.equal(ring.missing(20_000), ['b'])
  assert.equal(ring.names(200_000), ['a'])
  assert.equal(ring.missing(200_000), ['b'])
  ring.memberUp('b', false)
  assert.equal(ring.missing(200_000), [])
  ring.memberDown('b', 'crashed', 200_000)
  ring.confirmGone('b')
  assert.equal(ring.missing(300_000), [])
})

test('a member that was scaled down is not missing', () => {
  const ring = of('a', 'b')
  ring.memberDown('b', 'crashed', 0)
  ring.setExpectedMembers((name) => name === 'b')
  assert.equal(ring.missing(60_000), [])
})

test('a decommissioned member leaves the ring immediately', () => {
  const ring = of('a', 'b')
  ring.memberDown('b', 'for-good', 1000)
  assert.equal(ring.names(1000), ['a'])
})

test('decommissioning ends a grace period', () => {
  const ring = of('a', 'b')
  ring.memberDown('b', 'stopped', 1000)
  ring.memberDown('b', 'for-good', 2000)
  assert.equal(ring.names(2000), ['a'])
})

test('a decommissioned member is not on the ring, even while it still responds', () => {
  const ring = of('a', 'b')
  ring.memberUp('b', true)
  assert.equal(ring.names(0), ['a'])
  ring.memberDown('b', 'stopped', 10)
  assert.equal(ring.names(10), ['a'], 'it gets no grace period when it leaves')
})

test('a returning member stays after its grace period', () => {
  const ring = of('a', 'b')
  ring.memberDown('b', 'crashed', 0)
  ring.memberUp('b', false)
  assert.equal(ring.names(1_000_000), ['a', 'b'])
})

test('a member that returns and leaves again gets a new grace period', () => {
  const ring = of('a', 'b')
  ring.memberDown('b', 'stopped', 0)
  ring.memberUp('b', false)
  ring.memberDown('b', 'crashed', 50_000)
  assert.equal(ring.names(69_999), ['a', 'b'])
  assert.equal(ring.names(70_000), ['a'])
})

test('a member that crashes again soon after its return has the rest of its first grace period', () => {
  const ring = of('a', 'b')
  ring.memberDown('b', 'crashed', 0)
  ring.memberUp('b', false)
  ring.memberDown('b', 'crashed', 15_000)
  assert.equal(ring.names(19_999), ['a', 'b'])
  assert.equal(ring.names(20_000), ['a'])
  ring.memberUp('b', false)
  assert.equal(ring.names(35_000), ['a', 'b'])
  ring.memberDown('b', 'crashed', 35_000)
  assert.equal(ring.names(35_000), ['a'])
  assert.equal(ring.missing(35_000), ['b'])
})

test('a member that was present for long between two crashes gets a whole grace period again', () => {
  const ring = of('a', 'b')
  ring.memberDown('b', 'crashed', 0)
  ring.memberUp('b', false)
  ring.memberDown('b', 'crashed', 60_000)
  assert.equal(ring.names(79_999), ['a', 'b'])
  assert.equal(ring.names(80_000), ['a'])
})

test('repeated reports of an absence do not extend the grace period', () => {
  const ring = of('a', 'b')
  ring.memberDown('b', 'crashed', 0)
  ring.memberDown('b', 'stopped', 10_000)
  assert.equal(ring.names(20_000), ['a'])
})

test('a name that was never present gets no place', () => {
  const ring = of('a')
  ring.memberDown('b', 'stopped', 0)
  assert.equal(ring.names(0), ['a'])
})

test('the platform can end a grace period, but does not affect present members', () => {
  const ring = of('a', 'b', 'c')
  ring.memberDown('b', 'stopped', 0)
  ring.setExpectedMembers((name) => name !== 'a')
  assert.equal(ring.names(1), ['a', 'c'])
  ring.setExpectedMembers(() => false)
  assert.equal(ring.names(2), ['a', 'c'], 'an ended grace period does not restart')
})

test('the grace period is configurable', () => {
  const ring = new RingMembers(5)
  for (const name of ['a', 'b']) ring.memberUp(name, false)
  ring.memberDown('a', 'stopped', 0)
  assert.equal(ring.names(4), ['a', 'b'])
  assert.equal(ring.names(5), ['b'])
})

/** `b` and `c` have left the ring after their period. */
function withOverdue(): RingMembers {
  const ring = of('a', 'b', 'c')
  ring.memberDown('b', 'stopped', 0)
  ring.memberDown('c', 'stopped', 0)
  ring.names(REJOIN_GRACE_MS - 1)
  assert.equal(ring.overdue(), [])
  assert.equal(ring.names(REJOIN_GRACE_MS), ['a'])
  return ring
}

test('a member that has left the ring after its period is overdue until it returns', () => {
  const ring = withOverdue()
  assert.equal(ring.overdue(), ['b', 'c'])
  ring.memberUp('b', false)
  assert.equal(ring.overdue(), ['c'])
})

test('a member with a new name replaces the overdue ones, and a known member does not', () => {
  const ring = withOverdue()
  ring.memberUp('a', false)
  assert.equal(ring.overdue(), ['b', 'c'])
  ring.memberUp('new', false)
  assert.equal(ring.overdue(), [])
})

test('a member that was scaled down is not overdue', () => {
  const ring = withOverdue()
  ring.setExpectedMembers((name) => name === 'c')
  assert.equal(ring.overdue(), ['b'])
})

test.run()
