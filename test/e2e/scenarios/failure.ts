/**
 * Measures the sudden loss of a pod.
 *
 * Replication is asynchronous, so writes that were acknowledged in the last second before the
 * failure may be lost. They are counted. All older writes must exist.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { converged } from '../convergence.ts'
import { Hammer } from '../hammer.ts'
import { requireKeys } from '../key-set.ts'
import type { Kube } from '../kube.ts'
import type { Context } from '../scenario.ts'

const CONVERGED_WITHIN_MS = 30_000
const STEADY_MS = 3_000
/** Observation time after the failure. Longer than detection and failover. */
const FAILING_MS = 10_000
/**
 * Detection takes about 2.5 s, and a writer may notice the new primary 0.5 s later. One second is
 * reserved for a busy machine.
 */
const LONGEST_GAP_MS = 4_000
/** A write that was acknowledged earlier than this before the failure must be on a replica. */
const OLDEST_LOSS_MS = 1_000

export interface Failure {
  /** Name in the report. */
  readonly name: string
  /** The pod that fails. */
  readonly victim: string
  fail(): Promise<void>
  /** Resolves when all pods have returned. */
  recover(): Promise<void>
}

/**
 * Causes the failure during writes, some of them to slots of the failing pod, repairs it, and
 * checks outages and losses.
 */
export async function whileHammering(context: Context, { name, victim, fail, recover }: Failure): Promise<void> {
  const { client, kube, settings, note } = context
  // Two failures in quick succession would be another test.
  await converged(kube, 3, CONVERGED_WITHIN_MS)
  const hammer = new Hammer(settings.ingressUrl, `hammered-${Date.now()}`)
  let failedAtMs = 0
  let gapMs = 0
  try {
    // The first requests also open connections.
    await sleep(STEADY_MS)
    hammer.forget()
    await sleep(STEADY_MS)
    note(`longest time without an accepted write to a slot before ${name}, in ms`, Math.round(hammer.longestGapMs()))
    const hit = await executedBy(kube, victim, hammer.sampleKeys())
    note(`written slots with the primary ${victim} before ${name}`, `${hit} of ${hammer.sampleKeys().length}`)
    if (hit === 0) throw new Error(`${victim} was the primary of no written slot, so its failure would have no effect`)
    hammer.forget()
    failedAtMs = performance.now()
    await fail()
    note(`duration of the command for ${name} in ms`, Math.round(performance.now() - failedAtMs))
    await sleep(FAILING_MS)
    gapMs = hammer.longestGapMs()
    note(`longest time without an accepted write to a slot during ${name}, in ms`, Math.round(gapMs))
    note(`failed writes during ${name}`, hammer.failures())
    await recover()
  } finally {
    await hammer.stop()
  }
  const { acknowledged, lost, firstMs, lastMs } = await hammer.losses(failedAtMs)
  const when = lost === 0 ? '' : `, acknowledged ${firstMs} to ${lastMs} ms after the command began`
  note(`writes lost by ${name}`, `${lost} of ${acknowledged} acknowledged${when}`)
  if (firstMs !== null && firstMs < -OLDEST_LOSS_MS)
    throw new Error(`a write was lost ${-firstMs} ms after it was acknowledged`)
  note(`keys checked after ${name}`, await requireKeys(client, `after ${name}`))
  if (gapMs > LONGEST_GAP_MS) throw new Error(`${Math.round(gapMs)} ms without an accepted write`)
}

/**
 * Returns for how many of these keys the pod is the primary. It redirects cluster clients (MOVED)
 * for the others.
 */
async function executedBy(kube: Kube, pod: string, keys: readonly string[]): Promise<number> {
  const script = `
    const keys = JSON.parse(require('node:fs').readFileSync(0, 'utf8'))
    const socket = require('node:net').connect(6380, '127.0.0.1')
    for (const key of keys) socket.write('*2\\r\\n$6\\r\\nEXISTS\\r\\n$' + Buffer.byteLength(key) + '\\r\\n' + key + '\\r\\n')
    let text = ''
    socket.on('data', (bytes) => {
      text += bytes
      const replies = text.split('\\r\\n').slice(0, -1)
      if (replies.length < keys.length) return
      process.stdout.write(String(replies.filter((reply) => reply.startsWith(':')).length))
      socket.destroy()
    })`
  return Number(await kube.evaluate(pod, script, { input: JSON.stringify(keys) }))
}
