/**
 * Failover: takes over slots whose owner is gone, or that never had one.
 *
 * 1. A member that finds such a slot is a candidate. It asks every live member which term it knows
 *    for the slot and which copy it has, and waits until each one has responded or is gone.
 *
 * 2. The member with the best copy takes over (`copy-choice.ts`), and begins a new history with
 * that copy alone. Without any copy, the preference order decides, and the slot starts empty. The
 * other candidates wait `YIELD_TO_BETTER_COPY_MS` and ask again. A candidate that does not take its
 * slots delays the next one by `CANDIDATE_TIMEOUT_MS`.
 *
 * A slot that never had a primary is taken only when every member that discovery expects has
 * responded, or is known not to run. After `startWaitMs`, the candidate stops waiting and takes the
 * slot under a low-ranking (minority) term.
 *
 * A copy that was restored from disk is used only if all expected members have responded, or if a
 * majority has responded and the copy was kept up to date for as long as any of those members ran.
 *
 * If entries may not be evicted and an absent member may have a better copy, the term is
 * provisional. If that member returns with a copy that outranks the provisional term, it takes the
 * slot from the live owner. With `partition=refuse`, the slot waits for that member instead.
 *
 * A member that was paused, isolated or declared dead cancels its failovers and starts again,
 * because other members may have taken the slots meanwhile.
 */

import assert from 'node:assert/strict'
import * as proto from '../../generated/peer.ts'
import { CallKind } from '../../generated/peer.ts'
import { decode, encode } from '../../lib/protobuf.ts'
import { slotsFromProto, slotsToProto } from '../../model/proto-values.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { compareStamps, laterStamp, ZERO_STAMP } from '../../model/version.ts'
import { compareAges, compareTerms, inheritRank, sameHistory, type Term } from '../../placement/index.ts'
import type { Context } from '../core/context.ts'
import { type Copy, decodeSlotStatus, encodeSlotStatus, encodeTerms, type SlotStatuses } from '../core/messages.ts'
import { sameProcess } from '../core/peers.ts'
import { addToGroup } from '../core/slot-table.ts'
import type { Volume } from '../core/volume.ts'
import {
  CALL_TIMEOUT_MS,
  CANDIDATE_TIMEOUT_MS,
  IDLE_TRANSFER_MS,
  MAX_ROUND_MS,
  MAX_TAKEN_SLOTS,
  MINORITY_WAIT_MS,
  RETRY_MS,
  YIELD_TO_BETTER_COPY_MS,
} from '../options.ts'
import type { Replicas } from '../replicas/replicas.ts'
import type { SlotStreams } from '../stream/slot-streams.ts'
import { chooseCopies, type Offer, outranks, reaches } from './copy-choice.ts'
import type { LostSlots } from './lost-slots.ts'
import type { MajorityLease } from './majority-lease.ts'

export interface FailoverParts {
  readonly replicas: Replicas
  readonly streams: SlotStreams
  readonly volume: Pick<Volume, 'seenStampMs'>
  readonly lostSlots: Pick<LostSlots, 'lost'>
  readonly lease: Pick<MajorityLease, 'hasQuorum'>
}

interface Round {
  readonly slots: SlotSet
  readonly startedMs: number
  readonly waiting: Set<string>
  readonly responses: Map<string, SlotStatuses>
  /**
   * The results of querying the other members in a failover, by slot. `offers` has their copies of
   * the slot. `seenStampMs` has the latest time at which any of them knew the slot to have a
   * primary. Both are filled when the querying ends.
   */
  readonly offers: Map<number, Offer[]>
  readonly seenStampMs: Float64Array
  /**
   * Whether the failover has stopped waiting for responses although a live member has not
   * responded.
   */
  silent: boolean
}

/**
 * The facts about the cluster that a failover needs and that are the same for all slots, so that
 * they are computed only once.
 */
interface Circumstances {
  readonly quorum: 'most' | 'half' | 'few'
  /** Whether a member that discovery expects may be running, but has not responded. */
  readonly isAnyUnknown: boolean
  /**
   * Whether any member that discovery expects has not responded, even if that member is known to be
   * stopped.
   */
  readonly isAnyAbsent: boolean
  /** Whether a member that has not responded may have copies of slots, in its memory or on disk. */
  readonly mayReturn: boolean
  /** Whether this member runs alone, expects no other members, and has never stored an entry. */
  readonly isUnused: boolean
}

