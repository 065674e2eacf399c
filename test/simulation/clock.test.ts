/**
 * Wrong clocks: wall clocks jump on one machine or on all, or are wrong from the start. No entry
 * expires early, and no slot changes its primary. If the clocks of all machines jump, cluster time
 * follows.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ExpiryMode } from '../../src/cache/operation.ts'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { type Cluster, cluster, get, type Instance } from '../support/cluster.ts'
import { EPOCH_MS } from '../support/fake-clock.ts'
import { setOf } from '../support/operations.ts'

const test = suite('simulation: clocks')

const HOUR_MS = 3_600_000
const KEYS = 200
/** Long enough for every member to probe the others and compare the clocks. */
const CLOCK_CHECK_MS = 10_000

function started(seed: number, nodes: number, wallOffsetsMs: readonly number[] = []): Cluster {
  const run = cluster({ nodes, seed, network: { loss: seed % 3 === 0 ? 0.05 : 0, maxDelayMs: 1 + (seed % 5) * 4 } })
  for (let ordinal = 0; ordinal < nodes; ordinal++)
    run.start(run.platform.nameOf(ordinal), { wallOffsetMs: wallOffsetsMs[ordinal] ?? 0 })
  run.untilReady()
  run.untilAgreed()
  return run
}

/** How far a member's time is ahead of the true time. */
function aheadMs({ node, clock }: Instance): number {
  return node.cache.nowMs - (clock.wallMs() - clock.wallOffsetMs)
}

function write(run: Cluster, prefix: string, ttlMs: number): void {
  const instances = [...run.instances.values()]
  let open = KEYS
  for (let i = 0; i < KEYS; i++) {
    const instance = instances[i % instances.length] as Instance
    instance.node.cache.execute(
      setOf(`${prefix}-${i}`, `${i}`, { expiry: ExpiryMode.In, expiryMs: ttlMs }),
      (error, _) => {
        assert.is(error, null)
        open--
      },
    )
  }
  run.runUntil(() => open === 0, 10_000, 'the keys to be written')
}

/** Reads each key through every member, and returns the average number of keys found. */
function present(run: Cluster, prefix: string): number {
  const instances = [...run.instances.values()]
  let found = 0
  let open = 0
  for (const instance of instances) {
    for (let i = 0; i < KEYS; i++) {
      open++
      get(instance, `${prefix}-${i}`, (error, value) => {
        assert.is(error, null)
        open--
        if (value === `${i}`) found++
      })
    }
  }
  run.runUntil(() => open === 0, 10_000, 'the keys to be read')
  return found / instances.length
}

function total(run: Cluster, what: (instance: Instance) => number): number {
  return [...run.instances.values()].reduce((sum, instance) => sum + what(instance), 0)
}
const ownerChanges = (run: Cluster): number =>
  total(run, ({ node }) => node.stats().replication.deposedTotal + node.stats().replication.failedOverTotal)

for (const { seed, nodes, jumpMs } of [
  { seed: 1, nodes: 3, jumpMs: HOUR_MS },
  { seed: 2, nodes: 3, jumpMs: -HOUR_MS },
  { seed: 3, nodes: 5, jumpMs: HOUR_MS },
  { seed: 4, nodes: 2, jumpMs: HOUR_MS },
]) {
  test(`a wall clock that jumps by ${jumpMs} ms on one of ${nodes} machines expires no entry and deposes no primary (seed ${seed})`, () => {
    const run = started(seed, nodes)
    write(run, 'before', 120_000)
    const changesBefore = ownerChanges(run)
    const victim = run.instance(`jackdaw-${seed % nodes}`)
    victim.clock.wallOffsetMs = jumpMs
    run.clock.advance(CLOCK_CHECK_MS)
    for (const instance of run.instances.values()) assert.ok(Math.abs(aheadMs(instance)) <= 500, instance.name)
    write(run, 'after', 60_000)
    assert.is(present(run, 'before'), KEYS)
    assert.is(present(run, 'after'), KEYS)
    assert.is(
      total(run, ({ node }) => node.stats().store.expiredTotal),
      0,
    )
    assert.is(ownerChanges(run), changesBefore)
    const { aheadOfWallMs, refusedTotal } = victim.node.stats().time
    assert.ok(Math.abs(aheadOfWallMs + jumpMs) <= 500)
    assert.is(refusedTotal, 1)
    // The crash and the restart move the slots of the member.
    run.kill(victim.name)
    run.clock.advance(8_000)
    run.start(victim.name)
    run.untilReady()
    run.untilAgreed()
    assert.ok(
      Math.abs(aheadMs(run.instance(victim.name))) <= 500,
      'after a restart on the same machine, the member adopts the cluster time',
    )
    assert.is(present(run, 'before'), KEYS)
    // The keys still expire on time.
    run.clock.advance(120_000)
    assert.is(present(run, 'before') + present(run, 'after'), 0)
    run.close()
  })
}

