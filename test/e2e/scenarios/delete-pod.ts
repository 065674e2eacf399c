/**
 * Pods are deleted one after the other, as when nodes are drained: each one transfers its slots,
 * leaves and returns.
 *
 * The transfer must begin when Kubernetes marks the pod for deletion, and not only at SIGTERM after
 * the preStop pause. The log of the pod shows both times.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { whileChecking } from '../checking-client.ts'
import { converged } from '../convergence.ts'
import { requireKeys } from '../key-set.ts'
import type { Context, Scenario } from '../scenario.ts'
import { sideReads } from '../targets.ts'
import { underLoad } from '../under-load.ts'

const SETTLED_WITHIN_MS = 30_000
/** The pause is 5 s. Learning of the deletion takes a part of it. */
const LEAST_BEFORE_SIGTERM_MS = 2_500

/** Log messages of the server. */
const LEAVING = 'draining: transferring slots'
const TRANSFERRING = 'transferring slots'
const SIGTERM = 'stopping: draining connections and transferring slots'
const STOPPED = 'stopped: all slots transferred'

export const podDeleted: Scenario = {
  name: 'deleting a pod fails no request and loses no key, and the pod transfers its slots before SIGTERM',
  timeoutMs: 300_000,
  long: true,
  async run(context) {
    const { kube, client, settings, note } = context
    const checked = await whileChecking(settings.ingressUrl, { maxKeys: 2_000, listed: null }, () =>
      underLoad(context, sideReads('GET, pods deleted'), async () => {
        for (const pod of await kube.pods()) await deleteInOrder(context, pod)
      }),
    )
    note('checked while pods were deleted', `${checked.writes} writes and ${checked.reads} reads`)
    note('keys checked after deleting pods', await requireKeys(client, 'after deleting pods'))
  },
}

async function deleteInOrder({ kube, note }: Context, pod: string): Promise<void> {
  // A pod that has just returned does not accept slots yet.
  await converged(kube, 3, SETTLED_WITHIN_MS)
  const log = kube.kubectl(['logs', '--follow', pod], { timeoutMs: 90_000 })
  // It is awaited below. Until then, its rejection must not count as unhandled.
  log.catch(() => undefined)
  await kube.deletePods([pod])
  await kube.settled(60)
  note(`milliseconds between the start of the transfer by ${pod} and SIGTERM`, requireEarlyTransfer(pod, await log))
  await sleep(2_000)
}

/**
 * Returns how long before SIGTERM the transfer began. Throws unless this is most of the pause,
 * slots were transferred in it, and all slots were transferred at the end.
 */
function requireEarlyTransfer(pod: string, log: string): number {
  const lines = log.split('\n').flatMap(parsed)
  const moment = (said: string) => {
    const line = lines.find(({ msg }) => msg === said)
    if (line === undefined) throw new Error(`the log of ${pod} does not have "${said}":\n${log.slice(-4_000)}`)
    return Date.parse(line.time)
  }
  const leftAt = moment(LEAVING)
  const asked = moment(SIGTERM)
  const transfers = lines.filter(
    ({ msg, time }) => msg === TRANSFERRING && Date.parse(time) >= leftAt && Date.parse(time) <= asked,
  )
  moment(STOPPED)
  if (asked - leftAt < LEAST_BEFORE_SIGTERM_MS)
    throw new Error(`${pod} began its transfer only ${asked - leftAt} ms before SIGTERM`)
  if (transfers.length === 0) throw new Error(`${pod} transferred no slots before SIGTERM:\n${log.slice(-4_000)}`)
  return asked - leftAt
}

interface LogLine {
  readonly time: string
  readonly msg: string
}

function parsed(line: string): readonly LogLine[] {
  try {
    return [JSON.parse(line) as LogLine]
  } catch {
    return []
  }
}
