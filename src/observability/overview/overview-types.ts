/**
 * The data types of the cluster overview. The console in `packages/console` uses the same types.
 */
import type { MissProjection } from '../../model/miss-projection.ts'
import type { MemoryAdvice } from '../memory-advice.ts'
import type { EventRecord, ShownEvent } from './events.ts'
import type { Sample } from './history.ts'

/** The console warns if this share of a volume is used, or of memory that cannot be evicted. */
export const WARNING_SHARE = 0.8

export interface RunningCopy {
  readonly to: string
  /**
   * The progress of syncing a replica: the total number of slots to sync, and how many are done.
   */
  readonly slots: number
  readonly done: number
  readonly forMs: number
}

/** The figures that a member reports about itself to the other members. */
export interface MemberFigures {
  readonly version: string
  readonly samples: readonly Sample[]
  readonly events: readonly EventRecord[]
  readonly copies: readonly RunningCopy[]
  readonly refused: number
  readonly projection: MissProjection
  /**
   * The members that answer this member's gossip probes but cannot be sent any data, usually
   * because of a wrong MTU.
   */
  readonly stalled: readonly string[]
  /** The members for whose data some slots wait. */
  readonly awaited: readonly string[]
  /** Whether only an operator can end that wait. */
  readonly needsTakeover: boolean
  /** The share of the memory that eviction cannot free. At 1, writes are refused. */
  readonly protectedShare: number
  /** Why the member has lately refused writes. See `WriteRefusalCause`. */
  readonly refusedWrites: readonly string[]
  readonly isOverloaded: boolean
}

/** The state of a member in the console. `unknown`: it did not respond within a second. */
export type ShownState = 'ready' | 'copying' | 'leaving' | 'unknown' | 'down'

export interface ShownMember {
  readonly name: string
  readonly state: ShownState
  /** `null` if a database is sharded. */
  readonly role: 'primary' | 'replica' | 'out_of_sync' | 'none' | null
  /** How long the member has been down. `null` if it is up, or the time is unknown. */
  readonly downMs: number | null
  readonly zone: string
  /** The Jackdaw version of the member. Empty if unknown. */
  readonly version: string
  readonly slots: number
  /**
   * The member's latest figures. The first four come from its samples, and are `null` if it is
   * down or has no sample. The others come from its report, and are `null` if it did not respond.
   */
  readonly keys: number | null
  readonly requests: number | null
  readonly cpu: number | null
  readonly lagMs: number | null
  readonly bytes: number | null
  readonly maxBytes: number | null
  /** See `MemberFigures`. 0 if the member did not respond. */
  readonly protectedShare: number
  readonly volume: { readonly usedShare: number; readonly isFailing: boolean } | null
}

/** A group of slots that have the same primary and the same in-sync replicas. */
export interface SlotGroup {
  readonly primary: string | null
  readonly replicas: readonly string[]
  readonly slots: number
}

export interface ShownCopy extends RunningCopy {
  readonly from: string
  /** The estimated time until the replica is in sync. `null` until a quarter of the slots are. */
  readonly leftMs: number | null
}

/**
 * The health level of the cluster. `warn`: a member is down, absent or not ready, or slots lack a
 * replica. `bad`: some keys are not served, or a member cannot be sent data, or a member is down
 * while slots lack a replica or another member does not respond. A recent loss of keys is `bad`
 * while a member is down, and then `warn`. `concerns.ts` has further reasons.
 */
export type Level = 'ok' | 'warn' | 'bad'

export interface Verdict {
  readonly level: Level
  readonly title: string
  readonly text: string
  readonly checks: readonly { readonly level: Level; readonly text: string }[]
  readonly update: { readonly mayStart: boolean; readonly title: string; readonly reason: string }
}

/** The shares of the last minute's requests that went to another member or zone, from 0 to 1. */
export interface Forwarding {
  readonly share: number
  readonly crossZoneShare: number
  /** Advice on how to forward fewer requests. `null` if only a small share of them is forwarded. */
  readonly hint: string | null
}

export interface Overview {
  readonly seenBy: string
  /** False if no database is sharded. The members then have roles, and slots say nothing. */
  readonly isSharded: boolean
  /** The port for Redis clients. */
  readonly respPort: number
  /** `maxBytes` is the size of the entries that fit, counting each entry once. */
  readonly capacity: { readonly profile: string; readonly copies: number; readonly maxBytes: number }
  /** The cluster time at which the overview was made, in ms since 1970. */
  readonly nowMs: number
  readonly verdict: Verdict
  readonly members: readonly ShownMember[]
  /** The expected members that have stopped or never started. */
  readonly absent: readonly string[]
  readonly slots: readonly SlotGroup[]
  /**
   * The slot ranges without an in-sync replica, as first and last slot. A long list is truncated.
   */
  readonly uncopied: readonly (readonly [from: number, to: number])[]
  readonly copies: readonly ShownCopy[]
  /** The share of forwarded requests. `null` if there were no requests in the last minute. */
  readonly forwarding: Forwarding | null
  /**
   * Advice on whether more memory would lower the miss ratio. `null` until there is enough data.
   */
  readonly advice: MemoryAdvice | null
  readonly events: readonly ShownEvent[]
  /**
   * The number of errors that clients got, without expected errors such as redirects. An error that
   * occurred in the last hour counts with its earlier repetitions. `TOP` lists the errors.
   */
  readonly refused: number
  readonly stepMs: number
  /**
   * The names of the values in a history sample. Each sample is an array: first its step number
   * (its time divided by `stepMs`), and then these values in this order.
   */
  readonly figures: readonly string[]
  readonly samples: Readonly<Record<string, readonly Sample[]>>
}
