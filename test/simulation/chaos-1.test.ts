/**
 * Chaos, seeds 1 to 32: see chaos/chaos.ts.
 */
import { chaosSuite } from './chaos/suite.ts'

chaosSuite(1, 32).run()