for (const { seed, offsetMs } of [
  { seed: 11, offsetMs: HOUR_MS },
  { seed: 12, offsetMs: -HOUR_MS },
]) {
  test(`a new member whose clock is ${offsetMs} ms off adopts the cluster time (seed ${seed})`, () => {
    const run = started(seed, 3)
    write(run, 'before', 60_000)
    run.platform.scale(4)
    const newcomer = run.start('jackdaw-3', { wallOffsetMs: offsetMs })
    const newestTermMs = (): number => {
      const { replication } = newcomer.node.internals
      return Math.max(...Array.from({ length: 64 }, (_, i) => replication.term(i * 256)?.ms ?? 0))
    }
    run.untilReady()
    run.untilAgreed()
    run.runUntil(
      () => newcomer.node.stats().replication.primarySlots > SLOT_COUNT / 5,
      20_000,
      'the newcomer to get its share',
      100,
    )
    run.untilAgreed()
    assert.ok(Math.abs(aheadMs(newcomer)) <= 500)
    assert.ok(newestTermMs() < EPOCH_MS + run.clock.now() + 1000, 'no term is in the future')
    write(run, 'after', 60_000)
    assert.is(present(run, 'before'), KEYS)
    assert.is(present(run, 'after'), KEYS)
    run.close()
  })

  test(`if three members start together and one clock is ${offsetMs} ms off, that member adopts the time of the majority (seed ${seed})`, () => {
    const run = started(seed, 3, [offsetMs])
    for (const instance of run.instances.values()) assert.ok(Math.abs(aheadMs(instance)) <= 500, instance.name)
    for (const { node } of run.instances.values()) {
      for (let slot = 0; slot < 64; slot++) {
        assert.ok(
          (node.internals.replication.term(slot)?.ms ?? 0) < EPOCH_MS + run.clock.now() + 1000,
          'no term is in the future',
        )
      }
    }
    write(run, 'key', 60_000)
    assert.is(present(run, 'key'), KEYS)
    run.close()
  })
}

for (const stepMs of [HOUR_MS, -HOUR_MS]) {
  test(`if the clocks of all machines jump by ${stepMs} ms in turn, all members follow`, () => {
    const run = started(21, 3)
    write(run, 'relative', 2 * HOUR_MS)
    const deadlineMs = EPOCH_MS + run.clock.now() + HOUR_MS / 2
    let written = false
    run
      .instance('jackdaw-0')
      .node.cache.execute(setOf('absolute', 'v', { expiry: ExpiryMode.At, expiryMs: deadlineMs }), () => {
        written = true
      })
    run.runUntil(() => written, 5_000, 'the key to be written')
    const changesBefore = ownerChanges(run)
    for (const instance of run.instances.values()) {
      instance.clock.wallOffsetMs = stepMs
      run.clock.advance(5_000)
    }
    run.clock.advance(CLOCK_CHECK_MS)
    for (const instance of run.instances.values()) {
      assert.ok(Math.abs(aheadMs(instance) - stepMs) <= 500, instance.name)
      assert.ok(Math.abs(instance.node.stats().time.aheadOfWallMs) <= 500)
      assert.ok(instance.node.stats().time.spreadMs <= 500)
    }
    // The last member adopted the time of the majority before its own wall clock was set.
    assert.is(
      total(run, ({ node }) => node.stats().time.followedTotal),
      2,
    )
    assert.is(ownerChanges(run), changesBefore)
    assert.is(present(run, 'relative'), KEYS)
    let value: string | undefined = 'unread'
    get(run.instance('jackdaw-1'), 'absolute', (_error, found) => {
      value = found
    })
    run.clock.advance(1_000)
    assert.is(value, stepMs > 0 ? undefined : 'v', 'an absolute expiry follows the wall clock')
    // New versions and terms are higher than the existing ones, even if the time went back an hour.
    write(run, 'relative', HOUR_MS)
    run.kill('jackdaw-2')
    run.clock.advance(8_000)
    run.start('jackdaw-2', { wallOffsetMs: stepMs })
    run.untilReady()
    run.clock.advance(CLOCK_CHECK_MS)
    run.untilAgreed()
    write(run, 'later', HOUR_MS)
    assert.is(present(run, 'relative'), KEYS)
    assert.is(present(run, 'later'), KEYS)
    for (const { node } of run.instances.values()) assert.ok(node.stats().replication.primarySlots > SLOT_COUNT / 5)
    run.close()
  })
}

test('an unreachable member whose wall clock jumps keeps the cluster time, also after it returns', () => {
  const run = started(31, 3)
  write(run, 'key', 300_000)
  const alone = run.instance('jackdaw-1')
  for (const { host } of run.instances.values()) {
    if (host === alone.host) continue
    run.network.cut(alone.host, host)
    run.network.cut(host, alone.host)
  }
  run.clock.advance(5_000)
  alone.clock.wallOffsetMs = HOUR_MS
  run.clock.advance(20_000)
  assert.ok(Math.abs(aheadMs(alone)) <= 500)
  run.network.joinAll()
  run.clock.advance(20_000)
  run.untilAgreed(90_000)
  assert.is(present(run, 'key'), KEYS)
  assert.is(
    total(run, ({ node }) => node.stats().store.expiredTotal),
    0,
  )
  run.close()
})

test.run()
