/**
 * Chaos, seeds 51 to 100: see chaos/chaos.ts.
 */
import { chaosSuite } from './chaos/suite.ts'

chaosSuite(51, 100).run()
