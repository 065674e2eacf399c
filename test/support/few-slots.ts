/** For `node --import`: loads the product with fewer slots. See `runner.ts`. */
import { FEW_SLOTS, fewerSlots, rewrite } from '../simulation/chaos/rewrites.ts'

rewrite([fewerSlots(FEW_SLOTS)])
