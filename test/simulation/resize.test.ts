/** Stores that follow the memory limit of their container. Here, a store gets half of the limit. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../src/lib/logger.ts'
import { StoreSize } from '../../src/server/store-size.ts'
import type { EvictionPolicy } from '../../src/store/index.ts'
import type { Instance } from '../support/cluster.ts'
import { deleteOf, setOf } from '../support/operations.ts'
import { keysOf, Scene } from '../support/scene.ts'

const test = suite('simulation: resize')

const MIB = 2 ** 20
const START_BYTES = 16 * MIB
const VALUE = 'v'.repeat(4000)

class Resized extends Scene {
  /** Of all control groups. */
  limitBytes: number | null = 2 * START_BYTES
  readonly sizes: StoreSize[]
  #written = 0

  constructor(nodes: number, evictionPolicy: EvictionPolicy = 'allkeys-lhd', isStoreFixed: boolean = false) {
    super({ nodes, seed: 1, node: { maxMemoryBytes: START_BYTES, evictionPolicy } })
    const container = { isStoreFixed, readLimit: () => this.limitBytes, storeBytesFor: (limit: number) => limit / 2 }
    this.sizes = this.members.map(({ clock, node }) => new StoreSize({ clock, logger: SILENT, node, container }))
    for (const size of this.sizes) size.start()
  }

  get first(): Instance {
    return this.members[0] as Instance
  }

  get limits(): number[] {
    return [...new Set(this.members.map(({ node }) => node.maxMemoryBytes))]
  }

  get allocatedBytes(): number {
    return Math.max(...this.members.map(({ node }) => node.stats().store.allocatedBytes))
  }

  get evicted(): number {
    return this.members.reduce((sum, { node }) => sum + node.stats().store.evictedTotal, 0)
  }

  /** Writes 50 new keys every 50 ms, and returns them. All writes must succeed. */
  fill(count: number): string[] {
    const keys = keysOf(`key${this.#written++}-`, count)
    for (let at = 0; at < count; at += 50) {
      this.setAll(this.first, keys.slice(at, at + 50), VALUE)
      this.clock.advance(50)
    }
    return keys
  }
}

for (const nodes of [1, 3]) {
  test(`${nodes} full members grow within 15 s, and use the new memory`, () => {
    const run = new Resized(nodes)
    run.fill(7000)
    run.limitBytes = 4 * START_BYTES
    run.runUntil(() => run.limits.join() === `${2 * START_BYTES}`, 15_000, 'the stores to grow')
    const { evicted } = run
    run.fill(3000)
    assert.is(run.evicted, evicted)
    run.close()
  })

  test(`${nodes} full members shrink gradually under writes, release the memory, and keep all copies`, () => {
    const run = new Resized(nodes)
    run.fill(7000)
    run.limitBytes = START_BYTES / 2
    for (let round = 0; run.limits.join() !== `${START_BYTES / 4}`; round++) {
      assert.ok(round < 1000, `the stores still have ${run.limits}`)
      run.fill(50)
      for (const { node } of run.members) assert.ok(node.stats().store.bytes < 1.05 * node.maxMemoryBytes)
    }
    run.runUntil(() => run.allocatedBytes <= START_BYTES / 4, 5000, 'the memory to be released')
    for (const { node } of run.members) assert.ok(node.stats().store.bytes > 0.85 * node.maxMemoryBytes)
    run.untilAgreed(2000)
    assert.is(run.total('refusedTotal'), 0)
    run.close()
  })

  test(`${nodes} idle members follow a lower limit in the spec of their pods`, () => {
    const run = new Resized(nodes)
    run.fill(7000)
    for (const { name } of run.members) run.platform.resize(name, START_BYTES)
    run.runUntil(() => run.allocatedBytes <= START_BYTES / 2, 60_000, 'the memory to be released', 100)
    // The control group has not followed yet.
    for (const { name } of run.members) run.platform.resize(name, 8 * START_BYTES)
    run.clock.advance(15_000)
    assert.equal(run.limits, [START_BYTES])
    run.close()
  })

  test(`${nodes} members lose nothing that still fits`, () => {
    const run = new Resized(nodes)
    const keys = run.fill(nodes === 1 ? 1700 : 2300)
    run.limitBytes = START_BYTES
    run.clock.advance(15_000)
    assert.equal([run.limits, run.read(run.first, keys)], [[START_BYTES / 2], [VALUE]])
    run.close()
  })

  test(`${nodes} members that may not evict keep all entries, refuse writes, and shrink after deletions`, () => {
    const run = new Resized(nodes, 'noeviction')
    const keys = run.fill(3400)
    run.limitBytes = START_BYTES / 2
    run.clock.advance(60_000)
    assert.ok(run.limits.every((bytes) => bytes > START_BYTES / 4 && bytes < START_BYTES))
    assert.equal(run.read(run.first, keys), [VALUE])
    run.untilAgreed(1000)
    const refused = run.send(
      run.first,
      keysOf('new', 30).map((key) => setOf(key, VALUE)),
    )
    assert.equal([...new Set(refused.map(({ error }) => error?.code))], ['OUT_OF_MEMORY'])
    run.write(
      run.first,
      keys.slice(500).map((key) => deleteOf(key)),
    )
    run.runUntil(() => run.allocatedBytes <= START_BYTES / 4, 30_000, 'the memory to be released', 100)
    assert.equal([run.limits, run.read(run.first, keys.slice(0, 500))], [[START_BYTES / 4], [VALUE]])
    run.fill(50)
    run.close()
  })
}

test('a size that was set does not follow the limit', () => {
  const run = new Resized(1, 'allkeys-lhd', true)
  run.limitBytes = 8 * START_BYTES
  run.clock.advance(15_000)
  assert.equal([run.limits, run.sizes[0]?.containerLimitBytes], [[START_BYTES], 8 * START_BYTES])
  run.close()
})

test('a size from CONFIG SET stays until it is taken back', () => {
  const run = new Resized(1)
  run.sizes[0]?.override(5 * MIB)
  run.limitBytes = 8 * START_BYTES
  run.clock.advance(15_000)
  assert.equal(run.limits, [5 * MIB])
  run.sizes[0]?.override(null)
  assert.equal(run.limits, [4 * START_BYTES])
  run.close()
})

test('a limit that cannot be read changes nothing', () => {
  const run = new Resized(1)
  run.platform.resize(run.first.name, 8 * START_BYTES)
  run.limitBytes = null
  run.clock.advance(15_000)
  assert.equal(run.limits, [START_BYTES])
  run.close()
})

test.run()
