/** Benchmarks that are programs of their own. Each run prints one table. */
import { type ChildOptions, runProgram } from './children.ts'
import { BOTH_CORES } from './machine.ts'
import { parseTable, type Section } from './report.ts'
import type { Plan } from './rounds.ts'

const LIMIT_MS = 30 * 60_000
const OPTIONS: ChildOptions = { cwd: `${import.meta.dirname}/..`, killSignal: 'SIGTERM' }

interface Run extends Pick<Section, 'title' | 'text'> {
  /** A file of this folder, and its arguments. */
  readonly command: string
  /** Further arguments for `--quick`. */
  readonly quick?: string
}

const RUNS: Readonly<Record<'sizes' | 'scale', Run>> = {
  sizes: {
    title: 'Memory of collections',
    command: 'collection-sizes.ts',
    text:
      'bytes in Jackdaw / in Valkey, at the worst moment while a collection of these items is created, grows or ' +
      'shrinks to this length.',
  },
  scale: {
    title: 'From 3 to 100 members',
    command: 'scale.ts',
    quick: '--members 3,10',
    text: 'one run of each size.',
  },
}

/** Rejects if the program fails or takes more than 30 minutes. */
export async function measureProgram(name: keyof typeof RUNS, plan: Plan): Promise<Section> {
  const { title, text, command, quick } = RUNS[name]
  const line = plan.quick && quick !== undefined ? `${command} ${quick}` : command
  console.error(`${name}: ${line}`)
  const args = ['--cpu-list', BOTH_CORES, process.execPath, ...`bench/${line}`.split(' ')]
  const [head, ...rows] = parseTable(await runProgram('taskset', args, LIMIT_MS, OPTIONS))
  return { title, text: `\`node bench/${line}\`: ${text}`, head, rows, notes: [] }
}
