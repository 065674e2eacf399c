/**
 * The slot table: the state of all 16,384 slots as this member knows it.
 *
 * For each slot, the table has the highest known term, the role of this member, and the state of
 * its copy. A copy has the term of the primary that it last followed, and only entries of that
 * primary. A copy is complete if it has all entries of that primary. A complete copy is also in
 * sync, as long as that primary still owns the slot and keeps sending messages.
 *
 * `ROLE_CHANGES` lists the legal changes of role. Any other change fails an assertion.
 */

import assert from 'node:assert/strict'
import { SLOT_COUNT } from '../../model/slot.ts'
import { forEachRange, type RangeEnd, sameNumberUntil, sameUntil } from '../../model/slot-ranges.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { compareStamps } from '../../model/version.ts'
import { compareAges, compareTerms, isBallot, sameHistory, sameTerm, type Term } from '../../placement/index.ts'
import { sameProcess } from './peers.ts'

/** The role of this member in one slot. */
export const Role = {
  /** This member is a replica, or has no copy. */
  None: 0,
  /** This member is the primary, the only role that executes requests. */
  Primary: 1,
  /** This member has transferred the slot, and the new owner has not confirmed that yet. */
  Migrating: 2,
} as const
export type Role = (typeof Role)[keyof typeof Role]

/** The legal changes of role, by the method of `SlotTable` that makes them. */
const ROLE_CHANGES = {
  // This member becomes primary when a slot is transferred to it, in a failover, or when it reverts
  // a failed transfer to another member.
  take: { from: [Role.None, Role.Migrating], to: Role.Primary },
  beginMigration: { from: [Role.Primary], to: Role.Migrating },
  endMigration: { from: [Role.Migrating], to: Role.None },
  adopt: { from: [Role.Primary, Role.Migrating], to: Role.None },
} satisfies Record<string, { from: Role[]; to: Role }>

export interface SlotTableEvents {
  /** The monotonic time in ms. */
  nowMs(): number
  /** Whether the process with this member name and generation has ended. */
  isGone(name: string, generation: number): boolean
  /** Called when the primary of a slot changes, or the first term of a slot becomes known. */
  routesChanged(): void
  /**
   * Called when the routing table that this member publishes has changed. `primaries` is true if
   * the change concerns the slots that this member is primary of, or their terms. It is false if
   * only the list of in-sync copies has changed.
   */
  publicationChanged(primaries: boolean): void
  /**
   * Called when another member has become primary under the higher term `by`. This member has
   * already stopped executing requests for the slot.
   */
  onDeposed(slot: number, before: Term, by: Term): void
  /**
   * Called when this member learns of a failover of the slot: the new term `by` belongs to a
   * different history of writes, or follows a ballot. `before` is the last term that was not a
   * ballot. The call comes before this member's role changes.
   */
  onHistoryChanged(slot: number, before: Term, by: Term): void
}

/**
 * One process of a member, and the slots of which it is primary according to the highest terms that
 * the local member knows.
 */
export interface SlotOwner {
  readonly name: string
  readonly generation: number
  readonly slots: SlotSet
}

/**
 * The change notifications that are held back while `SlotTable.batch` runs, and are emitted when it
 * ends.
 */
interface PendingEvents {
  routes: boolean
  publication: boolean
  primaries: boolean
}

const NO_SLOTS = new SlotSet()

