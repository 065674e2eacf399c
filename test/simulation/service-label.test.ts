/** The pod of a dead member leaves the Service, and no running pod stays outside it. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Cluster, cluster } from '../support/cluster.ts'

const test = suite('simulation: the Service label')

interface Scene {
  readonly run: Cluster
  /** The pods whose label some member has asked to remove. */
  readonly removals: string[]
  /** The pods that are out of the Service after so many more ms. */
  outAfter(ms: number): string[]
  /** Cuts these members off from the others. They still reach the API. */
  isolate(...names: string[]): void
}

function scenario(name: string, nodes: number, play: (scene: Scene) => void): void {
  test(name, () => {
    const run = cluster({ nodes, seed: 1 })
    const removals: string[] = []
    run.platform.allowsLabels = true
    run.platform.onLabelRemoved = (pod) => void removals.push(pod)
    run.startAll()
    run.untilReady()
    const names = [...run.instances.keys()]
    play({
      run,
      removals,
      outAfter(ms) {
        run.clock.advance(ms)
        return names.filter((pod) => run.platform.isOutOfService(pod))
      },
      isolate(...side) {
        for (const from of run.instances.values())
          for (const to of run.instances.values())
            if (side.includes(from.name) !== side.includes(to.name)) run.network.cut(from.host, to.host)
      },
    })
    run.close()
  })
}

scenario(
  'a lost pod leaves the Service with one request, and its next process returns',
  5,
  ({ run, removals, outAfter }) => {
    const lost = run.instance('jackdaw-0')
    run.kill(lost.name, true)
    assert.equal(outAfter(4500), [lost.name])
    assert.equal(outAfter(10_000), [lost.name])
    assert.equal(removals, [lost.name])
    run.start(lost.name, { inPlaceOf: lost })
    assert.equal(outAfter(500), [])
  },
)

scenario('the next member removes the pod if the first one cannot reach the API', 3, ({ run, outAfter }) => {
  run.platform.disconnect(run.instance('jackdaw-0').clock)
  run.kill('jackdaw-2', true)
  assert.equal(outAfter(6000), ['jackdaw-2'])
})

scenario(
  'a minority removes no pod, and its own pods stay in the Service',
  5,
  ({ run, removals, outAfter, isolate }) => {
    run.network.rejects = true
    isolate('jackdaw-0', 'jackdaw-1')
    assert.equal(outAfter(15_000), [])
    assert.equal([...new Set(removals)].sort(), ['jackdaw-0', 'jackdaw-1'])
    const before = removals.length
    run.clock.advance(30_000)
    assert.is(removals.length, before, 'the sides do not change the labels back and forth')
  },
)

scenario('one of two members removes nothing', 2, ({ run, outAfter }) => {
  run.kill('jackdaw-1', true)
  assert.equal(outAfter(15_000), [])
})

scenario('without the API, the pod stays in the Service until the API is back', 3, ({ run, outAfter }) => {
  run.platform.away = true
  run.kill('jackdaw-1', true)
  assert.equal(outAfter(15_000), [])
  run.platform.away = false
  assert.equal(outAfter(4000), ['jackdaw-1'])
})

scenario('the others put back a member that returns and cannot reach the API', 3, ({ run, outAfter, isolate }) => {
  run.platform.disconnect(run.instance('jackdaw-1').clock)
  isolate('jackdaw-1')
  assert.equal(outAfter(10_000), ['jackdaw-1'])
  run.network.joinAll()
  run.untilAgreed()
  assert.equal(outAfter(4000), [])
})

scenario('a removal that arrives after the return of the member is undone', 3, ({ run, removals, outAfter }) => {
  const { clock } = run.instance('jackdaw-1')
  run.platform.patchMs = 10_000
  clock.pause()
  run.runUntil(() => removals.length > 0, 10_000, 'the removal')
  run.platform.patchMs = 40
  clock.resume()
  run.runUntil(() => run.platform.isOutOfService('jackdaw-1'), 11_000, 'the removal to arrive', 10)
  assert.equal(outAfter(500), [])
})

scenario('the last member returns to the Service if those that removed it crash', 3, ({ run, outAfter }) => {
  const { clock } = run.instance('jackdaw-1')
  clock.pause()
  assert.equal(outAfter(6000), ['jackdaw-1'])
  run.kill('jackdaw-0', true)
  run.kill('jackdaw-2', true)
  clock.resume()
  assert.equal(outAfter(1000), [])
})

test.run()
