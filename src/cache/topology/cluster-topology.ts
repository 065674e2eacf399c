/**
 * The topology of a cluster. This class builds snapshots of the routes and members when they are
 * requested, and asks other members for their statistics.
 */

import { formatAddress } from '../../lib/address.ts'
import { CacheError, type Done } from '../../model/errors.ts'
import { isLive } from '../../model/member-state.ts'
import { laterRemoval } from '../../model/removal-reason.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { clientKey, databaseOf } from '../../model/stored-key.ts'
import type { Context } from '../context.ts'
import { DECOMMISSION_MS, MAX_SNAPSHOT_AGE_MS, MEMBER_STATS_MS } from '../options.ts'
import { DECOMMISSION, FORCE_FAILOVER, MEMBER_STATS, REMOVAL } from '../remote/call-table.ts'
import { type Call, MemberCalls } from '../remote/member-calls.ts'
import type { ClusterInfo } from './cluster-info.ts'
import { clusterReport } from './cluster-report.ts'
import type {
  ClusterMember,
  ClusterReport,
  ClusterSnapshot,
  CopyInfo,
  JoinResult,
  MemberStats,
  Removal,
  SlotRange,
  Topology,
} from './topology.ts'

const WORD = 2 ** 32

export class ClusterTopology implements Topology {
  readonly self: string
  readonly #context: Context
  readonly #clusterInfo: ClusterInfo
  readonly #calls: MemberCalls
  #routeVersion: number | null = null
  #clusterInfoVersion = ''
  #version = 0
  #snapshot: ClusterSnapshot | null = null
  #builtMs = 0
  #members: ReadonlyMap<string, ClusterMember> | null = null

