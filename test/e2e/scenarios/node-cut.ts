/**
 * A worker is disconnected from the network and connected again. Its pod continues alone and
 * receives writes from a program in the pod itself. The others receive writes through the ingress.
 * Some keys are written on both sides.
 *
 * Afterwards, every pod must return the same value for each key as soon as all members see each
 * other, and all replicas must be in sync within a minute. No acknowledged key that only the
 * majority has written may be missing. The values of the disconnected pod are discarded.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { converged, total, viewsAgree } from '../convergence.ts'
import { IngressClient } from '../ingress-client.ts'
import { requireKeys } from '../key-set.ts'
import type { Context, Scenario } from '../scenario.ts'
import { nodeCommand, spread, withoutNode } from './nodes.ts'

const VICTIM = 'jackdaw-1'
/** Long enough to be declared dead and to lose the place on the ring. */
const CUT_MS = 45_000
const CONVERGED_WITHIN_MS = 60_000
const PAUSE_MS = 20
/**
 * Writers on the side of the majority. The ingress still sends a third of the requests to the
 * disconnected pod.
 */
const WRITERS = 8
const CONTESTED = 200
/** A slower attempt counts as failed, and the next one may reach another pod. */
const ATTEMPT_MS = 1_000
const SHOWN = 5
/** How often all pods are asked for every contested key after they see each other. */
const ROUNDS = 5
/** The root file system of a pod is read-only. */
const SIDE_FILE = '/dev/shm/written-alone.json'

export const nodeCut: Scenario = {
  name: 'after a worker was disconnected, the majority keeps its writes, and every key has one value',
  timeoutMs: 400_000,
  long: true,
  leftOut: withoutNode,
  async run(context) {
    const { kube, settings, client, note } = context
    await spread(context)
    const conflictsBefore = await total(kube, 'jackdaw_conflicts_total')
    const http = new IngressClient(settings.ingressUrl, WRITERS, ATTEMPT_MS)
    const node = await kube.nodeOf(VICTIM)
    await kube.evaluate(VICTIM, detached(writeAlone))
    const stop = new AbortController()
    const majority = Promise.all(Array.from({ length: WRITERS }, (_, i) => write(http, i, stop.signal)))
    await nodeCommand(context, node, 'cut')
    try {
      await sleep(CUT_MS)
    } finally {
      stop.abort()
      // A write that is still in flight could reach the disconnected pod when the network returns.
      await majority
      await nodeCommand(context, node, 'join')
    }
    const joinedAt = performance.now()
    const byMany = (await majority).flat()
    http.close()
    note(
      'milliseconds from the repaired network until all members agree',
      Math.round(await viewsAgree(kube, 3, CONVERGED_WITHIN_MS)),
    )
    const split: string[] = []
    for (let round = 0; round < ROUNDS; round++) split.push(...(await splitAnswers(context)))
    note('keys with two values after the members agreed', `${split.length} of ${CONTESTED * ROUNDS} asked of all pods`)
    await converged(kube, 3, CONVERGED_WITHIN_MS - (performance.now() - joinedAt))
    note(
      'milliseconds from the repaired network until all replicas were in sync',
      Math.round(performance.now() - joinedAt),
    )
    const byOne = JSON.parse(await kube.kubectl(['exec', VICTIM, '--', 'cat', SIDE_FILE])) as readonly string[]
    note(
      'writes acknowledged by the two sides during the partition',
      `${byMany.length} by two pods, ${byOne.length} by the disconnected one`,
    )
    note(
      'keys evicted because the disconnected pod had written them',
      (await total(kube, 'jackdaw_conflicts_total')) - conflictsBefore,
    )
    if (byOne.length === 0) throw new Error('the disconnected pod accepted no write')
    await requireWritten(client, byMany)
    await requireWritten(client, byOne, true)
    if (split.length > 0) throw new Error(`${split.length} keys have two values:\n${split.slice(0, SHOWN).join('\n')}`)
    note(
      'keys checked after the partition',
      await requireKeys(client, 'after a worker was disconnected and connected again'),
    )
  },
}

/**
 * Writes its own keys and contested ones in turn until it is stopped. Returns its own acknowledged
 * keys.
 */
async function write(http: IngressClient, writer: number, signal: AbortSignal): Promise<readonly string[]> {
  const acknowledged: string[] = []
  for (let i = writer; !signal.aborted; i += WRITERS) {
    const key = `many-${i}`
    if ((await http.set({ [key]: key })).status === 200) acknowledged.push(key)
    await http.set({ [`contested-${i % CONTESTED}`]: key })
    await sleep(PAUSE_MS)
  }
  return acknowledged
}

/**
 * The same as a program for the disconnected pod. It ends before the network returns, and writes
 * the keys to a file.
 */
const writeAlone = `
  const set = (pairs) => fetch('http://127.0.0.1:8080/set', { method: 'POST', body: JSON.stringify(pairs), signal: AbortSignal.timeout(6000) }).then(({ ok }) => ok, () => false)
  const main = async () => {
    const acknowledged = []
    const endAt = performance.now() + ${CUT_MS - 5_000}
    for (let i = 0; performance.now() < endAt; i++) {
      const key = 'one-' + i
      if (await set({ [key]: key })) acknowledged.push(key)
      await set({ ['contested-' + (i % ${CONTESTED})]: key })
      await new Promise((resolve) => setTimeout(resolve, ${PAUSE_MS}))
    }
    require('node:fs').writeFileSync('${SIDE_FILE}', JSON.stringify(acknowledged))
  }
  main()`

/**
 * A program that starts another one in the background, because `kubectl exec` may end its program
 * with the connection.
 */
function detached(script: string): string {
  const options = `{ detached: true, stdio: 'ignore' }`
  return `require('node:child_process').spawn(process.execPath, ['--eval', ${JSON.stringify(script)}], ${options}).unref()`
}

/** Returns the keys for which pods have different values, with the values. */
async function splitAnswers({ kube }: Context): Promise<readonly string[]> {
  const keys = Array.from({ length: CONTESTED }, (_, i) => `contested-${i}`)
  const answers = await kube.answers(keys)
  return keys.map((key, i) => `${key}: ${answers[i]?.join(', ')}`).filter((_, i) => new Set(answers[i]).size > 1)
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
