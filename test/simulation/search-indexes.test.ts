/** Members build their search indexes at the first search, and before they take slots over. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { NO_BYTES } from '../../src/lib/bytes.ts'
import { cluster, type Instance, set } from '../support/cluster.ts'

const test = suite('simulation: search indexes')

const ALL = { prefix: NO_BYTES, suffix: NO_BYTES, after: null, values: false }
const KEYS = 3000

test('the first search returns all keys, and a member that restarts later has its index without one', () => {
  const run = cluster({ nodes: 3, seed: 1 })
  run.startAll()
  run.untilReady()
  const first = run.instance('jackdaw-0')
  for (let i = 0; i < KEYS; i++) set(first, `key:${i}`, 'v', (error) => assert.is(error, null))
  run.clock.advance(2000)
  assert.is(first.node.internals.store.usedIndexes, 0)

  const scan = first.node.cache.scan(ALL)
  let [found, isDone] = [0, false]
  const next = (): void =>
    scan.next((error, page) => {
      assert.is(error, null)
      found += [...(page?.entries ?? [])].length
      isDone = page?.done === true
      if (!isDone) next()
    })
  next()
  run.runUntil(() => isDone, 3000, 'the search')
  assert.is(found, KEYS)

  run.kill('jackdaw-1')
  run.clock.advance(3000)
  const restarted = run.start('jackdaw-1')
  run.untilReady()
  run.clock.advance(2000)
  const isIndexed = ({ node }: Instance): boolean => node.internals.store.prepareSearch(ALL, run.clock.wallMs(), 1)
  assert.ok(restarted.node.stats().store.entries > KEYS / 2)
  assert.ok(isIndexed(restarted))
  run.close()
})

test.run()
