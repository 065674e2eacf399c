/** A third of the mutants: see chaos/mutant-suite.ts. */
import { mutantSuite } from './chaos/mutant-suite.ts'

mutantSuite(2).run()
