/**
 * Executes operations at the primary of their slot, and waits for the requested acknowledgement
 * and for the disk.
 *
 * If no replica could acknowledge a write, the write is rejected before it is executed. If the
 * acknowledgement does not arrive in time, the write stays, and the error says so.
 */

import { CacheError, type Done, ERRORS, type ErrorCode, failureOf } from '../../model/errors.ts'
import type { Timing } from '../../model/timing.ts'
import {
  AckMode,
  copyOutcome,
  type OnOutcome,
  Op,
  type Operation,
  type Outcome,
  operationRow,
  strongestAck,
} from '../operation.ts'
import type { SlotOwnership } from '../ownership.ts'
import { NoRoomError } from '../response-room.ts'
import { LEASE_CONFIRM_MS } from '../stampede-leases.ts'
import type { DiskWait } from './disk-wait.ts'
import { writesRefused } from './operation-check.ts'
import type { Effect, OperationRunner } from './operation-runner.ts'
import type { WriteGate } from './write-gate.ts'

export type Finished = (error: CacheError | null) => void

const NO_EFFECT: Effect = { asked: false, wrote: false }
const WRITTEN: Effect = { asked: true, wrote: true }
const nothing = (): void => {}

export class Executor {
  readonly #operations: OperationRunner
  readonly #ownership: SlotOwnership
  readonly #disk: DiskWait
  readonly #gate: WriteGate

  constructor(operations: OperationRunner, ownership: SlotOwnership, disk: DiskWait, gate: WriteGate) {
    this.#gate = gate
    this.#disk = disk
    this.#operations = operations
    this.#ownership = ownership
  }

  /**
   * Executes one operation. Calls `done` immediately, or once replicas or the disk have confirmed
   * the write, at the latest after `confirmMs`. Returns the size in bytes of the result that is
   * held in memory during that wait.
   */
  run(operation: Operation, slot: number, confirmMs: number, done: Done<Outcome>): number {
    const writes = operationRow(operation.code)?.writes === true
    if (writes && this.#refusesWrites) {
      done(this.#refusal(), null)
      return 0
    }
    const needsDisk = this.#disk.delays(operation)
    if ((operation.ack === AckMode.Local && !needsDisk) || !writes) {
      reportOutcome(this.#operations.run(operation, slot), done)
      return 0
    }
    if (operation.code === Op.Lease) return this.#lease(operation, slot, confirmMs, done)
    let saved: Outcome
    let keptBytes = 0
    const run = (): Effect => {
      saved = copyOutcome(this.#operations.run(operation, slot))
      keptBytes = saved.entry?.bytes ?? 0
      return { asked: saved.error === null, wrote: saved.written }
    }
    this.#confirmed(run, slot, operation.ack, needsDisk, confirmMs, operation.timing, (error) => {
      if (error === null) reportOutcome(saved, done)
      else done(error, null)
    })
    return keptBytes
  }

  get #refusesWrites(): boolean {
    return this.#ownership.refusesWrites || this.#gate.refuses
  }

