/** A second Service follows the primary of the unsharded databases. */
import { setTimeout as sleep } from 'node:timers/promises'
import { withRelease } from '../helm.ts'
import type { Kube } from '../kube.ts'
import { whileClientsAreChecked } from '../protocol-clients.ts'
import type { Context, Scenario } from '../scenario.ts'
import { kill } from './kill-pod.ts'

const NAMESPACE = 'jackdaw-e2e-primary'
const SERVICE = 'jackdaw-primary'
const LABELLED_WITHIN_MS = 20_000
const SERVED_WITHIN_MS = 5_000
/** Longer than a slot waits before it moves back to its preferred owner. */
const STAYS_MS = 15_000
const PROBED_MS = 20_000

/** Writes over a new connection every 50 ms, and prints for how many ms that has failed. */
const PROBE = `
  const failedMs = []
  const timer = setInterval(() => {
    const sentMs = performance.now()
    let reply = ''
    const socket = require('node:net').connect(6379, '${SERVICE}').setTimeout(${SERVED_WITHIN_MS}, () => socket.destroy())
    socket.on('data', (bytes) => (reply += bytes)).on('error', () => {}).write('SET probe 1\\r\\nQUIT\\r\\n')
    socket.on('close', () => reply.startsWith('+OK') || failedMs.push(sentMs))
  }, 50)
  setTimeout(() => clearInterval(timer), ${PROBED_MS})
  process.on('exit', () => console.log(failedMs.length && Math.round(Math.max(...failedMs) - Math.min(...failedMs))))`

export const primaryService: Scenario = {
  name: 'the Service of the primary fails no request in a rolling update, and follows a failover within seconds',
  timeoutMs: 500_000,
  async run(context) {
    const values = ['primaryService.enabled=true', 'options.unshardedDatabases=all', 'options.ack=replica']
    await withRelease(context, NAMESPACE, { values }, async ({ kube }) => {
      const own = { ...context, kube }
      await untilOnlyPrimary(kube)
      await whileClientsAreChecked(own, () => kube.roll(200), SERVICE)
      await killPrimary(own, await untilOnlyPrimary(kube))
    })
  },
}

async function killPrimary(context: Context, primary: string): Promise<void> {
  const { kube, note } = context
  const other = (await kube.pods()).find((pod) => pod !== primary) as string
  const probe = kube.evaluate(other, PROBE, { timeoutMs: 3 * PROBED_MS })
  await sleep(5_000)
  await kill(context, primary)
  const failingMs = Number(await probe)
  note('milliseconds in which new connections to the Service of the primary failed after its kill', failingMs)
  if (!(failingMs < SERVED_WITHIN_MS)) throw new Error(`new connections failed for ${failingMs} ms`)
  await kube.settled(90)
  await sleep(STAYS_MS)
  if ((await untilOnlyPrimary(kube)) === primary) throw new Error(`${primary} is the primary again`)
}

/** Waits until the pod of the primary is the only endpoint, and returns its name. */
async function untilOnlyPrimary(kube: Kube): Promise<string> {
  const slices = ['get', 'endpointslices', '--selector', `kubernetes.io/service-name=${SERVICE}`]
  const explain = `fetch('http://127.0.0.1:8080/explain/key').then(async (one) => console.log((await one.json()).primary))`
  const giveUpAt = performance.now() + LABELLED_WITHIN_MS
  for (;;) {
    const pods = (await kube.kubectl([...slices, '--output=jsonpath={.items[*].endpoints[*].targetRef.name}'])).trim()
    const primary = (await kube.evaluate('jackdaw-0', explain)).trim()
    if (pods === primary) return primary
    if (performance.now() > giveUpAt) throw new Error(`the primary is ${primary}, but the Service leads to "${pods}"`)
    await sleep(500)
  }
}
