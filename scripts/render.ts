/**
 * `npm run render`: writes deploy.yaml, the output of `helm template` with an Ingress, and copies
 * the profiles of the server to the chart.
 *
 * `--check` writes nothing. It fails if these files are outdated, if `helm lint` or `helm template`
 * fails for the chart or for one of the values files in charts/jackdaw/ci and examples/helm, or if
 * a unit test of the chart fails. A missing program is reported, and is a failure only if the
 * variable `CI` is set. Helm 3 and 4 produce the same output.
 */
import { spawnSync } from 'node:child_process'
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { PROFILES } from '../src/config/profiles.ts'

const root = fileURLToPath(new URL('..', import.meta.url))
const isCheck = process.argv[2] === '--check'

const VALUES = 'ingress.enabled=true,auth.enabled=false,auth.localOnly=true'
const HEADER = `# This cache has no password: anyone who reaches its Ingress or Service can read, write and flush it.
# So it serves only on known local clusters. Elsewhere, its pods end in CrashLoopBackOff: see
# JACKDAW_OPEN_NODES below. Publish the cluster's port only on 127.0.0.1, as in 127.0.0.1:8080:80.
# Use it to try Jackdaw, and the chart otherwise.
#
# Generated from charts/jackdaw by \`npm run render\`. Change the chart, not this file.
# To choose a namespace: \`kubectl apply -n NAMESPACE -f deploy.yaml\`.
# Needs Kubernetes 1.30 or later, because of preStop.sleep. For 1.27 to 1.29, use the output of
# \`helm template jackdaw charts/jackdaw -n NAMESPACE --set ${VALUES} --skip-tests --kube-version 1.29.0\`.
`
/** The earliest version of Kubernetes for deploy.yaml. What it renders suits later ones too. */
const KUBERNETES_VERSION = '1.30.0'
/** The versions that are checked begin with the earliest that Chart.yaml allows. */
const CHECKED_VERSIONS = ['1.27.0', KUBERNETES_VERSION, '1.36.0']

function render(): string | null {
  // `kubectl apply` would start the pods of `helm test`.
  const helm = spawnSync(
    'helm',
    ['template', 'jackdaw', 'charts/jackdaw', `--set=${VALUES}`, '--skip-tests', '--kube-version', KUBERNETES_VERSION],
    {
      cwd: root,
      encoding: 'utf8',
    },
  )
  if (helm.error !== undefined) return null
  if (helm.status !== 0) throw new Error(helm.stderr)
  // Without namespaces in the objects, `kubectl apply` chooses one.
  const objects = helm.stdout.replaceAll(/^ {2}namespace: .*\n/gm, '')
  // Helm 4 writes an empty line before each separator, Helm 3 does not.
  return HEADER + objects.replaceAll('\n\n---', '\n---').trimEnd().concat('\n')
}

/**
 * Lints and renders the chart with each values file, and runs its unit tests (charts/jackdaw/tests)
 * if helm-unittest is installed.
 */
function checkChart(): void {
  const installs = globSync(['charts/jackdaw/ci/*-values.yaml', 'examples/helm/*.yaml'], { cwd: root })
  const lints = installs.map((file) => ['helm', 'lint', '--strict', 'charts/jackdaw', '--values', file])
  const renders = installs.flatMap((file) =>
    CHECKED_VERSIONS.map((version) => [
      'helm',
      'template',
      'jackdaw',
      'charts/jackdaw',
      '--kube-version',
      version,
      '--values',
      file,
    ]),
  )
  for (const [command = '', ...args] of [...lints, ...renders, ['helm-unittest', '--strict', 'charts/jackdaw']]) {
    const result = spawnSync(command, args, { cwd: root, encoding: 'utf8' })
    if (result.error !== undefined) reportMissing(command, 'the tests of the chart')
    else if (result.status !== 0) throw new Error(result.stdout + result.stderr)
  }
}

function reportMissing(program: string, checks: string): void {
  console.error(`${program} is not on the PATH: ${checks} did not run`)
  if (process.env['CI']) process.exitCode = 1
}

function generate(path: string, content: string): void {
  if (!isCheck) writeFileSync(`${root}/${path}`, content)
  else if (content !== readFileSync(`${root}/${path}`, 'utf8')) {
    console.error(`${path} is outdated: npm run render`)
    process.exitCode = 1
  }
}

generate('charts/jackdaw/profiles.json', `${JSON.stringify(PROFILES, null, 2)}\n`)
const rendered = render()
if (rendered !== null) {
  generate('deploy.yaml', rendered)
  if (isCheck) checkChart()
} else if (isCheck) reportMissing('helm', 'the checks of the chart and deploy.yaml')
else throw new Error('helm is not on the PATH')
