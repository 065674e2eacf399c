/**
 * Deliveries: the changes that one command makes to the pending entries of a consumer group. They
 * are collected first and applied together, because the command must change nothing if there is no
 * memory for its changes, or if its reply would be too long.
 */

import { budget, Cost } from '../../model/command-budget.ts'
import type { ErrorCode } from '../../model/errors.ts'
import { EventCode } from '../../model/key-event.ts'
import { type Call, MAX_RESULT_BYTES, STRING_FRAME_BYTES } from '../call.ts'
import { NoSpaceError } from '../collection.ts'
import { StringReader, writeString } from '../item-encoding.ts'
import { bytesForName, type Consumer, type Group, Groups, PENDING_BYTES, type Pending } from './groups.ts'
import type { Stream } from './stream.ts'

/** The most bytes that RESP framing adds to a stream entry, apart from its fields. */
const ENTRY_FRAME_BYTES = 48
/** A group may have this many pending entries even in a stream that is full. */
const FEW_PENDING = 100

const strings = new StringReader()

interface Change {
  readonly before: Pending | null
  after: Pending | null
}

export class Deliveries {
  readonly #call: Call
  readonly #stream: Stream
  readonly #groups: Groups
  readonly #group: Group
  /** The collected changes of pending entries, keyed by the entry ID as a latin1 string. */
  readonly #changes = new Map<string, Change>()
  #frameBytes = 0
  /**
   * The consumer on whose behalf the command reads or claims entries. `found` is the consumer's
   * existing record, or null if the command will create the consumer.
   */
  #reader: { readonly name: Buffer; readonly found: Consumer | null; readonly nowMs: number } | null = null
  /**
   * Set if the consumer has claimed an entry, or has read a new one without NOACK. `apply` then
   * updates the time at which the consumer was last active.
   */
  isActive = false

  constructor(call: Call, stream: Stream, group: Group) {
    this.#call = call
    this.#stream = stream
    this.#groups = new Groups(stream)
    this.#group = group
  }

  /**
   * The number that identifies the command's consumer. For a new consumer, the number that it will
   * get.
   */
  get consumer(): number {
    return this.#reader?.found?.number ?? this.#stream.nextNumber
  }

  /**
   * Sets the consumer that issues the command. Returns that consumer, or `null` if `apply` will
   * create it.
   */
  by(name: Buffer, nowMs: number): Consumer | null {
    this.#reader = { name, found: this.#groups.findConsumer(this.#group, name), nowMs }
    return this.#reader.found
  }

  /**
   * Returns the pending entry with this ID, as it will be after the collected changes. May move the
   * cursor of the stream.
   */
  find(id: Buffer): Pending | null {
    const change = this.#changes.get(id.toString('latin1'))
    return change === undefined ? this.#groups.findPending(this.#group, id) : change.after
  }

  /**
   * Notes a change of a pending entry, to be applied later. `before` is the entry's current state,
   * as `find` returns it. `after` is its new state, or `null` to remove it.
   */
  change(id: Buffer, before: Pending | null, after: Pending | null): void {
    const name = id.toString('latin1')
    this.#changes.set(name, { before: (this.#changes.get(name) ?? { before }).before, after })
  }

  /**
   * Adds a stream entry's ID and fields to the results. Returns false if the reply now exceeds
   * `MAX_RESULT_BYTES`, so that no further entry may be added.
   */
  returnEntry(id: Buffer, fields: Buffer | null): boolean {
    const call = this.#call
    writeString(call.results, id)
    if (fields === null) call.addNull()
    else writeString(call.results, fields)
    const words = fields === null ? 0 : strings.over(fields, 0, fields.length).count()
    budget.reserve(2 * Cost.number + words * Cost.reply)
    this.#frameBytes += ENTRY_FRAME_BYTES + words * STRING_FRAME_BYTES
    return call.results.length + this.#frameBytes <= MAX_RESULT_BYTES
  }

  /**
   * Applies the collected changes and saves the group. Returns an error code, without any change,
   * if the reply would be too long. Throws `NoSpaceError`.
   */
  apply(): ErrorCode | null {
    const [call, groups, group, reader] = [this.#call, this.#groups, this.#group, this.#reader]
    if (call.isTooLongToPop(this.#frameBytes)) return 'MESSAGE_TOO_LARGE'
    this.#edit()
    const consumers = new Map<number, Consumer>()
    if (reader !== null) {
      const consumer = reader.found ?? groups.createConsumer(group, reader.name, reader.nowMs)
      consumer.seenMs = reader.nowMs
      if (this.isActive) consumer.activeMs = reader.nowMs
      consumers.set(consumer.number, consumer)
    }
    const count = (pending: Pending | null, step: number): void => {
      if (pending === null) return
      const consumer = consumers.get(pending.consumer) ?? groups.consumer(pending.consumer)
      consumers.set(consumer.number, consumer)
      consumer.pending += step
      group.pending += step
    }
    for (const { before, after } of this.#changes.values()) {
      groups.changePending(group, before, after)
      count(before, -1)
      count(after, 1)
    }
    for (const consumer of consumers.values()) groups.saveConsumer(consumer)
    groups.save(group)
    if (reader?.found === null) {
      this.#stream.save()
      call.event = EventCode.StreamCreateConsumer
    }
    call.changed = true
    return null
  }

  #edit(): void {
    const reader = this.#reader
    let items = reader?.found === null ? 2 : 0
    let added = 0
    for (const { before, after } of this.#changes.values()) {
      if (after === null || after.consumer === before?.consumer) continue
      items += before === null ? 2 : 1
      if (before === null) added++
    }
    const bytes = added * PENDING_BYTES
    if (this.#group.pending + added > FEW_PENDING && this.#call.needsDrainReserve(bytes))
      throw NoSpaceError.IN_COLLECTION
    this.#call.collection.edit(items, bytes + (reader?.found === null ? bytesForName(reader.name) : 0))
  }
}
