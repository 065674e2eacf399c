/**
 * Validates the rendered chart with the API server, and installs the example values of the chart.
 */
import { globSync } from 'node:fs'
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
          const judge = ['apply', '--dry-run=server', '--validate=strict', '--namespace', NAMESPACE, '--filename', '-']
          const accepted = await run('kubectl', judge, { input: rendered })
          note(`objects of ${name} that the API server accepts`, accepted.trim().split('\n').length)
        }
      })
    } finally {
      for (const path of defined) await run('kubectl', ['delete', '--filename', path])
    }
  },
}

export const installedWithFiles: Scenario = {
  name: "the chart's values for development, a cache and production install and pass helm test",
  timeoutMs: 500_000,
  long: true,
  async run({ settings, note }) {
    for (const file of VALUES.filter((path) => /(development|cache|production)-values/.test(path))) {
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
