/**
 * Slot parts: divides commands by slot, and executes them in isolation as one request in parts
 * (`cache/locks/request.ts`). A command such as MSET becomes one command for each of its slots, and
 * their replies are joined. Every other command must have all its keys in one slot.
 */
import type { Attempt } from '../../cache/attempt.ts'
import type { Execute, PartedRequest } from '../../cache/cache.ts'
import type { Guard, Part } from '../../cache/locks/request.ts'
import { CacheError } from '../../model/errors.ts'
import { ReplyError } from '../reply-error.ts'
import type { Protocol } from '../reply-writer.ts'
import type { Session } from '../session/session.ts'
import { type AtomicCommands, decodeResult, encodeCall } from './atomic-commands.ts'
import { CommandReply } from './command-reply.ts'
import { guardsOf } from './limit-guards.ts'
import { LongCommand } from './long-command.ts'
import { mayWrite, slotOfCommand, storedKeysOf, type UnitCommand, usesOtherKeys } from './unit-command.ts'

/** The encoded size of a command, in addition to its arguments. */
const COMMAND_BYTES = 16
const OK = Buffer.from('+OK\r\n')

/** Joins the replies of all commands, each of them synchronously. */
const joined = new CommandReply()

/** Gets one reply for each command. */
export type PartsDone = (error: CacheError | null, replies: readonly Buffer[]) => void

/** The response memory and the timing of a command that repeats its reads. */
export type Repeat = Pick<Session, 'room' | 'timing'>

/** The commands for one slot. */
class SlotPart implements Part {
  readonly slot: number
  writes = false
  stores = false
  usesOtherKeys = false
  hasScript = false
  readonly isOperations = false
  needsResult = false
  readonly guards: Guard[] = []
  bytes = 0
  readonly keys: Buffer[] = []
  /** One for each command. Empty without a result, `null` after an exception at the primary. */
  replies: readonly Buffer[] | null = []
  readonly #protocol: Protocol
  readonly #commands: UnitCommand[] = []

  constructor(slot: number, protocol: Protocol) {
    this.slot = slot
    this.#protocol = protocol
  }

  /** Returns a function that gets the command's reply once the part has its result. */
  add(one: UnitCommand): () => Buffer {
    const { command, args, script } = one
    const index = this.#commands.push(one) - 1
    this.writes ||= mayWrite(one)
    this.stores ||= command.row.flags.includes('denyoom')
    this.usesOtherKeys ||= usesOtherKeys(one)
    this.hasScript ||= script !== undefined
    this.needsResult ||= command.name !== 'mset'
    for (const key of storedKeysOf(one)) this.keys.push(key)
    this.bytes += COMMAND_BYTES + (script?.bytes ?? 0)
    for (let i = 0; i < args.count; i++) this.bytes += args.length(i)
    return () => this.replies?.[index] ?? OK
  }

  encode(): Buffer {
    return encodeCall({ protocol: this.#protocol, watches: [], commands: this.#commands })
  }

  onResult(bytes: Buffer): void {
    const result = decodeResult(bytes, this.#commands.length)
    this.replies =
      typeof result === 'number' ? null : result.map((one, i) => this.#commands[i]?.script?.received(one) ?? one)
  }
}

export class SlotParts {
  readonly #session: Session
  readonly #protocol: Protocol
  readonly #parts = new Map<number, SlotPart>()
  readonly #commands: readonly UnitCommand[]
  readonly #replies: (() => Buffer)[]

  constructor(session: Session, protocol: Protocol, commands: readonly UnitCommand[]) {
    const slots = commands.map(slotOfCommand)
    this.#session = session
    this.#protocol = protocol
    this.#commands = commands
    this.#replies = commands.map((one, i) => {
      const slot = slots[i] as number | null
      return slot === null ? this.#divide(one) : this.#partOf(slot).add(one)
    })
    const lastWrite = commands.findLastIndex(mayWrite)
    for (const [i, slot] of slots.entries())
      if (i < lastWrite && slot !== null)
        for (const guard of guardsOf(commands[i] as UnitCommand, session.cache.limits))
          this.#partOf(slot).guards.push(guard)
  }

  /** Without `repeat`, the request belongs to the client's latest command. */
  request(atomic: AtomicCommands, repeat: Repeat | null, done: PartsDone): PartedRequest {
    const session = this.#session
    const { room, timing } = repeat ?? session
    const { ack, noTouch, tracking } = session
    const parts = [...this.#parts.values()]
    const writes = parts.some((part) => part.writes)
    if (writes) session.writes(session.cache)
    for (const { slot } of writes ? parts : []) session.writtenSlots?.add(slot)
    let repliesOf = (): readonly Buffer[] | CacheError =>
      parts.some(({ replies }) => replies === null)
        ? new CacheError('INTERNAL', 'internal error')
        : this.#replies.map((reply) => reply())
    const run = (execute: Execute, attempt: Attempt): void => {
      const replies = atomic.runWhole(
        { session, protocol: this.#protocol, commands: this.#commands, watches: [] },
        execute,
        attempt,
      )
      repliesOf = () => replies
    }
    const finish = (error: CacheError | null): void => {
      const replies = error ?? repliesOf()
      if (replies instanceof CacheError) done(replies, [])
      else done(null, replies)
    }
    const [origin, isRepeat] = [tracking?.origin ?? '', repeat !== null]
    const client = { requester: session, room, timing, done: session.boundary.around(finish) }
    const findsKeys = parts.some(({ hasScript }) => hasScript)
    return { parts, run, findsKeys, ack, origin, noTouch, isRepeat, isCounted: isRepeat, ...client }
  }

  #partOf(slot: number): SlotPart {
    let part = this.#parts.get(slot)
    if (part === undefined) {
      part = new SlotPart(slot, this.#protocol)
      this.#parts.set(slot, part)
    }
    return part
  }

  #divide({ command, args, database }: UnitCommand): () => Buffer {
    try {
      const whole = new LongCommand(command, args, this.#session.cache.limits)
      const slots = whole.keysBySlot(database)
      const replies = Array.from(slots, ([slot, keys]) =>
        this.#partOf(slot).add({ command, args: whole.part(keys), database }),
      )
      return () => {
        whole.writeJoined(
          joined.open(this.#protocol).writer,
          [...slots.values()],
          replies.map((reply) => reply()),
        )
        return joined.toOwnBuffer()
      }
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error
      joined.open(this.#protocol).writer.error(error.message, error.encoding)
      const reply = joined.toOwnBuffer()
      return () => reply
    }
  }
}
