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

/** Where to send a message. With a name, another member at this address ignores it. */
export interface Destination {
  readonly address: Address
  readonly name?: string | undefined
}

export interface MemberRecord extends Member {
  /** 32 random bits that tell two processes with the same generation apart. */
  readonly processId: number
  /**
   * The member that has suspected this one or declared it dead, or empty. Suspicions from several
   * members shorten the deadline (see suspicion.ts).
   */
  readonly suspectedBy: string
  /** Whether Kubernetes has deleted the member's pod. The member cannot refute this. */
  readonly confirmedGone: boolean
  /** `meta` as the member has encoded it, including fields of later versions. */
  readonly metaBytes: Buffer
  /** Fields of the record that only later versions know. Passed on unchanged. */
  readonly extra: Buffer
}

/** Limit for generations and incarnations, so that the next one fits into 48 bits. */
export const MAX_ORDINAL = 2 ** 47

const RANK: Readonly<Record<MemberState, number>> = { alive: 0, suspect: 1, dead: 2, left: 3 }

/** Positive if `a` is a later process of the name than `b`, 0 if both are the same process. */
export function compareGenerations(a: MemberRecord, b: MemberRecord): number {
  return a.generation - b.generation || a.processId - b.processId
}

/**
 * Positive if `a` wins over `b`. The later process wins, then a deleted pod, then the higher
 * incarnation, then the worse state.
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
