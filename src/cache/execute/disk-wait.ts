/**
 * Disk wait: with `persistSync: always`, the response to a write waits until the write is on the
 * disk of its primary. The write is visible before that, and other requests go on.
 */
import { CacheError } from '../../model/errors.ts'
import type { ReplyGate } from '../../model/reply-gate.ts'
import type { Store } from '../../store/index.ts'
import { Op, type Operation, operationRow } from '../operation.ts'

type Finished = (error: CacheError | null) => void

export class DiskWait {
  readonly #store: Pick<Store, 'log' | 'unit'>

  constructor(store: Pick<Store, 'log' | 'unit'>) {
    this.#store = store
  }

  get isOn(): boolean {
    return this.#store.log?.syncsWrites === true
  }

  /**
   * The number of changes in the disk log so far. Callers read it before and after running a
   * request to find out whether the request has written anything.
   */
  get changes(): number {
    return this.#store.log?.changes ?? 0
  }

  /**
   * Returns `done`, or a callback that fails it if the log of a store has dropped changes since
   * `changes` was read. A unit that has passed the write gate can still be too large for the log,
   * or pause while the disk fails.
   */
  unlessDropped(changes: number, done: Finished): Finished {
    const { log } = this.#store
    const isDropped = log?.hasGap === true && log.changes > changes && log.admission === 'refuse'
    return isDropped ? (error) => done(error ?? notOnDisk()) : done
  }

  /**
   * Whether the response to this operation must wait for the disk. A request for a stampede lease
   * never waits, because it is part of a read, and losing the lease in a restart is acceptable.
   */
  delays(operation: Operation): boolean {
    if (!this.isOn) return false
    const { code, requester } = operation
    return operationRow(code)?.writes === true && code !== Op.Lease && requester?.syncsLater !== true
  }

  /**
   * Waits for two events: the sync of all changes so far to the disk, which may take at most
   * `timeoutMs`, and the end of the caller's request. The caller reports the end of its request by
   * calling the returned function. After both events, `done` is called with the first error that
   * occurred, or with `null`.
   */
  join(timeoutMs: number, done: Finished): Finished {
    // A FLUSHDB within a script (an open atomic unit) does not wait for the disk, because the
    // script as a whole waits for the disk at its end.
    if (!this.isOn || this.#store.unit.isOpen) return done
    let first: CacheError | null | undefined
    const finished: Finished = (error) => {
      if (first === undefined) first = error
      else done(first ?? error)
    }
    this.#store.log?.whenSynced(timeoutMs, (isSynced) => finished(isSynced ? null : notOnDisk()))
    return finished
  }

  /** Like `join`, but the second event is that `replyGate` lets replies pass. */
  sync(replyGate: ReplyGate, timeoutMs: number, done: Finished): void {
    const synced = this.join(timeoutMs, done)
    // A script cannot wait. Its own reply passes the gate.
    if (this.#store.unit.isOpen) synced(null)
    else replyGate.after(() => synced(null))
  }
}

export function notOnDisk(): CacheError {
  return new CacheError('NOT_CONFIRMED', 'written in memory, but the disk has failed or is too slow')
}
