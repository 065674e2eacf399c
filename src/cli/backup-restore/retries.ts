/** Retries for the steps of a backup or a restore, which must outlast a failover. */
import { setTimeout as sleep } from 'node:timers/promises'
import { JackdawError, NoReplicasError, ServerError } from '../../../packages/client/src/index.ts'

/** The pause before each retry. */
const PAUSES_MS = [0, 0, 500, 1000, 2000, 4000, 4000]

/** Runs `step`, and retries it after temporary errors. `step` must be idempotent. */
export async function withRetries<Result>(step: () => Promise<Result>): Promise<Result> {
  for (const pauseMs of PAUSES_MS) {
    try {
      return await step()
    } catch (error) {
      if (!mayPass(error)) throw error
      await sleep(pauseMs)
    }
  }
  return step()
}

/**
 * Whether an error is temporary, so that a retry may succeed. A failover causes such errors: a
 * missing primary or replica, or a write that was not confirmed or has an unknown outcome.
 */
function mayPass(error: unknown): boolean {
  if (error instanceof NoReplicasError || (error instanceof ServerError && error.transient)) return true
  // A primary refuses writes while its volume fails, and large ones while a replica lags behind.
  if (error instanceof ServerError && ['MISCONF', 'BACKLOGFULL'].includes(error.replyCode)) return true
  return error instanceof JackdawError && error.touched !== 'no'
}
