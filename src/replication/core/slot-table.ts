/**
 * The slot table: the state of all 16,384 slots as this member knows it.
 *
 * For each slot, the table has the highest known term, the role of this member, and the state of
 * its copy. A copy has the term of the primary that it last followed, and only entries of that
 * primary. It is complete if it has all of them, and in sync while that primary owns the slot and
 * is heard.
 *
 * `ROLE_CHANGES` lists the legal changes of role. Any other change fails an assertion.
 */

import assert from 'node:assert/strict'
import { SLOT_COUNT } from '../../model/slot.ts'
import { forEachRange, type RangeEnd, sameNumberUntil, sameUntil } from '../../model/slot-ranges.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { compareStamps } from '../../model/version.ts'
import { compareAges, compareTerms, sameHistory, sameTerm, type Term } from '../../placement/index.ts'
import { sameProcess } from './peers.ts'

/** The role of this member in one slot. */
export const Role = {
  /** This member is a replica, or has no copy. */
  None: 0,
  /** The only role that executes requests. */
  Primary: 1,
  /** The slot was transferred, and its new owner has not confirmed that yet. */
  Migrating: 2,
} as const
export type Role = (typeof Role)[keyof typeof Role]

/** The legal changes of role, by the method of `SlotTable` that makes them. */
const ROLE_CHANGES = {
  // After a transfer to this member, a failover, or a transfer that was reverted.
  take: { from: [Role.None, Role.Migrating], to: Role.Primary },
  beginMigration: { from: [Role.Primary], to: Role.Migrating },
  endMigration: { from: [Role.Migrating], to: Role.None },
  adopt: { from: [Role.Primary, Role.Migrating], to: Role.None },
} satisfies Record<string, { from: Role[]; to: Role }>

export interface SlotTableEvents {
  /** The time in ms of the clock. */
  nowMs(): number
  /** Whether this process of a member has ended. */
  isGone(name: string, generation: number): boolean
  /** The primary of some slot changed, or the first term of a slot became known. */
  routesChanged(): void
  /** The routing table that this member publishes changed. */
  publicationChanged(primaries: boolean): void
  /**
   * Another member is primary under a higher term. This member has stopped executing requests for
   * the slot.
   */
  onDeposed(slot: number, before: Term, by: Term): void
  /** The slot has a term of another history. This member still has its role. */
  onHistoryChanged(slot: number, before: Term, by: Term): void
}

/** One process of a member, and the slots whose highest known term it has. */
export interface SlotOwner {
  readonly name: string
  readonly generation: number
  readonly slots: SlotSet
}

/** Collects the events of a change of many slots. */
interface PendingEvents {
  routes: boolean
  publication: boolean
  primaries: boolean
}

const NO_SLOTS = new SlotSet()

export class SlotTable {
  /** Slots of a transaction over several slots. They are not transferred while it runs. */
  readonly lockedSlots = new SlotSet()
  /** Copies from disk that have not followed a primary yet. Must not be modified. */
  readonly restored = new SlotSet()
  /** Must not be modified. */
  readonly completeCopies = new SlotSet()
  /** Copies whose term or completeness has changed. `Volume` removes those that it has recorded. */
  readonly changedCopies = new SlotSet()
  readonly #events: SlotTableEvents
  readonly #terms: (Term | null)[] = new Array(SLOT_COUNT).fill(null)
  readonly #inSyncTerm: (Term | null)[] = new Array(SLOT_COUNT).fill(null)
  readonly #copyTerms: (Term | null)[] = new Array(SLOT_COUNT).fill(null)
  readonly #roles = new Uint8Array(SLOT_COUNT)
  readonly #hasCopy = new Uint8Array(SLOT_COUNT)
  /** Derived from the arrays above and kept up to date, because requests read it. */
  #owners: SlotOwner[] = []
  /** Slots without a known term. Must not be modified. */
  readonly unowned = SlotSet.all()
  readonly #inSync = new SlotSet()
  /** The slots that this member is primary of. Must not be modified. */
  readonly primarySlots = new SlotSet()
  /** Number of slots that were transferred and whose new owner has not confirmed yet. */
  migrating = 0
  /** Slots in which this member is primary or migrating. Must not be modified. */
  readonly activeSlots = new SlotSet()
  /** Increases with every change of the set of primary slots. */
  primaryVersion = 1
  #pending: PendingEvents | null = null
  readonly #failedOverMs = new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY)
  /** Increases whenever a slot changes its owner, as far as known. */
  ownerVersion = 0

  constructor(events: SlotTableEvents) {
    this.#events = events
  }

  /** Runs `change` and reports its events once at the end. */
  batch(change: () => void): void {
    const before = this.#pending
    this.#pending ??= { routes: false, publication: false, primaries: false }
    const due = this.#pending
    try {
      change()
    } finally {
      this.#pending = before
      if (before === null && due.publication) this.#publicationChanged(due.primaries)
      if (before === null && due.routes) this.#routesChanged()
    }
  }

  term(slot: number): Term | null {
    return this.#terms[slot] ?? null
  }