/** The decision to take over one slot: with which copy, and under which kind of term. */
interface Takeover {
  /** The highest known term of the slot, which the takeover replaces. */
  readonly known: Term | null
  /**
   * The copy of the slot with which this member starts as primary. `null` if the slot starts empty.
   */
  readonly copy: Copy | null
  readonly hasQuorum: boolean
  readonly isProvisional: boolean
  /**
   * Whether the copy lacks later writes to the slot. If so, its evictable entries are removed
   * before the slot is served, because their values may be old.
   */
  readonly isOutdated: boolean
  /** Whether entries that the slot once had may be missing. */
  readonly isLost: boolean
}

/**
 * The reason why this member does not take a slot over yet. `unknown`: it waits for members that
 * discovery expects. `few`: it sees only a minority of the cluster. `better`: another member is a
 * better candidate. `absent`: an absent member may have a copy with keys that must not be lost.
 */
type Wait = 'unknown' | 'few' | 'better' | 'absent'

export class Failover {
  readonly #context: Context
  readonly #parts: FailoverParts
  /** By slot: since when it has had no owner, in monotonic ms. -1 while it has one. */
  readonly #unownedSinceMs = new Float64Array(SLOT_COUNT).fill(-1)
  /**
   * The slots that need a new primary. Most have no live primary. The set also includes slots whose
   * live primary must be replaced, because this member has a better copy under a higher-ranked
   * term.
   */
  #withoutOwner = new SlotSet()
  /** The slots that have never had an owner, as far as this member knows. */
  #withoutTerm = new SlotSet()
  /**
   * The slots for which this member attempts a failover now. A slot whose transfer to this member
   * has failed is left out for a while, because its old primary may still take it back.
   */
  #unownedSlots = new SlotSet()
  /**
   * The slots for which an operator has forced a failover. Their failover does not wait for absent
   * members.
   */
  #forced = new SlotSet()
  #round: Round | null = null
  /** Since when this member has seen less than half of the members, in monotonic ms. */
  #fewSinceMs = Number.POSITIVE_INFINITY
  /**
   * Increases when all failovers are cancelled, so that a takeover in progress notices and stops.
   */
  #attempt = 0
  #notBeforeMs = 0
  /**
   * Since when this member has been leaving some slots to members that are better failover
   * candidates, in monotonic ms. `null` if its last failover decision left no slot to another
   * member.
   */
  #yieldingSinceMs: number | null = null
  #dirty = true
  failedOverTotal = 0
  /**
   * True if this member has started alone with an empty store, and has met no other member yet.
   * Such a member gives its terms a low rank. So if it joins an existing cluster before its first
   * write, the primaries of that cluster keep their slots.
   */
  isUnused = false
  /**
   * The number of slots whose failover was postponed at the last attempt, because an absent member
   * may have a better copy.
   */
  #waitingSlots = 0

  constructor(context: Context, parts: FailoverParts) {
    this.#context = context
    this.#parts = parts
    const { table } = context
    const { streams, volume } = parts
    context.calls.handle(CallKind.SLOT_STATUS, (_from, body, respond) => {
      const request = decode(proto.SlotStatusRequest, body)
      const [slots, orphaned] = [slotsFromProto(request.slots), slotsFromProto(request.orphaned)]
      // The caller is about to take over the slots in `orphaned`, and chooses the best copy based
      // on this response. So this member stops acknowledging the old primary's writes for a while,
      // like a voter in Raft. Otherwise the old primary could confirm writes that the new primary
      // will not have.
      for (const slot of orphaned) streams.of(slot)?.holdAcknowledgements()
      respond?.(
        encodeSlotStatus(slots, (slot) => ({
          term: table.term(slot),
          copy: streams.copyOf(slot),
          seenStampMs: volume.seenStampMs(slot),
        })),
      )
    })
  }

  markDirty(): void {
    this.#dirty = true
  }

  /** Number of slots without a live owner, as of the last tick. */
  get unownedSlots(): number {
    return this.#unownedSlots.size
  }

