/**
 * A candidate is suspended during a failover, and other members take over its slots. When it
 * resumes, it must abandon the failover. Otherwise it would take a newer term and depose the new
 * primaries, and the writes that they accepted would be lost.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Op } from '../../src/cache/operation.ts'
import { slotOf } from '../../src/model/slot.ts'
import { type Cluster, cluster, get, type Instance, set } from '../support/cluster.ts'
import { operationOf } from '../support/operations.ts'

const test = suite('simulation: paused candidate')

const KEYS = Array.from({ length: 300 }, (_, i) => `k${i}`)

/** Runs until a member has asked the others about slots without an owner, and pauses it. */
function pauseCandidate(run: Cluster): Instance {
  let paused: Instance | undefined
  run.clock.observer = () => {
    paused ??= [...run.instances.values()].find(({ node }) => node.internals.replication.stats().unownedSlots > 0)
    if (paused?.clock.paused === false) paused.clock.pause()
  }
  run.runUntil(() => paused !== undefined, 20_000, 'a failover')
  run.clock.observer = null
  return paused as Instance
}

test('a candidate that was suspended does not take slots that have failed over to others meanwhile', () => {
  const run = cluster({ nodes: 5, seed: 5, replicas: 2, network: { maxDelayMs: 5 } })
  run.startAll()
  run.untilReady()
  for (const [i, key] of KEYS.entries())
    set([...run.instances.values()][i % 5] as Instance, key, '0', (error) => assert.is(error, null))
  run.clock.advance(2000)
  const { replication } = run.instance('jackdaw-2').node.internals
  const slots = KEYS.map((key) => slotOf(Buffer.from(key))).filter((slot) => replication.isPrimary(slot))
  run.kill('jackdaw-2')
  const paused = pauseCandidate(run)
  run.clock.advance(15_000)

  const others = [...run.instances.values()].filter((instance) => instance !== paused)
  assert.ok(
    slots.every((slot) => others.some(({ node }) => node.internals.replication.executes(slot))),
    'other members have taken over the slots of the candidate',
  )
  const failedOver = new Set(slots)
  const keys = KEYS.filter((key) => failedOver.has(slotOf(Buffer.from(key))))
  const confirmed = new Map<string, number>()
  for (const key of keys) {
    ;(others[0] as Instance).node.cache.execute(
      operationOf(Op.Increment, key, '1', { ack: AckMode.Replica }),
      (error, outcome) => {
        if (error === null) confirmed.set(key, Number(outcome?.entry?.valueBytes().toString()))
      },
    )
  }
  run.clock.advance(2000)
  assert.ok(confirmed.size > 20, `${confirmed.size} increments confirmed`)

  const wrong: string[] = []
  run.clock.observer = () => {
    const slot = slots.find((candidateSlot) => paused.node.internals.replication.executes(candidateSlot))
    if (slot !== undefined) wrong.push(`${paused.name} executes slot ${slot}`)
  }
  paused.clock.resume()
  for (let i = 0; i < 20; i++) {
    run.clock.advance(10)
    for (const [key, value] of confirmed) {
      get(paused, key, (error, found) => {
        if (error === null && found !== String(value)) wrong.push(`${key} is ${found}, not ${value}`)
      })
    }
  }
  run.clock.advance(2000)
  assert.equal(wrong.slice(0, 3), [])
  run.close()
})

test('a member that has announced its leave serves no slot, because the others take them over', () => {
  const run = cluster({ nodes: 3, seed: 1 })
  run.startAll()
  run.untilAgreed()
  const { node } = [...run.instances.values()][0] as Instance
  const served = (): number =>
    KEYS.filter((key) => node.internals.replication.executes(slotOf(Buffer.from(key)))).length
  assert.ok(served() > 0)
  node.stop(500, () => {})
  assert.is(served(), 0)
  run.close()
})

test.run()
