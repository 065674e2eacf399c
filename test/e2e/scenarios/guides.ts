/**
 * Runs the commands of the guides against `production.yaml`, with users and TLS. The certificate is
 * the plainest that the guide allows: it has only the name of the Service, and no `ca.crt`.
 */
import { mkdtempDisposableSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { TestCa } from '../../support/certificates.ts'
import { sectionBlocks, shellBlocks } from '../../support/shell-blocks.ts'
import { run } from '../command.ts'
import { imageTag, inNamespace, Release } from '../helm.ts'
import type { Scenario } from '../scenario.ts'
import { volumeValues, withoutVolumes } from './volumes.ts'

const NAMESPACE = 'caches'
const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const PASSWORD = 'a-long-random-password'
const BLOCK_TIMEOUT_MS = 240_000
/** A dump of Redis with the string `migrated`, whose value is `1`, and without a checksum. */
const DUMP = Buffer.from('REDIS0009\xfe\x00\x00\x08migrated\x011\xff\0\0\0\0\0\0\0\0', 'latin1')

export const guidesFollowed: Scenario = {
  name: 'the commands of the guides work with production.yaml',
  timeoutMs: 900_000,
  long: true,
  leftOut: withoutVolumes,
  async run({ settings, leftOut }) {
    const nodes = (await run('kubectl', ['get', 'nodes', '--output=name'])).trim().split('\n')
    if (nodes.length < 3) return leftOut('the guides', 'production.yaml needs three workers')
    using folder = mkdtempDisposableSync(join(tmpdir(), 'jackdaw-guides-'))
    const shell = (commands: string): Promise<string> =>
      run('bash', ['-eo', 'pipefail', '-c', commands], { cwd: folder.path, timeoutMs: BLOCK_TIMEOUT_MS })
    const follow = async (page: string, heading: string, index: number = 0): Promise<string> =>
      shell(sectionBlocks(`docs/guides/${page}.md`, heading)[index]?.commands ?? 'false')
    const inPod = (words: string): Promise<string> => shell(`kubectl exec -n caches jackdaw-0 -- jackdaw ${words}`)
    const requireValue = async (key: string): Promise<void> => {
      const value = await inPod(`get ${key}`)
      if (value !== '1\n') throw new Error(`${key} has the value ${value}`)
    }
    const users = /```\n(user default.*?)```/s.exec(readFileSync(`${ROOT}docs/guides/users.md`, 'utf8'))?.[1] ?? ''
    writeFileSync(join(folder.path, 'users.acl'), users)
    writeFileSync(join(folder.path, 'dump.rdb'), DUMP)
    symlinkSync(`${ROOT}charts`, join(folder.path, 'charts'))

    await inNamespace(settings, NAMESPACE, async () => {
      const release = new Release(settings, NAMESPACE)
      const { cert, key } = new TestCa().issue('jackdaw.caches.svc')
      await shell(`kubectl create secret generic jackdaw-users -n caches --from-file=users.acl
        kubectl create secret generic backup -n caches --from-literal=password=${PASSWORD}
        kubectl create secret tls certificate -n caches --cert=${cert} --key=${key}`)
      // The cluster has neither cert-manager nor the Prometheus Operator.
      const values = [
        ...imageTag(settings.image),
        ...volumeValues('backup', settings),
        'backup.user=ops,backup.passwordSecret=backup,tls.certManager.enabled=false,tls.existingSecret=certificate',
        'metrics.serviceMonitor.enabled=false,metrics.prometheusRule.enabled=false,extraObjects=null',
      ]
      await shell(
        `helm install jackdaw charts/jackdaw -n caches -f ${ROOT}examples/helm/production.yaml --wait --set ${values}`,
      )
      await release.test()
      const used = await Promise.all((await release.kube.pods()).map((pod) => release.kube.nodeOf(pod)))
      if (new Set(used).size !== 3) throw new Error(`the pods run on ${used}`)

      for (const { commands } of shellBlocks('docs/operating/on-call.md', 'kubernetes')) await shell(commands)
      await inPod('top')
      await follow('users', 'On Kubernetes')

      await shell(
        (sectionBlocks('docs/guides/migrate-from-redis.md', 'Copy the entries')[0]?.commands ?? '').replace(
          /.*redis-cli.*/,
          '',
        ),
      )
      await requireValue('migrated')
      await shell(`echo ${PASSWORD} | kubectl exec -n caches -i jackdaw-0 -- jackdaw ping --user ops --password-file -`)

      await follow('data-on-disk', 'Backup and restore', 0)
      await inPod('delete migrated')
      await follow('data-on-disk', 'Backup and restore', 1)
      await requireValue('migrated')

      await shell(`kubectl create job -n caches backup-now --from=cronjob/jackdaw-backup
        kubectl wait -n caches --for=condition=Complete job/backup-now --timeout=120s`)
      await inPod('delete migrated')
      await follow('data-on-disk', 'Nightly backups')
      await requireValue('migrated')

      const keys = await release.kube.secret('jackdaw-members', 'keys')
      writeFileSync(join(folder.path, 'keys.txt'), `${keys}\n${Buffer.alloc(32, 'new').toString('base64')}\n`)
      await follow('tls', 'Rotate a key')
      await shell(`until ${sectionBlocks('docs/guides/tls.md', 'Rotate a key')[1]?.commands}do sleep 5; done`)

      await release.beginUpgrade(['image.tag=missing'])
      const missing = await shell(
        'until ! kubectl exec -n caches jackdaw-0 -- jackdaw cluster >report 2>&1; do sleep 2; done; cat report',
      )
      if (!/jackdaw-2 .*not running/.test(missing)) throw new Error(`the missing pod is not named:\n${missing}`)
      release.client.close()
    })
  },
}
