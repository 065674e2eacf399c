/** Checks the label that the client Services select: who removes it, and that it returns. */
import type { Cluster, Instance } from '../../support/cluster.ts'
import type { Timeline } from './timeline.ts'
import type { Verdict } from './verdict.ts'

const LOOK_MS = 250
/** A failed attempt, the next check, and the time of the request. */
const RETURN_MS = 4000

export function watchLabels({ clock, instances, platform }: Cluster, timeline: Timeline, verdict: Verdict): void {
  platform.onLabelRemoved = (pod, by) => {
    const remover = [...instances.values()].find((instance) => instance.clock === by)
    if (remover !== undefined && timeline.isInMinority(remover))
      verdict.broken('minorities remove no pod', `${remover.name} removes the label of ${pod}`)
  }
  const outSinceMs = new Map<Instance, number>()
  const look = (): void => {
    for (const instance of instances.values()) {
      const isOut = platform.isOutOfService(instance.name) && !platform.away && !instance.clock.paused
      const sinceMs = outSinceMs.get(instance) ?? clock.now()
      if (isOut) outSinceMs.set(instance, sinceMs)
      else outSinceMs.delete(instance)
      if (isOut && clock.now() - sinceMs > RETURN_MS)
        verdict.broken('running pods are in the Service', `${instance.name} has lacked its label for ${RETURN_MS} ms`)
    }
    clock.after(LOOK_MS, look)
  }
  look()
}
