/**
 * Measures the pauses of three members with a million keys in a database that is not sharded: the
 * longest turn of any event loop while the keys are loaded, compared, scanned and moved.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { UNSHARDED_SLOT } from '../../src/model/slot.ts'
import type { NetworkedMembers } from '../../test/support/networked-members.ts'
import type { RawClient } from '../../test/support/raw-resp.ts'
import { until } from '../../test/support/until.ts'
import type { Section } from '../report.ts'
import { temporaryFolder } from '../temporary-folder.ts'
import { milliseconds } from './figure.ts'
import { lineTo, withMembers } from './members.ts'
import type { LongTurn } from './turn-probe.ts'

const PROBE = new URL('turn-probe.ts', import.meta.url).href
const HOSTS = 3
const KEYS = 1_000_000
const KEYS_PER_MSET = 500
const VALUE = 'v'.repeat(50)
/** Longer than a comparison of all slots. */
const COMPARISON_MS = 25_000
/** The slots of a new cluster have reached their preferred owners by then. */
const SETTLE_MS = 8_000
const SCRIPT_INTERVAL_MS = 50
const ASK_AGAIN_MS = 1_000
const GIVE_UP_MS = 300_000

/** Takes about 3 minutes. `quick`: a tenth of the keys. */
export function measureUnsharded(quick: boolean): Promise<Section> {
  const keys = quick ? KEYS / 10 : KEYS
  const folders = Array.from({ length: HOSTS }, () => temporaryFolder('data'))
  const env = (host: number): string[] => [`NODE_OPTIONS=--import=${PROBE}`, `JACKDAW_DATA_DIR=${folders[host]}`]
  return withMembers({ hosts: HOSTS, flags: { 'unsharded-databases': 0 }, env }, async (members) => ({
    title: 'Pauses with a database that is not sharded',
    text:
      `Three members with data directories, and ${keys.toLocaleString('en')} keys with values of ${VALUE.length} B. ` +
      'From the stop on, a client runs 20 scripts a second. The pause is the CPU time of the longest turn of the ' +
      'event loop at any member whose ports are open.',
    head: ['', 'takes', 'longest pause'],
    rows: await measurePhases(members, keys),
    notes: [],
  }))
}

async function measurePhases(members: NetworkedMembers, keys: number): Promise<string[][]> {
  const rows: string[][] = []
  const phase = async (what: string, run: () => Promise<unknown>): Promise<void> => {
    console.error(`unsharded: ${what}`)
    const beganMs = Date.now()
    await run()
    const longestMs = longestTurnMs(members, beganMs)
    const longest = longestMs === 0 ? 'too short to be reported' : `${longestMs.toFixed(0)} ms`
    rows.push([what, milliseconds(Date.now() - beganMs), longest])
  }
  await pause(SETTLE_MS)
  const primary = await primaryOf(members, 0)
  const other = (primary + 1) % HOSTS
  const [direct, line] = [await lineTo(members, primary), await lineTo(members, other)]
  const withScripts = (isDone: () => Promise<boolean>): Promise<void> => runScripts(line, isDone)
  try {
    await phase(`first \`MSET\` of ${KEYS_PER_MSET} keys, before its code is compiled`, async () => {
      await load(direct, 0, KEYS_PER_MSET)
      await pause(ASK_AGAIN_MS)
    })
    await phase('load of the other keys in the same way', async () => {
      await load(direct, KEYS_PER_MSET, keys)
      await members.settled(GIVE_UP_MS)
    })
    await phase('comparison of copies', () => pause(COMPARISON_MS))
    await phase('`SCAN` through another member', () => scan(line, keys))
    await phase('planned stop of the primary', () => {
      members.signal(primary, 'SIGTERM')
      return withScripts(async () => !members.running.includes(primary))
    })
    await phase('its start from disk, and a full copy as a replica', async () => {
      await line.ask('SET', 'missed', VALUE)
      members.start(primary)
      let isSettled = false
      const settled = members.settled(GIVE_UP_MS).then(() => {
        isSettled = true
      })
      await Promise.all([settled, withScripts(async () => isSettled)])
    })
    const successor = await primaryOf(members, other)
    const survivor = await lineTo(members, primary)
    await phase('crash of the new primary, failover and a new replica', async () => {
      members.signal(successor, 'SIGKILL')
      await members.ended(successor)
      await runScripts(survivor, () => haveAllKeys(members, keys))
    }).finally(() => survivor.close())
  } finally {
    direct.close()
    line.close()
  }
  return rows
}

function longestTurnMs(members: NetworkedMembers, sinceMs: number): number {
  const turns = members.said('"long turn"').map((line) => JSON.parse(line) as LongTurn)
  return Math.max(0, ...turns.filter(({ beganMs }) => beganMs >= sinceMs).map(({ cpuMs }) => cpuMs))
}

/** The primary of slot 0, which has all keys, or -1. */
async function primaryOf(members: NetworkedMembers, through: number): Promise<number> {
  const { members: reported } = await members.report(through, true)
  const owner = reported.find(({ ranges }) => ranges?.[0]?.[0] === UNSHARDED_SLOT)
  return members.running.find((host) => members.name(host) === owner?.name) ?? -1
}

async function haveAllKeys(members: NetworkedMembers, keys: number): Promise<boolean> {
  for (const host of members.running) if ((await members.metric(host, 'jackdaw_entries')) < keys) return false
  return true
}

async function load(line: RawClient, first: number, end: number): Promise<void> {
  for (let from = first; from < end; from += KEYS_PER_MSET) {
    const pairs = Array.from({ length: KEYS_PER_MSET }, (_, i) => [`job:${from + i}`, VALUE])
    const reply = String(await line.ask('MSET', ...pairs.flat()))
    if (reply !== '+OK\r\n') throw new Error(`MSET: ${reply}`)
  }
}

async function scan(line: RawClient, keys: number): Promise<void> {
  let [cursor, found] = ['0', 0]
  do {
    const [, , next = '0', count = ''] = String(await line.ask('SCAN', cursor, 'COUNT', '1000')).split('\r\n', 4)
    cursor = next
    found += Number(count.slice(1))
  } while (cursor !== '0')
  if (found !== keys) throw new Error(`SCAN has returned ${found} keys`)
}

/** Runs scripts until `isDone`. The script that meets a crash may fail. */
function runScripts(line: RawClient, isDone: () => Promise<boolean>): Promise<void> {
  const runAndAsk = async (): Promise<boolean> => {
    for (let ms = 0; ms < ASK_AGAIN_MS; ms += SCRIPT_INTERVAL_MS) {
      await line.ask('EVAL', "return redis.call('incr', 'counter')", '0')
      await pause(SCRIPT_INTERVAL_MS)
    }
    return isDone()
  }
  return until(runAndAsk, 'the end of the phase', GIVE_UP_MS)
}
