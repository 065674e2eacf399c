/**
 * The slot table: the state of all 16,384 slots as this member knows it.
 *
 * For each slot, the table has the highest known term, the role of this member, and the term under
 * which its copy is in sync. The copy is in sync if both terms are equal. A higher term that did
 * not arrive through the replication stream therefore ends that.
 *
 * `ROLE_CHANGES` lists the legal changes of role. Any other change fails an assertion.
 */

import assert from 'node:assert/strict'
import { SLOT_COUNT } from '../../model/slot.ts'
import { forEachRun, type RunEnd, sameNumberUntil, sameUntil } from '../../model/slot-runs.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { compareStamps } from '../../model/version.ts'
import { compareTerms, sameTerm, type Term } from '../../placement/index.ts'
import { type PeerIdentity, sameProcess } from './peers.ts'

/** The role of this member in one slot. */
export const Role = {
  /** This member is a replica, or has no copy. */
  None: 0,
  /** A failover is in progress. */
  Candidate: 1,
  /** The only role that executes requests. */
  Primary: 2,
  /** The slot was transferred, and its new owner has not confirmed that yet. */
  Migrating: 3,
} as const
export type Role = (typeof Role)[keyof typeof Role]

/** The legal changes of role, by the method of `SlotTable` that makes them. */
const ROLE_CHANGES = {
  // From `Migrating` if the target of the transfer is gone.
  beginFailover: { from: [Role.None, Role.Migrating], to: Role.Candidate },
  cancelFailover: { from: [Role.Candidate], to: Role.None },
  // After a transfer to this member, a failover, or a transfer that was reverted.
  take: { from: [Role.None, Role.Candidate, Role.Migrating], to: Role.Primary },
  beginMigration: { from: [Role.Primary], to: Role.Migrating },
  endMigration: { from: [Role.Migrating], to: Role.None },
  adopt: { from: [Role.Candidate, Role.Primary, Role.Migrating], to: Role.None },
} satisfies Record<string, { from: Role[]; to: Role }>

/**
 * The member that has every entry of a copy. `any`: every owner of the slot has them, until one
 * crashes. `none`: no member is known to have all.
 */
