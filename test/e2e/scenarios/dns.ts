/** Discovery by DNS: a release without access to the API server can be updated and scaled. */
import { whileChecking } from '../checking-client.ts'
import { withRelease } from '../helm.ts'
import { requireKeys, writeKeys } from '../key-set.ts'
import type { Kube } from '../kube.ts'
import type { Scenario } from '../scenario.ts'
import { sideReads } from '../targets.ts'
import { underLoad } from '../under-load.ts'
import { scaleTo } from './scale.ts'

const ROLL_SECONDS = 180

export const foundByDns: Scenario = {
  name: 'pods with discovery by DNS, without permissions for the API server, can be updated and scaled without a failed request or a lost key',
  timeoutMs: 400_000,
  long: true,
  async run(context) {
    const { settings, note } = context
    await withRelease(context, 'jackdaw-e2e-dns', { values: ['discovery=dns'] }, async ({ kube, client, host }) => {
      await requireNoRights(kube)
      await writeKeys(client)
      const checked = await whileChecking(settings.ingressUrl, { maxKeys: 2_000, listed: null, host }, () =>
        underLoad(context, sideReads('GET, found by DNS', host), async () => {
          await kube.roll(ROLL_SECONDS)
          note(
            'keys checked after the rolling update with discovery by DNS',
            await requireKeys(client, 'after the rolling update with discovery by DNS'),
          )
          await scaleTo(kube, 4)
          await scaleTo(kube, 3)
        }),
      )
      note('checked with discovery by DNS', `${checked.writes} writes and ${checked.reads} reads`)
      note('keys checked after the scaling', await requireKeys(client, 'after the scaling with discovery by DNS'))
    })
  },
}

async function requireNoRights(kube: Kube): Promise<void> {
  // Only the Deployment that generates the secrets has a Role.
  const others = ['--field-selector', 'metadata.name!=jackdaw-secrets']
  const granted = await kube.kubectl(['get', 'roles,rolebindings', ...others, '--output', 'name'])
  const mounted = await kube.kubectl([
    'get',
    'pods',
    '--selector',
    kube.selector,
    '--output',
    'jsonpath={.items[*].spec.automountServiceAccountToken}',
  ])
  if (granted.trim() !== '' || mounted !== 'false false false')
    throw new Error(`the pods have permissions: ${granted} ${mounted}`)
}
