/**
 * Compares the store with a JavaScript Map, with ten million entries: runs `bench/store.ts` and
 * parses its table.
 */
import { runProgram } from './children.ts'
import { SERVER_CORE } from './machine.ts'
import { parseTable, type Section } from './report.ts'
import type { Plan } from './rounds.ts'

const PROGRAM = new URL('store.ts', import.meta.url).pathname
/** A Map has at most 2^24 entries. */
const ENTRIES = 10_000_000
const QUICK_ENTRIES = 200_000
/** A round takes minutes, and the results differ little. */
const MOST_ROUNDS = 3
const ROUND_LIMIT_MS = 20 * 60_000
/**
 * The Map stores its strings and Buffers on the JavaScript heap, which needs more than the default
 * size.
 */
const HEAP_MIB = 12_288

export async function measureStore(plan: Plan): Promise<Section> {
  const entries = plan.quick ? QUICK_ENTRIES : ENTRIES
  const rounds = Math.min(plan.rounds, MOST_ROUNDS)
  console.error(`store: rounds: ${rounds}, each takes minutes`)
  const args = [
    '--cpu-list',
    String(SERVER_CORE),
    process.execPath,
    PROGRAM,
    '--entries',
    String(entries),
    '--rounds',
    String(rounds),
  ]
  const printed = await runProgram('taskset', args, rounds * ROUND_LIMIT_MS, {
    env: { ...process.env, NODE_OPTIONS: `--max-old-space-size=${HEAP_MIB}` },
  })
  const [head, ...rows] = parseTable(printed)
  return {
    title: 'Store without network: pauses and search',
    text:
      `\`node bench/store.ts --entries ${entries} --rounds ${rounds}\`: medians of ${rounds} rounds. The file explains each row. ` +
      'Goals: pauses under churn of at most 5 ms (p99.9) and 20 ms (maximum), and a first page of 100 keys within 5 ms.',
    head,
    rows,
    notes: [],
  }
}
