/**
 * Transfers: clients that move amounts between accounts in different slots, and read all accounts
 * at once. The sum of all accounts is always 0. Without lost responses, each account has exactly
 * what was acknowledged. Half of the transfers are an `EXEC`. Other clients give two mirrors the
 * same value with `MSET`.
 */
import { AckMode, Op } from '../../../../src/cache/operation.ts'
import { DISCARDED_BECAUSE } from '../../../../src/commands/reply-error.ts'
import { SeededRandom } from '../../../../src/lib/random.ts'
import type { Cluster, Instance } from '../../../support/cluster.ts'
import { getOf, operationOf } from '../../../support/operations.ts'
import { commandsOf, memoryOf } from '../../../support/pipeline-scene.ts'
import { SimulatedConnection } from '../../../support/simulated-connection.ts'
import type { Exemptions } from '../exemptions.ts'
import { mayRefuse, type Plan } from '../plan.ts'
import type { Span } from '../timeline.ts'
import type { Trace } from '../trace.ts'
import type { Verdict } from '../verdict.ts'
import { ClientLoop, TIMEOUT_MS } from './client-loop.ts'

const ACCOUNTS = 5
/** Errors that say that nothing was written. */
const UNWRITTEN: ReadonlySet<string> = new Set(['NO_REPLICAS', 'TRY_AGAIN', 'BUSY', 'OUT_OF_MEMORY', 'PARTITIONED'])
const MIRRORS = ['mirror-0', 'mirror-1']
/** The same errors in RESP. */
const CODES: Readonly<Record<string, string>> = {
  NOREPLICAS: 'NO_REPLICAS',
  TRYAGAIN: 'TRY_AGAIN',
  OOM: 'OUT_OF_MEMORY',
  CLUSTERDOWN: 'PARTITIONED',
}

/** Executes a request at a member, and responds with the code of its error. */
type Send = (instance: Instance, respond: (error: string | null) => void) => void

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
  #mirrored = 0

  constructor(cluster: Cluster, plan: Plan, parts: TransfersParts) {
    this.#cluster = cluster
    this.#plan = plan
    this.#parts = parts
    this.#random = new SeededRandom(plan.seed ^ 0x7a4f)
    this.#loop = new ClientLoop(cluster, this.#random, () => this.#next())
  }

  started(instance: Instance): void {
    if (this.#plan.transfers) commandsOf(instance)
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
    const choice = this.#random.next()
    if (choice < 0.3) this.#read((values, seen) => this.#checkRead(values, seen))
    else if (choice < 0.4) this.#mirror()
    else this.#transfer()
  }

  #checkRead(values: readonly number[], { toMs }: Span): void {
    const { exemptions, verdict } = this.#parts
    if (!this.#plan.strict.flawless) return
    const isEvicted = (key: string): boolean => exemptions.ofEviction(key, { fromMs: 0, toMs })
    const sum = values.slice(0, ACCOUNTS).reduce((total, value) => total + value, 0)
    if (sum !== 0 && !this.#accounts.some(({ key }) => isEvicted(key)))
      verdict.broken('transactions are atomic', `a read of all accounts adds up to ${sum}`)
    const [one, other] = values.slice(ACCOUNTS)
    if (one !== other && !MIRRORS.some(isEvicted))
      verdict.broken('transactions are atomic', `the mirrors have ${one} and ${other}`)
  }

  #mirror(): void {
    const command = `MSET ${MIRRORS.map((key) => `${key} ${this.#mirrored + 1}`).join(' ')}`
    this.#mirrored++
    this.#ask(command, asCommands([command]), () => {})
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
    const commands = ['MULTI', `DECRBY ${from.key} ${amount}`, `INCRBY ${to.key} ${amount}`, 'EXEC']
    const send = this.#random.next() < 0.5 ? asCommands(commands) : asOperations(list)
    this.#ask(`transfer of ${amount} from ${from.key} to ${to.key}`, send, (error, span) => {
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
    const list = [...this.#accounts.map(({ key }) => key), ...MIRRORS].map((key) => getOf(key))
    this.#ask('read of all accounts', asOperations(list, values), (error, span) => {
      if (error === null) done(values, span)
    })
  }

  #ask(what: string, send: Send, done: (error: string | null, span: Span) => void): void {
    this.#loop.ask<{ readonly error: string | null }>(
      (instance, respond) => send(instance, (error) => respond({ error })),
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

/** `values` receives the numbers that the operations return. */
function asOperations(list: readonly ReturnType<typeof getOf>[], values: number[] = []): Send {
  return ({ node }, respond) =>
    node.cache.transact(
      list,
      (index, outcome) => {
        values[index] = Number(outcome.entry?.valueBytes().toString() ?? 0)
      },
      (error) => respond(error?.code ?? null),
    )
}

/** The last reply counts. If only some commands of an `EXEC` fail, the outcome is unknown. */
function asCommands(commands: readonly string[]): Send {
  return (instance, respond) => {
    const connection = new SimulatedConnection(commandsOf(instance), memoryOf(instance))
    connection.session.ack = AckMode.Replica
    connection.onReply = () => {
      const reply = connection.replies[commands.length - 1]
      if (reply === undefined) return
      const cause = reply.replace(DISCARDED_BECAUSE, '')
      const errors = Array.from(cause.matchAll(/(?:^| )-([A-Z]+)/g), (match) => match[1])
      const [code] = errors
      if (code === undefined) respond(null)
      else respond(/ :-?\d/.test(reply) || new Set(errors).size > 1 ? 'OUTCOME_UNKNOWN' : (CODES[code] ?? code))
    }
    connection.send(commands)
  }
}
