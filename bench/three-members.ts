/**
 * Measures what a request costs in a cluster of three members, with and without reads at replicas.
 *
 * The figure is the CPU time of all members together, because that decides how much more several
 * cores serve than one. The connections are spread over all members. V8 needs tens of thousands of
 * messages between members until their code is optimized, so each load has a long warm-up.
 * It has few connections, which cause the most messages.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { ClusterReport } from '../src/cache/cache.ts'
import { slotOf } from '../src/model/slot.ts'
import { runProgram } from './children.ts'
import { type Command, runPipelines } from './cluster/pipelines.ts'
import { HTTP_VALUE, setPairs } from './http.ts'
import { wrk } from './load.ts'
import { mixedKey } from './loader.ts'
import { HOST, programPath } from './machine.ts'
import { ratioText, type Section } from './report.ts'
import { median, type Plan, spreadOf } from './rounds.ts'
import type { ServerProcess, Subject } from './server-process.ts'
import { jackdawMembers, redisServer } from './servers.ts'
import { temporaryFolder } from './temporary-folder.ts'

const CONNECTIONS = 48
const KEYS = Array.from({ length: 30_000 }, (_, i) => mixedKey(i))
const PAIRS_AT_A_TIME = 1_000
const SECONDS = 2
/** For three processes. */
const WARM_SECONDS = 24
const WARM_CONNECTIONS = 12
/** Requests of one run over RESP, which is repeated until the time is over. */
const RESP_REQUESTS = 30_000
/** Until slots have moved to their members and are no longer reviewed. */
const SETTLE_MS = 20_000
const IDLE_MS = 10_000
const IDLE_GOAL = 0.015
const AT_REPLICAS = { 'max-stale-ms': 1000 }

interface Group {
  readonly name: string
  /** All of them count for the CPU time. */
  readonly servers: readonly ServerProcess[]
  /** Those that get connections. */
  readonly asked: readonly ServerProcess[]
}

/** Loads the group for about `seconds`, and returns the number of requests. */
type Load = (group: Group, seconds: number, connections?: number) => Promise<number>

/** `go` and `hasRedis` are the rivals. Rows without their rival are left out. */
export async function measureMembers(
  plan: Plan,
  go: Subject | null,
  hasRedis: boolean,
  notes: readonly string[],
): Promise<Section> {
  const rows: string[][] = []
  const started: ServerProcess[] = []
  const groupOf = (name: string, servers: readonly ServerProcess[]): Group => {
    started.push(...servers)
    return { name, servers, asked: servers }
  }
  const withThree = async (flags: Record<string, string | number>, use: (three: Group) => Promise<void>) => {
    const three = groupOf('three members', await jackdawMembers(3, flags))
    await fill(three)
    await pause(plan.quick ? SETTLE_MS / 2 : SETTLE_MS)
    await use(three)
    for (const server of three.servers) await server.end()
  }
  const compare = async (what: string, load: Load, three: Group, other: Group | null, goal: number) => {
    if (other === null) return
    const costs: [number[], number[]] = [[], []]
    for (const group of [other, three]) {
      if (!plan.quick) await load(group, (WARM_SECONDS * group.servers.length) / 3, WARM_CONNECTIONS)
      await load(group, 1)
    }
    for (let round = 0; round < plan.rounds; round++)
      for (const [i, group] of [three, other].entries()) costs[i]?.push(await costOf(group, load, plan))
    const ratio = spreadOf(costs[0].map((cost, round) => (costs[1][round] as number) / cost))
    const [own, others] = costs.map((micros) => median(micros).toFixed(1))
    const measured = `${ratioText(ratio)} x ${other.name}: ${own} µs, ${others} µs`
    console.error(`members: ${what}: ${measured}`)
    rows.push([what, measured, `>= ${goal} x`, ratio.median >= goal ? 'yes' : '**no**'])
  }
  try {
    const http = httpLoad()
    const one = groupOf('one member', await jackdawMembers(1, {}))
    const rival = go && groupOf(go.name, [await go.start()])
    const redis = hasRedis ? await replicatedRedis(groupOf) : null
    for (const group of [one, rival]) if (group !== null) await fill(group)
    if (redis !== null) await respLoad('SET')(redis, 0)
    await withThree({}, async (three) => {
      const idle = await idleShareOf(three, plan)
      const isMet = idle <= IDLE_GOAL ? 'yes' : '**no**'
      rows.push(['idle CPU of a member', `${(idle * 100).toFixed(1)} % of a core`, `<= ${IDLE_GOAL * 100} %`, isMet])
      await compare('HTTP GET at the primary', http, three, rival, 0.35)
      await compare('RESP GET at the primary', respLoad('GET'), three, redis, 0.15)
      await compare('RESP SET', respLoad('SET'), three, redis, 0.16)
      await compare('RESP SET, 300 connections', respLoad('SET', 300), three, redis, 0.33)
      await compare('RESP GET by clients that know the slots', respLoad('GET', CONNECTIONS, ownKeys), three, one, 0.85)
    })
    await withThree(AT_REPLICAS, (three) => compare('HTTP GET at replicas, two copies', http, three, rival, 0.5))
    await withThree({ ...AT_REPLICAS, replicas: 'all' }, async (three) => {
      await compare('HTTP GET at replicas, a copy on each member', http, three, one, 0.85)
      await compare('RESP GET at replicas, a copy on each member', respLoad('GET'), three, one, 0.85)
      // Three busy processes on one core also pay for the switches between them.
      const singles = [...one.servers, ...(await jackdawMembers(1, {})), ...(await jackdawMembers(1, {}))]
      const apart = groupOf('three single members', singles)
      for (const server of singles) await fill({ ...apart, servers: [server] })
      await compare('the same over HTTP, against as many processes', http, three, apart, 0.85)
      await compare('the same over RESP, against as many processes', respLoad('GET'), three, apart, 0.85)
    })
  } finally {
    for (const server of started) await server.end()
  }
  return {
    title: 'CPU time of three members',
    text:
      `CPU time per request of three members together, and of the other server. ${CONNECTIONS} connections are spread over all members, without pipelines. ` +
      'A ratio of 1 means equal cost: three members on three cores then serve three times as much as the other server.',
    head: ['', 'measured', 'goal', 'met'],
    rows,
    notes,
  }
}

