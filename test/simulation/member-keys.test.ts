/**
 * Member keys: the first key for a running cluster, a key rotation, members that miss a step, and
 * an intruder that replays recorded traffic.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SecretKeys } from '../../src/lib/secret-keys.ts'
import { KeyRing, SignedExchanges } from '../../src/membership/index.ts'
import { type Cluster, cluster } from '../support/cluster.ts'
import { HostClock } from '../support/fake-clock.ts'
import { Workload } from '../support/workload.ts'

const test = suite('simulation: member keys')

const OLD = Buffer.alloc(32, 1).toString('base64')
const NEW = Buffer.alloc(32, 2).toString('base64')
const WORKLOAD = { keys: 40, intervalMs: 100, oneExecutor: true }

/** A cluster whose members start with the keys and the phase of `next`. */
class Keyed {
  readonly run: Cluster
  readonly rings = new Map<string, KeyRing>()
  next: { readonly keys: readonly string[]; readonly verifies: boolean }

  constructor(seed: number, keys: readonly string[], verifies: boolean) {
    this.next = { keys, verifies }
    this.run = cluster({ nodes: 3, seed, keysOf: (name) => this.#ring(name) })
    this.run.startAll()
    this.run.untilReady()
  }

  #ring(name: string): KeyRing {
    const { keys, verifies } = this.next
    const ring = new KeyRing(keys.length === 0 ? null : SecretKeys.parse(keys), verifies)
    this.rings.set(name, ring)
    return ring
  }

  roll(keys: readonly string[], verifies: boolean): void {
    this.next = { keys, verifies }
    let rolled = false
    this.run.roll(() => {
      rolled = true
    })
    this.run.runUntil(() => rolled, 300_000, 'the roll to end', 100)
  }
}

function assertUnharmed(run: Cluster, workload: Workload): void {
  workload.stop()
  run.untilAgreed()
  assert.is(workload.missing(), 0)
  assert.equal([...workload.violations, ...workload.errors], [])
  run.close()
}

test('a running cluster gets its first key in two updates, and another one without a restart', () => {
  const keyed = new Keyed(1, [], false)
  const workload = new Workload(keyed.run, WORKLOAD)
  keyed.roll([OLD], false)
  keyed.roll([OLD], true)
  for (const keys of [[OLD, NEW], [NEW, OLD], [NEW]]) {
    // The kubelets write the file at different times.
    for (const ring of keyed.rings.values()) {
      keyed.run.clock.advance(20_000)
      ring.replace(SecretKeys.parse(keys))
    }
  }
  keyed.run.clock.advance(20_000)
  assertUnharmed(keyed.run, workload)
})

const MISTAKES: readonly (readonly [string, readonly string[], readonly string[]])[] = [
  ['that requires a key which the others do not have', [], [OLD]],
  ['that missed a change of the key', [NEW], [OLD]],
  ['without a key among members that require one', [OLD], []],
]

for (const [index, [what, before, after]] of MISTAKES.entries()) {
  test(`a rolling update stops at the first member ${what}, and loses nothing`, () => {
    const keyed = new Keyed(10 + index, before, before.length > 0)
    const { run } = keyed
    const workload = new Workload(run, WORKLOAD)
    keyed.next = { keys: after, verifies: after.length > 0 }
    const last = run.platform.nameOf(2)
    run.stop(last, () => {
      const wrong = run.start(last)
      // Clients do not reach a pod that is not ready.
      wrong.accepting = false
      for (const { host } of run.instances.values()) {
        run.network.blockStreams(host, wrong.host)
        run.network.blockStreams(wrong.host, host)
      }
    })
    run.clock.advance(60_000)
    assert.match(run.instance(last).node.ready().reason, /^another member has different member keys, or none; /)
    keyed.next = { keys: before, verifies: before.length > 0 }
    run.stop(last, () => run.start(last))
    run.clock.advance(30_000)
    assertUnharmed(run, workload)
  })
}

for (const replaced of [['jackdaw-1'], ['jackdaw-0', 'jackdaw-1']]) {
  test(`a stranger at the address of a lost pod does not keep ${replaced.join(' and ')} from starting`, () => {
    const { run } = new Keyed(15, [OLD], true)
    const { host } = run.instance('jackdaw-2')
    run.kill('jackdaw-2')
    const clock = new HostClock(run.clock)
    const ring = new KeyRing(SecretKeys.parse([NEW]), true)
    new SignedExchanges(run.network.host(host, clock).exchanges(7946), ring, run.random, clock).onExchange(() => {})
    for (const name of replaced) run.kill(name)
    for (const name of replaced) run.start(name)
    run.untilReady(40_000)
    assert.is(run.instance('jackdaw-1').node.internals.membership.disagreement, 'keys')
    run.close()
  })
}

test('an intruder that replays all recorded packets and exchanges changes nothing', () => {
  const keyed = new Keyed(20, [OLD], true)
  const { run } = keyed
  const recorded: (readonly [string, string, Buffer])[] = []
  run.network.tap = (kind, _from, to, bytes) => {
    if (kind !== 'message') recorded.push([kind, to, Buffer.from(bytes)])
  }
  // Includes the leave message and the death of each earlier process.
  keyed.roll([OLD], true)
  run.kill(run.platform.nameOf(0))
  run.clock.advance(10_000)
  run.start(run.platform.nameOf(0))
  run.untilReady()
  // The member gets its preferred slots back.
  run.clock.advance(30_000)
  run.network.tap = null
  const workload = new Workload(run, WORKLOAD)
  const owners = (): number[] =>
    [...run.instances.values()].map(({ node }) => node.internals.replication.stats().primarySlots)
  const before = owners()
  const intruder = run.network.host('stranger', new HostClock(run.clock))
  const [packets, exchanges] = [intruder.packets(7946), intruder.exchanges(7946)]
  const hosts = [...run.instances.values()].map(({ host }) => `${host}:7946`)
  for (const [index, [kind, , bytes]] of recorded.entries()) {
    const to = hosts[index % hosts.length] as string
    if (kind === 'packet') packets.send(to, bytes)
    else exchanges.exchange(to, bytes, 1_000, () => {})
    if (index % 20 === 0) run.clock.advance(10)
  }
  run.clock.advance(20_000)
  assert.ok(recorded.length > 500, `only ${recorded.length} were recorded`)
  assert.equal(owners(), before)
  assertUnharmed(run, workload)
})

test.run()
