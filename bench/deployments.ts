/**
 * Compares one member, three members, Valkey and memcached under the same load. redis-benchmark
 * cannot load memcached, so the load is that of `cluster/pipelines.ts`. It may be slower than a
 * server, which is why the figure is CPU time.
 */
import { type Command, runPipelines } from './cluster/pipelines.ts'
import { HOST } from './machine.ts'
import { decimals, type Section } from './report.ts'
import { type Plan, Samples } from './rounds.ts'
import { cpuMicrosOf, type ServerProcess } from './server-process.ts'
import { jackdawMembers, memcached, replicatedValkey, valkeyServer } from './servers.ts'

const CONNECTIONS = 48
const KEYS = Array.from({ length: 96_000 }, (_, i) => `key:${String(i).padStart(12, '0')}`)
const VALUE = 'x'.repeat(100)
/** Rounds that do not count, in which V8 optimizes. */
const WARM_ROUNDS = 2

interface Kind {
  readonly name: string
  readonly command: Command
  readonly depth: number
  readonly requests: number
}

/** The first one sets all keys, also if three members share it. */
const KINDS: readonly Kind[] = [
  { name: 'SET, pipeline 16', command: 'SET', depth: 16, requests: 3 * KEYS.length },
  { name: 'GET, pipeline 16', command: 'GET', depth: 16, requests: 3 * KEYS.length },
  { name: 'SET, no pipeline', command: 'SET', depth: 1, requests: 48_000 },
  { name: 'GET, no pipeline', command: 'GET', depth: 1, requests: 48_000 },
]

interface Deployment {
  readonly name: string
  /** All of them count for the CPU time. */
  readonly servers: readonly ServerProcess[]
  /** How many of them get connections. */
  readonly asked: number
  readonly isMemcached?: boolean
}

export async function measureDeployments({ rounds, quick }: Plan): Promise<Section> {
  const samples = new Samples<number>()
  const all: Deployment[] = []
  try {
    all.push({ name: 'memcached', servers: [await memcached().start()], asked: 1, isMemcached: true })
    all.push({ name: 'Valkey', servers: [await valkeyServer().start()], asked: 1 })
    all.push({ name: 'one member', servers: await jackdawMembers(1, {}), asked: 1 })
    all.push({ name: 'Valkey with a replica', servers: await replicatedValkey(), asked: 1 })
    all.push({ name: 'three members', servers: await jackdawMembers(3, {}), asked: 3 })
    for (let round = quick ? 0 : -WARM_ROUNDS; round < rounds; round++)
      for (const kind of KINDS)
        for (const deployment of round % 2 === 0 ? all : all.toReversed()) {
          const micros = await costOf(deployment, kind)
          if (round >= 0) samples.add(kind.name, deployment.name, micros)
        }
  } finally {
    for (const server of all.flatMap(({ servers }) => servers)) await server.end()
  }
  return {
    title: 'CPU time per request',
    text:
      `In µs, of all processes together: less is better. ${CONNECTIONS} connections, values of ${VALUE.length} B. ` +
      'The three members keep two copies and get a third of the connections each, so they forward two of three requests.',
    head: ['', ...all.map(({ name }) => name)],
    rows: KINDS.map(({ name: what }) => [
      what,
      ...all.map(({ name }) => decimals(samples.median(what, name, Number), 1)),
    ]),
    notes: [],
  }
}

async function costOf({ servers, asked, isMemcached = false }: Deployment, kind: Kind): Promise<number> {
  const share = { ...kind, connections: CONNECTIONS / asked, requests: kind.requests / asked }
  const before = cpuMicrosOf(servers)
  await Promise.all(
    servers.slice(0, asked).map(({ port }, i) => {
      // Each server begins elsewhere, so that they do not use a key at the same time.
      const first = (i * KEYS.length) / asked
      const keys = [...KEYS.slice(first), ...KEYS.slice(0, first)]
      return runPipelines({ ...share, address: HOST, port, keys, value: VALUE, isMemcached })
    }),
  )
  return (cpuMicrosOf(servers) - before) / kind.requests
}
