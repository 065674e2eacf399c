/**
 * Chaos, seeds 33 to 38: see chaos/chaos.ts. `npm test` runs these, because they include runs with
 * volumes.
 */
import { chaosSuite } from './chaos/suite.ts'

chaosSuite(33, 38).run()
