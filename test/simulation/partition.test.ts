/**
 * `partition=refuse`: the minority side of a partition refuses all reads and writes for as long
 * as the partition lasts. The majority side accepts writes, and they survive.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { CacheError } from '../../src/model/errors.ts'
import { CALM_MS, SHARED_AFTER_MS } from '../../src/replication/options.ts'
import { type Cluster, cluster, get, type Instance, set } from '../support/cluster.ts'
import { keysOf, partOf } from '../support/scene.ts'

const test = suite('simulation: the smaller side of a partition')

const KEYS = 200
/** Long enough to declare the unreachable members dead and to fail over their slots. */
const SETTLED_MS = 15_000

function partitionOff(run: Cluster, side: readonly Instance[]): void {
  for (const near of side) {
    for (const far of run.instances.values()) {
      if (side.includes(far)) continue
      run.network.cut(near.host, far.host)
      run.network.cut(far.host, near.host)
    }
  }
}

/** Writes every key through each given member, and counts the responses by result. */
function writeAll(run: Cluster, instances: readonly Instance[], value: string): Map<string, number> {
  return askAll(run, instances, (instance, key, done) => set(instance, key, value, (error) => done(error, '')))
}

function readAll(run: Cluster, instances: readonly Instance[]): Map<string, number> {
  return askAll(run, instances, (instance, key, done) =>
    get(instance, key, (error, value) => done(error, value ?? 'miss')),
  )
}

function askAll(
  run: Cluster,
  instances: readonly Instance[],
  ask: (instance: Instance, key: string, done: (error: CacheError | null, answer: string) => void) => void,
): Map<string, number> {
  const answers = new Map<string, number>()
  let open = 0
  for (const instance of instances) {
    for (let i = 0; i < KEYS; i++) {
      open++
      ask(instance, `key-${i}`, (error, answer) => {
        open--
        const result = error?.code ?? answer
        answers.set(result, (answers.get(result) ?? 0) + 1)
      })
    }
  }
  run.runUntil(() => open === 0, 10_000, 'all responses')
  return answers
}

for (const seed of [1, 2]) {
  test(`two of five members refuse reads and writes, three accept writes, and no refused write is stored (seed ${seed})`, () => {
    const run = cluster({ nodes: 5, seed, node: { partition: 'refuse' } })
    run.startAll()
    run.untilReady()
    const all = [...run.instances.values()]
    assert.equal(writeAll(run, all.slice(0, 1), 'before'), new Map([['', KEYS]]))
    // The keys of later writes may be evicted after the partition.
    run.clock.advance(CALM_MS + SHARED_AFTER_MS)
    const minority = [run.instance(`jackdaw-${seed % 5}`), run.instance(`jackdaw-${(seed + 2) % 5}`)]
    const majority = all.filter((instance) => !minority.includes(instance))
    // A slot whose copies are both in the minority waits for them.
    const waiting = keysOf('key-', KEYS).filter((key) => minority.every((one) => partOf(one, key) !== 'none')).length
    partitionOff(run, minority)
    run.clock.advance(SETTLED_MS)
    // After the grace period, the other members are off the ring but still count for the majority.
    for (const round of ['early', 'late']) {
      const begunMs = run.clock.now()
      assert.equal(writeAll(run, minority, `refused ${round}`), new Map([['PARTITIONED', 2 * KEYS]]))
      assert.equal(readAll(run, minority), new Map([['PARTITIONED', 2 * KEYS]]))
      assert.ok(run.clock.now() - begunMs < 50, 'the requests are refused immediately')
      if (round === 'early') run.clock.advance(40_000)
    }
    assert.equal(
      writeAll(run, majority, 'during'),
      new Map([
        ['', 3 * (KEYS - waiting)],
        ['TRY_AGAIN', 3 * waiting],
      ]),
    )
    run.network.joinAll()
    run.untilAgreed(60_000)
    assert.equal(
      readAll(run, all),
      new Map([
        ['during', 5 * (KEYS - waiting)],
        ['before', 5 * waiting],
      ]),
    )
    assert.equal(writeAll(run, minority, 'after'), new Map([['', 2 * KEYS]]))
    run.close()
  })
}

test('the minority side refuses a flush', () => {
  const run = cluster({ nodes: 3, seed: 11, node: { partition: 'refuse' } })
  run.startAll()
  run.untilReady()
  const alone = run.instance('jackdaw-1')
  partitionOff(run, [alone])
  run.clock.advance(SETTLED_MS)
  const answers: (string | undefined)[] = []
  alone.node.cache.flush((error, _) => answers.push(error?.code))
  run.clock.advance(6000)
  assert.equal(answers, ['PARTITIONED'])
  run.close()
})

test('two halves refuse writes, and members that stopped or were scaled down do not count', () => {
  const run = cluster({ nodes: 4, seed: 12, node: { partition: 'refuse' } })
  run.startAll()
  run.untilReady()
  const all = [...run.instances.values()]
  partitionOff(run, all.slice(0, 2))
  run.clock.advance(SETTLED_MS)
  assert.equal(writeAll(run, all, 'x'), new Map([['PARTITIONED', 4 * KEYS]]))
  run.network.joinAll()
  run.untilAgreed(60_000)
  run.platform.scale(1)
  let stopped = 0
  for (const name of ['jackdaw-3', 'jackdaw-2', 'jackdaw-1']) run.stop(name, () => stopped++)
  run.runUntil(() => stopped === 3, 120_000, 'three to stop', 100)
  assert.equal(writeAll(run, [run.instance('jackdaw-0')], 'y'), new Map([['', KEYS]]))
  run.close()
})

test('by default the smaller side serves', () => {
  const run = cluster({ nodes: 3, seed: 13 })
  run.startAll()
  run.untilReady()
  const alone = run.instance('jackdaw-1')
  partitionOff(run, [alone])
  run.clock.advance(SETTLED_MS)
  assert.equal(writeAll(run, [alone], 'x'), new Map([['', KEYS]]))
  run.close()
})

test('a member that stops after a partition first sends the keys of its writes to the owners, even if a link is still broken', () => {
  const run = cluster({ nodes: 3, seed: 14 })
  run.startAll()
  run.untilReady()
  const alone = run.instance('jackdaw-2')
  const late = run.instance('jackdaw-0')
  assert.equal(writeAll(run, [late], 'old'), new Map([['', KEYS]]))
  partitionOff(run, [alone])
  run.clock.advance(SETTLED_MS)
  assert.equal(writeAll(run, [alone], 'x'), new Map([['', KEYS]]))
  run.network.joinAll()
  run.network.cut(alone.host, late.host)
  run.network.cut(late.host, alone.host)
  run.clock.advance(3000)
  let stopped = false
  run.stop('jackdaw-2', () => {
    stopped = true
  })
  run.runUntil(() => stopped, 20_000, 'the stop to end', 100)
  assert.equal(readAll(run, [late]), new Map([['miss', KEYS]]))
  run.close()
})

test.run()
