/**
 * The report of `TOP`, `GET /top`, `jackdaw top` and the console. Lists begin with their largest
 * row. Rates are per second, over the last 15 to 30 s.
 */

import type { MissReason } from '../../model/removal-reason.ts'
import type { MemoryAdvice } from '../memory-advice.ts'

/** A key or a key prefix in a report. The empty prefix stands for all keys without a prefix. */
export interface Named {
  /**
   * The key or prefix as UTF-8. A name of 256 bytes or more is truncated to 256 bytes, followed by
   * `…`.
   */
  readonly name: string
  readonly database: number
}

export interface Prefix extends Named {
  /** True for a prefix of two segments, which is listed below the row of its first segment. */
  readonly isNested: boolean
}

export interface Rates {
  readonly hits: number
  readonly misses: number
  readonly writes: number
  /** The sum of hits, misses and writes. */
  readonly total: number
}

export interface HotKey extends Named, Rates {
  /** The name of the member that served most of the operations on this key. */
  readonly member: string
}

export interface MissedKey extends Named {
  readonly misses: number
  /** The most frequent reason for the misses of this key. */
  readonly reason: MissReason
}

export interface LargeKey extends Named {
  readonly member: string
  /** The size of the value. */
  readonly bytes: number
  readonly expires: boolean
}

export interface PrefixMemory extends Prefix {
  readonly keys: number
  readonly keysWithoutTtl: number
  /** The memory of keys and values, with an estimate for the indexes. Replicas are not counted. */
  readonly bytes: number
}

/** A group of client connections with the same protocol, host and client name. */
export interface ClientGroup {
  readonly protocol: string
  readonly host: string
  /**
   * The client name: the one set with `CLIENT SETNAME`, or the name of the client library, or the
   * `User-Agent`. May be empty.
   */
  readonly name: string
  readonly connections: number
  /**
   * The unit depends on where the object is used. In the `TOP` report, this is requests per second.
   * In the raw statistics of a single connection, it is the number of requests since these
   * statistics were last collected.
   */
  readonly requests: number
  /** The memory of waiting requests, and of responses that the client has not read. */
  readonly bufferedBytes: number
}

/** An entry of the slow log, without the arguments, which can contain values. */
export interface SlowCommand {
  /** The member that received the request. */
  readonly member: string
  /** When the request ended, in ms since 1970. */
  readonly atMs: number
  readonly command: string
  /** The first key of the request. Empty if it has none. */
  readonly key: string
  readonly client: string
  readonly durationMs: number
  /** This field and the next three break `durationMs` down into the phases of the request. */
  readonly queueMs: number
  readonly forwardMs: number
  readonly executeMs: number
  readonly replicateMs: number
  /** The reason of the longest wait, or an empty string. */
  readonly waitedFor: string
}

export type RefusedClient = Pick<ClientGroup, 'host' | 'name'>

/** Errors with the same protocol, command, code and reason. */
export interface RefusedCommand {
  readonly protocol: string
  /**
   * The command, such as `xadd`, `config|set` or `PUT /v1/{key}`. Empty if the request named none.
   */
  readonly command: string
  /** True if a script has called the command. */
  readonly inScript: boolean
  /** The first word of a RESP error, or the code of the other protocols. */
  readonly code: string
  /** The text of the latest error, without values. */
  readonly reason: string
  /**
   * True for errors that clients expect and handle, such as a redirect, or the error for a command
   * that a client library only tries in order to detect a feature.
   */
  readonly isRoutine: boolean
  /** The number of errors between `firstMs` and `lastMs`, which are in ms since 1970. */
  readonly count: number
  readonly firstMs: number
  readonly lastMs: number
  /**
   * The last five clients that got the error. If the error occurred in a script that was forwarded
   * to another member, that script's client is not listed.
   */
  readonly clients: readonly RefusedClient[]
}

export interface TopReport {
  /** Live members that did not respond. Their figures are not included. */
  readonly missing: readonly string[]
  /** The rate of all reads and writes of keys. */
  readonly operations: number
  /** The share of `operations` that was sampled, from 0 to 1. */
  readonly sampled: number
  readonly hotKeys: readonly HotKey[]
  readonly hotPrefixes: readonly (Prefix & Rates)[]
  readonly missedKeys: readonly MissedKey[]
  /**
   * The share of all keys that was examined to estimate `bytes`, `memory` and `largestKeys`, from 0
   * to 1.
   */
  readonly examined: number
  /**
   * The memory of all keys and values, with an estimate for the indexes. Replicas are not counted.
   */
  readonly bytes: number
  readonly memory: readonly PrefixMemory[]
  /**
   * Advice on whether more memory would lower the miss ratio. `null` until there is enough data.
   */
  readonly advice: MemoryAdvice | null
  readonly largestKeys: readonly LargeKey[]
  readonly clients: readonly ClientGroup[]
  /** The slowest commands of the last 15 minutes, at most one per member and second. */
  readonly slowest: readonly SlowCommand[]
  /** The errors that clients have received in the last hour. Routine errors come last. */
  readonly refused: readonly RefusedCommand[]
}

/** Collects the report of `TOP` from all members. Takes up to 2 s. */
export type AskTop = (done: (report: TopReport) => void) => void
