/**
 * A client pipelines increments of one counter during a rolling update. It moves to another member
 * when its member stops.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Op } from '../../src/cache/operation.ts'
import { randomBelow } from '../../src/lib/random.ts'
import { cluster, type Instance } from '../support/cluster.ts'
import { operationOf } from '../support/operations.ts'
import { OrderedCaller } from '../support/ordered-caller.ts'

const test = suite('simulation: pipeline')

for (const seed of [1, 2]) {
  test(`during a rolling update a pipeline of increments is executed in order, each once (seed ${seed})`, () => {
    const run = cluster({ nodes: 3, seed, network: { loss: seed === 2 ? 0.02 : 0, maxDelayMs: 1 + seed } })
    run.startAll()
    run.untilReady()
    run.untilAgreed()
    const caller = new OrderedCaller(Array.from({ length: 400_000 }, () => operationOf(Op.Increment, 'counter', '1')))
    let through: Instance | undefined
    let rolled = false
    run.roll(() => {
      rolled = true
    })
    run.runUntil(
      () => {
        if (through?.accepting !== true && caller.idle)
          through = [...run.instances.values()].find((instance) => instance.accepting && instance.node.ready().ok)
        if (through?.accepting === true && !rolled) caller.ask(through.node.cache, randomBelow(run.random, 4))
        return rolled && caller.idle
      },
      300_000,
      'the roll and the pipeline to end',
      1,
    )
    const wrong = caller.asked.slice(0, caller.next).findIndex(({ told }, i) => told?.entry?.value !== String(i + 1))
    assert.is(
      wrong,
      -1,
      `increment ${wrong + 1}: ${caller.asked[wrong]?.state}, ${caller.asked[wrong]?.told?.entry?.value}`,
    )
    assert.ok(caller.next > 10_000, `${caller.next} increments`)
    run.close()
  })
}

test.run()
