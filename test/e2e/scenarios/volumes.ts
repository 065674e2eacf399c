/** Pods with volumes, and the procedures of docs/guides for volumes and backups. */
import { withRelease } from '../helm.ts'
import { countMissingKeys, KEY_COUNT, requireKeys, writeKeys } from '../key-set.ts'
import type { Kube } from '../kube.ts'
import type { Scenario } from '../scenario.ts'
import type { Settings } from '../settings.ts'

const NAMESPACE = 'jackdaw-e2e-volumes'
const WAITING = { timeoutMs: 130_000 }

export function withoutVolumes({ storageClass }: Settings): string | null {
  return storageClass === null ? 'E2E_STORAGE_CLASS names no storage class' : null
}

/** The values of the chart for `persistence` or `backup`. */
export function volumeValues(of: string, { storageClass }: Settings): string[] {
  return ['enabled=true', 'size=2Gi', `storageClass=${storageClass}`].map((value) => `${of}.${value}`)
}

async function deleteAll(kube: Kube, ...options: string[]): Promise<void> {
  await kube.deletePods(await kube.pods(), ...options)
  await kube.settled(120)
}

/** Turns the manifest of a backup job into that of a restore. */
export function toRestore(job: string): string {
  return job.replace(/- backup$/m, '- restore').replace(/.*--keep=.*\n/, '')
}

export async function runJob(kube: Kube, name: string, change: (job: string) => string): Promise<string> {
  const job = await kube.kubectl([
    'create',
    'job',
    name,
    `--from=cronjob/${kube.name}-backup`,
    '--dry-run=client',
    '--output=yaml',
  ])
  await kube.kubectl(['apply', '--filename', '-'], { input: change(job) })
  await kube.kubectl(['wait', '--for=condition=Complete', `job/${name}`, '--timeout=120s'], WAITING)
  return (await kube.kubectl(['logs', `job/${name}`])).trim()
}

export const allKilledWithVolumes: Scenario = {
  name: 'deleting all pods at once loses no key if they have volumes',
  timeoutMs: 300_000,
  leftOut: withoutVolumes,
  async run(context) {
    const { settings, note } = context
    await withRelease(context, NAMESPACE, { values: volumeValues('persistence', settings) }, async (release) => {
      await writeKeys(release.client)
      const startedAt = performance.now()
      // In one second, a pod cannot stop in order.
      await deleteAll(release.kube, '--grace-period=1')
      await release.reachable()
      note(
        'seconds until all pods with volumes served after they were killed',
        ((performance.now() - startedAt) / 1000).toFixed(1),
      )
      note(
        'keys checked after all pods with volumes were killed',
        await requireKeys(release.client, 'after all pods were killed'),
      )
    })
  },
}

export const volumesAdded: Scenario = {
  name: 'adding volumes to a running release loses no key, and neither does deleting all pods afterwards',
  timeoutMs: 600_000,
  long: true,
  leftOut: withoutVolumes,
  async run(context) {
    const { settings, note } = context
    await withRelease(context, NAMESPACE, {}, async (release) => {
      const { kube, client } = release
      await writeKeys(client)
      await kube.kubectl(['delete', 'statefulset', kube.name, '--cascade=orphan'], WAITING)
      await release.beginUpgrade(volumeValues('persistence', settings))
      for (const pod of await kube.pods()) {
        await kube.deletePods([pod])
        for (const state of ['create', 'condition=Ready'])
          await kube.kubectl(['wait', `--for=${state}`, `pod/${pod}`, '--timeout=120s'], WAITING)
      }
      note('keys checked after volumes were added', await requireKeys(client, 'after volumes were added'))
      await deleteAll(kube)
      await release.reachable()
      note(
        'keys checked after all pods with volumes were deleted',
        await requireKeys(client, 'after all pods were deleted'),
      )
    })
  },
}

export const backupRestored: Scenario = {
  name: 'a backup of the CronJob restores an emptied cache',
  timeoutMs: 600_000,
  long: true,
  leftOut: withoutVolumes,
  async run(context) {
    const { settings, note } = context
    await withRelease(context, NAMESPACE, {}, async (release) => {
      const { kube, client } = release
      await writeKeys(client)
      await release.upgrade(volumeValues('backup', settings))
      note('log of the backup', await runJob(kube, 'backup', (job) => job))
      await deleteAll(kube, '--grace-period=1')
      await release.reachable()
      const missing = await countMissingKeys(client, 'after all pods were killed')
      if (missing < KEY_COUNT / 2) throw new Error(`the cache was not emptied: ${missing} keys are missing`)
      note('log of the restore', await runJob(kube, 'restore', toRestore))
      note('keys checked after the restore', await requireKeys(client, 'after the restore'))
    })
  },
}
