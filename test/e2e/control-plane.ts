/**
 * Waits until Kubernetes works normally. After an outage of the API server, controllers and
 * kubelets reconnect with delays of up to 30 s or more. Until then, new pods are in no
 * EndpointSlice, an ingress sends requests to deleted pods, and deleted pods are not told to stop.
 * This is not a fault of the cache, so scenarios wait until it is over.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { run } from './command.ts'
import type { Kube } from './kube.ts'

const AWAKE_WITHIN_MS = 240_000
const PROBE = 'e2e-probe'

interface ListedObject {
  readonly endpoints?: readonly { readonly conditions: { readonly ready?: boolean } }[] | null
}

/**
 * Starts a pod on every worker and a Service for them, waits until the EndpointSlice has all of
 * them, and deletes them. Returns the elapsed seconds.
 */
export async function controlPlaneAwake(kube: Kube, image: string): Promise<number> {
  const workers = (await run('kubectl', ['get', 'nodes', '--output', 'jsonpath={.items[*].metadata.name}']))
    .trim()
    .split(' ')
  const startedAt = performance.now()
  const until = async (what: string, done: () => Promise<boolean>): Promise<void> => {
    while (!(await done())) {
      if (performance.now() - startedAt > AWAKE_WITHIN_MS) throw new Error(`after ${AWAKE_WITHIN_MS} ms, ${what}`)
      await sleep(1_000)
    }
  }
  const list = async (kinds: string): Promise<readonly ListedObject[]> =>
    JSON.parse(await kube.kubectl(['get', kinds, '--selector', `app=${PROBE}`, '--output', 'json'])).items
  // A new EndpointSlice has null endpoints.
  const readyPods = async (): Promise<number> =>
    (await list('endpointslices'))
      .flatMap(({ endpoints }) => endpoints ?? [])
      .filter(({ conditions }) => conditions.ready).length

  const items = [service(), ...workers.map((worker) => pod(worker, image))]
  await kube.kubectl(['apply', '--filename', '-'], { input: JSON.stringify({ apiVersion: 'v1', kind: 'List', items }) })
  await until('no EndpointSlice lists a pod of every worker', async () => (await readyPods()) === workers.length)
  await kube.kubectl(['delete', 'pods,services', '--selector', `app=${PROBE}`, '--wait=false'])
  await until(
    'deleted pods, or their EndpointSlice, are there',
    async () => (await list('pods,endpointslices')).length === 0,
  )
  return (performance.now() - startedAt) / 1000
}

function service(): object {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: metadata(PROBE),
    spec: { selector: { app: PROBE }, ports: [{ port: 80 }] },
  }
}

/** Uses an image that all nodes have. */
function pod(worker: string, image: string): object {
  const container = {
    name: 'probe',
    image,
    command: ['node', '--eval', 'setInterval(() => {}, 60_000)'],
    resources: { requests: { cpu: '5m', memory: '16Mi' } },
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
  }
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: metadata(`${PROBE}-${worker}`),
    spec: {
      nodeName: worker,
      terminationGracePeriodSeconds: 1,
      automountServiceAccountToken: false,
      securityContext: { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } },
      containers: [container],
    },
  }
}

function metadata(name: string): object {
  return { name, labels: { app: PROBE } }
}
