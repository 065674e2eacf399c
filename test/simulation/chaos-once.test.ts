/**
 * Chaos, seeds beyond 200 that broke an invariant once: see chaos/suite.ts.
 */
// deadline: 240 s
import { onceSuite } from './chaos/suite.ts'

onceSuite().run()
