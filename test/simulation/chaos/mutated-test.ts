/**
 * `node test/simulation/chaos/mutated-test.ts NAME` runs the test that a mutant names. With
 * `--control`, the product stays unchanged.
 */
import '../../support/few-slots.ts'
import { MUTANTS } from './mutants.ts'
import { rewrite } from './rewrites.ts'
import { selectTests } from './selected-tests.ts'

const name = process.argv[2] ?? ''
const mutant = MUTANTS[name]
if (mutant === undefined || !('file' in mutant)) throw new Error(`there is no mutant ${name} with a test`)
if (!process.argv.includes('--control')) rewrite(mutant.rewrites)
selectTests(mutant.test)
await import(`../${mutant.file}`)
