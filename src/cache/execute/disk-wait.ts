/**
 * Disk wait: with `persistSync: always`, the response to a write waits until the write is on the
 * disk of its primary. The write is visible before that, and other requests go on.
 */
import { CacheError } from '../../model/errors.ts'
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
   * The number of changes in the disk log. Comparing two readings tells whether code has written.
   */
  get changes(): number {
    return this.#store.log?.changes ?? 0
  }

  /**
   * Whether the response to this operation must wait for the disk. A lease never waits: it is part
   * of a read, and a restart may lose it.
   */
  delays(operation: Operation): boolean {
    if (!this.isOn) return false
    const { code, requester } = operation
    return operationRow(code)?.writes === true && code !== Op.Lease && requester?.syncsLater !== true
  }

  /**
   * Starts a wait of at most `timeoutMs` until all changes so far are on disk. Returns a callback
   * for the result of the request. `done` is called when the wait has ended and that callback was
   * called.
   */
  join(timeoutMs: number, done: Finished): Finished {
    // Within a script (an open atomic unit), a flush does not wait. The script waits at its end.
    if (!this.isOn || this.#store.unit.isOpen) return done
    let first: CacheError | null | undefined
    const finished: Finished = (error) => {
      if (first === undefined) first = error
      else done(first ?? error)
    }
    this.#store.log?.whenSynced(timeoutMs, (isSynced) => finished(isSynced ? null : notOnDisk()))
    return finished
  }
}

function notOnDisk(): CacheError {
  return new CacheError('NOT_CONFIRMED', 'written in memory, but the disk has failed or is too slow')
}
