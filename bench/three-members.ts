/**
 * Measures what a request costs in a cluster of three members, with and without reads at replicas.
 *
 * The figure is the CPU time of all members together, because that decides how much more several
 * cores serve than one. The connections are spread over all members, and stay open for a round.
 *
 * V8 needs tens of thousands of messages between members until their code is optimized, and they
 * cost up to twice as much before. So each load has a long warm-up. It has few connections, which
 * cause the most messages, and both cores, so that the compiler does not wait for the requests.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { ClusterReport } from '../src/cache/cache.ts'
import { randomBelow, SeededRandom } from '../src/lib/random.ts'
import { slotOf } from '../src/model/slot.ts'
import { type Command, runPipelines } from './cluster/pipelines.ts'
import { HTTP_VALUE, post } from './http.ts'
import { redisBenchmark, wrk } from './load.ts'
import { BOTH_CORES, HOST, SERVER_CORE } from './machine.ts'
import { ratioText, type Section } from './report.ts'
import { median, type Plan, spreadOf } from './rounds.ts'
import { cpuMicrosOf, type ServerProcess, type Subject } from './server-process.ts'
import { jackdawMembers, replicatedValkey } from './servers.ts'
import { temporaryFolder } from './temporary-folder.ts'

const CONNECTIONS = 48
/** As redis-benchmark names them. */
const KEYS = Array.from({ length: 100_000 }, (_, i) => `key:${String(i).padStart(12, '0')}`)
const PAIRS_AT_A_TIME = 1_000
const SECONDS = 2
/** For three processes. */
const WARM_SECONDS = 36
const WARM_CONNECTIONS = 12
/** Requests of the first run over RESP. Its rate decides the length of the next one. */
const FIRST_REQUESTS = 15_000
/** As a client behind an ingress sends them, besides `Host`. */
const HEADERS = [
  'User-Agent: python-requests/2.32.3',
  'Accept: */*',
  'Accept-Encoding: gzip, deflate',
  'X-Forwarded-For: 10.1.2.3',
  'X-Forwarded-Proto: http',
  'X-Request-Id: 5f0c6d1e9b7a4c3d8e2f1a0b9c8d7e6f',
]
/** Until slots have moved to their members and are no longer reviewed. */
const SETTLE_MS = 20_000
const IDLE_MS = 30_000
const AT_REPLICAS = { 'max-stale-ms': 1000 }

interface Group {
  readonly name: string
  /** All of them count for the CPU time. */
  readonly servers: readonly ServerProcess[]
  /** Those that get connections. */
  readonly asked: readonly ServerProcess[]
  /** The loads that it was warmed up with. */
  readonly warm: Set<Load>
}

/** Loads the group for about `seconds`, and returns the number of requests. */
type Load = (group: Group, seconds: number, connections?: number) => Promise<number>

