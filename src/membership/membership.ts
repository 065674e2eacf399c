/**
 * What the other subsystems know of members: their generations, their states, and what each member
 * publishes about itself.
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
   * Whether the member loses large packets to some peer, but exchanges them with a majority
   * (`node/path-check.ts`).
   */
  readonly passesData: boolean
  /**
   * Whether the member has withdrawn because its large packets are lost. It calls itself dead and
   * refutes nothing, so that the others take over its slots. It still probes and responds.
   */
  readonly withdrawn: boolean
  /** The version of the member's routing table. Members with an older version fetch the table. */
  readonly tableVersion: number
  readonly protocolMin: number
  readonly protocolMax: number
  /** The feature level that the member uses. */
  readonly featureLevel: number
  /** The highest feature level that the member supports. */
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
   * Called when another member is new, has changed its state or meta, or was replaced by a newer
   * process. In the last case, the old process is reported as `dead` first. `previous` is undefined
   * for a new name. Of the methods of `Swim`, only `confirmGone` calls this synchronously.
   */
  memberChanged(member: Member, previous: Member | undefined): void
  /**
   * Called when this process has refuted that it is dead. Slots may have changed their owners
   * meanwhile.
   */
  declaredDead(): void
  /** Called when a newer process with the same name is alive, so that this one must exit. */
  replaced(): void
  /**
   * Whether a stream to or from the member is open. A closed gossip port is then no evidence of its
   * death.
   */
  hasStream(name: string): boolean
}
