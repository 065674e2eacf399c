/** The warnings about the number of members with `partition=refuse`. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Logger, SILENT } from '../../src/lib/logger.ts'
import { SIZE_WARNING_MS } from '../../src/node/options.ts'
import { type Cluster, cluster } from '../support/cluster.ts'

const test = suite('size warnings')

const LONG_MS = SIZE_WARNING_MS + 10_000

/** Starts two of the members, and counts the warnings until some time after `then`. */
function warnings(nodes: number, partition: 'serve' | 'refuse', then: (run: Cluster) => void = () => {}): number {
  let count = 0
  const logger: Logger = { ...SILENT, warn: (_, message) => (count += Number(message.includes('two members'))) }
  const run = cluster({ nodes, seed: 1, logger, node: { partition } })
  run.start('jackdaw-0')
  run.start('jackdaw-1')
  run.clock.advance(LONG_MS)
  then(run)
  run.clock.advance(LONG_MS)
  run.close()
  return count
}

test('each of two members warns once, and only with `refuse`', () => {
  assert.equal([warnings(2, 'refuse'), warnings(2, 'serve')], [2, 0])
})

test('three members do not warn while they start, roll or scale to one', () => {
  const count = warnings(3, 'refuse', (run) => {
    run.start('jackdaw-2')
    run.untilReady()
    run.roll(() => {
      run.platform.scale(1)
      run.stop('jackdaw-2', () => run.clock.after(LONG_MS, () => run.stop('jackdaw-1', () => {})))
    })
    run.runUntil(() => run.instances.size === 1, 300_000, 'the scale-down', 1000)
  })
  assert.is(count, 0)
})

test('a store warns once if more than three pods are wanted, unless it is sharded', () => {
  const counts = [0xffff, 0].map((unshardedDatabases) => {
    let count = 0
    const logger: Logger = { ...SILENT, warn: (_, message) => (count += Number(message.includes('more than three'))) }
    const run = cluster({ nodes: 3, seed: 1, logger, node: { partition: 'refuse', unshardedDatabases } })
    run.startAll()
    run.clock.advance(5000)
    assert.is(count, 0)
    run.platform.scale(4)
    run.clock.advance(5000)
    run.close()
    return count
  })
  assert.equal(counts, [3, 0])
})

test.run()
