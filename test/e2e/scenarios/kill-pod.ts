/**
 * A pod fails without a planned stop: its process is killed, or the pod is deleted without a grace
 * period. The new pod is empty.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { whileChecking } from '../checking-client.ts'
import { runWords } from '../command.ts'
import { keyAt, requireBulk, requireKeys, writeBulk } from '../key-set.ts'
import type { Kube } from '../kube.ts'
import type { Context, Scenario } from '../scenario.ts'
import { sideReads } from '../targets.ts'
import { underLoad } from '../under-load.ts'
import { whileHammering } from './failure.ts'

/** Of 64 KiB. One of three pods copies about 170 MB, which takes seconds. */
const BULK_KEYS = 4_000
const POLL_MS = 100
const STARTED_WITHIN_MS = 60_000
/** Number of keys that must be readable one after the other. All slots then count as served. */
const SERVED = 60

export const podKilled: Scenario = {
  name: 'a pod whose process is killed blocks writes to its slots for seconds and loses no older key',
  timeoutMs: 180_000,
  async run(context) {
    const { kube } = context
    const victim = 'jackdaw-1'
    await whileHammering(context, {
      name: 'the kill of a process',
      victim,
      fail: () => kill(context, victim),
      recover: () => kube.settled(90),
    })
  },
}

export const podDeletedByForce: Scenario = {
  name: 'a pod deleted by force blocks writes to its slots for seconds and loses no older key',
  timeoutMs: 180_000,
  async run(context) {
    const { kube } = context
    const victim = 'jackdaw-0'
    const uid = await kube.uid(victim)
    const others = await Promise.all(['jackdaw-1', 'jackdaw-2'].map((pod) => kube.uid(pod)))
    await whileHammering(context, {
      name: 'a deletion by force',
      victim,
      fail: () => deleteByForce(kube, victim),
      recover: () => kube.settled(90),
    })
    const after = await kube.uids()
    if (after.includes(uid)) throw new Error(`${victim} was not replaced`)
    if (!others.every((other) => after.includes(other))) throw new Error('another pod was replaced too')
  },
}

export const rolledAfterKill: Scenario = {
  name: 'a rolling update waits for a killed pod that still copies data, fails no request and loses no key',
  timeoutMs: 400_000,
  long: true,
  async run(context) {
    const { kube, client, note, settings } = context
    await writeBulk(client, BULK_KEYS)
    const before = await kube.uids()
    await kill(context, 'jackdaw-0')
    await copyingData(kube, 'jackdaw-0')
    await kube.kubectl(['rollout', 'restart', `statefulset/${kube.name}`])
    const startedAt = performance.now()
    const { body } = await kube.readiness('jackdaw-0')
    note('readiness of pod 0 at the start of the rolling update', body.trim())
    if (!body.includes('copying data')) throw new Error(`pod 0 was ready before the rolling update began: ${body}`)
    // Another scenario measures the effect of the kill itself.
    await served(context)
    const checked = await whileChecking(settings.ingressUrl, { maxKeys: 2_000, listed: null }, () =>
      underLoad(context, sideReads('GET, roll after a kill'), () => kube.settled(200)),
    )
    note(
      'seconds of the rolling update that began while pod 0 copied data',
      ((performance.now() - startedAt) / 1000).toFixed(1),
    )
    note('checked meanwhile', `${checked.writes} writes and ${checked.reads} reads`)
    const stayed = (await kube.uids()).filter((uid) => before.includes(uid))
    if (stayed.length > 0) throw new Error(`${stayed.length} pods were not replaced`)
    note(
      'large keys checked afterwards',
      await requireBulk(client, BULK_KEYS, 'after a rolling update that followed a kill'),
    )
    note('keys checked afterwards', await requireKeys(client, 'after a rolling update that followed a kill'))
  },
}

export async function kill({ settings, kube }: Context, pod: string): Promise<void> {
  if (settings.kill !== null) {
    await runWords(settings.kill, [pod])
    return
  }
  console.log('      E2E_KILL is not set: the pod is deleted by force, which is gentler than a kill')
  await deleteByForce(kube, pod)
}

async function deleteByForce(kube: Kube, pod: string): Promise<void> {
  await kube.kubectl(['delete', 'pod', pod, '--grace-period=0', '--force'])
}

/**
 * Waits until the new process of the pod reports that it copies data. Throws if it is ready before.
 */
async function copyingData(kube: Kube, pod: string): Promise<void> {
  const giveUpAt = performance.now() + STARTED_WITHIN_MS
  for (;;) {
    const { status, body } = await kube.readiness(pod).catch((error: unknown) => ({ status: 0, body: String(error) }))
    if (body.includes('copying data')) return
    if (status === 200) throw new Error(`${pod} was ready before the rolling update could begin`)
    if (performance.now() > giveUpAt) throw new Error(`${pod} does not copy data: ${status} ${body.slice(-500)}`)
    await sleep(POLL_MS)
  }
}

/** Waits until keys of many slots are readable one after the other. */
async function served({ client }: Context): Promise<void> {
  const giveUpAt = performance.now() + STARTED_WITHIN_MS
  for (let answered = 0, i = 0; answered < SERVED; i++) {
    const { status, body } = await client.getKey(keyAt(i))
    answered = status === 200 ? answered + 1 : 0
    if (performance.now() > giveUpAt) throw new Error(`not all slots are served: ${status} ${body.slice(0, 120)}`)
  }
}
