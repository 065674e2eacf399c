/**
 * Failover: takes over slots whose owner is gone, or that never had one.
 *
 * 1. The candidate asks every live member for its term, copy and position, and waits until each one
 * has responded or is gone.
 *
 * 2. The member with the best copy takes over. An in-sync copy is better than one that was in sync
 * until its primary became silent, and that is better than an incomplete one. Then the further
 * position wins, then the preference order. The other candidates wait `YIELD_TO_BETTER_COPY_MS` and
 * ask again. A candidate that does not take its slots delays the next one by `TURN_MS`.
 *
 * 3. Before the new primary executes requests, it fetches the entries that other copies have and it
 * lacks (`sync/failover-fetch.ts`).
 *
 * A slot without any term is taken only when every expected member has responded that it has none,
 * or is known not to run. After `startWaitMs` the candidate continues without the missing members,
 * under a minority term.
 *
 * A member that was paused, isolated or declared dead cancels its failovers and starts again,
 * because other members may have taken the slots meanwhile.
 */

import assert from 'node:assert/strict'
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { CallKind } from '../../model/call-kind.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { compareStamps, type Stamp, ZERO_STAMP } from '../../model/version.ts'
import { compareTerms, sameTerm, type Term } from '../../placement/index.ts'
import type { Context } from '../core/context.ts'
import { CopyState, encodeSlotStatus, encodeTerms, type SlotStatus, type SlotStatuses } from '../core/messages.ts'
import { sameProcess } from '../core/peers.ts'
import { querySlotStatus } from '../core/slot-query.ts'
import { addToGroup, Role } from '../core/slot-table.ts'
import {
  CALL_TIMEOUT_MS,
  IDLE_TRANSFER_MS,
  MAX_ROUND_MS,
  MAX_TAKEN_SLOTS,
  MINORITY_WAIT_MS,
  RETRY_MS,
  TURN_MS,
  YIELD_TO_BETTER_COPY_MS,
} from '../options.ts'
import type { Replicas } from '../replicas/replicas.ts'
import type { SlotStreams } from '../stream/slot-streams.ts'
import type { FailoverFetch, FetchRequest } from '../sync/failover-fetch.ts'
import type { PurgeWatermarks } from '../tombstones/purge-watermark.ts'
import type { LostSlots } from './lost-slots.ts'
import type { MajorityLease } from './majority-lease.ts'

export interface FailoverParts {
  readonly replicas: Replicas
  readonly streams: Pick<SlotStreams, 'of' | 'position' | 'release'>
  readonly watermarks: Pick<PurgeWatermarks, 'beforeTakeover' | 'discardBelowWatermark'>
  readonly failoverFetch: Pick<FailoverFetch, 'get' | 'isUnfinished'>
  readonly lostSlots: Pick<LostSlots, 'lost'>
  readonly lease: Pick<MajorityLease, 'hasQuorum'>
}

interface Round {
  readonly slots: SlotSet
  readonly startedMs: number
  readonly waiting: Set<string>
  readonly responses: Map<string, SlotStatuses>
  /** By slot: the members that have responded with a copy. Filled when the round ends. */
  readonly holders: Map<number, string[]>
  /** A live member did not respond. */
  silent: boolean
}

export class Failover {
  readonly #context: Context
  readonly #parts: FailoverParts
  /** By slot: since when it has had no owner, in ms of the clock. -1 while it has one. */
  readonly #unownedSinceMs = new Float64Array(SLOT_COUNT).fill(-1)
  /** Slots without an owner. */
  #withoutOwner = new SlotSet()
  /** Those of them that have never had one, as far as this member knows. */
  #withoutTerm = new SlotSet()
  /** Those without an owner that need a failover now. */
  #unownedSlots = new SlotSet()
  #round: Round | null = null
  /** Since when this member has seen less than half of the members, in ms of the clock. */
  #fewSinceMs = Number.POSITIVE_INFINITY
  /** Increases when all failovers are cancelled. */
  #attempt = 0
  #notBeforeMs = 0
  /**
   * Since when every round has left slots to better candidates, in ms of the clock. `null` if the
   * last round left none.
   */
  #yieldingSinceMs: number | null = null
  #dirty = true
  failedOverTotal = 0

