/**
 * Two zones of three members each. All members of one zone crash at once under load. Every write
 * that was acknowledged with `ack=replica` survives, because no slot has both copies in one zone. A
 * member may return in another zone.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode } from '../../src/cache/operation.ts'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { type Cluster, cluster, get, type Instance } from '../support/cluster.ts'
import { setOf } from '../support/operations.ts'

const test = suite('simulation: zones')

const ZONES = ['a', 'b', 'a', 'b', 'a', 'b']
const WRITERS = 20
/** The longest time that a response may take. */
const RESPONSE_TIMEOUT_MS = 8000

/**
 * Each writer writes a new key through a random member when it has the previous response.
 * Acknowledged keys are recorded.
 */
class Writers {
  readonly acknowledged = new Set<string>()
  readonly #run: Cluster
  #sent = 0
  #writing = true

  constructor(run: Cluster) {
    this.#run = run
    for (let writer = 0; writer < WRITERS; writer++) this.#write()
  }

  stop(): void {
    this.#writing = false
    this.#run.clock.advance(RESPONSE_TIMEOUT_MS)
  }

  #write(): void {
    if (!this.#writing) return
    const { clock, random, instances } = this.#run
    const all = [...instances.values()]
    const instance = all[Math.floor(random.next() * all.length)] as Instance
    const key = `key-${this.#sent++}`
    let finished = false
    const next = (): void => {
      if (finished) return
      finished = true
      timer.cancel()
      clock.after(20 * (0.5 + random.next()), () => this.#write())
    }
    const timer = clock.after(RESPONSE_TIMEOUT_MS, next)
    instance.node.cache.execute(setOf(key, key, { ack: AckMode.Replica }), (error, _) => {
      // A killed member sends no response.
      if (instances.get(instance.name) !== instance) return
      if (error === null) this.acknowledged.add(key)
      next()
    })
  }
}

/** Returns the keys that are missing. The members take turns to read them. */
function missing(run: Cluster, keys: Iterable<string>): string[] {
  const instances = [...run.instances.values()]
  const lost: string[] = []
  let open = 0
  for (const key of keys) {
    get(instances[open++ % instances.length] as Instance, key, (_error, value) => {
      open--
      if (value !== key) lost.push(key)
    })
  }
  run.runUntil(() => open === 0, 20_000, 'all keys to be read')
  return lost
}

function killZone(run: Cluster, zone: string, silent: boolean): void {
  for (const name of [...run.instances.keys()]) if (ZONES[run.platform.ordinalOf(name)] === zone) run.kill(name, silent)
}

/**
 * Starts six members and the writers, and kills a zone. Returns the acknowledged writes that are
 * lost.
 */
function zoneLost(
  seed: number,
  zones: readonly string[],
): { readonly lost: string[]; readonly acknowledged: number; readonly run: Cluster } {
  const run = cluster({
    nodes: ZONES.length,
    seed,
    zones,
    network: { loss: seed % 2 === 0 ? 0.02 : 0, maxDelayMs: 1 + (seed % 4) * 2 },
  })
  run.startAll()
  run.untilReady()
  run.untilAgreed()
  const writers = new Writers(run)
  run.clock.advance(2000 + run.random.next() * 2000)
  killZone(run, seed % 3 === 0 ? 'a' : 'b', seed % 2 === 1)
  run.clock.advance(12_000)
  writers.stop()
  const lost = missing(run, writers.acknowledged)
  return { lost, acknowledged: writers.acknowledged.size, run }
}

for (let seed = 1; seed <= 5; seed++) {
  test(`if a whole zone crashes, no write with ack=replica is lost, and the cluster recovers when the zone returns (seed ${seed})`, () => {
    const { lost, acknowledged, run } = zoneLost(seed, ZONES)
    assert.ok(acknowledged > 1000, `${acknowledged} acknowledged`)
    assert.equal(lost.slice(0, 5), [])
    for (const { node } of run.instances.values()) assert.is(node.stats().replication.slotsLostTotal, 0)
    for (let ordinal = 0; ordinal < ZONES.length; ordinal++) {
      const name = run.platform.nameOf(ordinal)
      if (!run.instances.has(name)) run.start(name)
    }
    run.untilReady()
    run.untilAgreed(90_000)
    run.close()
  })
}

test('without zones, the same crash loses writes (seed 1)', () => {
  const { lost, run } = zoneLost(1, [])
  assert.ok(lost.length > 0)
  run.close()
})

test('members that start one by one or return in another zone agree on a placement with a copy in each zone', () => {
  const zones = [...ZONES]
  const run = cluster({ nodes: 4, seed: 21, zones })
  for (const ordinal of [2, 0, 3, 1]) {
    run.start(run.platform.nameOf(ordinal))
    run.clock.advance(1500)
  }
  run.untilReady()
  run.untilAgreed()
  run.kill('jackdaw-2')
  run.clock.advance(3000)
  zones[2] = 'b'
  run.start('jackdaw-2')
  run.untilReady()
  run.untilAgreed(90_000)
  // jackdaw-0 is now alone in its zone, so it has a copy of every slot.
  const instances = [...run.instances.values()]
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const copyZones = instances
      .filter(({ node }) => node.internals.replication.isInSync(slot))
      .map(({ name }) => zones[run.platform.ordinalOf(name)])
    assert.ok(copyZones.includes('a') && copyZones.includes('b'), `slot ${slot} is in ${copyZones.join()}`)
  }
  run.close()
})

test.run()
