/** A store under BullMQ goes through drains, a backup, and both ways into another namespace. */
import { copyFile, mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { build } from 'esbuild'
import { run } from '../command.ts'
import { inNamespace, Release } from '../helm.ts'
import type { Kube } from '../kube.ts'
import type { Scenario } from '../scenario.ts'
import { podNodes, schedulableNodes } from './nodes.ts'
import { runJob, toRestore, volumeValues, withoutVolumes } from './volumes.ts'

const SOURCE = 'jackdaw-e2e-queue'
const TARGET = 'jackdaw-e2e-restored'
const NAME = 'jackdaw-queue'
const TIMEOUT_MS = 900_000
const WAITING = { timeoutMs: 130_000 }

export const queueRestored: Scenario = {
  name: 'a store under BullMQ loses no job in drains, in a backup, or in a move to another namespace',
  timeoutMs: TIMEOUT_MS,
  long: true,
  leftOut: withoutVolumes,
  async run({ settings, note, leftOut }) {
    if ((await schedulableNodes()).length < 3) return leftOut('the store under BullMQ', 'it needs three workers')
    const { image } = settings
    const store = ['profile=store', 'ingress.enabled=false', ...volumeValues('persistence', settings)]
    const spread = [...store, 'topologySpread.whenUnsatisfiable=DoNotSchedule']
    // A drain selects pods in all namespaces, so the release has a name of its own.
    const source = new Release(settings, SOURCE, NAME)
    const { kube } = source
    const cli = (...words: string[]): Promise<string> => kube.kubectl(['exec', `${NAME}-0`, '--', 'jackdaw', ...words])
    await inNamespace(settings, SOURCE, async () => {
      await source.install(image, [...spread, ...volumeValues('backup', settings)])
      const application = await startApplication(kube, image)
      const requireJobs = async (host: string, least: number, where: string): Promise<void> => {
        const jobs = await application('count', host)
        note(`jobs ${where}`, `${jobs}, of ${least} that were acknowledged before`)
        if (!(least > 0 && jobs >= least)) throw new Error(`there are ${jobs} of ${least} jobs ${where}`)
      }
      const operate = async (): Promise<number> => {
        for (const node of await podNodes(kube)) await drain(kube, node)
        const jobs = Number(await cli('get', 'added'))
        note('log of the backup under BullMQ', await runJob(kube, 'backup', (job) => job))
        await cli('set', 'stop', 'now')
        return jobs
      }
      const [added, beforeBackup] = await Promise.all([application('work', NAME), operate()])
      await requireJobs(NAME, added, 'after the drains')
      await inNamespace(settings, TARGET, async () => {
        await new Release(settings, TARGET, 'jackdaw-copy').install(image, [...store, 'replicaCount=1'])
        await runJob(kube, 'restore', (job) => toRestore(job).replace(`${NAME}.${SOURCE}`, `jackdaw-copy.${TARGET}`))
        await requireJobs(`jackdaw-copy.${TARGET}`, beforeBackup, 'in the restored backup')
        const target = new Release(settings, TARGET, NAME)
        const pods = await kube.pods()
        await source.uninstall()
        for (const pod of pods) await moveClaim(`data-${pod}`, kube, target.kube)
        await target.install(image, [...spread, `clusterId=${SOURCE}.${NAME}`])
        await requireJobs(`${NAME}.${TARGET}`, added, 'on the moved volumes')
      })
    })
  },
}

/** With three workers, the evicted pod stays pending until its node is uncordoned. */
async function drain(kube: Kube, node: string): Promise<void> {
  try {
    await run('kubectl', ['drain', node, '--pod-selector', kube.selector], WAITING)
  } finally {
    await run('kubectl', ['uncordon', node])
  }
  await kube.settled(120)
  const nodes = await podNodes(kube)
  if (new Set(nodes).size !== 3) throw new Error(`after the drain of ${node}, the pods are on ${nodes.join(', ')}`)
}

/** Starts a pod, and returns a function that runs `clients/queue.mjs` in it. */
async function startApplication(kube: Kube, image: string): Promise<(task: string, host: string) => Promise<number>> {
  const securityContext = {
    runAsNonRoot: true,
    allowPrivilegeEscalation: false,
    capabilities: { drop: ['ALL'] },
    seccompProfile: { type: 'RuntimeDefault' },
  }
  await create(kube, 'Pod', 'application', {
    terminationGracePeriodSeconds: 0,
    containers: [{ name: 'node', image, command: ['sleep', 'infinity'], securityContext }],
  })
  const options = { input: await bundle(), timeoutMs: TIMEOUT_MS }
  await kube.kubectl(['wait', '--for=condition=Ready', 'pod/application', '--timeout=120s'], WAITING)
  return async (task, host) =>
    Number(await kube.kubectl(['exec', '--stdin', 'application', '--', 'node', '-', task, host], options))
}

/** The libraries have the same versions as in the benchmarks. */
async function bundle(): Promise<string> {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'jackdaw-queue-'))
  const program = join(folder.path, 'queue.mjs')
  await copyFile(new URL('../clients/queue.mjs', import.meta.url), program)
  await copyFile(
    new URL('../../../bench/applications/package.json', import.meta.url),
    join(folder.path, 'package.json'),
  )
  await run('npm', ['install', '--ignore-scripts', '--no-audit'], { cwd: folder.path, ...WAITING })
  const { outputFiles } = await build({ entryPoints: [program], bundle: true, platform: 'node', write: false })
  return outputFiles.map(({ text }) => text).join('')
}

/** Binds the volume of a claim to a new claim in another namespace, in place of a snapshot. */
async function moveClaim(name: string, from: Kube, to: Kube): Promise<void> {
  const { spec } = JSON.parse(await from.kubectl(['get', 'pvc', name, '--output=json']))
  const patch = JSON.stringify({ spec: { claimRef: { namespace: to.namespace, uid: null, resourceVersion: null } } })
  await to.kubectl(['patch', 'pv', spec.volumeName, '--type=merge', '--patch', patch])
  await create(to, 'PersistentVolumeClaim', name, spec)
}

async function create(kube: Kube, kind: string, name: string, spec: object): Promise<void> {
  const input = JSON.stringify({ apiVersion: 'v1', kind, metadata: { name }, spec })
  await kube.kubectl(['create', '--filename', '-'], { input })
}
