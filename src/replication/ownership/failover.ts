/**
 * Failover: takes over slots whose owner is gone, or that never had one.
 *
 * 1. The candidate asks every live member for its term and its copy, and waits until each one has
 * responded or is gone.
 *
 * 2. The member with the best copy takes over (`copy-choice.ts`), and begins a new history with
 * that copy alone. Without any copy, the preference order decides, and the slot starts empty. The
 * other candidates wait `YIELD_TO_BETTER_COPY_MS` and ask again. A candidate that does not take its
 * slots delays the next one by `CANDIDATE_TIMEOUT_MS`.
 *
 * A slot without any term is taken only when every expected member has responded, or is known not
 * to run. After `startWaitMs` the candidate continues without them, under a minority term.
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
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { CallKind } from '../../model/call-kind.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { compareStamps, laterStamp, ZERO_STAMP } from '../../model/version.ts'
import { compareAges, compareTerms, quorumStampMsOf, sameHistory, type Term } from '../../placement/index.ts'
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
   * By slot, filled when the round ends: the copies that the other members have, and the latest
   * stamp time at which one of them saw the slot in use.
   */
  readonly offers: Map<number, Offer[]>
  readonly seenStampMs: Float64Array
  /** Whether the round has timed out without the response of a live member. */
  silent: boolean
}

/** The facts about the cluster that are the same for all slots in one round of a failover. */
interface Circumstances {
  readonly quorum: 'most' | 'half' | 'few'
  /** Whether an expected member may be running, but has not responded. */
  readonly isAnyUnknown: boolean
  /** Whether an expected member has not responded, including one that is known to be stopped. */
  readonly isAnyAbsent: boolean
  /** Whether a member that has not responded may have copies, in its memory or on disk. */
  readonly mayReturn: boolean
  /** Whether this member runs alone, expects no other members, and has never stored an entry. */
  readonly isUnused: boolean
}

/** The decision to take over one slot: with which copy, and under which kind of term. */
interface Takeover {
  /** The highest known term of the slot, which the takeover replaces. */
  readonly known: Term | null
  /** The copy that the new history begins with. `null` if the slot starts empty. */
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
 * Why a slot is not taken over yet. It waits for expected members (`unknown`), a majority (`few`),
 * a better candidate (`better`), or an absent member's copy of protected keys (`absent`).
 */
type Wait = 'unknown' | 'few' | 'better' | 'absent'

export class Failover {
  readonly #context: Context
  readonly #parts: FailoverParts
  /** By slot: since when it has had no owner, in monotonic ms. -1 while it has one. */
  readonly #unownedSinceMs = new Float64Array(SLOT_COUNT).fill(-1)
  /**
   * The slots that no live member serves. Also includes the slots whose owner must be replaced,
   * because this member's copy outranks the owner's term.
   */
  #withoutOwner = new SlotSet()
  /** The slots that have never had an owner, as far as this member knows. */
  #withoutTerm = new SlotSet()
  /**
   * The slots without an owner that need a failover now. This excludes slots whose failed transfer
   * to this member may still be reverted by the old owner.
   */
  #unownedSlots = new SlotSet()
  /**
   * The slots for which an operator has forced the failover, so that it no longer waits for absent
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
   * Since when this member has been waiting for better candidates to take over some slots, in
   * monotonic ms. `null` if the last failover round left no slot to another candidate.
   */
  #yieldingSinceMs: number | null = null
  #dirty = true
  failedOverTotal = 0
  /**
   * True while this member has started alone with an empty store, and has met no other member. It
   * then owns its slots under minority terms, which have a low rank. So if it joins a cluster
   * before its first write, that cluster's owners keep their slots.
   */
  isUnused = false
  /** Number of slots that waited for an absent member with a better copy in the last round. */
  #waitingSlots = 0

