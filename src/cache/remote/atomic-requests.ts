/**
 * Atomic requests: forwards a script or transaction whose keys are all in one slot to its primary,
 * where the `AtomicHandler` executes it. Such a request costs one message and locks no slot.
 *
 * A script that pauses and continues in later event-loop turns is the exception: its slot is locked
 * until it ends.
 *
 * The response is `u8 0 | u32 length | result | timing`, or an error or refusal as for operations.
 */

import { CallKind } from '../../generated/peer.ts'
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { CacheError } from '../../model/errors.ts'
import { databaseOf } from '../../model/stored-key.ts'
import { Timing } from '../../model/timing.ts'
import type { AtomicHandler, AtomicRequest, Execute } from '../cache.ts'
import type { Context } from '../context.ts'
import type { Executor, Finished } from '../execute/executor.ts'
import type { OperationRunner } from '../execute/operation-runner.ts'
import { writeOfFunction } from '../execute/write-gate.ts'
import { claimOf } from '../locks/primary/locked-keys.ts'
import type { AckMode } from '../operation.ts'
import { MAX_UNIT_RESULT_BYTES } from '../response-room.ts'
import type { MessageWait } from './message-wait.ts'
import {
  encodeError,
  encodeWindowFull,
  ResponseStatus,
  readTiming,
  TIMING_BYTES,
  writeTiming,
} from './operation-messages.ts'
import type { RemoteRequest, Request, Respond } from './remote-request.ts'
import type { RequestRouter } from './request-router.ts'

interface FunctionCall {
  readonly slot: number
  readonly timeoutMs: number
  readonly heardBytes: number
  readonly ack: number
  readonly stores: boolean
  readonly isReadOnly?: boolean
  readonly keys: readonly Buffer[]
  readonly body: Buffer
  readonly origin: string
  readonly keyUse?: AtomicRequest['keyUse']
  /** See `HybridClock.sentMs`. 0 if unknown. */
  readonly sentMs?: number
}

const KEY_USES = [undefined, 'named', 'repeatable'] as const

/**
 * A call of kind `CallKind.FUNCTION`:
 *
 *     u16 slot | u32 ms to wait | u48 count of the response window | u8 ack | u8 stores
 *     | u32 n | n x (u32 length | key) | u32 length | body | text origin
 *     | [u8 use of keys | [u48 time of sending]]
 *
 * `stores` is 1 if the request may need memory, 2 if it is known to only read, and otherwise 0. The
 * use of keys is 1 for `named`, and 2 for `repeatable`.
 */
export function encodeFunction(call: FunctionCall): Buffer {
  const { slot, timeoutMs, heardBytes, ack, stores, isReadOnly, keys, body, origin, keyUse, sentMs } = call
  const writer = new ByteWriter(256).u16(slot).u32(timeoutMs).u48(heardBytes).u8(ack)
  writer.u8(stores ? 1 : isReadOnly ? 2 : 0).u32(keys.length)
  for (const key of keys) writer.block(key)
  writer.block(body).text(origin)
  if (keyUse !== undefined || sentMs) writer.u8(KEY_USES.indexOf(keyUse))
  return (sentMs ? writer.u48(sentMs) : writer).view()
}

/** Decodes a call from a copy of `bytes`. Throws a `MalformedError`. */
export function decodeFunction(bytes: Buffer): FunctionCall {
  const reader = new ByteReader(Buffer.from(bytes))
  const [slot, timeoutMs, heardBytes] = [reader.u16(), reader.u32(), reader.u48()]
  const [ack, stores] = [reader.u8(), reader.u8()]
  const keys: Buffer[] = []
  for (let left = reader.u32(); left > 0; left--) keys.push(reader.block())
  const call = {
    slot,
    timeoutMs,
    heardBytes,
    ack,
    stores: stores === 1,
    keys,
    body: reader.block(),
    origin: reader.text(),
    ...(reader.remaining > 0 && { keyUse: KEY_USES[reader.u8()] }),
    ...(reader.remaining > 0 && { sentMs: reader.u48() }),
  }
  return stores === 2 ? { ...call, isReadOnly: true } : call
}

