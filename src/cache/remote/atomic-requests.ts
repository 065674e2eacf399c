/**
 * Atomic requests: forwards a script or transaction whose keys are all in one slot to its primary,
 * where the `AtomicHandler` executes it. Such a request costs one message and locks no slot.
 *
 * A script that needs a key of another slot is undone there, and its sender runs it with locks.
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
import { type Attempt, FINAL_ATTEMPT, findsKeys, type ScriptKeys } from '../attempt.ts'
import type { AtomicHandler, AtomicRequest, Execute } from '../cache.ts'
import type { Context } from '../context.ts'
import { DirectAttempt, type Obstacle } from '../execute/direct-attempt.ts'
import type { Executor, Finished } from '../execute/executor.ts'
import type { OperationRunner } from '../execute/operation-runner.ts'
import type { Unit } from '../execute/unit-operations.ts'
import { claimOfFunction, writeOfFunction } from '../execute/write-gate.ts'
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
  readonly scriptKeys?: ScriptKeys | undefined
  /** See `HybridClock.sentMs`. 0 if unknown. */
  readonly sentMs?: number
}

const KEY_USES = [undefined, 'named', 'repeatable'] as const
const SCRIPT_KEYS: readonly (ScriptKeys | undefined)[] = [undefined, 'confined', 'may-find']

/**
 * A call of kind `CallKind.FUNCTION`:
 *
 *     u16 slot | u32 ms to wait | u48 count of the response window | u8 ack | u8 stores
 *     | u32 n | n x (u32 length | key) | u32 length | body | text origin
 *     | [u8 use of keys | [u48 time of sending]]
 *
 * `stores` is 1 if the request may need memory, 2 if it is known to only read, and otherwise 0. The
 * use of keys is 1 for `named`, and 2 for `repeatable`. Scripts add 4 if `confined`, and otherwise
 * 8.
 */
export function encodeFunction(call: FunctionCall): Buffer {
  const { slot, timeoutMs, heardBytes, ack, stores, isReadOnly, keys, body, origin, keyUse, scriptKeys, sentMs } = call
  const writer = new ByteWriter(256).u16(slot).u32(timeoutMs).u48(heardBytes).u8(ack)
  writer.u8(stores ? 1 : isReadOnly ? 2 : 0).u32(keys.length)
  for (const key of keys) writer.block(key)
  writer.block(body).text(origin)
  const use = KEY_USES.indexOf(keyUse) | (SCRIPT_KEYS.indexOf(scriptKeys) << 2)
  if (use !== 0 || sentMs) writer.u8(use)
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
    ...(reader.remaining > 0 && useOf(reader.u8())),
    ...(reader.remaining > 0 && { sentMs: reader.u48() }),
  }
  return stores === 2 ? { ...call, isReadOnly: true } : call
}

function useOf(byte: number): Pick<FunctionCall, 'keyUse' | 'scriptKeys'> {
  return { keyUse: KEY_USES[byte & 3], ...(byte >> 2 > 0 && { scriptKeys: SCRIPT_KEYS[byte >> 2] }) }
}

/** What the cache does for `AtomicRequests`. */
export interface Units {
  /** Runs a request as one atomic unit, and checks and counts its operations. */
  run(operations: OperationRunner, request: Unit, attempt: Attempt): Promise<void> | void
  /** Executes a request on working copies, after it has needed a key of another slot. */
  runWithLocks(request: AtomicRequest): void
}

/** How a request is executed at its primary. */
interface Execution {
  /** The slots of the keys that it names. The replicas of the first one confirm it. */
  readonly slots: readonly number[]
  readonly confirmMs: number
  readonly timing: Timing | null
  /** True if other keys of the slot are locked. */
  readonly isBesideLocks?: boolean
}

type DirectRequest = Unit & Pick<AtomicRequest, 'ack' | 'scriptKeys' | 'isReadOnly' | 'done'>

export class AtomicRequests {
  readonly #context: Context
  readonly #router: RequestRouter
  readonly #executor: Executor
  readonly #messages: MessageWait
  readonly #units: Units
  handler: AtomicHandler | null = null

