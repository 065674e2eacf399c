/**
 * Majority lease: with `partition=refuse`, a primary executes requests for a slot only while a
 * quorum has confirmed that slot to it. It follows PaxosLease (Trencseni et al., 2012), by slot.
 *
 * 1. Every `RENEW_MS`, and when its slots change, a member asks all members to confirm its slots.
 *
 * 2. A member confirms the slots that the caller owns according to its slot table, and promises to
 * confirm them to nobody else for `PROMISE_MS` (`promises.ts`).
 *
 * 3. A confirmation is valid for `LEASE_MS` from the time at which the request was sent, so it ends
 * before the promise does. Two quorums have a member in common (`electorate.ts`). Two members
 * therefore never hold one slot at once, whatever gossip, failovers and transfers decide.
 *
 * Requests for an unconfirmed slot wait. After a planned transfer, the wait lasts only one round
 * trip, because the old primary has released the slot. If no quorum responds for a long time,
 * requests are refused instead. With `partition=serve`, a member asks for no confirmations, but
 * still responds to the requests of others.
 */
import * as proto from '../../generated/peer.ts'
import { CallKind } from '../../generated/peer.ts'
import { coalesced } from '../../lib/clock.ts'
import { decode, encode, required } from '../../lib/protobuf.ts'
import { processFromProto, slotsFromProto, slotsToProto } from '../../model/proto-values.ts'
import { SlotSet } from '../../model/slot-set.ts'
import type { Context } from '../core/context.ts'
import type { PeerIdentity } from '../core/peers.ts'
import { LEASE_MS, REFUSE_AFTER_MS, RENEW_MS, RETRY_MS } from '../options.ts'
import {
  allVoters,
  Electorate,
  quorumUntilMs,
  type Vote,
  type Voters,
  votersFromProto,
  votersToProto,
} from './electorate.ts'
import { Promises } from './promises.ts'

interface Confirmation extends Vote {
  readonly slots: SlotSet
}

/**
 * The last request in which this member has asked a voter to confirm its slots for the majority
 * lease.
 */
interface Request {
  /**
   * The slots that the voter was asked to confirm. A slot is removed from this set if this member
   * stops being its primary.
   */
  readonly slots: SlotSet
  readonly primaryVersion: number
  /**
   * When to send the voter the next request, in monotonic ms. Infinite while this request is in
   * flight.
   */
  dueMs: number
}

export class MajorityLease {
  /** True while no quorum responds. Writes are then refused, and so are reads that would wait. */
  refusesWrites = false
  readonly #context: Context
  readonly #isNeeded: boolean
  readonly #electorate: Electorate
  readonly #promises = new Promises()
  readonly #renewSoon: () => void
  /** The latest confirmation from each voter, including this member, by name. */
  readonly #confirmations = new Map<string, Confirmation>()
  readonly #requests = new Map<string, Request>()
  #number = 0
  /**
   * The value of `SlotTable.primaryVersion` at the last tick. A different value means that the set
   * of slots that this member is primary of has changed.
   */
  #seenVersion = 0
  /**
   * The slots for which this member holds the majority lease. The lease is valid at least until
   * `#untilMs`, in monotonic ms.
   */
  #held = new SlotSet()
  #untilMs = Number.NEGATIVE_INFINITY
  /**
   * If the majority lease covered all of this member's slots when the confirmations were last
   * counted, this is the value of `SlotTable.primaryVersion` at that time. Otherwise it is 0. It
   * allows a check in O(1) that the lease still covers every slot.
   */
  #completeVersion = 0
  /** The end of the last lease that had a quorum and covered all of this member's slots. */
  #completeUntilMs = Number.NEGATIVE_INFINITY
  #noQuorumSinceMs: number | null = null
  /** The list of voters that was used when the confirmations were last counted. */
  #voters: Voters | null = null
  #closed = false

