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
      text: 'the file explains each row.',
    },
  ],
  disk: [
    {
      title: 'Data on disk: recovery, disk space and pauses',
      command: 'disk.ts --entries 10000000',
      quick: '--entries 200000',
      core: SERVER_CORE,
      text: 'the file explains each row.',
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
      text: 'CPU time of a pipelined SET, without and with another member that observes the changes.',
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
        'shrinks to this length.',
    },
  ],
  invalidation: [
    {
      title: 'Invalidation in a cluster',
      command: 'invalidation-cluster.ts',
      quick: '--entries 100000',
      text: 'three members have ten million keys, and one million are invalidated. The pause is the longest PING.',
    },
    {
      title: 'Invalidation by prefix in one store',
      command: 'invalidation.ts --entries 1000000',
      text: 'a tenth of the keys is invalidated.',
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
      text: 'Chromium loads each view five times from one member with a million keys.',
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
      command: 'scale.ts',
      quick: '--members 3,10',
      text: 'one run of each size.',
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
