/**
 * The dependencies and the state that all parts of replication share. `Replication` creates this
 * context from the options that `node.ts` passes.
 */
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

/** The state of the other members, as replication needs it. `ClusterMembers` implements this. */
export interface Members {
  /**
   * Whether the process with this member name and generation has ended. False if the process is
   * unknown.
   */
  isGone(name: string, generation: number): boolean
  /**
   * The names of the members that should exist but whose state is unknown: they are neither known
   * to be alive, nor known to have ended or been stopped.
   */
  unknown(): readonly string[]
  /** Members that may be running on the other side of a partition. */
  unreachable(): readonly string[]
  /**
   * Whether any member that should exist is not alive. A member that is known to be stopped also
   * counts as absent.
   */
  isAnyAbsent(): boolean
  /** Whether this member runs alone outside Kubernetes, and may still be told to join a cluster. */
  isStandalone(): boolean
  /**
   * The voters for the majority lease: all members that are expected or may be running, including
   * this one.
   */
  voters(): ListedVoters
}

export interface ListedVoters {
  /** By name of a voter: whether a process with this name may be running and own slots. */
  readonly mayRun: ReadonlyMap<string, boolean>
  /** Whether discovery has responded. Until then, the list may lack any number of voters. */
  readonly isLoaded: boolean
}

export interface ReplicationOptions {
  readonly self: () => PeerIdentity
  readonly clock: Clock
  readonly hybrid: HybridClock
  readonly logger: Logger
  readonly store: SlotStore
  readonly calls: PeerCalls
  /** Like `calls`, but through a third member if the direct connection is broken. */
  readonly relayedCalls: Pick<PeerCalls, 'call'>
  readonly members: Members
  /** The option `--partition`. With `refuse`, a primary needs a majority lease to write. */
  readonly partition: 'serve' | 'refuse'
  /**
   * Whether this member may start a failover. False until it has met another member, unless no
   * other member is expected.
   */
  readonly mayStartFailover: () => boolean
  /** How long a slot that never had an owner waits for expected members, in ms. */
  readonly startWaitMs: number
  /** Whether this member can stream to most live members. */
  readonly reach: { readonly reachesMost: boolean }
  /** Called once after a series of route changes, so that waiting requests are tried again. */
  readonly routesChanged: () => void
  /** Called when this replica removes an entry, or a tombstone, that its primary has removed. */
  readonly replicaDropped: (entry: Entry) => void
  /**
   * Called when a key is missing on this member because of a conflict: a deposed primary had
   * written the key, so it was evicted.
   */
  readonly conflicted: (entry: Entry) => void
  /** Called when this member's routing table has a new version, which gossip must announce. */
  readonly tablePublished: (version: number) => void
}

export interface Context extends ReplicationOptions {
  readonly table: SlotTable
  readonly discards: Discards
  readonly changes: ChangeStream
  readonly view: () => ClusterView
  /**
   * Whether this member gives away its slots and accepts none, because it is stopping or cannot
   * stream to most members.
   */
  readonly leaving: () => boolean
  /**
   * Whether this member must not act as a primary (`fence.ts`). Every event handler must check
   * this, because its event may be the first one after a pause of the process.
   */
  readonly isFenced: () => boolean
  /** Whether an absent member may still have copies, in its memory or on its volume. */
  readonly mayCopiesReturn: () => boolean
  /** Calls `routesChanged` at the end of the turn. */
  readonly routesChangedSoon: () => void
}
