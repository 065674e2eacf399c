/**
 * The load of a real cache (cache-aside): reads with a skewed popularity, a `SET` with a time to
 * live after each miss, and a full store. The load may be slower than a server, which is why the
 * figure is CPU time.
 */
import { SeededRandom } from '../src/lib/random.ts'
import { encodeCommand, RawClient } from '../test/support/raw-resp.ts'
import { HOST } from './machine.ts'
import { decimals, ratioText, type Section } from './report.ts'
import { type Plan, Samples } from './rounds.ts'
import { cpuMicrosOf, type ServerProcess } from './server-process.ts'
import { jackdawMembers, replicatedValkey, valkeyServer } from './servers.ts'

const CONNECTIONS = 48
const KEYS = 10_000_000
const VALUE = 'x'.repeat(300)
const TTL_SECONDS = '3600'
/** For one copy of all entries. */
const MEMORY_MIB = 24
/** Rounds that do not count, in which the stores fill and V8 optimizes. */
const WARM_ROUNDS = 2
const KINDS = [
  { name: 'pipeline 16', depth: 16, reads: 153_600 },
  { name: 'no pipeline', depth: 1, reads: 33_600 },
] as const

interface Deployment {
  readonly name: string
  /** All of them count for the CPU time. */
  readonly servers: readonly ServerProcess[]
  /** How many of them get connections. */
  readonly asked: number
}

interface Sample {
  /** For each read, with the write after a miss. */
  readonly cpuMicros: number
  readonly missShare: number
}

export async function measureCacheAside({ rounds, quick }: Plan): Promise<Section> {
  const samples = new Samples<Sample>()
  const all: Deployment[] = []
  try {
    all.push({ name: 'Valkey', servers: await limited([await valkeyServer().start()]), asked: 1 })
    all.push({ name: 'one member', servers: await members(1, MEMORY_MIB), asked: 1 })
    all.push({ name: 'Valkey with a replica', servers: await limited(await replicatedValkey()), asked: 1 })
    all.push({ name: 'three members', servers: await members(3, (2 * MEMORY_MIB) / 3), asked: 3 })
    for (let round = quick ? 0 : -WARM_ROUNDS; round < rounds; round++)
      for (const { name, depth, reads } of KINDS)
        for (const deployment of round % 2 === 0 ? all : all.toReversed()) {
          const sample = await costOf(deployment, depth, reads, new SeededRandom(round * 100 + depth))
          if (round >= 0) samples.add(name, deployment.name, sample)
        }
  } finally {
    for (const server of all.flatMap(({ servers }) => servers)) await server.end()
  }
  const cpu = ({ cpuMicros }: Sample): number => cpuMicros
  const cell = (what: string, name: string): string =>
    `${decimals(samples.median(what, name, cpu), 1)} (${decimals(
      samples.median(what, name, (one) => 100 * one.missShare),
      0,
    )} %)`
  const pair = (what: string, rival: string, ours: string): string[] => [
    cell(what, rival),
    cell(what, ours),
    ratioText(samples.ratio(what, rival, ours, cpu)),
  ]
  return {
    title: 'A full cache',
    text:
      'CPU time in µs for each read, including the `SET` with a time to live after a miss, and the share of misses. ' +
      `Ratios are Valkey's time divided by ours. ${CONNECTIONS} connections read ${KEYS / 1e6} million keys ` +
      `by Zipf's law. Values have ${VALUE.length} B, and each copy of the cache has ${MEMORY_MIB} MiB. ` +
      'The three members forward two of three requests.',
    head: ['', 'Valkey', 'one member', 'ratio', 'Valkey with a replica', 'three members', 'ratio'],
    rows: KINDS.map(({ name }) => [
      name,
      ...pair(name, 'Valkey', 'one member'),
      ...pair(name, 'Valkey with a replica', 'three members'),
    ]),
    notes: [],
  }
}

function members(count: number, mib: number): Promise<ServerProcess[]> {
  return jackdawMembers(count, { 'max-memory-bytes': mib * 2 ** 20 })
}

/** Limits the memory of the first server, which is the primary. */
async function limited(servers: readonly ServerProcess[]): Promise<readonly ServerProcess[]> {
  const client = await RawClient.connect({ host: HOST, port: (servers[0] as ServerProcess).port })
  await client.ask('CONFIG', 'SET', 'maxmemory', `${MEMORY_MIB}mb`, 'maxmemory-policy', 'allkeys-lru')
  client.close()
  return servers
}

async function costOf(deployment: Deployment, depth: number, reads: number, random: SeededRandom): Promise<Sample> {
  const { servers, asked } = deployment
  let misses = 0
  const work = async (_: unknown, i: number): Promise<void> => {
    const client = await RawClient.connect({ host: HOST, port: (servers[i % asked] as ServerProcess).port })
    const send = (commands: string[][]): Promise<Buffer[]> =>
      client.exchange([Buffer.concat(commands.map(encodeCommand))], commands.length)
    for (let left = reads / CONNECTIONS; left > 0; left -= depth) {
      const keys = Array.from({ length: depth }, () => `key:${Math.floor(KEYS ** random.next())}`)
      const replies = await send(keys.map((key) => ['GET', key]))
      const missed = keys.filter((_, at) => (replies[at] as Buffer).length < VALUE.length)
      misses += missed.length
      if (missed.length === 0) continue
      const stored = await send(missed.map((key) => ['SET', key, VALUE, 'EX', TTL_SECONDS]))
      const refusal = stored.find((reply) => reply.toString() !== '+OK\r\n')
      if (refusal !== undefined) throw new Error(`${deployment.name} has answered ${refusal}`)
    }
    client.close()
  }
  const before = cpuMicrosOf(servers)
  await Promise.all(Array.from({ length: CONNECTIONS }, work))
  return { cpuMicros: (cpuMicrosOf(servers) - before) / reads, missShare: misses / reads }
}
