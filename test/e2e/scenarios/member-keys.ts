/**
 * Member keys: the key that the chart has created is replaced without losing a member.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { whileChecking } from '../checking-client.ts'
import { converged, total } from '../convergence.ts'
import { type Release, withRelease } from '../helm.ts'
import { requireKeys, writeKeys } from '../key-set.ts'
import type { Kube } from '../kube.ts'
import type { Scenario } from '../scenario.ts'

const NAMESPACE = 'jackdaw-e2e-keys'
const NEW = Buffer.alloc(32, 'new').toString('base64')
/** A kubelet updates a changed secret in its pods within about 90 s. */
const MOUNTED_WITHIN_MS = 180_000
/** The server reads the file every 2 s. */
const READ_MS = 5_000

export const keysRotated: Scenario = {
  name: 'a running cluster changes its member key without losing a member, a request or a key',
  timeoutMs: 900_000,
  long: true,
  async run(context) {
    const { settings, note } = context
    await withRelease(context, NAMESPACE, {}, async (release) => {
      const { kube } = release
      await writeKeys(release.client)
      const options = { maxKeys: 2_000, listed: null, host: release.host }
      const checked = await whileChecking(settings.ingressUrl, options, async () => {
        await requireSigned(release)
        const old = (await keysOf(kube, (await kube.pods())[0] ?? '')).trim()
        const changes = await total(kube, 'jackdaw_member_changes_total')
        for (const keys of [[old, NEW], [NEW, old], [NEW]]) {
          const startedAt = performance.now()
          await putKeys(kube, keys)
          await mounted(kube, keys)
          note('seconds until a changed secret was in all pods', ((performance.now() - startedAt) / 1000).toFixed(1))
          await sleep(READ_MS)
          await converged(kube, 3, 10_000)
        }
        const changed = (await total(kube, 'jackdaw_member_changes_total')) - changes
        note('membership changes while the key was replaced', changed)
        if (changed !== 0) throw new Error(`${changed} membership changes while the key was replaced`)
        await requireSigned(release)
      })
      note('checked while the key was replaced', `${checked.writes} writes and ${checked.reads} reads`)
      note('keys checked after the key was replaced', await requireKeys(release.client, 'after the key was replaced'))
    })
  },
}

async function putKeys(kube: Kube, keys: readonly string[]): Promise<void> {
  const secret = (await kube.pods())[0]?.replace(/-\d+$/, '-members') ?? ''
  const patch = JSON.stringify({ stringData: { keys: `${keys.join('\n')}\n` } })
  await kube.kubectl(['patch', 'secret', secret, '--patch', patch])
}

function keysOf(kube: Kube, pod: string): Promise<string> {
  return kube.kubectl(['exec', pod, '--', 'cat', '/etc/jackdaw/members/keys'])
}

/** Checks that members see each other and reject an unsigned packet. */
export async function requireSigned({ kube }: Release): Promise<void> {
  await converged(kube, 3, 30_000)
  const [pod = '', peer = ''] = await kube.pods()
  const address = (await kube.kubectl(['get', 'pod', peer, '--output', 'jsonpath={.status.podIP}'])).trim()
  const before = await total(kube, 'jackdaw_gossip_packets_unsigned_total')
  await kube.evaluate(
    pod,
    `const socket = require('node:dgram').createSocket('udp4'); socket.send('nobody signed this packet', 7946, '${address}', () => socket.close())`,
  )
  await sleep(1_000)
  const refused = (await total(kube, 'jackdaw_gossip_packets_unsigned_total')) - before
  if (refused !== 1) throw new Error(`${refused} unsigned packets were rejected instead of 1`)
}

async function mounted(kube: Kube, keys: readonly string[]): Promise<void> {
  const giveUpAt = performance.now() + MOUNTED_WITHIN_MS
  for (const pod of await kube.pods()) {
    for (;;) {
      const file = await keysOf(kube, pod)
      if (file.trim() === keys.join('\n')) break
      if (performance.now() > giveUpAt)
        throw new Error(`${pod} does not have the changed secret after ${MOUNTED_WITHIN_MS} ms`)
      await sleep(1_000)
    }
  }
}
