/**
 * Topology: the members and the slots that they serve, as this member sees them. Protocol servers
 * use it for reports and redirects.
 *
 * A snapshot of the topology lists the members, and the primary and replicas of each slot. It has a
 * version, so replies that were rendered from it can be cached until the version changes.
 * Statistics are not part of a snapshot, because they change constantly. They are requested from
 * all members.
 */

import type { ProtocolPorts } from '../../model/client-ports.ts'
import type { CacheError, Done } from '../../model/errors.ts'
import type { MemberState } from '../../model/member-state.ts'
import type { Removal } from '../../model/removal-reason.ts'
import type { VolumeStats } from '../../model/store-log.ts'

export type { Removal } from '../../model/removal-reason.ts'

export interface ClusterMember {
  readonly name: string
  readonly generation: number
  readonly incarnation: number
  readonly state: MemberState
  /** The member is stopping: it transfers its slots to others, and still answers requests. */
  readonly leaving: boolean
  /** The availability zone of the member. Empty if unknown. */
  readonly zone: string
  /**
   * The host at which clients and other members reach the member. An IPv6 address has no brackets.
   */
  readonly host: string
  readonly gossipAddress: string
  readonly peerAddress: string
  /** The member's client ports. A port is 0 if the protocol is off or the port is not known. */
  readonly ports: ProtocolPorts
  /** The version of the member's routing table. */
  readonly tableVersion: number
}

/** One replica of a slot. */
export interface CopyInfo {
  readonly name: string
  /**
   * Whether the replica is in sync. Only the slot's primary knows this exactly. Other members
   * report the last published state, which is about 200 ms old.
   */
  readonly complete: boolean
}

/** Consecutive slots with the same primary and the same replicas. */
export interface SlotRange {
  readonly from: number
  /** The last slot of the range, inclusive. */
  readonly to: number
  /** The name of the primary of these slots. `null` if none is known. */
  readonly owner: string | null
  /**
   * True if the primary took over these slots without a majority: it could see at most half of the
   * members.
   */
  readonly minorityTerm: boolean
  readonly copies: readonly CopyInfo[]
}

export interface ClusterSnapshot {
  readonly version: number
  /** All known members, beginning with the member that made the snapshot. */
  readonly members: readonly ClusterMember[]
  /**
   * The slot ranges in ascending order, which together cover all slots. While no slots move, there
   * are at most 100 ranges per member.
   */
  readonly ranges: readonly SlotRange[]
}

/** The replication from this member to one replica. */
export interface ReplicaStats {
  readonly name: string
  /**
   * The time since the replica's last acknowledgement, in ms. 0 if the replica has acknowledged all
   * writes.
   */
  readonly lagMs: number
  readonly backlogBytes: number
  /** The number of slots that are not in sync at this replica yet. */
  readonly outOfSyncSlots: number
}

/** Statistics of a member. The field names are those of `GET /cluster`. */
export interface MemberStats {
  readonly ready: boolean
  readonly primarySlots: number
  /** The number of slots that are in sync on the member, including its primary slots. */
  readonly inSyncSlots: number
  /** The number of entries on the member, including replicated ones, without tombstones. */
  readonly entries: number
  readonly bytes: number
  readonly maxBytes: number
  /**
   * A checksum of the entries in the member's primary slots: the sum of the slots' digests, as 16
   * hexadecimal digits. The same slots with the same entries always give the same sum. The sum is
   * zero while the entries of an invalidated prefix are being removed.
   */
  readonly digest: string
  readonly replicas: readonly ReplicaStats[]
  /** Missing if the member has no data directory. */
  readonly volume?: VolumeStats | undefined
}

/** `replica`: in sync. `out_of_sync`: a replica that is not. `none`: the member keeps no copy. */
export const MEMBER_ROLES = ['primary', 'replica', 'out_of_sync', 'none'] as const
export type MemberRole = (typeof MEMBER_ROLES)[number]

