import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ExpiryMode } from '../../src/cache/operation.ts'
import { Background } from '../../src/lib/background.ts'
import type { Clock, Timer } from '../../src/lib/clock.ts'
import { RoundRobinQueue } from '../../src/lib/request-queue.ts'
import { Maintenance } from '../../src/store/index.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { localCache } from '../support/local-cache.ts'
import { ask, setOf } from '../support/operations.ts'

const test = suite('maintenance')

/** Time to remove one entry, in ms. */
const ENTRY_MS = 0.005

/** A clock with one timer. Time passes while the store works. */
class WorkingClock implements Clock {
  readonly queue = new RoundRobinQueue(this)
  #nowMs = 0
  #dueMs = 0
  #due: (() => void) | null = null

  now(): number {
    return this.#nowMs
  }

  cpuMs(): number {
    return this.now()
  }

  cachedNow(): number {
    return this.#nowMs
  }

  wallMs(): number {
    return this.#nowMs
  }

  soon(fn: () => void): void {
    this.after(0, fn)
  }

  after(ms: number, fn: () => void): Timer {
    this.#dueMs = this.#nowMs + ms
    this.#due = fn
    return {
      cancel: () => {
        this.#due = null
      },
    }
  }

  work(ms: number): void {
    this.#nowMs += ms
  }

  /** Runs the timer and returns how long it took. */
  runNext(): number {
    const due = this.#due
    assert.ok(due !== null, 'maintenance continues')
    this.#due = null
    this.#nowMs = Math.max(this.#nowMs, this.#dueMs)
    const startedMs = this.#nowMs
    due?.()
    return this.#nowMs - startedMs
  }

  get idle(): boolean {
    return this.#due === null
  }
}

/** Runs for ten seconds with this number of expiring entries per second. */
function run(
  expiringPerSecond: number,
  hasRequests: boolean,
): {
  readonly worstMs: number
  readonly share: number
  readonly worstBacklog: number
} {
  const clock = new WorkingClock()
  let removed = 0
  const backlog = (): number => Math.floor((clock.now() / 1_000) * expiringPerSecond) - removed
  const maintenance = new Maintenance({
    clock,
    background: new Background(clock, () => (hasRequests ? clock.now() : 0)),
    store: {
      sweep: (_nowMs, maxSteps) => {
        const steps = Math.min(maxSteps, backlog())
        clock.work(steps * ENTRY_MS)
        removed += steps
        return steps === maxSteps
      },
      mayExpireBy: () => true,
    },
    nowMs: () => clock.now(),
    mayDrop: () => true,
  })
  maintenance.start()
  let worstMs = 0
  let workedMs = 0
  let worstBacklog = 0
  while (clock.now() < 10_000) {
    const tookMs = clock.runNext()
    workedMs += tookMs
    worstMs = Math.max(worstMs, tookMs)
    worstBacklog = Math.max(worstBacklog, backlog())
  }
  maintenance.close()
  if (!clock.idle) assert.is(clock.runNext(), 0)
  assert.ok(clock.idle, 'nothing is left to do after it was closed')
  return { worstMs, share: workedMs / clock.now(), worstBacklog }
}

test('it removes expired entries in short slices, with a tenth of the time while requests arrive', () => {
  const few = run(5_000, true)
  assert.ok(few.share < 0.03, `${few.share} of the time`)
  const many = run(80_000, false)
  assert.ok(many.worstBacklog < 80_000 / 4, `${many.worstBacklog} entries had expired and were there`)
  const tooMany = run(1_000_000, true)
  assert.ok(tooMany.share > 0.09 && tooMany.share < 0.15, `${tooMany.share} of the time`)
  for (const { worstMs } of [few, many, tooMany]) assert.ok(worstMs < 3, `a slice of ${worstMs} ms`)
})

test('it sweeps less often while no entry is about to expire, but removes none later for that', () => {
  for (const ttlMs of [3000, 3070, 3140, 3210, 70_000]) {
    const clock = new FakeClock()
    const { cache, store } = localCache({ clock })
    ask(cache, setOf('k', 'v', { expiry: ExpiryMode.In, expiryMs: ttlMs }))
    const sweptMs: number[] = []
    const nowMs = () => cache.nowMs
    const sweep: typeof store.sweep = (...args) => sweptMs.push(clock.now()) > 0 && store.sweep(...args)
    const mayExpireBy = (untilMs: number) => store.mayExpireBy(untilMs)
    const background = new Background(clock, () => 0)
    new Maintenance({ clock, background, store: { sweep, mayExpireBy }, nowMs, mayDrop: () => true }).start()
    clock.advance(ttlMs + 110)
    assert.ok(sweptMs.length < ttlMs / 150, `${sweptMs.length} sweeps`)
    assert.is(store.stats().entries, 0)
  }
})

test.run()