function cpuMicrosOf({ servers }: Group): number {
  return servers.reduce((sum, server) => sum + server.cpuMicros(), 0)
}

async function costOf(group: Group, load: Load, { quick }: Plan): Promise<number> {
  const before = cpuMicrosOf(group)
  const requests = await load(group, quick ? 1 : SECONDS)
  return (cpuMicrosOf(group) - before) / requests
}

async function idleShareOf(group: Group, { quick }: Plan): Promise<number> {
  const ms = quick ? IDLE_MS / 5 : IDLE_MS
  const before = cpuMicrosOf(group)
  await pause(ms)
  return (cpuMicrosOf(group) - before) / group.servers.length / ms / 1000
}

/** Only the primary gets connections. */
async function replicatedRedis(groupOf: (name: string, servers: readonly ServerProcess[]) => Group): Promise<Group> {
  const [primary, replica] = [await redisServer().start(), await redisServer().start()]
  const group = groupOf('redis-server with a replica', [primary, replica])
  const words = ['-h', HOST, '-p', String(replica.port), '-n', '1', 'replicaof', HOST, String(primary.port)]
  await runProgram(programPath('redis-benchmark'), words, SETTLE_MS)
  return { ...group, asked: [primary] }
}

async function fill({ servers: [first] }: Group): Promise<void> {
  for (let from = 0; from < KEYS.length; from += PAIRS_AT_A_TIME)
    await setPairs(httpOf(first as ServerProcess), from, PAIRS_AT_A_TIME)
}

function httpOf(server: ServerProcess): Pick<ServerProcess, 'port' | 'cpuMicros'> {
  return { port: server.httpPort ?? server.port, cpuMicros: () => server.cpuMicros() }
}

function httpLoad(): Load {
  const pathsFile = join(temporaryFolder('members'), 'paths')
  writeFileSync(pathsFile, KEYS.map((key) => `/get/${key}\n`).join(''))
  return async ({ asked }, seconds, connections = CONNECTIONS) => {
    const load = { path: '/', pathsFile, seconds, connections: connections / asked.length }
    const samples = await Promise.all(asked.map((server) => wrk(httpOf(server), load)))
    return samples.reduce((sum, { requests }) => sum + requests, 0)
  }
}

/** The port and the keys for the connections to a server. */
type Aim = (server: ServerProcess) => Promise<{ readonly port: number; readonly keys: readonly string[] }>

function respLoad(
  command: Command,
  usual: number = CONNECTIONS,
  aim: Aim = async ({ port }) => ({ port, keys: KEYS }),
): Load {
  return async ({ asked }, seconds, connections = usual) => {
    const aims = await Promise.all(asked.map(aim))
    const share = { connections: connections / asked.length, requests: RESP_REQUESTS / asked.length }
    const endMs = performance.now() + seconds * 1000
    let requests = 0
    do {
      await Promise.all(
        aims.map((to) => runPipelines({ ...to, ...share, address: HOST, depth: 1, command, value: HTTP_VALUE })),
      )
      requests += RESP_REQUESTS
    } while (performance.now() < endMs)
    return requests
  }
}

/** The port for cluster clients, and the keys that the member is primary of. */
const ownKeys: Aim = async ({ httpPort }) => {
  const response = await fetch(`http://${HOST}:${httpPort}/cluster?ranges=true`)
  const { seenBy, members } = (await response.json()) as ClusterReport
  const { ranges = [], addresses } = members.find(({ name }) => name === seenBy) ?? {}
  const isOwn = (slot: number): boolean => ranges.some(([from, to]) => from <= slot && slot <= to)
  return {
    port: Number(addresses?.cluster?.split(':').at(-1)),
    keys: KEYS.filter((key) => isOwn(slotOf(Buffer.from(key)))),
  }
}
