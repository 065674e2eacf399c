/**
 * Chaos, seeds 49 to 124: see chaos/chaos.ts.
 */
import { chaosSuite } from './chaos/suite.ts'

chaosSuite(49, 124).run()
