/**
 * The data types of the key listings and key explanations that clients receive. The console uses
 * them too.
 */
import type { RemovalReason } from '../model/removal-reason.ts'

/** The types of Redis, and `json` for strings that were written as JSON. */
export type ShownType = 'string' | 'json' | 'list' | 'set' | 'hash' | 'zset' | 'stream'

export interface ListedKey {
  readonly key: string
  readonly type: ShownType
  /** `null` if the key does not expire. */
  readonly expiresInMs: number | null
}

/** One page of the keys that match a prefix and a suffix. */
export interface KeyList {
  readonly keys: readonly ListedKey[]
  /** The total number of matching keys, counting this page and all later pages. */
  readonly count: number
  /** Whether all matching keys were counted. If false, `count` is a lower bound. */
  readonly isComplete: boolean
  /** The cursor of the next page. `null` if all keys are shown. */
  readonly cursor: string | null
  /** Whether the user may change any of these keys. */
  readonly mayWrite: boolean
  /** Whether the user may write some key, which need not match the search. */
  readonly mayCreate: boolean
  /**
   * The number of keys in each database. Set only on the first page, if the user may read all keys.
   */
  readonly databases: readonly number[]
}

/** Why a key does not exist. */
export interface Absence {
  /**
   * Why the key was removed. `null` if no member has a record of its removal. In that case, the
   * field `ms` says how far back the members' records of removals go.
   */
  readonly reason: RemovalReason | null
  /** When the key was removed, in ms since 1970, accurate to a second. */
  readonly ms: number
  /** The reason as a sentence, with advice. */
  readonly text: string
}

export interface KeyExplanation {
  readonly slot: number
  /** The name of the slot's primary. `null` while the slot has none. */
  readonly primary: string | null
  readonly replicas: readonly { readonly name: string; readonly inSync: boolean }[]
  /** Facts about the stored value. `null` if the key does not exist. */
  readonly value: {
    readonly type: ShownType
    readonly bytes: number
    /** The memory of the whole entry: value, key and its share of the indexes. */
    readonly memoryBytes: number
    /** `null` if the key does not expire. */
    readonly expiresInMs: number | null
    /** When the value was written, in ms since 1970. */
    readonly writtenMs: number
    /** The member that wrote the value. */
    readonly writer: string
    /** The version of the value, in the format of the HTTP `ETag`. */
    readonly version: string
    readonly tags: readonly string[]
    /** Time since the last access. */
    readonly idleMs: number
  } | null
  /** Why the key does not exist. `null` if it exists. */
  readonly absence: Absence | null
}
