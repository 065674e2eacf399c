/**
 * Measures the memory that members need beside their store while they serve values of 1 MB: the
 * table "Memory for large values" of RESULTS.md. Each run starts new members, because the kernel
 * keeps one peak for each process.
 */
import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { finished } from 'node:stream/promises'
import type { ClusterReport } from '../src/cache/cache.ts'
import { RawClient } from '../test/support/raw-resp.ts'
import { until } from '../test/support/until.ts'
import { BOTH_CORES, HOST } from './machine.ts'
import type { Section } from './report.ts'
import type { Plan } from './rounds.ts'
import type { ServerProcess } from './server-process.ts'
import { jackdawMembers } from './servers.ts'

const MIB = 2 ** 20
const STORE_MIB = 64
const VALUE = Buffer.alloc(1_000_000, 'x')
/** More than the stores can hold. */
const KEYS = 200
const SECONDS = 15
const QUICK_SECONDS = 3

/** Its requests return whether they have succeeded. */
interface Connection {
  get(key: string): Promise<boolean>
  set(key: string): Promise<boolean>
  close(): void
}

interface Load {
  readonly protocol: keyof typeof CONNECT
  readonly connections: number
  readonly reads: boolean
}

const CONNECT = { RESP: overResp, HTTP: overHttp }
const LOADS: readonly Load[] = [
  { protocol: 'RESP', connections: 16, reads: true },
  { protocol: 'RESP', connections: 64, reads: true },
  { protocol: 'HTTP', connections: 64, reads: true },
  { protocol: 'RESP', connections: 64, reads: false },
]

export async function measureLargeValues(plan: Plan): Promise<Section> {
  const rows: string[][] = []
  for (const load of LOADS) {
    const name = `${load.connections} connections, ${load.protocol}, ${load.reads ? 'GET and SET' : 'only SET'}`
    const row = [name]
    for (const isPersistent of [false, true]) {
      console.error(`large: ${name}${isPersistent ? ', on disk' : ''}`)
      const peaks: number[] = []
      for (let round = 0; round < plan.rounds; round++) peaks.push(await peakMibOf(load, isPersistent, plan))
      row.push(`${Math.max(...peaks).toFixed(0)} MiB`)
    }
    rows.push(row)
  }
  return {
    title: 'Memory for large values',
    text:
      `The highest resident memory of any member in any round, above its full memory of ${STORE_MIB} MiB. ` +
      'Three members with one replica and the load share two cores. Each connection sends one request at a time, with values of 1 MB.',
    head: ['load', 'without a data directory', 'with one'],
    rows,
    notes: [],
  }
}

async function peakMibOf(load: Load, isPersistent: boolean, { quick }: Plan): Promise<number> {
  const members = await jackdawMembers(
    3,
    { 'max-memory-bytes': `${STORE_MIB}MiB` },
    { cores: BOTH_CORES, isPersistent },
  )
  try {
    await until(() => isReplicated(members[0] as ServerProcess), 'a replica of each slot')
    const endMs = performance.now() + (quick ? QUICK_SECONDS : SECONDS) * 1000
    const outcomes = await Promise.all(
      Array.from({ length: load.connections }, (_, i) =>
        send(load, members[i % members.length] as ServerProcess, endMs),
      ),
    )
    const requests = outcomes.flat()
    console.error(`  ${requests.length} requests, ${requests.filter((isOk) => !isOk).length} of them refused`)
    return Math.max(...members.map((member) => member.peakBytes())) / MIB - STORE_MIB
  } finally {
    for (const member of members) await member.end()
  }
}

async function isReplicated({ httpPort }: ServerProcess): Promise<boolean> {
  const response = await fetch(`http://${HOST}:${httpPort}/cluster`)
  return ((await response.json()) as ClusterReport).slotsWithoutReplica === 0
}

/** Returns for each request whether it has succeeded. */
async function send({ protocol, reads }: Load, member: ServerProcess, endMs: number): Promise<boolean[]> {
  const connection = await CONNECT[protocol](member)
  const anyKey = (): string => `key${Math.floor(Math.random() * KEYS)}`
  const outcomes: boolean[] = []
  try {
    while (performance.now() < endMs) {
      outcomes.push(await connection.set(anyKey()))
      if (reads) outcomes.push(await connection.get(anyKey()))
    }
    return outcomes
  } finally {
    connection.close()
  }
}

async function overResp({ port }: ServerProcess): Promise<Connection> {
  const client = await RawClient.connect({ host: HOST, port })
  const isOk = (reply: Buffer): boolean => reply.toString('latin1', 0, 1) !== '-'
  return {
    get: (key) => client.ask('GET', key).then(isOk),
    set: (key) => client.ask('SET', key, VALUE).then(isOk),
    close: () => client.close(),
  }
}

async function overHttp({ httpPort }: ServerProcess): Promise<Connection> {
  const agent = new Agent({ keepAlive: true })
  const ask = async (method: string, key: string, body?: Buffer): Promise<boolean> => {
    const sent = request(`http://${HOST}:${httpPort}/v1/${key}`, { agent, method }).end(body)
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    await finished(response.resume())
    return response.statusCode === 200 || response.statusCode === 404
  }
  return { get: (key) => ask('GET', key), set: (key) => ask('PUT', key, VALUE), close: () => agent.destroy() }
}
