/**
 * Collections: clients that change lists and hashes with `ack=replica`. Each run appends its number
 * to a list, or sets a field of its own in a hash, and some delete a field again. So each number
 * must be there exactly once, or not at all.
 *
 * Strings are used in the same way: a run appends its number to a log, or increments a byte of its
 * own among counters.
 */

import { AckMode, Op, type Operation } from '../../../../src/cache/operation.ts'
import { HashCommand, ListCommand, StringReader, writeString } from '../../../../src/collections/index.ts'
import { ByteWriter, NO_BYTES } from '../../../../src/lib/bytes.ts'
import { SeededRandom } from '../../../../src/lib/random.ts'
import { encodeFieldAccesses, FieldAction, Overflow } from '../../../../src/model/bit-field.ts'
import { MIN_DELTA_BYTES } from '../../../../src/model/delta.ts'
import type { CacheError } from '../../../../src/model/errors.ts'
import { OPEN_END, rangeQuery, StringQuery } from '../../../../src/model/string-query.ts'
import type { Cluster } from '../../../support/cluster.ts'
import { operationOf } from '../../../support/operations.ts'
import type { Exemptions } from '../exemptions.ts'
import { mayRefuse, type Plan } from '../plan.ts'
import type { Span } from '../timeline.ts'
import type { Trace } from '../trace.ts'
import type { Verdict } from '../verdict.ts'
import { ClientLoop, TIMEOUT_MS } from './client-loop.ts'

const LISTS = ['list-0', 'list-1']
const HASHES = ['hash-0', 'hash-1']
const LOG = 'log'
const COUNTERS = 'counters'
/** So large that replicas soon get changes instead of whole values. */
const VALUE = 'v'.repeat(60)

type Fate = 'acknowledged' | 'refused' | 'unknown'

interface Run {
  readonly key: string
  fate: Fate
  /** Of the deletion of the field. */
  deleted: Fate | null
  /** Of the last acknowledged request. */
  span: Span
}

interface Answer {
  readonly error: CacheError | null
  readonly value: Buffer
}

interface CollectionsParts {
  readonly exemptions: Exemptions
  readonly trace: Trace
  readonly verdict: Verdict
}

export class Collections {
  readonly #plan: Plan
  readonly #cluster: Cluster
  readonly #parts: CollectionsParts
  readonly #random: SeededRandom
  readonly #loop: ClientLoop
  readonly #keys: readonly string[]
  /** The index is the number of the run. */
  readonly #runs: Run[] = []

  constructor(cluster: Cluster, plan: Plan, parts: CollectionsParts) {
    this.#cluster = cluster
    this.#plan = plan
    this.#parts = parts
    this.#keys = [...(plan.collections ? [...LISTS, ...HASHES] : []), ...(plan.patches ? [LOG, COUNTERS] : [])]
    this.#random = new SeededRandom(plan.seed ^ 0xc0_11ec)
    this.#loop = new ClientLoop(cluster, this.#random, () => this.#next())
  }

