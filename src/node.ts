/**
 * One node: creates membership, discovery, replication, store and cache, and connects them.
 * `main.ts` runs it over real sockets, the simulation over a network in memory.
 *
 * Membership knows the live members, and discovery the expected ones. Both together give the
 * cluster view for replication. When routes change, replication notifies the cache. The subsystems
 * do not know each other.
 */

import { type Cache, type CacheCalls, type CacheStats, ClusterCache, type ClusterInfo, Database, type Limits } from './cache/index.ts'
import { ClockSync } from './clock-sync.ts'
import { NodeClusterInfo } from './cluster-info.ts'
import type { Candidate, Discovery, DiscoverySnapshot } from './discovery/index.ts'
import { FeatureLevel } from './feature-level.ts'
import type { Clock, Timer } from './lib/clock.ts'
import type { TimeStats } from './lib/cluster-time.ts'
import { type Entry, INVALIDATED, NEVER } from './lib/entry.ts'
import { HybridClock } from './lib/hybrid-clock.ts'
import type { KeySampler } from './lib/key-sampler.ts'
import type { Logger } from './lib/logger.ts'
import { FEATURE_LEVEL, PROTOCOL_MAX, PROTOCOL_MIN } from './lib/protocol.ts'
import { NO_PORTS, type ProtocolPorts } from './lib/protocol-ports.ts'
import type { Random } from './lib/random.ts'
import { slotOf } from './lib/slot.ts'
import { databaseOf, LEASES } from './lib/stored-key.ts'
import type { Member, MembershipEvents, MembershipStats, OwnIdentity, Swim } from './membership/index.ts'
import { ClusterView, type Presence, RingMembers } from './placement/index.ts'
import { type PeerIdentity, Replication, type ReplicationStats, TICK_MS } from './replication/index.ts'
import { absenceOf, createStore, DepartedKeys, type EvictionPolicy, Maintenance, type Store, type StoreStats } from './store/index.ts'
import { StreamReach } from './stream-reach.ts'
import { Calls, type CallsStats } from './transport/calls.ts'
import { Links } from './transport/links.ts'
import { Relay, type RelayStats } from './transport/relay.ts'
import type { Address, StreamTransport } from './transport/transport.ts'

export interface NodeOptions {
  readonly name: string
  /** Streams of other clusters are rejected. */
  readonly clusterId: string
  /** The addresses for other members. */
  readonly gossipAddress: Address
  readonly peerAddress: Address
  /** Clients reach each member at `NAME.DOMAIN`. Default: at the host of its gossip address. */
  readonly advertiseDomain?: string | null
  readonly podUid: string
  readonly zone: string
  /** Number of copies in addition to the primary. */
  readonly replicas: number
  readonly maxMemoryBytes: number
  readonly evictionPolicy: EvictionPolicy
  readonly limits: Limits
  readonly forwardTimeoutMs: number
  /** What happens to writes in a minority partition. */
  readonly partition: 'serve' | 'refuse'
  /**
   * How long a starting member waits for expected members that it cannot reach, before it serves
   * without them.
   */
  readonly startWaitMs: number
  /**
   * Whether discovery knows all expected members, as with Kubernetes. Members with other names do
   * not return.
   */
  readonly usesKubernetes: boolean
  /** How long an absent member stays on the ring. Default: `REJOIN_GRACE_MS`. */
  readonly rejoinGraceMs?: number
  /**
   * Minimum age of tombstones before they are purged. Default: 15 minutes. A member that was away
   * for less cannot bring back deleted entries.
   */
  readonly tombstoneMs?: number
}

export interface NodeParts {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Creates the membership of this node. Called once, by the constructor. */
  readonly membership: (self: OwnIdentity, events: MembershipEvents) => Swim
  readonly streams: StreamTransport
  readonly discovery: Discovery
  /** A newer process with the same name runs, so this one must exit. */
  readonly replaced: () => void
  /** The node was scaled down and is expected again. It must stop in order and be restarted. */
  readonly scaledUpAgain: () => void
}

export interface NodeStats {
  readonly store: StoreStats
  readonly membership: MembershipStats
  readonly memberChangesTotal: number
  readonly replication: ReplicationStats
  readonly cache: CacheStats
  readonly calls: CallsStats
  readonly time: TimeStats
  readonly relay: RelayStats
  /** Live members that gossip reaches and streams do not. */
  readonly unreachedMembers: number
  readonly draining: boolean
  readonly featureLevel: number
}

