/**
 * A store is scaled to one pod whose volume is new, with and without the permission to list claims.
 * The volumes of the other pods have the only copies of its key.
 */
import { until } from '../../support/until.ts'
import { inNamespace, Release } from '../helm.ts'
import type { Kube } from '../kube.ts'
import type { Scenario } from '../scenario.ts'
import { volumeValues, withoutVolumes } from './volumes.ts'

const NAMESPACE = 'jackdaw-e2e-new-volume'
const POD = 'jackdaw-0'
const STEP_SECONDS = 180
const WAITING = { timeoutMs: (STEP_SECONDS + 10) * 1000 }

export const shrunkOntoNewVolume: Scenario = {
  name: 'a store that shrinks onto a new volume waits and keeps its keys, and is updated without the permission for claims',
  timeoutMs: 900_000,
  long: true,
  leftOut: withoutVolumes,
  async run({ settings }) {
    await inNamespace(settings, NAMESPACE, async () => {
      const release = new Release(settings, NAMESPACE)
      const { kube } = release
      await release.install(settings.image, ['profile=store', ...volumeValues('persistence', settings)])
      await kube.putKey(POD, 'session', 'kept')

      const { rules } = JSON.parse(await kube.kubectl(['get', 'role', kube.name, '--output=json'])) as {
        rules: readonly { resources: readonly string[] }[]
      }
      const grant = (granted: readonly object[]): Promise<string> =>
        kube.kubectl(['patch', 'role', kube.name, '--type=merge', '--patch', JSON.stringify({ rules: granted })])
      await grant(rules.filter(({ resources }) => !resources.includes('persistentvolumeclaims')))
      await kube.roll(STEP_SECONDS)

      await scale(kube, 0)
      await kube.kubectl(
        ['wait', '--for=delete', 'pod', '--selector', kube.selector, `--timeout=${STEP_SECONDS}s`],
        WAITING,
      )
      await kube.kubectl(['delete', 'pvc', `data-${POD}`])
      await scale(kube, 1)
      await untilWaits(kube, 'let the pod list and watch persistentvolumeclaims')
      await grant(rules)
      await untilWaits(kube, 'the data of jackdaw-1, jackdaw-2: scale up again')

      await scale(kube, 3)
      await until(() => takeOverIfAsked(kube), 'the store to serve')
      await kube.settled(STEP_SECONDS)
      const value = await kube.takeKey(POD, 'session')
      if (value !== 'kept') throw new Error(`the key has the value ${value}`)
    })
  },
}

function scale(kube: Kube, pods: number): Promise<string> {
  return kube.kubectl(['scale', `statefulset/${kube.name}`, `--replicas=${pods}`])
}

function untilWaits(kube: Kube, reason: string): Promise<void> {
  return until(async () => {
    const { status, body } = await kube.readiness(POD)
    return status === 503 && body.includes(reason)
  }, `the reason "${reason}"`)
}

/** The lost volume may be that of the last primary. Returns whether the pod is ready. */
async function takeOverIfAsked(kube: Kube): Promise<boolean> {
  const { status, body } = await kube.readiness(POD)
  const request = { method: 'POST', body: JSON.stringify(['CLUSTER', 'FAILOVER', 'TAKEOVER']) }
  if (body.includes('waiting for a takeover'))
    await kube.evaluate(POD, `fetch('http://127.0.0.1:8080/', ${JSON.stringify(request)})`)
  return status === 200
}
