/** The chart's values for a cache that is mostly read, with a rolling update under load. */
import { CHART, withRelease } from '../helm.ts'
import { requireKeys, writeKeys } from '../key-set.ts'
import { type Kube, metricOf } from '../kube.ts'
import type { Scenario } from '../scenario.ts'
import { READS } from '../targets.ts'
import { underLoad } from '../under-load.ts'

const NAMESPACE = 'jackdaw-e2e-replica-reads'
const ROLL_SECONDS = 240
/** Reads that a pod forwards while it starts or takes slots back. Without replicas, 2/3 are. */
const MAX_FORWARDED_SHARE = 0.2

export const rolledWithReplicaReads: Scenario = {
  name: 'a rolling update with reads at replicas fails no request, and few reads are forwarded',
  timeoutMs: 600_000,
  long: true,
  async run(context) {
    await withRelease(context, NAMESPACE, { file: `${CHART}/ci/mostly-read-values.yaml` }, async (release) => {
      const { kube, client, host } = release
      await writeKeys(client)
      await underLoad(context, { ...READS, name: 'GET at replicas', host }, () => kube.roll(ROLL_SECONDS))
      context.note('keys checked at replicas', await requireKeys(client, 'after the rolling update'))
      const forwarded = await sumOf(kube, 'jackdaw_forwarded_requests_total')
      const share = forwarded / (forwarded + (await sumOf(kube, 'jackdaw_local_requests_total')))
      context.note('share of forwarded reads since the pods started', share.toFixed(3))
      if (!(share <= MAX_FORWARDED_SHARE)) throw new Error(`${share} of the reads were forwarded`)
    })
  },
}

async function sumOf(kube: Kube, metric: string): Promise<number> {
  let sum = 0
  for (const pod of await kube.pods()) sum += metricOf(await kube.metrics(pod), metric) ?? Number.NaN
  return sum
}
