/** Runs `scale.ts`, which is a program of its own, and reads the table that it prints. */
import { type ChildOptions, runProgram } from './children.ts'
import { BOTH_CORES } from './machine.ts'
import { parseTable, type Section } from './report.ts'
import type { Plan } from './rounds.ts'

const LIMIT_MS = 30 * 60_000
const OPTIONS: ChildOptions = { cwd: `${import.meta.dirname}/..`, killSignal: 'SIGTERM' }

/** Rejects if the program fails or takes more than 30 minutes. */
export async function measureScale(plan: Plan): Promise<Section> {
  const line = plan.quick ? 'scale.ts --members 3,10' : 'scale.ts'
  console.error(`scale: ${line}`)
  const args = ['--cpu-list', BOTH_CORES, process.execPath, ...`bench/${line}`.split(' ')]
  const [head, ...rows] = parseTable(await runProgram('taskset', args, LIMIT_MS, OPTIONS))
  return {
    title: 'From 3 to 100 members',
    text: `\`node bench/${line}\`: one run of each size.`,
    head,
    rows,
    notes: [],
  }
}
