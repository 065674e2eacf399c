/**
 * Failures: crashes, pauses, partitions, one-way cuts. A single failure never loses a replicated
 * entry, and no read returns a value that was not written. Afterwards, all members agree on the
 * primaries and all copies are equal.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Replicas } from '../../src/replication/replicas/replicas.ts'
import { type Cluster, cluster, get, set } from '../support/cluster.ts'
import { Workload } from '../support/workload.ts'

const test = suite('simulation: failures')

const WORKLOAD = { keys: 30, intervalMs: 50 }
const QUIET_KEYS = 300

/** Writes keys once, and waits until they are replicated. */
function writeQuietKeys(run: Cluster): void {
  let confirmed = 0
  const instances = [...run.instances.values()]
  for (let i = 0; i < QUIET_KEYS; i++) {
    const instance = instances[i % instances.length]
    if (instance === undefined) throw new Error('no member is running')
    set(instance, `quiet-${i}`, `value-${i}`, (error) => {
      assert.is(error, null)
      confirmed++
    })
  }
  run.runUntil(() => confirmed === QUIET_KEYS, 5000, 'the quiet keys to be written')
  run.clock.advance(2000)
}

function quietKeysMissing(run: Cluster): string[] {
  const missing: string[] = []
  let open = 0
  for (const instance of run.instances.values()) {
    for (let i = 0; i < QUIET_KEYS; i++) {
      open++
      get(instance, `quiet-${i}`, (error, value) => {
        open--
        if (value !== `value-${i}`) missing.push(`quiet-${i} through ${instance.name}: ${error?.message ?? value}`)
      })
    }
  }
  run.runUntil(() => open === 0, 10_000, 'the quiet keys to be read')
  return missing
}

function assertConverged(run: Cluster, workload: Workload): void {
  workload.stop()
  run.untilAgreed(90_000)
  assert.equal(quietKeysMissing(run).slice(0, 5), [])
  workload.missing()
  assert.equal(workload.violations.slice(0, 10), [])
}

function started(
  seed: number,
  nodes: number,
  replicas: number,
  oneExecutor: boolean,
): { run: Cluster; workload: Workload } {
  const run = cluster({
    nodes,
    seed,
    replicas,
    network: { loss: seed % 3 === 0 ? 0.02 : 0, maxDelayMs: 1 + (seed % 5) },
  })
  run.startAll()
  run.untilReady()
  writeQuietKeys(run)
  const workload = new Workload(run, { ...WORKLOAD, oneExecutor })
  workload.exact = false
  run.clock.advance(2000)
  return { run, workload }
}

for (let seed = 1; seed <= 2; seed++) {
  test(`the slots of a killed member fail over to a replica, and the restarted member is synchronised (seed ${seed})`, () => {
    const { run, workload } = started(seed, 3 + (seed % 2), 1 + (seed % 2), true)
    const victim = `jackdaw-${seed % 3}`
    run.kill(victim, seed % 2 === 0)
    run.clock.advance(run.random.next() * 8000)
    run.start(victim)
    run.clock.advance(20_000)
    assertConverged(run, workload)
    run.close()
  })
}

for (let seed = 11; seed <= 12; seed++) {
  test(`a member that was suspended does not serve slots that have failed over, and rejoins (seed ${seed})`, () => {
    const { run, workload } = started(seed, 3, 1, false)
    const victim = run.instance(`jackdaw-${seed % 3}`)
    victim.clock.pause()
    run.clock.advance(500 + run.random.next() * 9000)
    victim.clock.resume()
    run.clock.advance(20_000)
    assertConverged(run, workload)
    run.close()
  })
}

for (let seed = 21; seed <= 22; seed++) {
  test(`after a partition heals, all members agree and all copies are equal (seed ${seed})`, () => {
    const { run, workload } = started(seed, 5, seed % 2 === 0 ? 2 : 1, false)
    const alone = run.instance(`jackdaw-${seed % 5}`)
    for (const other of run.instances.values()) {
      if (other === alone) continue
      run.network.cut(alone.host, other.host)
      if (seed % 3 !== 0) run.network.cut(other.host, alone.host)
    }
    run.clock.advance(1000 + run.random.next() * 25_000)
    run.network.joinAll()
    run.clock.advance(20_000)
    assertConverged(run, workload)
    run.close()
  })
}

