/**
 * The parts of a collection command: what it gets, and what it returns.
 *
 * Commands run at the primary of their key and again, with the same arguments, at replicas that
 * have a copy of the same version. So a command depends on nothing but its arguments and the
 * collection. One that chooses items at random gets random numbers as arguments, and sets `effect`
 * to a command that names the chosen items. So does a command that uses the time.
 */

import { ByteWriter } from '../lib/bytes.ts'
import type { ErrorCode } from '../model/errors.ts'
import type { CollectionKind } from '../model/item.ts'
import { EventCode } from '../model/key-event.ts'
import { Collection } from './collection.ts'
import { StringReader, writeNull, writeString } from './item-encoding.ts'

/**
 * A command that can return an item several times fails with `MESSAGE_TOO_LARGE` when its results
 * are longer than this.
 */
export const MAX_RESULT_BYTES = 48 * 1024 * 1024

/** Limit for the reply to a pop. It must fit into a message between elements, and reach a client. */
const MAX_POPPED_BYTES = 60 * 1024 * 1024
/** The most by which a string is longer in a reply than in the results. */
export const STRING_FRAME_BYTES = 7

export interface CollectionCommand {
  readonly kind: CollectionKind
  /** What observers are told of a change: see `model/key-event.ts`. `null` for a read. */
  readonly event: EventCode | null
  /**
   * Runs the command on `call.collection`, which is empty if there is no key. Must not change
   * anything if it returns an error. Throws `MalformedError` for arguments that the protocol
   * servers never send.
   */
  readonly run: (call: Call) => ErrorCode | null
}

/** One object for all commands. */
export class Call {
  readonly collection: Collection = new Collection()
  readonly args: StringReader = new StringReader()
  /** The cluster time at the primary, in ms since 1970. */
  nowMs = 0
  /** The returned strings. See `strings.ts`. */
  readonly results: ByteWriter = ByteWriter.scratch()
  /** The returned number: for example, of added items. */
  count = 0
  /** Whether the collection has changed. */
  changed = false
  /** The event of the command. */
  event: EventCode = EventCode.PlainSet
  /** The command that replicas execute instead, or `null`. */
  effect: Buffer | null = null
  /** The primary has executed the command, so no client gets the results. */
  protected isRepeated = false
  /** Whether a reply of this size has room. */
  mayReturn: (bytes: number) => boolean = () => true
  /** For new items. */
  readonly item: ByteWriter = ByteWriter.scratch()

  /** Returns a string. */
  add(bytes: Buffer, start: number, end: number): void {
    writeString(this.results, bytes, start, end)
  }

  addNull(): void {
    writeNull(this.results)
  }

  /**
   * Whether the results, with `frameBytes` more, are too long for a reply. A pop asks before it
   * removes its items: millions of short ones are several times as long there.
   */
  isTooLongToPop(frameBytes: number): boolean {
    const bytes = this.results.length + frameBytes
    return !this.isRepeated && (bytes > MAX_POPPED_BYTES || !this.mayReturn(bytes))
  }
}

export function readRow(kind: CollectionKind, run: CollectionCommand['run']): CollectionCommand {
  return { kind, event: null, run }
}

export function writeRow(kind: CollectionKind, event: EventCode, run: CollectionCommand['run']): CollectionCommand {
  return { kind, event, run }
}
