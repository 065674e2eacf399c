/**
 * Replication: ownership of slots, and the streams that copy their entries.
 *
 * This class creates the parts (slot table, replicas, transfer, failover, conflicts), connects
 * them, and keeps the rules between them: who may execute requests, when a copy is in sync, and
 * what a deposed primary does. Input comes through its methods and the connections to other
 * members. `tick` returns when it must be called again.
 */

import { ByteReader, ByteWriter } from '../lib/bytes.ts'
import { coalesced, untilNext } from '../lib/clock.ts'
import { CallKind } from '../model/call-kind.ts'
import type { Delta } from '../model/delta.ts'
import type { Entry } from '../model/entry.ts'
import type { EntryHandle } from '../model/entry-handle.ts'
import type { InvalidationRule } from '../model/invalidation-rule.ts'
import { type ChangeListener, EventCode } from '../model/key-event.ts'
import { KeySampler } from '../model/key-sampler.ts'
import { isSharded, SLOT_COUNT, UNSHARDED_SLOT } from '../model/slot.ts'
import { SlotSet } from '../model/slot-set.ts'
import { ClusterView, type Term } from '../placement/index.ts'
import { Conflicts } from './conflicts/conflicts.ts'
import { ChangeStream } from './core/change-stream.ts'
import type { Context, ReplicationOptions } from './core/context.ts'
import { Discards } from './core/discards.ts'
import { decodeSlotSet, decodeTerms, encodeSlotSet, encodeTerms } from './core/messages.ts'
import type { PeerIdentity, PeerLink, PeerLinkEvents } from './core/peers.ts'
import type { ApplyResult } from './core/slot-store.ts'
import { addToGroup, Role, SlotTable } from './core/slot-table.ts'
import { Volume } from './core/volume.ts'
import { LocalReplicas } from './local-replicas.ts'
import { Evictions } from './memory/evictions.ts'
import { MemoryPressure } from './memory/memory-pressure.ts'
import {
  BEAT_MS,
  CALM_MS,
  CHANGE_REVIEW_MS,
  FAST_TICKS_MS,
  IN_SYNC_BEFORE_DELETE_MS,
  LEAVE_NOTICE_MS,
  OFFER_SCAN_MS,
  QUIET_REVIEW_MS,
  QUIET_TICK_MS,
  QUORUM_TERM_AFTER_MS,
  REVIEW_MS,
  TICK_MS,
} from './options.ts'
import { Failover } from './ownership/failover.ts'
import { Fence } from './ownership/fence.ts'
import { LostSlots } from './ownership/lost-slots.ts'
import { MajorityLease } from './ownership/majority-lease.ts'
import { type PeerRoutes, RoutingTableBroadcast } from './ownership/routing-table.ts'
import { OwnershipTransfer } from './ownership/transfer.ts'
import { AckWaiters } from './replicas/ack-waiters.ts'
import { Replicas } from './replicas/replicas.ts'
import { ReplicationInfo } from './replication-info.ts'
import { StreamInbox } from './stream/inbox.ts'
import { closeOnMalformed } from './stream/link-guard.ts'
import { IN_SYNC_SPAN_MS } from './stream/sender.ts'
import { SlotStreams } from './stream/slot-streams.ts'
import { TagRuleSync } from './tag-rule-sync.ts'
import { UnassignedCopies } from './unassigned-copies.ts'

export type ReplicationStats = ReturnType<Replication['stats']>

/** The member that serves a slot. `null`: none is known at present. */
export type Route = 'here' | string | null

