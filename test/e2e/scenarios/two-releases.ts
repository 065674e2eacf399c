/**
 * Two releases in one namespace, which differ only in the name of the release, never form one
 * cluster.
 */
import { converged } from '../convergence.ts'
import { inNamespace, Release } from '../helm.ts'
import type { Scenario } from '../scenario.ts'

const NAMESPACE = 'jackdaw-e2e-two'
const KEYS = Array.from({ length: 50 }, (_, i) => `shared-name-${i}`)

export const twoReleases: Scenario = {
  name: 'two releases in one namespace stay separate',
  timeoutMs: 300_000,
  long: true,
  async run({ settings, note }) {
    await inNamespace(settings, NAMESPACE, async () => {
      const releases = ['jackdaw', 'other'].map((name) => new Release(settings, NAMESPACE, name))
      for (const release of releases) await release.install(settings.image, [])
      for (const release of releases) {
        await release.reachable()
        await converged(release.kube, 3, 30_000)
        for (const key of KEYS) await release.client.set({ [key]: release.host })
      }
      // A rolling update changes all addresses, so a pod may get an earlier address of the other
      // release.
      await Promise.all(
        releases.map(({ kube: { name }, kube: own }) => own.kubectl(['rollout', 'restart', `statefulset/${name}`])),
      )
      for (const release of releases) {
        await release.kube.settled(120)
        await converged(release.kube, 3, 30_000)
        await requireOwn(release)
      }
      note(
        'keys with the same name checked in two releases after a rolling update of both',
        KEYS.length * releases.length,
      )
      for (const { client } of releases) client.close()
    })
  },
}

async function requireOwn({ kube, host }: Release): Promise<void> {
  const answers = (await kube.answers(KEYS)).flat()
  const wrong = answers.filter((value) => value !== JSON.stringify(host))
  if (wrong.length > 0)
    throw new Error(`${wrong.length} of ${answers.length} responses for ${host} are wrong, such as ${wrong[0]}`)
}