  /**
   * Whether this member has a complete copy of the slot that should replace the data of the slot's
   * current primary, because the copy's term wins over that primary's term.
   */
  hasBetterCopy(slot: number): boolean {
    const { table } = this.#context
    const term = table.term(slot)
    if (term === null || (term.hasQuorum && !term.isProvisional && !table.restored.has(slot))) return false
    const copy = this.#parts.streams.copyOf(slot)
    if (copy?.isComplete !== true) return false
    // A copy that was restored from disk can have a later and higher term than the slot's current
    // primary. In that case, the current primary was replaced at some point without ever learning
    // of it, so the copy wins.
    const isLater = compareAges(copy.term, term) > 0 && compareTerms(copy.term, term) > 0
    return outranks(copy, term) || (isLater && !sameHistory(copy.term, term))
  }

  /**
   * Forces the failover of all slots that have no live primary, without waiting for absent members.
   * Returns the number of these slots.
   */
  force(): number {
    this.#forced = this.#unownedSlots.copy()
    return this.#forced.size
  }

  tick(nowMs: number): void {
    const isFew = this.#context.view().quorum() === 'few'
    this.#fewSinceMs = isFew ? Math.min(nowMs, this.#fewSinceMs) : Number.POSITIVE_INFINITY
    if (this.#context.isFenced()) return
    if (this.#dirty || this.#unownedSlots.size > 0) this.#findUnowned(nowMs)
    if (this.#round !== null) this.#advance(this.#round, nowMs)
    else if (this.#unownedSlots.size > 0 && nowMs >= this.#notBeforeMs && this.#context.mayStartFailover())
      this.#ask(nowMs)
  }

  /** Cancels all failovers in progress. They start again if they are still needed. */
  cancelAll(): void {
    this.#round = null
    this.#attempt++
    this.#dirty = true
  }

  /**
   * Asks every live member which term it knows and which copy it has for each of `slots`. Calls
   * `done` when all members have responded, failed, or timed out after `timeoutMs`. `done` gets the
   * responses, and the number of members that did not respond.
   */
  query(slots: SlotSet, timeoutMs: number, done: (responses: readonly SlotStatuses[], missing: number) => void): void {
    const { self, view } = this.#context
    const responses: SlotStatuses[] = []
    const names = [...view().present()].map((member) => member.name).filter((name) => name !== self().name)
    let open = names.length
    if (open === 0) done(responses, 0)
    for (const name of names) {
      this.#queryOne(name, slots, timeoutMs, (statuses) => {
        if (statuses !== null) responses.push(statuses)
        if (--open === 0) done(responses, names.length - responses.length)
      })
    }
  }

  /**
   * Makes this member primary again of slots from which it was deposed. Its new term is higher than
   * the term of the member that replaced it.
   */
  takeBack(slots: SlotSet): void {
    const { hybrid, logger, self, table } = this.#context
    for (const [known, some] of table.byTerm(slots)) {
      const byOwn = new Map<Term, SlotSet>()
      for (const slot of some) addToGroup(byOwn, table.copyTerm(slot) as Term, slot)
      for (const [own, taken] of byOwn) {
        const stamp = hybrid.nextAbove(known)
        // Taking the slots back begins a new history of writes, but it keeps the `fork` timestamp
        // of this member's old history. The member that now loses the slots needs that timestamp to
        // find the writes that only it has. The rank comes from that member's term, because the new
        // term must win over it.
        const history = { ...own.history, ...inheritRank(known), ...stamp, founder: self().name }
        this.#take(taken, { ...stamp, ...self(), hasQuorum: known.hasQuorum, isProvisional: false, history })
      }
    }
    logger.info({ slots: slots.size }, 'took slots back: only this side of the partition has written to them')
  }

  #queryOne(name: string, slots: SlotSet, timeoutMs: number, done: (statuses: SlotStatuses | null) => void): void {
    const orphaned = this.#orphaned().retainAll(slots)
    const request = encode(proto.SlotStatusRequest, { slots: slotsToProto(slots), orphaned: slotsToProto(orphaned) })
    this.#context.relayedCalls.call(name, CallKind.SLOT_STATUS, request, timeoutMs, (_failure, body) =>
      done(body === null ? null : decodeSlotStatus(body)),
    )
  }

