/**
 * A candidate cannot fetch from a copy that it needs, because their link is cut. It serves the
 * slots anyway, before waiting requests time out. For each requested key, it first reads through to
 * the copy, relayed by a third member. So reads and increments find the acknowledged values.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Op } from '../../src/cache/operation.ts'
import { slotOf } from '../../src/model/slot.ts'
import { type Cluster, cluster, get, type Instance, set } from '../support/cluster.ts'
import { operationOf, setOf } from '../support/operations.ts'

const test = suite('simulation: a failover whose fetch fails')

const KEYS = Array.from({ length: 400 }, (_, i) => `k${i}`)
const OLD = 'jackdaw-1'
const DYING = 'jackdaw-2'
const UNREACHABLE = 'jackdaw-3'

/**
 * All keys are overwritten while a member is absent, so hinted-handoff replicas acknowledge them.
 * The member returns empty, with its link to one of these replicas cut. Then another member
 * crashes. Returns the keys of the slots that the returned member takes over without a fetch.
 */
function failOverBehindCut(run: Cluster): string[] {
  run.startAll()
  run.untilReady()
  for (const [i, key] of KEYS.entries())
    set([...run.instances.values()][i % 5] as Instance, key, '0', (error) => assert.is(error, null))
  run.clock.advance(2000)
  let gone = false
  run.stop(OLD, () => {
    gone = true
  })
  run.runUntil(() => gone, 60_000, `the end of ${OLD}`)
  let confirmed = 0
  for (const [i, key] of KEYS.entries()) {
    const instance = [...run.instances.values()][i % 4] as Instance
    instance.node.cache.execute(setOf(key, '1', { ack: AckMode.Replica }), (error, _) => error === null && confirmed++)
  }
  run.clock.advance(1000)
  assert.is(confirmed, KEYS.length)
  const { network } = run
  run.start(OLD)
  const [returned, unreachable, dying] = [run.instance(OLD), run.instance(UNREACHABLE), run.instance(DYING)]
  network.cut(returned.host, unreachable.host)
  network.cut(unreachable.host, returned.host)
  run.runUntil(() => returned.node.internals.membership.joined, 5000, `${OLD} to join`, 1)
  run.clock.advance(150)
  const slots = new Set(
    KEYS.map((key) => slotOf(Buffer.from(key))).filter((slot) => dying.node.internals.replication.isPrimary(slot)),
  )
  run.kill(DYING)
  const isIncomplete = (): boolean =>
    [...slots].some((slot) => returned.node.internals.replication.admission(slot) === 'fetch')
  run.runUntil(isIncomplete, 20_000, 'slots to fail over without a fetch')
  return KEYS.filter((key) => returned.node.internals.replication.admission(slotOf(Buffer.from(key))) === 'fetch')
}

test('a candidate that cannot fetch reads through to the other copy, and completes the fetch when the link heals', () => {
  const run = cluster({ nodes: 5, seed: 5, replicas: 1, network: { maxDelayMs: 5 } })
  const keys = failOverBehindCut(run)
  assert.ok(keys.length >= 10, `${keys.length} keys`)
  const caller = run.instance('jackdaw-0')
  const answers: string[] = []
  for (const [i, key] of keys.entries()) {
    if (i % 2 === 0) get(caller, key, (error, value) => answers.push(`${error?.code ?? value}`))
    else
      caller.node.cache.execute(operationOf(Op.Increment, key, '1'), (error, outcome) =>
        answers.push(`${error?.code ?? outcome?.entry?.valueBytes().toString()}`),
      )
  }
  run.clock.advance(1500)
  assert.equal(answers.sort(), keys.map((_, i) => (i % 2 === 0 ? '1' : '2')).sort())
  run.network.joinAll()
  run.runUntil(() => !run.instance(OLD).node.internals.replication.hasIncompleteSlots, 20_000, 'the fetch to complete')
  run.untilReady()
  run.untilAgreed(90_000)
  let correct = 0
  for (const key of KEYS)
    get(caller, key, (_error, value) => (value === '1' || (value === '2' && keys.includes(key))) && correct++)
  run.clock.advance(1000)
  assert.is(correct, KEYS.length)
  run.close()
})

test.run()