  #refusal(): CacheError {
    return this.#ownership.refusesWrites ? writesRefused() : this.#gate.refusal()
  }

  /**
   * Executes a request for a stampede lease. A new lease is reported only after a replica has it,
   * so that a new primary does not grant a second lease after a failover. If no replica
   * acknowledges in time, the client still gets the lease. Withholding the lease would leave nobody
   * to compute the value, because the stored lease blocks all other clients.
   */
  #lease(operation: Operation, slot: number, confirmMs: number, done: Done<Outcome>): number {
    const outcome = this.#operations.run(operation, slot)
    if (!outcome.written || !this.#ownership.canAcknowledge(slot)) {
      reportOutcome(outcome, done)
      return 0
    }
    const saved = copyOutcome(outcome)
    this.#ownership.waitForAck(slot, false, Math.min(confirmMs, LEASE_CONFIRM_MS), () => done(null, saved))
    return saved.entry?.bytes ?? 0
  }

  /**
   * Executes a transaction: all operations in order and without interruption. A failed `Op.Require`
   * skips the operations that depend on it.
   */
  runAll(list: readonly Operation[], slot: number, confirmMs: number, each: OnOutcome, done: Finished): void {
    const refusal = this.#operations.refusalOf(list)
    if (this.#refusesWrites && list.some(({ code }) => operationRow(code)?.writes)) done(this.#refusal())
    else if (refusal !== null) done(unchangedError(refusal))
    else
      this.#confirmed(
        () => this.#operations.runAll(list, each),
        slot,
        strongestAck(list),
        this.#disk.isOn && list.some((operation) => this.#disk.delays(operation)),
        confirmMs,
        list[0]?.timing ?? null,
        done,
      )
  }

  /**
   * Calls `run`, which executes a script or transaction, and waits for replicas and the disk. `run`
   * returns false if there is nothing to confirm.
   */
  runFunction(
    run: (operations: OperationRunner) => boolean,
    slot: number,
    ack: AckMode,
    confirmMs: number,
    timing: Timing | null,
    done: Finished,
  ): void {
    const runWithOperations = (): Effect => (run(this.#operations) ? WRITTEN : NO_EFFECT)
    this.#confirmed(runWithOperations, slot, ack, 'if changed', confirmMs, timing, done)
  }

  /**
   * The number of changes in the disk log so far. A caller reads it before a script starts, and
   * passes it to `confirmEarlierWrites`.
   */
  get diskChanges(): number {
    return this.#disk.changes
  }

  /**
   * Waits until replicas and the disk have the writes of a script that ran with pauses and has now
   * ended. `diskChanges` is the number of changes in the disk log when the script began.
   */
  confirmEarlierWrites(slot: number, ack: AckMode, diskChanges: number, confirmMs: number, done: Finished): void {
    const logged = this.#disk.unlessDropped(diskChanges, done)
    const finished = this.#disk.changes > diskChanges ? this.#disk.join(confirmMs, logged) : logged
    if (ack === AckMode.Local) finished(null)
    else if (!this.#ownership.isPrimary(slot) || !this.#ownership.canAcknowledge(slot)) finished(notConfirmed())
    else this.#confirm(slot, ack, true, confirmMs, finished)
  }

  /**
   * Calls `run`, and then waits until its writes are on the replicas that `ack` requires and, if
   * `needsDisk` says so, on disk. If `ack` requires a replica and the slot has none, fails without
   * calling `run`.
   */
  #confirmed(
    run: () => Effect,
    slot: number,
    ack: AckMode,
    needsDisk: boolean | 'if changed',
    confirmMs: number,
    timing: Timing | null,
    done: Finished,
  ): void {
    if (ack !== AckMode.Local && !this.#ownership.canAcknowledge(slot)) {
      done(noReplicas())
      return
    }
    const { changes } = this.#disk
    let effect = NO_EFFECT
    let acknowledge = nothing
    if (ack === AckMode.Local) effect = run()
    else
      acknowledge = this.#ownership.unacknowledged(() => {
        effect = run()
      })
    const { asked, wrote } = effect
    const waitsForDisk = needsDisk === 'if changed' ? this.#disk.changes > changes : needsDisk && asked
    const logged = this.#disk.unlessDropped(changes, done)
    const finished = waitsForDisk ? this.#disk.join(confirmMs, logged) : logged
    if (ack === AckMode.Local || !asked) {
      if (waitsForDisk && this.#disk.isOn) timing?.wait('disk')
      acknowledge()
      finished(null)
      return
    }
    timing?.enter('replicate')
    this.#confirm(slot, ack, wrote, confirmMs, (error) => {
      if (error === null) acknowledge()
      finished(error)
    })
  }

  /**
   * Waits until the replicas have acknowledged all writes so far. If the request wrote nothing, a
   * no-op is replicated instead. Its acknowledgement proves that this member is still the primary,
   * and that the request's result does not depend on a write that the replicas lack.
   */
  #confirm(slot: number, ack: AckMode, wrote: boolean, confirmMs: number, done: Finished): void {
    if (!wrote) this.#ownership.writeNoOp(slot)
    this.#ownership.waitForAck(slot, ack === AckMode.All, confirmMs, (confirmed) => {
      if (confirmed) done(null)
      else done(wrote ? notConfirmed() : leadershipNotConfirmed())
    })
  }
}

/** Passes an outcome to `done`, or a `CacheError` if the outcome has an error code. */
export function reportOutcome(outcome: Outcome, done: Done<Outcome>): void {
  if (outcome.error === null) done(null, outcome)
  else if (outcome.error === 'RESPONSE_TOO_LARGE') done(new NoRoomError(outcome.length), null)
  else if (outcome.error === 'COLLECTION_TOO_LARGE') done(failureOf(outcome.error, outcome.length), null)
  else done(unchangedError(outcome.error), null)
}

/** Creates the error for a request that was not executed, with the standard message of its code. */
export function unchangedError(code: ErrorCode): CacheError {
  return new CacheError(code, MESSAGES[code] ?? ERRORS[code].meaning)
}

const MESSAGES: Partial<Record<ErrorCode, string>> = {
  OUT_OF_MEMORY: 'the memory limit is reached and nothing may be evicted',
  KEY_NOT_FOUND: 'no value is stored under the key',
  NOT_AN_INTEGER: 'value is not an integer or out of range',
  NOT_A_NUMBER: 'value is not a decimal number',
  OVERFLOW: 'the sum is out of range',
  VALUE_TOO_LARGE: 'the value would be over the limit',
  OUTCOME_UNKNOWN: 'the response was lost, and the key has changed since: the write may have been executed',
}

function noReplicas(): CacheError {
  return new CacheError('NO_REPLICAS', 'no replica of the key can be reached: nothing was written')
}

export function notConfirmed(): CacheError {
  return new CacheError('NOT_CONFIRMED', 'written, but the replicas or the disk did not acknowledge it in time')
}

function leadershipNotConfirmed(): CacheError {
  return new CacheError('TRY_AGAIN', 'nothing was written: no replica confirmed that this member is still the primary')
}