  constructor(context: Context, router: RequestRouter, executor: Executor, messages: MessageWait, units: Units) {
    const { calls, clock } = context
    this.#context = context
    this.#router = router
    this.#executor = executor
    this.#messages = messages
    this.#units = units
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
    const { keyUse, scriptKeys, onResult } = request
    const done: Finished = (error) => {
      remote.onEnd?.()
      request.done(error)
    }
    const runWithLocks = (): void => this.#units.runWithLocks({ ...request, done })
    const execute = (confirmMs: number, isBesideLocks: boolean = false): boolean => {
      const obstacle = this.execute({ ...request, done }, { slots: [slot], confirmMs, timing, isBesideLocks })
      if (obstacle === 'other slot') runWithLocks()
      return obstacle !== 'lock'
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
      execute,
      executeBesideLocks: keyUse === 'repeatable' ? (confirmMs) => execute(confirmMs, true) : undefined,
      runWithLocks,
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
          scriptKeys,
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

  /**
   * Executes a request here, and waits for the replicas, the disk and its messages. If it returns
   * an obstacle, the request has had no effect, and is not answered.
   */
  execute(request: DirectRequest, execution: Execution): Obstacle | null {
    const { ack, done } = request
    const { slots, confirmMs, timing } = execution
    const slot = slots[0] as number
    const { diskChanges } = this.#executor
    const messages = this.#messages
    const { published } = messages
    const attempt = this.#attemptOf(request, execution)
    let lastMessage = published
    let continues = false
    const run = (operations: OperationRunner): boolean => {
      const rest = this.#units.run(operations, request, attempt ?? FINAL_ATTEMPT)
      lastMessage = messages.published
      if (!(rest instanceof Promise)) return !attempt?.isVoid
      continues = true
      const finish: Finished = (error) => messages.after(messages.published, () => done(error))
      this.#finishLater(rest, slot, ack, diskChanges, confirmMs, finish)
      return true
    }
    this.#executor.runFunction(run, slot, ack, confirmMs, timing, (error) => {
      if (continues || attempt?.isVoid) return
      if (lastMessage === published) done(error)
      else messages.after(lastMessage, () => done(error))
    })
    return attempt?.obstacle ?? null
  }

  /** Returns `null` if nothing of the request can have to be undone. */
  #attemptOf({ scriptKeys, isReadOnly }: DirectRequest, { slots, isBesideLocks }: Execution): DirectAttempt | null {
    if (scriptKeys === undefined && !isBesideLocks) return null
    const finds = findsKeys(scriptKeys)
    const isAlone = this.#context.ownership.otherMembers().length === 0
    const locks = isBesideLocks ? { keys: this.#router.lockedKeys, writes: !isReadOnly } : null
    return new DirectAttempt(this.#context, {
      slots: finds && !isAlone ? new Set(slots) : null,
      locks,
      findsKeys: finds,
    })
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
    const { slot, heardBytes, stores, keys, body, origin, scriptKeys } = call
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
      const run = (execute: Execute, attempt: Attempt): Promise<void> | void => {
        const produced = handler(body, keys, execute, databaseOf(first, 0), attempt)
        return produced instanceof Promise ? produced.then(keep) : keep(produced)
      }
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
      const request = {
        origin,
        stores,
        run,
        scriptKeys,
        isReadOnly: call.isReadOnly === true,
        ack: call.ack as AckMode,
        done,
      }
      const obstacle = this.execute(request, { slots: [slot], confirmMs, timing, isBesideLocks })
      if (obstacle !== null) window.produced(result.length, 0)
      if (obstacle === 'other slot') respond(Buffer.of(ResponseStatus.NeedsLocks))
      return obstacle !== 'lock'
    }
    const fail = this.#router.refusal(slot, respond)
    const bytes = bytesOf(keys) + body.length
    const executeBesideLocks =
      call.keyUse === 'repeatable' ? (confirmMs: number) => execute(confirmMs, true) : undefined
    const write = writeOfFunction(call, [slot], bytes)
    return { slot, claim: claimOfFunction(call), bytes, write, timing, execute, executeBesideLocks, fail }
  }
}

function bytesOf(keys: readonly Buffer[]): number {
  return keys.reduce((sum, key) => sum + key.length, 0)
}
