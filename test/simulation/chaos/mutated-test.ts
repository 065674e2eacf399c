/** `node test/simulation/chaos/mutated-test.ts NAME` runs the test file that a mutant names. */
import '../../support/few-slots.ts'
import { MUTANTS } from './mutants.ts'
import { rewrite } from './rewrites.ts'

const name = process.argv[2] ?? ''
const mutant = MUTANTS[name]
if (mutant === undefined || !('file' in mutant)) throw new Error(`there is no mutant ${name} with a test`)
rewrite(mutant.rewrites)
await import(`../${mutant.file}`)
