/** Routine operations with the commands of the guides, in the namespace that these name. */
import { fileURLToPath } from 'node:url'
import { sectionBlocks } from '../../support/shell-blocks.ts'
import { run } from '../command.ts'
import { imageTag, inNamespace, Release } from '../helm.ts'
import type { Kube } from '../kube.ts'
import type { Scenario } from '../scenario.ts'
import { requireNoAccessToSecrets, requireNoLeak } from './logins.ts'
import { volumeValues, withoutVolumes } from './volumes.ts'

const NAMESPACE = 'caches'
const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const BLOCK_TIMEOUT_MS = 240_000
const INSTALL = 'helm install jackdaw charts/jackdaw -n caches --wait'
const UPGRADE = 'helm upgrade jackdaw charts/jackdaw -n caches --reset-then-reuse-values'

function shell(commands: string): Promise<string> {
  return run('bash', ['-eo', 'pipefail', '-c', `exec 2>&1\n${commands}`], { cwd: ROOT, timeoutMs: BLOCK_TIMEOUT_MS })
}

function commandsOf(page: string, heading: string): string[] {
  return sectionBlocks(`docs/${page}.md`, heading).map(({ commands }) => commands)
}

export const secretsGenerated: Scenario = {
  name: 'Helm without hooks generates secrets that no output and no revision contains',
  timeoutMs: 240_000,
  async run({ settings, note }) {
    await inNamespace(settings, NAMESPACE, async () => {
      const { kube } = new Release(settings, NAMESPACE)
      const startedAt = performance.now()
      let output = await shell(`${INSTALL} --no-hooks --debug --set ${imageTag(settings.image)}`)
      note('seconds from helm install to three ready pods', ((performance.now() - startedAt) / 1000).toFixed(1))
      await requireNoAccessToSecrets(kube)
      const secrets = await kube.secretVersions()
      output += await shell(`${UPGRADE} --debug --wait\nhelm rollback jackdaw -n caches --debug --wait`)
      if ((await kube.secretVersions()) !== secrets) throw new Error('Helm has changed a secret')
      await requireNoLeak(kube, output)
      await shell(`${UPGRADE} --set auth.password=chosen`)
      if ((await kube.secret('jackdaw-auth', 'password')) !== 'chosen') throw new Error('auth.password has no effect')
    })
  },
}

export const passwordChanged: Scenario = {
  name: 'a change of the password stops no application, although it restarts at every step',
  timeoutMs: 900_000,
  long: true,
  async run({ settings, note }) {
    await inNamespace(settings, NAMESPACE, async () => {
      const { kube } = new Release(settings, NAMESPACE)
      await shell(`${INSTALL} --set ${imageTag(settings.image)}
        sed 's|jackdaw:dev|${settings.image}|' examples/application.yaml | kubectl apply -n caches -f -
        kubectl rollout status -n caches deployment/application`)
      const old = await kube.secret('jackdaw-auth', 'password')
      const [add = '', swap = '', remove = ''] = commandsOf('guides/users', 'Change a password')
      // An application exits at its first failed request. So old pods must not have restarted.
      const restart = `sleep 5
        kubectl get pods -n caches -l app=application -o jsonpath='restarts: {..restartCount}{"\\n"}'
        kubectl rollout restart -n caches deployment/application
        kubectl rollout status -n caches deployment/application
        sleep 5`
      const steps = [add.replace('sleep', `${restart}\nsleep`), restart, swap, restart, 'sleep 130', restart, remove]
      const said = await run('bash', ['-e', '-c', steps.join('\n')], { timeoutMs: 600_000 })
      for (const pod of await kube.pods())
        if ((await kube.kubectl(['logs', pod])).includes('login failed'))
          throw new Error(`a login has failed at ${pod}`)
      await shell(`until ${refusedEverywhere(old)}; do sleep 5; done`)
      const restarts = `${said}${await shell(restart)}`.match(/^restarts:.*/gm) ?? []
      if (restarts.length !== 5 || restarts.some((line) => !/^restarts:( 0)+$/.test(line)))
        throw new Error(`an application has failed: ${restarts.join(', ')}`)
      const visits = Number(await kube.kubectl(['exec', 'jackdaw-0', '--', 'jackdaw', 'get', 'visits']))
      if (!(visits > 1000)) throw new Error(`the application has made ${visits} requests`)
      note('logins and writes of an application during a change of the password', visits)
    })
  },
}

/** Returns a command that succeeds if all three pods refuse the password. */
function refusedEverywhere(password: string): string {
  const ping = (pod: number): string =>
    `{ kubectl exec -n caches jackdaw-${pod} -- env JACKDAW_PASSWORD=${password} jackdaw ping 2>&1 || true; } | grep WRONGPASS`
  return [0, 1, 2].map(ping).join(' && ')
}

export const scaledByHelm: Scenario = {
  name: 'Helm changes the number of pods again and again, also after kubectl has',
  timeoutMs: 600_000,
  long: true,
  async run({ settings }) {
    await inNamespace(settings, NAMESPACE, async () => {
      const { kube } = new Release(settings, NAMESPACE)
      const [guide = ''] = commandsOf('guides/scale', 'Scale manually')
      const scale = async (pods: number, flag: string = ''): Promise<void> => {
        await shell(guide.replace('replicaCount=5', `replicaCount=${pods} ${flag}`))
        const replicas = await kube.kubectl(['get', 'statefulset', 'jackdaw', '--output=jsonpath={.spec.replicas}'])
        if (Number(replicas) !== pods) throw new Error(`there are ${replicas} replicas instead of ${pods}`)
      }
      await shell(`${INSTALL} --set ${imageTag(settings.image)}`)
      for (const pods of [4, 3]) await scale(pods)
      await kube.kubectl(['scale', 'statefulset/jackdaw', '--replicas=4'])
      await scale(3, (await shell('helm version --short')).startsWith('v3') ? '' : '--force-conflicts')
      for (const pods of [4, 3]) await scale(pods)
    })
  },
}

export const storeOnOneNode: Scenario = {
  name: 'a store on one node gets a warning that fails no check, and its uninstall leaves what the guide removes',
  timeoutMs: 400_000,
  long: true,
  leftOut: withoutVolumes,
  async run({ settings }) {
    await inNamespace(settings, NAMESPACE, async () => {
      const { kube } = new Release(settings, NAMESPACE)
      const node = await kube.kubectl(['get', 'nodes', '--output=jsonpath={.items[0].metadata.name}'])
      const values = [...imageTag(settings.image), ...volumeValues('persistence', settings), 'profile=store']
      await shell(`${INSTALL} --set ${values} --set-json 'nodeSelector={"kubernetes.io/hostname":"${node}"}'`)
      for (const check of ['kubectl exec -n caches jackdaw-0 -- jackdaw cluster', 'helm test jackdaw -n caches']) {
        const said = await shell(check)
        if (!said.includes(`WARNING: The loss of node ${node} would`)) throw new Error(`${check} prints:\n${said}`)
      }
      await kube.allowOpenCache()
      await shell('helm uninstall jackdaw -n caches --wait')
      if (!/jackdaw-auth.*data-jackdaw-2/s.test(await leftOf(kube))) throw new Error('the uninstall has deleted data')
      await shell(commandsOf('start/kubernetes', 'Uninstall').join(''))
      const left = await leftOf(kube)
      if (left.includes('jackdaw')) throw new Error(`the guide has left ${left}`)
    })
  },
}

function leftOf(kube: Kube): Promise<string> {
  return kube.kubectl(['get', 'all,secrets,pvc,configmaps,serviceaccounts,roles,rolebindings', '--output=name'])
}