test('the survivor of two members serves with minority terms, and loses nothing when the other restarts empty', () => {
  const run = cluster({ nodes: 2, seed: 31 })
  run.startAll()
  run.untilReady()
  writeQuietKeys(run)
  run.kill('jackdaw-0')
  run.clock.advance(10_000)
  assert.equal(quietKeysMissing(run), [])
  run.start('jackdaw-0')
  run.untilReady()
  run.untilAgreed()
  assert.equal(quietKeysMissing(run), [])
  run.close()
})

test('if a cluster starts partitioned, neither side takes unowned slots before the start wait ends', () => {
  const run = cluster({ nodes: 4, seed: 35 })
  const hosts = ['10.0.0.1', '10.0.0.2', '10.0.0.3', '10.0.0.4']
  const apart = (from: string, to: string): boolean => hosts.indexOf(from) < 2 !== hosts.indexOf(to) < 2
  for (const from of hosts) for (const to of hosts) if (apart(from, to)) run.network.cut(from, to)
  run.startAll()
  run.clock.advance(20_000)
  for (const { node } of run.instances.values()) assert.is(node.stats().replication.primarySlots, 0)
  run.network.joinAll()
  run.untilReady()
  run.untilAgreed()
  for (const { node } of run.instances.values()) assert.is(node.stats().replication.deposedTotal, 0)
  run.close()
})

test('a member that is stopped while its only peer restarts waits for the peer, and loses nothing', () => {
  const run = cluster({ nodes: 2, seed: 51 })
  run.startAll()
  run.untilReady()
  writeQuietKeys(run)
  run.clock.advance(6000)
  run.kill('jackdaw-0')
  run.clock.advance(6000)
  let stopped = false
  run.stop(
    'jackdaw-1',
    () => {
      stopped = true
    },
    60_000,
  )
  run.clock.advance(5000)
  run.start('jackdaw-0')
  run.runUntil(() => stopped, 60_000, 'the member to stop', 100)
  assert.equal(quietKeysMissing(run).slice(0, 5), [])
  run.close()
})

for (const seed of [1, 3, 5]) {
  test(`slots get a primary if the old one crashes and the target never reads the transfer record (seed ${seed})`, () => {
    const run = cluster({ nodes: 3, seed, replicas: 2 })
    const original = Replicas.prototype.writeTransfer
    let armed = false
    let transferred = false
    try {
      Replicas.prototype.writeTransfer = function (number, term, slots) {
        if (armed && !transferred && number > 0) {
          transferred = true
          const primary = [...run.instances.values()].find(({ node }) => node.stats().replication.migratingSlots > 0)
          assert.ok(primary)
          // Only the other replica receives the transfer record. Then the primary crashes.
          run.network.cut(primary.host, run.instance(term.name).host)
          run.clock.after(30, () => {
            run.kill(primary.name)
            run.network.joinAll()
          })
        }
        original.call(this, number, term, slots)
      }
      run.startAll()
      run.untilReady()
      writeQuietKeys(run)
      run.clock.advance(6000)
      run.kill('jackdaw-0')
      run.clock.advance(6000)
      run.start('jackdaw-0')
      armed = true
      run.clock.advance(32_000)
      assert.ok(transferred)
      run.untilAgreed(30_000)
      assert.equal(quietKeysMissing(run).slice(0, 5), [])
    } finally {
      Replicas.prototype.writeTransfer = original
      run.close()
    }
  })
}

test('a cluster that lost all members at once starts empty and serves', () => {
  const run = cluster({ nodes: 3, seed: 41 })
  run.startAll()
  run.untilReady()
  writeQuietKeys(run)
  const names = [...run.instances.keys()]
  for (const name of names) run.kill(name)
  run.clock.advance(1000)
  for (const name of names) run.start(name)
  run.untilReady()
  run.untilAgreed()
  assert.is(quietKeysMissing(run).length, 3 * QUIET_KEYS)
  run.close()
})

test.run()
