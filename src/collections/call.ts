/**
 * The input and output of a command on a collection.
 *
 * A command runs at the primary of its key, and again with the same arguments at each replica that
 * has the same version of the collection. So a command must depend only on its arguments and the
 * collection. A command that chooses items at random gets the random numbers as arguments. A
 * command that uses random numbers or the current time sets `effect` to a deterministic command
 * that replicas execute instead.
 */

import { ByteWriter } from '../lib/bytes.ts'
import { budget, Cost } from '../model/command-budget.ts'
import type { ErrorCode } from '../model/errors.ts'
import { type CollectionKind, ValueKind } from '../model/item.ts'
import { EventCode } from '../model/key-event.ts'
import { Collection } from './collection.ts'
import { StringReader, stringEnd, writeNull, writeString } from './item-encoding.ts'

/**
 * The size limit for the results of a command that can return the same item many times, such as
 * HRANDFIELD. Above it, the command fails with `MESSAGE_TOO_LARGE`.
 */
export const MAX_RESULT_BYTES = 48 * 1024 * 1024

/**
 * The most bytes that a pop may return. A longer reply would not fit into a message between
 * members, so the items would be removed but never reach the client.
 */
const MAX_POPPED_BYTES = 60 * 1024 * 1024
/**
 * The last bytes of a stream are kept for draining it: for new groups and consumers, and for the
 * reads of groups with few pending entries.
 */
const DRAIN_RESERVE_BYTES = 256 * 1024
/**
 * The most bytes by which a string is longer in a RESP reply than in `Call.results`, because of the
 * RESP framing.
 */
export const STRING_FRAME_BYTES = 7

export interface CollectionCommand {
  readonly kind: CollectionKind
  /** The key event for a change by this command (`model/key-event.ts`). `null` for a read. */
  readonly event: EventCode | null
  /**
   * Runs the command on `call.collection`, which is empty if there is no key. Must not change
   * anything if it returns an error. Throws `MalformedError` for arguments that the protocol
   * servers never send.
   */
  readonly run: (call: Call) => ErrorCode | null
}

/**
 * The arguments, collection and results of the command that is executing. One object is reused for
 * all commands.
 */
export class Call {
  readonly collection: Collection = new Collection()
  readonly args: StringReader = new StringReader()
  /** The cluster time at the primary, in ms since 1970. */
  nowMs = 0
  /** The strings that the command returns, encoded as in `item-encoding.ts`. */
  readonly results: ByteWriter = ByteWriter.scratch()
  /** The integer that the command returns, such as the number of added items. */
  count = 0
  /** Whether the collection has changed. */
  changed = false
  /** The key event to report. A command may replace its default event here. */
  event: EventCode = EventCode.PlainSet
  /**
   * A deterministic command that replicas execute in place of the current command, or `null` if
   * they execute the current command itself.
   */
  effect: Buffer | null = null
  /**
   * True while a command is replayed on a replica or during recovery, after the primary has already
   * executed it. No client gets the results of a replay.
   */
  protected isRepeated = false
  /** The uncompressed size of a stream's entries before XADD, which has a limit of its own. */
  plainBytes = 0
  /** Whether the client's connection has memory for a reply of this size. */
  mayReturn: (bytes: number) => boolean = () => true
  /** A scratch buffer in which commands encode new items. */
  readonly item: ByteWriter = ByteWriter.scratch()

  /** Appends a string to the results. */
  add(bytes: Buffer, start: number, end: number): void {
    writeString(this.results, bytes, start, end)
  }

  /** Appends the items with an index in `[from, to)` to the results, or only their keys. */
  addItems(from: number, to: number, isReversed: boolean, hasValues: boolean = this.collection.items.hasValues): void {
    const { results } = this
    const { buffer, items } = this.collection
    this.reserveReply(to - from, hasValues)
    if (!isReversed && hasValues === items.hasValues) items.copyTo(results, from, to - from)
    else
      items.visit(from, to, isReversed, (at, end) => {
        results.raw(buffer, at, hasValues ? end : stringEnd(buffer, at))
        return true
      })
  }

  /** Reserves the command budget for a reply with `count` items. */
  reserveReply(count: number, hasValues: boolean): void {
    const valueSteps = this.collection.kind === ValueKind.SortedSet ? Cost.number : Cost.reply
    budget.reserve(count * (Cost.reply + (hasValues ? valueSteps : 0)))
  }

  addNull(): void {
    writeNull(this.results)
  }

  /**
   * Whether the results, plus `frameBytes` of RESP framing, are too long for a reply. A pop checks
   * this before it removes its items, so that they are not lost. The framing matters because it
   * makes a reply with millions of short items several times as long.
   */
  isTooLongToPop(frameBytes: number): boolean {
    const bytes = this.results.length + frameBytes
    return !this.isRepeated && (bytes > MAX_POPPED_BYTES || !this.mayReturn(bytes))
  }

  /** The size of the collection as it counts against the limit. */
  get sizeBytes(): number {
    return Math.max(this.plainBytes, this.collection.countedBytes)
  }

  /** Whether a stream that grows by `bytes` would use `DRAIN_RESERVE_BYTES`. */
  needsDrainReserve(bytes: number): boolean {
    return !this.isRepeated && bytes > 0 && bytes + DRAIN_RESERVE_BYTES > this.collection.bytesToLimit
  }
}

export function readRow(kind: CollectionKind, run: CollectionCommand['run']): CollectionCommand {
  return { kind, event: null, run }
}

export function writeRow(kind: CollectionKind, event: EventCode, run: CollectionCommand['run']): CollectionCommand {
  return { kind, event, run }
}
