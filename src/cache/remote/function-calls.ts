/**
 * Function calls: atomic requests whose keys are in one slot travel to its primary as bytes, and
 * the `AtomicHandler` there executes them. So they cost one message and lock no slot.
 *
 * The response is `u8 0 | u32 length | result | timing`, or an error or refusal as for operations.
 */

import { ByteWriter } from '../../lib/bytes.ts'
import { block, bool, decode, encode, list, struct, text, u8, u16, u32, u48 } from '../../lib/layout.ts'
import { CallKind } from '../../model/call-kind.ts'
import { CacheError } from '../../model/errors.ts'
import { databaseOf } from '../../model/stored-key.ts'
import { Timing } from '../../model/timing.ts'
import type { AtomicHandler, AtomicRequest, Execute } from '../cache.ts'
import type { Context } from '../context.ts'
import type { Executor } from '../execute/executor.ts'
import type { OperationRunner } from '../execute/operation-runner.ts'
import type { AckMode } from '../operation.ts'
import { MAX_UNIT_RESULT_BYTES } from '../response-room.ts'
import {
  encodeError,
  encodeWindowFull,
  ResponseStatus,
  readTiming,
  TIMING_BYTES,
  writeTiming,
} from './operation-messages.ts'
import type { RequestRouter } from './request-router.ts'

const REQUEST = struct({
  slot: u16,
  timeoutMs: u32,
  heardBytes: u48,
  ack: u8,
  stores: bool,
  keys: list(u32, block),
  body: block,
  origin: text,
})

/** Runs a request as one atomic unit, and checks its operations before it executes them. */
export type RunUnit = (operations: OperationRunner, request: Pick<AtomicRequest, 'origin' | 'stores' | 'run'>) => void

export class FunctionCalls {
  readonly #router: RequestRouter
  readonly #executor: Executor
  readonly #runUnit: RunUnit
  handler: AtomicHandler | null = null

  constructor({ calls, clock }: Context, router: RequestRouter, executor: Executor, runUnit: RunUnit) {
    this.#router = router
    this.#executor = executor
    this.#runUnit = runUnit
    calls.handle(CallKind.Function, (from, body, respond) => {
      if (respond !== null) this.#serve(from.name, body, new Timing(clock).start(), respond)
    })
  }

  /** Executes a request of this member's client at the primary of the slot. */
  run(request: AtomicRequest, slot: number): void {
    const { keys, ack, requester, room = null, timing = null, origin, stores, onResult, done } = request
    this.#router.run({
      kind: CallKind.Function,
      slot,
      bytes: bytesOf(keys),
      timing,
      writes: true,
      isIdempotent: false,
      possiblyApplied: false,
      requester,
      room,
      execute: (confirmMs) =>
        this.#executor.runFunction(
          (operations) => this.#runUnit(operations, request),
          slot,
          ack,
          confirmMs,
          timing,
          done,
        ),
      encode: (timeoutMs, _sentMs, heardBytes) =>
        encode(REQUEST, { slot, timeoutMs, heardBytes, ack, stores, keys, body: request.encode(), origin }),
      onResponse: (reader) => {
        onResult(reader.block())
        readTiming(reader, timing)
        done(null)
      },
      fail: done,
    })
  }

  /** Executes a request of another member. */
  #serve(from: string, request: Buffer, timing: Timing, respond: (response: Buffer) => void): void {
    const { slot, timeoutMs, heardBytes, ack, stores, keys, body, origin } = decode(REQUEST, request)
    const { handler } = this
    const [first] = keys
    if (handler === null || first === undefined) {
      respond(encodeError(new CacheError('INTERNAL', 'this member cannot execute the function')))
      return
    }
    const execute = (confirmMs: number): void => {
      const window = this.#router.responseWindow(from)
      if (!window.admits(heardBytes)) {
        respond(encodeWindowFull(window.sentBytes))
        return
      }
      let result: Buffer = Buffer.of()
      const run = (execute: Execute): void => {
        result = handler(body, keys, execute, databaseOf(first, 0))
        window.produced(0, result.length)
      }
      const runUnit = (operations: OperationRunner): void => this.#runUnit(operations, { origin, stores, run })
      this.#executor.runFunction(runUnit, slot, ack as AckMode, confirmMs, timing, (error) => {
        window.sent(result.length)
        if (error !== null) respond(encodeError(error, timing))
        else if (result.length > MAX_UNIT_RESULT_BYTES)
          fail(new CacheError('OUTCOME_UNKNOWN', 'it was executed, but its result is too large'))
        else
          respond(
            writeTiming(
              new ByteWriter(result.length + 8 + TIMING_BYTES).u8(ResponseStatus.Done).block(result),
              timing,
            ).view(),
          )
      })
    }
    const fail = this.#router.refusal(slot, respond)
    const bytes = bytesOf(keys) + body.length
    this.#router.serve({ slot, bytes, timing, execute, fail }, timeoutMs)
  }
}

function bytesOf(keys: readonly Buffer[]): number {
  return keys.reduce((sum, key) => sum + key.length, 0)
}
