/**
 * A member of this release beside members without a common protocol version. The other release is
 * this code with the previous version (chaos/rewrites.ts).
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PROTOCOL_MAX, PROTOCOL_MIN } from '../../src/model/peer-protocol.ts'
import { type Cluster, cluster } from '../support/cluster.ts'
import { otherProgram, rewrite } from './chaos/rewrites.ts'

const file = 'model/peer-protocol.ts'
rewrite(
  [
    { file, find: `PROTOCOL_MIN = ${PROTOCOL_MIN}`, replace: `PROTOCOL_MIN = ${PROTOCOL_MIN - 1}` },
    { file, find: `PROTOCOL_MAX = ${PROTOCOL_MAX}`, replace: `PROTOCOL_MAX = ${PROTOCOL_MIN - 1}` },
    // Only the starting member makes contact, as if the others did not have its address.
    {
      file: 'membership/swim.ts',
      find: 'this.#seeds.replace(seeds,',
      replace: 'this.#seeds.replace(this.joined ? [] : seeds,',
    },
  ],
  'other',
)
const earlier = await otherProgram()

const test = suite('simulation: incompatible releases')

function restart(run: Cluster, name: string): void {
  run.stop(name, () => run.start(name))
  run.clock.advance(90_000)
}

test('a member beside an incompatible release starts no cache and names backup and restore', () => {
  let updated = ''
  const run = cluster({ nodes: 3, seed: 1, codeOf: (name) => (name === updated ? undefined : earlier) })
  run.startAll()
  run.untilReady()
  updated = 'jackdaw-2'
  restart(run, 'jackdaw-2')
  const { node } = run.instance('jackdaw-2')
  assert.is(node.ready().ok, false)
  assert.match(node.ready().reason, /incompatible release.*backup and restore \(docs\/guides\/upgrade\.md\)/)
  assert.is(node.stats().replication.primarySlots, 0)
  for (const name of ['jackdaw-0', 'jackdaw-1']) {
    const other = run.instance(name).node
    assert.equal([other.ready().ok, other.stats().replication.unownedSlots], [true, 0])
  }

  updated = ''
  restart(run, 'jackdaw-2')
  assert.ok(run.instance('jackdaw-2').node.ready().ok, 'a rollback ends it')
  run.close()
})

test.run()