export class SlotTable {
  /**
   * The slots that are locked by a transaction that spans several slots. A locked slot is not
   * transferred to another member.
   */
  readonly lockedSlots = new SlotSet()
  /** By slot: when this member last wrote to it or became its primary, in monotonic ms. */
  readonly changedMs: Float64Array = new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY)
  /**
   * The slots whose copy on this member was loaded from disk and has not been updated by a primary
   * since. Callers must not modify the set.
   */
  readonly restored = new SlotSet()
  /** The slots of which this member has a complete copy. Must not be modified. */
  readonly completeCopies = new SlotSet()
  /**
   * The slots whose term, in-sync set or copy has changed since that state was last recorded on
   * disk. `Volume` removes a slot from this set when it has recorded the change.
   */
  readonly changedCopies = new SlotSet()
  readonly #events: SlotTableEvents
  readonly #terms: (Term | null)[] = new Array(SLOT_COUNT).fill(null)
  /** By slot: the last term that named a primary, and so was not a ballot. */
  readonly #primaryTerms: (Term | null)[] = new Array(SLOT_COUNT).fill(null)
  readonly #inSyncTerm: (Term | null)[] = new Array(SLOT_COUNT).fill(null)
  readonly #copyTerms: (Term | null)[] = new Array(SLOT_COUNT).fill(null)
  readonly #roles = new Uint8Array(SLOT_COUNT)
  readonly #hasCopy = new Uint8Array(SLOT_COUNT)
  /**
   * Each primary with its slots. This index is derived from the slots' terms, and is updated with
   * every change, because requests read it.
   */
  #owners: SlotOwner[] = []
  /** Slots of which this process has known no primary yet. Must not be modified. */
  readonly unowned = SlotSet.all()
  readonly #inSync = new SlotSet()
  /** The slots that this member is primary of. Must not be modified. */
  readonly primarySlots = new SlotSet()
  /** Number of slots that were transferred and whose new owner has not confirmed yet. */
  migrating = 0
  /** The slots that this member is primary of, or is transferring. Must not be modified. */
  readonly activeSlots = new SlotSet()
  /** A counter that increases whenever the set of slots that this member is primary of changes. */
  primaryVersion = 1
  #pending: PendingEvents | null = null
  readonly #failedOverMs = new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY)
  /** Increases whenever this member learns that a slot has changed its owner. */
  ownerVersion = 0
  /** Increases whenever the term, the role, the state or the stream of any copy changes. */
  copyVersion = 0

  readonly #partition: 'serve' | 'refuse'

  constructor(events: SlotTableEvents, partition: 'serve' | 'refuse' = 'serve') {
    this.#partition = partition
    this.#events = events
  }

  /**
   * Runs the function `change`, which may modify many slots, and holds back the change
   * notifications until it returns. The events `routesChanged` and `publicationChanged` are then
   * emitted at most once each.
   */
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

  /**
   * Returns the first slot after `from` whose term differs from that of `from`, or `to` if there is
   * none before `to`.
   */
  readonly termRangeEnd: RangeEnd = (from, to) => sameUntil(this.#terms, from, to)

  /**
   * Returns the first slot after `from` in which this member has another role than in `from`, or
   * `to` if there is none before `to`.
   */
  roleRangeEnd(from: number, to: number): number {
    return sameNumberUntil(this.#roles, from, to)
  }

  /**
   * Returns the end of the range of slots whose copies are in the same state as that of slot
   * `from`: they agree in whether a copy exists, and in its term. The end is exclusive, and at most
   * `to`.
   */
  copyRangeEnd(from: number, to: number): number {
    return sameUntil(this.#copyTerms, from, sameNumberUntil(this.#hasCopy, from, to))
  }

  /** The term of a slot that must have one, such as a slot that is in sync or has a primary. */
  knownTerm(slot: number): Term {
    return this.#terms[slot] ?? assert.fail(`slot ${slot} has no term`)
  }

  /**
   * Returns all processes that are primary of some slot, or are about to be, as far as this member
   * knows. Some of these processes may have ended.
   */
  owners(): readonly SlotOwner[] {
    return this.#owners
  }

  /**
   * The slots that the process with this member name and generation owns, as far as this member
   * knows. Callers must not modify the set.
   */
  ownedBy(name: string, generation: number): SlotSet {
    return this.#owners.find((owner) => owner.name === name && owner.generation === generation)?.slots ?? NO_SLOTS
  }

  role(slot: number): Role {
    return this.#roles[slot] as Role
  }

  isPrimary(slot: number): boolean {
    return this.#roles[slot] === Role.Primary
  }

  /**
   * Whether this member is primary of the slot, or has transferred the slot and will become its
   * primary again if the new owner does not confirm the transfer.
   */
  holds(slot: number): boolean {
    return this.#roles[slot] === Role.Primary || this.#roles[slot] === Role.Migrating
  }

  get primaries(): number {
    return this.primarySlots.size
  }

  /** A copy of the set of slots that this member is primary of. */
  primarySet(): SlotSet {
    return this.primarySlots.copy()
  }

  /**
   * Returns when this member last learned of a failover of the slot, in monotonic ms, or
   * `-Infinity` if it knows of none. The failover may have lost writes from before that time.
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

  /**
   * Whether this member has a copy of the slot, even an empty or partial one. A copy exists from
   * the moment that this member follows the slot, becomes its primary or restores it from disk,
   * until the copy is deleted.
   */
  hasCopy(slot: number): boolean {
    return this.#hasCopy[slot] === 1
  }

  /**
   * Returns the term of the primary that last updated this member's copy of the slot. Returns
   * `null` if there is no copy, or if the copy was loaded from damaged files, so that its origin is
   * unknown.
   */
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

  /**
   * Records that the primary of `term` updates this member's copy of the slot from now on. The copy
   * stays complete or partial, as it was.
   */
  copyFollows(slot: number, term: Term): void {
    this.#setCopy(slot, term, this.isCopyComplete(slot))
  }

  /** Marks the copy as partial and out of sync, because it has lost or missed entries. */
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
   * Handles the news that a member is primary of the slot under `term`. Returns true if `term`
   * replaces the term that was known so far.
   *
   * In a store, the higher term always wins. In a cache, it normally does. If both terms belong to
   * the same process and one has no quorum, the later term wins, because the process has given up
   * the earlier one.
   *
   * Two special rules apply if one of the two primaries has ended and the other is live. A later
   * term of the live primary wins even if its rank is lower, so that the slot can be taken over. A
   * term of the ended primary replaces the known term only if it is both higher and later, and the
   * local member is the current primary. The local member is then deposed, because other members
   * have writes that it lacks. A higher and later ballot replaces the term at every member.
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

  /** Marks the copy as complete and in sync with the primary of `term`. */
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

  /**
   * Makes this member primary of the slot. `term` must be a term of this member, and the highest
   * one known for the slot.
   */
  take(slot: number, term: Term): void {
    this.changedMs[slot] = this.#events.nowMs()
    this.#setTerm(slot, term)
    this.#inSyncTerm[slot] = term
    this.#setCopy(slot, term, true)
    this.#updateInSync(slot)
    if (this.#roles[slot] === Role.Primary) this.#primariesChanged()
    else this.#changeRole(slot, 'take')
  }

  /**
   * Begins to transfer the slot to the member that `term` names. This member stops executing
   * requests for the slot, and its own copy still counts as in sync.
   */
  beginMigration(slot: number, term: Term): void {
    this.#setTerm(slot, term)
    this.#inSyncTerm[slot] = term
    this.#setCopy(slot, term, true)
    this.#changeRole(slot, 'beginMigration')
  }

  /** Makes this member a replica of the slot, after the new owner has confirmed the transfer. */
  endMigration(slot: number): void {
    if (this.#roles[slot] === Role.Migrating) this.#changeRole(slot, 'endMigration')
  }

  /** Returns the slots that are in sync, as a set that the caller may modify. */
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
    if (order === 0 || this.#partition === 'refuse') return order > 0
    if (sameProcess(term, known) && !(term.hasQuorum && known.hasQuorum)) return compareStamps(term, known) > 0
    const gone = this.#events.isGone(term.name, term.generation)
    if (gone === this.#events.isGone(known.name, known.generation)) return order > 0
    const later = compareAges(term, known) > 0
    return gone ? (role === Role.Primary || isBallot(term)) && order > 0 && later : order > 0 || later
  }

  #setCopy(slot: number, term: Term | null, isComplete: boolean): void {
    this.copyVersion++
    this.#hasCopy[slot] = 1
    this.#copyTerms[slot] = term
    this.completeCopies.setRange(slot, slot + 1, isComplete)
    this.restored.delete(slot)
    this.changedCopies.add(slot)
  }

  #setTerm(slot: number, term: Term): void {
    const before = this.term(slot)
    const primaryTerm = this.#primaryTerms[slot] ?? null
    this.#terms[slot] = term
    this.changedCopies.add(slot)
    if (before !== null && primaryTerm !== null && (isBallot(before) || !sameHistory(before, term))) {
      this.#failedOverMs[slot] = this.#events.nowMs()
      this.#events.onHistoryChanged(slot, primaryTerm, term)
    }
    if (!isBallot(term)) {
      this.#primaryTerms[slot] = term
      this.unowned.delete(slot)
    }
    if (sameProcess(before, term)) return
    if (before !== null) {
      this.#ownerOf(before).slots.delete(slot)
      this.ownerVersion++
    }
    this.#ownerOf(term).slots.add(slot)
  }

  #ownerOf({ name, generation }: Term): SlotOwner {
    for (const owner of this.#owners) if (owner.name === name && owner.generation === generation) return owner
    // Before a new primary is added to the list, the processes that no longer own any slot are
    // removed.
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

  /** Recomputes whether the slot is in sync, after a change of its term, role or copy. */
  #updateInSync(slot: number): void {
    this.copyVersion++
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

/** Adds the slots `[from, to)`, or only the slot `from`, to the set that `groups` has for `key`. */
export function addToGroup<K>(groups: Map<K, SlotSet>, key: K, from: number, to: number = from + 1): void {
  let set = groups.get(key)
  if (set === undefined) {
    set = new SlotSet()
    groups.set(key, set)
  }
  set.addRange(from, to)
}
