/**
 * Record: one update about a member, and the rule which of two updates wins.
 *
 * A process is identified by generation and process id. Only the process itself raises its
 * incarnation. `(generation, processId, incarnation)` therefore identifies its address and meta,
 * and other members pass a record on unchanged. They only change the state. All members order
 * records in the same way, so updates may arrive late, twice or in any order.
 */
import type { MemberState } from '../model/member-state.ts'
import type { Address } from '../transport/transport.ts'
import type { Member } from './membership.ts'

/** The receiver or sender of a message. */
export interface MemberIdentity {
  readonly name: string
  readonly generation: number
}

/**
 * Where to send a message. If `name` is set, only the member with that name accepts the message,
 * and any other member at the address ignores it.
 */
export interface Destination {
  readonly address: Address
  readonly name?: string | undefined
}

export interface MemberRecord extends Member {
  /** 32 random bits that tell two processes with the same generation apart. */
  readonly processId: number
  /**
   * The name of the member that raised the suspicion, or declared the death, that this record
   * reports. Empty if there is none. The name is needed because a suspicion that a second member
   * confirms times out sooner (suspicion.ts).
   */
  readonly suspectedBy: string
  /** Whether Kubernetes has deleted the member's pod. The member cannot refute this. */
  readonly confirmedGone: boolean
  /**
   * The metadata as the member itself encoded it. Unlike `meta`, this keeps the fields that only
   * newer versions of Jackdaw know.
   */
  readonly metaBytes: Buffer
  /**
   * The encoded fields that a newer version of Jackdaw has appended to the record. This member
   * gossips them on unchanged.
   */
  readonly extra: Buffer
}

/**
 * Upper limit for generations and incarnations. It leaves a margin, so that an incremented value
 * still fits into the 48 bits of the wire format.
 */
export const MAX_ORDINAL = 2 ** 47

const RANK: Readonly<Record<MemberState, number>> = { alive: 0, suspect: 1, dead: 2, left: 3 }

/**
 * Compares two records with the same member name. The result is positive if `a` describes a later
 * process than `b`, and 0 if both describe the same process.
 */
export function compareGenerations(a: MemberRecord, b: MemberRecord): number {
  return a.generation - b.generation || a.processId - b.processId
}

/**
 * Returns a positive number if the record `a` supersedes `b`. The criteria, in order: the later
 * process, a confirmed deletion of the pod, the higher incarnation, and the later state in the
 * sequence alive, suspect, dead, left.
 */
export function compareRecords(a: MemberRecord, b: MemberRecord): number {
  return (
    compareGenerations(a, b) ||
    Number(a.confirmedGone) - Number(b.confirmedGone) ||
    a.incarnation - b.incarnation ||
    RANK[a.state] - RANK[b.state]
  )
}

export function isSameMember(a: MemberIdentity, b: MemberIdentity): boolean {
  return a.name === b.name && a.generation === b.generation
}