  /** The slots whose owner is gone. */
  #orphaned(): SlotSet {
    const { members, table } = this.#context
    const orphaned = new SlotSet()
    for (const { name, generation, slots } of table.owners())
      if (members.isGone(name, generation)) orphaned.addAll(slots)
    return orphaned
  }

  #findUnowned(nowMs: number): void {
    this.#dirty = false
    const { table, self } = this.#context
    const me = self()
    const unownedSlots = this.#orphaned().addAll(table.unowned).removeAll(table.primarySlots)
    for (const slot of table.completeCopies.copy().removeAll(table.inSyncSet()))
      if (this.hasBetterCopy(slot)) unownedSlots.add(slot)
    const without = unownedSlots.copy()
    // Some slots name this member as their primary although it is not, because it rejected the last
    // step of their transfer. They have no active primary, so they are added too.
    for (const slot of table.ownedBy(me.name, me.generation).copy().removeAll(table.activeSlots).removeAll(without)) {
      without.add(slot)
      this.#dirty = true
      const sinceMs = this.#unownedSinceMs[slot] as number
      if (sinceMs >= 0 && nowMs - sinceMs >= IDLE_TRANSFER_MS) unownedSlots.add(slot)
    }
    for (const slot of this.#withoutOwner.removeAll(without)) this.#unownedSinceMs[slot] = -1
    // If no term was known for a slot and one has now been learned, the slot's waiting time before
    // a failover starts again. The primary that the term names may be back in a moment.
    for (const slot of this.#withoutTerm.removeAll(table.unowned)) this.#unownedSinceMs[slot] = -1
    this.#withoutTerm = table.unowned.copy()
    for (const slot of without) if ((this.#unownedSinceMs[slot] as number) < 0) this.#unownedSinceMs[slot] = nowMs
    this.#withoutOwner = without
    this.#unownedSlots = unownedSlots
    this.#forced.retainAll(unownedSlots)
  }

  #ask(nowMs: number): void {
    assert(this.#round === null, 'a round of failover began during another one')
    // Compute the hash ring now, while the responses are awaited, so that `#decide` blocks the
    // event loop for less time.
    this.#context.view().ring.prepare()
    this.#round = {
      slots: this.#unownedSlots,
      startedMs: nowMs,
      waiting: new Set(),
      responses: new Map(),
      offers: new Map(),
      seenStampMs: new Float64Array(SLOT_COUNT),
      silent: false,
    }
    this.#advance(this.#round, nowMs)
  }

  #askOne(round: Round, name: string): void {
    const { clock } = this.#context
    this.#queryOne(name, round.slots, CALL_TIMEOUT_MS, (statuses) => {
      if (this.#context.isFenced() || this.#round !== round || !round.waiting.has(name)) return
      if (statuses !== null) {
        round.responses.set(name, statuses)
        round.waiting.delete(name)
        this.#advance(round, clock.now())
      } else {
        clock.after(RETRY_MS, () => {
          if (this.#round === round && round.waiting.has(name)) this.#askOne(round, name)
        })
      }
    })
  }

  #advance(round: Round, nowMs: number): void {
    const view = this.#context.view()
    for (const name of round.waiting) if (view.generationOf(name) === undefined) round.waiting.delete(name)
    for (const { name } of view.present()) {
      // Each live member is asked for its copies once per failover attempt. That includes members
      // that have joined since the attempt began.
      if (name === this.#context.self().name || round.waiting.has(name) || round.responses.has(name)) continue
      round.waiting.add(name)
      this.#askOne(round, name)
    }
    if (round.waiting.size > 0) {
      if (nowMs - round.startedMs < MAX_ROUND_MS) return
      round.silent = true
    }
    this.#round = null
    this.#notBeforeMs = nowMs + YIELD_TO_BETTER_COPY_MS
    // Check again that a failover is allowed, because connections may have broken while the
    // responses were awaited.
    if (this.#context.mayStartFailover()) this.#decide(round, nowMs)
  }

  #decide(round: Round, nowMs: number): void {
    const { logger, members, store, view } = this.#context
    const asked = [...round.slots]
    for (const [name, response] of round.responses) this.#learn(round, asked, name, response)
    this.#findUnowned(nowMs)
    const circumstances: Circumstances = {
      quorum: this.#parts.lease.hasQuorum() ? 'most' : view().quorum(),
      isAnyUnknown: round.silent || members.unknown().length > 0,
      isAnyAbsent: round.silent || members.isAnyAbsent(),
      mayReturn: round.silent || this.#context.mayCopiesReturn(),
      isUnused: members.isStandalone() && store.highestStamp.ms === 0,
    }
    this.isUnused = circumstances.isUnused
    const waits: Record<Wait, number> = { unknown: 0, few: 0, better: 0, absent: 0 }
    const takeovers = new Map<number, Takeover>()
    for (const slot of round.slots.copy().retainAll(this.#unownedSlots)) {
      const decision = this.#decideSlot(slot, round, circumstances, nowMs)
      if (typeof decision === 'string') waits[decision]++
      else takeovers.set(slot, decision)
    }
    if (waits.better === 0) this.#yieldingSinceMs = null
    else this.#yieldingSinceMs ??= nowMs
    if (waits.unknown + waits.few > 0) logger.debug({ ...waits, unknown: members.unknown() }, 'failover postponed')
    if (waits.absent > 0 && this.#waitingSlots === 0) logger.warn({ slots: waits.absent }, WAITS_FOR_COPY)
    this.#waitingSlots = waits.absent
    if (takeovers.size === 0) return
    const lost = [...takeovers.values()].filter(({ isLost }) => isLost).length
    logger.info({ slots: takeovers.size, lost, quorum: circumstances.quorum === 'most' }, BECAME_PRIMARY)
    this.#takeOver(takeovers, new Map())
  }

  /**
   * Processes one member's response to a failover query. The terms that it reports are adopted if
   * they are higher, and its copies of the slots are recorded as candidates for the failover.
   */
  #learn(round: Round, asked: readonly number[], name: string, response: SlotStatuses): void {
    const { calls, table } = this.#context
    // In a new cluster, no member has a term or a copy, so the loop over all slots is skipped.
    if (response.all.every(({ term, copy, seenStampMs }) => term === null && copy === null && seenStampMs === 0)) return
    const replaced = new Map<Term, SlotSet>()
    for (const slot of asked) {
      const status = response.get(slot)
      if (status === undefined) continue
      const { term, copy, seenStampMs } = status
      if (copy !== null) round.offers.set(slot, [...(round.offers.get(slot) ?? []), { name, copy }])
      round.seenStampMs[slot] = Math.max(round.seenStampMs[slot] as number, seenStampMs)
      if (term === null || term === table.term(slot)) continue
      table.adopt(slot, term)
      const known = table.knownTerm(slot)
      if (term.name === name && compareTerms(known, term) > 0) addToGroup(replaced, known, slot)
    }
    // The responding member still believes that it is primary of these slots, although a higher
    // term exists. It is told that term here, because the member that deposed it has ended and
    // cannot tell it.
    if (replaced.size > 0) calls.tell(name, CallKind.TERMS, encodeTerms(replaced))
  }

  #decideSlot(slot: number, round: Round, circumstances: Circumstances, nowMs: number): Takeover | Wait {
    const { members, partition, self, startWaitMs, store, table, view } = this.#context
    const { quorum, isAnyUnknown, isAnyAbsent, mayReturn, isUnused } = circumstances
    const { streams, volume } = this.#parts
    const known = table.term(slot)
    const waitedMs = nowMs - (this.#unownedSinceMs[slot] as number)
    if (known === null && isAnyUnknown && !round.silent && waitedMs < startWaitMs) return 'unknown'
    if (known !== null && quorum === 'few' && Math.min(waitedMs, nowMs - this.#fewSinceMs) < MINORITY_WAIT_MS)
      return 'few'

    const { name } = self()
    const own = streams.copyOf(slot)
    const all = [...(round.offers.get(slot) ?? []), ...(own === null ? [] : [{ name, copy: own }])]
    const choice = chooseCopies(all, known, store.evictsAnyKey, (a, b) => this.#precedes(slot, a, b))
    const seenStampMs = Math.max(round.seenStampMs[slot] as number, volume.seenStampMs(slot))
    const isForced = this.#forced.has(slot)
    const isProven = ({ copy }: Offer): boolean =>
      !copy.isRestored || !isAnyAbsent || isForced || (quorum === 'most' && reaches(copy, seenStampMs))
    const offers = choice.offers.filter(isProven)
    const isUnproven = choice.offers[0] !== offers[0]
    const isWhole = choice.isCurrent && offers[0]?.copy.isComplete === true && !isUnproven
    const hasLiveOwner = known !== null && !members.isGone(known.name, known.generation)

    // Whether a better copy of the slot is likely to return from another member's disk. That is
    // assumed if the best copy so far comes from disk and may be outdated. It is also assumed if
    // members have data directories, and the slot's last primary has left or its pod was deleted.
    const expectsVolume = isUnproven || (store.log !== null && known !== null && view().isConfirmedGone(known.name))
    if (!isWhole && expectsVolume && isAnyAbsent && !hasLiveOwner && !isForced && waitedMs < startWaitMs)
      return 'unknown'
    const mayLack = !store.evictsAnyKey && mayReturn && !isForced
    if (mayLack && (isUnproven || (!isWhole && partition === 'refuse' && seenStampMs > 0))) return 'absent'

    const rank = offers.findIndex((offer) => offer.name === name)
    // This member normally leaves the slot to a better candidate. It must not do so if the slot's
    // term already names this member, as after a failed transfer. The other members then consider
    // this member the primary, so none of them would take over.
    if (!sameProcess(known, self())) {
      if (rank < 0 && hasLiveOwner) table.copyIncomplete(slot)
      const yieldedMs = Math.min(waitedMs, nowMs - (this.#yieldingSinceMs ?? nowMs))
      const timeouts = Math.floor(yieldedMs / CANDIDATE_TIMEOUT_MS)
      if (rank < 0 ? hasLiveOwner || this.#hasPredecessors(slot, round, offers, timeouts) : rank > timeouts)
        return 'better'
    }
    const copy = rank < 0 ? null : own
    const isLost = rank !== 0 || !isWhole
    return {
      known,
      copy,
      hasQuorum:
        !isUnused && (known === null && seenStampMs === 0 ? !isAnyUnknown : quorum === 'most' && !round.silent),
      isProvisional: mayLack && (isLost || copy?.term.isProvisional === true),
      isOutdated: !choice.isCurrent,
      isLost: isLost && seenStampMs > 0,
    }
  }

  #precedes(slot: number, a: string, b: string): boolean {
    const view = this.#context.view()
    return view.isAvailable(a) === view.isAvailable(b) ? view.ring.precedes(slot, a, b) : view.isAvailable(a)
  }

  /**
   * Whether this member, which has no usable copy of the slot, must leave the failover to other
   * members for now. Members with a copy go first, followed by the members that precede this one in
   * preference order. Each of them gets one timeout period to act, and `timeouts` is the number of
   * periods that have passed.
   */
  #hasPredecessors(slot: number, round: Round, offers: readonly Offer[], timeouts: number): boolean {
    const { self, view } = this.#context
    const { ring } = view()
    const isBefore = (name: string): boolean =>
      round.responses.has(name) && this.#precedes(slot, name, self().name) && offers.every((one) => one.name !== name)
    let count = offers.length
    for (let rank = 0; rank < ring.names.length && count <= timeouts; rank++) {
      const name = ring.at(slot, rank)
      if (name === self().name && view().isAvailable(name)) break
      if (isBefore(name)) count++
    }
    return count > timeouts
  }

  /**
   * Makes this member primary of the slots in `takeovers`. At most `MAX_TAKEN_SLOTS` are taken in
   * one turn of the event loop, and the rest in later turns. Slots that are taken over under the
   * same conditions share one new term, so `terms` caches the new terms across these turns.
   */
  #takeOver(takeovers: Map<number, Takeover>, terms: Map<string, Term>): void {
    const { clock, discards, hybrid, store, table, view } = this.#context
    const { lostSlots, streams } = this.#parts
    const groups = new Map<Term, SlotSet>()
    let count = 0
    for (const [slot, takeover] of takeovers) {
      const { known, copy, isLost } = takeover
      if (table.term(slot) !== known || !this.#unownedSlots.has(slot)) takeovers.delete(slot)
      else if (count < MAX_TAKEN_SLOTS) {
        // Without a usable copy, the slot starts empty, and leftover entries are removed. As an
        // exception, the only member of a cluster keeps the entries that it could load from damaged
        // files.
        const keeps = copy !== null || (view().size === 1 && !this.#context.members.isAnyAbsent() && known === null)
        if (!keeps && table.hasCopy(slot)) streams.discard(slot)
        if (takeover.isOutdated) {
          discards.begin(slot, { selects: (entry) => store.isEvictable(entry) })
          takeovers.set(slot, { ...takeover, isOutdated: false })
        }
        if (discards.slots.has(slot)) continue
        count++
        takeovers.delete(slot)
        const term = this.#termFor(takeover, terms)
        if (isLost) lostSlots.lost(slot, Math.max(term.ms, hybrid.stampMs()))
        addToGroup(groups, term, slot)
      }
    }
    for (const [term, slots] of groups) this.#take(slots, term)
    const attempt = this.#attempt
    if (takeovers.size === 0) return
    clock.after(count === 0 ? RETRY_MS : 0, () => {
      if (this.#context.isFenced() || attempt !== this.#attempt) return
      this.#findUnowned(clock.now())
      this.#takeOver(takeovers, terms)
    })
  }

  #termFor({ known, copy, hasQuorum, isProvisional }: Takeover, terms: Map<string, Term>): Term {
    const { hybrid, self } = this.#context
    const source = copy && { name: copy.term.name, generation: copy.term.generation }
    const [fork, baseStampMs] = [copy?.position, baseStampMsOf(copy, isProvisional)]
    const { inheritedStampMs, inheritedTermMs } = inheritRank(copy?.term ?? null)
    const floor = laterStamp(known ?? ZERO_STAMP, copy?.term ?? ZERO_STAMP)
    const origin = [source?.name, source?.generation, fork?.ms, fork?.counter, baseStampMs]
    const id = [hasQuorum, isProvisional, ...origin, inheritedStampMs, inheritedTermMs].join(' ')
    const earlier = terms.get(id)
    if (earlier !== undefined && compareStamps(earlier, floor) > 0) return earlier
    const stamp = hybrid.nextAbove(floor)
    const history = {
      ...stamp,
      founder: self().name,
      source,
      fork: fork ?? stamp,
      baseStampMs: baseStampMs ?? stamp.ms,
      inheritedStampMs,
      inheritedTermMs,
    }
    const term = { ...stamp, ...self(), hasQuorum, isProvisional, history }
    terms.set(id, term)
    return term
  }

  #take(slots: SlotSet, term: Term): void {
    const { table } = this.#context
    const { replicas, streams } = this.#parts
    table.batch(() => {
      for (const slot of slots) {
        // If this member was in the middle of transferring the slot, it still streams the slot to
        // replicas under the old term. That streaming is stopped first, so that it can start again
        // under the new term.
        replicas.release(slot)
        streams.end(slot)
        table.take(slot, term)
      }
    })
    this.failedOverTotal += slots.size
    // The streams to the replicas must begin now, because the waiting requests are executed at the
    // end of this turn, and their writes must be replicated.
    replicas.ownershipTaken(term, slots)
  }
}

const BECAME_PRIMARY = 'became primary of slots that had none'
const WAITS_FOR_COPY =
  'slots wait for an absent member that may have their entries: start it, or end the wait with CLUSTER FAILOVER TAKEOVER'

/**
 * Computes `History.baseStampMs` for a failover that uses `copy`: the time up to which the new
 * primary has the writes of earlier primaries. Returns `null` for a regular failover without a
 * copy, and the caller then uses the timestamp of the new term.
 */
function baseStampMsOf(copy: Copy | null, isProvisional: boolean): number | null {
  if (!isProvisional) return copy?.position.ms ?? null
  if (copy?.isComplete !== true) return 0
  return copy.term.isProvisional ? copy.term.history.baseStampMs : copy.position.ms
}
