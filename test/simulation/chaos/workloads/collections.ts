/**
 * Collections: clients that change lists and hashes with `ack=replica`. Each run appends its number
 * to a list, or sets a field of its own in a hash, and some delete a field again. So each number
 * must be there exactly once, or not at all.
 */
import { AckMode, Op, Operation, type Outcome } from '../../../../src/cache/operation.ts'
import { HashCommand, ListCommand, putString, StringReader, stringBytes } from '../../../../src/collections/index.ts'
import { SeededRandom } from '../../../../src/lib/random.ts'
import type { CacheError } from '../../../../src/model/errors.ts'
import type { Cluster } from '../../../support/cluster.ts'
import type { Exemptions } from '../exemptions.ts'
import { mayRefuse, type Plan } from '../plan.ts'
import type { Span } from '../timeline.ts'
import type { Trace } from '../trace.ts'
import type { Verdict } from '../verdict.ts'
import { ClientLoop, TIMEOUT_MS } from './client-loop.ts'

const LISTS = ['list-0', 'list-1']
const HASHES = ['hash-0', 'hash-1']
/** So large that replicas soon get changes instead of whole values. */
const VALUE = Buffer.alloc(60, 'v')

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
  readonly strings: readonly (string | null)[]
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
  /** The index is the number of the run. */
  readonly #runs: Run[] = []

  constructor(cluster: Cluster, plan: Plan, parts: CollectionsParts) {
    this.#cluster = cluster
    this.#plan = plan
    this.#parts = parts
    this.#random = new SeededRandom(plan.seed ^ 0xc0_11ec)
    this.#loop = new ClientLoop(cluster, this.#random, () => this.#next())
  }

  start(): void {
    if (this.#plan.collections) this.#loop.start()
  }

  stop(): void {
    this.#loop.stop()
  }

  get idle(): boolean {
    return this.#loop.idle
  }

  /** At rest. */
  judge(): void {
    if (!this.#plan.collections) return
    for (const key of LISTS)
      this.#read(key, ListCommand.Range, [Buffer.from('0'), Buffer.from('-1')], (found, seen) => {
        for (const [number, run] of this.#runs.entries())
          if (run.key === key) this.#judgeRun(number, run, found.filter((one) => one === String(number)).length, seen)
      })
    for (const key of HASHES) {
      const numbers = [...this.#runs.keys()].filter((number) => this.#runs[number]?.key === key)
      const fields = numbers.map((number) => Buffer.from(String(number)))
      this.#read(key, HashCommand.Get, fields, (found, seen) => {
        for (const [i, number] of numbers.entries())
          this.#judgeRun(number, this.#runs[number] as Run, found[i] === null ? 0 : 1, seen)
      })
    }
    this.#cluster.runUntil(() => this.idle, 2 * TIMEOUT_MS, 'the collections to be read')
  }

  #read(
    key: string,
    code: number,
    strings: readonly Buffer[],
    judge: (found: readonly (string | null)[], seen: Span) => void,
  ): void {
    this.#ask(Op.ReadCollection, key, code, strings, (answer, span) => {
      if (answer === null || answer.error !== null)
        this.#parts.verdict.broken('members converge', `${key} cannot be read at rest: ${answer?.error?.message}`)
      else judge(answer.strings, span)
    })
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
      this.#write(run.key, HashCommand.Delete, [Buffer.from(String(own))], (fate, span) => {
        if (fate === 'acknowledged') run.span = span
        run.deleted = fate === 'refused' ? null : fate
      })
      return
    }
    const keys = [...LISTS, ...HASHES]
    const run: Run = {
      key: keys[Math.floor(this.#random.next() * keys.length)] as string,
      fate: 'unknown',
      deleted: null,
      span: { fromMs: 0, toMs: 0 },
    }
    const number = Buffer.from(String(this.#runs.push(run) - 1))
    const isList = LISTS.includes(run.key)
    this.#write(
      run.key,
      isList ? ListCommand.PushRight : HashCommand.Set,
      isList ? [number] : [number, VALUE],
      (fate, span) => {
        Object.assign(run, { fate, span })
      },
    )
  }

  #write(key: string, code: number, strings: readonly Buffer[], done: (fate: Fate, span: Span) => void): void {
    this.#ask(Op.WriteCollection, key, code, strings, (answer, span) => {
      const error = answer?.error
      const fate = error === null ? 'acknowledged' : error?.row.touched === 'no' ? 'refused' : 'unknown'
      done(fate, span)
      if (error?.code === 'NOT_CONFIRMED' && this.#parts.exemptions.ofConfirmation(key, span)) return
      const isAlone = error?.code === 'NO_REPLICAS' && this.#loop.isAlone
      if (this.#plan.strict.flawless && fate !== 'acknowledged' && !isAlone && !mayRefuse(this.#plan, error?.code))
        this.#parts.verdict.broken(
          'planned changes lose nothing',
          `${strings[0]} in ${key}: ${error?.message ?? 'no response'}`,
        )
    })
  }

  /** `done` gets `null` if no response arrived in time. */
  #ask(
    operationCode: Op,
    key: string,
    code: number,
    strings: readonly Buffer[],
    done: (answer: Answer | null, span: Span) => void,
  ): void {
    const command = Buffer.alloc(1 + strings.reduce((sum, { length }) => sum + stringBytes(length), 0), code)
    let at = 1
    for (const string of strings) at = putString(command, at, string, 0, string.length)
    this.#loop.ask<Answer>(
      (instance, respond) => {
        const operation = new Operation().reset(operationCode).setKey(Buffer.from(key)).setValue(command)
        if (operationCode === Op.WriteCollection) operation.ack = AckMode.Replica
        instance.node.cache.execute(operation, (error, outcome) =>
          respond({ error, strings: outcome === null ? [] : stringsOf(outcome) }),
        )
      },
      (instance, answer, span) => {
        this.#parts.trace.effect(
          `${instance?.name} answers ${strings[0]} in ${key} with ${answer?.error?.code ?? answer?.strings.length}`,
        )
        // Nothing was sent if no member is ready.
        if (instance !== null) done(answer, span)
      },
    )
  }
}

function stringsOf({ entry }: Outcome): (string | null)[] {
  const reader = entry === null ? new StringReader() : new StringReader(entry.value, entry.valueStart, entry.valueEnd)
  const strings: (string | null)[] = []
  while (reader.hasMore) {
    const { buffer, isNull, start, end } = reader.next()
    strings.push(isNull ? null : buffer.toString('latin1', start, end))
  }
  return strings
}
