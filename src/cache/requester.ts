/**
 * Requester: the client of a request, and the one rule for dropping a request because its client
 * has given up. Such a client may have written newer values on another connection.
 *
 * Each place where a request waits calls `isAbandoned` afterwards, and fails the request with
 * `ABANDONED`. `connections/abandonment.ts` finds out what the close of a socket means.
 */
import { CacheError } from '../model/errors.ts'
import { HALF_CLOSE_MS } from './options.ts'

/** One error object for all requests, because creating a stack trace is expensive. */
export const ABANDONED: CacheError = new CacheError(
  'TRY_AGAIN',
  'the client closed its connection while requests were waiting: those with this reply or none were not executed',
)

export interface Requester {
  /**
   * Whether the client has closed its side, or its deadline has passed. That ends a wait for other
   * clients, such as that of BLPOP. It is no reason to drop a request.
   */
  readonly gone: boolean
  /** Whether the client no longer wants its requests executed. Call `isAbandoned` instead. */
  hasGivenUp(): boolean
  /**
   * True if the client calls `Cluster.sync` after its last write, so that the individual writes
   * need not wait for the disk.
   */
  readonly syncsLater?: boolean
  /** Set if the client may begin a transaction over several slots before the last one has ended. */
  readonly chain?: Chain
}

/**
 * A client's unanswered requests that need locks. `locks/holder/scheduler.ts` keeps their order.
 * While one runs on working copies, the client may begin only further ones, which join the chain.
 */
export interface Chain {
  /** Identifies the latest request on working copies. `null` if there is none. */
  last: object | null
  /** By slot: the latest request in parts. */
  readonly bySlot: Map<number, object>
  /** True if the client has lost a permission. Transactions that wait for a predecessor fail. */
  isRevoked: boolean
  /** During a pause, the writes among them keep waiting. */
  readonly server: { readonly pause: object | null }
}

/** Whether the client's next transaction must join a chain. */
export function isChained(requester: Requester | null): boolean {
  return requester?.chain?.last != null
}

/** Whether a request must be dropped after a wait of `waitedMs`. */
export function isAbandoned(
  { requester }: { readonly requester: Pick<Requester, 'hasGivenUp'> | null },
  waitedMs: number,
): boolean {
  return waitedMs >= HALF_CLOSE_MS && requester?.hasGivenUp() === true
}
