/**
 * What the rest of the product knows of members: their generations, their states, and what each
 * member publishes about itself.
 *
 * Callers read `Swim.members()`, get events about changes, and report what gossip cannot know. A
 * process is identified by name and generation. Its address is only used to reach it. A process
 * with a larger generation replaces the earlier one.
 */

import type { ProtocolPorts } from '../model/client-ports.ts'
import type { MemberState } from '../model/member-state.ts'
import type { Address } from '../transport/transport.ts'

/** What a member publishes about itself. Sent with gossip, at most `MAX_META_BYTES` encoded. */
export interface MemberMeta {
  /** The address for other members' connections. */
  readonly peerAddress: Address
  /** The UID of the pod. Empty outside Kubernetes. */
  readonly uid: string
  readonly zone: string
  /** The member is stopping: it transfers its slots, gets no new ones, and still responds. */
  readonly leaving: boolean
  /** The member does not return (scaled down or removed), so it leaves the ring at once. */
  readonly decommissioned: boolean
  /** Large packets to some member are lost, but this one exchanges them with a majority. */
  readonly passesData: boolean
  /**
   * The member gets no data through. It calls itself dead and refutes nothing, so that the others
   * take over its slots. It still probes and responds.
   */
  readonly withdrawn: boolean
  /** The version of its routing table. Other members fetch a newer one. */
  readonly tableVersion: number
  readonly protocolMin: number
  readonly protocolMax: number
  /** The feature level that the member uses. */
  readonly featureLevel: number
  /** The highest feature level that it supports. */
  readonly maxFeatureLevel: number
  /** The ports for clients, at the host of its gossip address. */
  readonly protocolPorts: ProtocolPorts
}

export const MAX_META_BYTES = 512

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
   * A member is new, has changed its state or meta, or was replaced by a newer process. In the last
   * case, the old process is reported as `dead` first. Never called for this member itself.
   * `previous` is undefined for a new name. Never called during a call of `Swim`, except
   * `confirmGone`.
   */
  memberChanged(member: Member, previous: Member | undefined): void
  /**
   * Another member had declared this process dead, and was refuted. Slots may have changed their
   * owners meanwhile.
   */
  declaredDead(): void
  /** A newer process with the same name is alive, so this one must exit. */
  replaced(): void
  /** Whether a stream to or from the member is open, so that a closed port is no evidence. */
  hasStream(name: string): boolean
}
