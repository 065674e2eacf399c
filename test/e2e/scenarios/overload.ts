/**
 * Full pods with the chart's defaults get far more imports than they can serve. The load goes
 * straight to the pods, so that the ingress absorbs none of it. A pod may refuse requests with 503,
 * or with 504 if a part of the import was executed.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { balanced } from '../convergence.ts'
import { flood, load, requirePerfect } from '../fortio.ts'
import { fill, fullness, requireFull } from '../full-pods.ts'
import { withRelease } from '../helm.ts'
import type { IngressClient } from '../ingress-client.ts'
import type { Scenario } from '../scenario.ts'

const NAMESPACE = 'jackdaw-e2e-overload'
/** Ratio of the written data to the data that fits. */
const OVERFILL = 1.2
/** For each pod. */
const CONNECTIONS = 1000
const SECONDS = 20
const RECOVERY_MS = 5000
const CALM_SECONDS = 5
const PAIRS = Object.fromEntries(
  Array.from({ length: 300 }, (_, i) => [`key:${String(i).padStart(12, '0')}`, 'x'.repeat(98)]),
)
const CALM_PARTS = [{ path: 'get/key:000000000001' }, { path: 'set', body: '{"calm":1}' }]
/** Full pods may evict for any write, but the imports only replace keys. */
const MAX_EVICTED_SHARE = 0.01

export const overloaded: Scenario = {
  name: 'an overload with imports restarts no full pod and loses no key',
  timeoutMs: 600_000,
  leftOut: ({ loadPrefix }) => (loadPrefix === '' ? 'fortio must reach the pods: set E2E_CLIENT' : null),
  async run(context) {
    const { settings, signal, note } = context
    await withRelease(context, NAMESPACE, {}, async ({ kube, client, host }) => {
      const requireCalm = async (name: string): Promise<void> => {
        const result = await load(settings, { name, host, parts: CALM_PARTS }, CALM_SECONDS, signal)
        note(`median in ms ${name}`, result.p50Ms)
        requirePerfect(result)
      }
      await balanced(kube, 3, 30_000)
      await fill(context, client, await fullness(kube), OVERFILL)
      await client.set(PAIRS)
      await requireCalm('before the overload')
      const before = await requireFull(context, kube, 'before the overload')
      const keys = await countKeys(client)

      const urls = (await kube.addresses()).map((address) => `http://${address}:8080/set`)
      const codes = await flood(settings, urls, JSON.stringify(PAIRS), CONNECTIONS, SECONDS, signal)
      note('responses during the overload, by status', JSON.stringify(codes))
      await sleep(RECOVERY_MS)
      await requireCalm('after the overload')

      const after = await requireFull(context, kube, 'after the overload')
      // If the load shares the pods' cores, a pod can stall for a second, and be suspected briefly.
      if (after.some(({ failedOver }, i) => failedOver !== before[i]?.failedOver))
        throw new Error(`slots have failed over: ${JSON.stringify(after)}`)
      const missing = keys - (await countKeys(client))
      const evicted = after.reduce((sum, { evictions }, i) => sum + evictions - (before[i]?.evictions ?? 0), 0)
      note('keys missing after the overload', `${missing} of ${keys}, with ${evicted} evictions`)
      if (missing > Math.min(evicted, keys * MAX_EVICTED_SHARE)) throw new Error(`${missing} of ${keys} keys are lost`)
      if (!('200' in codes) || Object.keys(codes).some((code) => !['200', '503', '504'].includes(code)))
        throw new Error(`imports must succeed or get 503 or 504, but the statuses were ${JSON.stringify(codes)}`)
    })
  },
}

async function countKeys(client: IngressClient): Promise<number> {
  const { status, body } = await client.post('', ['DBSIZE'])
  if (status !== 200) throw new Error(`DBSIZE returned ${status} ${body.slice(0, 300)}`)
  return (JSON.parse(body) as { result: number }).result
}
