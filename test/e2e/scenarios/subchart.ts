/** A parent chart has this one as its dependency, with the profile store. */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { run } from '../command.ts'
import { CHART, imageTag, inNamespace } from '../helm.ts'
import type { Scenario } from '../scenario.ts'

const NAMESPACE = 'jackdaw-e2e-subchart'

export const installedAsSubchart: Scenario = {
  name: 'the application of a parent chart logs in with a generated password, which an upgrade keeps',
  timeoutMs: 300_000,
  leftOut: ({ storageClass }) => (storageClass === null ? 'E2E_STORAGE_CLASS is not set' : null),
  async run({ settings }) {
    const parent = parentChart()
    const inside = (program: string, ...args: string[]): Promise<string> =>
      run(program, ['--namespace', NAMESPACE, ...args], { timeoutMs: 130_000 })
    const values = [
      ...imageTag(settings.image),
      `persistence.storageClass=${settings.storageClass}`,
      'persistence.size=2Gi',
      'enabled=true',
    ].map((value) => `--set=redis.${value}`)
    const deploy = (...more: string[]): Promise<string> =>
      inside('helm', 'upgrade', '--install', 'shop', parent, ...values, ...more, '--wait', '--timeout=120s')
    const application = (...args: string[]): Promise<string> =>
      inside('kubectl', 'exec', 'application', '--', 'jackdaw', ...args)
    const password = (): Promise<string> =>
      inside('kubectl', 'get', 'secret', 'shop-redis-auth', '--output=jsonpath={.data.password}')
    try {
      await inNamespace(settings, NAMESPACE, async () => {
        await deploy('--set=global.domain=example.com')
        await application('set', 'session', 'kept')
        const refusal = await application('get', 'session', '--password-file=/etc/hostname').catch(String)
        if (!refusal.includes('WRONGPASS')) throw new Error(`a wrong password got ${refusal}`)
        await inside('helm', 'test', 'shop')
        const before = await password()
        await deploy('--set=redis.service.annotations.upgraded=yes')
        if ((await password()) !== before) throw new Error('the upgrade has changed the password')
        const read = await application('get', 'session')
        if (read.trim() !== 'kept') throw new Error(`the application has read ${read}`)
        const published = await inside('kubectl', 'get', 'ingresses', '--output=name')
        if (published.trim() !== '') throw new Error(`the chart has created ${published}`)
      })
    } finally {
      rmSync(parent, { recursive: true })
    }
  },
}

/** Returns a temporary folder with the parent chart, its dependency and its values. */
function parentChart(): string {
  const folder = mkdtempSync(`${tmpdir()}/jackdaw-parent-`)
  cpSync(new URL('../parent-chart', import.meta.url), folder, { recursive: true })
  cpSync(CHART, `${folder}/charts/jackdaw`, { recursive: true })
  const values = readFileSync(`${CHART}/ci/store-values.yaml`, 'utf8')
  writeFileSync(`${folder}/values.yaml`, `redis:\n${values.replace(/^(?=.)/gm, '  ')}`)
  return folder
}
