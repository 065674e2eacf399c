/** The overview as data. The console in `src/console` uses the same types. */
import type { MissProjection } from '../../model/miss-projection.ts'
import type { MemoryAdvice } from '../memory-advice.ts'
import type { EventRecord, ShownEvent } from './events.ts'
import type { Sample } from './history.ts'

export interface RunningCopy {
  readonly to: string
  /** All slots since the copy began, and those that are in sync now. */
  readonly slots: number
  readonly done: number
  readonly forMs: number
}

/** What a member says about itself. */
export interface MemberFigures {
  readonly version: string
  readonly samples: readonly Sample[]
  readonly events: readonly EventRecord[]
  readonly copies: readonly RunningCopy[]
  readonly refused: number
  readonly projection: MissProjection
  /** Members that answer its probes, and get no data through. */
  readonly stalled: readonly string[]
}

/** `unknown`: the member did not respond within a second. */
export type ShownState = 'ready' | 'copying' | 'leaving' | 'unknown' | 'down'

export interface ShownMember {
  readonly name: string
  readonly state: ShownState
  /** How long it has been down, if this is known. */
  readonly downMs: number | null
  readonly zone: string
  /** Empty if unknown. */
  readonly version: string
  readonly slots: number
  /** Rates are those at the end of the charts. `null` if the member is down or has no sample. */
  readonly keys: number | null
  readonly requests: number | null
  readonly cpu: number | null
  readonly bytes: number | null
  readonly maxBytes: number | null
  readonly lagMs: number | null
}

/** Slots with the same primary and the same replicas that are in sync. */
export interface SlotGroup {
  readonly primary: string | null
  readonly replicas: readonly string[]
  readonly slots: number
}

export interface ShownCopy extends RunningCopy {
  readonly from: string
  /** `null` if it is not known yet. */
  readonly leftMs: number | null
}

/** `warn`: the next failure can lose keys. `bad`: a member is down, or keys are not served. */
export type Level = 'ok' | 'warn' | 'bad'

export interface Verdict {
  readonly level: Level
  readonly title: string
  readonly text: string
  readonly checks: readonly { readonly level: Level; readonly text: string }[]
  readonly update: { readonly mayStart: boolean; readonly title: string; readonly reason: string }
}

/** Shares of the requests for keys of the last minute, 0 to 1. */
export interface Forwarding {
  readonly share: number
  readonly crossZoneShare: number
  /** How to forward less. `null` if the share is small. */
  readonly hint: string | null
}

export interface Overview {
  readonly seenBy: string
  /** The port for Redis clients. */
  readonly respPort: number
  /** Cluster time. */
  readonly nowMs: number
  readonly verdict: Verdict
  readonly members: readonly ShownMember[]
  readonly slots: readonly SlotGroup[]
  /** The first and the last slot of the first ranges without a replica. */
  readonly uncopied: readonly (readonly [from: number, to: number])[]
  readonly copies: readonly ShownCopy[]
  /** `null` without requests. */
  readonly forwarding: Forwarding | null
  /** `null` while too little is known. */
  readonly advice: MemoryAdvice | null
  readonly events: readonly ShownEvent[]
  /** The errors that Top lists, without routine ones. */
  readonly refused: number
  readonly stepMs: number
  /** The names of the figures in `samples`, after the step. */
  readonly figures: readonly string[]
  readonly samples: Readonly<Record<string, readonly Sample[]>>
}
