/** The hybrid logical clock. */
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HybridClock, MAX_LEAD_MS } from '../../src/model/hybrid-clock.ts'
import { compareStamps, MAX_COUNTER, MAX_STAMP_MS, type Stamp, ZERO_STAMP } from '../../src/model/version.ts'
import { EPOCH_MS, FakeClock, HostClock } from '../support/fake-clock.ts'

const test = suite('hybrid clock')

function started(): { clock: FakeClock; host: HostClock; hybrid: HybridClock } {
  const clock = new FakeClock()
  const host = new HostClock(clock)
  return { clock, host, hybrid: new HybridClock(host) }
}

function below(a: Stamp, b: Stamp): void {
  assert.ok(compareStamps(a, b) < 0, `${a.ms}-${a.counter} is not below ${b.ms}-${b.counter}`)
}

test('physical time is the initial wall clock plus monotonic time', () => {
  const { clock, host, hybrid } = started()
  assert.is(hybrid.physicalMs(), EPOCH_MS)
  clock.advance(1500.7)
  assert.is(hybrid.physicalMs(), EPOCH_MS + 1500)
  host.wallOffsetMs = -3_600_000
  assert.is(hybrid.physicalMs(), EPOCH_MS + 1500, 'the wall clock was set back')
  host.wallOffsetMs = 3_600_000
  assert.is(hybrid.physicalMs(), EPOCH_MS + 1500, 'the wall clock was set forward')
})

test('the counter increases within a millisecond, and starts at 0 in the next one', () => {
  const { clock, hybrid } = started()
  clock.advance(1)
  assert.equal(hybrid.next(), { ms: EPOCH_MS + 1, counter: 0 })
  assert.equal(hybrid.next(), { ms: EPOCH_MS + 1, counter: 1 })
  clock.advance(1)
  assert.equal(hybrid.next(), { ms: EPOCH_MS + 2, counter: 0 })
})

test('after the maximum of the counter, the millisecond increases', () => {
  const { hybrid } = started()
  hybrid.observe({ ms: EPOCH_MS + 10, counter: MAX_COUNTER })
  assert.equal(hybrid.next(), { ms: EPOCH_MS + 11, counter: 0 })
  assert.equal(hybrid.next(), { ms: EPOCH_MS + 11, counter: 1 })
})

test('stamps only increase, whatever stamps are received', () => {
  const steps = fc.array(
    fc.oneof(
      fc.record({ advance: fc.integer({ min: 0, max: 700 }) }),
      fc.record({
        observe: fc.integer({ min: -2000, max: 2000 }),
        counter: fc.constantFrom(0, 1, MAX_COUNTER - 1, MAX_COUNTER),
      }),
    ),
    { maxLength: 60 },
  )
  fc.assert(
    fc.property(steps, (list) => {
      const { clock, hybrid } = started()
      let last: Stamp = { ms: 0, counter: 0 }
      for (const step of list) {
        if ('advance' in step) clock.advance(step.advance)
        else hybrid.observe({ ms: hybrid.physicalMs() + step.observe, counter: step.counter })
        assert.ok(compareStamps(hybrid.current(), last) >= 0, 'current is a lower bound')
        const bound = hybrid.current()
        const stamp = hybrid.next()
        below(last, stamp)
        assert.ok(compareStamps(stamp, bound) >= 0)
        assert.ok(stamp.ms <= hybrid.stampMs() + MAX_LEAD_MS + 1, 'led further ahead than may be')
        last = stamp
      }
    }),
  )
})

test('a received stamp within the limit moves the clock', () => {
  const { hybrid } = started()
  const foreign = { ms: EPOCH_MS + MAX_LEAD_MS, counter: 3 }
  hybrid.observe(foreign)
  assert.equal(hybrid.current(), foreign)
  below(foreign, hybrid.next())
})

test('stamp time jumps to a stamp beyond the limit and runs on from there, but physical time does not', () => {
  const { clock, hybrid } = started()
  const foreign = { ms: EPOCH_MS + MAX_LEAD_MS + 1, counter: 0 }
  hybrid.observe(foreign)
  below(foreign, hybrid.next())
  clock.advance(10)
  assert.equal(hybrid.next(), { ms: foreign.ms + 10, counter: 0 })
  assert.equal([hybrid.physicalMs(), hybrid.leadMs], [EPOCH_MS + 10, MAX_LEAD_MS + 1])
})

test('an earlier stamp does not move the clock', () => {
  const { hybrid } = started()
  const stamp = hybrid.next()
  hybrid.observe({ ms: EPOCH_MS - 5000, counter: MAX_COUNTER })
  assert.equal(hybrid.next(), { ms: stamp.ms, counter: stamp.counter + 1 })
})

test('nextAbove returns a stamp above any given one', () => {
  fc.assert(
    fc.property(fc.integer({ min: -1000, max: 10_000_000 }), fc.constantFrom(0, 5, MAX_COUNTER), (lead, counter) => {
      const { hybrid } = started()
      const before = hybrid.next()
      const floor = { ms: EPOCH_MS + lead, counter }
      const stamp = hybrid.nextAbove(floor)
      below(floor, stamp)
      below(before, stamp)
      assert.ok(stamp.counter <= MAX_COUNTER)
    }),
  )
})

test('the clock does not follow a stamp that would use up its range', () => {
  const { clock, hybrid } = started()
  const last = { ms: MAX_STAMP_MS - 1, counter: 9 }
  assert.equal(hybrid.nextAbove(last), { ms: last.ms, counter: 10 })
  clock.advance(1)
  assert.equal(hybrid.next(), { ms: EPOCH_MS + 1, counter: 0 })
})

test('the wrong clock of a member that has not settled leaves no trace', () => {
  const { hybrid } = started()
  hybrid.settled = false
  assert.equal(hybrid.current(), ZERO_STAMP)
  hybrid.next()
  hybrid.follow(EPOCH_MS - 3_600_000)
  hybrid.settled = true
  assert.equal(hybrid.next(), { ms: EPOCH_MS - 3_600_000, counter: 0 })
})

test('physical time can step back, and stamp time runs on', () => {
  const { clock, hybrid } = started()
  clock.advance(1)
  const first = hybrid.next()
  hybrid.follow(EPOCH_MS + 3_600_000)
  assert.is(hybrid.physicalMs(), EPOCH_MS + 3_600_001)
  const ahead = hybrid.next()
  assert.equal(ahead, { ms: EPOCH_MS + 3_600_001, counter: 0 })
  below(first, ahead)
  hybrid.follow(EPOCH_MS)
  assert.is(hybrid.physicalMs(), EPOCH_MS + 1, 'an hour back at once')
  clock.advance(10)
  assert.equal(hybrid.next(), { ms: ahead.ms + 10, counter: 0 })
  hybrid.follow(EPOCH_MS + 7_200_000)
  assert.is(hybrid.leadMs, 0)
})

test('after a small step back, the clock waits', () => {
  const { clock, hybrid } = started()
  clock.advance(1000)
  hybrid.follow(EPOCH_MS - MAX_LEAD_MS)
  assert.is(hybrid.physicalMs(), EPOCH_MS + 1000)
  clock.advance(MAX_LEAD_MS - 1)
  assert.is(hybrid.physicalMs(), EPOCH_MS + 1000)
  clock.advance(2)
  assert.is(hybrid.physicalMs(), EPOCH_MS + 1001)
  hybrid.follow(EPOCH_MS - 2 * MAX_LEAD_MS - 1)
  assert.is(hybrid.physicalMs(), EPOCH_MS + 500, 'one that is longer is made')
})

test.run()
