/** `npm run model-check -- [STEPS]`: checks all histories of `store.ts` with up to 6 steps. */
import { explore } from './store.ts'

const steps = Number(process.argv[2] ?? 6)
const { states, counterexample } = explore(steps)
console.log(`${states} states in histories of up to ${steps} steps`)
console.log(counterexample === null ? '1 passed, 0 failed' : `${counterexample.join('\n')}\n0 passed, 1 failed`)
process.exitCode = counterexample === null ? 0 : 1
