/**
 * Slot parts: divides commands by slot, and executes them in isolation as one request in parts
 * (`cache/locks/parts.ts`). A command such as MSET becomes one command for each of its slots, and
 * their replies are joined. Every other command must have all its keys in one slot.
 */
import type { Part, PartedRequest } from '../../cache/locks/parts.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import { CacheError } from '../../model/errors.ts'
import { ReplyError } from '../reply-error.ts'
import type { Protocol } from '../reply-writer.ts'
import type { Session } from '../session/session.ts'
import { decodeResult, encodeCall, mayWrite, slotOfCommand, storedKeysOf, type UnitCommand } from './atomic-commands.ts'
import { CommandReply } from './command-reply.ts'
import { LongCommand } from './long-command.ts'

/** The encoded size of a command, in addition to its arguments. */
const COMMAND_BYTES = 16

/** Joins the replies of all commands, each of them synchronously. */
const joined = new CommandReply()

/** Gets one reply for each command. `wasSplit` is true if they were executed without locks. */
export type PartsDone = (error: CacheError | null, replies: readonly Buffer[], wasSplit: boolean) => void

/** The response memory and the timing of a command that repeats its reads. */
export type Repeat = Pick<Session, 'room' | 'timing'>

/** The commands for one slot. */
class SlotPart implements Part {
  readonly slot: number
  writes = false
  stores = false
  usesOtherKeys = false
  bytes = 0
  /**
   * One reply for each command. `null` before the result, and after an exception at the primary.
   */
  replies: readonly Buffer[] | null = null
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
    this.usesOtherKeys ||= script !== undefined
    this.bytes += COMMAND_BYTES + (script?.bytes ?? 0)
    for (let i = 0; i < args.count; i++) this.bytes += args.length(i)
    return () => this.replies?.[index] ?? NO_BYTES
  }

  keys(): Buffer[] {
    return this.#commands.flatMap(storedKeysOf)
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
  readonly #replies: (() => Buffer)[]

  constructor(session: Session, protocol: Protocol, commands: readonly UnitCommand[]) {
    this.#session = session
    this.#protocol = protocol
    this.#replies = commands.map((one) => {
      const slot = slotOfCommand(one)
      return slot === null ? this.#divide(one) : this.#partOf(slot).add(one)
    })
  }

  /** Without `repeat`, the request belongs to the client's latest command. */
  request(repeat: Repeat | null, done: PartsDone): PartedRequest {
    const session = this.#session
    const { room, timing } = repeat ?? session
    const { ack, noTouch, tracking } = session
    const parts = [...this.#parts.values()]
    const writes = parts.some((part) => part.writes)
    if (writes) session.writes(session.cache)
    for (const { slot } of writes ? parts : []) session.writtenSlots?.add(slot)
    const finish = (error: CacheError | null, wasSplit: boolean): void => {
      if (error === null && parts.some(({ replies }) => replies === null))
        done(new CacheError('INTERNAL', 'internal error'), [], wasSplit)
      else done(error, error === null ? this.#replies.map((reply) => reply()) : [], wasSplit)
    }
    const origin = tracking?.origin ?? ''
    const isRepeat = repeat !== null
    return {
      parts,
      ack,
      origin,
      noTouch,
      isRepeat,
      requester: session,
      room,
      timing,
      done: session.boundary.around(finish),
    }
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
