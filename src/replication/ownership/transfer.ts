/**
 * Ownership transfer: moves slots from a live primary to another member. No write is lost, and
 * requests wait for one round trip.
 *
 * 1. The primary offers slots. The target responds with a new number and the slots that
 * it has in sync.
 *
 * 2. The primary stops executing requests for a batch of these slots, and writes a transfer record
 * with a new term into the streams of all replicas, after the last write.
 *
 * 3. The target becomes primary when it reads the record, but only within `ACCEPT_WITHIN_MS` of its
 * response.
 *
 * 4. If the target does not confirm within `TAKE_BACK_MS`, the old primary asks. It takes the slots
 * back under a new term only after the target has responded that it will not accept them. So a slot
 * never has two primaries.
 *
 * 5. At the next tick after the confirmation, the remaining slots are offered again. Their batches
 * get the same term, so that routing tables stay small.
 *
 * A batch costs CPU time on all members, and requests wait if batches follow each other closely. So
 * offers are paced, and the targets are served round robin. The first batches of a process are
 * small, because V8 compiles their code.
 */

import assert from 'node:assert/strict'
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { CallKind } from '../../model/call-kind.ts'
import { isAnyUnsharded, UNSHARDED_SLOT } from '../../model/slot.ts'
import { forEachRange } from '../../model/slot-ranges.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { compareStamps, type Stamp, ZERO_STAMP } from '../../model/version.ts'
import { compareRanks, sameHistory, sameTerm, type Term } from '../../placement/index.ts'
import type { Context } from '../core/context.ts'
import { decodeSlotSet, encodeSlotSet } from '../core/messages.ts'
import { type PeerIdentity, sameProcess } from '../core/peers.ts'
import { addToGroup, Role } from '../core/slot-table.ts'
import {
  ACCEPT_WITHIN_MS,
  CALL_TIMEOUT_MS,
  FIRST_BATCH_SLOTS,
  HURRIED_BATCH_SLOTS,
  IN_SYNC_BEFORE_RETURN_MS,
  MAX_LEAVING_BACKLOG_BYTES,
  MAX_OFFER_BACKLOG_BYTES,
  MAX_REMEMBERED_OFFERS,
  TAKE_BACK_MS,
  TICK_MS,
  TRANSFER_BATCH_SLOTS,
  TRANSFER_SLOT_MS,
} from '../options.ts'
import type { Replicas } from '../replicas/replicas.ts'
import type { SlotStreams } from '../stream/slot-streams.ts'

interface PendingTransfer {
  readonly number: number
  readonly target: PeerIdentity
  readonly term: Term
  readonly slots: SlotSet
  /** The slots that the target has accepted, but that did not fit into this batch. */
  readonly rest: SlotSet
  readonly sentMs: number
  asking: boolean
}

interface Request {
  readonly from: PeerIdentity
  readonly atMs: number
  /** The slots that this member took over when it read the transfer record. `null` before that. */
  taken: SlotSet | null
}

export class OwnershipTransfer {
  readonly #context: Context
  readonly #replicas: Replicas
  readonly #streams: Pick<SlotStreams, 'transferred' | 'end'>
  /** The members that have not yet responded to an offer. */
  readonly #offered = new Set<string>()
  /** By target, oldest first: the offers that the pacing has delayed. */
  readonly #delayed = new Map<string, { readonly slots: SlotSet; readonly earlier: Term | null }>()
  /** Until when earlier batches have used up the pace of transfers, in monotonic ms. */
  #pacedUntilMs = 0
  #isPaced = true
  #pendingTransfers: PendingTransfer[] = []
  /** The offers that this member has answered as a target, by the number that it gave them. */
  readonly #requests = new Map<number, Request>()
  /** By number of the offer: the slots whose transfer record this member would still accept. */
  readonly #awaited = new Map<number, SlotSet>()
  #nextNumber = 1
  transferredTotal = 0
  revertedTotal = 0
  /** The longest time for which requests have waited for the transfer of their slot, in ms. */
  longestPauseMs = 0

