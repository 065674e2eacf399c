/** Chaos, the seeds of `npm test`: see chaos/chaos.ts. */
import '../support/few-slots.ts'
import { QUICK_SEEDS } from './chaos/plan.ts'
import { chaosSuite } from './chaos/suite.ts'

chaosSuite(QUICK_SEEDS.from, QUICK_SEEDS.to).run()
