/**
 * Transfers: clients that move amounts between accounts in different slots, and read all accounts
 * at once. The sum of all accounts is always 0. Without lost responses, each account has exactly
 * what was acknowledged.
 */
import { AckMode, Op } from '../../../../src/cache/operation.ts'
import { SeededRandom } from '../../../../src/lib/random.ts'
import type { Cluster } from '../../../support/cluster.ts'
import { getOf, operationOf } from '../../../support/operations.ts'
import type { Exemptions } from '../exemptions.ts'
import { mayRefuse, type Plan } from '../plan.ts'
import type { Span } from '../timeline.ts'
import type { Trace } from '../trace.ts'
import type { Verdict } from '../verdict.ts'
import { ClientLoop, TIMEOUT_MS } from './client-loop.ts'

const ACCOUNTS = 5
/** Errors that say that nothing was written. */
const UNWRITTEN: ReadonlySet<string> = new Set(['NO_REPLICAS', 'TRY_AGAIN', 'BUSY', 'OUT_OF_MEMORY', 'PARTITIONED'])

interface Account {
  readonly key: string
  acknowledged: number
  /** The sum of amounts that may have been written. */
  possiblyApplied: number
  /** The acknowledged transfers. */
  readonly changes: { readonly amount: number; readonly span: Span }[]
}

interface TransfersParts {
  readonly exemptions: Exemptions
  readonly trace: Trace
  readonly verdict: Verdict
}

export class Transfers {
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #parts: TransfersParts
  readonly #random: SeededRandom
  readonly #accounts: Account[] = Array.from({ length: ACCOUNTS }, (_, i) => ({
    key: `account-${i}`,
    acknowledged: 0,
    possiblyApplied: 0,
    changes: [],
  }))
  readonly #loop: ClientLoop

  constructor(cluster: Cluster, plan: Plan, parts: TransfersParts) {
    this.#cluster = cluster
    this.#plan = plan
    this.#parts = parts
    this.#random = new SeededRandom(plan.seed ^ 0x7a4f)
    this.#loop = new ClientLoop(cluster, this.#random, () => this.#next())
  }

  start(): void {
    if (this.#plan.transfers) this.#loop.start()
  }

  stop(): void {
    this.#loop.stop()
  }

  get idle(): boolean {
    return this.#loop.idle
  }

  /** Checks the accounts after the run. */
  judge(): void {
    if (!this.#plan.transfers) return
    this.#read((values, seen) => {
      for (const [i, { key, acknowledged, possiblyApplied, changes }] of this.#accounts.entries()) {
        const value = values[i] as number
        const wrongBy = Math.abs(value - acknowledged) - possiblyApplied
        if (wrongBy <= 0) continue
        const lost = changes.filter(({ span }) => this.#parts.exemptions.ofLoss(key, span, seen))
        if (wrongBy > lost.reduce((sum, { amount }) => sum + amount, 0))
          this.#parts.verdict.broken(
            'transactions are atomic',
            `${key} has ${value}; acknowledged ${acknowledged}, possibly applied ${possiblyApplied}`,
          )
      }
    })
    this.#cluster.runUntil(() => this.idle, 2 * TIMEOUT_MS, 'the accounts to be read')
  }

  #next(): void {
    if (this.#random.next() < 0.3) this.#read((values, seen) => this.#checkSum(values, seen))
    else this.#transfer()
  }

  #checkSum(values: readonly number[], { toMs }: Span): void {
    const sum = values.reduce((total, value) => total + value, 0)
    const isEvicted = ({ key }: Account): boolean => this.#parts.exemptions.ofEviction(key, { fromMs: 0, toMs })
    if (this.#plan.strict.flawless && sum !== 0 && !this.#accounts.some(isEvicted))
      this.#parts.verdict.broken('transactions are atomic', `a read of all accounts adds up to ${sum}`)
  }

  #transfer(): void {
    const from = this.#accounts[Math.floor(this.#random.next() * ACCOUNTS)] as Account
    const to = this.#accounts[Math.floor(this.#random.next() * ACCOUNTS)] as Account
    if (from === to) {
      this.#loop.later()
      return
    }
    const amount = 1 + Math.floor(this.#random.next() * 9)
    for (const account of [from, to]) account.possiblyApplied += amount
    const list = [
      operationOf(Op.Increment, from.key, `${-amount}`, { ack: AckMode.Replica }),
      operationOf(Op.Increment, to.key, `${amount}`, { ack: AckMode.Replica }),
    ]
    this.#ask(`transfer of ${amount} from ${from.key} to ${to.key}`, list, (error, span) => {
      if (error !== null && !UNWRITTEN.has(error)) return
      for (const account of [from, to]) account.possiblyApplied -= amount
      if (error !== null) return
      for (const account of [from, to]) account.changes.push({ amount, span })
      from.acknowledged -= amount
      to.acknowledged += amount
    })
  }

  #read(done: (values: readonly number[], span: Span) => void): void {
    const values: number[] = []
    const list = this.#accounts.map(({ key }) => getOf(key))
    this.#ask('read of all accounts', list, (error, span) => (error === null ? done(values, span) : undefined), values)
  }

  #ask(
    what: string,
    list: readonly ReturnType<typeof getOf>[],
    done: (error: string | null, span: Span) => void,
    values: number[] = [],
  ): void {
    this.#loop.ask<{ readonly error: string | null }>(
      ({ node }, respond) =>
        node.cache.transact(
          list,
          (index, outcome) => {
            values[index] = Number(outcome.entry?.valueBytes().toString() ?? 0)
          },
          (error) => respond({ error: error?.code ?? null }),
        ),
      (instance, response, span) => {
        if (instance === null) {
          done('TRY_AGAIN', span)
          return
        }
        const error = response === null ? 'silence' : response.error
        this.#parts.trace.effect(`${instance.name} answers ${what} with ${error ?? 'ok'}`)
        const isAlone = error === 'NO_REPLICAS' && this.#loop.isAlone
        if (error !== null && this.#plan.strict.flawless && !isAlone && !mayRefuse(this.#plan, error))
          this.#parts.verdict.broken('planned changes lose nothing', `${what} at ${instance.name}: ${error}`)
        done(error, span)
      },
    )
  }
}
