/**
 * Remote request: a request that the request router brings to the primary of its slot. The router
 * does not know its content. The request can be executed here, be encoded for another member, and
 * read the answer.
 */

import { type ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { CacheError } from '../../lib/errors.ts'
import { leaseKey } from '../../lib/stored-key.ts'
import type { Timing } from '../../lib/timing.ts'
import type { OutcomeDone } from '../cache.ts'
import { type Done, type Executor, reportOutcome } from '../execute/executor.ts'
import {
  isIdempotent,
  type OnOutcome,
  OPERATION_DELETE,
  OPERATION_SET,
  type Operation,
  type Outcome,
  operationRow,
  usesLease,
} from '../operation.ts'
import {
  ANSWER_DONE,
  type DecodedRequest,
  encodeError,
  encodeRequest,
  KIND_OPERATION,
  KIND_TRANSACTION,
  readOutcome,
  readTiming,
  TIMING_BYTES,
  writeOutcome,
  writeTiming,
} from './operation-messages.ts'

/**
 * Limit for the results of a transaction for another member. One value of the largest size fits,
 * and it is well below the largest message.
 */
export const MAX_ANSWER_BYTES = 33 * 1024 * 1024

/** A request that can be executed here. */
export interface Request {
  readonly slot: number
  /** The keys of the request. */
  readonly keys: readonly Buffer[]
  /** Memory of the request while it waits. */
  readonly bytes: number
  readonly timing: Timing | null
  /**
   * Executes the request here and answers it immediately, or after the acknowledgement, at the
   * latest after `confirmMs`.
   */
  execute(confirmMs: number): void
  /** The request was not executed. */
  fail(error: CacheError): void
}

/** A request of a client of this member, which other members can execute too. */
export interface RemoteRequest extends Request {
  /** The kind of the call to another member. */
  readonly kind: number
  readonly writes: boolean
  /** May be sent again if its response was lost. */
  readonly isIdempotent: boolean
  /** The client no longer waits. */
  readonly abandoned: boolean
  /**
   * A write was sent and its response lost. Later errors must not claim that it was not executed.
   */
  possiblyApplied: boolean
  encode(patienceMs: number, nowMs: number, sentMs: number): Buffer
  /**
   * Another member has executed it. Reads the answer after its first byte. Throws `MalformedError`.
   */
  onAnswer(reader: ByteReader): void
}

/** Operations on one slot. They own their bytes. */
abstract class OperationList {
  readonly slot: number
  protected readonly list: readonly Operation[]
  protected readonly executor: Executor

  constructor(list: readonly Operation[], slot: number, executor: Executor) {
    this.slot = slot
    this.list = list
    this.executor = executor
  }

  get keys(): Buffer[] {
    return [...this.list.flatMap(keysOf), ...this.list.filter(usesLease).map((operation) => leaseKey(operation.keyBytes()))]
  }

  get timing(): Timing | null {
    return this.list[0]?.timing ?? null
  }

  get bytes(): number {
    return this.list.reduce((sum, operation) => sum + operation.bytes, 0)
  }
}

abstract class ClientRequest extends OperationList {
  abstract readonly kind: typeof KIND_OPERATION | typeof KIND_TRANSACTION
  possiblyApplied = false

  get writes(): boolean {
    return this.list.some(({ code }) => operationRow(code)?.writes)
  }

  get abandoned(): boolean {
    return this.list[0]?.requester?.gone === true
  }

  encode(patienceMs: number, nowMs: number, sentMs: number): Buffer {
    return encodeRequest(this.kind, this.list, this.slot, patienceMs, { waitedMs: this.list[0]?.waitedMs(nowMs) ?? 0, sentMs })
  }
}

/** One operation of a client of this member. */
export class OperationRequest extends ClientRequest implements RemoteRequest {
  readonly kind = KIND_OPERATION
  readonly #operation: Operation
  readonly #done: OutcomeDone

  constructor(operation: Operation, slot: number, executor: Executor, done: OutcomeDone) {
    super([operation], slot, executor)
    this.#operation = operation
    this.#done = done
  }

  get isIdempotent(): boolean {
    return isIdempotent(this.#operation)
  }

  execute(confirmMs: number): void {
    this.executor.run(this.#operation, this.slot, confirmMs, this.#told)
  }

  onAnswer(reader: ByteReader): void {
    const outcome = readOutcome(reader)
    readTiming(reader, this.timing)
    reportOutcome(outcome, this.#told)
  }

  readonly #told: OutcomeDone = (error, outcome) => {
    const done = this.possiblyApplied ? possiblyApplied(this.#operation.code, this.#done) : this.#done
    done(error, outcome)
  }

  fail(error: CacheError): void {
    this.#told(error, null)
  }
}

/** A transaction of a client of this member. */
export class TransactionRequest extends ClientRequest implements RemoteRequest {
  readonly kind = KIND_TRANSACTION
  readonly #each: OnOutcome
  readonly #done: Done

  constructor(list: readonly Operation[], slot: number, executor: Executor, each: OnOutcome, done: Done) {
    super(list, slot, executor)
    this.#each = each
    this.#done = done
  }

  get isIdempotent(): boolean {
    // Idempotent operations in a row are not always idempotent together: a repeated read or
    // requirement would see later writes, and a repeated DELETE finds nothing.
    return !this.writes || this.list.every((operation) => operation.code === OPERATION_SET && isIdempotent(operation))
  }

  execute(confirmMs: number): void {
    this.executor.runAll(this.list, this.slot, confirmMs, this.#each, (error) => {
      if (error === null) this.#done(null)
      else this.fail(error)
    })
  }

  onAnswer(reader: ByteReader): void {
    const count = reader.u32()
    const outcomes: [number, Outcome][] = []
    for (let i = 0; i < count; i++) outcomes.push([reader.u32(), readOutcome(reader)])
    readTiming(reader, this.timing)
    for (const [index, outcome] of outcomes) this.#each(index, outcome)
    this.#done(null)
  }

  fail(error: CacheError): void {
    this.#done(this.possiblyApplied ? doubted(error) : error)
  }
}

/**
 * A request of another member. `respond` gets the answer. `fail` reports that it was not executed.
 */
export class PeerRequest extends OperationList implements Request {
  readonly fail: (error: CacheError) => void
  readonly #isTransaction: boolean
  readonly #respond: (answer: Buffer) => void

  constructor(
    { kind, operations, slot }: DecodedRequest,
    executor: Executor,
    respond: (answer: Buffer) => void,
    fail: (error: CacheError) => void,
  ) {
    super(operations, slot, executor)
    this.fail = fail
    this.#isTransaction = kind === KIND_TRANSACTION
    this.#respond = respond
  }

  execute(confirmMs: number): void {
    const bytes = this.executor.answerBytes(this.list)
    if (this.#isTransaction && bytes > MAX_ANSWER_BYTES) {
      const why = `the transaction may answer ${bytes} bytes, over the limit of ${MAX_ANSWER_BYTES} at another member: nothing was executed`
      this.#respond(encodeError(new CacheError('MESSAGE_TOO_LARGE', why)))
      return
    }
    const answer = new ByteWriter(bytes + TIMING_BYTES).u8(ANSWER_DONE)
    const done = (error: CacheError | null): void =>
      this.#respond(error === null ? writeTiming(answer, this.timing).view() : encodeError(error, this.timing))
    if (!this.#isTransaction) {
      this.executor.run(this.list[0] as Operation, this.slot, confirmMs, (error, outcome) => {
        if (outcome !== null) writeOutcome(answer, outcome)
        done(error)
      })
      return
    }
    const countAt = answer.length
    let count = 0
    answer.u32(0)
    const each: OnOutcome = (index, outcome) => {
      writeOutcome(answer.u32(index), outcome)
      answer.patchU32(countAt, ++count)
    }
    this.executor.runAll(this.list, this.slot, confirmMs, each, done)
  }
}

/**
 * The error for a request whose call to the member `name` failed, or `null` if it may be sent
 * again.
 */
export function errorAfterFailure(failure: string | null, name: string, writes: boolean, repeatable: boolean): CacheError | null {
  if (failure === 'answer too large' && writes)
    return new CacheError('OUTCOME_UNKNOWN', 'it was executed, but its response is too large for one message between members')
  if (failure === 'too large' || failure === 'answer too large')
    return new CacheError('MESSAGE_TOO_LARGE', 'it is too large for one message between members: nothing was written')
  if (failure !== 'lost' || repeatable) return null
  const broke = `the link to ${name} broke before it answered`
  return writes
    ? new CacheError('OUTCOME_UNKNOWN', `${broke}: the write may have been executed`)
    : new CacheError('TRY_AGAIN', `${broke}, and a later write to the key may have been executed`)
}

/**
 * Wraps `done` of an operation that is sent again after its response was lost. The operation may
 * have been executed the first time, and no later error may deny that.
 */
export function possiblyApplied(code: number, done: OutcomeDone): OutcomeDone {
  return (error, outcome) => {
    if (error !== null) done(doubted(error), null)
    else if (code === OPERATION_DELETE && outcome?.existed === false) done(gone(), null)
    else done(null, outcome)
  }
}

/**
 * The answer to a repeated DELETE that found nothing: its own first attempt may have deleted the
 * key.
 */
function gone(): CacheError {
  return new CacheError('OUTCOME_UNKNOWN', 'the key does not exist now, but it is unknown whether this request deleted it')
}

/** The answer if a later attempt failed and an earlier one may have been executed. */
function doubted(error: CacheError): CacheError {
  if (error.row.touched !== 'no') return error
  return new CacheError('OUTCOME_UNKNOWN', 'the response was lost: the write may have been executed', { cause: error })
}

/** The keys of an operation, as views. */
export function keysOf({ code, key, keyStart, keyEnd, value, valueStart, valueEnd }: Operation): Buffer[] {
  const first = key.subarray(keyStart, keyEnd)
  return operationRow(code)?.twoKeys === true ? [first, value.subarray(valueStart, valueEnd)] : [first]
}