/** Runs a request as one atomic unit, and checks its operations. Counts them unless `isRepeat`. */
export type RunUnit = (
  operations: OperationRunner,
  request: Pick<AtomicRequest, 'origin' | 'stores' | 'run'>,
  isRepeat?: boolean,
) => Promise<void> | void

/**
 * Calls `run` on working copies of keys in a locked slot. Returns the function that applies its
 * writes, or `null` if it has needed a locked key.
 */
export type RunBesideLocks = (
  slot: number,
  writes: boolean,
  run: (operations: OperationRunner) => void,
) => (() => CacheError | null) | null

export class AtomicRequests {
  readonly #context: Context
  readonly #router: RequestRouter
  readonly #executor: Executor
  readonly #messages: MessageWait
  readonly #runUnit: RunUnit
  handler: AtomicHandler | null = null
  besideLocks: RunBesideLocks = () => null

  constructor(context: Context, router: RequestRouter, executor: Executor, messages: MessageWait, runUnit: RunUnit) {
    const { calls, clock } = context
    this.#context = context
    this.#router = router
    this.#executor = executor
    this.#messages = messages
    this.#runUnit = runUnit
    calls.handle(CallKind.FUNCTION, (from, body, respond) => {
      if (respond === null) return
      const call = decodeFunction(body)
      const send = call.isReadOnly ? respond : context.ownership.replyGate.holding(respond)
      router.serve(this.peerRequest(from.name, call, new Timing(clock).start(), send), call.timeoutMs, call.sentMs ?? 0)
    })
  }

  /** Builds the request that brings a script or transaction of a client to the slot's primary. */
  requestFor(request: AtomicRequest, slot: number): RemoteRequest {
    const { keys, ack, requester, room = null, timing = null, origin, stores, isReadOnly = false } = request
    const { keyUse, onResult } = request
    const done: Finished = (error) => {
      remote.onEnd?.()
      request.done(error)
    }
    const remote: RemoteRequest = {
      kind: CallKind.FUNCTION,
      slot,
      claim: claimOfFunction(request),
      bytes: bytesOf(keys),
      timing,
      writes: true,
      // A script can write undeclared keys of its slot, or flush an unsharded database.
      writtenKeys: () => null,
      write: writeOfFunction(request, [slot], request.bytes ?? 0),
      isIdempotent: false,
      possiblyApplied: false,
      requester,
      room,
      execute: (confirmMs) => this.execute(request, slot, ack, confirmMs, timing, done),
      executeBesideLocks:
        keyUse === 'repeatable'
          ? (confirmMs) => this.#executeBesideLocks(request, slot, ack, confirmMs, timing, done)
          : undefined,
      encode: (timeoutMs, sentMs, heardBytes) =>
        encodeFunction({
          slot,
          timeoutMs,
          heardBytes,
          ack,
          stores,
          isReadOnly,
          keys,
          body: request.encode(),
          origin,
          keyUse,
          sentMs,
        }),
      onResponse: (reader) => {
        onResult(reader.block())
        readTiming(reader, timing)
        done(null)
      },
      fail: done,
    }
    return remote
  }

