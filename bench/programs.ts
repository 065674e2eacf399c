/** Benchmarks that are programs of their own. Each run prints one table. */
import { type ChildOptions, runProgram } from './children.ts'
import { BOTH_CORES, SERVER_CORE } from './machine.ts'
import { parseTable, type Section } from './report.ts'
import type { Plan } from './rounds.ts'

const LIMIT_MS = 30 * 60_000
const OPTIONS: ChildOptions = { cwd: `${import.meta.dirname}/..`, killSignal: 'SIGTERM' }

interface Run extends Pick<Section, 'title' | 'text'> {
  /** A file of this folder, and its arguments. */
  readonly command: string
  /** Further arguments for `--quick`. */
  readonly quick?: string
  /** The only core that the program may use. */
  readonly core?: number
}

const RUNS = {
  store: [
    {
      title: 'Store without network: pauses and search',
      command: 'store.ts --entries 10000000 --rounds 1',
      quick: '--entries 200000',
      core: SERVER_CORE,
      text:
        'the file explains each row. Goals: pauses under churn of at most 5 ms (p99.9) and 20 ms (maximum), ' +
        'and a first page of 100 keys within 5 ms.',
    },
  ],
  disk: [
    {
      title: 'Data on disk: recovery, disk space and pauses',
      command: 'disk.ts --entries 10000000',
      quick: '--entries 200000',
      core: SERVER_CORE,
      text:
        'the file explains each row. Goals: 400,000 entries per second recovered, at most three times the size of ' +
        'the data, and turns of the event loop of at most 1 ms (p99.9) and 20 ms (worst).',
    },
  ],
  collections: [
    {
      title: 'Memory of a hash',
      command: 'collections.ts --only hashes',
      text: 'resident memory for a hash with 20 short fields.',
    },
    {
      title: 'The change stream',
      command: 'collections.ts --only observer',
      quick: '--rounds 1',
      text: 'CPU time of a pipelined SET, without and with another member that observes the changes. Goal: at most 1.15 at the primary.',
    },
    {
      title: 'Pauses for a large set',
      command: 'collections.ts --only pauses',
      text: 'the longest PING. Both members and the client share two cores.',
    },
  ],
  sizes: [
    {
      title: 'Memory of collections',
      command: 'collection-sizes.ts',
      text:
        'bytes in Jackdaw / in Valkey, at the worst moment while a collection of these items is created, grows or ' +
        'shrinks to this length. Goal: at most 1.5 from 1 kB on, if the items average 64 bytes or more.',
    },
  ],
  invalidation: [
    {
      title: 'Invalidation in a cluster',
      command: 'invalidation-cluster.ts',
      quick: '--entries 100000',
      text:
        'three members have ten million keys, and one million are invalidated. The pause is the longest PING. ' +
        'Goals: invisible after 50 ms, removed after 10 s, and pauses of at most 20 ms.',
    },
    {
      title: 'Invalidation by prefix in one store',
      command: 'invalidation.ts --entries 1000000',
      text: 'a tenth of the keys is invalidated. Goals: rules make a GET at most 10 % slower, and a step takes at most 20 ms.',
    },
    {
      title: 'Invalidation by tag in one store',
      command: 'invalidation.ts --entries 1000000 --tags',
      text: 'the same with tags.',
    },
  ],
  near: [{ title: 'Reads and their delay', command: 'near-cache.ts', text: 'the Node.js client and three members.' }],
  console: [
    {
      title: 'Time until data is shown',
      command: 'console.ts',
      quick: '--keys 50000',
      text: 'Chromium loads each view five times from one member with a million keys. Goal: 300 ms.',
    },
    {
      title: 'Cost of the samples',
      command: 'sample-cost.ts --requests 1000000',
      quick: '--rounds 1',
      text: 'CPU time in ns per request, without and with the samples for Top and `jackdaw_misses_total`. Median and range of the rounds.',
    },
  ],
  scale: [
    {
      title: 'From 3 to 100 members',
      command: 'scale.ts --no-limits',
      quick: '--members 3,10',
      text: 'one run of each size. Goals: turns of at most 50 ms, and at most 250 idle messages a second.',
    },
  ],
} satisfies Record<string, readonly Run[]>

/** Runs the programs of a subject in turn. Rejects if one fails or takes more than 30 minutes. */
export async function measurePrograms(subject: keyof typeof RUNS, plan: Plan): Promise<Section[]> {
  const runs: readonly Run[] = RUNS[subject]
  const sections: Section[] = []
  for (const { title, text, command, quick, core } of runs) {
    const line = plan.quick && quick !== undefined ? `${command} ${quick}` : command
    console.error(`${subject}: ${line}`)
    const args = ['--cpu-list', String(core ?? BOTH_CORES), process.execPath, ...`bench/${line}`.split(' ')]
    const [head, ...rows] = parseTable(await runProgram('taskset', args, LIMIT_MS, OPTIONS))
    sections.push({ title, text: `\`node bench/${line}\`: ${text}`, head, rows, notes: [] })
  }
  return sections
}
