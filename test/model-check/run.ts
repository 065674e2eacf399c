/** `npm run model-check -- [STEPS] [MUTANT]`: checks all histories of `store.ts`, of 5 steps. */
import { rewrite } from '../simulation/chaos/rewrites.ts'
import { DECISIONS, RULES } from './mutants.ts'

const [steps = '5', mutant = ''] = process.argv.slice(2)
const [find, replace = ''] = DECISIONS[mutant] ?? []
const omitted = RULES.find((rule) => rule === mutant)
if (mutant !== '' && (find ?? omitted) === undefined) throw new Error(`there is no mutant ${mutant}`)
if (find !== undefined) rewrite([{ file: 'replication/ownership/in-sync-rule.ts', find, replace }])
const { explore } = await import('./store.ts')

const { states, counterexample } = explore(Number(steps), omitted)
console.log(`${states} states in histories of up to ${steps} steps`)
console.log(counterexample === null ? '1 passed, 0 failed' : `${counterexample.join('\n')}\n0 passed, 1 failed`)
process.exitCode = counterexample === null ? 0 : 1
