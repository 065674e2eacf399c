/**
 * `npm run test:e2e`: tests a release on a real Kubernetes cluster through its ingress. It needs
 * KUBECONFIG, the image on the nodes, and kubectl, helm and fortio. settings.ts has the options.
 *
 * The scenarios run in order on one installation, in a separate namespace that is deleted at the
 * end. If one of the first scenarios fails, on which the others depend, the test stops. Scenarios
 * that did not run are listed at the end. The last line is `N passed, N failed`.
 */
import { run, runWords } from './command.ts'
import { IngressClient } from './ingress-client.ts'
import { Kube, NAMESPACE } from './kube.ts'
import { Report } from './report.ts'
import type { Context, Scenario } from './scenario.ts'
import { apiAway } from './scenarios/api-away.ts'
import { autoscaled } from './scenarios/autoscaler.ts'
import { deadPodsRemoved } from './scenarios/dead-pods.ts'
import { allDeleted } from './scenarios/delete-all.ts'
import { podDeleted } from './scenarios/delete-pod.ts'
import { foundByDns } from './scenarios/dns.ts'
import { documentedCommands } from './scenarios/documentation.ts'
import { evictableDatabases } from './scenarios/evictable-databases.ts'
import { memoryFilled } from './scenarios/full-memory.ts'
import { rolledWhenFull } from './scenarios/full-roll.ts'
import { grpcServed } from './scenarios/grpc.ts'
import { guidesFollowed } from './scenarios/guides.ts'
import { applied, installedByHelm } from './scenarios/install.ts'
import { keysWritten } from './scenarios/keys.ts'
import { podDeletedByForce, podKilled, rolledAfterKill } from './scenarios/kill-pod.ts'
import { installedWithFiles, judged } from './scenarios/manifests.ts'
import { keysRotated } from './scenarios/member-keys.ts'
import { newPodNoticed } from './scenarios/min-ready.ts'
import { shrunkOntoNewVolume } from './scenarios/new-volume.ts'
import { nodeCut } from './scenarios/node-cut.ts'
import { drained, nodeCrashed } from './scenarios/nodes.ts'
import { passwordChanged, scaledByHelm, secretsGenerated, storeOnOneNode } from './scenarios/operations.ts'
import { updatesOverlap } from './scenarios/overlapping-updates.ts'
import { overlaid } from './scenarios/overlays.ts'
import { overloaded } from './scenarios/overload.ts'
import { upgradedFromPrevious } from './scenarios/previous-release.ts'
import { primaryService } from './scenarios/primary-service.ts'
import { rolledAsStore, rolledWithReplicaReads } from './scenarios/profiles.ts'
import { queueRestored } from './scenarios/queue.ts'
import {
  closedElsewhere,
  lockOutStopped,
  manifestUpdated,
  templateClosed,
  templateUpdated,
} from './scenarios/rendered.ts'
import { resized } from './scenarios/resize.ts'
import { rolledOnManyKeys, rolledOnTheList, rolledUnderWrites } from './scenarios/roll.ts'
import { scaled } from './scenarios/scale.ts'
import { scaledToZero } from './scenarios/scale-to-zero.ts'
import { rolledUnderSearches } from './scenarios/searches.ts'
import { secured } from './scenarios/security.ts'
import { installedAsSubchart } from './scenarios/subchart.ts'
import { twoReleases } from './scenarios/two-releases.ts'
import { badImage, upgradedValues, upgradedVersion } from './scenarios/upgrade.ts'
import { rolledUnderUpstashClients } from './scenarios/upstash.ts'
import { allKilledWithVolumes, backupRestored, volumesAdded } from './scenarios/volumes.ts'
import { readSettings, type Settings } from './settings.ts'