  constructor(context: Context, parts: FailoverParts) {
    this.#context = context
    this.#parts = parts
    const { table } = context
    const { streams, volume } = parts
    context.calls.handle(CallKind.SlotStatus, (_from, body, respond) => {
      const reader = new ByteReader(body)
      const [slots, orphaned] = [SlotSet.decode(reader), SlotSet.decode(reader)]
      // The caller wants to take over these slots, and judges the copies by this response. As a
      // voter does in Raft, this member stops acknowledging the old primary's writes, because the
      // new primary could lack them.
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
   * Whether this member's copy of the slot is complete and should replace the current owner's data,
   * because it outranks the owner's term.
   */
  hasBetterCopy(slot: number): boolean {
    const { table } = this.#context
    const term = table.term(slot)
    if (term === null || (term.hasQuorum && !term.isProvisional && !table.restored.has(slot))) return false
    const copy = this.#parts.streams.copyOf(slot)
    if (copy?.isComplete !== true) return false
    // A copy that was restored from disk can have a later and higher term than the current owner.
    // The owner was then deposed, but has never learned of it.
    const isLater = compareAges(copy.term, term) > 0 && compareTerms(copy.term, term) > 0
    return outranks(copy, term) || (isLater && !sameHistory(copy.term, term))
  }

  /**
   * Forces the failover of all slots without an owner, so that it no longer waits for absent
   * members. Returns the number of these slots.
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
   * Asks all live members for their terms and copies of `slots`. When every call has returned,
   * failed or timed out after `timeoutMs`, `done` gets the responses and the number of members that
   * did not respond.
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
        // The new history keeps the fork stamp of this member's old history. The member that now
        // loses the slot uses that stamp to find the writes that only it has.
        const history = { ...own.history, ...stamp, founder: self().name }
        this.#take(taken, { ...stamp, ...self(), hasQuorum: known.hasQuorum, isProvisional: false, history })
      }
    }
    logger.info({ slots: slots.size }, 'took slots back: only this side of the partition has written to them')
  }

  #queryOne(name: string, slots: SlotSet, timeoutMs: number, done: (statuses: SlotStatuses | null) => void): void {
    const writer = new ByteWriter(64)
    slots.encode(writer)
    this.#orphaned().retainAll(slots).encode(writer)
    this.#context.relayedCalls.call(name, CallKind.SlotStatus, writer.toBuffer(), timeoutMs, (_failure, body) =>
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
    // Add the slots that were transferred to this member, but that it did not accept.
    for (const slot of table.ownedBy(me.name, me.generation).copy().removeAll(table.activeSlots).removeAll(without)) {
      without.add(slot)
      this.#dirty = true
      const sinceMs = this.#unownedSinceMs[slot] as number
      if (sinceMs >= 0 && nowMs - sinceMs >= IDLE_TRANSFER_MS) unownedSlots.add(slot)
    }
    for (const slot of this.#withoutOwner.removeAll(without)) this.#unownedSinceMs[slot] = -1
    // When a slot's first term becomes known, the timer for its failover restarts, because the
    // owner that the term names may be back in a moment.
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
      // Ask every live member that was not asked yet, including those that joined during the round.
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

  /** Adopts the terms in a member's response, and adds its copies to the round. */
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
    // The responding member still considers itself the owner of these slots. Tell it the higher
    // term, because the member that deposed it is gone and cannot do so.
    if (replaced.size > 0) calls.tell(name, CallKind.Terms, encodeTerms(new ByteWriter(64), replaced).toBuffer())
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

    // A member with a data directory that was stopped on purpose, or together with others, will
    // probably return soon with its copy.
    const expectsVolume = isUnproven || (store.log !== null && known !== null && view().isConfirmedGone(known.name))
    if (!isWhole && expectsVolume && isAnyAbsent && !hasLiveOwner && !isForced && waitedMs < startWaitMs)
      return 'unknown'
    const mayLack = !store.evictsAnyKey && mayReturn && !isForced
    if (mayLack && (isUnproven || (!isWhole && partition === 'refuse' && seenStampMs > 0))) return 'absent'

    const rank = offers.findIndex((offer) => offer.name === name)
    // This member may leave the slot to a better candidate, unless the slot was transferred to this
    // member. The others then consider this member the owner, so none of them would take over.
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
   * Whether this member, which has no usable copy of the slot, must still wait for candidates that
   * come before it. `timeouts` is the number of candidate timeouts that have passed, and each of
   * them skips one candidate.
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
   * Makes this member primary of the slots, at most `MAX_TAKEN_SLOTS` in each turn of the event
   * loop. Slots that are taken over in the same way share one new term. `terms` keeps the terms
   * created so far for the later turns.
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
    const inheritedStampMs = copy === null ? 0 : quorumStampMsOf(copy.term)
    const floor = laterStamp(known ?? ZERO_STAMP, copy?.term ?? ZERO_STAMP)
    const origin = [source?.name, source?.generation, fork?.ms, fork?.counter, baseStampMs, inheritedStampMs]
    const id = [hasQuorum, isProvisional, ...origin].join(' ')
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
        // A slot that this member was transferring still has replicas under the old term. They are
        // released, so that they can follow the new term.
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
 * Computes `History.baseStampMs` for a new history. `null` if the history begins empty, so that the
 * stamp of its first term applies.
 */
function baseStampMsOf(copy: Copy | null, isProvisional: boolean): number | null {
  if (!isProvisional) return copy?.position.ms ?? null
  if (copy?.isComplete !== true) return 0
  return copy.term.isProvisional ? copy.term.history.baseStampMs : copy.position.ms
}
