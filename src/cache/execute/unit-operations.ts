/**
 * Unit operations: checks, executes and counts the operations of one attempt of an atomic request.
 */
import type { UnitAdmission } from '../../model/atomic-unit.ts'
import { type Attempt, FINAL_ATTEMPT } from '../attempt.ts'
import type { AtomicRequest, Execute } from '../cache.ts'
import type { Context } from '../context.ts'
import { Counters } from '../counters.ts'
import { type Operation, type Outcome, operationRow } from '../operation.ts'
import { DirectAttempt } from './direct-attempt.ts'
import type { OperationCheck } from './operation-check.ts'
import type { OperationRunner } from './operation-runner.ts'
import type { WriteGate } from './write-gate.ts'

export type Unit = Pick<AtomicRequest, 'origin' | 'stores' | 'run'>

/** What the units of a member share. */
export interface UnitHost extends Pick<Context, 'store' | 'ownership'> {
  /** Executes operations on the store of this member. */
  readonly operations: OperationRunner
  readonly check: OperationCheck
  readonly gate: WriteGate
  readonly counters: Counters
}

export class UnitOperations {
  readonly #host: UnitHost
  readonly #entries: OperationRunner
  readonly #request: Unit
  readonly #attempt: Attempt
  readonly #direct: DirectAttempt | null
  /** `null` if an earlier request has counted the operations. */
  readonly #counters: Counters | null
  readonly #refusesWrites: boolean
  /**
   * The memory decision of the request's first write: granted or refused. It is kept only if the
   * request pauses and continues asynchronously, so that the writes after the pause get the same
   * decision.
   */
  #admission: UnitAdmission | null = null

  constructor(host: UnitHost, entries: OperationRunner, request: Unit, attempt: Attempt, isRepeat: boolean) {
    this.#host = host
    this.#entries = entries
    this.#request = request
    this.#attempt = attempt
    this.#direct = attempt instanceof DirectAttempt ? attempt : null
    this.#counters = isRepeat ? null : attempt === FINAL_ATTEMPT ? host.counters : new Counters()
    // Check the local write gate only if the request runs directly on this member's entries. A
    // transaction over several slots learns of failing disks from the responses to its locks.
    this.#refusesWrites = entries === host.operations && host.gate.refuses
  }

  /** Runs the request as one atomic unit. */
  run(): Promise<void> | void {
    return this.#entries.asUnit(this.#request.stores, () => {
      const host = this.#host
      const attempt = this.#attempt
      const counters = this.#counters
      this.#direct?.begin()
      try {
        const rest = this.#request.run(this.#execute, attempt)
        if (rest instanceof Promise) this.#admission = host.store.unit.admission
        if (counters !== null && counters !== host.counters) this.#countLater(counters)
        return rest
      } finally {
        this.#direct?.end()
        if (this.#direct !== null || attempt.findsKeys) host.ownership.noteScript()
      }
    })
  }

  readonly #execute: Execute = (operation) => {
    const { check, gate } = this.#host
    operation.origin = this.#request.origin
    const refusal = check.refusalOf(operation)
    if (refusal !== null) throw refusal
    if (this.#refusesWrites && operationRow(operation.code)?.writes) throw gate.refusal()
    this.#direct?.check(operation)
    return this.#admission === null ? this.#runCounted(operation) : this.#runAfterPause(operation, this.#admission)
  }

  #runAfterPause(operation: Operation, admission: UnitAdmission): Outcome {
    const { unit } = this.#host.store
    return unit.run(admission, () => {
      const outcome = this.#runCounted(operation)
      this.#admission = unit.admission
      return outcome
    })
  }

  #runCounted(operation: Operation): Outcome {
    const outcome = this.#entries.runInUnit(operation)
    this.#direct?.noteSize()
    this.#counters?.count(operation.code)
    this.#counters?.countRead(operation.code, outcome)
    return outcome
  }

  #countLater(counters: Counters): void {
    this.#attempt.defer(() => this.#host.counters.addOperations(counters))
  }
}
