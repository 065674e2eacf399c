/**
 * Messages about slots between members, and their conversion from and to those of `peer.proto`.
 * Decoders throw a `MalformedError`.
 */
import * as proto from '../../generated/peer.ts'
import { atMost, decode, encode, required, shortText } from '../../lib/protobuf.ts'
import type { InvalidationRule } from '../../model/invalidation-rule.ts'
import { ruleFromProto, ruleToProto, slotsFromProto, slotsToProto, stampFromProto } from '../../model/proto-values.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { compareStamps, type Stamp } from '../../model/version.ts'
import { type Term, termFromProto, termToProto } from '../../placement/index.ts'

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
  return encode(proto.RoutingTable, {
    version: table.version,
    primaryVersion: table.primaryVersion,
    rules: table.rules.map(ruleToProto),
    complete: slotsToProto(table.complete),
    primaries: termsToProto(table.primaries),
  })
}

export function decodeTable(body: Buffer): RoutingTableMessage {
  const table = decode(proto.RoutingTable, body)
  return {
    version: table.version,
    primaryVersion: table.primaryVersion,
    rules: table.rules.map(ruleFromProto),
    complete: slotsFromProto(table.complete),
    primaries: termsFromProto(table.primaries),
  }
}

export function encodeTerms(terms: ReadonlyMap<Term, SlotSet>): Buffer {
  return encode(proto.Terms, { terms: termsToProto(terms) })
}

export function decodeTerms(body: Buffer): Map<Term, SlotSet> {
  return termsFromProto(decode(proto.Terms, body).terms)
}

export function termsToProto(terms: ReadonlyMap<Term, SlotSet>): proto.TermSlots[] {
  return Array.from(terms, ([term, slots]) => ({ term: termToProto(term), slots: slotsToProto(slots) }))
}

export function termsFromProto(groups: readonly proto.TermSlots[]): Map<Term, SlotSet> {
  atMost(groups.length, SLOT_COUNT, 'the number of terms')
  const terms = new Map<Term, SlotSet>()
  for (const group of groups) {
    const term = termFromProto(group.term)
    const slots = slotsFromProto(group.slots)
    // Two members that transfer slots in the same millisecond can create equal terms, so the slots
    // of a repeated term are merged.
    terms.set(term, terms.get(term)?.addAll(slots) ?? slots)
  }
  return terms
}

export function encodeSlotSet(slots: SlotSet): Buffer {
  return encode(proto.Slots, slotsToProto(slots))
}

export function decodeSlotSet(body: Buffer): SlotSet {
  return slotsFromProto(decode(proto.Slots, body))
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

/**
 * The members whose copies of a slot have every confirmed write, among them the primary. The stamp
 * says when the primary of `term` proposed the set. All listed copies have reached that position.
 */
export interface InSyncSet extends Stamp {
  readonly term: Term
  /** Their names, sorted. */
  readonly members: readonly string[]
  /** The number of voters at that time. */
  readonly voters: number
}

/** In the order of `Since` in `peer.proto`. */
const SINCE = ['running', 'crashed', 'left', 'stopped'] as const

/**
 * What a member has done since it stored an in-sync set. It has `left` if other members stayed, and
 * `stopped` if all of them were stopping.
 */
export type Since = (typeof SINCE)[number]

export function encodeInSyncSets(sets: ReadonlyMap<InSyncSet, SlotSet>): Buffer {
  const groups = Array.from(sets, ([set, slots]) => ({ set: setToProto(set), slots: slotsToProto(slots) }))
  return encode(proto.InSyncSets, { groups })
}

export function decodeInSyncSets(body: Buffer): Map<InSyncSet, SlotSet> {
  const { groups } = decode(proto.InSyncSets, body)
  atMost(groups.length, SLOT_COUNT, 'the number of sets')
  return new Map(groups.map(({ set, slots }) => [setFromProto(required(set, 'a set')), slotsFromProto(slots)]))
}

function setToProto(set: InSyncSet): proto.InSyncSet {
  return { stamp: set, term: termToProto(set.term), members: set.members, voters: set.voters }
}

function setFromProto({ stamp, term, members, voters }: proto.InSyncSet): InSyncSet {
  return { ...stampFromProto(stamp), term: termFromProto(term), members: members.map(shortText), voters }
}

export interface SlotStatus {
  /** The highest term that the responding member knows for the slot. */
  readonly term: Term | null
  readonly copy: Copy | null
  /** The last in-sync set that the member has stored. */
  readonly inSync: InSyncSet | null
  readonly since: Since
}

interface StatusGroup {
  readonly status: SlotStatus
  readonly slots: SlotSet
}

export function encodeSlotStatus(
  slots: SlotSet,
  statusOf: (slot: number) => SlotStatus,
  responder?: Pick<SlotStatuses, 'served' | 'isStarting'>,
): Buffer {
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
  const statuses = [...byTerm.values()].flat().map(statusToProto)
  return encode(proto.SlotStatuses, {
    statuses,
    served: responder && slotsToProto(responder.served),
    isStarting: responder?.isStarting,
  })
}

function statusToProto({ status: { term, copy, inSync, since }, slots }: StatusGroup): proto.SlotStatus {
  return {
    slots: slotsToProto(slots),
    term: term === null ? undefined : termToProto(term),
    copy: copy === null ? undefined : { ...copy, term: termToProto(copy.term) },
    inSync: inSync === null ? undefined : setToProto(inSync),
    since: SINCE.indexOf(since) as proto.Since,
  }
}

function statusFromProto({ term, copy, inSync, since }: proto.SlotStatus): SlotStatus {
  return {
    term: term === undefined ? null : termFromProto(term),
    copy:
      copy === undefined ? null : { ...copy, term: termFromProto(copy.term), position: stampFromProto(copy.position) },
    inSync: inSync === undefined ? null : setFromProto(inSync),
    since: required(SINCE[since], 'a known state'),
  }
}

function isSameStatus({ term, copy, inSync, since }: SlotStatus, other: SlotStatus): boolean {
  if (term !== other.term || inSync !== other.inSync || since !== other.since) return false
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
  /** The slots whose primary the responding member considers to be running. */
  readonly served: SlotSet = new SlotSet()
  /** Whether the responding member has never been ready. */
  isStarting = false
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
  const { statuses: groups, served, isStarting = false } = decode(proto.SlotStatuses, body)
  atMost(groups.length, SLOT_COUNT, 'the number of statuses')
  const statuses = new SlotStatuses()
  statuses.isStarting = isStarting
  if (served !== undefined) statuses.served.addAll(slotsFromProto(served))
  for (const group of groups) statuses.add(statusFromProto(group), slotsFromProto(group.slots))
  return statuses
}
