import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { envOf, OPTION_NAMES, OPTION_TABLE } from '../../src/config/option-table.ts'
import { readOptions } from '../../src/config/options.ts'

const test = suite('deploy.yaml')

const manifest = readFileSync(new URL('../../deploy.yaml', import.meta.url), 'utf8')
const MACHINE = {
  hostname: 'jackdaw-0',
  addresses: ['10.0.0.1'],
  memoryLimitBytes: 512 * 2 ** 20,
  cpuLimit: null,
  openFilesLimit: null,
}
/** Fields that Kubernetes fills in, with their maximum length. */
const FIELDS: Readonly<Record<string, string>> = {
  'metadata.name': 'jackdaw-0',
  'metadata.namespace': 'n'.repeat(63),
  "metadata.labels['app.kubernetes.io/instance']": 'jackdaw',
  'metadata.uid': '6a1e0f4e-3c0f-4f5e-9f0a-0d8f5ad2b7c1',
  'spec.nodeName': 'k3d-jackdaw-agent-0',
  'status.podIP': '10.0.0.1',
}

/** Returns the environment variables of the container. */
function variables(): Map<string, string> {
  const found = new Map<string, string>()
  const pattern = /- name: (\w+)\n +(?:value: (.+)|valueFrom:\n +fieldRef:\n +fieldPath: (.+))/g
  for (const [, name = '', value, field = ''] of manifest.matchAll(pattern)) {
    const plain = value?.replace(/^"(.*)"$/, '$1') ?? FIELDS[field] ?? ''
    found.set(
      name,
      plain.replace(/\$\((\w+)\)/g, (_, other: string) => found.get(other) ?? ''),
    )
  }
  return found
}

test('every variable is an option', () => {
  const known = new Set(OPTION_NAMES.map(envOf))
  const names = [...variables().keys()].filter((name) => name.startsWith('JACKDAW_'))
  assert.ok(names.length > 0)
  assert.equal(
    names.filter((name) => !known.has(name)),
    [],
  )
})

test('the options are valid, even in the longest namespace', () => {
  const options = readOptions([], Object.fromEntries(variables()), MACHINE)
  assert.is(options.name, 'jackdaw-0')
  assert.is(options.discovery, 'kubernetes')
  assert.is(options.clusterId, `${'n'.repeat(63)}.jackdaw`)
})

test('ports and stop times match the option table', () => {
  const options = readOptions([], Object.fromEntries(variables()), MACHINE)
  const defaults = readOptions([], { ...Object.fromEntries(variables()), JACKDAW_DRAIN_MS: '' }, MACHINE)
  assert.is(options.drainMs, defaults.drainMs)
  assert.is(options.stopTimeoutMs, OPTION_TABLE.stopTimeoutMs.fallback)
  const ports = [...manifest.matchAll(/containerPort: (\d+)/g)].map(([, port]) => Number(port))
  const { httpPort, respPort, clusterPort, textPort, grpcPort, gossipPort, peerPort, adminPort } = options
  assert.equal(ports, [
    httpPort,
    respPort,
    clusterPort,
    textPort,
    grpcPort,
    gossipPort,
    gossipPort,
    peerPort,
    adminPort,
  ])
})

test('the manifest has no pod of helm test', () => {
  assert.not.match(manifest, 'helm.sh/hook')
})

test('the grace period is the sum of preStop, the stop timeout, five seconds and the wait for other pods', () => {
  const number = (pattern: RegExp) => Number(pattern.exec(manifest.slice(manifest.indexOf('kind: StatefulSet')))?.[1])
  const pause = number(/sleep:\n +seconds: (\d+)/)
  const stop = number(/JACKDAW_STOP_TIMEOUT_MS\n +value: "(\d+)"/) / 1000
  assert.is(number(/terminationGracePeriodSeconds: (\d+)/), pause + stop + 5 + 120)
})

test('the probes and the pause between the pods of an update have their documented times', () => {
  const numbers = (probe: string): string[] | null | undefined =>
    new RegExp(`${probe}Probe:\\n(?: {12}.*\\n)+`).exec(manifest)?.[0].match(/\d+/g)
  // The failure threshold, the period and the timeout.
  assert.equal(
    ['startup', 'liveness', 'readiness'].map((probe) => numbers(probe)?.join()),
    ['60,1,1', '9,10,10', '2,2,1'],
  )
  assert.match(manifest, 'minReadySeconds: 5\n')
})

test.run()
