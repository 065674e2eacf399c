/**
 * A full minority evicts its own writes and tombstones before the merge. The values that they
 * replaced do not stay on the other side.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ExpiryMode, type Operation } from '../../src/cache/operation.ts'
import { Entry } from '../../src/model/entry.ts'
import { slotOf } from '../../src/model/slot.ts'
import { type Cluster, cluster, type Instance } from '../support/cluster.ts'
import { Asked, deleteOf, getOf, setOf } from '../support/operations.ts'

const test = suite('simulation: evicted keys')

const KEYS = 100
/** Together more than a member can store. */
const FILLERS = 400
const FILL = 'x'.repeat(2000)

/** Executes an operation for each number below `count`, and returns the values that they found. */
function each(run: Cluster, { node }: Instance, count: number, operationOf: (i: number) => Operation): string[] {
  return Array.from({ length: count }, (_, i) => {
    const asked = new Asked()
    node.cache.execute(operationOf(i), asked.answer)
    run.runUntil(() => asked.times > 0, 10_000, 'the response')
    assert.is(asked.state, 'done')
    return asked.told?.entry?.value ?? []
  }).flat()
}

interface Scene {
  readonly nodes: number
  /** The number of members that are cut off. */
  readonly few: number
  readonly write: (i: number) => Operation
  readonly fill: (i: number) => Operation
  /** How often `fill` is executed. */
  readonly steps?: number
  readonly beforeMerge?: (run: Cluster, minority: Instance[]) => void
}

function check({ nodes, few, write, fill, steps = FILLERS, beforeMerge }: Scene): void {
  const run = cluster({ nodes, seed: 1, node: { maxMemoryBytes: 640 * 1024 } })
  run.startAll()
  run.untilAgreed()
  const majority = [...run.instances.values()]
  const minority = majority.splice(0, few)
  const [inside, outside] = [majority[0], minority[0]] as [Instance, Instance]
  each(run, inside, KEYS, (i) => setOf(`changed-${i}`, 'old'))
  each(run, inside, KEYS, (i) => setOf(`kept-${i}`, 'old'))
  run.clock.advance(20_000)
  for (const { host } of minority) {
    for (const other of majority) {
      run.network.cut(host, other.host)
      run.network.cut(other.host, host)
    }
  }
  run.clock.advance(20_000)
  const kept = (): number => each(run, inside, KEYS, (i) => getOf(`kept-${i}`)).length
  const keptBefore = kept()
  each(run, outside, KEYS, write)
  run.clock.advance(2000)
  each(run, outside, steps, (i) => {
    // Accesses are ordered only if they are some ms apart.
    run.clock.advance(2)
    return fill(i)
  })
  beforeMerge?.(run, minority)
  run.network.joinAll()
  run.clock.advance(30_000)
  assert.equal(
    each(run, inside, KEYS, (i) => getOf(`changed-${i}`)).filter((value) => value === 'old'),
    [],
  )
  assert.ok(kept() > 0.9 * keptBefore, 'most other keys stay')
  run.close()
}

/** Evicts the key if the member has it in this role. */
function evict({ node }: Instance, name: string, role: 'primary' | 'replica'): void {
  const { replication, store } = node.internals
  const [key, entry] = [Buffer.from(name), new Entry()]
  if (replication.isPrimary(slotOf(key)) !== (role === 'primary') || !store.peek(key, 0, key.length, entry)) return
  const evicted = entry.copy()
  store.drop(key, 0, key.length, evicted)
  replication.onEntryDropped(evicted, slotOf(key), true)
}

const replace = (i: number): Operation => setOf(`changed-${i}`, 'new')
/** The fillers expire before the merge, so the majority evicts nothing by itself. */
const fillWithValues = (i: number): Operation => setOf(`filler-${i}`, FILL, { expiry: ExpiryMode.In, expiryMs: 20_000 })
const expire = (run: Cluster): void => run.clock.advance(25_000)

test('a value does not stay if the minority has evicted its replacement', () =>
  check({ nodes: 3, few: 1, write: replace, fill: fillWithValues, beforeMerge: expire }))

test('a value does not stay if the minority has evicted its tombstone', () =>
  check({ nodes: 3, few: 1, write: (i) => deleteOf(`changed-${i}`), fill: (i) => deleteOf(`${i}`.padEnd(1000)) }))

test('a value does not stay if the minority discards its replacement below a watermark', () =>
  check({
    nodes: 3,
    few: 1,
    write: replace,
    // The replacements are in use, so only later writes are evicted.
    fill: (i) => (i % 5 < 4 ? getOf(`changed-${(i - Math.floor(i / 5)) % KEYS}`) : fillWithValues(i)),
    steps: 5 * FILLERS,
    beforeMerge: expire,
  }))

test('a replica reports the evictions of its primary, which has crashed in the minority', () =>
  check({
    nodes: 5,
    few: 2,
    write: replace,
    fill: fillWithValues,
    beforeMerge(run, [first]) {
      expire(run)
      run.kill((first as Instance).name)
    },
  }))

test('a value does not return to a primary that has evicted its replacement as a replica', () => {
  const run = cluster({ nodes: 5, seed: 1 })
  run.startAll()
  run.untilAgreed()
  const [outside, crashing, ...others] = [...run.instances.values()] as [Instance, Instance, Instance, ...Instance[]]
  each(run, crashing, KEYS, (i) => setOf(`changed-${i}`, 'old'))
  for (const { host } of [crashing, ...others]) {
    run.network.cut(host, outside.host)
    run.network.cut(outside.host, host)
  }
  run.clock.advance(20_000)
  each(run, crashing, KEYS, replace)
  run.clock.advance(1000)
  for (let i = 0; i < KEYS; i++) for (const other of others) evict(other, `changed-${i}`, 'replica')
  run.kill(crashing.name)
  run.clock.advance(10_000)
  run.network.joinAll()
  run.clock.advance(30_000)
  assert.not(each(run, others[0], KEYS, (i) => getOf(`changed-${i}`)).includes('old'))
  run.close()
})

test('a value does not return if its replacement is evicted while the merge is on its way', () => {
  const run = cluster({ nodes: 3, seed: 1, network: { minDelayMs: 40, maxDelayMs: 50 } })
  run.startAll()
  run.untilAgreed()
  const [outside, ...majority] = [...run.instances.values()] as [Instance, Instance, Instance]
  for (const { host } of majority) {
    run.network.cut(host, outside.host)
    run.network.cut(outside.host, host)
  }
  run.clock.advance(20_000)
  each(run, outside, KEYS, (i) => setOf(`changed-${i}`, 'old'))
  run.clock.advance(1000)
  each(run, majority[0], KEYS, replace)
  run.network.joinAll()
  for (let i = 0; i < KEYS; i++) {
    for (const member of majority) evict(member, `changed-${i}`, 'primary')
    run.clock.advance(30)
  }
  run.clock.advance(30_000)
  assert.not(each(run, outside, KEYS, (i) => getOf(`changed-${i}`)).includes('old'))
  run.close()
})

test.run()
