/**
 * Runs a range of seeds in this process and prints one line of JSON for each seed.
 * `simulate.ts` starts it: rewrites apply to a whole process, so each mutant needs one of its own.
 *
 *     node test/simulation/chaos/seeds.ts FROM TO STEP [--stop] [options of seed-options.ts]
 */
import '../../support/few-slots.ts'
import { parseArgs } from 'node:util'
import { MUTANTS } from './mutants.ts'
import { rewrite } from './rewrites.ts'
import { SEED_OPTIONS } from './seed-options.ts'
import type { Outcome } from './verdict.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { ...SEED_OPTIONS, stop: { type: 'boolean', default: false } },
})
const [from = 1, to = 1, step = 1] = positionals.map(Number)
if (values.slots !== undefined) Object.assign(globalThis, { simulatedSlotCount: Number(values.slots) })
const mutant = values.mutant === undefined ? undefined : MUTANTS[values.mutant]
if (values.mutant !== undefined && mutant === undefined)
  throw new Error(`no mutant ${values.mutant}; there are ${Object.keys(MUTANTS).join(', ')}`)
rewrite(mutant?.rewrites ?? [])
const run = await simulation()

for (let seed = from; seed <= to; seed += step) {
  const outcome = run(seed)
  console.log(JSON.stringify(outcome))
  if (values.stop && outcome.failed) break
}

/** Loads the product, so the rewrites must be set before. */
async function simulation(): Promise<(seed: number) => Outcome> {
  const print = values.trace === true
  const ofMutant = mutant !== undefined && 'seed' in mutant ? mutant.severalKeys : undefined
  if (values['several-keys'] !== true && ofMutant === undefined) {
    const { chaos } = await import('./chaos.ts')
    return (seed) => chaos(seed, { print, endsEarly: mutant !== undefined })
  }
  const { optionsOf, severalKeys } = await import('../several-keys/scenario.ts')
  const options = { ...optionsOf({ ...ofMutant, ...values }), print }
  return (seed) => severalKeys(seed, options)
}