export class Replication {
  /** The keys that this member writes as their primary. */
  readonly writes: KeySampler = new KeySampler()
  /** For reports about the cluster. */
  readonly replicationInfo: ReplicationInfo
  readonly #context: Context
  readonly #table: SlotTable
  readonly #changes: ChangeStream
  readonly #streams: SlotStreams
  readonly #replicas: Replicas
  readonly #evictions: Evictions
  readonly #pressure: MemoryPressure
  readonly #ackWaiters: AckWaiters
  readonly #transfer: OwnershipTransfer
  readonly #routingTables: RoutingTableBroadcast
  readonly #tagRules: TagRuleSync
  readonly #conflicts: Conflicts
  readonly #volume: Volume
  readonly #localReplicas: LocalReplicas
  readonly #unassignedCopies: UnassignedCopies
  readonly #inbox: StreamInbox
  readonly #lostSlots = new LostSlots()
  readonly #failover: Failover
  readonly #fence: Fence
  readonly #lease: MajorityLease
  #view = new ClusterView({ ringNames: [], present: [], confirmedGone: [], replicas: 0 })
  #leaving = false
  /** In ms of the clock. */
  #offersFromMs = 0
  #closed = false
  readonly #announceRoutesSoon: () => void
  /** A term or a role of this member has changed since the last `routesChanged`. */
  #ownersChanged = false
  /** Changes whenever a route may have changed. */
  routeVersion = 1
  readonly #wake: () => void
  /** In ms of the clock: the last tick, and when slots, copies or members were last changing. */
  #tickedMs = 0
  #changedMs = 0
  /**
   * In ms of the clock: when this member last lacked a majority, last missed a member with copies,
   * and last was out of contact with any member.
   */
  #minorityMs: number
  #absenceMs: number
  #troubleMs: number
  /** Only a member that has had no others for some time cannot be deposed. */
  #logsWrites = true
  #deposed = new Map<Term, SlotSet>()
  #deposedTotal = 0