/**
 * The Kubernetes API reports one or two seconds late that a container runs. Its reports that others
 * do not run count after this time.
 */
const NOT_RUNNING_MS = 5_000
const TOMBSTONE_MS = 15 * 60 * 1000
/** A process that no member has heard of for so long counts as ended. */
const UNKNOWN_MS = 10_000
const MAX_UNKNOWN = 1000
/** A stop gives up finding a new owner for its slots this long before its deadline. */
const GIVE_UP_MS = 5_000
const TRANSFER_CHECK_MS = 20

export class Node {
  readonly cache: Cache
  readonly #options: NodeOptions
  readonly #parts: NodeParts
  readonly #clock: Clock
  readonly #membership: Swim
  readonly #store: Store
  readonly #departed: DepartedKeys
  readonly #maintenance: Maintenance
  readonly #links: Links
  readonly #calls: Calls
  readonly #relay: Relay
  readonly #reach: StreamReach
  readonly #hybrid: HybridClock
  readonly #clockSync: ClockSync
  readonly #featureLevel: FeatureLevel
  readonly #replication: Replication
  readonly #cache: ClusterCache
  readonly #clusterInfo: NodeClusterInfo
  readonly #ringNames: RingMembers
  /** UIDs of deleted pods. */
  readonly #deletedUids = new Set<string>()
  /**
   * By name and generation of unknown processes: since when they were asked for, in ms of the
   * clock.
   */
  readonly #unknownSinceMs = new Map<string, number>()
  #snapshot: DiscoverySnapshot = { candidates: [], wanted: [], isLoaded: false }
  #evictionPolicy: EvictionPolicy
  #leaving = false
  #decommissioned = false
  /** The store had entries from disk at the start. */
  #isRestored = false
  /** Kubernetes does not expect this node. */
  #scaledDown = false
  #ready = false
  /** The node sees less than half of the members and therefore rejects writes. */
  #minority = false
  #memberChangesTotal = 0
  #timers: Timer[] = []
  #viewTimer: Timer | null = null
  #viewedNames = ''
  #view: ClusterView = new ClusterView({ ringNames: [], present: [], confirmedGone: [], replicas: 0 })
  /** When discovery was first loaded, in ms of the clock. */
  #discoveredMs = Number.POSITIVE_INFINITY
  #closed = false

