/**
 * Messages about slots between members. Bodies are read with `ByteReader`, which throws
 * `MalformedError`. Fields after the last known one are ignored, so that later versions can add
 * some.
 */
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { decodeRule, encodeRule, type InvalidationRule } from '../../model/invalidation-rule.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { decodeStamp, encodeStamp } from '../../model/stamp-codec.ts'
import { compareStamps, type Stamp } from '../../model/version.ts'
import { decodeTerm, encodeTerm, type Term } from '../../placement/index.ts'
import { decodePurgeWatermarks, encodePurgeWatermarks } from './watermark-table.ts'

/**
 * The routing table of a member: its slots that are in sync, and the slots it is primary of, by
 * term.
 */
export interface RoutingTableMessage {
  readonly version: number
  readonly primaryVersion: number
  readonly rules: readonly InvalidationRule[]
  readonly complete: SlotSet
  readonly primaries: ReadonlyMap<Term, SlotSet>
}

export function encodeTable(table: RoutingTableMessage): Buffer {
  const writer = new ByteWriter(8 * 1024).u48(table.version).u48(table.primaryVersion)
  table.complete.encode(writer)
  encodeTerms(writer, table.primaries)
  writer.u32(table.rules.length)
  for (const rule of table.rules) encodeRule(writer, rule)
  return writer.toBuffer()
}

export function decodeTable(body: Buffer): RoutingTableMessage {
  const reader = new ByteReader(body)
  const version = reader.u48()
  const primaryVersion = reader.u48()
  const complete = SlotSet.decode(reader)
  const primaries = decodeTerms(reader)
  const rules: InvalidationRule[] = []
  for (let left = reader.u32(); left > 0; left--) rules.push(decodeRule(reader))
  return { version, primaryVersion, rules, complete, primaries }
}

export function encodeTerms(writer: ByteWriter, terms: ReadonlyMap<Term, SlotSet>): ByteWriter {
  writer.u16(terms.size)
  for (const [term, slots] of terms) {
    encodeTerm(writer, term)
    slots.encode(writer)
  }
  return writer
}

export function decodeTerms(reader: ByteReader): Map<Term, SlotSet> {
  const terms = new Map<Term, SlotSet>()
  const count = Math.min(reader.u16(), SLOT_COUNT)
  for (let i = 0; i < count; i++) {
    const term = decodeTerm(reader)
    const slots = SlotSet.decode(reader)
    // Two members that transfer slots in the same millisecond can create equal terms.
    terms.set(term, terms.get(term)?.addAll(slots) ?? slots)
  }
  return terms
}

export function encodeSlotSet(slots: SlotSet): Buffer {
  const writer = new ByteWriter(64)
  slots.encode(writer)
  return writer.toBuffer()
}

export function decodeSlotSet(body: Buffer): SlotSet {
  return SlotSet.decode(new ByteReader(body))
}

/** The slots, and the held checkpoints of all that were offered. */
export function encodeDeletable(slots: SlotSet, held: ReadonlyMap<number, Stamp>): Buffer {
  const writer = new ByteWriter(64)
  slots.encode(writer)
  encodePurgeWatermarks(writer, held)
  return writer.toBuffer()
}

export function decodeDeletable(body: Buffer): { slots: SlotSet; held: ReadonlyMap<number, Stamp> } {
  const reader = new ByteReader(body)
  return { slots: SlotSet.decode(reader), held: decodePurgeWatermarks(reader) }
}

/** How complete a member's copy of a slot is, in ascending order. */
export const CopyState = {
  None: 0,
  Partial: 1,
  /** The copy was in sync until its primary became silent. */
  Silent: 2,
  InSync: 3,
  /** The member is primary, or about to become it. */
  Primary: 4,
} as const

export interface SlotStatus {
  readonly term: Term | null
  /** A `CopyState`. A value from the network may be higher than all known ones. */
  readonly copy: number
  /** The copy has every entry below this stamp. */
  readonly position: Stamp
  /** The highest known version of a purged tombstone of the slot. */
  readonly watermark: Stamp
}

interface StatusGroup {
  readonly status: SlotStatus
  readonly slots: SlotSet
}

export function encodeSlotStatus(slots: SlotSet, statusOf: (slot: number) => SlotStatus): Buffer {
  const groups = new Map<string, StatusGroup>()
  // Most slots of a term have the same status, and then need no id.
  const lastGroups = new Map<Term | null, StatusGroup>()
  let group: StatusGroup | undefined
  for (const slot of slots) {
    const status = statusOf(slot)
    const { term, copy, position, watermark } = status
    if (group?.status.term !== term) group = lastGroups.get(term)
    if (
      group?.status.copy !== copy ||
      compareStamps(group.status.position, position) !== 0 ||
      compareStamps(group.status.watermark, watermark) !== 0
    ) {
      const owner = term && [term.ms, term.counter, term.name, term.generation, term.hasQuorum, term.from?.name]
      const id = `${copy} ${position.ms} ${position.counter} ${watermark.ms} ${watermark.counter} ${owner}`
      group = groups.get(id) ?? { status, slots: new SlotSet() }
      groups.set(id, group)
      lastGroups.set(term, group)
    }
    group.slots.add(slot)
  }
  const writer = new ByteWriter(1024).u16(groups.size)
  for (const { status, slots: members } of groups.values()) {
    encodeStamp(writer.u8(status.copy), status.position)
    encodeStamp(writer, status.watermark).u8(status.term === null ? 0 : 1)
    if (status.term !== null) encodeTerm(writer, status.term)
    members.encode(writer)
  }
  return writer.toBuffer()
}

/** A response. A failover holds one of each member, so it has no object for each slot. */
export class SlotStatuses {
  /** The different statuses. */
  readonly all: SlotStatus[] = []
  /** By slot: an index into `all` plus one, or 0. */
  readonly #numbers = new Uint16Array(SLOT_COUNT)

  add(status: SlotStatus, slots: SlotSet): void {
    const number = this.all.push(status)
    if (slots.size === SLOT_COUNT) this.#numbers.fill(number)
    else for (const slot of slots) this.#numbers[slot] = number
  }

  /** `undefined` if the slot is not in the response. */
  get(slot: number): SlotStatus | undefined {
    const number = this.#numbers[slot] as number
    return number === 0 ? undefined : this.all[number - 1]
  }
}

export function decodeSlotStatus(body: Buffer): SlotStatuses {
  const reader = new ByteReader(body)
  const statuses = new SlotStatuses()
  const count = Math.min(reader.u16(), SLOT_COUNT)
  for (let i = 0; i < count; i++) {
    const copy = reader.u8()
    const position = decodeStamp(reader)
    const watermark = decodeStamp(reader)
    const term = reader.u8() === 1 ? decodeTerm(reader) : null
    statuses.add({ term, copy, position, watermark }, SlotSet.decode(reader))
  }
  return statuses
}
