/**
 * Operations for tests, each created by one call, and their results as plain objects. Keys and
 * values are UTF-8 text in operations, and strings with one character for each byte in results.
 */
import type { Cache, SetRequest } from '../../src/cache/cache.ts'
import {
  IS_OPERATION,
  type OnOutcome,
  Op,
  Operation,
  OperationBatch,
  type Outcome,
  type Usage,
} from '../../src/cache/operation.ts'
import type { ValueKind } from '../../src/model/entry.ts'
import type { CacheError, ErrorCode } from '../../src/model/errors.ts'
import type { Version } from '../../src/model/version.ts'

export type Change = Partial<
  Pick<
    Operation,
    | 'flags'
    | 'ifFull'
    | 'condition'
    | 'expiry'
    | 'expiryMs'
    | 'ack'
    | 'batch'
    | 'requester'
    | 'maxStaleMs'
    | 'kind'
    | 'offset'
    | 'skipCount'
    | 'comparedBytes'
    | 'refreshMs'
    | 'event'
    | 'ms'
    | 'counter'
    | 'writer'
    | 'timing'
  >
>

export function operationOf(
  code: Op,
  key: string | Buffer,
  value: string | Buffer = '',
  change: Change = {},
): Operation {
  return Object.assign(new Operation().reset(code).setKey(Buffer.from(key)).setValue(Buffer.from(value)), change)
}

export function setOf(key: string | Buffer, value: string | Buffer, change: Change = {}): Operation {
  return operationOf(Op.Set, key, value, change)
}

export function getOf(key: string | Buffer, change: Change = {}): Operation {
  return operationOf(Op.Get, key, '', change)
}

export function deleteOf(key: string | Buffer, change: Change = {}): Operation {
  return operationOf(Op.Delete, key, '', change)
}

/** A copy of a returned entry. */
export interface ToldEntry {
  readonly key: string
  readonly value: string
  readonly kind: ValueKind
  readonly expiresAtMs: number
  readonly version: string
}

/** A copy of an outcome. */
export interface Told {
  readonly error: ErrorCode | null
  readonly existed: boolean
  readonly written: boolean
  readonly entry: ToldEntry | null
  readonly length: number
  readonly count: number
  readonly requirementMet: boolean
  readonly usage: Usage | null
  readonly token: Version | null
  /** The version of the key. `0-0/` if unknown. */
  readonly version: string
  readonly ms: number
  readonly counter: number
  readonly writer: string
}

function tell(outcome: Outcome): Told {
  const { error, existed, written, entry, length, count, requirementMet, usage, token, ms, counter, writer } = outcome
  const told =
    entry === null
      ? null
      : {
          key: entry.keyBytes().toString('latin1'),
          value: entry.valueBytes().toString('latin1'),
          kind: entry.kind,
          expiresAtMs: entry.expiresAtMs,
          version: textOf(entry),
        }
  return {
    error,
    existed,
    written,
    entry: told,
    length,
    count,
    requirementMet,
    usage,
    token,
    version: textOf(outcome),
    ms,
    counter,
    writer,
  }
}

/** The calls of a cache, and their results so far. */
export class Asked {
  times = 0
  error: CacheError | null = null
  told: Told | null = null

  /** `pending`, an error's code, or `done`. */
  get state(): string {
    if (this.times === 0) return 'pending'
    return this.error?.code ?? 'done'
  }

  readonly answer = (error: CacheError | null, outcome: Outcome | null): void => {
    this.times++
    this.error = error
    this.told = outcome === null ? null : tell(outcome)
  }
}

export function ask(cache: Pick<Cache, 'execute'>, operation: Operation): Asked {
  const asked = new Asked()
  cache.execute(operation, asked.answer)
  return asked
}

const batch = new OperationBatch()

/** Executes operations on the fast path of pipelines. Returns how many were executed. */
export function askBatch(cache: Cache, operations: readonly Operation[], maxStaleMs: number, each: OnOutcome): number {
  const keys = operations.map((operation) => operation.keyBytes())
  Object.assign(batch, { buffer: Buffer.concat(keys), count: keys.length, maxStaleMs })
  let at = 0
  for (const [i, operation] of operations.entries()) {
    batch.operations[i] = operation
    batch.valueStart[i] = IS_OPERATION
    batch.keyStart[i] = at
    at += operation.keyEnd - operation.keyStart
    batch.keyEnd[i] = at
  }
  return cache.executeBatch(batch, { bulk: () => {}, nil: () => {}, ok: () => {} }, each)
}

export interface AskedTransaction {
  times: number
  state: string
  /** By the index of the operation, in the order of the results. */
  readonly told: Map<number, Told>
}

export function askTransaction(cache: Pick<Cache, 'transact'>, operations: readonly Operation[]): AskedTransaction {
  const asked: AskedTransaction = { times: 0, state: 'pending', told: new Map() }
  cache.transact(
    operations,
    (index, outcome) => {
      if (asked.times > 0) throw new Error('an outcome after the end of its transaction')
      if (asked.told.has(index)) throw new Error(`operation ${index} was reported twice`)
      asked.told.set(index, tell(outcome))
    },
    (error) => {
      asked.times++
      asked.state = error?.code ?? 'done'
    },
  )
  return asked
}

function textOf({ ms, counter, writer }: Version): string {
  return `${ms}-${counter}/${writer}`
}

export function setRequestOf(key: string | Buffer, value: string = 'v', ttlMs: number | null = null): SetRequest {
  return { ...new Operation().setKey(Buffer.from(key)).setValue(Buffer.from(value)), ttlMs }
}
