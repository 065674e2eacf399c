/**
 * Restarts of nearly full members: with millions of keys, under a CPU limit, and after a minute.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { milliseconds } from '../cluster/figure.ts'
import { BOTH_CORES, HOST } from '../machine.ts'
import type { Section } from '../report.ts'
import type { Plan } from '../rounds.ts'
import { valkeyServer } from '../servers.ts'
import { ask, Clients, cacheAside, fill } from './clients.ts'
import { DEFAULT_STORE_MIB, KEYS_PER_MIB, Pods } from './pods.ts'

const QUICK_STORE_MIB = 32
const CPU_LIMIT = 0.25
const PREFIX = 'key:00000000001'

export async function measureMillions({ quick }: Plan, storeMib: number): Promise<Section> {
  const [mib, calmMs] = quick ? [QUICK_STORE_MIB, 1000] : [storeMib, 15_000]
  const keys = mib * KEYS_PER_MIB
  const { syncMs, keysMs } = await timeValkey((keys * 2) / 3)
  await using pods = await Pods.start(3, mib)
  await fill(pods.all, keys)
  using clients = new Clients(pods.all, 1000, cacheAside(keys))
  await clients.report(calmMs)
  const rows = [['calm', '-', '-', (await clients.report(calmMs)).text]]
  const add = async (name: string, ms: number, valkeyMs: number): Promise<void> => {
    rows.push([name, milliseconds(ms), (ms / valkeyMs).toFixed(1), (await clients.report(calmMs)).text])
  }
  const search = async (query: string): Promise<void> => {
    const response = await fetch(`http://${HOST}:${pods.at(0).httpPort}/search?${query}`)
    const body = await response.text()
    if (!response.ok) throw new Error(body)
  }
  await add('ready after a restart', await pods.replace(2, 'SIGTERM', clients), syncMs)
  await add('ready after a crash', await pods.replace(1, 'SIGKILL', clients), syncMs)
  await add('first search by prefix', await timed(() => search(`prefix=${PREFIX}`)), keysMs)
  await add('first search by suffix', await timed(() => search('suffix=123456')), keysMs)
  return {
    title: 'Restarts and searches with millions of keys',
    text:
      `Three members of ${mib} MiB have ${keys.toLocaleString('en')} keys and get 1,000 requests per second. An idle ` +
      `Valkey with the entries of one member needs ${milliseconds(syncMs)} for a full sync, and ` +
      `${milliseconds(keysMs)} for \`KEYS\`. Lost keys: ${keys - (await pods.countKeys())}.`,
    head: ['', 'time', 'x Valkey', `other requests, until ${calmMs / 1000} s later`],
    rows,
    notes: [],
  }
}

export async function measureQuota({ quick }: Plan): Promise<Section> {
  const [keys, calmMs] = quick ? [30_000, 1000] : [1_200_000, 15_000]
  await using pods = await Pods.start(3, DEFAULT_STORE_MIB, { isPersistent: true })
  await fill(pods.all, keys)
  const rows: string[][] = []
  const add = async (name: string, readyMs: readonly number[], requests: string): Promise<void> => {
    rows.push([name, readyMs.map(milliseconds).join(', ') || '-', String(keys - (await pods.countKeys())), requests])
    console.error(`quota: ${rows.at(-1)?.join(' | ')}`)
  }
  {
    using clients = new Clients(pods.all, 500, cacheAside(keys))
    await clients.report(calmMs)
    pods.limit(CPU_LIMIT)
    await add('calm', [], (await clients.report(calmMs)).text)
    const readyMs: number[] = []
    for (const i of [2, 1, 0]) {
      readyMs.push(await pods.replace(i, 'SIGTERM', clients))
      await pause(5000)
    }
    await add('rolling update', readyMs, (await clients.report(0)).text)
  }
  await Promise.all(pods.all.map((server) => server.stop('SIGTERM')))
  await add('start from volumes', await Promise.all(pods.all.map((_, i) => pods.startAgain(i))), '-')
  return {
    title: `A CPU limit of ${CPU_LIMIT} cores`,
    text: `Three members with volumes have ${keys.toLocaleString('en')} keys and get 500 requests per second.`,
    head: ['', 'ready after', 'lost keys', 'requests'],
    rows,
    notes: [],
  }
}

export async function measureAway({ quick }: Plan): Promise<Section> {
  const [mib, awayMs] = quick ? [QUICK_STORE_MIB, 2000] : [96, 60_000]
  await using pods = await Pods.start(3, mib)
  await fill(pods.all, 2 * mib * KEYS_PER_MIB)
  await pause(5000)
  const before = await pods.countKeys()
  await pods.at(2).stop('SIGTERM')
  await pause(awayMs)
  await pods.startAgain(2)
  await pause(awayMs / 4)
  return {
    title: 'A pod of a full cache is away',
    text: `One of three members stops, and starts again after ${awayMs / 1000} s, as in a node drain.`,
    head: ['keys before', 'keys afterwards'],
    rows: [[before, await pods.countKeys()].map((keys) => keys.toLocaleString('en'))],
    notes: [],
  }
}

async function timeValkey(keys: number): Promise<{ syncMs: number; keysMs: number }> {
  const flags = ['--rdbcompression', 'no', '--repl-diskless-load', 'swapdb', '--repl-diskless-sync-delay', '0']
  const [primary, replica] = [await valkeyServer(0, false, flags).start(), await valkeyServer(0, false, flags).start()]
  try {
    for (const server of [primary, replica]) server.moveTo(BOTH_CORES)
    await fill([primary], keys)
    const syncMs = await timed(async () => {
      await ask(replica, 'REPLICAOF', HOST, String(primary.port))
      while (!(await ask(replica, 'INFO', 'replication')).includes('master_link_status:up')) await pause(200)
    })
    return { syncMs, keysMs: await timed(() => ask(primary, 'KEYS', `${PREFIX}*`)) }
  } finally {
    for (const server of [primary, replica]) await server.end()
  }
}

async function timed(action: () => Promise<unknown>): Promise<number> {
  const beganMs = performance.now()
  await action()
  return performance.now() - beganMs
}
