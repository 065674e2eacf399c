/** What the parts of replication share. `Replication` creates it from the options of `node.ts`. */
import type { Clock } from '../../lib/clock.ts'
import type { Logger } from '../../lib/logger.ts'
import type { Entry } from '../../model/entry.ts'
import type { HybridClock } from '../../model/hybrid-clock.ts'
import type { ClusterView } from '../../placement/index.ts'
import type { ChangeStream } from './change-stream.ts'
import type { Discards } from './discards.ts'
import type { PeerCalls, PeerIdentity } from './peers.ts'
import type { SlotStore } from './slot-store.ts'
import type { SlotTable } from './slot-table.ts'

/** What replication needs to know about other members. `ClusterMembers` implements it. */
export interface Members {
  /** Whether this process of a member has ended. False for an unknown process. */
  isGone(name: string, generation: number): boolean
  /** Expected members whose state is unknown: not alive, not gone, and not known to be stopped. */
  unknown(): readonly string[]
  /** Members that may be running on the other side of a partition. */
  unreachable(): readonly string[]
  /** Whether an expected member is not live, even if it is known to be stopped. */
  isAnyAbsent(): boolean
  /** Whether this member runs alone, and may still be told to join a cluster. */
  isStandalone(): boolean
  /** The members that are expected or may be running, including this one. */
  voters(): ListedVoters
}

export interface ListedVoters {
  /** By name. False if no process with this name can own slots now. */
  readonly mayRun: ReadonlyMap<string, boolean>
  /** Whether discovery has responded. */
  readonly isLoaded: boolean
}

export interface ReplicationOptions {
  readonly self: () => PeerIdentity
  readonly clock: Clock
  readonly hybrid: HybridClock
  readonly logger: Logger
  readonly store: SlotStore
  readonly calls: PeerCalls
  /** Calls that use a third member if the direct connection is broken. */
  readonly relayedCalls: Pick<PeerCalls, 'call'>
  readonly members: Members
  /** With `refuse`, a primary needs a majority lease. */
  readonly partition: 'serve' | 'refuse'
  /**
   * Whether a failover may start. Not before the first exchange with another member, unless this
   * member is the only expected one.
   */
  readonly mayStartFailover: () => boolean
  /** How long a slot that never had an owner waits for expected members, in ms. */
  readonly startWaitMs: number
  /** Whether this member can stream to most live members. */
  readonly reach: { readonly reachesMost: boolean }
  /** Routes may have changed, so waiting requests are tried again. Called once for many changes. */
  readonly routesChanged: () => void
  /** The primary has removed an entry, and so has this replica. The entry may be a tombstone. */
  readonly replicaDropped: (entry: Entry) => void
  /** The key of the entry is missing because a deposed primary has written it. */
  readonly conflicted: (entry: Entry) => void
  /** The routing table has a new version, which gossip announces. */
  readonly tablePublished: (version: number) => void
}

export interface Context extends ReplicationOptions {
  readonly table: SlotTable
  readonly discards: Discards
  readonly changes: ChangeStream
  readonly view: () => ClusterView
  /**
   * This member transfers all slots and accepts none: it is stopping, or it cannot stream to most
   * members.
   */
  readonly leaving: () => boolean
  /**
   * Whether this member must not act as an owner. Must be checked with every event, which may be
   * the first one after a pause.
   */
  readonly isFenced: () => boolean
  /** Whether an absent member may still have copies, in its memory or on its volume. */
  readonly mayCopiesReturn: () => boolean
  /** Calls `routesChanged` at the end of the turn. */
  readonly routesChangedSoon: () => void
}
