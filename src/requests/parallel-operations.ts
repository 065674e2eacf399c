/**
 * Parallel operations: executes a request for several keys as concurrent operations. A long list is
 * started in time slices, between which other clients are served.
 */
import type { Cache } from '../cache/cache.ts'
import { type AckMode, Op, Operation, type Outcome, type Requester, returnsValue } from '../cache/operation.ts'
import { SMALL_RESULT_BYTES, UNKNOWN_BYTES } from '../cache/response-room.ts'
import type { Clock } from '../lib/clock.ts'
import { TimeSlice } from '../lib/time-slice.ts'
import type { CacheError, Done } from '../model/errors.ts'

/** Limit for the operations in progress, and for those that are started in one event-loop turn. */
const MAX_IN_PROGRESS = 500

/** The possible answers to "did the failed request change data?", from the mildest to the worst. */
const TOUCHED = ['no', 'maybe', 'yes'] as const

/**
 * Executes operations concurrently, each at its own primary. Operations on one slot keep their
 * order. When all have finished, `done` gets three things: the error that most strongly implies
 * changed data (or `null`), the code of the operation that caused that error, and whether any
 * operation has written. Once the total size of the results exceeds `SMALL_RESULT_BYTES`, further
 * operations wait for response memory.
 */
export function executeInParallel(
  cache: Pick<Cache, 'database' | 'execute' | 'keepsOrder'>,
  clock: Clock,
  operations: readonly Operation[],
  each: (index: number, outcome: Outcome) => void,
  done: (error: CacheError | null, operation: Op, partly: boolean) => void,
): void {
  /**
   * For each slot: the number of its operations that are in progress, and the operation that was
   * started last.
   */
  const slots = new Map<number, { open: number; latest: Operation }>()
  let failed: CacheError | null = null
  let failedOperation: Op = Op.Get
  let partly = false
  let resultBytes = 0
  const begin = (index: number, onFinish: () => void): boolean => {
    const operation = operations[index] as Operation
    // The memory reservation for the response (`room`) is taken from the first operation. Read it
    // anew each time, because `UserCache` sets it only when it executes that first operation.
    const { room } = operations[0] as Operation
    if (room?.isWaiting === true && slots.size > 0) return false
    const slot = operation.slotIn(cache.database)
    const onSlot = slots.get(slot) ?? { open: 0, latest: operation }
    if (onSlot.open > 0) {
      operation.batch = onSlot.latest.batch
      if (!cache.keepsOrder(operation)) return false
    }
    onSlot.open++
    onSlot.latest = operation
    slots.set(slot, onSlot)
    const finish: Done<Outcome> = (error, outcome) => {
      onSlot.open--
      if (onSlot.open === 0) slots.delete(slot)
      if (outcome !== null) {
        partly ||= outcome.written
        if (returnsValue(operation)) resultBytes += returnedBytes(operation, outcome)
        if (resultBytes > SMALL_RESULT_BYTES) operation.room?.collected(resultBytes)
        each(index, outcome)
      }
      if (error !== null && worse(error, failed)) {
        failed = error
        failedOperation = operation.code
      }
      onFinish()
    }
    if (room === null || resultBytes <= SMALL_RESULT_BYTES) cache.execute(operation, finish)
    else room.wait(UNKNOWN_BYTES, (error) => (error === null ? cache.execute(operation, finish) : finish(error, null)))
    return true
  }
  beginEach(clock, operations.length, begin, () => done(failed, failedOperation, partly))
}

/** `Outcome.length` is the size of the whole value, of which only a GET returns all. */
function returnedBytes({ code }: Operation, outcome: Outcome): number {
  return code === Op.Get ? outcome.length : (outcome.entry?.bytes ?? 0)
}

/** Deletes keys concurrently, not atomically. Returns the number of keys that existed. */
export function deleteInParallel(
  cache: Pick<Cache, 'database' | 'execute' | 'keepsOrder'>,
  clock: Clock,
  keys: readonly Buffer[],
  ack: AckMode,
  requester: Requester,
): Promise<number> {
  const operations = keys.map((key) => {
    const operation = new Operation().reset(Op.Delete).setKey(key)
    operation.ack = ack
    operation.requester = requester
    return operation
  })
  let deleted = 0
  const count = (_index: number, { existed }: Outcome): void => {
    if (existed) deleted++
  }
  return new Promise((resolve, reject) =>
    executeInParallel(cache, clock, operations, count, (error) => (error === null ? resolve(deleted) : reject(error))),
  )
}

