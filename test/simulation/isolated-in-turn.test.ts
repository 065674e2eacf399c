/**
 * Members become unreachable one after the other. Each failure is detected as fast as the first,
 * although the detecting members were unreachable themselves a moment ago.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { cluster } from '../support/cluster.ts'

const test = suite('simulation: members isolated in turn')

const NODES = 5
const ROUNDS = 10
/**
 * Two to three seconds are typical. It takes longer if no second member probes the suspect soon,
 * because an unconfirmed suspicion has a longer timeout.
 */
const FAILOVER_WITHIN_MS = 5_500

for (const [seed, pauseMs] of [
  [3, 500],
  [2, 4_000],
] as const) {
  test(`with ${pauseMs} ms between two cuts, all slots are served again within ${FAILOVER_WITHIN_MS} ms`, () => {
    const run = cluster({ nodes: NODES, seed, replicas: 1, network: { maxDelayMs: 2 } })
    run.startAll()
    run.untilReady()
    run.clock.advance(3_000)
    const names = Array.from({ length: NODES }, (_, i) => `jackdaw-${i}`)
    for (let round = 0; round < ROUNDS; round++) {
      const name = names[round % NODES] as string
      const victim = run.instance(name)
      const others = names.filter((other) => other !== name).map((other) => run.instance(other))
      const slots = Array.from({ length: SLOT_COUNT }, (_, slot) => slot).filter((slot) =>
        victim.node.internals.replication.isPrimary(slot),
      )
      assert.ok(slots.length > 0)
      for (const other of others) {
        run.network.cut(victim.host, other.host)
        run.network.cut(other.host, victim.host)
      }
      const failedOver = (): boolean =>
        slots.every((slot) => others.some(({ node }) => node.internals.replication.isPrimary(slot)))
      run.runUntil(failedOver, FAILOVER_WITHIN_MS, `the slots of ${name} to fail over, round ${round}`, 50)
      for (const other of others) {
        run.network.join(victim.host, other.host)
        run.network.join(other.host, victim.host)
      }
      const back = (): boolean =>
        [...run.instances.values()].every(({ node }) => node.stats().replication.primarySlots > 0)
      run.runUntil(back, 90_000, `${name} to serve again`)
      run.clock.advance(pauseMs)
    }
    run.close()
  })
}

test.run()