  constructor(context: Context, parts: FailoverParts) {
    this.#context = context
    this.#parts = parts
    context.calls.handle(CallKind.SlotStatus, (_from, body, respond) => {
      const slots = SlotSet.decode(new ByteReader(body))
      respond?.(encodeSlotStatus(slots, (slot) => this.#status(slot)))
    })
  }

  markDirty(): void {
    this.#dirty = true
  }

  /** Slots without a live owner, as of the last tick. */
  get unownedSlots(): number {
    return this.#unownedSlots.size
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

  close(): void {
    this.#round = null
  }

  /** Cancels all failovers in progress. They start again if they are still needed. */
  cancelAll(): void {
    this.#round = null
    this.#attempt++
    this.#dirty = true
    const { table } = this.#context
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (table.role(slot) !== Role.Candidate) continue
      this.#parts.replicas.release(slot)
      table.cancelFailover(slot)
    }
  }

  /**
   * Asks all live members about `slots`. Calls `done` with their responses and the number of
   * missing responses when all have responded or failed, or after `timeoutMs`.
   */
  query(slots: SlotSet, timeoutMs: number, done: (responses: readonly SlotStatuses[], missing: number) => void): void {
    const { relayedCalls, self, view } = this.#context
    const responses: SlotStatuses[] = []
    const names = [...view().present()].map((member) => member.name).filter((name) => name !== self().name)
    let open = names.length
    const finish = (): void => {
      if (--open === 0) done(responses, names.length - responses.length)
    }
    if (open === 0) done(responses, 0)
    for (const name of names) {
      querySlotStatus(relayedCalls, name, slots, timeoutMs, (statuses) => {
        if (statuses !== null) responses.push(statuses)
        finish()
      })
    }
  }

  /** The state of this member's own copy. */
  #status(slot: number): SlotStatus {
    const { checkpoints, hybrid, table, watermarks } = this.#context
    const { streams } = this.#parts
    const term = table.term(slot)
    const watermark = watermarks.of(slot)
    const role = table.role(slot)
    if (role === Role.Primary || role === Role.Candidate)
      return { term, copy: CopyState.Primary, position: hybrid.current(), watermark }
    if (table.isInSync(slot))
      return { term, copy: CopyState.InSync, position: streams.of(slot)?.position ?? table.knownTerm(slot), watermark }
    if (table.wasInSync(slot)) return { term, copy: CopyState.Silent, position: streams.position(slot), watermark }
    if (table.restored.has(slot))
      return { term, copy: CopyState.Partial, position: { ms: checkpoints.restoredMs(slot), counter: 0 }, watermark }
    return {
      term,
      copy: table.hasCopy(slot) ? CopyState.Partial : CopyState.None,
      position: streams.position(slot),
      watermark,
    }
  }

  #findUnowned(nowMs: number): void {
    this.#dirty = false
    const { table, members, self } = this.#context
    const me = self()
    const unowned = table.unowned.copy()
    for (const { name, generation, slots } of table.owners())
      if (members.isGone(name, generation)) unowned.addAll(slots)
    const unownedSlots = new SlotSet()
    for (const slot of unowned)
      if (table.role(slot) === Role.None || table.role(slot) === Role.Migrating) unownedSlots.add(slot)
    const without = unownedSlots.copy()
    // Slots that were transferred to this member, and that it did not accept.
    for (const slot of table.ownedBy(me.name, me.generation).copy().removeAll(table.activeSlots).removeAll(unowned)) {
      without.add(slot)
      this.#dirty = true
      const sinceMs = this.#unownedSinceMs[slot] as number
      if (sinceMs >= 0 && nowMs - sinceMs >= IDLE_TRANSFER_MS) unownedSlots.add(slot)
    }
    for (const slot of this.#withoutOwner.removeAll(without)) this.#unownedSinceMs[slot] = -1
    // The news of a first owner begins the wait again: that member may be back in a moment.
    for (const slot of this.#withoutTerm.removeAll(table.unowned)) this.#unownedSinceMs[slot] = -1
    this.#withoutTerm = table.unowned.copy()
    for (const slot of without) if ((this.#unownedSinceMs[slot] as number) < 0) this.#unownedSinceMs[slot] = nowMs
    this.#withoutOwner = without
    this.#unownedSlots = unownedSlots
  }

  #ask(nowMs: number): void {
    assert(this.#round === null, 'a round of failover began during another one')
    // The turn that decides has enough to do.
    this.#context.view().ring.prepare()
    this.#round = {
      slots: this.#unownedSlots,
      startedMs: nowMs,
      waiting: new Set(),
      responses: new Map(),
      holders: new Map(),
      silent: false,
    }
    this.#advance(this.#round, nowMs)
  }

  #askOne(round: Round, name: string): void {
    const { relayedCalls, clock } = this.#context
    querySlotStatus(relayedCalls, name, round.slots, CALL_TIMEOUT_MS, (statuses) => {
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
      // Members that joined during the round.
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
    this.#decide(round, nowMs)
  }

  #decide(round: Round, nowMs: number): void {
    // Connections may have broken during the round.
    if (!this.#context.mayStartFailover()) return
    const { table, view, logger } = this.#context
    const present = view()
    const asked = [...round.slots]
    for (const [name, response] of round.responses) this.#learn(round, asked, name, response)
    this.#findUnowned(nowMs)
    const quorum = this.#parts.lease.hasQuorum() ? 'most' : present.quorum()
    const unknownMembers = this.#context.members.unknown()
    const quorumSlots = new SlotSet()
    const minoritySlots = new SlotSet()
    const waits = { unknown: 0, few: 0, better: 0 }
    const yieldedMs = this.#yieldingSinceMs === null ? 0 : nowMs - this.#yieldingSinceMs
    for (const slot of round.slots) {
      if (!this.#unownedSlots.has(slot)) continue
      const waitedMs = nowMs - (this.#unownedSinceMs[slot] as number)
      const unowned = table.term(slot) === null
      if (unowned && unknownMembers.length > 0 && waitedMs < this.#context.startWaitMs) waits.unknown++
      else if (!unowned && quorum === 'few' && Math.min(waitedMs, nowMs - this.#fewSinceMs) < MINORITY_WAIT_MS)
        waits.few++
      else if (this.#yieldsToBetterCopy(round, slot, Math.min(yieldedMs, waitedMs))) waits.better++
      else if ((unowned ? unknownMembers.length > 0 : quorum !== 'most') || round.silent) minoritySlots.add(slot)
      else quorumSlots.add(slot)
    }
    if (waits.better === 0) this.#yieldingSinceMs = null
    else this.#yieldingSinceMs ??= nowMs
    if (waits.unknown + waits.few > 0) logger.debug({ ...waits, unknownMembers }, 'failover postponed')
    for (const slots of this.#byCheckpoint(quorumSlots)) this.#takeOver(round, slots, true)
    for (const slots of this.#byCheckpoint(minoritySlots)) this.#takeOver(round, slots, false)
  }

  /** Takes the terms and watermarks of a response, and notes its copies. */
  #learn(round: Round, asked: readonly number[], name: string, response: SlotStatuses): void {
    const { calls, table, watermarks } = this.#context
    // The response of every member of a new cluster.
    if (
      response.all.every(({ term, copy, watermark }) => term === null && copy === CopyState.None && watermark.ms === 0)
    )
      return
    const replaced = new Map<Term, SlotSet>()
    for (let i = 0; i < asked.length; i++) {
      const slot = asked[i] as number
      const status = response.get(slot)
      if (status === undefined) continue
      if (status.copy !== CopyState.None) round.holders.set(slot, [...(round.holders.get(slot) ?? []), name])
      if (status.watermark.ms > 0) watermarks.raise(slot, status.watermark)
      if (status.term === null || status.term === table.term(slot)) continue
      table.adopt(slot, status.term)
      const known = table.term(slot)
      if (status.copy === CopyState.Primary && known !== null && compareTerms(known, status.term) > 0)
        addToGroup(replaced, known, slot)
    }
    // The member does not know that it was deposed, and the member that deposed it is gone.
    if (replaced.size > 0) calls.tell(name, CallKind.Terms, encodeTerms(new ByteWriter(64), replaced).toBuffer())
  }

  /** One fetch has one stamp, and a restored copy must not fetch entries below its checkpoint. */
  #byCheckpoint(slots: SlotSet): Iterable<SlotSet> {
    const groups = new Map<number, SlotSet>()
    for (const slot of slots) addToGroup(groups, this.#context.checkpoints.restoredMs(slot), slot)
    return groups.values()
  }

  #isOurs(term: Term | null): boolean {
    return sameProcess(term, this.#context.self())
  }

  /**
   * Whether another candidate should take the slot. Members that take this one for the owner never
   * do, even with a better copy. This member then takes the slot and fetches their entries.
   */
  #yieldsToBetterCopy(round: Round, slot: number, yieldedMs: number): boolean {
    if (this.#isOurs(this.#context.table.term(slot))) return false
    const self = this.#context.self().name
    const own = this.#status(slot)
    let best = { name: self, status: own }
    let better = 0
    for (const name of this.#rivals(round, slot, Math.floor(yieldedMs / TURN_MS) + 1)) {
      const status = round.responses.get(name)?.get(slot)
      if (status === undefined) continue
      if (this.#isBetter(slot, name, status, self, own)) better++
      if (this.#isBetter(slot, name, status, best.name, best.status)) best = { name, status }
    }
    return better > 0 && !this.#isOurs(best.status.term) && yieldedMs < TURN_MS * better
  }

  /**
   * Members that include the `count` best candidates. Among those without a copy, only availability
   * and the preference order decide, so the first ones are enough.
   */
  #rivals(round: Round, slot: number, count: number): readonly string[] {
    const view = this.#context.view()
    const rivals = round.holders.get(slot)?.slice() ?? []
    for (let rank = 0; rank < view.ring.names.length && rivals.length < count; rank++) {
      const name = view.ring.at(slot, rank)
      if (view.isAvailable(name) && !rivals.includes(name) && round.responses.get(name)?.get(slot) !== undefined)
        rivals.push(name)
    }
    return rivals.length < count ? [...round.responses.keys()] : rivals
  }

  #isBetter(slot: number, name: string, status: SlotStatus, bestName: string, best: SlotStatus): boolean {
    const known = this.#context.table.term(slot)
    const rank = rankOf(status, known)
    const bestRank = rankOf(best, known)
    if (rank !== bestRank) return rank > bestRank
    const further = rank === CopyState.None ? 0 : compareStamps(status.position, best.position)
    if (further !== 0) return further > 0
    const view = this.#context.view()
    const available = view.isAvailable(name)
    if (available !== view.isAvailable(bestName)) return available
    return view.ring.precedes(slot, name, bestName)
  }

  #takeOver(round: Round, slots: SlotSet, hasQuorum: boolean): void {
    const { table, view, logger } = this.#context
    const failoverFetch = new Map<string, FetchRequest>()
    const lost = new SlotSet()
    for (const slot of slots) {
      const mine = this.#status(slot)
      const isInSync = rankOf(mine, table.term(slot)) >= CopyState.InSync
      let anyInSync = isInSync || table.wasInSync(slot)
      let trustsSenders = !this.#parts.failoverFetch.isUnfinished(slot)
      for (const name of round.holders.get(slot) ?? []) {
        const theirs = round.responses.get(name)?.get(slot) as SlotStatus
        anyInSync ||= rankOf(theirs, table.term(slot)) >= CopyState.Silent
        trustsSenders &&= sameTerm(theirs.term, table.term(slot))
        if (isInSync && compareStamps(theirs.position, mine.position) <= 0) continue
        const since = isInSync || table.restored.has(slot) ? mine.position : ZERO_STAMP
        const fetch = failoverFetch.get(name)
        if (fetch === undefined) failoverFetch.set(name, { slots: SlotSet.of([slot]), since })
        else {
          fetch.slots.add(slot)
          if (compareStamps(since, fetch.since) < 0) fetch.since = since
        }
      }
      // Copies of the last term know which of their entries below the watermark are current. A
      // discard after the fetch would remove these too.
      if (trustsSenders) this.#parts.watermarks.discardBelowWatermark(slot)
      if (!anyInSync && table.term(slot) !== null) lost.add(slot)
    }
    for (const slot of slots) table.beginFailover(slot)
    const attempt = this.#attempt
    const quorum = view().quorum()
    const unlogged = new SlotSet()
    const take = (ready: SlotSet): void => {
      const isCurrent = !this.#context.isFenced() && attempt === this.#attempt
      // The majority may have been lost during the fetch, or a member with a copy may be back.
      const mayTake = isCurrent && view().quorum() === quorum && this.#hasAskedAll(round)
      if (mayTake) unlogged.addAll(this.#take(round, ready, lost, hasQuorum, take))
      else if (isCurrent) this.cancelAll()
      if (unlogged.size === 0 || (mayTake && ready.size > MAX_TAKEN_SLOTS)) return
      logger.info(
        { slots: unlogged.size, lost: unlogged.copy().retainAll(lost).size, quorum: hasQuorum },
        'became primary of slots that had none',
      )
      unlogged.clear()
    }
    this.#parts.failoverFetch.get(slots, failoverFetch, (ready) => {
      // For all at once: writes to the first slots may evict entries, and raise these watermarks.
      for (const slot of ready)
        if (table.role(slot) === Role.Candidate) this.#parts.watermarks.discardBelowWatermark(slot)
      take(ready)
    })
  }

  /**
   * A copy stays in sync through a transfer, also if the new owner chooses other replicas, and a
   * silent one gets a substitute. Their writes have been fetched, unless a member did not respond.
   */
  #mayLackWrites({ silent }: Round, slot: number): boolean {
    const { members, table } = this.#context
    if (!table.wasInSync(slot)) return true
    const owner = table.knownTerm(slot)
    if ((table.isInSync(slot) && this.#parts.streams.of(slot) !== null) || this.#isOurs(owner)) return false
    return silent || members.unreachable().some((name) => name !== owner.name)
  }

  #hasAskedAll({ responses, waiting }: Round): boolean {
    const { self, view } = this.#context
    return [...view().present()].every(({ name }) => name === self().name || responses.has(name) || waiting.has(name))
  }

  /**
   * Returns the slots that were taken. Calls `again` later with the slots beyond one turn, and with
   * those that discard entries.
   */
  #take(round: Round, ready: SlotSet, lost: SlotSet, hasQuorum: boolean, again: (slots: SlotSet) => void): SlotSet {
    const { clock, discards, table, hybrid, members, self } = this.#context
    const slots = ready.first(MAX_TAKEN_SLOTS)
    if (slots.size < ready.size) clock.after(0, () => again(ready.copy().removeAll(slots)))
    let floor: Stamp = ZERO_STAMP
    const taken = new SlotSet()
    const lostOfThese = new SlotSet()
    for (const slot of slots) {
      if (table.role(slot) !== Role.Candidate) continue
      const known = table.term(slot)
      // The old owner returned while the entries were fetched.
      if (known !== null && !this.#isOurs(known) && !members.isGone(known.name, known.generation)) {
        table.cancelFailover(slot)
        // Nothing has kept the copy up to date meanwhile.
        table.markOutOfSync(slot)
        continue
      }
      this.#parts.watermarks.beforeTakeover(slot)
      if (discards.isPending(slot)) {
        clock.after(RETRY_MS, () => again(SlotSet.of([slot])))
        continue
      }
      taken.add(slot)
      if (lost.has(slot)) lostOfThese.add(slot)
      if (known !== null && compareStamps(known, floor) > 0) floor = known
    }
    if (taken.size === 0) return taken
    this.#parts.lostSlots.lost(lostOfThese, hybrid.stampMs())
    this.#context.checkpoints.beforeTakeover([...taken].filter((slot) => this.#mayLackWrites(round, slot)))
    const term: Term = { ...hybrid.nextAbove(floor), ...self(), hasQuorum }
    for (const slot of taken) {
      // A slot that was migrating still has replicas under its old term. They have to follow the
      // new one.
      this.#parts.replicas.release(slot)
      this.#parts.streams.release(slot)
      table.take(slot, term)
    }
    this.failedOverTotal += taken.size
    // Now, because the requests that have waited are executed at the end of this turn.
    this.#parts.replicas.ownershipTaken(term, taken)
    return taken
  }
}

/** A copy that is in sync under an older term counts as incomplete. */
function rankOf(status: SlotStatus, known: Term | null): number {
  const wasInSync = status.copy === CopyState.InSync || status.copy === CopyState.Silent
  if (wasInSync && !sameTerm(status.term, known)) return CopyState.Partial
  return Math.min(status.copy, CopyState.Primary)
}
