/**
 * Waits until all members agree: they see each other alive, every slot has one primary, and all
 * replicas are in sync.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Kube, metricOf } from './kube.ts'

const SLOTS = 16_384
const POLL_MS = 500
/** The ring gives each member at least this part of an equal share of the slots. */
const MIN_SHARE = 0.8

interface PodState {
  readonly pod: string
  readonly alive: number | null
  readonly primaries: number | null
  readonly incomplete: number | null
}

async function podStates(kube: Kube): Promise<readonly PodState[]> {
  return Promise.all(
    (await kube.pods()).map(async (pod) => {
      const metrics = await kube.metrics(pod).catch(() => '')
      return {
        pod,
        alive: metricOf(metrics, 'jackdaw_members', 'state="alive"'),
        primaries: metricOf(metrics, 'jackdaw_slots', 'role="primary"'),
        incomplete: metricOf(metrics, 'jackdaw_replica_slots_out_of_sync'),
      }
    }),
  )
}

/**
 * Returns the milliseconds until each of the pods saw all members alive. Rejects after `withinMs`.
 */
export function viewsAgree(kube: Kube, members: number, withinMs: number): Promise<number> {
  return until(kube, withinMs, (all) => all.length === members && all.every(({ alive }) => alive === members))
}

/** Also waits until every slot has one primary and all replicas are in sync. */
export function converged(kube: Kube, members: number, withinMs: number): Promise<number> {
  return until(kube, withinMs, (all) => hasConverged(all, members))
}

/** Also waits until members that have just joined have received their share of the slots. */
export function balanced(kube: Kube, members: number, withinMs: number): Promise<number> {
  const hasShare = ({ primaries }: PodState): boolean => (primaries ?? 0) >= (MIN_SHARE * SLOTS) / members
  return until(kube, withinMs, (all) => hasConverged(all, members) && all.every(hasShare))
}

function hasConverged(all: readonly PodState[], members: number): boolean {
  const primaries = all.reduce((sum, one) => sum + (one.primaries ?? 0), 0)
  return (
    all.length === members &&
    primaries === SLOTS &&
    all.every(({ alive, incomplete }) => alive === members && incomplete === 0)
  )
}

async function until(kube: Kube, withinMs: number, holds: (all: readonly PodState[]) => boolean): Promise<number> {
  const startedAt = performance.now()
  for (;;) {
    const all = await podStates(kube)
    const elapsedMs = performance.now() - startedAt
    // A result after the time limit does not count.
    if (elapsedMs <= withinMs && holds(all)) return elapsedMs
    if (elapsedMs > withinMs)
      throw new Error(`the members do not agree within ${Math.round(withinMs)} ms: ${JSON.stringify(all)}`)
    await sleep(POLL_MS)
  }
}

/** Returns the sum of a counter over all pods. A restarted pod begins at 0. */
export async function total(kube: Kube, metric: string): Promise<number> {
  const texts = await Promise.all((await kube.pods()).map((pod) => kube.metrics(pod)))
  return texts.reduce((sum, text) => sum + (metricOf(text, metric) ?? 0), 0)
}