export type MergedInto = PeerIdentity | 'any' | 'none'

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
  onDeposed(slot: number, by: Term): void
  /** The slot has a term that its known owner has not passed on. */
  onFailover(slot: number, by: Term): void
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
  /** Copies from disk that were neither found equal to their owner's nor replaced yet. */
  readonly restored = new SlotSet()
  readonly #events: SlotTableEvents
  readonly #terms: (Term | null)[] = new Array(SLOT_COUNT).fill(null)
  readonly #inSyncTerm: (Term | null)[] = new Array(SLOT_COUNT).fill(null)
  readonly #silentTerm: (Term | null)[] = new Array(SLOT_COUNT).fill(null)
  readonly #mergedInto: MergedInto[] = new Array(SLOT_COUNT).fill('any')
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
  /** Slots in which this member is primary, candidate or migrating. Must not be modified. */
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
  readonly termRunEnd: RunEnd = (from, to) => sameUntil(this.#terms, from, to)

  /** For runs with the same role. */
  roleRunEnd(from: number, to: number): number {
    return sameNumberUntil(this.#roles, from, to)
  }

  /** Within a run with the same term: for runs with the same `hasCopy` and `needsMerge`. */
  copyRunEnd(from: number, to: number): number {
    return sameUntil(this.#mergedInto, from, sameNumberUntil(this.#hasCopy, from, this.restored.sameUntil(from, to)))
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
   * When the slot last got a term that the known owner had not passed on, in ms of the clock, or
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

  inSyncTerm(slot: number): Term | null {
    return this.#inSyncTerm[slot] ?? null
  }

  /**
   * True from the first received entry of the slot until its copy is deleted. An incomplete copy is
   * better than none.
   */
  hasCopy(slot: number): boolean {
    return this.#hasCopy[slot] === 1
  }

  copyReceived(slot: number): void {
    this.#hasCopy[slot] = 1
  }

  copyRestored(slot: number): void {
    this.#hasCopy[slot] = 1
    this.restored.add(slot)
  }

  /**
   * Whether the copy may have entries that the owner of the slot lacks. For a restored copy,
   * `core/checkpoints.ts` decides first.
   */
  needsMerge(slot: number): boolean {
    if (this.restored.has(slot)) return false
    const into = this.#mergedInto[slot] as MergedInto
    return into !== 'any' && (into === 'none' || !sameProcess(into, this.term(slot)))
  }

  markMerged(slot: number, into: MergedInto): void {
    this.#mergedInto[slot] = into
  }

  /**
   * `from` transfers the slot to `to`, which has everything that `from` has. `isStreamed`: `from`
   * was the last to stream this copy, so it also has the entries after a transfer that it reverts.
   */
  copyTransferred(slot: number, from: PeerIdentity, to: PeerIdentity, isStreamed: boolean): void {
    const into = this.#mergedInto[slot] as MergedInto
    if (typeof into === 'object' && (sameProcess(into, from) || (isStreamed && !this.needsMerge(slot))))
      this.#mergedInto[slot] = to
  }

  /** The copy of the slot was deleted. */
  copyDeleted(slot: number): void {
    this.#hasCopy[slot] = 0
    this.restored.delete(slot)
    this.#mergedInto[slot] = 'any'
    this.markIncomplete(slot)
  }

  /** The copy has lost entries, so it does not count as in sync even if its owner is dead. */
  markIncomplete(slot: number): void {
    this.#silentTerm[slot] = null
    this.markOutOfSync(slot)
  }

  /**
   * A member owns the slot under `term`. Returns true if this term replaces the known one.
   *
   * The higher term wins, with one exception: if the known owner is gone, a later minority term
   * replaces its quorum term, so that the slot can be taken over. An earlier term never does. A
   * primary that receives such a term is deposed all the same, because the other members have
   * writes that it lacks.
   */
  adopt(slot: number, term: Term): boolean {
    const known = this.term(slot)
    const role = this.role(slot)
    if (known === term || !this.#prevails(term, known, role)) return false
    const wasInSync = this.isInSync(slot)
    // The in-sync replicas may have crashed with the owner, and this may be the only copy.
    const isOnlyCopy = this.hasCopy(slot) && known !== null && this.#events.isGone(known.name, known.generation)
    if (isOnlyCopy && this.#mergedInto[slot] === 'any') this.#mergedInto[slot] = 'none'
    this.#setTerm(slot, term)
    if (role === Role.None) this.#updateInSync(slot)
    else {
      this.#inSyncTerm[slot] = null
      this.#changeRole(slot, 'adopt')
      if (role !== Role.Candidate) this.#events.onDeposed(slot, term)
    }
    if (wasInSync) this.#publicationChanged(false)
    this.#routesChanged()
    return true
  }

  /** The copy has everything that was written under `term` and before. */
  markInSync(slot: number, term: Term): void {
    this.#hasCopy[slot] = 1
    this.restored.delete(slot)
    if (sameTerm(this.inSyncTerm(slot), term)) return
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

  /**
   * The owner is thought to be alive but has been silent for too long, so the copy no longer counts
   * as in sync. It does again if the owner turns out to be dead.
   */
  markSilent(slot: number): void {
    this.#silentTerm[slot] = this.inSyncTerm(slot)
    this.markOutOfSync(slot)
  }

  /** Whether the copy was in sync under the present term when its owner was last heard. */
  wasInSync(slot: number): boolean {
    const known = this.term(slot)
    return known !== null && (this.isInSync(slot) || sameTerm(this.#silentTerm[slot] ?? null, known))
  }

  beginFailover(slot: number): void {
    this.#changeRole(slot, 'beginFailover')
  }

  /** Ends the failover of the slot. */
  cancelFailover(slot: number): void {
    this.#changeRole(slot, 'cancelFailover')
  }

  /** This member becomes primary under its own `term`, which must be the highest known. */
  take(slot: number, term: Term): void {
    this.#setTerm(slot, term)
    this.#inSyncTerm[slot] = term
    this.#hasCopy[slot] = 1
    this.restored.delete(slot)
    this.#mergedInto[slot] = term
    this.#updateInSync(slot)
    if (this.#roles[slot] === Role.Primary) this.#primariesChanged()
    else this.#changeRole(slot, 'take')
  }

  /** The slot is transferred to the owner of `term`. Requests wait, and the copy stays in sync. */
  beginMigration(slot: number, term: Term): void {
    this.#setTerm(slot, term)
    this.#inSyncTerm[slot] = term
    this.#changeRole(slot, 'beginMigration')
  }

  /** The new owner has confirmed the transfer. This member is a replica now. */
  endMigration(slot: number): void {
    if (this.#roles[slot] !== Role.Migrating) return
    this.#mergedInto[slot] = this.knownTerm(slot)
    this.#changeRole(slot, 'endMigration')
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
    forEachRun(slots, this.termRunEnd, (from, to) => addToGroup(groups, this.knownTerm(from), from, to))
    return groups
  }

  #prevails(term: Term, known: Term | null, role: Role): boolean {
    if (known === null) return true
    const order = compareTerms(term, known)
    if (order === 0) return false
    const gone = this.#events.isGone(term.name, term.generation)
    if (gone === this.#events.isGone(known.name, known.generation)) return order > 0
    const later = compareStamps(term, known) > 0
    return gone ? role === Role.Primary && order > 0 && later : order > 0 || later
  }

  #setTerm(slot: number, term: Term): void {
    const before = this.term(slot)
    this.#terms[slot] = term
    if (before !== null && !sameTerm(before, term) && !sameProcess(before, term.from ?? null)) {
      this.#failedOverMs[slot] = this.#events.nowMs()
      this.#events.onFailover(slot, term)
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
    if (term !== null && (this.#roles[slot] === Role.Primary || sameTerm(this.inSyncTerm(slot), term)))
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