  /** Executes a request here, and waits for the replicas, the disk and its messages. */
  execute(
    request: Parameters<RunUnit>[1],
    slot: number,
    ack: AckMode,
    confirmMs: number,
    timing: Timing | null,
    done: Finished,
  ): void {
    const { diskChanges } = this.#executor
    const messages = this.#messages
    const { published } = messages
    let lastMessage = published
    let continues = false
    const run = (operations: OperationRunner): void => {
      const rest = this.#runUnit(operations, request)
      lastMessage = messages.published
      if (!(rest instanceof Promise)) return
      continues = true
      const finish: Finished = (error) => messages.after(messages.published, () => done(error))
      this.#finishLater(rest, slot, ack, diskChanges, confirmMs, finish)
    }
    this.#executor.runFunction(run, slot, ack, confirmMs, timing, (error) => {
      if (continues) return
      if (lastMessage === published) done(error)
      else messages.after(lastMessage, () => done(error))
    })
  }

  /** Like `execute`. See `Request.executeBesideLocks`. */
  #executeBesideLocks(
    request: Parameters<RunUnit>[1] & Pick<AtomicRequest, 'isReadOnly'>,
    slot: number,
    ack: AckMode,
    confirmMs: number,
    timing: Timing | null,
    done: Finished,
  ): boolean {
    const apply = this.besideLocks(slot, !request.isReadOnly, (operations) => void this.#runUnit(operations, request))
    if (apply === null) return false
    let failure: CacheError | null = null
    const run = (): void => {
      failure = apply()
    }
    this.#executor.runFunction(run, slot, ack, confirmMs, timing, (error) => done(error ?? failure))
    return true
  }

  /**
   * Finishes a script that has paused and continues asynchronously. The promise `rest` resolves
   * when the script ends. The slot stays locked until then. Afterwards, this method waits until the
   * replicas and the disk have the script's writes.
   */
  #finishLater(
    rest: Promise<void>,
    slot: number,
    ack: AckMode,
    diskChanges: number,
    confirmMs: number,
    done: Finished,
  ): void {
    const { ownership } = this.#context
    ownership.lockSlots([slot])
    void rest.then(() => {
      ownership.unlockSlots([slot])
      // Run the requests that have queued up for the locked slot before responding to the script's
      // client. Otherwise that client's next script could lock the slot again, and the queued
      // requests would starve.
      this.#router.retryQueued()
      this.#executor.confirmEarlierWrites(slot, ack, diskChanges, confirmMs, done)
    })
  }

  /** Builds the request for a script or transaction that the member `from` has forwarded. */
  peerRequest(from: string, call: FunctionCall, timing: Timing | null, respond: Respond): Request {
    const { slot, heardBytes, ack, stores, keys, body, origin } = call
    const { handler } = this
    const [first] = keys
    const execute = (confirmMs: number, isBesideLocks: boolean = false): boolean => {
      if (handler === null || first === undefined) {
        respond(encodeError(new CacheError('INTERNAL', 'this member cannot execute the function')))
        return true
      }
      const window = this.#router.responseWindow(from)
      if (!window.admits(heardBytes)) {
        respond(encodeWindowFull(window.sentBytes))
        return true
      }
      let result: Buffer = Buffer.of()
      const keep = (produced: Buffer): void => {
        result = produced
        window.produced(0, result.length)
      }
      const run = (execute: Execute): Promise<void> | void => {
        const produced = handler(body, keys, execute, databaseOf(first, 0))
        return produced instanceof Promise ? produced.then(keep) : keep(produced)
      }
      const request = { origin, stores, run, isReadOnly: call.isReadOnly === true }
      const done: Finished = (error) => {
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
      }
      if (!isBesideLocks) this.execute(request, slot, ack as AckMode, confirmMs, timing, done)
      else if (!this.#executeBesideLocks(request, slot, ack as AckMode, confirmMs, timing, done)) {
        window.produced(result.length, 0)
        return false
      }
      return true
    }
    const fail = this.#router.refusal(slot, respond)
    const bytes = bytesOf(keys) + body.length
    const executeBesideLocks =
      call.keyUse === 'repeatable' ? (confirmMs: number) => execute(confirmMs, true) : undefined
    const write = writeOfFunction(call, [slot], bytes)
    return { slot, claim: claimOfFunction(call), bytes, write, timing, execute, executeBesideLocks, fail }
  }
}

function claimOfFunction({ keys, isReadOnly, keyUse }: Pick<FunctionCall, 'keys' | 'isReadOnly' | 'keyUse'>) {
  return () => claimOf(!isReadOnly, keyUse === 'named' ? keys : null)
}

function bytesOf(keys: readonly Buffer[]): number {
  return keys.reduce((sum, key) => sum + key.length, 0)
}
