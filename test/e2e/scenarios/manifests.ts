/**
 * Validates the rendered chart with the API server, and installs the example values of the chart.
 */
import { globSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename } from 'node:path'
import { run, runWords } from '../command.ts'
import { CHART, inNamespace, Release } from '../helm.ts'
import type { Scenario } from '../scenario.ts'

const NAMESPACE = 'jackdaw-e2e-manifests'
/** Kinds of the Gateway API and the Prometheus Operator, with their names in the API. */
const OPTIONAL_KINDS = {
  HTTPRoute: 'httproutes.',
  GRPCRoute: 'grpcroutes.',
  ServiceMonitor: 'servicemonitors.',
  PodMonitor: 'podmonitors.',
  PrometheusRule: 'prometheusrules.',
}
const VALUES = globSync(`${CHART}/ci/*-values.yaml`).sort()
const VALIDATE = ['apply', '--dry-run=server', '--validate=strict', '--namespace', NAMESPACE, '--filename', '-']
const RENDERINGS = [
  ...VALUES.map((file) => ({ name: basename(file), args: ['--values', file] })),
  // It excludes the ServiceMonitor of a values file.
  { name: 'a PodMonitor', args: ['--set', 'metrics.podMonitor.enabled=true'] },
]

export const judged: Scenario = {
  name: 'the API server accepts every field of the rendered chart',
  timeoutMs: 120_000,
  async run({ settings, note, leftOut }) {
    const lacking = await lackingKinds()
    const defined = lacking.length > 0 && settings.definitions !== null ? await defineKinds(settings.definitions) : []
    try {
      await inNamespace(settings, NAMESPACE, async () => {
        for (const { name, args } of RENDERINGS) {
          const rendered = await run('helm', ['template', 'jackdaw', CHART, '--namespace', NAMESPACE, ...args])
          const unknown = defined.length > 0 ? [] : lacking.filter((kind) => rendered.includes(`kind: ${kind}\n`))
          if (unknown.length > 0) {
            leftOut(
              `the chart with ${name}`,
              `E2E_DEFINITIONS is not set, and the cluster does not have ${unknown.join(', ')}`,
            )
            continue
          }
          const accepted = await run('kubectl', VALIDATE, { input: rendered })
          note(`objects of ${name} that the API server accepts`, accepted.trim().split('\n').length)
        }
        await judgeGeneratedNames()
      })
    } finally {
      for (const path of defined) await run('kubectl', ['delete', '--filename', path])
    }
  },
}

export const installedWithFiles: Scenario = {
  name: "the chart's values for development and with many features install and pass helm test",
  timeoutMs: 500_000,
  long: true,
  async run({ settings, note }) {
    for (const file of VALUES.filter((path) => /(development|many-features)-values/.test(path))) {
      await inNamespace(settings, NAMESPACE, async () => {
        const release = new Release(settings, NAMESPACE)
        const startedAt = performance.now()
        await release.installFile(settings.image, file)
        note(`seconds to install ${basename(file)}`, ((performance.now() - startedAt) / 1000).toFixed(1))
        await release.test()
        await release.uninstall()
        release.client.close()
      })
    }
  },
}

/** Renders the chart with a version as Flux sets it, and with the release names of previews. */
async function judgeGeneratedNames(): Promise<void> {
  const folder = mkdtempSync(`${tmpdir()}/jackdaw-chart-`)
  const version = `1.2.3-rc.1+${'0a1b2c3d4e'.repeat(6)}`
  try {
    await run('helm', ['package', CHART, '--version', version, '--app-version', version, '--destination', folder])
    for (const [release, values] of [
      ['review-feature-checkout-with-saved-cards-and-a-123456', 'backup.enabled=true,persistence.annotations.a=b'],
      ['12345', 'fullnameOverride=preview,service.type=NodePort,service.nodePort=30080,runtimeClassName=gvisor'],
    ] as const) {
      const args = [`${folder}/jackdaw-${version}.tgz`, '--namespace', NAMESPACE, `--set=profile=store,${values}`]
      await run('kubectl', VALIDATE, { input: await run('helm', ['template', release, ...args]) })
    }
  } finally {
    rmSync(folder, { recursive: true })
  }
}

async function lackingKinds(): Promise<readonly string[]> {
  const kinds = await run('kubectl', ['api-resources', '--output', 'name'])
  return Object.entries(OPTIONAL_KINDS).flatMap(([kind, resource]) => (kinds.includes(resource) ? [] : [kind]))
}

/** Creates the custom resource definitions, and returns their files. */
async function defineKinds(words: string): Promise<readonly string[]> {
  const paths = (await runWords(words, [], { timeoutMs: 60_000 })).trim().split('\n')
  for (const path of paths) await run('kubectl', ['apply', '--server-side', '--filename', path])
  for (const path of paths)
    await run('kubectl', ['wait', '--for=condition=Established', '--timeout=30s', '--filename', path])
  return paths
}