  constructor(options: NodeOptions, parts: NodeParts) {
    this.#options = options
    this.#parts = parts
    const { clock, random, logger } = parts
    this.#clock = clock
    this.#hybrid = new HybridClock(clock)
    this.#evictionPolicy = options.evictionPolicy
    this.#ringNames = new RingMembers(options.rejoinGraceMs)
    this.#membership = this.#makeMembership()
    this.#clockSync = new ClockSync({
      clock,
      hybrid: this.#hybrid,
      membership: this.#membership,
      logger,
      alone: () => this.#mayStartAlone(),
      isOver: ({ meta }) => this.#deletedUids.has(meta.uid),
    })
    this.#featureLevel = new FeatureLevel({
      membership: this.#membership,
      logger,
      isAnyMissing: () => this.#isAnyMissing(),
      restoredLevel: () => (this.#mayStartAlone() ? (this.#store.log?.featureLevel ?? 0) : 0),
    })
    this.#clusterInfo = new NodeClusterInfo({
      advertiseDomain: options.advertiseDomain ?? null,
      featureLevel: this.#featureLevel,
      membership: this.#membership,
      replication: () => this.#replication,
      leaving: () => this.#leaving,
      ready: () => this.#ready && !this.#leaving,
      departureOf: (key) =>
        absenceOf(this.#store, this.#departed, key, this.#replication.lostMs(slotOf(key, 0, key.length)), this.#hybrid.physicalMs()),
      retire: () => this.leave(true),
      registeredChanged: () => this.#seed(),
    })
    this.#calls = new Calls(clock, logger)
    this.#relay = new Relay({ calls: this.#calls, clock, random, others: () => this.#others() })
    this.#reach = new StreamReach({
      clock,
      logger,
      membership: this.#membership,
      calls: this.#calls,
      ownAddress: options.peerAddress,
    })
    this.#links = new Links({
      self: () => this.#identity(),
      clusterId: options.clusterId,
      streams: parts.streams,
      clock,
      random,
      logger,
      onTrouble: (name) => this.#membership.hintUnreachable(name),
    })
    this.#departed = new DepartedKeys(options.maxMemoryBytes, this.#hybrid.physicalMs())
    this.#store = createStore(
      {
        maxMemoryBytes: options.maxMemoryBytes,
        evictionPolicy: options.evictionPolicy,
        tombstoneMs: options.tombstoneMs ?? TOMBSTONE_MS,
        onTagInvalidated: (entry, slot) => {
          this.#noteDeparture(entry)
          this.#replication.onEntryInvalidated(entry, slot)
        },
        reservedBytes: this.#departed.bytes,
        onInvalidated: (entry) => this.#noteInvalidation(entry),
        onDrop: (entry, slot, reason) => {
          this.#noteDeparture(entry)
          this.#replication.onEntryDropped(entry, slot, reason === 'evicted')
        },
      },
      random,
    )
    this.#replication = new Replication({
      self: () => this.#identity(),
      clock,
      hybrid: this.#hybrid,
      logger,
      store: this.#store,
      calls: this.#calls,
      relayedCalls: this.#relay,
      isGone: (name, generation) => this.#isGone(name, generation),
      mayStartFailover: () => this.#mayStartFailover(),
      startWaitMs: options.startWaitMs,
      reachesMost: () => this.#reach.reachesMost,
      unknownMembers: () => this.#unknownMembers(),
      unreachableMembers: () => this.#unreachableMembers(),
      isAnyAbsent: () => this.#isAnyMissing() || this.#snapshot.wanted.some((name) => this.#view.generationOf(name) === undefined),
      refusesWrites: () => this.#minority,
      routesChanged: () => this.#cache.routesChanged(),
      replicaDropped: (entry) => this.#noteDeparture(entry),
      tablePublished: (tableVersion) => this.#membership.updateMeta({ tableVersion }),
    })
    this.#maintenance = new Maintenance({
      clock,
      store: this.#store,
      nowMs: () => this.#hybrid.physicalMs(),
      mayDrop: (slot, reason) => this.#replication.maySweep(slot, reason === 'tombstone-collected'),
    })
    this.#links.use('request', this.#calls)
    this.#links.use('replication', this.#replication.replicationLinks())
    this.#links.use('bulk', this.#replication.snapshotLinks())
    this.#cache = new ClusterCache({
      clock,
      random,
      hybrid: this.#hybrid,
      store: this.#store,
      authority: this.#replication,
      calls: this.#relay,
      clusterInfo: this.#clusterInfo,
      name: () => options.name,
      limits: options.limits,
      forwardTimeoutMs: options.forwardTimeoutMs,
    })
    this.cache = new Database(this.#cache)
  }

  start(): void {
    this.#ringNames.memberUp(this.#options.name, false)
    this.#refreshView()
    this.#clockSync.tick()
    this.#membership.start()
    this.#parts.discovery.start({
      changed: (snapshot) => this.#discovered(snapshot),
      gone: (name, uid) => this.#podDeleted(name, uid),
    })
    this.#every(TICK_MS, () => this.#tick())
    this.#maintenance.start()
    // The period of absent members ends without an event.
    this.#every(1000, () => {
      if (this.#ringNames.names(this.#clock.now()).join() !== this.#viewedNames) this.#refreshView()
    })
  }

  /** Becomes true when all assigned slots are in sync, and stays true until the node stops. */
  ready(): { readonly ok: boolean; readonly reason: string } {
    const unreached = this.#reach.describe()
    const state = this.#ready ? 'ready' : this.#notReadyReason()
    return { ok: this.#ready, reason: unreached === '' ? state : `${state}; ${unreached}` }
  }

  #notReadyReason(): string {
    if (this.#featureLevel.isUnsupported) return 'the cluster uses a feature level of a later release'
    if (this.#membership.keysDiffer) return 'another member has no member key, or other ones'
    if (!this.#clockSync.settled) return 'waiting for the clock of another member'
    const { unownedSlots, inSyncSlots } = this.#replication.stats()
    return `copying data: ${inSyncSlots} slots in sync, ${unownedSlots} without a primary`
  }

  /** The ports of the protocol servers, which other members need for redirects. */
  announce(ports: ProtocolPorts): void {
    this.#clusterInfo.announce(ports)
  }

  get leaving(): boolean {
    return this.#leaving
  }

  /**
   * Begins to transfer all slots. The node still answers requests. May be called again, also with
   * `decommissioned`.
   */
  leave(decommissioned: boolean): void {
    if (this.#leaving && (this.#decommissioned || !decommissioned)) return
    this.#leaving = true
    this.#decommissioned ||= decommissioned
    this.#parts.logger.info({ decommissioned: this.#decommissioned }, 'draining: transferring slots')
    this.#ringNames.memberUp(this.#options.name, this.#decommissioned)
    this.#membership.updateMeta({ leaving: true, decommissioned: this.#decommissioned })
    this.#clusterInfo.changed()
    this.#replication.leave()
    this.#refreshView()
  }

  /**
   * Transfers all slots. Calls `done` with true when all were transferred, or with false shortly
   * before `timeoutMs`.
   */
  transfer(timeoutMs: number, done: (all: boolean) => void): void {
    this.leave(false)
    const deadlineMs = this.#clock.now() + timeoutMs - GIVE_UP_MS
    const check = (): void => {
      if (this.#closed) return
      const over = this.#replication.isDrained()
      if (over || this.#clock.now() >= deadlineMs) {
        done(over && this.#replication.stats().primarySlots === 0)
      } else this.#clock.after(TRANSFER_CHECK_MS, check)
    }
    check()
  }

  /** Tells the other members that this one leaves, then closes. */
  stop(timeoutMs: number, done: () => void): void {
    this.#membership.leave(timeoutMs, () => {
      this.close()
      done()
    })
  }

  /** Ends at once. The caller closes the sockets. */
  close(): void {
    if (this.#closed) return
    this.#closed = true
    for (const timer of this.#timers) timer.cancel()
    this.#viewTimer?.cancel()
    this.#maintenance.close()
    this.#parts.discovery.close()
    this.#cache.close()
    this.#replication.close()
    this.#membership.close()
    this.#links.close()
  }

  stats(): NodeStats {
    return {
      store: this.#store.stats(),
      membership: this.#membership.stats(),
      memberChangesTotal: this.#memberChangesTotal,
      replication: this.#replication.stats(),
      cache: this.#cache.stats(),
      calls: this.#calls.stats(),
      time: this.#clockSync.stats(),
      relay: this.#relay.stats(),
      unreachedMembers: this.#reach.unreached,
      draining: this.#leaving,
      featureLevel: this.#featureLevel.level,
    }
  }

  /** Calls to other members. */
  get calls(): CacheCalls {
    return this.#relay
  }

  get clusterInfo(): ClusterInfo {
    return this.#clusterInfo
  }

  /** The number of keys in the primary slots of this member. O(slots). */
  get primaryKeys(): number {
    return this.#cache.commands.keysHere().reduce((sum, keys) => sum + keys, 0)
  }

  isPrimary(slot: number): boolean {
    return this.#replication.isPrimary(slot)
  }

  /** The keys that this member reads and writes for the clients of all members. */
  get samplers(): Readonly<Record<'hits' | 'misses' | 'writes', KeySampler>> {
    return { hits: this.#store.hits, misses: this.#store.misses, writes: this.#replication.writes }
  }

  get evictionPolicy(): EvictionPolicy {
    return this.#evictionPolicy
  }

  /** Until the next start. */
  setEvictionPolicy(policy: EvictionPolicy): void {
    this.#evictionPolicy = policy
    this.#store.setEvictionPolicy(policy)
  }

  get maxMemoryBytes(): number {
    return this.#store.stats().maxBytes
  }

  /** Until the next start. */
  setMaxMemory(bytes: number): void {
    this.#store.setMaxMemory(bytes)
  }

  /** The store, which persistence fills before `start`. */
  get store(): Store {
    return this.#store
  }

  /** The store has the entries of an earlier process. Must be called before `start`. */
  restored(): void {
    this.#isRestored = this.#store.highestStamp.ms > 0
    this.#hybrid.observe(this.#store.highestStamp)
    this.#replication.restored()
  }

  /** For the simulation. */
  get internals(): { readonly replication: Replication; readonly membership: Swim; readonly store: Store } {
    return { replication: this.#replication, membership: this.#membership, store: this.#store }
  }

  /** Remembers why an entry was removed. */
  #noteDeparture({ key, keyStart, keyEnd, tombstone, expiresAtMs, ms, writer }: Entry): void {
    if (databaseOf(key, keyStart) === LEASES) return
    const nowMs = this.#hybrid.physicalMs()
    const isExpired = expiresAtMs !== NEVER && expiresAtMs <= nowMs
    if (expiresAtMs === INVALIDATED) this.#departed.add(key, keyStart, keyEnd, 'invalidated', nowMs)
    else if (!tombstone) this.#departed.add(key, keyStart, keyEnd, isExpired ? 'expired' : 'evicted', isExpired ? expiresAtMs : nowMs)
    // Tombstones of expired entries have no writer.
    else if (writer !== '') this.#departed.add(key, keyStart, keyEnd, 'deleted', ms)
  }

  /** Flushed entries get no records, which would replace all others. Their rule stays. */
  #noteInvalidation(entry: Entry): void {
    const { key, keyStart, keyEnd, ms } = entry
    const { rules } = this.#store
    if (ms <= rules.databaseMs(databaseOf(key, keyStart))) return
    if (entry.tombstone) this.#noteDeparture(entry)
    else this.#departed.add(key, keyStart, keyEnd, 'invalidated', rules.highest.ms)
  }

  #identity(): PeerIdentity {
    const { name, generation } = this.#membership.self()
    return { name, generation }
  }

  /** The other members that are not suspected. */
  #others(): PeerIdentity[] {
    return this.#membership.members().filter(({ state }) => state === 'alive')
  }

  #makeMembership(): Swim {
    const { clock, membership } = this.#parts
    const { name, gossipAddress, peerAddress, podUid, zone } = this.#options
    const meta = {
      peerAddress,
      uid: podUid,
      zone,
      leaving: false,
      decommissioned: false,
      tableVersion: 0,
      protocolMin: PROTOCOL_MIN,
      protocolMax: PROTOCOL_MAX,
      protocolPorts: NO_PORTS,
      featureLevel: 0,
      maxFeatureLevel: FEATURE_LEVEL,
    }
    // A later start has a larger number. If the wall clock was set back, membership learns of the
    // earlier process and takes a higher generation.
    const generation = Math.floor(clock.wallMs())
    return membership(
      { name, generation, address: gossipAddress, meta },
      {
        memberChanged: (member, previous) => this.#memberChanged(member, previous),
        declaredDead: () => this.#replication.onDeclaredDead(),
        replaced: () => this.#parts.replaced(),
      },
    )
  }

  #tick(): void {
    this.#clockSync.tick()
    this.#reach.check()
    // Before slots are taken, so that a new cluster starts with the placement that it keeps.
    if (this.#featureLevel.update()) this.#refreshView()
    if (this.#featureLevel.isUnsupported) this.leave(true)
    else this.#store.log?.raiseFeatureLevel(this.#featureLevel.level)
    this.#replication.tick()
    if (!this.#ready && !this.#leaving && this.#mayStartFailover() && this.#replication.assignedSlotsInSync()) {
      this.#ready = true
      this.#parts.logger.info({ members: this.#membership.stats().alive + 1 }, 'ready: all assigned slots are in sync')
    }
  }

  #memberChanged(member: Member, previous: Member | undefined): void {
    if (this.#closed) return
    this.#clusterInfo.changed()
    const { name, generation, state, meta } = member
    if (state !== previous?.state || generation !== previous.generation) {
      this.#memberChangesTotal++
      this.#parts.logger.info({ member: name, generation, state, was: previous?.state ?? 'unknown' }, 'member changed')
      if (state === 'alive') this.#featureLevel.warnIfUnsupported(member)
    }
    if (state === 'alive' || state === 'suspect') {
      this.#ringNames.memberUp(name, meta.decommissioned)
      this.#replication.peerPresent({ name, generation })
      this.#links.keep({ name, generation }, meta.peerAddress)
      this.#viewSoon()
      this.#replication.peerTableVersion({ name, generation }, meta.tableVersion)
    } else if (previous === undefined || previous.state === 'alive' || previous.state === 'suspect') {
      const stopped = state === 'left' || this.#deletedUids.has(meta.uid)
      this.#ringNames.memberDown(name, meta.decommissioned ? 'for-good' : stopped ? 'stopped' : 'crashed', this.#clock.now())
      this.#links.drop(name)
      this.#refreshView()
      this.#replication.peerGone(name)
    }
  }

  #discovered(snapshot: DiscoverySnapshot): void {
    if (this.#closed) return
    this.#snapshot = snapshot
    if (snapshot.isLoaded) this.#discoveredMs = Math.min(this.#discoveredMs, this.#clock.now())
    const { name } = this.#options
    this.#seed()
    if (snapshot.isLoaded && this.#options.usesKubernetes) {
      this.#ringNames.setExpectedMembers((other) => !snapshot.wanted.includes(other))
      const own = snapshot.candidates.find((candidate) => this.#isOwn(candidate))
      const wanted = snapshot.wanted.includes(name)
      if (own !== undefined) this.#handleOwnPod(own.stopping, wanted)
    }
    this.#viewSoon()
  }

  /**
   * Handles what Kubernetes says about this pod. A node that was scaled down cannot take its slots
   * back, so it restarts when it is expected again.
   */
  #handleOwnPod(stopping: boolean, wanted: boolean): void {
    if (stopping || !wanted) this.leave(!wanted)
    if (!wanted) this.#scaledDown = true
    else if (this.#scaledDown && !stopping) {
      this.#scaledDown = false
      this.#parts.scaledUpAgain()
    }
  }

  /** Passes the addresses of expected and registered members to membership. */
  #seed(): void {
    const others = this.#snapshot.candidates.filter((candidate) => candidate.name !== this.#options.name)
    const addresses = others.map(({ address }) => address).filter((address) => address !== null)
    this.#membership.setSeeds([...addresses, ...this.#clusterInfo.manualSeeds])
  }

  #podDeleted(name: string, uid: string): void {
    if (this.#closed || uid === '' || uid === this.#options.podUid) return
    this.#deletedUids.add(uid)
    this.#membership.confirmGone(name, uid)
    this.#viewSoon()
  }

  #isOwn({ name, uid }: Candidate): boolean {
    return name === this.#options.name && uid === this.#options.podUid
  }

  /** Creates one view for all changes of a turn. */
  #viewSoon(): void {
    this.#viewTimer ??= this.#clock.after(0, () => this.#refreshView())
  }

  #refreshView(): void {
    if (this.#closed) return
    this.#viewTimer?.cancel()
    this.#viewTimer = null
    const self = this.#membership.self()
    const present: Presence[] = [{ name: self.name, generation: self.generation, leaving: this.#leaving }]
    const confirmedGone: string[] = []
    const unsupported = new Set<string>()
    for (const member of this.#membership.members()) {
      const { name, generation, state, meta } = member
      if (state === 'alive' || state === 'suspect') {
        const isSupported = this.#featureLevel.isSupportedBy(member)
        if (!isSupported) unsupported.add(name)
        present.push({ name, generation, leaving: meta.leaving || !isSupported })
      } else if (state === 'left' || this.#deletedUids.has(meta.uid)) {
        confirmedGone.push(name)
        this.#ringNames.confirmGone(name)
      }
    }
    const nowMs = this.#clock.now()
    const names = this.#ringNames.names(nowMs)
    // A member that serves alone and has met nobody counts the expected members as missing, and is
    // therefore a minority.
    const missing = [...this.#ringNames.missing(nowMs), ...(this.#membership.joined ? [] : this.#unknownMembers())]
    this.#viewedNames = names.join()
    this.#view = new ClusterView({
      ringNames: names.filter((name) => !unsupported.has(name)),
      present,
      confirmedGone,
      missing,
      replicas: this.#options.replicas,
      zoneOf: (name) => this.#zoneOf(name),
      placement: this.#featureLevel.level === 0 ? 'scattered' : 'contiguous',
    })
    // Slots must not be taken by the placement of an earlier level.
    if (this.#featureLevel.update()) {
      this.#refreshView()
      return
    }
    this.#noticeSide()
    this.#replication.setView(this.#view)
  }

  /**
   * The zone of a member. An absent member keeps its last one. Only gossip counts, because members
   * hear from Kubernetes at different times.
   */
  #zoneOf(name: string): string {
    const member = name === this.#options.name ? this.#membership.self() : this.#membership.member(name)
    return member?.meta.zone ?? ''
  }

  #noticeSide(): void {
    if (this.#options.partition === 'serve' || this.#minority === this.#view.isMinority) return
    this.#minority = this.#view.isMinority
    const seen = [...this.#view.present()].length
    if (this.#minority) this.#parts.logger.warn({ seen }, 'minority partition: refusing writes')
    else this.#parts.logger.info({ seen }, 'majority reachable: accepting writes')
  }

  #isGone(name: string, generation: number): boolean {
    const self = this.#membership.self()
    if (name === self.name) return generation !== self.generation
    const member = this.#membership.member(name)
    if (member === undefined || member.generation < generation) return this.#unknownTooLong(name, generation)
    return member.generation > generation || member.state === 'dead' || member.state === 'left'
  }

  #unknownTooLong(name: string, generation: number): boolean {
    const id = `${name} ${generation}`
    const since = this.#unknownSinceMs.get(id)
    if (since === undefined) {
      if (this.#unknownSinceMs.size >= MAX_UNKNOWN) this.#unknownSinceMs.clear()
      this.#unknownSinceMs.set(id, this.#clock.now())
      return false
    }
    return this.#clock.now() - since > UNKNOWN_MS
  }

  /**
   * Requires that the node has met another member or may start alone, that no member has rejected
   * its keys, that its clock has settled, and that its streams reach most members.
   */
  #mayStartFailover(): boolean {
    // A rolling update must stop at this member. It would start a second cache.
    if (!this.#ready && this.#membership.keysDiffer) return false
    return this.#clockSync.settled && this.#reach.reachesMost && (this.#membership.joined || this.#mayStartAlone())
  }

  /**
   * No other member is expected, the expected ones do not run, or they could not be reached for
   * `startWaitMs`.
   */
  #mayStartAlone(): boolean {
    const { isLoaded, candidates, wanted } = this.#snapshot
    const { name, startWaitMs } = this.#options
    if (!isLoaded || this.#membership.keysDiffer) return false
    if (candidates.every((other) => other.name === name) && wanted.every((other) => other === name)) return true
    const waitedMs = this.#clock.now() - this.#discoveredMs
    return waitedMs >= startWaitMs || (waitedMs >= NOT_RUNNING_MS && this.#unknownMembers().length === 0)
  }

  /** Expected members of which nothing is known. */
  #unknownMembers(): string[] {
    const { isLoaded, candidates } = this.#snapshot
    if (!isLoaded) return ['discovery']
    return this.#mayRun([...candidates.map((candidate) => this.#nameOf(candidate)), ...this.#ringNames.names(this.#clock.now())])
  }

  /** Members that may be running on the other side of a partition. */
  #unreachableMembers(): string[] {
    const nowMs = this.#clock.now()
    return this.#mayRun([...this.#ringNames.names(nowMs), ...this.#ringNames.missing(nowMs)])
  }

  /**
   * Whether a member may be running that this one has not met, or is expected to return soon. Its
   * release is unknown then.
   */
  #isAnyMissing(): boolean {
    if (!this.#membership.joined && !this.#mayStartAlone()) return true
    const isLive = (name: string): boolean => this.#view.generationOf(name) !== undefined
    return !this.#ringNames.names(this.#clock.now()).every(isLive) || this.#unreachableMembers().length > 0
  }

  /** Which of these names and the expected ones are not live and not known to be stopped. */
  #mayRun(others: readonly string[]): string[] {
    const { candidates, wanted } = this.#snapshot
    const notRunning = new Set(candidates.filter((candidate) => candidate.isStopped).map(({ name }) => name))
    // A pod that has not started yet may have entries on its volume that this member lacks.
    if (this.#isRestored) notRunning.clear()
    else if (this.#options.usesKubernetes)
      for (const name of wanted) if (!candidates.some((candidate) => candidate.name === name)) notRunning.add(name)
    return [...new Set([...wanted, ...others])].filter((name) => {
      if (notRunning.has(name) || this.#view.generationOf(name) !== undefined) return false
      const member = this.#membership.member(name)
      return member === undefined || (member.state !== 'left' && !this.#deletedUids.has(member.meta.uid))
    })
  }

  /**
   * The name of a candidate. If discovery knows only addresses, the member with this address, or
   * the address itself.
   */
  #nameOf({ name, address }: Candidate): string {
    return name ?? this.#membership.members().find((member) => member.address === address)?.name ?? `${address}`
  }

  #every(ms: number, fn: () => void): void {
    const index = this.#timers.length
    const again = (): void => {
      if (this.#closed) return
      this.#timers[index] = this.#clock.after(ms, again)
      fn()
    }
    this.#timers.push(this.#clock.after(ms, again))
  }
}
