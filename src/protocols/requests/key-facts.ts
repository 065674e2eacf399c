/** What clients are told about keys, besides their values. The console uses the same types. */
import type { RemovalReason } from '../../model/removal-reason.ts'

/** The types of Redis, and `json` for strings that were written as JSON. */
export type ShownType = 'string' | 'json' | 'list' | 'set' | 'hash' | 'zset' | 'stream'

export interface ListedKey {
  readonly key: string
  readonly type: ShownType
  /** `null` if the key does not expire. */
  readonly expiresInMs: number | null
}

/** A part of the keys with a prefix and a suffix. */
export interface KeyList {
  readonly keys: readonly ListedKey[]
  /** Keys from the start of the list on, including those that are not shown. */
  readonly count: number
  /** Whether `count` is complete. */
  readonly isComplete: boolean
  /** Start of the next list. `null` if all keys are shown. */
  readonly cursor: string | null
  /** Whether the user may change any of these keys. */
  readonly mayWrite: boolean
  /** Keys in each database. Empty after a cursor, and unless the user may read all keys. */
  readonly databases: readonly number[]
}

/** Why a key does not exist. */
export interface Absence {
  /** `null`: no member has removed the key after `ms`. */
  readonly reason: RemovalReason | null
  /** In ms since 1970, to the second. */
  readonly ms: number
  /** The reason as a sentence, with advice. */
  readonly text: string
}

export interface KeyExplanation {
  readonly slot: number
  /** `null` while the slot has no primary. */
  readonly primary: string | null
  readonly replicas: readonly { readonly name: string; readonly inSync: boolean }[]
  /** `null` if the key does not exist. */
  readonly value: {
    readonly type: ShownType
    readonly bytes: number
    /** With the key and its part of the indexes. */
    readonly memoryBytes: number
    /** `null` if the key does not expire. */
    readonly expiresInMs: number | null
    /** When the value was written, in ms since 1970. */
    readonly writtenMs: number
    /** The member that wrote it. */
    readonly writer: string
    /** As in the `ETag` of HTTP. */
    readonly version: string
    readonly tags: readonly string[]
    /** Time since the last access. */
    readonly idleMs: number
  } | null
  /** `null` if the key exists. */
  readonly absence: Absence | null
}
