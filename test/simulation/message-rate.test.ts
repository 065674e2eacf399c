/**
 * Message rates of an idle cluster. The gossip rate of a member does not depend on the cluster
 * size, and heartbeats become rarer in a large cluster.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cluster } from '../support/cluster.ts'

const test = suite('simulation: message rates')

const SECONDS = 8

/**
 * Messages per second after the start. Gossip counts packets and each direction of an exchange, per
 * member. Streams count messages per member and peer.
 */
function idleRates(nodes: number): { gossip: number; busiest: number; stream: number } {
  const run = cluster({ nodes, seed: nodes })
  run.startAll()
  run.untilReady()
  run.clock.advance(SECONDS * 1000)
  const bySender = new Map<string, number>()
  let streamed = 0
  run.network.tap = (kind, from) => {
    if (kind === 'message') streamed++
    else bySender.set(from, (bySender.get(from) ?? 0) + 1)
  }
  run.clock.advance(SECONDS * 1000)
  run.close()
  const gossiped = [...bySender.values()]
  const sum = gossiped.reduce((total, count) => total + count, 0)
  return {
    gossip: sum / nodes / SECONDS,
    busiest: Math.max(...gossiped) / SECONDS,
    stream: streamed / nodes / (nodes - 1) / SECONDS,
  }
}

test('the gossip rate of a member does not grow with the cluster, and each stream carries two heartbeats and responses a second', () => {
  for (const nodes of [3, 6, 14]) {
    const { gossip, busiest, stream } = idleRates(nodes)
    assert.ok(gossip >= 3.5 && gossip <= 4.6, `${nodes} members: ${gossip} messages a second each`)
    assert.ok(busiest <= 6, `${nodes} members: ${busiest} messages a second from the busiest`)
    assert.ok(stream >= 3.5 && stream <= 4.5, `${nodes} members: ${stream} messages a second for each pair`)
  }
})

test('the timers of an idle member wake it at most seven times a second', () => {
  const run = cluster({ nodes: 3, seed: 1 })
  run.startAll()
  run.untilReady()
  run.clock.advance(20_000)
  const { clock } = run.instance('jackdaw-0')
  const after = clock.after.bind(clock)
  const times = new Set<number>()
  clock.after = (ms, fn) =>
    after(ms, () => {
      if (ms > 0) times.add(Math.round(clock.now()))
      fn()
    })
  run.clock.advance(SECONDS * 1000)
  run.close()
  assert.ok(times.size <= 7 * SECONDS, `${times.size / SECONDS} times a second`)
})

test('a member of a large cluster sends each other one fewer heartbeats', () => {
  const { stream } = idleRates(58)
  assert.ok(stream >= 1.5 && stream <= 2.5, `${stream} messages a second for each pair`)
})

test.run()
