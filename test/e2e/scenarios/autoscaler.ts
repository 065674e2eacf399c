/**
 * The autoscaler of Kubernetes with a full cache under load. The machine of the test may have no
 * cores to keep five pods busy, so the load stays the same and the target changes: first the
 * chart's, then one far below the measured use, then the chart's again.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { runWords } from '../command.ts'
import { balanced, converged } from '../convergence.ts'
import { fill, fullness, requireFull } from '../full-pods.ts'
import { withRelease } from '../helm.ts'
import type { Kube } from '../kube.ts'
import type { Scenario } from '../scenario.ts'
import { HOT_PAIRS, hotKeysAndWrites } from '../targets.ts'
import { underLoad } from '../under-load.ts'

const NAMESPACE = 'jackdaw-e2e-autoscaler'
const STEP_SECONDS = 45
const VALUES = [
  'maxMemoryBytes=64MiB',
  'autoscaling.enabled=true',
  'autoscaling.minReplicas=3',
  'autoscaling.maxReplicas=5',
  `autoscaling.scaleUpSeconds=${STEP_SECONDS}`,
  `autoscaling.scaleDownSeconds=${STEP_SECONDS}`,
]
const OVERFILL = 1.2
/** The autoscaler decides every 15 s, and its metrics are about as old. */
const DECIDED_SECONDS = STEP_SECONDS + 30
/** The error of polling on a busy machine. */
const TOLERANCE_SECONDS = 10
const POLL_MS = 1000

export const autoscaled: Scenario = {
  name: 'the autoscaler adds and removes one pod of a full cache at a time, and no request fails',
  timeoutMs: 900_000,
  long: true,
  leftOut: ({ metrics }) => (metrics === null ? 'E2E_METRICS is not set' : null),
  async run(context) {
    const { note, settings, signal } = context
    await runWords(settings.metrics ?? '', [], { timeoutMs: 90_000 })
    await withRelease(context, NAMESPACE, { values: VALUES }, async (release) => {
      const { kube, client, host } = release
      // The StatefulSet starts with one pod. The autoscaler raises that at its first decision.
      await balanced(kube, 3, 120_000)
      await fill(context, client, await fullness(kube), OVERFILL)
      await requireFull(context, kube, 'before the autoscaling')
      await client.set(HOT_PAIRS)
      await underLoad(context, hotKeysAndWrites('GET and POST, autoscaled', host), async () => {
        await sleep(DECIDED_SECONDS * 1000, undefined, { signal })
        const millicores = await averageMillicores(kube)
        note('millicores of a pod at 500 requests a second', millicores)
        if ((await replicasOf(kube)) !== 3) throw new Error(`pods were added at ${millicores}m`)

        await release.beginUpgrade([`autoscaling.targetCPU=${Math.ceil(millicores / 4)}m`])
        note('seconds before each added pod', await requireSteps(kube, [3, 4, 5], signal))
        await kube.settled(120)
        await converged(kube, 5, 90_000)

        await release.beginUpgrade(['autoscaling.targetCPU=700m'])
        note('seconds before each removed pod', await requireSteps(kube, [5, 4, 3], signal))
        await converged(kube, 3, 90_000)
      })
      await requireFull(context, kube, 'after the autoscaling')
    })
  },
}

async function replicasOf(kube: Kube): Promise<number> {
  return Number(await kube.kubectl(['get', `statefulset/${kube.name}`, '--output', 'jsonpath={.spec.replicas}']))
}

/** As the autoscaler has measured it. Throws if it has no metrics. */
async function averageMillicores(kube: Kube): Promise<number> {
  const path = 'jsonpath={.status.currentMetrics[0].containerResource.current.averageValue}'
  const value = await kube.kubectl(['get', `hpa/${kube.name}`, '--output', path])
  if (!/^\d+m$/.test(value)) throw new Error(`the autoscaler reports a CPU use of "${value}"`)
  return Number.parseInt(value, 10)
}

/**
 * Waits until the StatefulSet has had exactly these sizes, with a whole period between two changes.
 * Returns the seconds before each change.
 */
async function requireSteps(kube: Kube, sizes: readonly number[], signal: AbortSignal): Promise<string> {
  const waits: number[] = []
  let sinceMs = performance.now()
  while (waits.length < sizes.length - 1) {
    await sleep(POLL_MS, undefined, { signal })
    const [size, before, next] = [await replicasOf(kube), sizes[waits.length], sizes[waits.length + 1]]
    if (size === before) continue
    const seconds = Math.round((performance.now() - sinceMs) / 1000)
    if (size !== next || (waits.length > 0 && seconds < STEP_SECONDS - TOLERANCE_SECONDS))
      throw new Error(`the autoscaler went from ${before} to ${size} pods after ${seconds} s`)
    waits.push(seconds)
    sinceMs = performance.now()
  }
  return waits.join(', ')
}
