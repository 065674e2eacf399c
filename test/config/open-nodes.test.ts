/** Where a pod of `deploy.yaml` serves without a password. */
import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readOptions } from '../../src/config/options.ts'

const test = suite('open nodes')

const MACHINE = { hostname: 'jackdaw-0', addresses: [], memoryLimitBytes: null, cpuLimit: null, openFilesLimit: null }
const MANIFEST = readFileSync(new URL('../../deploy.yaml', import.meta.url), 'utf8')
const ofManifest = (name: string) => ({
  [name]: new RegExp(`name: ${name}\\s+value: "?([^"\\s]+)`).exec(MANIFEST)?.[1],
})

function modeOn(node: string, env = {}): string {
  const pod = { ...ofManifest('JACKDAW_OPEN_NODES'), ...ofManifest('JACKDAW_PROTECTED_MODE') }
  const place = { JACKDAW_KUBERNETES_NODE: node, JACKDAW_KUBERNETES_NAMESPACE: 'shop' }
  return readOptions([], { ...pod, ...place, ...env }, MACHINE).protectedMode
}

test('a pod serves everybody on the nodes of k3d, minikube and kind', () => {
  const k3d = ['k3d-jackdaw-agent-0', 'k3d-k3s-default-server-0', 'k3d-added-0']
  for (const node of [...k3d, 'minikube', 'minikube-m02', 'kind-control-plane', 'kind-worker2'])
    assert.is(modeOn(node), 'off', node)
})

test('so it does on Docker Desktop, Podman Desktop, Rancher Desktop, OrbStack and Colima', () => {
  const docker = ['docker-desktop', 'desktop-control-plane', 'desktop-worker2']
  for (const node of [...docker, 'kind-cluster-control-plane', 'lima-rancher-desktop', 'orbstack', 'colima'])
    assert.is(modeOn(node), 'off', node)
})

test('on other nodes, it refuses to start and names the command that allows it', () => {
  const command = /kubectl create configmap jackdaw-open --from-literal=open=true --namespace shop/
  for (const node of [
    'ip-10-0-1-7.ec2.internal',
    'gke-k3d-pool-1',
    'minikubes',
    'shop-control-plane',
    'kind-of-prod',
    'desktop-7',
    'colima-prod-1',
    '',
  ])
    assert.throws(() => modeOn(node), command, node)
  assert.throws(() => modeOn('node1', { JACKDAW_OPEN_ANYWHERE: 'false' }), command)
  assert.is(modeOn('node1', { JACKDAW_OPEN_ANYWHERE: 'true' }), 'off')
})

test('a pod with a login starts on any node', () => {
  for (const name of ['JACKDAW_PASSWORD', 'JACKDAW_PASSWORD_FILE', 'JACKDAW_ACL_FILE'])
    assert.is(modeOn('node1', { [name]: 'x' }), 'on')
})

test.run()
