/** A rolling update under long lists. Each of them needs all slots, which move all the time. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Target } from '../fortio.ts'
import { withRelease } from '../helm.ts'
import type { Scenario } from '../scenario.ts'
import { underLoad } from '../under-load.ts'
import { HEAD_START_MS } from './roll.ts'

const NAMESPACE = 'jackdaw-e2e-searches'
const ROLL_SECONDS = 240
/** As JSON, the pairs fit into fortio's buffer of 128 KiB. */
const PAIRS = Object.fromEntries(Array.from({ length: 1000 }, (_, i) => [`listed-${i}`, 'v'.repeat(100)]))
const LISTS: Omit<Target, 'name'> = { parts: [{ path: '' }, { path: 'search?prefix=listed' }], callsPerSecond: 60 }

export const rolledUnderSearches: readonly Scenario[] = ['cache', 'read-heavy'].map((profile) => ({
  name: `a rolling update of ${profile} fails no search for 1,000 keys`,
  timeoutMs: 600_000,
  long: true,
  async run(context) {
    await withRelease(context, NAMESPACE, { values: [`profile=${profile}`] }, async ({ kube, client, host }) => {
      await client.set(PAIRS)
      const name = `GET / and /search, 1,000 keys, ${profile}`
      await underLoad(context, { ...LISTS, name, host }, async () => {
        await sleep(HEAD_START_MS)
        await kube.roll(ROLL_SECONDS)
      })
      const { body } = await client.get('search?prefix=listed')
      if (body.trim() !== JSON.stringify(Object.keys(PAIRS).sort()))
        throw new Error(`after the rolling update, the search returned ${body.slice(0, 300)}`)
    })
  },
}))
