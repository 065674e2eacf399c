/** How long clients wait when a member stops or dies, in virtual time, with 1 ms for a message. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { TRANSFER_BATCH_SLOTS } from '../../src/replication/options.ts'
import { type Cluster, cluster, type Instance, set } from '../support/cluster.ts'

const test = suite('simulation: times of failures')

const VICTIM = 'jackdaw-1'
const WRITERS = 24

function started(nodes: number): Cluster {
  const run = cluster({ nodes, seed: 1, network: { minDelayMs: 1, maxDelayMs: 1 } })
  run.startAll()
  run.untilReady()
  run.clock.advance(10_000)
  return run
}

function others(run: Cluster): Instance[] {
  return [...run.instances.values()].filter(({ name }) => name !== VICTIM)
}

/** The longest time without an accepted write to a key, within `forMs` after the event. */
function longestWaitMs(run: Cluster, forMs: number, event: () => void): number {
  const members = others(run)
  const acceptedMs = new Array<number>(WRITERS).fill(run.clock.now())
  let longestMs = 0
  const write = (i: number): void =>
    set(members[i % members.length] as Instance, `key:${i}`, 'value', (error) => {
      longestMs = Math.max(longestMs, run.clock.now() - (acceptedMs[i] as number))
      if (error === null) acceptedMs[i] = run.clock.now()
      run.clock.after(1, () => write(i))
    })
  for (let i = 0; i < WRITERS; i++) write(i)
  run.clock.advance(100)
  event()
  run.clock.advance(forMs)
  return Math.max(longestMs, run.clock.now() - Math.min(...acceptedMs))
}

/** The states that the other members have given the victim within `forMs`. */
function statesWithin(run: Cluster, forMs: number): string[] {
  const states = new Set<string>()
  for (let ms = 0; ms < forMs; ms += 10) {
    run.clock.advance(10)
    for (const { node } of others(run)) states.add(node.internals.membership.member(VICTIM)?.state ?? 'unknown')
  }
  return [...states].sort()
}

function eachLink(run: Cluster, members: readonly Instance[], change: (from: string, to: string) => void): void {
  const { host } = run.instance(VICTIM)
  for (const other of members) {
    change(other.host, host)
    change(host, other.host)
  }
}

for (const nodes of [3, 5]) {
  test(`writes wait less than 150 ms after one of ${nodes} processes is killed`, () => {
    const run = started(nodes)
    const waitedMs = longestWaitMs(run, 1000, () => run.kill(VICTIM))
    assert.ok(waitedMs < 150, `${waitedMs} ms`)
    run.close()
  })
}

test('a silent member gets the whole time to refute', () => {
  const run = started(3)
  run.kill(VICTIM, true)
  assert.not.ok(statesWithin(run, 2000).includes('dead'))
  assert.ok(statesWithin(run, 2000).includes('dead'))
  run.close()
})

test('a closed port that only one member has found is no proof', () => {
  const run = started(2)
  run.kill(VICTIM)
  assert.not.ok(statesWithin(run, 1500).includes('dead'))
  run.close()
})

test('a firewall that rejects all TCP connections does not end a member that answers packets', () => {
  const run = started(3)
  eachLink(run, others(run), (from, to) => {
    run.network.refuseConnections(from, to)
    run.network.reset(from, to)
  })
  assert.equal(statesWithin(run, 5000), ['alive'])
  run.close()
})

test('a member whose streams were reset during a short stall is no second primary', () => {
  const run = started(3)
  const victim = run.instance(VICTIM)
  const slot = Array.from({ length: SLOT_COUNT }, (_, i) => i).find((i) => victim.node.isPrimary(i)) as number
  const executors = (): string[] =>
    [...run.instances.values()].filter(({ node }) => node.internals.replication.executes(slot)).map(({ name }) => name)
  victim.clock.pause()
  eachLink(run, others(run), (from, to) => {
    run.network.refuseConnections(from, to)
    run.network.reset(from, to)
  })
  run.clock.advance(400)
  victim.clock.resume()
  for (let ms = 0; ms < 3000; ms += 10) {
    run.clock.advance(10)
    assert.is(executors().length, 1, `${executors()} after ${ms} ms`)
  }
  assert.is.not(executors()[0], VICTIM)
  run.close()
})

test('a firewall that rejects two members does not end a member that a third one reaches', () => {
  const run = started(4)
  run.network.rejects = true
  eachLink(run, others(run).slice(0, 2), (from, to) => run.network.cut(from, to))
  assert.equal(statesWithin(run, 5000), ['alive'])
  run.close()
})

test('a member that a firewall has rejected refutes its death', () => {
  const run = started(3)
  run.network.rejects = true
  eachLink(run, others(run), (from, to) => run.network.cut(from, to))
  assert.ok(statesWithin(run, 200).includes('dead'))
  run.network.joinAll()
  run.untilAgreed()
  assert.equal(statesWithin(run, 100), ['alive'])
  run.close()
})

test('a planned stop moves one batch of slots at a time to each member, and a write waits for one', () => {
  const run = started(3)
  const { node } = run.instance(VICTIM)
  let most = 0
  run.clock.observer = () => {
    most = Math.max(most, node.stats().replication.migratingSlots)
  }
  const waitedMs = longestWaitMs(run, 1000, () => run.stop(VICTIM, () => {}))
  assert.is(node.stats().replication.primarySlots, 0)
  assert.is(most, 2 * TRANSFER_BATCH_SLOTS)
  assert.ok(waitedMs < 12, `${waitedMs} ms`)
  run.close()
})

test.run()
