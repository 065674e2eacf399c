/**
 * How much useful work three members do when far more clients ask than they can serve. A server
 * that sheds load keeps its rate. One that works on requests which then time out falls towards 0.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { DEFAULT_STORE_MIB, Pods } from '../production/pods.ts'
import type { Section } from '../report.ts'
import type { Plan } from '../rounds.ts'
import { fill, pairsOf, setOf, Traffic } from './traffic.ts'

const KEYS = 100_000
/** For each member. */
const CALM_CONNECTIONS = 16
const CONNECTIONS = [300, 1000]
const RECOVERY_MS = 5000
const IMPORT = setOf(pairsOf(300))
const LOADS = {
  cache: {
    'searches for 1,000 keys': '/search?prefix=key:000000001',
    'searches by suffix': '/search?suffix=777',
    'imports of 300 pairs': IMPORT,
  },
  store: { 'imports of 300 pairs into a store': IMPORT },
}

export async function measureOverload({ quick }: Plan): Promise<Section> {
  const [calmSeconds, seconds] = quick ? [1, 2] : [6, 15]
  const rows: string[][] = []
  let lostKeys = 0
  for (const [profile, loads] of Object.entries(LOADS)) {
    await using pods = await Pods.start(3, DEFAULT_STORE_MIB, { isPersistent: profile === 'store' }, { profile })
    await fill(pods.at(0), KEYS)
    for (const [name, request] of Object.entries(loads)) {
      const traffic = new Traffic([request])
      await traffic.run(pods.all, CALM_CONNECTIONS, calmSeconds)
      const calm = (await traffic.run(pods.all, CALM_CONNECTIONS, calmSeconds)).requests / calmSeconds
      const row = [name, `${calm.toFixed(0)}/s`]
      for (const connections of CONNECTIONS) {
        const { successes, failures } = await traffic.attempt(pods.all, connections, seconds)
        row.push(`${(successes / seconds / calm).toFixed(2)} (${(failures / seconds).toFixed(0)}/s)`)
        await pause(RECOVERY_MS)
      }
      rows.push(row)
    }
    lostKeys += KEYS - (await pods.countKeys())
  }
  return {
    title: 'Overload',
    text:
      'Three members have 100,000 keys of 100 B, and all connections repeat one request. The rate of successful ' +
      `responses is divided by that with ${3 * CALM_CONNECTIONS} connections. In parentheses: refused and failed requests.`,
    head: ['', ...[CALM_CONNECTIONS, ...CONNECTIONS].map((each) => `${(3 * each).toLocaleString('en')} connections`)],
    rows,
    notes: [`Keys lost: ${lostKeys}.`],
  }
}