  /** `wake` is called if the next tick should come soon, whatever the last one has returned. */
  constructor(options: ReplicationOptions, wake: () => void) {
    this.#wake = wake
    this.#minorityMs = this.#absenceMs = this.#troubleMs = options.clock.now()
    this.#announceRoutesSoon = coalesced(options.clock, 'soon', () => this.#announceRoutes())
    this.#table = new SlotTable({
      nowMs: () => options.clock.now(),
      isGone: (name, generation) => options.members.isGone(name, generation),
      routesChanged: () => {
        this.#ownersChanged = true
        // The new term may be one of a process that has ended, or an earlier one of this member.
        this.#failover.markDirty()
        this.#routesSoon()
      },
      publicationChanged: (primaries) => {
        this.#noteChange()
        this.#routingTables.changed(primaries)
        // Second, because members confirm only the slots that they know to be this member's.
        if (primaries) this.#lease.primariesChanged()
        this.#localReplicas.statusChanged()
      },
      onDeposed: (slot, before, by) => this.#stepDown(slot, before, by),
      onHistoryChanged: (slot, before, by) => {
        this.#conflicts.onHistoryChanged(slot, before, by)
        if (this.#table.isPrimary(slot)) this.#streams.end(slot, options.hybrid.current())
        else this.#streams.end(slot)
      },
    })
    this.#changes = new ChangeStream({
      ...options,
      table: this.#table,
      changesUntilMs: (owner) => this.#localReplicas.changesUntilMs(owner),
      acknowledge: () => this.#localReplicas.acknowledge(),
    })
    this.#inbox = new StreamInbox(options.clock)
    const { members, store } = options
    const context = {
      ...options,
      discards: new Discards(options),
      table: this.#table,
      changes: this.#changes,
      view: () => this.#view,
      leaving: () => this.#leaving || !options.reach.reachesMost,
      // A member that has left is about to exit, and its slots would need a second failover.
      mayStartFailover: () => !this.#fence.hasLeft && options.mayStartFailover(),
      isFenced: () => this.#fence.isFenced,
      mayCopiesReturn: () =>
        members.unreachable().length + members.unknown().length > 0 || (store.log !== null && members.isAnyAbsent()),
      routesChangedSoon: () => this.#routesSoon(),
    }
    this.#context = context
    // First, so that a new connection has the rules before the routing table.
    this.#tagRules = new TagRuleSync(context)
    const streams = new SlotStreams(context)
    this.#evictions = new Evictions(context)
    this.#pressure = new MemoryPressure(context, streams, this.#evictions)
    const replicas = new Replicas(context, this.#evictions)
    const transfer = new OwnershipTransfer(context, replicas, streams)
    const conflicts = new Conflicts(context, {
      evict: (entry, slot) => this.#evictConflict(entry, slot),
      takeBack: (slots) => this.#failover.takeBack(slots),
    })
    const routingTables = new RoutingTableBroadcast(context, transfer, conflicts)
    const isClaimed = (slot: number): boolean => conflicts.isClaimed(slot) || this.#failover.hasBetterCopy(slot)
    const pressure = this.#pressure
    this.#unassignedCopies = new UnassignedCopies(context, streams, isClaimed)
    this.#localReplicas = new LocalReplicas(context, {
      replicas,
      streams,
      pressure,
      transfer,
      unassigned: this.#unassignedCopies,
      rules: routingTables,
      isClaimed,
    })
    this.#streams = streams
    this.#replicas = replicas
    this.#ackWaiters = new AckWaiters(options.clock, replicas, this.#table)
    this.#transfer = transfer
    this.#routingTables = routingTables
    this.#conflicts = conflicts
    this.#volume = new Volume(context, streams)
    this.#lease = new MajorityLease(context)
    const [volume, lostSlots, lease] = [this.#volume, this.#lostSlots, this.#lease]
    this.#failover = new Failover(context, { replicas, streams, volume, lostSlots, lease })
    this.#fence = new Fence(context, replicas, this.#failover)
    this.replicationInfo = new ReplicationInfo(context, replicas, routingTables)
    const { calls } = options
    calls.handle(CallKind.Terms, (_from, body) => this.adoptTerms(decodeTerms(new ByteReader(body))))
    calls.handle(CallKind.MayDeleteCopy, (_from, body, respond) =>
      this.#chooseDeletable(decodeSlotSet(body), (slots) => respond?.(encodeSlotSet(slots))),
    )
  }

  // Called by the cache.

  /** Whether this member may execute requests for the slot now. */
  executes(slot: number): boolean {
    return this.#serves(slot) && !this.#table.lockedSlots.has(slot)
  }

  /** Whether this member may write to the slot now, also if it is locked. */
  acceptsWrites(slot: number): boolean {
    return this.#serves(slot) && !this.#lease.refusesWrites
  }

  #serves(slot: number): boolean {
    return this.#table.isPrimary(slot) && !this.#fence.isFenced && !this.#lease.delays(slot)
  }

  /** Whether requests for some slots of this member may have to wait for a majority lease. */
  get hasUnconfirmedSlots(): boolean {
    return this.#lease.delaysAny
  }

  /** Locked slots execute no requests and are not transferred. */
  lockSlots(slots: Iterable<number>): void {
    for (const slot of slots) this.#table.lockedSlots.add(slot)
  }

  unlockSlots(slots: Iterable<number>): void {
    for (const slot of slots) this.#table.lockedSlots.delete(slot)
  }

  get hasCongestedReplica(): boolean {
    for (const sender of this.#replicas.all()) if (sender.isCongested) return true
    return false
  }

  get hasReplicaOverLimit(): boolean {
    for (const sender of this.#replicas.all()) if (sender.isOverLimit) return true
    return false
  }

  copiesHaveRoom(slot: number, bytes: number = 0): boolean {
    return this.#evictions.roomBytes(this.#replicas.of(slot)) > bytes
  }

  /** See `Evictions.prepare`. */
  makeRoomInCopies(slot: number, bytes: number, steps: number): boolean {
    return this.#evictions.prepare(bytes, this.#replicas.of(slot), steps)
  }

  get hasLockedSlots(): boolean {
    return this.#table.lockedSlots.size > 0
  }

  /** What to do with a request for the slot now. */
  admission(slot: number): 'execute' | 'wait' | 'forward' {
    if (this.executes(slot)) return 'execute'
    return this.route(slot) === null || this.#transfer.isImporting(slot, this.#context.clock.now()) ? 'wait' : 'forward'
  }

  /** From now on, the store evicts only from the slots that this member is primary of. */
  start(): void {
    this.#context.store.ownSlots = this.#table.primarySlots
  }

  /** The store has entries from disk. See `core/volume.ts`. */
  restored(): void {
    this.#volume.restore()
  }

  /** This member does not know whether its slots were taken over, and must not execute requests. */
  get fenced(): boolean {
    return this.#fence.isFenced
  }

  /** Whether the process was just paused, so that the requests read now have an unknown age. */
  get wasPaused(): boolean {
    return this.#fence.wasPaused
  }

  /** Whether this member has keys of the slot that its owner must evict, or a better copy. */
  hasConflicts(slot: number): boolean {
    return this.#conflicts.isPending(slot) || this.#failover.hasBetterCopy(slot)
  }

  /**
   * Maximum age of this member's copy in ms, at the start of this turn. A request that is executed
   * now was sent before that. Infinite if the copy is not in sync, or while fenced.
   */
  staleMs(slot: number): number {
    return this.#fence.isFenced
      ? Number.POSITIVE_INFINITY
      : this.#localReplicas.staleMs(slot, this.#context.clock.cachedNow())
  }

  /** Lowers `staleMs` to the time of a round trip, as soon as the primary has responded. */
  refreshCopy(slot: number): void {
    this.#localReplicas.refresh(slot)
  }

  get hasJoined(): boolean {
    return this.#context.hybrid.settled && this.#table.unowned.size === 0
  }

  get refusesWrites(): boolean {
    return this.#lease.refusesWrites
  }

  otherMembers(): readonly string[] {
    const { name } = this.#context.self()
    return [...this.#view.present()].map((member) => member.name).filter((other) => other !== name)
  }

  /** Members that cannot be reached but may still serve their slots. */
  unreachableMembers(): readonly string[] {
    return this.#context.members.unreachable()
  }

  route(slot: number): Route {
    const term = this.#table.term(slot)
    if (term === null) return null
    const self = this.#context.self()
    if (term.name !== self.name) return this.#context.members.isGone(term.name, term.generation) ? null : term.name
    return this.executes(slot) ? 'here' : null
  }

  term(slot: number): Term | null {
    return this.#table.term(slot)
  }

  /** Terms from the refusal of another member. */
  adoptTerms(terms: ReadonlyMap<Term, SlotSet>): void {
    this.#table.batch(() => {
      for (const [term, slots] of terms) for (const slot of slots) this.#table.adopt(slot, term)
    })
  }

  /**
   * Applies an entry of a slot that this member is primary of, and streams it to the replicas. The
   * caller sets the version.
   */
  write(entry: Entry, slot: number, handle?: EntryHandle, delta?: Delta): ApplyResult {
    this.writes.note(entry.key, entry.keyStart, entry.keyEnd)
    const result = this.#replicas.write(entry, slot, handle, delta)
    if (result === 'applied') this.logWrite(entry.key, entry.keyStart, entry.keyEnd, slot)
    if (this.#table.primaries < SLOT_COUNT) this.#pressure.onWrite()
    if (this.#changes.isObserved && result === 'applied') this.#changes.report(entry, entry.event)
    return result
  }

  /** Enters a key into the write log, also if its write has changed nothing. */
  logWrite(key: Buffer, start: number, end: number, slot: number): void {
    if (this.#logsWrites) this.#conflicts.log.add(key, start, end, slot, this.#context.hybrid.last)
  }

  /** See `WriteLog.withhold`. */
  unacknowledged(write: () => void): () => void {
    return this.#conflicts.log.withhold(write)
  }

  /** Reports the changes of keys on all members. Returns a function that removes the listener. */
  observe(listener: ChangeListener, ready: () => void): () => void {
    this.#wake()
    return this.#changes.observe(listener, ready)
  }

  /** Applies an invalidation rule here, and later on the other members. */
  invalidate(rule: InvalidationRule): void {
    this.#routingTables.invalidate(rule, true)
    if (rule.scope !== 'database' || isSharded(rule.database)) return
    // A flush keeps its place among the writes, or a replica would have to read the whole slot.
    for (const sender of this.#replicas.of(UNSHARDED_SLOT)) sender.write((frames) => frames.rule(rule))
  }

  /** Whether any replica could acknowledge a write of the slot. */
  hasReplica(slot: number): boolean {
    return this.#ackWaiters.hasReplica(slot)
  }

  /**
   * Calls `done` with true when one replica, or all, have all writes of the slot so far, or with
   * false after `timeoutMs`.
   */
  waitForAck(slot: number, all: boolean, timeoutMs: number, done: (confirmed: boolean) => void): void {
    this.#ackWaiters.waitForAck(slot, all, timeoutMs, done)
  }

  /** Writes a no-op into the streams of the slot's replicas. */
  writeNoOp(slot: number): void {
    this.#replicas.writeNoOp(slot)
  }

  /** See `AckWaiters.spans`. */
  replicaSpans(
    slots: readonly number[],
    wanted: number,
    ageMs: number,
    timeoutMs: number,
    done: (spansMs: readonly number[] | null) => void,
  ): void {
    this.#ackWaiters.spans(slots, wanted, ageMs, timeoutMs, done)
  }

  /** The store has served a read that the other copies should learn of. */
  onEntryRead(entry: Entry, slot: number, accessMark: number): void {
    if (!this.#table.isPrimary(slot)) this.#streams.of(slot)?.reportRead(entry)
    else for (const replica of this.#replicas.of(slot)) replica.writeAccess(entry, accessMark)
  }

  /** The store has removed an entry, as its primary or during a recovery. Replicas do the same. */
  onEntryDropped(entry: Entry, slot: number, evicted: boolean): void {
    if (!this.#table.isPrimary(slot)) return
    if (!entry.tombstone && this.#changes.isObserved && !entry.isTagInvalidated)
      this.#changes.report(entry, evicted ? EventCode.Evicted : EventCode.Expired)
    this.#replicas.writeDrop(entry, slot)
  }

  #evictConflict(entry: Entry, slot: number): void {
    const { conflicted, store } = this.#context
    // The size and the version of the stored entry.
    if (!store.peek(entry.key, entry.keyStart, entry.keyEnd, entry, slot)) return
    conflicted(entry)
    if (this.#changes.isObserved) this.#changes.report(entry, EventCode.Evicted)
    this.#replicas.writeDrop(entry, slot, true)
    store.drop(entry.key, entry.keyStart, entry.keyEnd, entry)
  }

  /** A tag of the entry was invalidated. As for prefixes, there is no keyspace notification. */
  onEntryInvalidated(entry: Entry, slot: number): void {
    // A transfer can be reverted without a reset.
    if (this.#changes.isObserved && this.#table.role(slot) !== Role.None)
      this.#changes.report(entry, EventCode.PlainDelete)
  }

  /** When the slot was last taken over without a complete copy, in ms since 1970, or 0. */
  lostMs(slot: number): number {
    return this.#lostSlots.lostMs(slot)
  }

  isInSync(slot: number): boolean {
    return this.#table.isInSync(slot)
  }

  isPrimary(slot: number): boolean {
    return this.#table.isPrimary(slot)
  }

  /** The version of the set of slots that this member is primary of. */
  get primaryVersion(): number {
    return this.#table.primaryVersion
  }

  failedOverMs(slot: number): number {
    return this.#table.failedOverMs(slot)
  }

  /** The slots that another member has announced to be primary of. */
  peerPrimaries(name: string): PeerRoutes | undefined {
    return this.#routingTables.of(name, this.#view.generationOf(name))
  }

  // Called by `node.ts`.

  setView(view: ClusterView): void {
    this.#view = view
    this.#localReplicas.markSilentOutOfSync(this.#context.clock.now())
    this.#replicas.markDirty()
    this.#failover.markDirty()
    this.#routesSoon()
  }

  memberPresent(peer: PeerIdentity): void {
    // Gossip also reports changes of members that are present already.
    if (this.#replicas.sender(peer) === undefined) this.#noteTrouble()
    if (this.#failover.isUnused) this.#onFirstPeer()
    this.#replicas.memberPresent(peer)
    this.#fence.onStreamsChanged()
  }

  memberGone(name: string): void {
    this.#replicas.memberGone(name)
    this.#fence.onStreamsChanged()
    this.#routingTables.forget(name)
    this.#tagRules.forget(name)
    this.#failover.markDirty()
    this.#routesSoon()
  }

  /** Gossip has announced the version of a member's routing table. */
  memberTableVersion(peer: PeerIdentity, version: number): void {
    this.#routingTables.onVersionAnnounced(peer, version)
  }

  /**
   * Another member had declared this one dead. Slots may have changed their owners since, so no
   * replica counts as in sync.
   */
  onDeclaredDead(): void {
    this.#failover.cancelAll()
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      if (this.#table.role(slot) === Role.None) this.#table.markOutOfSync(slot)
    this.#localReplicas.statusChanged()
  }

  /** This member begins to transfer its slots away. */
  leave(): void {
    if (!this.#leaving) this.#offersFromMs = this.#context.clock.now() + LEAVE_NOTICE_MS
    this.#leaving = true
    this.#replicas.markDirty()
  }

  /** The limit or the eviction policy has changed. The primaries learn of it at once. */
  reportMemory(): void {
    this.#localReplicas.acknowledge()
  }

  /** Ends the pacing of transfers. */
  hurry(): void {
    this.#transfer.hurry()
  }

  /** See `Fence.onLeft`. */
  onLeft(): void {
    this.#fence.onLeft()
  }

  /** Must be called before `close`, at a stop in order. See `Volume.onLeft`. */
  recordStop(): void {
    this.#volume.onLeft()
  }

  /** See `Failover.force`. */
  forceFailover(): number {
    return this.#failover.force()
  }

  /** Whether everything that can be transferred has been transferred. */
  isDrained(): boolean {
    if (this.#table.primaries + this.#table.migrating === 0 && !this.#conflicts.isPending()) return true
    const self = this.#context.self().name
    // Members that are stopping or stopped accept nothing. A crashed member may return in time.
    return this.#view.ring.names.every(
      (name) => name === self || this.#view.isLeaving(name) || this.#view.isConfirmedGone(name),
    )
  }

  /**
   * Whether all copies that are assigned to this member are in sync now. A full member that has
   * taken over slots does not wait for copies: after a restart of all, no member would be ready.
   */
  hasAssignedCopies(): boolean {
    const self = this.#context.self().name
    const waits = this.#failover.failedOverTotal === 0 || this.#pressure.refusedTotal === 0
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (this.#table.holds(slot)) continue
      if (this.#table.term(slot) === null) return false
      if (waits && this.#view.isAssigned(slot, self) && !this.#table.isInSync(slot)) return false
    }
    return true
  }

  replicationLinks(): { dialled(link: PeerLink): PeerLinkEvents; accepted(link: PeerLink): PeerLinkEvents } {
    return {
      dialled: (link) => this.#dialled(link),
      accepted: (link) => this.#inbox.before(this.#localReplicas.accepted(link)),
    }
  }

  /** Returns the time until the next tick in ms. */
  tick(): number {
    const { clock, partition } = this.#context
    const nowMs = clock.now()
    const lastMs = this.#tickedMs
    // Timers may fire a little early.
    this.#tickedMs = nowMs + TICK_MS / 5
    const isDue = (periodMs: number, phaseMs: number = 0): boolean =>
      Math.floor((this.#tickedMs - phaseMs) / periodMs) > Math.floor((lastMs - phaseMs) / periodMs)
    this.#fence.tick(nowMs)
    this.#lease.tick()
    this.#conflicts.tick(this.#isCalm(nowMs))
    if (this.#isChanging(nowMs)) this.#changedMs = nowMs
    const hasChanged = nowMs - this.#changedMs < CHANGE_REVIEW_MS
    // Each part reads all slots, so they get different turns.
    const reviewsSlots = hasChanged || isDue(QUIET_REVIEW_MS)
    if (isDue(REVIEW_MS)) this.#reviewPrimaries(nowMs, reviewsSlots)
    if (isDue(REVIEW_MS, QUIET_TICK_MS)) this.#reviewCopies(nowMs, hasChanged || isDue(QUIET_REVIEW_MS, QUIET_TICK_MS))
    if (isDue(REVIEW_MS, 2 * QUIET_TICK_MS)) this.#volume.review(nowMs)
    this.#failover.tick(nowMs)
    this.#replicas.tick(nowMs)
    this.#pressure.tick(hasChanged)
    this.#tagRules.tick(nowMs)
    this.#changes.tick(nowMs)
    const isBeat = isDue(this.#replicas.quietBeatMs)
    // A comparison also serves as a heartbeat.
    if (isBeat) this.#replicas.compareInSync(nowMs)
    for (const sender of this.#replicas.all())
      if (isBeat || (sender.isObserver && isDue(BEAT_MS))) sender.sendHeartbeat()
    this.#transfer.checkPending(nowMs)
    const isOfferDue = (this.#leaving && !this.#transfer.isPending) || (reviewsSlots && isDue(OFFER_SCAN_MS))
    if (isOfferDue && nowMs >= this.#offersFromMs) this.#transfer.offer(nowMs)
    const isObserved = this.#changes.observes || this.#changes.isObserved
    if (nowMs - this.#changedMs < FAST_TICKS_MS || isObserved || partition === 'refuse') return TICK_MS
    const delayMs = untilNext(clock, QUIET_TICK_MS)
    this.#fence.delayTick(Math.max(0, delayMs - TICK_MS))
    return delayMs
  }

  #isChanging(nowMs: number): boolean {
    return (
      this.#context.leaving() ||
      this.#failover.unownedSlots > 0 ||
      this.#transfer.isPending ||
      this.#replicas.isChanging(nowMs)
    )
  }

  /** Whether all members have been in contact for `CALM_MS`. */
  #isCalm(nowMs: number): boolean {
    const isHeard = [...this.#replicas.all()].every((sender) => sender.isInTime(nowMs))
    if (!isHeard || !this.#view.allPresent || this.#fence.isFenced) this.#noteTrouble()
    const isCalm = nowMs - this.#troubleMs >= CALM_MS
    this.#logsWrites = !isCalm || this.#view.size > 1
    return isCalm
  }

  #noteTrouble(): void {
    this.#troubleMs = this.#context.clock.now()
    this.#logsWrites = true
  }

  #reviewPrimaries(nowMs: number, reviewsSlots: boolean): void {
    const { hybrid, mayCopiesReturn, members, store } = this.#context
    if (members.unreachable().length > 0) this.#noteTrouble()
    if (this.#view.quorum() !== 'most') this.#minorityMs = nowMs
    if (mayCopiesReturn()) this.#absenceMs = nowMs
    // A member that is absent or out of contact may lack a rule.
    if (this.#minorityMs < nowMs && this.#table.unowned.size === 0)
      store.forgetRules(hybrid.physicalMs(), nowMs - Math.max(this.#troubleMs, this.#absenceMs) < CALM_MS)
    if (reviewsSlots) this.#replicas.review(nowMs)
    if (reviewsSlots && !this.#failover.isUnused) this.#raiseRanks(nowMs)
  }

  #reviewCopies(nowMs: number, reviewsSlots: boolean): void {
    this.#localReplicas.markSilentOutOfSync(nowMs)
    if (reviewsSlots || this.#unassignedCopies.exist) this.#unassignedCopies.review()
  }

  /** A member that has had writes while it was alone keeps them. See `Failover.isUnused`. */
  #onFirstPeer(): void {
    this.#failover.isUnused = false
    if (this.#context.store.highestStamp.ms === 0) return
    for (const [term, slots] of this.#table.primariesByTerm())
      this.#transfer.takeNewTerm(slots, { ...term, hasQuorum: true })
  }

  /** Replaces minority terms and provisional ones whose reason is gone. */
  #raiseRanks(nowMs: number): void {
    for (const [term, slots] of this.#table.primariesByTerm()) {
      const hasQuorum = term.hasQuorum || nowMs - this.#minorityMs >= QUORUM_TERM_AFTER_MS
      const isProvisional = term.isProvisional && nowMs - this.#absenceMs < QUORUM_TERM_AFTER_MS
      if (hasQuorum !== term.hasQuorum || isProvisional !== term.isProvisional)
        this.#transfer.takeNewTerm(slots, { ...term, hasQuorum, isProvisional })
    }
  }

  #noteChange(): void {
    this.#changedMs = this.#context.clock.cachedNow()
    this.#wake()
  }

  close(): void {
    this.#closed = true
    this.#failover.cancelAll()
    this.#lease.close()
    this.#replicas.close()
    this.#evictions.close()
    this.#pressure.close()
    this.#inbox.close()
    this.#context.discards.close()
    this.#routingTables.close()
  }

  /** Counters end with `Total` and count from the start of this process. */
  stats() {
    let backlogBytes = 0
    let lagMs = 0
    let sinceComparedMs = 0
    let replicaSlotsOutOfSync = 0
    const nowMs = this.#context.clock.now()
    for (const sender of this.#replicas.all()) {
      backlogBytes += sender.backlogBytes
      replicaSlotsOutOfSync += sender.incompleteSlots.size
      lagMs = Math.max(lagMs, sender.lagMs(nowMs))
      sinceComparedMs = Math.max(sinceComparedMs, nowMs - sender.comparedMs)
    }
    return {
      primarySlots: this.#table.primaries,
      migratingSlots: this.#table.migrating,
      inSyncSlots: this.#table.inSyncSlots,
      unownedSlots: this.#failover.unownedSlots,
      backlogBytes,
      /** Time since the slowest replica with a backlog acknowledged anything. */
      lagSeconds: lagMs / 1000,
      replicaSlotsOutOfSync,
      /** Live members that cannot be reached, and whose slots were assigned to others. */
      unreachableReplicas: this.#replicas.unreachable,
      snapshotBytesTotal: this.#replicas.snapshotTotals.bytes,
      snapshotEntriesTotal: this.#replicas.snapshotTotals.entries,
      movedTotal: this.#transfer.transferredTotal,
      revertedTotal: this.#transfer.revertedTotal,
      longestPauseMs: this.#transfer.longestPauseMs,
      failedOverTotal: this.#failover.failedOverTotal,
      /** Slots taken over without a complete copy. */
      slotsLostTotal: this.#lostSlots.lostTotal,
      /** Lost slots for which a member has returned with a better copy. */
      slotsFoundTotal: this.#lostSlots.foundTotal,
      deposedTotal: this.#deposedTotal,
      conflictsTotal: this.#conflicts.evictedTotal,
      droppedWritesTotal: this.#conflicts.droppedTotal,
      refusedTotal: this.#pressure.refusedTotal,
      staleEntriesDiscardedTotal: this.#localReplicas.replacedEntriesTotal,
      /** Copies of this member that were in sync and differed from their primary. */
      differedTotal: this.#localReplicas.differedTotal,
      /** Time since all in-sync replicas of this member's slots were last compared. */
      sinceComparedMs,
    }
  }

  #dialled(link: PeerLink): PeerLinkEvents {
    const sender = this.#replicas.sender(link.peer)
    sender?.opened(link)
    return closeOnMalformed(link, this.#context.logger, {
      message: (message) => {
        sender?.received(message)
        this.#fence.onStreamsChanged()
      },
      closed: () => {
        sender?.linkClosed(link)
        if (!this.#closed) this.#fence.onStreamsChanged()
      },
    })
  }

  // Changes of ownership.

  /** Selects the slots whose replicas are in sync and have acknowledged all writes. */
  #chooseDeletable(slots: SlotSet, done: (deletable: SlotSet) => void): void {
    const nowMs = this.#context.clock.now()
    const deletable = new SlotSet()
    for (const slot of slots) {
      if (this.#context.table.isPrimary(slot) && this.#replicas.inSyncForMs(slot, nowMs) >= 0) deletable.add(slot)
    }
    const wanted = this.#view.copyCount - 1
    this.#ackWaiters.spans([...deletable], wanted, IN_SYNC_SPAN_MS, IN_SYNC_BEFORE_DELETE_MS, (spansMs) => {
      const replicas = spansMs?.filter((spanMs) => spanMs === IN_SYNC_SPAN_MS).length ?? 0
      done(replicas >= wanted ? deletable : new SlotSet())
    })
  }

  /** Another primary has a higher term. This member has stopped executing requests. */
  #stepDown(slot: number, before: Term, by: Term): void {
    this.#deposedTotal++
    this.#lostSlots.onDeposed(slot, before.history.ms)
    this.#replicas.release(slot)
    if (this.#deposed.size === 0) this.#context.clock.soon(() => this.#announceDeposed())
    addToGroup(this.#deposed, by, slot)
  }

  #announceDeposed(): void {
    const deposed = this.#deposed
    this.#deposed = new Map()
    for (const [term, slots] of deposed) {
      this.#context.logger.warn(
        { owner: term.name, slots: slots.size },
        'deposed: another member is primary under a higher term',
      )
      // The other primary may have a lower minority term by now. Without this message, each would
      // take the other for the owner.
      this.#context.calls.tell(
        term.name,
        CallKind.Terms,
        encodeTerms(new ByteWriter(64), new Map([[term, slots]])).toBuffer(),
      )
    }
  }

  #routesSoon(): void {
    this.routeVersion++
    this.#noteChange()
    this.#announceRoutesSoon()
  }

  #announceRoutes(): void {
    if (this.#closed) return
    // The set of streams that count may have changed too.
    if (this.#ownersChanged) this.#localReplicas.statusChanged()
    this.#ownersChanged = false
    this.#context.routesChanged()
  }
}
