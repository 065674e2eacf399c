/**
 * Chaos, seeds 1 to 50: see chaos/chaos.ts.
 */
import { chaosSuite } from './chaos/suite.ts'

chaosSuite(1, 50).run()