/** `go` and `hasValkey` are the rivals. Rows without their rival are left out. */
export async function measureMembers(
  plan: Plan,
  go: Subject | null,
  hasValkey: boolean,
  notes: readonly string[],
): Promise<Section> {
  const rows: string[][] = []
  const started: ServerProcess[] = []
  const groupOf = (name: string, servers: readonly ServerProcess[]): Group => {
    started.push(...servers)
    return { name, servers, asked: servers, warm: new Set() }
  }
  const withThree = async (flags: Record<string, string | number>, use: (three: Group) => Promise<void>) => {
    const three = groupOf('three members', await jackdawMembers(3, flags))
    await fill(three)
    await pause(plan.quick ? SETTLE_MS / 2 : SETTLE_MS)
    await use(three)
    for (const server of three.servers) await server.end()
  }
  const compare = async (what: string, load: Load, three: Group, other: Group | null) => {
    if (other === null) return
    const costs: [number[], number[]] = [[], []]
    for (const group of [other, three]) {
      await load(group, 1)
      if (!plan.quick) await warmUp(group, load)
      await load(group, 1)
    }
    for (let round = 0; round < plan.rounds; round++)
      for (const i of round % 2 === 0 ? [0, 1] : [1, 0])
        costs[i]?.push(await costOf(i === 0 ? three : other, load, plan))
    const ratio = spreadOf(costs[0].map((cost, round) => (costs[1][round] as number) / cost))
    const [own, others] = costs.map((micros) => median(micros).toFixed(1))
    const measured = `${ratioText(ratio)} x ${other.name}: ${own} µs, ${others} µs`
    console.error(`members: ${what}: ${measured}`)
    rows.push([what, measured])
  }
  try {
    const [http, get] = [httpLoad(), respLoad('GET')]
    const one = groupOf('one member', await jackdawMembers(1, {}))
    const rival = go && groupOf(go.name, [await go.start()])
    const pair = hasValkey ? await replicatedValkey() : null
    const valkey = pair && { ...groupOf('valkey-server with a replica', pair), asked: pair.slice(0, 1) }
    for (const group of [one, rival]) if (group !== null) await fill(group)
    if (valkey !== null) await fillOverResp(valkey)
    const compareWithOne = async (what: string, load: Load, three: Group): Promise<void> => {
      await compare(what, load, three, one)
      await compare('the same, with load on one member at a time', inTurn(load, [three, one]), three, one)
    }
    await withThree({}, async (three) => {
      await compare('HTTP GET at the primary', http, three, rival)
      await compare('RESP GET at the primary', get, three, valkey)
      await compare('RESP SET', respLoad('SET'), three, valkey)
      await compare('RESP SET, 300 connections', respLoad('SET', 300), three, valkey)
      await compareWithOne('RESP GET by clients that know the slots', await slotLoad([three, one]), three)
      await pause(plan.quick ? 0 : SETTLE_MS)
      const idle = await idleShareOf(three, plan)
      rows.push(['idle CPU of a member', `${(idle * 100).toFixed(1)} % of a core`])
    })
    await withThree(AT_REPLICAS, (three) => compare('HTTP GET at replicas, two copies', http, three, rival))
    await withThree({ ...AT_REPLICAS, replicas: 'all' }, async (three) => {
      await compareWithOne('HTTP GET at replicas, a copy on each member', http, three)
      await compareWithOne('RESP GET at replicas, a copy on each member', get, three)
    })
    // Three busy processes on one core also pay for the switches between them.
    const singles = [...one.servers, ...(await jackdawMembers(1, {})), ...(await jackdawMembers(1, {}))]
    const apart = groupOf('three single members', singles)
    for (const server of singles) await fill({ ...apart, servers: [server] })
    await compare('control: HTTP GET at three members that are no cluster', http, apart, one)
    await compare('control: RESP GET at three members that are no cluster', get, apart, one)
  } finally {
    for (const server of started) await server.end()
  }
  return {
    title: 'CPU time of three members',
    text:
      `CPU time per request of three members together, and of the other server. ${CONNECTIONS} connections are spread over all members, without pipelines. ` +
      'A ratio of 1 means equal cost: three members on three cores then serve three times as much as the other server.',
    head: ['', 'measured'],
    rows,
    notes,
  }
}

async function warmUp(group: Group, load: Load): Promise<void> {
  if (group.warm.has(load)) return
  group.warm.add(load)
  for (const server of group.servers) server.moveTo(BOTH_CORES)
  // In parts, because the length of a run follows from the rate of the previous one.
  const endMs = performance.now() + (1000 * WARM_SECONDS * group.asked.length) / 3
  while (performance.now() < endMs) await load(group, SECONDS, WARM_CONNECTIONS)
  for (const server of group.servers) server.moveTo(String(SERVER_CORE))
}

/** A warm load that visits the servers of a group in turn, so that each has the core for itself. */
function inTurn(load: Load, groups: readonly Group[]): Load {
  const parts = new Map(groups.map((group) => [group, group.asked.map((server) => ({ ...group, asked: [server] }))]))
  const each: Load = async (group, seconds) => {
    let requests = 0
    for (const part of parts.get(group) ?? []) requests += await load(part, Math.ceil(seconds / group.asked.length))
    return requests
  }
  for (const { warm } of groups) warm.add(each)
  return each
}

async function costOf(group: Group, load: Load, { quick }: Plan): Promise<number> {
  const before = cpuMicrosOf(group.servers)
  const requests = await load(group, quick ? 1 : SECONDS)
  return (cpuMicrosOf(group.servers) - before) / requests
}