  constructor(context: Context, clusterInfo: ClusterInfo) {
    const calls = new MemberCalls(context.calls)
    this.#calls = calls
    this.self = context.name()
    this.#context = context
    this.#clusterInfo = clusterInfo
    calls.handle(MEMBER_STATS, (_request, respond) => respond(this.#ownStats()))
    calls.handle(REMOVAL, (key, respond) => respond(clusterInfo.removalOf(key)))
    calls.handle(FORCE_FAILOVER, (_request, respond) => {
      const slots = clusterInfo.forceFailover()
      respond(slots instanceof CacheError ? 0 : slots)
    })
    calls.handle(DECOMMISSION, (_request, respond) => respond(clusterInfo.decommission()))
  }

  get version(): number {
    const { routeVersion } = this.#context.ownership
    const { version } = this.#clusterInfo
    if (routeVersion !== this.#routeVersion || version !== this.#clusterInfoVersion) {
      if (version !== this.#clusterInfoVersion) this.#members = null
      this.#routeVersion = routeVersion
      this.#clusterInfoVersion = version
      this.#version++
    }
    return this.#version
  }

  snapshot(): ClusterSnapshot {
    const { version } = this
    const nowMs = this.#context.clock.now()
    if (
      this.#snapshot === null ||
      (this.#snapshot.version !== version && nowMs - this.#builtMs >= MAX_SNAPSHOT_AGE_MS)
    ) {
      this.#builtMs = nowMs
      this.#snapshot = { version, members: this.#clusterInfo.members(), ranges: this.#ranges() }
    }
    return this.#snapshot
  }

  member(name: string): ClusterMember | undefined {
    void this.version
    this.#members ??= new Map(this.#clusterInfo.members().map((member) => [member.name, member]))
    return this.#members.get(name)
  }

  ownerFor(slot: number): 'here' | string | null {
    if (this.#context.ownership.executes(slot)) return 'here'
    // Do not redirect clients during a slot transfer. Until the new primary has accepted the slot,
    // it would redirect them back here.
    if (this.#clusterInfo.isMigrating(slot)) return null
    const route = this.#context.ownership.route(slot)
    if (route === null || route === 'here') return route
    return this.member(route)?.state === 'alive' ? route : null
  }

  migrationTarget(slot: number): string | null {
    const route = this.#clusterInfo.isMigrating(slot) ? this.#context.ownership.route(slot) : null
    return route !== null && route !== 'here' && this.member(route)?.state === 'alive' ? route : null
  }

  hasCopy(slot: number): boolean {
    return this.#clusterInfo.isInSync(slot)
  }

  keysHere(slot: number): number {
    return this.#context.store.slotLive(slot, 0)
  }

  listKeysHere(slot: number, count: number): Buffer[] {
    const nowMs = this.#context.hybrid.physicalMs()
    const keys: Buffer[] = []
    if (count === 0) return keys
    this.#context.store.scanSlot(slot, null, (entry) => {
      const isListed = databaseOf(entry.key, entry.keyStart) === 0 && entry.isLive(nowMs)
      if (keys.length < count && isListed) keys.push(Buffer.from(clientKey(entry.keyBytes())))
      return keys.length < count
    })
    return keys
  }

  report(withRanges: boolean, done: (report: ClusterReport) => void): void {
    const own = this.#ownStats()
    this.#askOthers(MEMBER_STATS, undefined, (stats) =>
      done(clusterReport(this.snapshot(), stats.set(this.self, own), this.#clusterInfo.expected(), withRanges)),
    )
  }

  removalOf(key: Buffer, done: (removal: Removal) => void): void {
    const own = this.#clusterInfo.removalOf(key)
    this.#askOthers(REMOVAL, key, (others) => done([...others.values()].reduce(laterRemoval, own)))
  }

  join(address: string): JoinResult {
    return this.#clusterInfo.join(address)
  }

  forceFailover(): number | CacheError {
    const slots = this.#clusterInfo.forceFailover()
    if (slots instanceof CacheError) return slots
    // Tell the other live members to force the failover too, and ignore errors. If one member
    // misses the call, a member that did get it takes over the waiting slots a little later.
    for (const { name } of this.#clusterInfo.members().filter(isLive))
      if (name !== this.self) this.#calls.call(name, FORCE_FAILOVER, undefined, DECOMMISSION_MS, () => {})
    return slots
  }

  decommission(member: string, done: Done<string | null>): void {
    const forgotten = this.#clusterInfo.removeSeed(member)
    const found = this.#clusterInfo.members().find((candidate) => isLive(candidate) && isCalled(candidate, member))
    if (found === undefined) {
      if (forgotten) done(null, null)
      else done(new CacheError('MEMBER_NOT_FOUND', 'no live member has this name or address'), null)
    } else if (found.name === this.self) {
      this.#clusterInfo.decommission()
      done(null, found.name)
    } else {
      this.#calls.call(found.name, DECOMMISSION, undefined, DECOMMISSION_MS, (failure) => {
        if (failure === null) done(null, found.name)
        else if (failure === 'lost')
          done(new CacheError('OUTCOME_UNKNOWN', `${found.name} may be leaving, but did not respond`), null)
        else done(new CacheError('TRY_AGAIN', `${found.name} could not be asked to leave`), null)
      })
    }
  }

  /**
   * Sends a call to all other live members. `done` gets the responses that arrive in time, by name.
   */
  #askOthers<Q, R>(call: Call<Q, R>, request: Q, done: (byName: Map<string, R>) => void): void {
    const names = this.#clusterInfo
      .members()
      .flatMap((member) => (member.name !== this.self && isLive(member) ? [member.name] : []))
    this.#calls.callAll(names, call, request, MEMBER_STATS_MS, done)
  }

  #ranges(): SlotRange[] {
    const copiesOf = this.#clusterInfo.copies()
    // A member that is alone is primary in leadership terms that no majority has confirmed. That is
    // normal for a single member, so a term is reported as a minority term only if there are other
    // members.
    const hasOthers = this.#clusterInfo.members().length > 1
    const ranges: SlotRange[] = []
    let from = 0
    let begun: Omit<SlotRange, 'from' | 'to'> | null = null
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const owner = this.#ownerOf(slot)
      const minorityTerm = hasOthers && this.#context.ownership.term(slot)?.hasQuorum === false
      const copies = copiesOf(slot)
      if (
        begun !== null &&
        begun.owner === owner &&
        begun.minorityTerm === minorityTerm &&
        areSame(begun.copies, copies)
      )
        continue
      if (begun !== null) ranges.push({ from, to: slot - 1, ...begun })
      from = slot
      begun = { owner, minorityTerm, copies }
    }
    if (begun !== null) ranges.push({ from, to: SLOT_COUNT - 1, ...begun })
    return ranges
  }

  /**
   * Returns the name of the slot's primary, even if that member cannot execute requests at present.
   */
  #ownerOf(slot: number): string | null {
    if (this.#context.ownership.isPrimary(slot)) return this.self
    const route = this.#context.ownership.route(slot)
    return route === 'here' ? this.self : route
  }

  #ownStats(): MemberStats {
    const { entries, bytes, maxBytes } = this.#context.store.stats()
    let primarySlots = 0
    let inSyncSlots = 0
    let high = 0
    let low = 0
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (this.#clusterInfo.isInSync(slot)) inSyncSlots++
      if (!this.#context.ownership.isPrimary(slot)) continue
      primarySlots++
      // Skip the digest while the store still holds invalidated entries. Computing the digest would
      // first remove them all, which would block the event loop.
      if (this.#context.store.hasHiddenEntries) continue
      const digest = this.#context.store.slotDigest(slot)
      high = (high + (digest.high >>> 0)) % WORD
      low = (low + (digest.low >>> 0)) % WORD
    }
    return {
      ready: this.#clusterInfo.ready(),
      primarySlots,
      inSyncSlots,
      entries,
      bytes,
      maxBytes,
      digest: `${hex(high)}${hex(low)}`,
      replicas: this.#clusterInfo.replicas(),
      volume: this.#context.store.log?.volume,
    }
  }
}

function isCalled({ name, host, gossipAddress, peerAddress, ports }: ClusterMember, wanted: string): boolean {
  if (wanted === name || wanted === gossipAddress || wanted === peerAddress) return true
  return Object.values(ports).some((port) => port !== 0 && wanted === formatAddress(host, port))
}

function areSame(a: readonly CopyInfo[], b: readonly CopyInfo[]): boolean {
  return a.length === b.length && a.every((copy, i) => copy === b[i])
}

function hex(word: number): string {
  return word.toString(16).padStart(8, '0')
}