  /** For runs with the same term. */
  readonly termRangeEnd: RangeEnd = (from, to) => sameUntil(this.#terms, from, to)

  /** For runs with the same role. */
  roleRangeEnd(from: number, to: number): number {
    return sameNumberUntil(this.#roles, from, to)
  }

  /** For runs with the same `hasCopy` and `copyTerm`. */
  copyRangeEnd(from: number, to: number): number {
    return sameUntil(this.#copyTerms, from, sameNumberUntil(this.#hasCopy, from, to))
  }

  /** The term of a slot that must have one, such as a slot that is in sync or has a primary. */
  knownTerm(slot: number): Term {
    return this.#terms[slot] ?? assert.fail(`slot ${slot} has no term`)
  }

  /** All processes that own slots or are about to, as far as known. Some may have ended. */
  owners(): readonly SlotOwner[] {
    return this.#owners
  }

  /** The slots of this process of a member, as far as known. Must not be modified. */
  ownedBy(name: string, generation: number): SlotSet {
    return this.#owners.find((owner) => owner.name === name && owner.generation === generation)?.slots ?? NO_SLOTS
  }

  role(slot: number): Role {
    return this.#roles[slot] as Role
  }

  isPrimary(slot: number): boolean {
    return this.#roles[slot] === Role.Primary
  }

  /** Whether this member is primary of the slot, or may be again because its transfer is open. */
  holds(slot: number): boolean {
    return this.#roles[slot] === Role.Primary || this.#roles[slot] === Role.Migrating
  }

  /** Number of slots that this member is primary of. */
  get primaries(): number {
    return this.primarySlots.size
  }

  /** A copy of the set of slots that this member is primary of. */
  primarySet(): SlotSet {
    return this.primarySlots.copy()
  }

  /**
   * When the slot last got a term of another history, in ms of the clock, or
   * `-Infinity`. Earlier writes may be lost.
   */
  failedOverMs(slot: number): number {
    return this.#failedOverMs[slot] as number
  }

  isInSync(slot: number): boolean {
    return this.#inSync.has(slot)
  }

  get inSyncSlots(): number {
    return this.#inSync.size
  }

  /** True from the first stream or entry of the slot until its copy is deleted. */
  hasCopy(slot: number): boolean {
    return this.#hasCopy[slot] === 1
  }

  /** `null` without a copy, and for entries of unknown origin from damaged files. */
  copyTerm(slot: number): Term | null {
    return this.#copyTerms[slot] ?? null
  }

  isCopyComplete(slot: number): boolean {
    return this.completeCopies.has(slot)
  }

  copyRestored(slot: number, term: Term | null, isComplete: boolean): void {
    this.#setCopy(slot, term, isComplete)
    this.restored.add(slot)
  }

  /** The copy belongs to `term` from now on. It stays as complete as it is. */
  copyFollows(slot: number, term: Term): void {
    this.#setCopy(slot, term, this.isCopyComplete(slot))
  }

  /** The copy has lost entries, or has missed some. */
  copyIncomplete(slot: number): void {
    if (this.isCopyComplete(slot)) this.changedCopies.add(slot)
    this.completeCopies.delete(slot)
    this.markOutOfSync(slot)
  }

  copyDeleted(slot: number): void {
    this.#setCopy(slot, null, false)
    this.#hasCopy[slot] = 0
    this.markOutOfSync(slot)
  }

  /**
   * A member owns the slot under `term`. Returns true if this term replaces the known one.
   *
   * Of two terms of one process, the later one wins: it has given up the other one. Otherwise the
   * higher term wins, with one exception: if the known owner is gone, a later minority term
   * replaces its quorum term, so that the slot can be taken over. An earlier term never does. A
   * primary that receives such a term is deposed all the same, because the other members have
   * writes that it lacks.
   */
  adopt(slot: number, term: Term): boolean {
    const known = this.term(slot)
    const role = this.role(slot)
    if (known === term || !this.#prevails(term, known, role)) return false
    const wasInSync = this.isInSync(slot)
    this.#setTerm(slot, term)
    if (role === Role.None) this.#updateInSync(slot)
    else {
      this.#inSyncTerm[slot] = null
      this.#changeRole(slot, 'adopt')
      this.#events.onDeposed(slot, known as Term, term)
    }
    if (wasInSync) this.#publicationChanged(false)
    this.#routesChanged()
    return true
  }

  /** The copy has everything that was written under `term` and before. */
  markInSync(slot: number, term: Term): void {
    if (sameTerm(this.#inSyncTerm[slot] ?? null, term)) return
    this.#setCopy(slot, term, true)
    this.#inSyncTerm[slot] = term
    this.#updateInSync(slot)
    this.#publicationChanged(false)
  }

  markOutOfSync(slot: number): void {
    if (this.#inSyncTerm[slot] === null) return
    this.#inSyncTerm[slot] = null
    this.#updateInSync(slot)
    this.#publicationChanged(false)
  }

  /** This member becomes primary under its own `term`, which must be the highest known. */
  take(slot: number, term: Term): void {
    this.#setTerm(slot, term)
    this.#inSyncTerm[slot] = term
    this.#setCopy(slot, term, true)
    this.#updateInSync(slot)
    if (this.#roles[slot] === Role.Primary) this.#primariesChanged()
    else this.#changeRole(slot, 'take')
  }

  /** The slot is transferred to the owner of `term`. Requests wait, and the copy stays in sync. */
  beginMigration(slot: number, term: Term): void {
    this.#setTerm(slot, term)
    this.#inSyncTerm[slot] = term
    this.#setCopy(slot, term, true)
    this.#changeRole(slot, 'beginMigration')
  }

  /** The new owner has confirmed the transfer. This member is a replica now. */
  endMigration(slot: number): void {
    if (this.#roles[slot] === Role.Migrating) this.#changeRole(slot, 'endMigration')
  }

  /** Returns a copy. */
  inSyncSet(): SlotSet {
    return this.#inSync.copy()
  }

  /** The slots that this member is primary of, by term. */
  primariesByTerm(): Map<Term, SlotSet> {
    return this.byTerm(this.primarySlots)
  }

  /** Groups slots by their terms, which must be known. */
  byTerm(slots: SlotSet): Map<Term, SlotSet> {
    const groups = new Map<Term, SlotSet>()
    forEachRange(slots, this.termRangeEnd, (from, to) => addToGroup(groups, this.knownTerm(from), from, to))
    return groups
  }

  #prevails(term: Term, known: Term | null, role: Role): boolean {
    if (known === null) return true
    const order = compareTerms(term, known)
    if (order === 0) return false
    if (sameProcess(term, known)) return compareStamps(term, known) > 0
    const gone = this.#events.isGone(term.name, term.generation)
    if (gone === this.#events.isGone(known.name, known.generation)) return order > 0
    const later = compareAges(term, known) > 0
    return gone ? role === Role.Primary && order > 0 && later : order > 0 || later
  }

  #setCopy(slot: number, term: Term | null, isComplete: boolean): void {
    this.#hasCopy[slot] = 1
    this.#copyTerms[slot] = term
    this.completeCopies.setRange(slot, slot + 1, isComplete)
    this.restored.delete(slot)
    this.changedCopies.add(slot)
  }

  #setTerm(slot: number, term: Term): void {
    const before = this.term(slot)
    this.#terms[slot] = term
    if (before !== null && !sameHistory(before, term)) {
      this.#failedOverMs[slot] = this.#events.nowMs()
      this.#events.onHistoryChanged(slot, before, term)
    }
    if (before === null) this.unowned.delete(slot)
    else if (sameProcess(before, term)) return
    else {
      this.#ownerOf(before).slots.delete(slot)
      this.ownerVersion++
    }
    this.#ownerOf(term).slots.add(slot)
  }

  #ownerOf({ name, generation }: Term): SlotOwner {
    for (const owner of this.#owners) if (owner.name === name && owner.generation === generation) return owner
    // Remove processes that own nothing any more.
    this.#owners = this.#owners.filter(({ slots }) => slots.size > 0)
    const owner = { name, generation, slots: new SlotSet() }
    this.#owners.push(owner)
    return owner
  }

  #changeRole(slot: number, change: keyof typeof ROLE_CHANGES): void {
    const before = this.role(slot)
    const { from, to: role }: { from: Role[]; to: Role } = ROLE_CHANGES[change]
    if (!from.includes(before)) assert.fail(`slot ${slot}: ${change} in role ${Object.keys(Role)[before]}`)
    this.#roles[slot] = role
    if (role === Role.None) this.activeSlots.delete(slot)
    else this.activeSlots.add(slot)
    this.#updateInSync(slot)
    if (before === Role.Migrating) this.migrating--
    if (role === Role.Migrating) this.migrating++
    if (before === Role.Primary || role === Role.Primary) {
      if (role === Role.Primary) this.primarySlots.add(slot)
      else this.primarySlots.delete(slot)
      this.#primariesChanged()
    }
    this.#routesChanged()
  }

  /** Updates the derived sets after a change of one slot. */
  #updateInSync(slot: number): void {
    const term = this.term(slot)
    if (term !== null && (this.#roles[slot] === Role.Primary || sameTerm(this.#inSyncTerm[slot] ?? null, term)))
      this.#inSync.add(slot)
    else this.#inSync.delete(slot)
  }

  #routesChanged(): void {
    if (this.#pending === null) this.#events.routesChanged()
    else this.#pending.routes = true
  }

  #publicationChanged(primaries: boolean): void {
    if (this.#pending === null) this.#events.publicationChanged(primaries)
    else {
      this.#pending.publication = true
      this.#pending.primaries ||= primaries
    }
  }

  #primariesChanged(): void {
    this.primaryVersion++
    this.#publicationChanged(true)
  }
}

/** Adds one slot, or the slots `[from, to)`. */
export function addToGroup<K>(groups: Map<K, SlotSet>, key: K, from: number, to: number = from + 1): void {
  let set = groups.get(key)
  if (set === undefined) {
    set = new SlotSet()
    groups.set(key, set)
  }
  set.addRange(from, to)
}
