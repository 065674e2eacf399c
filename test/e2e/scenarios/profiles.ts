/** The profiles read-heavy and store, each with a rolling update under load. */
import { CHART, withRelease } from '../helm.ts'
import { requireKeys, writeKeys } from '../key-set.ts'
import { type Kube, metricOf } from '../kube.ts'
import type { Scenario } from '../scenario.ts'
import { READS, WRITES } from '../targets.ts'
import { underLoad } from '../under-load.ts'
import { volumeValues, withoutVolumes } from './volumes.ts'

const NAMESPACE = 'jackdaw-e2e-profiles'
const ROLL_SECONDS = 240
/** Reads that a pod forwards while it starts or takes slots back. Without replicas, 2/3 are. */
const MAX_FORWARDED_SHARE = 0.2

export const rolledWithReplicaReads: Scenario = {
  name: 'a rolling update of the read-heavy profile fails no request, and few reads are forwarded',
  timeoutMs: 600_000,
  long: true,
  async run(context) {
    await withRelease(context, NAMESPACE, { file: `${CHART}/ci/read-heavy-values.yaml` }, async (release) => {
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

export const rolledAsStore: Scenario = {
  name: 'a rolling update of the store profile fails no write, and an upgrade to a cache is refused',
  timeoutMs: 600_000,
  long: true,
  leftOut: withoutVolumes,
  async run(context) {
    const values = ['profile=store', ...volumeValues('persistence', context.settings)]
    await withRelease(context, NAMESPACE, { values }, async (release) => {
      const { kube, client, host } = release
      await writeKeys(client)
      await underLoad(context, { ...WRITES, name: 'POST /set in a store', host }, () => kube.roll(ROLL_SECONDS))
      const refusal = await release.beginUpgrade(['profile=cache']).catch(String)
      if (!refusal?.includes('jackdaw backup')) throw new Error(`the upgrade to a cache returned ${refusal}`)
      context.note('keys checked in the store', await requireKeys(client, 'after the rolling update'))
    })
  },
}

async function sumOf(kube: Kube, metric: string): Promise<number> {
  let sum = 0
  for (const pod of await kube.pods()) sum += metricOf(await kube.metrics(pod), metric) ?? Number.NaN
  return sum
}
