/**
 * The report of `TOP`, `GET /top`, `jackdaw top` and the console. Lists begin with their largest
 * row. Rates are per second, over the last 15 to 30 s.
 */

import type { MissReason } from '../../model/removal-reason.ts'
import type { MemoryAdvice } from '../memory-advice.ts'

/** A key or a prefix. The empty prefix stands for the keys that have none. */
export interface Named {
  /** As UTF-8. A name of 256 bytes or more is cut there and ends with `…`. */
  readonly name: string
  readonly database: number
}

export interface Prefix extends Named {
  /** The row is a part of the last row above it that is not nested. */
  readonly isNested: boolean
}

export interface Rates {
  readonly hits: number
  readonly misses: number
  readonly writes: number
  /** The sum of the three. */
  readonly total: number
}

export interface HotKey extends Named, Rates {
  /** The member that served most of the operations. */
  readonly member: string
}

export interface MissedKey extends Named {
  readonly misses: number
  /** The reason of most of these misses. */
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
  /** Keys, values and an estimate for the indexes, without replicas. */
  readonly bytes: number
}

/** The connections with the same protocol, host and name. */
export interface ClientGroup {
  readonly protocol: string
  readonly host: string
  /** The name of `CLIENT SETNAME`, or the library, or the `User-Agent`. May be empty. */
  readonly name: string
  readonly connections: number
  /** A rate in a report, and a count in the figures of a single connection. */
  readonly requests: number
  /** Requests that wait, and responses that the client has not read. */
  readonly bufferedBytes: number
}

/** An entry of the slow log, without the arguments, which can contain values. */
export interface SlowCommand {
  /** The member that received the request. */
  readonly member: string
  /** In ms since 1970. */
  readonly atMs: number
  readonly command: string
  /** The first key. Empty if there is none. */
  readonly key: string
  readonly client: string
  readonly durationMs: number
  /** This and the next fields divide the duration into the `Phases` of the request. */
  readonly queueMs: number
  readonly forwardMs: number
  readonly executeMs: number
  readonly replicateMs: number
}

export type RefusedClient = Pick<ClientGroup, 'host' | 'name'>

/** Errors with the same protocol, command, code and reason. */
export interface RefusedCommand {
  readonly protocol: string
  /** `xadd`, `config|set` or `PUT /v1/{key}`. Empty if the request named no command. */
  readonly command: string
  /** A script has called the command. */
  readonly inScript: boolean
  /** The first word of a RESP error, or the code of the other protocols. */
  readonly code: string
  /** The text of the latest error, without values. */
  readonly reason: string
  /** Clients expect this error, as they do a redirect or the answer to a probe. */
  readonly isRoutine: boolean
  /** Errors from `firstMs` to `lastMs`, which are in ms since 1970. */
  readonly count: number
  readonly firstMs: number
  readonly lastMs: number
  /** The latest five. A script that runs on another member than its client's adds none. */
  readonly clients: readonly RefusedClient[]
}

export interface TopReport {
  /** Live members that did not respond. Their figures are not included. */
  readonly missing: readonly string[]
  /** The rate of all reads and writes of keys. */
  readonly operations: number
  /** The share of these operations that was sampled, 0 to 1. */
  readonly sampled: number
  readonly hotKeys: readonly HotKey[]
  readonly hotPrefixes: readonly (Prefix & Rates)[]
  readonly missedKeys: readonly MissedKey[]
  /** The share of the keys that was examined for `bytes`, `memory` and `largestKeys`, 0 to 1. */
  readonly examined: number
  /** The memory of all keys, counted as in `PrefixMemory`. */
  readonly bytes: number
  readonly memory: readonly PrefixMemory[]
  /** What more memory would bring. `null` while too little is known. */
  readonly advice: MemoryAdvice | null
  readonly largestKeys: readonly LargeKey[]
  readonly clients: readonly ClientGroup[]
  /** The slowest commands of the last 15 minutes that are still in the slow logs. */
  readonly slowest: readonly SlowCommand[]
  /** Each row has an error of the last hour. Routine errors come last. */
  readonly refused: readonly RefusedCommand[]
}

/** Asks all members. Takes up to 2 s. */
export type AskTop = (done: (report: TopReport) => void) => void