const SCENARIOS: readonly Scenario[] = [
  documentedCommands,
  applied,
  judged,
  installedByHelm,
  closedElsewhere,
  templateClosed,
  lockOutStopped,
  secretsGenerated,
  installedAsSubchart,
  installedWithFiles,
  grpcServed,
  twoReleases,
  overlaid,
  foundByDns,
  upgradedValues,
  upgradedVersion,
  ...upgradedFromPrevious,
  manifestUpdated,
  templateUpdated,
  badImage,
  newPodNoticed,
  keysRotated,
  secured,
  guidesFollowed,
  passwordChanged,
  scaledByHelm,
  storeOnOneNode,
  memoryFilled,
  rolledWhenFull,
  updatesOverlap,
  overloaded,
  resized,
  rolledWithReplicaReads,
  rolledAsStore,
  ...rolledUnderSearches,
  rolledUnderUpstashClients,
  rolledOnTheList,
  keysWritten,
  rolledOnManyKeys,
  rolledUnderWrites,
  podDeleted,
  podDeletedByForce,
  podKilled,
  rolledAfterKill,
  scaled,
  drained,
  nodeCrashed,
  nodeCut,
  deadPodsRemoved,
  primaryService,
  apiAway,
  allDeleted,
  allKilledWithVolumes,
  scaledToZero,
  shrunkOntoNewVolume,
  volumesAdded,
  backupRestored,
  queueRestored,
  evictableDatabases,
  autoscaled,
]
const CONNECTIONS = 12
const READ_TIMEOUT_MS = 10_000

async function main(settings: Settings): Promise<void> {
  const kube = new Kube(settings.image)
  const report = new Report()
  let passed = 0
  let failed = 0
  try {
    const unknown = settings.only.find((part) => !SCENARIOS.some(({ name }) => name.includes(part)))
    if (unknown !== undefined) throw new Error(`E2E_ONLY: no scenario has "${unknown}" in its name`)
    await requireTools(settings)
    const chosen = SCENARIOS.filter(
      ({ name, foundation }) => foundation || settings.only.some((part) => name.includes(part)),
    )
    if (chosen.length < SCENARIOS.length)
      report.leftOut(`${SCENARIOS.length - chosen.length} other scenarios`, 'not selected by E2E_ONLY')
    let groundless: string | null = null
    for (const scenario of chosen) {
      const reason = groundless ?? whyLeftOut(scenario, settings)
      if (reason !== null) {
        report.leftOut(scenario.name, reason)
        continue
      }
      const succeeded = await attempt(scenario, settings, kube, report)
      if (succeeded) passed++
      else failed++
      // A run of hours that is interrupted keeps its results.
      if (settings.reportPath !== null) report.write(settings.reportPath)
      if (!succeeded && scenario.foundation) groundless = `it stands on "${scenario.name}", which failed`
    }
    await kube.dropNamespace(NAMESPACE)
  } catch (error) {
    console.log(`FAIL  the test itself\n${(error as Error).stack}`)
    failed++
  }
  report.print()
  if (settings.reportPath !== null) report.write(settings.reportPath)
  console.log(`${passed} passed, ${failed} failed`)
  // Scenarios that reached their time limit may still have running processes.
  process.exit(failed === 0 ? 0 : 1)
}

function whyLeftOut({ long = false, leftOut }: Scenario, settings: Settings): string | null {
  if (long && !settings.full) return 'it takes long: `npm run test:e2e:full` has it'
  return leftOut?.(settings) ?? null
}

async function requireTools(settings: Settings): Promise<void> {
  await run('kubectl', ['version'])
  await run('helm', ['version'])
  await runWords(`${settings.loadPrefix} fortio`, ['version'])
}

async function attempt(scenario: Scenario, settings: Settings, kube: Kube, report: Report): Promise<boolean> {
  console.log(`      ${scenario.name} ...`)
  const startedAt = performance.now()
  const client = new IngressClient(settings.ingressUrl, CONNECTIONS, READ_TIMEOUT_MS)
  const signal = AbortSignal.timeout(scenario.timeoutMs)
  const context: Context = {
    settings,
    kube,
    client,
    signal,
    note: (what, value) => report.note(what, value),
    loaded: (result) => report.loaded(result),
    leftOut: (what, reason) => report.leftOut(what, reason),
  }
  const tooLate = new Promise<never>((_, reject) => {
    signal.addEventListener('abort', () => reject(new Error(`not done after ${scenario.timeoutMs} ms`)))
  })
  const error = await Promise.race([scenario.run(context), tooLate]).then(
    () => null,
    (reason: unknown) => (reason instanceof Error ? reason : new Error(String(reason))),
  )
  client.close()
  const seconds = Math.round((performance.now() - startedAt) / 1000)
  report.scenario(scenario.name, seconds, error?.message ?? null)
  if (error === null) {
    console.log(`ok    ${scenario.name}  (${seconds} s)`)
    return true
  }
  console.log(`FAIL  ${scenario.name}  (${seconds} s)\n${error.stack}\n${await kube.diagnosis()}`)
  return false
}

await main(readSettings(process.env, process.argv.slice(2)))
