/**
 * With `service.removeDeadPods`, the pod of a lost node leaves the Service within seconds, and
 * returns with its node. Requests are sent on a timer, because a client that waits for each
 * response sends few of them during an outage.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { converged } from '../convergence.ts'
import { type Release, withRelease } from '../helm.ts'
import { IngressClient } from '../ingress-client.ts'
import type { Kube } from '../kube.ts'
import type { Context, Scenario } from '../scenario.ts'
import { nodeCommand, withoutNode } from './nodes.ts'

const NAMESPACE = 'jackdaw-e2e-dead-pods'
const INTERVAL_MS = 25
/** Longer than a request waits for a failover. */
const TIMEOUT_MS = 6_000
/** Kubernetes notices the loss of a node only after this time. */
const LOST_MS = 20_000
const FAILING_GOAL_MS = 8_000
const BACK_WITHIN_MS = 120_000

export const deadPodsRemoved: Scenario = {
  name: 'the pod of a worker that is cut off or loses its power leaves the Service within seconds, and returns',
  timeoutMs: 600_000,
  leftOut: withoutNode,
  async run(context) {
    await withRelease(context, NAMESPACE, { values: ['service.removeDeadPods=true'] }, async (release) => {
      await loseNode(context, release, 'cut', 'join')
      await loseNode(context, release, 'crash', 'start')
    })
  },
}

async function loseNode(
  context: Context,
  { kube, host }: Release,
  lose: 'cut' | 'crash',
  repair: 'join' | 'start',
): Promise<void> {
  await converged(kube, 3, BACK_WITHIN_MS)
  const node = await nodeWithOnePod(kube)
  const http = new IngressClient(context.settings.ingressUrl, Number.POSITIVE_INFINITY, TIMEOUT_MS, host)
  const failedMs: number[] = []
  const requests: Promise<void>[] = []
  const timer = setInterval(() => {
    const sentMs = performance.now()
    const request = http.set({ [`timed-${requests.length}`]: 1 })
    requests.push(request.then(({ status }) => void (status === 200 || failedMs.push(sentMs))))
  }, INTERVAL_MS)
  try {
    await sleep(3_000)
    await nodeCommand(context, node, lose)
    await sleep(LOST_MS)
  } finally {
    clearInterval(timer)
    await Promise.all(requests)
    http.close()
    await nodeCommand(context, node, repair)
  }
  if (failedMs.length === 0) throw new Error(`no request has failed, so the ${lose} of ${node} had no effect`)
  const failingMs = Math.round(Math.max(...failedMs) - Math.min(...failedMs))
  context.note(`milliseconds in which requests failed after the ${lose} of a worker`, failingMs)
  context.note(`failed requests after the ${lose} of a worker`, `${failedMs.length} of ${requests.length}`)
  await untilAllServe(kube)
  if (failingMs > FAILING_GOAL_MS) throw new Error(`requests failed for ${failingMs} ms after the ${lose} of ${node}`)
}

/** The other two pods are a majority. */
async function nodeWithOnePod(kube: Kube): Promise<string> {
  const nodes = await Promise.all((await kube.pods()).map((pod) => kube.nodeOf(pod)))
  const node = nodes.find((one) => nodes.indexOf(one) === nodes.lastIndexOf(one))
  if (node === undefined) throw new Error(`all pods are on ${nodes[0]}`)
  return node
}

async function untilAllServe(kube: Kube): Promise<void> {
  const slices = ['endpointslices', '--selector', `kubernetes.io/service-name=${kube.name}`]
  const giveUpAt = performance.now() + BACK_WITHIN_MS
  for (;;) {
    const ready = await kube.kubectl([
      'get',
      ...slices,
      '--output',
      'jsonpath={.items[*].endpoints[*].conditions.ready}',
    ])
    if (ready.trim() === 'true true true') return
    if (performance.now() > giveUpAt) throw new Error(`the endpoints of the Service are ready: ${ready}`)
    await sleep(500)
  }
}