  constructor(context: Context) {
    const { calls, clock, partition, self } = context
    this.#context = context
    this.#isNeeded = partition === 'refuse'
    this.#electorate = new Electorate(self().name, clock.now())
    this.#renewSoon = coalesced(clock, 'soon', () => this.tick())
    calls.handle(CallKind.CONFIRM_SLOTS, (_from, body, respond) => respond?.(this.#confirm(body)))
  }

  /**
   * Whether requests for this slot must wait, because this member needs a majority lease for the
   * slot and has none at the moment. O(1).
   */
  delays(slot: number): boolean {
    if (!this.#isNeeded) return false
    return !this.#held.has(slot) || this.#context.clock.cachedNow() >= this.#untilMs
  }

  /** Whether requests for any slot of this member may have to wait for a majority lease. O(1). */
  get delaysAny(): boolean {
    if (!this.#isNeeded) return false
    const { clock, table } = this.#context
    return this.#completeVersion !== table.primaryVersion || clock.cachedNow() >= this.#untilMs
  }

  /**
   * For how long no quorum has confirmed this member and all its slots, in ms. Always 0 in a cache.
   */
  get lapsedMs(): number {
    return this.#isNeeded ? Math.max(0, this.#context.clock.cachedNow() - this.#completeUntilMs) : 0
  }

  /**
   * Whether this member and `others` are a quorum. Only voters that currently respond count. The
   * result can be true while `ClusterView` sees no majority, because the view does not count
   * members that a scale-down is removing.
   */
  isQuorum(others: Iterable<string>): boolean {
    if (this.#voters === null) return false
    const { clock, self } = this.#context
    const votes = [self().name, ...others].flatMap((name) => this.#confirmations.get(name) ?? [])
    return quorumUntilMs(this.#voters, votes) > clock.now()
  }

  /** Whether a quorum is needed, and this member and `others` are none. */
  lacksQuorum(others: Iterable<string>): boolean {
    return this.#isNeeded && !this.isQuorum(others)
  }

  /** Whether the electorate contains only this member. Always false in a cache. O(1). */
  get isOnlyVoter(): boolean {
    return this.#voters?.isLoaded === true && this.#voters.byName.size === 1
  }

  /** Whether the process asks for confirmations, which shows that it has `partition=refuse`. */
  isNeededBy(peer: PeerIdentity): boolean {
    return this.#promises.hasHeard(peer)
  }

  primariesChanged(): void {
    if (this.#isNeeded) this.#renewSoon()
  }

  tick(): void {
    if (!this.#isNeeded || this.#closed) return
    const { clock, table, view } = this.#context
    const nowMs = clock.now()
    const slots = table.primarySet()
    if (this.#seenVersion !== table.primaryVersion) {
      this.#seenVersion = table.primaryVersion
      // Forget the confirmations of slots that this member no longer owns. Its next request omits
      // these slots, and the voters are then free to confirm them to another primary.
      for (const last of [...this.#confirmations.values(), ...this.#requests.values()]) last.slots.retainAll(slots)
    }
    for (const [name, { untilMs }] of this.#confirmations) if (untilMs <= nowMs) this.#confirmations.delete(name)
    for (const [name, { dueMs }] of this.#requests) if (dueMs <= nowMs) this.#requests.delete(name)
    for (const { name } of view().present()) {
      const last = this.#requests.get(name)
      if (last === undefined || (Number.isFinite(last.dueMs) && last.primaryVersion !== table.primaryVersion))
        this.#ask(name, slots, nowMs)
    }
    this.#count(slots, nowMs)
  }

  close(): void {
    this.#closed = true
  }

  #ask(name: string, slots: SlotSet, sentMs: number): void {
    const { relayedCalls, self, table } = this.#context
    const request = { slots: slots.copy(), primaryVersion: table.primaryVersion, dueMs: Number.POSITIVE_INFINITY }
    this.#requests.set(name, request)
    // The request contains this member's identity, because the request may be relayed, and the
    // receiver would then see only the relaying member as its sender.
    const body = encode(proto.ConfirmSlotsRequest, { from: self(), number: ++this.#number, slots: slotsToProto(slots) })
    const read = (bytes: Buffer): void => {
      const response = decode(proto.ConfirmSlotsResponse, bytes)
      const confirmed = slotsFromProto(response.confirmed).retainAll(request.slots)
      const voters = votersFromProto(required(response.voters, 'the list of voters'))
      this.#confirmations.set(name, { name, untilMs: sentMs + LEASE_MS, voters, slots: confirmed })
      request.dueMs = sentMs + (confirmed.size === request.slots.size ? RENEW_MS : RETRY_MS)
    }
    if (name === self().name) {
      read(this.#confirm(body))
      return
    }
    relayedCalls.call(name, CallKind.CONFIRM_SLOTS, body, LEASE_MS, (_failure, response) => {
      request.dueMs = sentMs + RETRY_MS
      if (response === null) return
      read(response)
      if (this.refusesWrites || this.delaysAny || request.primaryVersion !== table.primaryVersion) this.#renewSoon()
    })
  }

  /**
   * Runs on a voter, and handles a primary's request for a majority lease. The response confirms
   * those of the requested slots that the primary owns according to this member's slot table.
   * Throws a `MalformedError` if the request is invalid.
   */
  #confirm(body: Buffer): Buffer {
    const { clock, table } = this.#context
    const request = decode(proto.ConfirmSlotsRequest, body)
    const from = processFromProto(request.from)
    const [number, claimed, nowMs] = [request.number, slotsFromProto(request.slots), clock.now()]
    const confirmed = this.#promises.promise(from, number, claimed, table.ownedBy(from.name, from.generation), nowMs)
    const voters = votersToProto(this.#ownVoters(nowMs))
    return encode(proto.ConfirmSlotsResponse, { confirmed: slotsToProto(confirmed), voters })
  }

  #ownVoters(nowMs: number): Voters {
    const votes = this.#isNeeded ? [...this.#confirmations.values()] : null
    return this.#electorate.update(this.#context.members.voters(), votes, nowMs)
  }

  /** Counts the confirmations, and updates the slots for which this member holds the lease. */
  #count(slots: SlotSet, nowMs: number): void {
    const { routesChanged, routesChangedSoon, self, table } = this.#context
    const all = [...this.#confirmations.values()]
    const voters = allVoters([this.#ownVoters(nowMs), ...all.map((confirmation) => confirmation.voters)])
    const held = new SlotSet()
    let untilMs = Number.POSITIVE_INFINITY
    for (const group of groupByVotes(slots, all)) {
      // The lease ends no later than the vote that this member has given to itself. One kind of
      // quorum consists of all running voters, and is meant to include this primary's own vote.
      // Such a quorum excludes a second primary only while that vote is valid.
      const ownMs = group.votes.find(({ name }) => name === self().name)?.untilMs ?? nowMs
      const groupMs = Math.min(ownMs, quorumUntilMs(voters, group.votes))
      if (groupMs <= nowMs) continue
      held.addAll(group.slots)
      untilMs = Math.min(untilMs, groupMs)
    }
    const hasChanged = nowMs < this.#untilMs ? !held.equals(this.#held) : held.size > 0
    this.#held = held
    this.#untilMs = untilMs
    this.#completeVersion = held.size === slots.size ? table.primaryVersion : 0
    this.#voters = voters
    const quorumMs = quorumUntilMs(voters, all)
    if (quorumMs > nowMs && held.size === slots.size) this.#completeUntilMs = Math.min(untilMs, quorumMs)
    this.#decideRefusal(quorumMs > nowMs, voters, nowMs)
    if (!hasChanged) return
    routesChangedSoon()
    // Run the waiting requests before any input is read. Otherwise a newer write to a key could be
    // executed first, and then be overwritten by the one that has waited.
    routesChanged()
  }

  #decideRefusal(hasQuorum: boolean, voters: Voters, nowMs: number): void {
    const { logger, routesChangedSoon, view } = this.#context
    const sinceMs = hasQuorum ? null : (this.#noQuorumSinceMs ?? nowMs)
    this.#noQuorumSinceMs = sinceMs
    const refuses = sinceMs !== null && (view().isMinority || nowMs - sinceMs >= REFUSE_AFTER_MS)
    if (refuses === this.refusesWrites) return
    this.refusesWrites = refuses
    const fields = { confirmedBy: this.#confirmations.size, voters: voters.byName.size }
    if (refuses) logger.warn(fields, 'minority partition: refusing requests')
    else logger.info(fields, 'majority reachable: accepting requests')
    routesChangedSoon()
  }
}

/**
 * Divides the slots into groups, so that all slots of a group were confirmed by the same voters.
 * Usually there is only one group. The confirmations must contain no slots outside `slots`.
 */
function groupByVotes(slots: SlotSet, all: readonly Confirmation[]): { slots: SlotSet; votes: Vote[] }[] {
  const isWhole = (confirmation: Confirmation): boolean => confirmation.slots.size === slots.size
  let groups = [{ slots, votes: all.filter(isWhole) }]
  for (const confirmation of all) {
    if (isWhole(confirmation)) continue
    groups = groups
      .flatMap((group) => [
        { slots: group.slots.copy().retainAll(confirmation.slots), votes: [...group.votes, confirmation] },
        { slots: group.slots.copy().removeAll(confirmation.slots), votes: group.votes },
      ])
      .filter((group) => group.slots.size > 0)
  }
  return groups
}
