/**
 * Chaos, seeds 125 to 200: see chaos/chaos.ts.
 */
import { chaosSuite } from './chaos/suite.ts'

chaosSuite(125, 200).run()
