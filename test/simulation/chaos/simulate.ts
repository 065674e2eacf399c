/**
 * `npm run simulate`: runs many seeds, on all processors.
 *
 *     npm run simulate -- --seeds 10000 [--from 1]      prints the seeds that fail, and how to replay them
 *     npm run simulate -- --seed 148 [--trace]          runs one seed, with the logs of the members and all requests
 *     npm run simulate -- --mutant NAME [--seeds 1000]  searches for a seed that finds a mutant (mutants.ts)
 *     npm run simulate -- --several-keys [--seeds 200]  checks requests for several keys (../several-keys)
 *
 * `--slots N` runs with another number of slots than 256 (16384 is the product's own). Ends with 1
 * if a seed failed, or a mutant was not found.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { KINDS } from '../several-keys/kinds.ts'
import { MUTANTS } from './mutants.ts'
import { SEED_OPTIONS } from './seed-options.ts'
import type { Outcome } from './verdict.ts'
import { INVARIANTS } from './verdict.ts'

/** Seeds run faster with a large young generation. */
const SEMI_SPACE = '--max-semi-space-size=64'
const SEEDS = fileURLToPath(new URL('./seeds.ts', import.meta.url))
const PROGRESS_EVERY = 500

const { values } = parseArgs({
  options: {
    seeds: { type: 'string' },
    from: { type: 'string', default: '1' },
    seed: { type: 'string' },
    ...SEED_OPTIONS,
    help: { type: 'boolean', default: false },
  },
})

/** The options for `seeds.ts`, except `--trace`. */
const passed = Object.entries(values)
  .filter(([name]) => name in SEED_OPTIONS && name !== 'trace')
  .map(([name, value]) => (value === true ? `--${name}` : `--${name}=${value}`))
if (values['several-keys'] !== true && (values.fault ?? values.kinds ?? values['one-slot'] ?? values.hot) !== undefined)
  throw new Error('--fault, --kinds, --one-slot and --hot need --several-keys')
/** A history of several keys fills a screen. */
const MAX_TOLD = values['several-keys'] === true ? 1 : 10

/** Counts the results of the seeds. */
class Tally {
  through = 0
  readonly failed: number[] = []
  virtualMs = 0
  undecided = 0

  take(outcome: Outcome): void {
    this.through++
    this.virtualMs += outcome.virtualMs
    this.undecided += outcome.exemptions['undecided'] ?? 0
    if (!outcome.failed) return
    this.failed.push(outcome.seed)
    if (values.mutant === undefined) tell(outcome)
  }
}

function tell({ seed, plan, story, trace }: Outcome): void {
  console.log(`\n${plan}\n${story.slice(0, MAX_TOLD).join('\n')}`)
  if (story.length > MAX_TOLD) console.log(`and ${story.length - MAX_TOLD} more`)
  console.log(`trace ${trace}; replay: npm run simulate -- ${[...passed, '--seed', seed].join(' ')} --trace`)
}

/** Runs every `step`th seed in a process of its own. */
function runSome(from: number, to: number, step: number, tally: Tally, children: Set<ChildProcess>): Promise<void> {
  const flags = values.mutant === undefined ? passed : [...passed, '--stop']
  const child = spawn(process.execPath, [SEMI_SPACE, SEEDS, String(from), String(to), String(step), ...flags], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  children.add(child)
  createInterface({ input: child.stdout }).on('line', (line) => {
    tally.take(JSON.parse(line) as Outcome)
    if (tally.through % PROGRESS_EVERY === 0) console.log(`${tally.through} seeds, ${tally.failed.length} failed`)
    // One seed is enough.
    if (values.mutant !== undefined && tally.failed.length > 0) for (const other of children) other.kill()
  })
  return new Promise((resolve, reject) => {
    child.on('close', (status, signal) => {
      children.delete(child)
      if (status === 0 || signal !== null) resolve()
      else reject(new Error(`a run of seeds from ${from} ended with ${status}`))
    })
  })
}

async function runAll(from: number, count: number): Promise<void> {
  const tally = new Tally()
  const children = new Set<ChildProcess>()
  const startedAt = performance.now()
  const processes = Math.min(count, availableParallelism())
  await Promise.all(
    Array.from({ length: processes }, (_, i) => runSome(from + i, from + count - 1, processes, tally, children)),
  )
  const seconds = (performance.now() - startedAt) / 1000
  console.log(
    `${tally.through} seeds, ${(tally.virtualMs / 3_600_000).toFixed(1)} h of virtual time in ${seconds.toFixed(0)} s: ${tally.failed.length} failed`,
  )
  if (tally.undecided > 0) console.log(`the checker gave up on ${tally.undecided} histories`)
  if (tally.failed.length > 0) console.log(`failed: ${tally.failed.sort((a, b) => a - b).join(', ')}`)
  const found = tally.failed.length > 0
  if (values.mutant !== undefined)
    console.log(found ? `${values.mutant} is found by seed ${tally.failed[0]}` : `${values.mutant} survived`)
  if (found === (values.mutant === undefined)) process.exitCode = 1
}

function help(): void {
  console.log(
    'npm run simulate -- [--seeds N] [--from K] [--seed S] [--mutant NAME] [--slots N] [--trace]\n' +
      '  [--several-keys [--fault none|kill|pause|update] [--kinds KIND,...] [--one-slot] [--hot]]\n\n' +
      `Kinds: ${Object.keys(KINDS).join(', ')}\n\nInvariants:`,
  )
  for (const [name, meaning] of Object.entries(INVARIANTS)) console.log(`  ${name}: ${meaning}`)
  console.log('\nMutants:')
  for (const [name, mutant] of Object.entries(MUTANTS))
    console.log(`  ${name}: ${mutant.consequence} (${'seed' in mutant ? `seed ${mutant.seed}` : mutant.file})`)
}

if (values.help) help()
else if (values.trace && values.seed !== undefined) {
  spawn(process.execPath, [SEEDS, values.seed, values.seed, '1', '--trace', ...passed], { stdio: 'inherit' })
} else if (values.seed !== undefined) await runAll(Number(values.seed), 1)
else await runAll(Number(values.from), Number(values.seeds ?? (values.mutant === undefined ? 200 : 1000)))
