/** The CPU time of searches, `/` and large writes, as a multiple of that of a small Go server. */
import { setTimeout as pause } from 'node:timers/promises'
import { post } from '../http.ts'
import { HOST } from '../machine.ts'
import { DEFAULT_STORE_MIB, Pods } from '../production/pods.ts'
import type { Section } from '../report.ts'
import { median, type Plan } from '../rounds.ts'
import type { ServerProcess, Subject } from '../server-process.ts'
import { fill, pairsOf, portOf, setOf, Traffic } from './traffic.ts'

const KEYS = 1000
const CONNECTIONS = 12
const REWRITE_MS = 50
/** For each member. */
const WARM_SECONDS = 3
const ROUTES = {
  'search, 10 keys': '/search?prefix=key:00000000001',
  '`limit=10` of 1,000 keys': '/search?prefix=key&limit=10',
  'search, 1,000 keys': '/search?prefix=key',
  'suffix, 100 keys': '/search?suffix=7',
  '`/`, 1,000 pairs': '/',
  '`POST /set`, 1,000 pairs': setOf(pairsOf(KEYS)),
}
const CLUSTERS = [
  [1, 'cache'],
  [3, 'cache'],
  [3, 'read-heavy'],
] as const

export async function measureRoutes({ rounds, quick }: Plan, go: Subject): Promise<Section> {
  const rows = Object.keys(ROUTES).map((name) => [name])
  const rival = await go.start()
  try {
    await fill(rival, KEYS)
    for (const [count, profile] of CLUSTERS) {
      await using pods = await Pods.start(count, DEFAULT_STORE_MIB, {}, { profile })
      await fill(pods.at(0), KEYS)
      for (const [i, request] of Object.values(ROUTES).entries()) {
        const traffic = new Traffic([request])
        if (!request.startsWith('/set') && (await read(pods.at(0), request)) !== (await read(rival, request)))
          throw new Error(`the responses to ${request} differ`)
        if (!quick) await costOf(traffic, pods.all, WARM_SECONDS * count)
        const ratios: number[] = []
        for (let round = 0; round < rounds; round++)
          ratios.push((await costOf(traffic, pods.all, 2)) / (await costOf(traffic, [rival], 1)))
        rows[i]?.push(median(ratios).toFixed(1))
      }
    }
  } finally {
    await rival.end()
  }
  return {
    title: 'Searches and large requests',
    text:
      'CPU time of all members for each request, divided by that of the Go server. Lower is better. There are 1,000 keys ' +
      `with values of 100 B, and ${CONNECTIONS} connections. Another client rewrites 20 keys a second through one member.`,
    head: ['', 'one member', 'three, `cache`', 'three, `read-heavy`'],
    rows,
    notes: [],
  }
}

async function read(server: ServerProcess, path: string): Promise<string> {
  return (await (await fetch(`http://${HOST}:${portOf(server)}${path}`)).text()).trim()
}

async function costOf(traffic: Traffic, servers: readonly ServerProcess[], seconds: number): Promise<number> {
  const endMs = performance.now() + 1000 * seconds
  const rewrite = async (): Promise<void> => {
    for (let i = 0; performance.now() < endMs; i++) {
      await post({ port: portOf(servers[0] as ServerProcess) }, pairsOf(1, i % KEYS))
      await pause(REWRITE_MS)
    }
  }
  const [usage] = await Promise.all([traffic.run(servers, CONNECTIONS / servers.length, seconds), rewrite()])
  return usage.cpuMicros
}