  start(): void {
    if (this.#keys.length > 0) this.#loop.start()
  }

  stop(): void {
    this.#loop.stop()
  }

  get idle(): boolean {
    return this.#loop.idle
  }

  /** At rest. */
  judge(): void {
    if (this.#keys.length === 0) return
    for (const key of this.#keys) {
      const numbers = [...this.#runs.keys()].filter((number) => this.#runs[number]?.key === key)
      this.#ask(readOf(key, numbers), 'all', (answer, seen) => {
        if (answer === null || answer.error !== null) {
          this.#parts.verdict.broken('members converge', `${key} cannot be read at rest: ${answer?.error?.message}`)
          return
        }
        const counts = countsOf(key, numbers, answer.value)
        for (const [i, number] of numbers.entries())
          this.#judgeRun(number, this.#runs[number] as Run, counts[i] as number, seen)
      })
    }
    this.#cluster.runUntil(() => this.idle, 2 * TIMEOUT_MS, 'the collections to be read')
  }

  #judgeRun(number: number, { key, fate, deleted, span }: Run, count: number, seen: Span): void {
    const isLost = count === 0 && fate === 'acknowledged' && deleted === null
    const isBack = count > 0 && deleted === 'acknowledged'
    const { exemptions } = this.#parts
    const isUndone =
      (isLost && !exemptions.ofLoss(key, span, seen)) || (isBack && !exemptions.ofUndoing(key, span, seen))
    if (count > 1 || (count > 0 && fate === 'refused') || isUndone)
      this.#parts.verdict.broken(
        'collections keep changes',
        `${fate} run ${number} (deletion ${deleted}) is ${count} times in ${key}`,
      )
  }

  #next(): void {
    const own = this.#runs.findIndex(
      ({ key, fate, deleted }) => HASHES.includes(key) && fate === 'acknowledged' && deleted === null,
    )
    if (own >= 0 && this.#random.next() < 0.2) {
      const run = this.#runs[own] as Run
      run.deleted = 'unknown'
      this.#write(commandOf(Op.WriteCollection, run.key, HashCommand.Delete, [own]), own, (fate, span) => {
        if (fate === 'acknowledged') run.span = span
        run.deleted = fate === 'refused' ? null : fate
      })
      return
    }
    const keys = this.#keys
    const run: Run = {
      key: keys[Math.floor(this.#random.next() * keys.length)] as string,
      fate: 'unknown',
      deleted: null,
      span: { fromMs: 0, toMs: 0 },
    }
    const number = this.#runs.push(run) - 1
    this.#write(writeOf(run.key, number), number, (fate, span) => {
      Object.assign(run, { fate, span })
    })
  }

  #write(operation: Operation, number: number, done: (fate: Fate, span: Span) => void): void {
    const key = operation.keyBytes().toString()
    operation.ack = AckMode.Replica
    this.#ask(operation, number, (answer, span) => {
      const error = answer?.error
      const fate = error === null ? 'acknowledged' : error?.row.touched === 'no' ? 'refused' : 'unknown'
      done(fate, span)
      if (error?.code === 'NOT_CONFIRMED' && this.#parts.exemptions.ofConfirmation(key, span)) return
      const isAlone = error?.code === 'NO_REPLICAS' && this.#loop.isAlone
      if (this.#plan.strict.flawless && fate !== 'acknowledged' && !isAlone && !mayRefuse(this.#plan, error?.code))
        this.#parts.verdict.broken(
          'planned changes lose nothing',
          `${number} in ${key}: ${error?.message ?? 'no response'}`,
        )
    })
  }

  /** `done` gets `null` if no response arrived in time. */
  #ask(operation: Operation, what: number | 'all', done: (answer: Answer | null, span: Span) => void): void {
    this.#loop.ask<Answer>(
      (instance, respond) =>
        instance.node.cache.execute(operation.copy(), (error, outcome) =>
          respond({ error, value: Buffer.from(outcome?.entry?.valueBytes() ?? NO_BYTES) }),
        ),
      (instance, answer, span) => {
        this.#parts.trace.effect(
          `${instance?.name} answers ${what} in ${operation.keyBytes()} with ${answer?.error?.code ?? answer?.value.length}`,
        )
        // Nothing was sent if no member is ready.
        if (instance !== null) done(answer, span)
      },
    )
  }
}

function commandOf(op: Op, key: string, code: number, args: readonly (string | number)[]): Operation {
  const command = new ByteWriter().u8(code)
  for (const arg of args) writeString(command, Buffer.from(String(arg)))
  return operationOf(op, key, command.view())
}

function writeOf(key: string, number: number): Operation {
  if (LISTS.includes(key)) return commandOf(Op.WriteCollection, key, ListCommand.PushRight, [number])
  if (HASHES.includes(key)) return commandOf(Op.WriteCollection, key, HashCommand.Set, [number, VALUE])
  if (key === LOG) return operationOf(Op.Append, key, `${number},${VALUE},`)
  const field = { signed: false, width: 8, offset: 8 * (MIN_DELTA_BYTES + number), overflow: Overflow.Wrap }
  return operationOf(Op.BitField, key, encodeFieldAccesses([{ ...field, action: FieldAction.Add, value: 1n }]))
}

function readOf(key: string, numbers: readonly number[]): Operation {
  if (LISTS.includes(key)) return commandOf(Op.ReadCollection, key, ListCommand.Range, [0, -1])
  if (HASHES.includes(key)) return commandOf(Op.ReadCollection, key, HashCommand.Get, numbers)
  return operationOf(Op.ReadString, key, rangeQuery(StringQuery.Bytes, 0, OPEN_END, 8))
}

/** How often each of the numbers is in the result of `readOf`. */
function countsOf(key: string, numbers: readonly number[], result: Buffer): number[] {
  if (key === COUNTERS) return numbers.map((number) => result[MIN_DELTA_BYTES + number] ?? 0)
  const found = key === LOG ? result.toString().split(',') : stringsOf(result)
  if (HASHES.includes(key)) return numbers.map((_, i) => (found[i] === null ? 0 : 1))
  return numbers.map((number) => found.filter((one) => one === String(number)).length)
}

function stringsOf(result: Buffer): (string | null)[] {
  const reader = new StringReader(result)
  const strings: (string | null)[] = []
  while (reader.hasMore) {
    const { buffer, isNull, start, end } = reader.next()
    strings.push(isNull ? null : buffer.toString('latin1', start, end))
  }
  return strings
}