export interface MemberReport {
  readonly name: string
  /** Present only if no database is sharded, so that all keys have the same primary. */
  readonly role?: MemberRole
  readonly state: MemberState
  readonly leaving: boolean
  readonly zone: string
  readonly generation: number
  readonly incarnation: number
  readonly tableVersion: number
  /** `host:port` for each protocol, or `null` if the protocol is off or its port is not known. */
  readonly addresses: Readonly<Record<'gossip' | 'peer' | 'http' | 'resp' | 'cluster' | 'text' | 'grpc', string | null>>
  /** The number of slots that the member is primary of. */
  readonly slots: number
  /**
   * The number of slots that the member took over without a majority: it could see at most half of
   * the members.
   */
  readonly minoritySlots: number
  /**
   * The first and last slot of each range that the member is primary of. Present only if the report
   * was requested with ranges.
   */
  readonly ranges?: readonly (readonly [from: number, to: number])[]
  /** The member's statistics. `null` if it did not answer within a second. */
  readonly stats: MemberStats | null
}

export interface ClusterReport {
  /** The member that created this report. */
  readonly seenBy: string
  readonly version: number
  readonly slots: number
  /** Slots without a known primary. */
  readonly unservedSlots: number
  /** Slots without an in-sync replica. */
  readonly slotsWithoutReplica: number
  /** The members that should run, but have stopped or never started. */
  readonly absent: readonly string[]
  readonly members: readonly MemberReport[]
}

export type JoinResult =
  /** The address to join already belongs to a known member. */
  | 'met'
  /** The address was added to the gossip seeds, and is contacted from now on. */
  | 'asked'
  /** The address is not of the form `host:port`. */
  | 'malformed'
  /**
   * The address was refused, because it is on another machine and its port differs from this
   * member's gossip port.
   */
  | 'refused'

export interface Topology {
  /** The version of the topology. It increases whenever the snapshot may have changed. */
  readonly version: number
  /** The name of this member. */
  readonly self: string

  /**
   * Returns a snapshot of the members and their slots. The same object is returned until the
   * topology's version changes. While routes change constantly, the snapshot may be up to 100 ms
   * old, because building it takes about 10 ms.
   */
  snapshot(): ClusterSnapshot

  /** Looks up a member by name. The name may be this member's own. */
  member(name: string): ClusterMember | undefined

  /**
   * Returns where a client should send requests for the slot: `here`, or the name of a live member.
   * Returns `null` if the slot's primary is unknown or about to change. In that case, this member
   * queues requests for the slot.
   */
  ownerFor(slot: number): 'here' | string | null

  /**
   * Returns the name of the member to which this member is transferring the slot. Returns `null` if
   * there is no such transfer, if the receiver has already confirmed it, or if the receiver is not
   * alive.
   */
  migrationTarget(slot: number): string | null

  /** Whether this member has an in-sync copy of the slot. */
  hasCopy(slot: number): boolean

  /**
   * Number of keys of the slot on this member, including expired ones that were not removed yet.
   */
  keysHere(slot: number): number

  /** Up to `count` keys of the slot on this member, in any order, without expired keys. */
  listKeysHere(slot: number, count: number): Buffer[]

  /** Asks all live members when and why a stored key was removed. Takes up to a second. */
  removalOf(key: Buffer, done: (removal: Removal) => void): void

  /**
   * Builds a report of the snapshot and the statistics of every live member, within a second.
   * `withRanges` adds each member's slot ranges, which take about 1 KiB per member.
   */
  report(withRanges: boolean, done: (report: ClusterReport) => void): void

  /**
   * Adds the gossip address `host:port` to the seeds. At most 64 added addresses are kept. Beyond
   * that, the oldest is removed.
   */
  join(address: string): JoinResult

  /**
   * Makes a member leave the cluster permanently. The argument `member` is its member name, or its
   * address with any of its ports. That member transfers its slots, gets no new ones, and answers
   * requests until it is stopped. `done` gets the member name. It gets `null` if the address
   * matched no member and was only removed from the gossip seeds. Errors: `MEMBER_NOT_FOUND`,
   * `TRY_AGAIN`.
   */
  decommission(member: string, done: Done<string | null>): void

  /**
   * Forces a failover of the slots that have no primary because their failover is waiting for an
   * absent member. Entries that only the absent member has are lost. Returns the number of such
   * slots. Returns an error and changes nothing if no failover is possible, as without a majority.
   */
  forceFailover(): number | CacheError
}
