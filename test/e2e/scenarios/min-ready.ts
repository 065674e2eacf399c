/**
 * Kubernetes before 1.34 ignores `minReadySeconds`. To test that, set `LOCAL_KUBE_VERSION=1.33.4`.
 */
import { withRelease } from '../helm.ts'
import type { Scenario } from '../scenario.ts'

const MIN_READY_SECONDS = 20
const ROLL_SECONDS = 240

export const newPodNoticed: Scenario = {
  name: 'in a rolling update, the next pod serves for minReadySeconds after the new one is ready',
  timeoutMs: 400_000,
  long: true,
  async run(context) {
    const values = [`minReadySeconds=${MIN_READY_SECONDS}`, 'replicaCount=2']
    await withRelease(context, 'jackdaw-e2e-min-ready', { values }, async ({ kube }) => {
      const [log] = await Promise.all([
        kube.kubectl(['logs', '--follow', 'jackdaw-0'], { timeoutMs: ROLL_SECONDS * 1000 }),
        kube.roll(ROLL_SECONDS),
      ])
      const [, stoppedAt = ''] = /"time":"([^"]+)".*"msg":"stopping/.exec(log) ?? []
      const ready = 'jsonpath={.status.conditions[?(@.type=="Ready")].lastTransitionTime}'
      const readyAt = await kube.kubectl(['get', 'pod', 'jackdaw-1', '--output', ready])
      const seconds = (Date.parse(stoppedAt) - Date.parse(readyAt)) / 1000
      context.note('seconds from a ready pod to the SIGTERM of the next', seconds.toFixed(1))
      if (!(seconds >= MIN_READY_SECONDS)) throw new Error(`the next pod got SIGTERM after ${seconds} s`)
    })
  },
}
