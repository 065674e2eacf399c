/**
 * The last step of a run of a store with three members: one of them is lost for good. All other
 * faults end before the members must converge, so they cannot show a wait that never ends.
 */
import { AckMode } from '../../../src/cache/operation.ts'
import { randomBelow } from '../../../src/lib/random.ts'
import { SLOT_COUNT, slotOf } from '../../../src/model/slot.ts'
import type { Cluster, Instance } from '../../support/cluster.ts'
import { ask, setOf } from '../../support/operations.ts'
import type { Verdict } from './verdict.ts'

/** What Kubernetes does with the pod of the lost node. No successor ever starts. */
export const POD_FATES = ['running', 'terminating', 'deleted'] as const
type PodFate = (typeof POD_FATES)[number]
const ATTEMPTS = 15
const ATTEMPT_MS = 1000

/** The members must have converged, and have free memory. Skips other kinds of cluster. */
export function loseAnyMember(run: Cluster, verdict: Verdict): void {
  const members = [...run.instances.values()]
  if (verdict.failed || members.length !== 3 || members.some(({ partition }) => partition === 'serve')) return
  const { name } = members[randomBelow(run.random, members.length)] as Instance
  loseMember(run, name, POD_FATES[randomBelow(run.random, POD_FATES.length)] as PodFate, verdict)
}

/** Each other member must then get a write to each slot confirmed by a replica. */
export function loseMember(run: Cluster, name: string, fate: PodFate, verdict: Verdict): void {
  run.kill(name, true)
  if (fate === 'terminating') run.platform.stopping(name)
  else if (fate === 'deleted') run.platform.deleted(name)
  const keys = Array.from({ length: 16 * SLOT_COUNT }, (_, i) => Buffer.from(`after-loss-${i}`))
  const bySlot = new Map(keys.map((key) => [slotOf(key), key]))
  let open = [...run.instances.values()].flatMap(({ node }) => Array.from(bySlot.values(), (key) => ({ node, key })))
  for (let attempt = 0; attempt < ATTEMPTS && open.length > 0; attempt++) {
    const writes = open.map(({ node, key }) => ask(node.cache, setOf(key, '', { ack: AckMode.Replica })))
    run.clock.advance(ATTEMPT_MS)
    open = open.filter((_, i) => writes[i]?.state !== 'done')
  }
  if (open.length > 0)
    verdict.broken('stores outlive a member', `writes fail without ${name}, whose pod is ${fate}\n${run.describe()}`)
}
