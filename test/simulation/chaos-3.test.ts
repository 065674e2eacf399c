/**
 * Chaos, seeds 39 to 124: see chaos/chaos.ts.
 */
import { chaosSuite } from './chaos/suite.ts'

chaosSuite(39, 124).run()
