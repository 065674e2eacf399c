/**
 * A worker is disconnected from the network and connected again. Its pod continues alone. On each
 * side, a program in a pod writes, and some keys are written on both sides. The writes avoid the
 * ingress, which delivers timed-out requests to the disconnected pod when the network returns.
 *
 * Afterwards, every pod must return the same value for each key as soon as all members see each
 * other, and all replicas must be in sync within a minute. No acknowledged key that only the
 * majority has written may be missing. The keys that both sides have written are evicted.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { converged, total, viewsAgree } from '../convergence.ts'
import type { IngressClient } from '../ingress-client.ts'
import { requireKeys } from '../key-set.ts'
import type { Context, Scenario } from '../scenario.ts'
import { nodeCommand, spread, withoutNode } from './nodes.ts'

const VICTIM = 'jackdaw-1'
const SURVIVOR = 'jackdaw-0'
/** Long enough to be declared dead and to lose the place on the ring. */
const CUT_MS = 45_000
const CONVERGED_WITHIN_MS = 60_000
const PAUSE_MS = 20
const CONTESTED = 200
const SHOWN = 5
/** How often all pods are asked for every contested key after they see each other. */
const ROUNDS = 5
/** The root file system of a pod is read-only. */
const SIDE_FILE = '/dev/shm/acknowledged.json'

export const nodeCut: Scenario = {
  name: 'after a worker was disconnected, the majority keeps its writes, and every key has one value',
  timeoutMs: 400_000,
  long: true,
  leftOut: withoutNode,
  async run(context) {
    const { kube, client, note } = context
    await spread(context)
    const conflictsBefore = await total(kube, 'jackdaw_conflicts_total')
    const node = await kube.nodeOf(VICTIM)
    await startWriter(context, VICTIM)
    await nodeCommand(context, node, 'cut')
    try {
      await startWriter(context, SURVIVOR)
      await sleep(CUT_MS)
    } finally {
      await nodeCommand(context, node, 'join')
    }
    const joinedAt = performance.now()
    note(
      'milliseconds from the repaired network until all members agree',
      Math.round(await viewsAgree(kube, 3, CONVERGED_WITHIN_MS)),
    )
    const split: string[] = []
    for (let round = 0; round < ROUNDS; round++)
      split.push(...(await contestedWith(context, (values) => new Set(values).size > 1)))
    note('keys with two values after the members agreed', `${split.length} of ${CONTESTED * ROUNDS} asked of all pods`)
    await converged(kube, 3, CONVERGED_WITHIN_MS - (performance.now() - joinedAt))
    note(
      'milliseconds from the repaired network until all replicas were in sync',
      Math.round(performance.now() - joinedAt),
    )
    const byMany = await acknowledgedBy(context, SURVIVOR)
    const byOne = await acknowledgedBy(context, VICTIM)
    note(
      'writes acknowledged by the two sides during the partition',
      `${byMany.length} by two pods, ${byOne.length} by the disconnected one`,
    )
    note(
      'keys evicted because the disconnected pod had written them',
      (await total(kube, 'jackdaw_conflicts_total')) - conflictsBefore,
    )
    if (Math.min(byMany.length, byOne.length) < CONTESTED) throw new Error('a side accepted too few writes')
    await requireWritten(client, byMany)
    await requireWritten(client, byOne, true)
    if (split.length > 0) throw new Error(`${split.length} keys have two values:\n${split.slice(0, SHOWN).join('\n')}`)
    const kept = await contestedWith(context, (values) => values.some((value) => value !== null))
    if (kept.length > 0) throw new Error(`${kept.length} keys were not evicted:\n${kept.slice(0, SHOWN).join('\n')}`)
    note(
      'keys checked after the partition',
      await requireKeys(client, 'after a worker was disconnected and connected again'),
    )
  },
}

/**
 * Starts a program in a pod that writes its own keys and contested ones in turn. It ends before the
 * network returns, and saves the list of its own acknowledged keys.
 */
async function startWriter({ kube }: Context, pod: string): Promise<void> {
  const script = `
    const set = (pairs) => fetch('http://127.0.0.1:8080/set', { method: 'POST', body: JSON.stringify(pairs), signal: AbortSignal.timeout(6000) }).then(({ ok }) => ok, () => false)
    const main = async () => {
      const acknowledged = []
      const endAt = performance.now() + ${CUT_MS - 5_000}
      for (let i = 0; performance.now() < endAt; i++) {
        const key = '${pod}-' + i
        if (await set({ [key]: key })) acknowledged.push(key)
        await set({ ['contested-' + (i % ${CONTESTED})]: key })
        await new Promise((resolve) => setTimeout(resolve, ${PAUSE_MS}))
      }
      require('node:fs').writeFileSync('${SIDE_FILE}', JSON.stringify(acknowledged))
    }
    main()`
  await kube.evaluate(pod, detached(script))
}

async function acknowledgedBy({ kube }: Context, pod: string): Promise<readonly string[]> {
  return JSON.parse(await kube.kubectl(['exec', pod, '--', 'cat', SIDE_FILE]))
}

/**
 * A program that starts another one in the background, because `kubectl exec` may end its program
 * with the connection.
 */
function detached(script: string): string {
  const options = `{ detached: true, stdio: 'ignore' }`
  return `require('node:child_process').spawn(process.execPath, ['--eval', ${JSON.stringify(script)}], ${options}).unref()`
}

/** Returns the contested keys for which `isWrong` holds of all pods' values, with the values. */
async function contestedWith(
  { kube }: Context,
  isWrong: (values: readonly (string | null)[]) => boolean,
): Promise<readonly string[]> {
  const keys = Array.from({ length: CONTESTED }, (_, i) => `contested-${i}`)
  const answers = await kube.answers(keys)
  return answers.flatMap((values, i) => (isWrong(values) ? [`${keys[i]}: ${values.join(', ')}`] : []))
}

async function requireWritten(client: IngressClient, keys: readonly string[], mayMiss: boolean = false): Promise<void> {
  const wrong: string[] = []
  for (const key of keys) {
    const { status, body } = await client.getKey(key)
    if (mayMiss && status === 404) continue
    if (status !== 200 || body !== JSON.stringify(key)) wrong.push(`${key}: ${status} ${body.slice(0, 60)}`)
  }
  if (wrong.length > 0)
    throw new Error(
      `${wrong.length} of ${keys.length} acknowledged writes are missing: ${wrong.slice(0, SHOWN).join('; ')}`,
    )
}
