/**
 * A release with the values for sessions and queues is scaled to zero and back, once for each pod.
 * That pod stops last, so its volume is the newest, and it also starts last.
 *
 * A paused kubelet delays the stop, also for other pods on its node. Scheduling gates delay the
 * starts: a gated pod is pending, like one that waits for a node.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { runWords } from '../command.ts'
import { CHART, inNamespace, Release } from '../helm.ts'
import type { Kube } from '../kube.ts'
import type { Context, Scenario } from '../scenario.ts'
import { volumeValues, withoutVolumes } from './volumes.ts'

const NAMESPACE = 'jackdaw-e2e-zero'
const VALUES = `${CHART}/ci/store-values.yaml`
const KEYS = Array.from({ length: 1000 }, (_, i) => `session-${i}`)
const STOP_DELAY_MS = 2_500
/** The wait before the start of the first, the second and the third pod. */
const START_DELAYS_MS = [0, 15_000, 45_000]
const WAITING = { timeoutMs: 130_000 }

export const scaledToZero: Scenario = {
  name: 'a scale to zero and back loses no key if pods with volumes stop and start at different times',
  timeoutMs: 900_000,
  long: true,
  leftOut: (settings) => (settings.kubelet === null ? 'E2E_KUBELET is not set' : withoutVolumes(settings)),
  async run(context) {
    const { settings, note } = context
    await inNamespace(settings, NAMESPACE, async () => {
      const release = new Release(settings, NAMESPACE)
      const { kube } = release
      await release.install(settings.image, [...volumeValues('persistence', settings), 'auth.enabled=true'], VALUES)
      const pods = await kube.pods()
      for (const late of pods) {
        // Each round has other values, so that an outdated copy does not pass.
        const valueFor = (key: string): string => `${key} before ${late} is late`
        await send(kube, late, ['MSET', ...KEYS.flatMap((key) => [key, valueFor(key)])])
        await stopAll(context, kube, late)
        await startInOrder(kube, [...pods.filter((pod) => pod !== late), late])
        for (const pod of pods) {
          const values = (await send(kube, pod, ['MGET', ...KEYS])) as readonly unknown[]
          const found = KEYS.filter((key, i) => values[i] === valueFor(key)).length
          if (found < KEYS.length)
            throw new Error(`${pod} finds ${found} of ${KEYS.length} keys after ${late} was late`)
        }
        note(`keys checked after a scale to zero in which ${late} was late`, KEYS.length)
      }
    })
  },
}

async function stopAll({ settings }: Context, kube: Kube, late: string): Promise<void> {
  const kubelet = `${settings.kubelet} ${await kube.nodeOf(late)}`
  await runWords(kubelet, ['pause'])
  try {
    await kube.kubectl(['scale', `statefulset/${kube.name}`, '--replicas=0'])
    await sleep(STOP_DELAY_MS)
  } finally {
    await runWords(kubelet, ['resume'])
  }
  await kube.kubectl(['wait', '--for=delete', 'pod', '--selector', kube.selector, '--timeout=120s'], WAITING)
}

async function startInOrder(kube: Kube, pods: readonly string[]): Promise<void> {
  const patch = (object: string, spec: object): Promise<string> =>
    kube.kubectl(['patch', object, '--type=merge', '--patch', JSON.stringify({ spec })])
  const template = { spec: { schedulingGates: [{ name: 'example.com/late-start' }] } }
  await patch(`statefulset/${kube.name}`, { replicas: pods.length, template })
  for (const [i, pod] of pods.entries()) {
    await kube.kubectl(['wait', '--for=create', `pod/${pod}`, '--timeout=120s'], WAITING)
    await sleep(START_DELAYS_MS[i])
    await patch(`pod/${pod}`, { schedulingGates: null })
  }
  await kube.settled(120)
}

/** Sends a Redis command to the HTTP port of a pod, and returns its result. */
async function send(kube: Kube, pod: string, command: readonly string[]): Promise<unknown> {
  const secret = await kube.kubectl(['get', 'secret', `${kube.name}-auth`, '--output=jsonpath={.data.password}'])
  const headers = { authorization: `Basic ${btoa(`default:${atob(secret)}`)}`, 'content-type': 'application/json' }
  const script = `
    const request = JSON.parse(require('node:fs').readFileSync(0, 'utf8'))
    fetch('http://127.0.0.1:8080/', request).then(async (response) => console.log(await response.text()))`
  const input = JSON.stringify({ method: 'POST', headers, body: JSON.stringify(command) })
  const response = await kube.evaluate(pod, script, { input })
  const { result } = JSON.parse(response) as { result?: unknown }
  if (result === undefined) throw new Error(`${command[0]} at ${pod} returned ${response}`)
  return result
}
