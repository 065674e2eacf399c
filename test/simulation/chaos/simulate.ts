/**
 * `npm run simulate`: runs many seeds, on all processors.
 *
 *     npm run simulate -- --seeds 10000 [--from 1]      prints the seeds that fail, and how to replay them
 *     npm run simulate -- --seed 148 [--trace]          runs one seed, with the logs of the members and all requests
 *     npm run simulate -- --mutant NAME [--seeds 1000]  searches for a seed that finds a mutant (mutants.ts)
 *
 * `--slots N` runs with another number of slots than 256 (16384 is the product's own). Ends with 1
 * if a seed failed, or a mutant was not found.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { MUTANTS } from './mutants.ts'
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
    mutant: { type: 'string' },
    slots: { type: 'string' },
    trace: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})

/** Counts the results of the seeds. */
class Tally {
  through = 0
  readonly failed: number[] = []
  virtualMs = 0

  take(outcome: Outcome): void {
    this.through++
    this.virtualMs += outcome.virtualMs
    if (!outcome.failed) return
    this.failed.push(outcome.seed)
    if (values.mutant === undefined) tell(outcome)
  }
}

function tell({ seed, plan, story, trace }: Outcome): void {
  console.log(`\n${plan}\n${story.slice(0, 10).join('\n')}`)
  if (story.length > 10) console.log(`and ${story.length - 10} more`)
  console.log(`trace ${trace}; replay: npm run simulate -- --seed ${seed} --trace`)
}

/** Runs every `step`th seed in a process of its own. */
function runSome(from: number, to: number, step: number, tally: Tally, children: Set<ChildProcess>): Promise<void> {
  const passed = [
    values.mutant === undefined ? [] : ['--mutant', values.mutant, '--stop'],
    values.slots === undefined ? [] : ['--slots', values.slots],
  ]
  const child = spawn(process.execPath, [SEMI_SPACE, SEEDS, String(from), String(to), String(step), ...passed.flat()], {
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
  if (tally.failed.length > 0) console.log(`failed: ${tally.failed.sort((a, b) => a - b).join(', ')}`)
  const found = tally.failed.length > 0
  if (values.mutant !== undefined)
    console.log(found ? `${values.mutant} is found by seed ${tally.failed[0]}` : `${values.mutant} survived`)
  if (found === (values.mutant === undefined)) process.exitCode = 1
}

function help(): void {
  console.log(
    'npm run simulate -- [--seeds N] [--from K] [--seed S] [--mutant NAME] [--slots N] [--trace]\n\nInvariants:',
  )
  for (const [name, meaning] of Object.entries(INVARIANTS)) console.log(`  ${name}: ${meaning}`)
  console.log('\nMutants:')
  for (const [name, mutant] of Object.entries(MUTANTS))
    console.log(`  ${name}: ${mutant.consequence} (${'seed' in mutant ? `seed ${mutant.seed}` : mutant.file})`)
}

if (values.help) help()
else if (values.trace && values.seed !== undefined) {
  const mutant = values.mutant === undefined ? [] : ['--mutant', values.mutant]
  const slots = values.slots === undefined ? [] : ['--slots', values.slots]
  spawn(process.execPath, [SEEDS, values.seed, values.seed, '1', '--trace', ...mutant, ...slots], { stdio: 'inherit' })
} else if (values.seed !== undefined) await runAll(Number(values.seed), 1)
else await runAll(Number(values.from), Number(values.seeds ?? (values.mutant === undefined ? 200 : 1000)))
