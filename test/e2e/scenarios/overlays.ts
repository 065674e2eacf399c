/**
 * The overlay of the documentation, and a second one with a prefix in the same namespace. Each
 * becomes a cache of its own, and serves the console under the new name of its Service.
 */
import { copyFileSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { converged } from '../convergence.ts'
import { inNamespace } from '../helm.ts'
import { Kube } from '../kube.ts'
import type { Scenario } from '../scenario.ts'

const NAMESPACE = 'jackdaw-e2e-overlays'
const MANIFEST = new URL('../../../deploy.yaml', import.meta.url)
const PAGE = new URL('../../../docs/start/kubernetes.md', import.meta.url)
const RENAMINGS = [
  { name: 'jackdaw-prod', field: 'nameSuffix: -prod' },
  { name: 'test-jackdaw', field: 'namePrefix: test-' },
] as const

export const overlaid: Scenario = {
  name: 'two overlays of deploy.yaml in one namespace become two caches',
  timeoutMs: 300_000,
  long: true,
  async run({ settings }) {
    await inNamespace(settings, NAMESPACE, async () => {
      await new Kube(settings.image, NAMESPACE).allowOpenCache()
      const caches: Kube[] = []
      for (const { name, field } of RENAMINGS) {
        const kube = new Kube(settings.image, NAMESPACE, name)
        await applyOverlay(kube, field, settings.image)
        await kube.settled(120)
        await converged(kube, 3, 30_000)
        await kube.putKey(`${name}-0`, 'owner', name)
        caches.push(kube)
      }
      for (const kube of caches) {
        const values = (await kube.answers(['owner'])).flat()
        if (values.some((value) => value !== JSON.stringify(kube.name)))
          throw new Error(`the pods of ${kube.name} return ${values.join(', ')}`)
        await requireConsole(kube)
      }
    })
  },
}

/** Applies the overlay of the documentation, with `field` in place of its suffix. */
async function applyOverlay(kube: Kube, field: string, image: string): Promise<void> {
  const documented = /```yaml\n(resources:.*?)```/s.exec(readFileSync(PAGE, 'utf8'))?.[1]
  if (documented === undefined) throw new Error(`${PAGE} has no overlay`)
  const [repository, tag = 'latest'] = image.split(/:(?=[^/]*$)/)
  const overlay = documented
    .replace('namespace: caches', `namespace: ${NAMESPACE}`)
    .replace('nameSuffix: -prod', field)
    .replace('instance: jackdaw-prod', `instance: ${kube.name}`)
    .replace(/newName: .*, newTag: TAG/, `newName: "${repository}", newTag: "${tag}"`)
  // Without a host name, the Ingress would take the requests of the other scenarios.
  const host = `{ op: add, path: /spec/rules/0/host, value: ${kube.name}.${NAMESPACE}.example.com }`
  const patches = `patches: [{ target: { kind: Ingress }, patch: "- ${host}" }]\n`
  using folder = mkdtempDisposableSync(join(tmpdir(), 'jackdaw-overlay-'))
  copyFileSync(MANIFEST, join(folder.path, 'deploy.yaml'))
  writeFileSync(join(folder.path, 'kustomization.yaml'), overlay + patches)
  await kube.kubectl(['apply', '--kustomize', folder.path])
}

async function requireConsole(kube: Kube): Promise<void> {
  const url = `http://${kube.name}.${NAMESPACE}.svc:8080/console`
  const script = `fetch('${url}', { headers: { 'user-agent': 'Mozilla/5.0' } }).then(({ status }) => process.stdout.write(String(status)))`
  const status = await kube.evaluate(`${kube.name}-0`, script)
  if (status !== '200') throw new Error(`a browser gets ${status} from ${url}`)
}
