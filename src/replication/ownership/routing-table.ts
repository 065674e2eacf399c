/**
 * Routing table broadcast: which member is primary of which slots, and which copies are in sync.
 *
 * A member sends its table to all others when it changes. Gossip carries the version of the table.
 * A member that learns of a newer version fetches it, through a third member if necessary. The
 * table also has the invalidation rules, for members that FLUSHALL or INVALIDATE did not reach.
 */

import { CallKind } from '../../generated/peer.ts'
import { coalesced } from '../../lib/clock.ts'
import { type InvalidationRule, MIN_RULE_MS } from '../../model/invalidation-rule.ts'
import { filterRanges } from '../../model/slot-ranges.ts'
import { SlotSet } from '../../model/slot-set.ts'
import type { Term } from '../../placement/index.ts'
import type { Conflicts } from '../conflicts/conflicts.ts'
import type { Context } from '../core/context.ts'
import { decodeTable, encodeTable } from '../core/messages.ts'
import type { PeerIdentity } from '../core/peers.ts'
import { CALL_TIMEOUT_MS, PUBLISH_MS, TABLE_FETCH_AFTER_MS, TABLE_RETRY_MS } from '../options.ts'
import type { OwnershipTransfer } from './transfer.ts'

/** The latest routing table that this member has received from a peer. */
export interface PeerRoutes {
  readonly generation: number
  readonly version: number
  readonly primaryVersion: number
  readonly primary: SlotSet
  readonly complete: SlotSet
}

export class RoutingTableBroadcast {
  readonly #context: Context
  readonly #transfer: Pick<OwnershipTransfer, 'onOwnerHeard'>
  readonly #conflicts: Pick<Conflicts, 'onLateRule'>
  readonly #peers = new Map<string, PeerRoutes>()
  /**
   * For each peer: the version of its routing table that gossip has announced. The entry is removed
   * when this member has received that table.
   */
  readonly #announced = new Map<string, { readonly peer: PeerIdentity; readonly version: number }>()
  #closed = false
  /** The version of this member's own table. */
  version = 1
  #dueNow = false
  readonly #publishLater: () => void