  constructor(context: Context, replicas: Replicas, streams: Pick<SlotStreams, 'transferred' | 'end'>) {
    this.#context = context
    this.#replicas = replicas
    this.#streams = streams
    context.calls.handle(CallKind.TransferOffer, (from, body, respond) =>
      respond?.(this.#onOffer(from, decodeSlotSet(body))),
    )
    context.calls.handle(CallKind.TransferStatus, (_from, body, respond) =>
      respond?.(this.#confirm(new ByteReader(body).u32())),
    )
  }

  /** Whether this member has an offer or a transfer that is delayed or waits for its target. */
  get isPending(): boolean {
    return this.#delayed.size + this.#offered.size + this.#pendingTransfers.length > 0
  }

  /** Ends the pacing of transfers, so that each target gets a batch in every tick. */
  hurry(): void {
    this.#isPaced = false
  }

  /** Offers slots to their preferred owners. O(slots). */
  offer(nowMs: number): void {
    const { leaving, table } = this.#context
    if (table.primaries === 0) return
    const offers = leaving() ? this.#replicas.transferTargets(nowMs) : this.#returns(nowMs)
    for (const [target, slots] of offers) this.#offer(target, slots, null)
  }

  /** The slots that are ready to move back to their preferred owners, by owner. */
  #returns(nowMs: number): Map<string, SlotSet> {
    const returns = new Map<string, SlotSet>()
    const { self, table, view } = this.#context
    const slots = table.primarySet()
    // The slot of the unsharded databases stays here. Clients keep their connections to its primary
    // for days, and all their requests would be forwarded after a move.
    if (isAnyUnsharded() && view().isAssigned(UNSHARDED_SLOT, self().name)) slots.delete(UNSHARDED_SLOT)
    forEachRange(slots, this.#replicas.rangeEnd, (from, to) => {
      const target = this.#returning(from, nowMs)
      if (target !== undefined) addToGroup(returns, target, from, to)
    })
    return returns
  }

  /**
   * Adopts the term under which another member has announced these slots. For migrating slots, this
   * confirms their transfer.
   */
  onOwnerHeard(slots: SlotSet, term: Term): void {
    const { table } = this.#context
    if (table.migrating > 0) this.onTaken(table.activeSlots.copy().retainAll(slots), term)
    for (const slot of slots) if (table.term(slot) !== term) table.adopt(slot, term)
  }

  /**
   * Completes the transfer of migrating slots, which their new owner has confirmed under `term`.
   */
  onTaken(slots: SlotSet, term: Term): void {
    const { clock, table } = this.#context
    const moved = new SlotSet()
    table.batch(() => {
      for (const slot of slots) {
        if (table.role(slot) !== Role.Migrating || !sameTerm(table.term(slot), term)) continue
        table.endMigration(slot)
        moved.add(slot)
      }
    })
    for (const slot of moved) this.#replicas.release(slot)
    // The copies count as current at the time of the transfer, not now: a late confirmation says
    // nothing about the new owner's writes since then.
    const transfer = this.#pendingTransfers.find((pending) => sameTerm(pending.term, term))
    this.#streams.transferred(moved, transfer?.sentMs ?? clock.now())
    this.transferredTotal += moved.size
  }

  /**
   * Called on the target when it reads a transfer record in the stream of `from`. Returns the set
   * to which the caller must add the slots that it takes, or `null` if the transfer is not
   * accepted.
   */
  acceptTransfer(from: PeerIdentity, number: number, nowMs: number): SlotSet | null {
    const request = this.#requests.get(number)
    if (request === undefined || !sameProcess(request.from, from) || request.taken !== null) return null
    if (nowMs - request.atMs > ACCEPT_WITHIN_MS) return null
    request.taken = new SlotSet()
    this.#awaited.delete(number)
    return request.taken
  }

  /**
   * Whether this member expects a transfer record for the slot. Requests for the slot wait
   * meanwhile, because other members may have read the record and already send them here.
   */
  isImporting(slot: number, nowMs: number): boolean {
    this.#expireOffers(nowMs)
    for (const slots of this.#awaited.values()) if (slots.has(slot)) return true
    return false
  }

  #expireOffers(nowMs: number): void {
    for (const number of this.#awaited.keys()) {
      const request = this.#requests.get(number)
      if (request === undefined || nowMs - request.atMs > ACCEPT_WITHIN_MS) this.#awaited.delete(number)
    }
  }

