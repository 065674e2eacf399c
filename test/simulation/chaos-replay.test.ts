/**
 * Chaos, seeds run more than once: see chaos/suite.ts.
 */
import { replaySuite } from './chaos/suite.ts'

replaySuite().run()