/**
 * Executes the writes of one multi-key command. If this member is alone, all writes together are
 * atomic. In a cluster, only the writes to the same slot are atomic together. `done` gets the same
 * arguments as in `executeInParallel`.
 */
export function executeAsUnits(
  cache: Cache,
  clock: Clock,
  operations: readonly Operation[],
  each: (index: number, outcome: Outcome) => void,
  done: (error: CacheError | null, operation: Op, partly: boolean) => void,
): void {
  const { code } = operations[0] as Operation
  let partly = false
  const note = (index: number, outcome: Outcome): void => {
    partly ||= outcome.written
    each(index, outcome)
  }
  if (operations.length === 1) executeInParallel(cache, clock, operations, each, done)
  else if (cache.cluster.alone) cache.transact(operations, each, (error) => done(error, code, false))
  else executeBySlot(cache, clock, operations, note, (errors) => done(worstOf(errors), code, partly))
}

/**
 * Groups the operations by slot, and executes each group as one transaction, independently of the
 * other groups. `done` gets one error per operation, which is `null` if the operation succeeded.
 */
function executeBySlot(
  cache: Cache,
  clock: Clock,
  operations: readonly Operation[],
  each: (index: number, outcome: Outcome) => void,
  done: (errors: readonly (CacheError | null)[]) => void,
): void {
  const errors: (CacheError | null)[] = new Array(operations.length).fill(null)
  const slots = new Map<number, number[]>()
  for (const [index, operation] of operations.entries()) {
    const slot = operation.slotIn(cache.database)
    const indices = slots.get(slot)
    if (indices === undefined) slots.set(slot, [index])
    else indices.push(index)
  }
  const groups = [...slots.values()]
  const begin = (group: number, onFinish: () => void): boolean => {
    const indices = groups[group] as number[]
    const own = indices.map((index) => operations[index] as Operation)
    const finish = (error: CacheError | null): void => {
      for (const index of indices) errors[index] = error
      onFinish()
    }
    if (own.length > 1) {
      cache.transact(own, (i, outcome) => each(indices[i] as number, outcome), finish)
    } else {
      // A lone operation needs no transaction, and `execute` can forward it in a batch with others.
      cache.execute(own[0] as Operation, (error, outcome) => {
        if (outcome !== null) each(indices[0] as number, outcome)
        finish(error)
      })
    }
    return true
  }
  beginEach(clock, groups.length, begin, () => done(errors))
}

/**
 * Returns the most serious error. An error that says that data was changed ranks above one that
 * says that data may have been changed, which ranks above all others. In a tie, the first error
 * wins.
 */
export function worstOf(errors: readonly (CacheError | null)[]): CacheError | null {
  return errors.reduce((worst, error) => (error !== null && worse(error, worst) ? error : worst), null)
}

/**
 * Compares two errors by how likely it is that their request has changed data. True if that is more
 * likely for `error`, or if there is no earlier error to compare it with.
 */
function worse(error: CacheError, than: CacheError | null): boolean {
  return than === null || TOUCHED.indexOf(error.row.touched) > TOUCHED.indexOf(than.row.touched)
}

/**
 * Starts `count` tasks by calling `begin` with each index, with at most `MAX_IN_PROGRESS` tasks
 * unfinished at a time. If `begin` returns false, it is called again with the same index after an
 * earlier task has finished. Calls `done` when all tasks have finished.
 */
export function beginEach(
  clock: Clock,
  count: number,
  begin: (index: number, onFinish: () => void) => boolean,
  done: () => void,
): void {
  let open = 0
  let next = 0
  let starting = false
  let yielded = false
  let finished = false
  const slice = new TimeSlice(clock)
  const onFinish = (): void => {
    open--
    if (!starting && !yielded) start()
  }
  const start = (): void => {
    starting = true
    slice.begin()
    const sliceEnd = next + MAX_IN_PROGRESS
    while (next < count && open < MAX_IN_PROGRESS) {
      if (next === sliceEnd || slice.overNow()) {
        yielded = true
        clock.soon(goOn)
        break
      }
      open++
      if (!begin(next, onFinish)) {
        open--
        break
      }
      next++
    }
    starting = false
    if (finished || next < count || open > 0) return
    finished = true
    done()
  }
  const goOn = (): void => {
    yielded = false
    start()
  }
  start()
}
