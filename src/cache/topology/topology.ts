/**
 * Topology: the members and the slots that they serve, as this member sees them. Protocol servers
 * use it for reports and redirects.
 *
 * A snapshot has members, owners and copies, and a version. Results that were rendered from it can
 * be cached until the version changes. Statistics change constantly and are requested from all
 * members.
 */

import type { ProtocolPorts } from '../../model/client-ports.ts'
import type { Done } from '../../model/errors.ts'
import type { MemberState } from '../../model/member-state.ts'
import type { Removal } from '../../model/removal-reason.ts'

export type { Removal } from '../../model/removal-reason.ts'

export interface ClusterMember {
  readonly name: string
  readonly generation: number
  readonly incarnation: number
  readonly state: MemberState
  /** The member transfers its slots and still answers. */
  readonly leaving: boolean
  /** Empty if unknown. */
  readonly zone: string
  /** For clients and other members. An IPv6 address has no brackets. */
  readonly host: string
  readonly gossipAddress: string
  readonly peerAddress: string
  /** 0 for a protocol that is not known to listen. */
  readonly ports: ProtocolPorts
  /** The version of its routing table. */
  readonly tableVersion: number
}

/** A copy of a slot in addition to the primary's. */
export interface CopyInfo {
  readonly name: string
  /**
   * Whether the copy is in sync. Exact at the primary. Other members have the last published state,
   * which is about 200 ms old.
   */
  readonly complete: boolean
}

/** Consecutive slots with the same owner and the same copies. */
export interface SlotRange {
  readonly from: number
  /** Inclusive. */
  readonly to: number
  /** `null` if no owner is known. */
  readonly owner: string | null
  /** The owner took the slots while it saw at most half of the members. */
  readonly minorityTerm: boolean
  readonly copies: readonly CopyInfo[]
}

export interface ClusterSnapshot {
  readonly version: number
  /** The requested member comes first. */
  readonly members: readonly ClusterMember[]
  /** In ascending order, for all slots. At most 100 for each member while no slots move. */
  readonly ranges: readonly SlotRange[]
}

/** The replication from this member to one replica. */
export interface ReplicaStats {
  readonly name: string
  /** Time since the last acknowledgement while something waits for one, else 0. */
  readonly lagMs: number
  readonly backlogBytes: number
  /** Slots that are not in sync yet. */
  readonly incompleteSlots: number
}

/** Statistics of a member. The field names are those of `GET /cluster`. */
export interface MemberStats {
  readonly ready: boolean
  readonly primarySlots: number
  /** Including its primary slots. */
  readonly completeSlots: number
  /** Including replicas, without tombstones. */
  readonly entries: number
  readonly bytes: number
  readonly maxBytes: number
  /**
   * Sum of the digests of its primary slots, 16 hexadecimal digits. Equal for the same slots with
   * the same entries. Zero while the entries of an invalidated prefix are being removed.
   */
  readonly digest: string
  readonly followers: readonly ReplicaStats[]
}

export interface MemberReport {
  readonly name: string
  readonly state: MemberState
  readonly leaving: boolean
  readonly zone: string
  readonly generation: number
  readonly incarnation: number
  readonly tableVersion: number
  /** `null` for a protocol that is not known to listen. */
  readonly addresses: Readonly<Record<'gossip' | 'peer' | 'http' | 'resp' | 'cluster' | 'text' | 'grpc', string | null>>
  /** Number of slots that it serves. */
  readonly slots: number
  /** Slots that it took while it saw at most half of the members. */
  readonly weakSlots: number
  /** First and last slot of each range that it serves, if requested. */
  readonly ranges?: readonly (readonly [from: number, to: number])[]
  /** `null` if the member did not answer within a second. */
  readonly figures: MemberStats | null
}

export interface ClusterReport {
  /** The member that created this report. */
  readonly seenBy: string
  readonly version: number
  readonly slots: number
  /** Slots without a known primary. */
  readonly unservedSlots: number
  /** Slots without an in-sync replica. */
  readonly uncopiedSlots: number
  readonly members: readonly MemberReport[]
}

export type JoinResult =
  /** The address is that of a known member. */
  | 'met'
  /** The address is contacted from now on. */
  | 'asked'
  /** The address is not of the form `host:port`. */
  | 'malformed'
  /** The port is not the gossip port of this member, and both are not on one machine. */
  | 'refused'

export interface Topology {
  /** Changes whenever the snapshot may change. Never decreases. */
  readonly version: number
  /** The name of this member. */
  readonly self: string

  /**
   * Returns the same object for the same version. While routes change constantly, the snapshot may
   * be 100 ms old, because building it takes about 10 ms.
   */
  snapshot(): ClusterSnapshot

  /** A member by its name, including this one. */
  member(name: string): ClusterMember | undefined

  /**
   * Where a client should send requests for the slot: `here`, or the name of a live member. `null`
   * if this is unknown or about to change. Requests sent to this member wait then.
   */
  ownerFor(slot: number): 'here' | string | null

  /** The target of an unconfirmed transfer of the slot, or `null`. */
  migrationTarget(slot: number): string | null

  /** Whether this member has an in-sync copy of the slot. */
  hasCopy(slot: number): boolean

  /**
   * Number of keys of the slot on this member, including expired ones that were not removed yet.
   */
  keysHere(slot: number): number

  /** Up to `count` of them in no order, without expired ones. */
  listKeysHere(slot: number, count: number): Buffer[]

  /** Asks all live members when and why a stored key was removed. Takes up to a second. */
  removalOf(key: Buffer, done: (removal: Removal) => void): void

  /**
   * The snapshot with the statistics of every live member, within a second. `withRanges` adds the
   * slots of each member, about 1 KiB for each.
   */
  report(withRanges: boolean, done: (report: ClusterReport) => void): void

  /**
   * Adds the gossip address `host:port` to the seeds. At most 64 are kept, and the oldest is
   * removed.
   */
  join(address: string): JoinResult

  /**
   * Makes the member with this name, or with this address on any of its ports, leave permanently.
   * It transfers its slots, gets no new ones, and answers until it is stopped. `done` gets its
   * name, or `null` if only a registered address was removed. Errors: `MEMBER_NOT_FOUND`,
   * `TRY_AGAIN`.
   */
  decommission(member: string, done: Done<string | null>): void

  /**
   * Ends the wait of all live members for absent ones that may have the entries of slots without a
   * primary. These entries are lost. Returns the number of such slots.
   */
  forceFailover(): number
}