  constructor(
    context: Context,
    transfer: Pick<OwnershipTransfer, 'onOwnerHeard'>,
    conflicts: Pick<Conflicts, 'onLateRule'>,
  ) {
    this.#conflicts = conflicts
    this.#context = context
    this.#transfer = transfer
    this.#publishLater = coalesced(context.clock, PUBLISH_MS, () => this.#publish())
    const { calls } = context
    calls.onOpen((peer) => calls.tell(peer.name, CallKind.ROUTING_TABLE, this.#encoded()))
    calls.handle(CallKind.ROUTING_TABLE, (from, body) => this.#read(from, body))
    calls.handle(CallKind.ROUTING_TABLE_REQUEST, (_from, _body, respond) => respond?.(this.#encoded()))
  }

  /**
   * The latest routing table from the process with this member name and generation, or `undefined`
   * if none was received.
   */
  of(name: string, generation: number | undefined): PeerRoutes | undefined {
    const table = this.#peers.get(name)
    return table?.generation === generation ? table : undefined
  }

  /** Whether a live member has reported that it is primary or in-sync replica of any slot. */
  get hasPeerWithSlots(): boolean {
    return this.#peers.values().some(({ primary, complete }) => primary.size + complete.size > 0)
  }

  /**
   * Called when gossip announces the version of a member's routing table. Fetches the table unless
   * its broadcast arrives soon.
   */
  onVersionAnnounced(peer: PeerIdentity, version: number): void {
    if (this.#has(peer, version)) return
    const isFetched = this.#announced.has(peer.name)
    this.#announced.set(peer.name, { peer, version })
    if (!isFetched) this.#fetchAfter(TABLE_FETCH_AFTER_MS, peer.name)
  }

  #fetchAfter(ms: number, name: string): void {
    const { clock, view } = this.#context
    clock.after(ms, () => {
      const announced = this.#announced.get(name)
      if (this.#closed || announced === undefined) return
      const { peer, version } = announced
      if (this.#has(peer, version) || !view().isPresent(name, peer.generation)) this.#announced.delete(name)
      else this.#fetch(peer, (isRead) => this.#fetchAfter(isRead ? TABLE_FETCH_AFTER_MS : TABLE_RETRY_MS, name))
    })
  }

  /** Fetches the table of a member. Calls `done` once, with true if a valid table was received. */
  #fetch(peer: PeerIdentity, done: (isRead: boolean) => void): void {
    this.#context.relayedCalls.call(
      peer.name,
      CallKind.ROUTING_TABLE_REQUEST,
      Buffer.alloc(0),
      CALL_TIMEOUT_MS,
      (failure, body) => {
        if (this.#closed) return
        const isRead = failure === null && body !== null
        // If the table is malformed, `#read` throws, and the transport calls this callback again
        // with a failure.
        if (isRead) this.#read(peer, body)
        done(isRead)
      },
    )
  }

  forget(name: string): void {
    this.#peers.delete(name)
  }

  /**
   * Schedules a broadcast of this member's routing table, which has changed. `primaries` means that
   * the slots that this member is primary of have changed. The table is then sent at the end of
   * this turn of the event loop, and otherwise within `PUBLISH_MS`.
   */
  changed(primaries: boolean): void {
    if (!primaries) this.#publishLater()
    else if (!this.#dueNow) {
      this.#dueNow = true
      this.#context.clock.soon(() => this.#publish())
    }
  }

  /**
   * Applies an invalidation rule on this member, and passes the rule on to the others with the
   * routing table. A rule that is already known has no effect. `isRequest` means that the rule
   * comes from a client that still waits for the response.
   */
  invalidate(rule: InvalidationRule, isRequest: boolean = false): void {
    const { changes, hybrid, loans, store } = this.#context
    if (!store.invalidate(rule, hybrid.physicalMs())) return
    hybrid.observe(rule)
    this.#conflicts.onLateRule(rule, isRequest)
    loans.interrupt()
    loans.recallAll(() => changes.reportInvalidation(rule))
    changes.reportInvalidation(rule)
    // An invalidation of a key prefix triggers a broadcast only while it is recent. Members forget
    // old invalidations, so they would treat an old one as new each time it arrived, and send it
    // back and forth forever.
    if (rule.scope === 'database') this.changed(true)
    else if (rule.ms > hybrid.stampMs() - MIN_RULE_MS) this.changed(false)
  }

  close(): void {
    this.#closed = true
  }

  #publish(): void {
    if (this.#closed) return
    this.#dueNow = false
    this.version++
    const body = this.#encoded()
    for (const member of this.#context.view().present())
      this.#context.calls.tell(member.name, CallKind.ROUTING_TABLE, body)
    this.#context.tablePublished(this.version)
  }

  #encoded(): Buffer {
    const { store, table } = this.#context
    return encodeTable({
      version: this.version,
      rules: [...store.rules],
      primaryVersion: table.primaryVersion,
      complete: table.inSyncSet(),
      primaries: table.primariesByTerm(),
    })
  }

  #read(from: PeerIdentity, body: Buffer): void {
    const { version, primaryVersion, rules, complete, primaries } = decodeTable(body)
    // The invalidation rules are applied even if this version of the table is already known,
    // because the sender may have added rules without raising the version yet.
    for (const rule of rules) this.invalidate(rule)
    if (this.#has(from, version)) return
    const { members, table } = this.#context
    const primary = new SlotSet()
    table.batch(() => {
      for (const [term, slots] of primaries) {
        primary.addAll(slots)
        const news = this.#news(term, slots)
        if (news.size > 0) this.#transfer.onOwnerHeard(news, term)
      }
    })
    // If this member considers the sender dead, it may have ignored the terms in the sender's
    // routing table. The table is therefore not stored as received, so that it is fetched again if
    // the sender turns out to be alive.
    if (members.isGone(from.name, from.generation)) return
    this.#peers.set(from.name, { generation: from.generation, version, primaryVersion, primary, complete })
    this.#context.routesChangedSoon()
  }

  /**
   * Another member has announced that it is primary of `slots` under `term`. Returns the slots for
   * which this announcement must be processed. These are the slots for which this member knows a
   * different term, and the slots that this member is transferring, because the announcement
   * confirms their transfer.
   */
  #news(term: Term, slots: SlotSet): SlotSet {
    const { table } = this.#context
    const news = filterRanges(slots, table.termRangeEnd, (slot) => table.term(slot) !== term)
    return news.addAll(table.activeSlots.copy().retainAll(slots))
  }

  #has(peer: PeerIdentity, version: number): boolean {
    const held = this.#peers.get(peer.name)
    if (held === undefined) return false
    return held.generation > peer.generation || (held.generation === peer.generation && held.version >= version)
  }
}
