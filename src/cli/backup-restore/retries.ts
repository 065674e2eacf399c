/** Retries for the steps of a transfer, which must outlast a failover. */
import { setTimeout as sleep } from 'node:timers/promises'
import { JackdawError, NoReplicasError, ServerError } from '../../client/index.ts'

/** Before each retry. */
const PAUSES_MS = [0, 0, 500, 1000, 2000, 4000, 4000]

/** A second execution of `step` must do no harm. */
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

/** After a crash, writes are not confirmed, and a primary or the replicas are missing. */
function mayPass(error: unknown): boolean {
  if (error instanceof NoReplicasError || (error instanceof ServerError && error.transient)) return true
  return error instanceof JackdawError && error.touched !== 'no'
}
