/**
 * Chaos, seeds 101 to 150: see chaos/chaos.ts.
 */
import { chaosSuite } from './chaos/suite.ts'

chaosSuite(101, 150).run()