async function idleShareOf(group: Group, { quick }: Plan): Promise<number> {
  const ms = quick ? IDLE_MS / 5 : IDLE_MS
  const before = cpuMicrosOf(group.servers)
  await pause(ms)
  return (cpuMicrosOf(group.servers) - before) / group.servers.length / ms / 1000
}

async function fill({ servers: [first] }: Group): Promise<void> {
  for (let from = 0; from < KEYS.length; from += PAIRS_AT_A_TIME) {
    const pairs = KEYS.slice(from, from + PAIRS_AT_A_TIME).map((key) => [key, HTTP_VALUE])
    await post(httpOf(first as ServerProcess), Object.fromEntries(pairs))
  }
}

async function fillOverResp({ asked: [first] }: Group): Promise<void> {
  const to = { address: HOST, port: (first as ServerProcess).port, connections: 1, depth: PAIRS_AT_A_TIME }
  await runPipelines({ ...to, command: 'SET', keys: KEYS, value: HTTP_VALUE, requests: KEYS.length })
}

function httpOf(server: ServerProcess): Pick<ServerProcess, 'port' | 'cpuMicros'> {
  return { port: server.httpPort ?? server.port, cpuMicros: () => server.cpuMicros() }
}

function httpLoad(): Load {
  const folder = temporaryFolder('members')
  // Each server has its own order, so that the members do not read a key at the same time.
  const pathsFiles = [1, 2, 3].map((seed) => {
    const random = new SeededRandom(seed)
    const file = join(folder, `paths-${seed}`)
    writeFileSync(file, KEYS.map(() => `/get/${KEYS[randomBelow(random, KEYS.length)]}\n`).join(''))
    return file
  })
  return async ({ asked }, seconds, connections = CONNECTIONS) => {
    const load = { path: '/', headers: HEADERS, seconds, connections: connections / asked.length }
    const samples = await Promise.all(
      asked.map((server, i) => wrk(httpOf(server), { ...load, pathsFile: pathsFiles[i] as string })),
    )
    return samples.reduce((sum, { requests }) => sum + requests, 0)
  }
}

/** Sends a number of requests to one server, and returns their rate per second. */
type Run = (server: ServerProcess, share: { connections: number; requests: number }) => Promise<number>

/** One run for each server, with as many requests as the last rate of the group allows. */
function countedLoad(usual: number, run: Run): Load {
  const rates = new Map<Group, number>()
  return async (group, seconds, connections = usual) => {
    const { asked } = group
    const requests = Math.ceil(((rates.get(group) ?? FIRST_REQUESTS) * seconds) / asked.length)
    const share = { connections: connections / asked.length, requests }
    rates.set(group, Math.min(...(await Promise.all(asked.map((server) => run(server, share))))) * asked.length)
    return requests * asked.length
  }
}

function respLoad(command: Command, connections: number = CONNECTIONS): Load {
  const load = { command, pipeline: 1, keys: KEYS.length, valueBytes: HTTP_VALUE.length }
  return countedLoad(
    connections,
    async (server, share) => (await redisBenchmark(server, { ...load, ...share })).perSecond,
  )
}

/** Reads at each member of the groups the keys that it is primary of. */
async function slotLoad(groups: readonly Group[]): Promise<Load> {
  const aims = new Map<ServerProcess, Aim>()
  for (const server of groups.flatMap(({ asked }) => asked)) aims.set(server, await ownKeys(server))
  const load = { address: HOST, depth: 1, command: 'GET', value: HTTP_VALUE } as const
  return countedLoad(CONNECTIONS, (server, share) => runPipelines({ ...load, ...share, ...(aims.get(server) as Aim) }))
}

interface Aim {
  readonly port: number
  readonly keys: readonly string[]
}

/** The port for cluster clients, and the keys that the member is primary of. */
async function ownKeys({ httpPort }: ServerProcess): Promise<Aim> {
  const response = await fetch(`http://${HOST}:${httpPort}/cluster?ranges=true`)
  const { seenBy, members } = (await response.json()) as ClusterReport
  const { ranges = [], addresses } = members.find(({ name }) => name === seenBy) ?? {}
  const isOwn = (slot: number): boolean => ranges.some(([from, to]) => from <= slot && slot <= to)
  return {
    port: Number(addresses?.cluster?.split(':').at(-1)),
    keys: KEYS.filter((key) => isOwn(slotOf(Buffer.from(key)))),
  }
}