  /**
   * Gives slots of this member a new term of its own, which their replicas follow. This reverts a
   * failed transfer to `from`, or raises the rank of a term. `like` supplies the rank and the
   * history.
   */
  takeNewTerm(slots: SlotSet, like: Term, from: PeerIdentity = this.#context.self()): void {
    const { table } = this.#context
    for (const slot of slots) assert(table.holds(slot), 'a new term for a slot of another member')
    const self = this.#context.self()
    const term: Term = { ...like, ...this.#stampAbove(slots), ...self, from }
    this.#replicas.writeTransfer(0, term, slots)
    table.batch(() => {
      for (const slot of slots) table.take(slot, term)
    })
    this.#replicas.markDirty()
  }

  /**
   * Returns a stamp above all terms of the slots, even a term from a clock that is ahead, because
   * replicas ignore a lower term.
   */
  #stampAbove(slots: SlotSet): Stamp {
    return this.#context.hybrid.nextAbove(this.#highest(slots))
  }

  #highest(slots: SlotSet): Stamp {
    let highest: Stamp = ZERO_STAMP
    for (const term of this.#context.table.byTerm(slots).keys()) if (compareStamps(term, highest) > 0) highest = term
    return highest
  }

  /**
   * The preferred owner of the slot, if it is not leaving and its copy has been in sync for long
   * enough.
   */
  #returning(slot: number, nowMs: number): string | undefined {
    const preferred = this.#replicas.preferredOwner(slot)
    const sender = this.#replicas.of(slot).find(({ peer }) => peer.name === preferred)
    if (sender?.inSync(slot, nowMs) !== true) return undefined
    return nowMs - sender.sinceMs.get(slot) >= IN_SYNC_BEFORE_RETURN_MS ? preferred : undefined
  }

  /**
   * Offers slots to `target`, and transfers a batch of those that it accepts. `earlier` is the term
   * of the previous batch, which is reused if possible.
   */
  #offer(target: string, slots: SlotSet, earlier: Term | null): void {
    const continues = this.#pendingTransfers.some((one) => one.target.name === target && one.rest.size > 0)
    if (slots.size === 0 || continues || this.#offered.has(target) || this.#delayed.has(target)) return
    const generation = this.#context.view().generationOf(target)
    if (generation === undefined) return
    const peer = { name: target, generation }
    const sender = this.#replicas.sender(peer)
    if (
      sender === undefined ||
      sender.backlogBytes > (this.#context.leaving() ? MAX_LEAVING_BACKLOG_BYTES : MAX_OFFER_BACKLOG_BYTES)
    )
      return
    if (!this.#reserveBatch(slots)) {
      this.#delayed.set(target, { slots, earlier })
      return
    }
    this.#offered.add(target)
    this.#context.calls.call(target, CallKind.TransferOffer, encodeSlotSet(slots), CALL_TIMEOUT_MS, (failure, body) => {
      this.#offered.delete(target)
      if (failure !== null || body === null) return
      const reader = new ByteReader(body)
      const number = reader.u32()
      this.#transfer(peer, number, SlotSet.decode(reader), earlier)
    })
  }

  /**
   * Reserves time for a batch of these slots. Returns false if the pace allows no further batch
   * before the next tick.
   */
  #reserveBatch(slots: SlotSet): boolean {
    const nowMs = this.#context.clock.now()
    if (this.#isPaced && this.#pacedUntilMs >= nowMs + TICK_MS) return false
    const batchMs = Math.min(slots.size, TRANSFER_BATCH_SLOTS) * TRANSFER_SLOT_MS
    this.#pacedUntilMs = Math.max(nowMs, this.#pacedUntilMs) + batchMs
    return true
  }

  #transfer(target: PeerIdentity, number: number, accepted: SlotSet, earlier: Term | null): void {
    const { clock, discards, hybrid, table, logger, view } = this.#context
    const nowMs = clock.now()
    if (!view().isPresent(target.name, target.generation) || !view().isAvailable(target.name)) return
    const sender = this.#replicas.sender(target)
    const rest = table.primarySet().retainAll(accepted).removeAll(table.lockedSlots).removeAll(discards.slots)
    const slots = new SlotSet()
    const batchSlots = this.#isPaced ? TRANSFER_BATCH_SLOTS : HURRIED_BATCH_SLOTS
    const most = Math.min(batchSlots, FIRST_BATCH_SLOTS + this.transferredTotal)
    // The new term keeps the rank and the history of the old one, so a batch has only slots that
    // agree in both.
    const isAlike = (a: Term, b: Term): boolean => compareRanks(a, b) === 0 && sameHistory(a, b)
    let like: Term | undefined
    for (const slot of rest) {
      if (slots.size === most) break
      if (sender?.inSync(slot, nowMs) !== true) continue
      like ??= table.knownTerm(slot)
      if (isAlike(table.knownTerm(slot), like)) slots.add(slot)
    }
    if (like === undefined) return
    rest.removeAll(slots)
    const fits =
      earlier !== null &&
      isAlike(earlier, like) &&
      sameProcess(earlier, target) &&
      compareStamps(earlier, this.#highest(slots)) > 0
    const term: Term = fits
      ? earlier
      : { ...like, ...this.#stampAbove(rest.copy().addAll(slots)), ...target, from: this.#context.self() }
    const position = hybrid.next()
    for (const slot of slots) this.#streams.end(slot, position)
    table.batch(() => {
      for (const slot of slots) table.beginMigration(slot, term)
    })
    this.#replicas.writeTransfer(number, term, slots)
    this.#pendingTransfers.push({ number, target, term, slots, rest, sentMs: nowMs, asking: false })
    if (!fits) logger.info({ target: target.name, slots: slots.size + rest.size }, 'transferring slots')
  }

  /** Sends delayed offers, checks unconfirmed transfers, and continues the confirmed ones. */
  checkPending(nowMs: number): void {
    for (const [target, { slots, earlier }] of [...this.#delayed]) {
      this.#delayed.delete(target)
      this.#offer(target, slots, earlier)
    }
    for (const transfer of [...this.#pendingTransfers]) {
      if (this.#unconfirmed(transfer).size === 0) {
        this.longestPauseMs = Math.max(this.longestPauseMs, nowMs - transfer.sentMs)
        this.#pendingTransfers = this.#pendingTransfers.filter((other) => other !== transfer)
        // Only a timely confirmation continues with the remaining slots. A target that was slow or
        // has refused waits for the next regular offer.
        if (nowMs - transfer.sentMs < TAKE_BACK_MS) this.#offer(transfer.target.name, transfer.rest, transfer.term)
      } else if (nowMs - transfer.sentMs >= TAKE_BACK_MS && !transfer.asking) this.#ask(transfer)
    }
  }

  /** The slots that the target has not confirmed. */
  #unconfirmed({ slots, term }: PendingTransfer): SlotSet {
    const { table } = this.#context
    const unconfirmed = slots.copy().retainAll(table.activeSlots)
    for (const slot of unconfirmed)
      if (table.role(slot) !== Role.Migrating || !sameTerm(table.term(slot), term)) unconfirmed.delete(slot)
    return unconfirmed
  }

  /**
   * Asks a target that has not confirmed a transfer which slots it has taken, and takes the others
   * back. The next tick repeats a failed call.
   */
  #ask(transfer: PendingTransfer): void {
    transfer.asking = true
    const { relayedCalls, logger } = this.#context
    const body = new ByteWriter(4).u32(transfer.number).toBuffer()
    relayedCalls.call(transfer.target.name, CallKind.TransferStatus, body, CALL_TIMEOUT_MS, (failure, response) => {
      transfer.asking = false
      if (failure !== null || response === null) return
      this.onTaken(decodeSlotSet(response), transfer.term)
      const slots = this.#unconfirmed(transfer)
      if (slots.size === 0) return
      this.revertedTotal += slots.size
      logger.warn({ target: transfer.target.name, slots: slots.size }, 'transfer failed: this member is primary again')
      this.takeNewTerm(slots, transfer.term, transfer.target)
    })
  }

  #onOffer(from: PeerIdentity, slots: SlotSet): Buffer {
    const { table, clock } = this.#context
    const accepted = new SlotSet()
    if (!this.#context.leaving()) {
      const theirs = table.ownedBy(from.name, from.generation)
      accepted.addAll(table.inSyncSet().retainAll(slots).retainAll(theirs).removeAll(table.activeSlots))
    }
    this.#expireOffers(clock.now())
    const number = this.#nextNumber++
    if (accepted.size > 0) this.#awaited.set(number, accepted)
    this.#requests.set(number, { from, atMs: clock.now(), taken: null })
    if (this.#requests.size > MAX_REMEMBERED_OFFERS) this.#requests.delete(this.#requests.keys().next().value as number)
    const writer = new ByteWriter(64).u32(number)
    accepted.encode(writer)
    return writer.toBuffer()
  }

  /**
   * On the target: returns the slots that it has taken for the offer `number`. If it has not read
   * the transfer record yet, it will no longer accept it.
   */
  #confirm(number: number): Buffer {
    const taken = this.#requests.get(number)?.taken ?? null
    if (taken === null) this.#requests.delete(number)
    return encodeSlotSet(taken ?? new SlotSet())
  }
}
