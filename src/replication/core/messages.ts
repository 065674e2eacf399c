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

/**
 * The routing table that a member publishes. It lists the slots of which the member has an in-sync
 * copy (`complete`), and the slots of which it is primary, grouped by term.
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
    // Two members that transfer slots in the same millisecond can create equal terms, so the slots
    // of a repeated term are merged.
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

/**
 * Describes a member's copy of a slot. The copy comes from the primary that `term` names, and
 * reflects that primary's writes up to the timestamp `position`. It may lack entries, but it has
 * none that the primary did not have at that time.
 */
export interface Copy {
  readonly term: Term
  readonly position: Stamp
  /** Whether the copy has all entries that the primary had at `position`. */
  readonly isComplete: boolean
  /**
   * Whether the copy was loaded from disk at the start, and has not been updated by a primary
   * since.
   */
  readonly isRestored: boolean
}

export interface SlotStatus {
  /** The highest term that the responding member knows for the slot. */
  readonly term: Term | null
  readonly copy: Copy | null
  /**
   * The latest time at which the slot is known to have had a primary, in ms of the hybrid logical
   * clock. If the responding member knows a term for the slot, this is the current time. Otherwise
   * it is the last such time in the member's data directory, or 0.
   */
  readonly seenStampMs: number
}

const HAS_TERM = 1
const HAS_COPY = 2
const IS_COMPLETE = 4
const IS_RESTORED = 8

interface StatusGroup {
  readonly status: SlotStatus
  readonly slots: SlotSet
}

export function encodeSlotStatus(slots: SlotSet, statusOf: (slot: number) => SlotStatus): Buffer {
  // Slots with equal statuses are encoded together as one group. The groups are indexed by term to
  // find a slot's group quickly, because most slots of one term have the same status.
  const byTerm = new Map<Term | null, StatusGroup[]>()
  for (const slot of slots) {
    const status = statusOf(slot)
    const term = status.copy?.term ?? status.term
    const groups = byTerm.get(term) ?? []
    const group = groups.findLast((other) => isSameStatus(other.status, status))
    if (group === undefined) byTerm.set(term, [...groups, { status, slots: SlotSet.of([slot]) }])
    else group.slots.add(slot)
  }
  const groups = [...byTerm.values()].flat()
  const writer = new ByteWriter(1024).u16(groups.length)
  for (const { status, slots: grouped } of groups) {
    const { term, copy, seenStampMs } = status
    const state =
      copy === null ? 0 : HAS_COPY | (copy.isComplete ? IS_COMPLETE : 0) | (copy.isRestored ? IS_RESTORED : 0)
    writer.u8(state | (term === null ? 0 : HAS_TERM)).u48(seenStampMs)
    if (term !== null) encodeTerm(writer, term)
    if (copy !== null) encodeTerm(encodeStamp(writer, copy.position), copy.term)
    grouped.encode(writer)
  }
  return writer.toBuffer()
}

function isSameStatus({ term, copy, seenStampMs }: SlotStatus, other: SlotStatus): boolean {
  if (term !== other.term || seenStampMs !== other.seenStampMs) return false
  if (copy === null || other.copy === null) return copy === other.copy
  const { isComplete, isRestored, position } = other.copy
  return (
    copy.isComplete === isComplete && copy.isRestored === isRestored && compareStamps(copy.position, position) === 0
  )
}

/**
 * One member's response to a `SlotStatus` call: its term and its copy for each requested slot.
 * Slots with equal statuses share one object. That saves memory, because a failover keeps the
 * responses of all members.
 */
export class SlotStatuses {
  /** The distinct statuses in the response. */
  readonly all: SlotStatus[] = []
  /** By slot: the index of its status in `all` plus one, or 0 if it has no status. */
  readonly #numbers = new Uint16Array(SLOT_COUNT)

  add(status: SlotStatus, slots: SlotSet): void {
    const number = this.all.push(status)
    if (slots.size === SLOT_COUNT) this.#numbers.fill(number)
    else for (const slot of slots) this.#numbers[slot] = number
  }

  /** Returns the status of the slot, or `undefined` if the response does not include the slot. */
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
    const [flags, seenStampMs] = [reader.u8(), reader.u48()]
    const term = (flags & HAS_TERM) === 0 ? null : decodeTerm(reader)
    const [isComplete, isRestored] = [(flags & IS_COMPLETE) !== 0, (flags & IS_RESTORED) !== 0]
    const copy =
      (flags & HAS_COPY) === 0
        ? null
        : { position: decodeStamp(reader), term: decodeTerm(reader), isComplete, isRestored }
    statuses.add({ term, copy, seenStampMs }, SlotSet.decode(reader))
  }
  return statuses
}
