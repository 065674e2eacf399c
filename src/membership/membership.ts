/**
 * The types that describe cluster members to the other subsystems: their generations, their states,
 * and the metadata that each member publishes about itself.
 *
 * Callers read `Swim.members()`, get events about changes, and report facts that gossip cannot
 * know, such as the deletion of a pod. A process is identified by name and generation. Its address
 * is only used to reach it. A process with a larger generation replaces the earlier one.
 */

import type { ProtocolPorts } from '../model/client-ports.ts'
import type { MemberState } from '../model/member-state.ts'
import type { Address } from '../transport/transport.ts'

/**
 * The metadata that a member publishes about itself through gossip. Its encoded size is at most
 * `MAX_META_BYTES`.
 */
export interface MemberMeta {
  /** The address to which other members open their streams. */
  readonly peerAddress: Address
  /** The UID of the pod. Empty outside Kubernetes. */
  readonly uid: string
  readonly zone: string
  /**
   * Whether the member is stopping. It transfers its slots and gets no new ones, but still
   * responds.
   */
  readonly leaving: boolean
  /**
   * Whether the member was scaled down or removed. It will not return, so it leaves the ring at
   * once.
   */
  readonly decommissioned: boolean
  /**
   * True if the member loses large packets on the path to some peer, but can still exchange large
   * packets with a majority of the members. A member with a broken network path withdraws from the
   * cluster only if a majority has set this flag (`node/path-check.ts`).
   */
  readonly passesData: boolean
  /**
   * Whether the member has withdrawn from the cluster, because its network loses large packets. A
   * withdrawn member announces itself as dead, so that the others take over its slots. It still
   * sends and answers probes.
   */
  readonly withdrawn: boolean
  /**
   * The version of the member's routing table. A peer that has only an older version of that table
   * fetches the new one.
   */
  readonly tableVersion: number
  readonly protocolMin: number
  readonly protocolMax: number
  /**
   * The feature level that the member uses. The level determines which data formats and placement
   * rules are enabled.
   */
  readonly featureLevel: number
  /** The highest feature level that the member supports. */
  readonly maxFeatureLevel: number
  /** The member's option `replicas`. `MAX_META_REPLICAS` stands for `all`. */
  readonly replicas: number
  /**
   * The ports on which the member serves clients. Their host is the same as in the member's gossip
   * address.
   */
  readonly protocolPorts: ProtocolPorts
}

export const MAX_META_BYTES = 512
export const MAX_META_REPLICAS = 0xffff

export interface Member {
  readonly name: string
  readonly generation: number
  readonly incarnation: number
  readonly state: MemberState
  /** The address for gossip. */
  readonly address: Address
  readonly meta: MemberMeta
}

export interface MembershipEvents {
  /**
   * Called when another member appears, changes its state or metadata, or restarts. After a
   * restart, the old process is first reported as `dead`. `previous` is undefined if the member's
   * name was not known before. Of the methods of `Swim`, only `confirmGone` triggers this event
   * synchronously.
   */
  memberChanged(member: Member, previous: Member | undefined): void
  /**
   * Called when this process has learned that another member had declared it dead, and has refuted
   * the claim. Other members may have taken over its slots in the meantime.
   */
  declaredDead(): void
  /** Called when a newer process with the same name is alive, so that this one must exit. */
  replaced(): void
  /**
   * Whether a stream to or from the named member is open. If so, a closed gossip port is no
   * evidence that the member is dead.
   */
  hasStream(name: string): boolean
}
