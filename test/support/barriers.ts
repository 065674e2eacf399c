import { FaultBarrier } from '../../src/requests/fault-barrier.ts'

/** For tests in which no request may throw. */
export const THROWING = new FaultBarrier((error) => {
  throw error
})
