/**
 * The clients of every run. They mix all commands of `history/commands.ts` on the same keys,
 * through any member, over a network without faults. Some wait for each response. Others send on a
 * timer, so that several requests wait during a failover. All keys are read at the end, and then
 * `history/check.ts` checks their histories.
 *
 * A few keys are busy. The others are used every few seconds, so that what a failure did to them is
 * not overwritten before it is read.
 */

import { AckMode, type Operation, type Outcome } from '../../../../src/cache/operation.ts'
import { SeededRandom } from '../../../../src/lib/random.ts'
import type { CacheError } from '../../../../src/model/errors.ts'
import { formatVersion } from '../../../../src/model/version.ts'
import type { Term } from '../../../../src/placement/index.ts'
import type { Cluster, Instance } from '../../../support/cluster.ts'
import { askBatch } from '../../../support/operations.ts'
import { type CheckParts, checkKey } from '../history/check.ts'
import { COMMANDS, type Command, DEL, type KeyType, LPOP, removalOf, replyOf, SET } from '../history/commands.ts'
import type { History, KeyHistory, Request, Response } from '../history/history.ts'
import { mayRefuse, type Plan } from '../plan.ts'
import type { Trace } from '../trace.ts'
import { addressOf, isAlone } from './client-loop.ts'

const WAITING_CLIENTS = 3
const INTERVAL_MS = 90
const TIMER_MS = 40
/** Longer than any answer may take. */
const TIMEOUT_MS = 8000
/** The most requests of these clients that wait for a response. */
export const MAX_UNDER_WAY: number = WAITING_CLIENTS + TIMEOUT_MS / TIMER_MS
const TYPES: readonly KeyType[] = ['counter', 'counter', 'list', 'hash']
const ACKS: readonly AckMode[] = [AckMode.Local, AckMode.Local, AckMode.Replica, AckMode.Replica, AckMode.All]
const STALE_LIMITS_MS = [50, 300, 2000]
const POLL_MS = 300
const BUSY_KEYS = 8
/** Shares of all requests. */
const NEW_KEY_SHARE = 0.15
const BUSY_KEY_SHARE = 0.45
const TRANSACTION_SHARE = 0.08
/**
 * Shares of the requests for a busy key, of reads, of writes with `ack=local`, of empty pops, and
 * of writes that their client reads back from a replica.
 */
const RETIRE_SHARE = 0.05
const STALE_SHARE = 0.3
const WAIT_SHARE = 0.2
const BLOCK_SHARE = 0.5
const READ_BACK_SHARE = 0.2
const WAIT_MS = 2000
const BLOCK_MS = 3000
/** In plans with removals: their share of all requests, and the share of DEL in them. */
const REMOVAL_SHARE = 0.12
const DEL_SHARE = 0.4
/** Removals prefer so many of the keys that were evicted last. */
const EVICTED_KEYS = 8

interface ClientsParts extends Omit<CheckParts, 'plan'> {
  readonly history: History
  readonly trace: Trace
}

/** One message of a client: a command, or a transaction of several. */
interface Message {
  readonly key: KeyHistory
  readonly commands: readonly Command[]
  readonly ack: AckMode
  readonly maxStaleMs: number
  /** The client sends `WAIT 1` after the response. */
  readonly waits: boolean
}

export class Clients {
  /** Number of responses by their code. */
  readonly answers = new Map<string, number>()
  underWay = 0
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #parts: ClientsParts
  readonly #random: SeededRandom
  readonly #keys: KeyHistory[] = []
  readonly #busy: KeyHistory[] = []
  #requests = 0
  #writing = false

  constructor(cluster: Cluster, plan: Plan, parts: ClientsParts) {
    this.#cluster = cluster
    this.#plan = plan
    this.#parts = parts
    this.#random = new SeededRandom(plan.seed ^ 0xc11e)
  }

  start(): void {
    this.#writing = true
    const loop = (): void => this.#after(INTERVAL_MS, () => this.#act(loop))
    const timer = (): void =>
      this.#after(TIMER_MS, () => {
        timer()
        this.#act(() => {})
      })
    for (let client = 0; client < WAITING_CLIENTS; client++) loop()
    timer()
    const poll = (): void =>
      this.#after(POLL_MS, () => {
        poll()
        for (const instance of this.#cluster.instances.values()) instance.clock.run(() => this.#pollReplicas(instance))
      })
    if (this.#plan.pollsReplicas) poll()
  }

  /** Sends no more requests. Those in progress continue. */
  stop(): void {
    this.#writing = false
  }

  /** Reads every key at the end. */
  readAll(): void {
    for (const key of this.#keys)
      this.#send(plain(key, COMMANDS[key.type].read, AckMode.Local), this.#member(), ({ fate, said }) => {
        if (fate !== 'acknowledged')
          this.#parts.verdict.broken('members converge', `${key.key} cannot be read at rest: ${said}`)
      })
    this.#cluster.runUntil(() => this.underWay === 0, 2 * TIMEOUT_MS, 'all keys to be read')
  }

  judge(): void {
    for (const key of this.#keys) checkKey(key, { ...this.#parts, plan: this.#plan })
  }

  #act(next: () => void): void {
    const instance = this.#member()
    const removes = this.#plan.removals && this.#keys.length > 0 && this.#often(REMOVAL_SHARE)
    const message = removes ? this.#nextRemoval() : this.#nextMessage()
    this.#send(message, instance, ({ command, response }) => {
      if (response !== null && command.effect !== 'read' && this.#often(READ_BACK_SHARE))
        this.#readBack(message.key, instance)
      const isEmpty = command === LPOP && response?.existed === false
      if (isEmpty && instance !== undefined && this.#plan.blockingPops && this.#often(BLOCK_SHARE))
        this.#block(message, instance)
      next()
    })
  }

  /** Reads the busy keys in batches, which only a copy on this member answers. */
  #pollReplicas(instance: Instance): void {
    const { replication } = instance.node.internals
    for (const key of this.#busy) {
      if (!instance.accepting || replication.isPrimary(key.slot)) continue
      const { cache, name } = addressOf(instance, key.key)
      const { read } = COMMANDS[key.type]
      const term = replication.term(key.slot)
      const message = { ...plain(key, read, AckMode.Local), maxStaleMs: this.#pick(STALE_LIMITS_MS) }
      const answered = (_: number, outcome: Outcome): void =>
        this.#finish(message, this.#record(message, instance, term), 'ok', 'acknowledged', [responseOf(key, outcome)])
      askBatch(cache, [read.operation(name, 0)], message.maxStaleMs, answered)
    }
  }

  #readBack(key: KeyHistory, instance: Instance | undefined): void {
    if (!instance?.accepting) return
    const read = plain(key, COMMANDS[key.type].read, AckMode.Local)
    this.#send({ ...read, maxStaleMs: Math.max(...STALE_LIMITS_MS) }, instance, () => {})
  }

  /** Deletes a key that was just evicted or is cold, or removes an item that the key once had. */
  #nextRemoval(): Message {
    const { evictions } = this.#parts.timeline
    const evictedMs = ({ key }: KeyHistory): number => evictions.get(key)?.at(-1) ?? 0
    const evicted = this.#keys.filter((key) => evictedMs(key) > 0).sort((a, b) => evictedMs(b) - evictedMs(a))
    const key = this.#pick(evicted.length > 0 && this.#often(0.5) ? evicted.slice(0, EVICTED_KEYS) : this.#keys)
    const items = key.writes.findLast(({ content }) => content !== null)?.content ?? []
    const ack = this.#pick(ACKS)
    if (key.type === 'counter' || items.length === 0 || this.#often(DEL_SHARE)) return plain(key, DEL, ack)
    return plain(key, removalOf(key.type, this.#pick(items)), ack)
  }

  #nextMessage(): Message {
    const draw = this.#random.next()
    const ack = this.#pick(ACKS)
    if (draw < NEW_KEY_SHARE || this.#busy.length < BUSY_KEYS) {
      const key = this.#parts.history.add(this.#pick(TYPES))
      this.#keys.push(key)
      if (this.#busy.length < BUSY_KEYS) this.#busy.push(key)
      return plain(key, COMMANDS[key.type].first, ack)
    }
    const isBusy = draw < NEW_KEY_SHARE + BUSY_KEY_SHARE
    const key = this.#pick(isBusy ? this.#busy : this.#keys)
    if (isBusy && this.#often(RETIRE_SHARE)) this.#busy.splice(this.#busy.indexOf(key), 1)
    const commands = [this.#pick(COMMANDS[key.type].mix)]
    if (this.#often(TRANSACTION_SHARE)) commands.push(this.#pick(COMMANDS[key.type].mix))
    const reads = commands.every(({ effect }) => effect === 'read')
    const maxStaleMs = reads && this.#often(STALE_SHARE) ? this.#pick(STALE_LIMITS_MS) : 0
    return { key, commands, ack, maxStaleMs, waits: !reads && ack === AckMode.Local && this.#often(WAIT_SHARE) }
  }

  /**
   * Pops again whenever the member reports a change of the list, as BLPOP does. `KeyWaiters` itself
   * uses promises, which do not run on virtual time.
   */
  #block({ key, ack }: Message, instance: Instance): void {
    let state: 'waiting' | 'popping' | 'due' | 'over' = 'waiting'
    const attempt = (): void => {
      if (state === 'popping') state = 'due'
      if (state !== 'waiting' || !this.#writing || !instance.accepting) return
      state = 'popping'
      this.#send(plain(key, LPOP, ack), instance, ({ response }) => {
        const isDue = state === 'due'
        state = state === 'over' || response?.existed !== false ? 'over' : 'waiting'
        if (isDue) attempt()
      })
    }
    instance.clock.run(() => {
      const changed = (name: string): void => (name === key.key ? attempt() : undefined)
      const stop = instance.node.cache.cluster.observe({ changed, invalidated: () => {}, reset: attempt }, attempt)
      instance.clock.after(BLOCK_MS, () => {
        state = 'over'
        stop()
      })
    })
  }

  /** `done` gets the last request of the message. */
  #send(message: Message, instance: Instance | undefined, done: (request: Request) => void): void {
    const { clock } = this.#cluster
    const requests = this.#record(message, instance)
    const last = requests.at(-1) as Request
    if (instance === undefined) {
      this.#finish(message, requests, 'no member', 'refused', [])
      clock.after(0, () => done(last))
      return
    }
    const { cache, name } = addressOf(instance, message.key.key)
    const responses: (Response | null)[] = []
    let since = 0
    const execute = (respond: (error: CacheError | null) => void): void => {
      const operations = requests.map((request) => operationOf(name, request))
      const each = (_: number, outcome: Outcome): void => {
        responses.push(mayRefuse(this.#plan, outcome.error ?? undefined) ? null : responseOf(message.key, outcome))
      }
      since = cache.cluster.cachedNowMs
      if (operations.length > 1) cache.transact(operations, each, respond)
      else
        cache.execute(operations[0] as Operation, (error, outcome) => {
          if (outcome !== null) each(0, outcome)
          respond(error)
        })
    }
    this.#ask(instance, execute, (error) => {
      if (error === null) this.#finish(message, requests, 'ok', 'acknowledged', responses)
      else
        this.#finish(
          message,
          requests,
          error?.code ?? 'silence',
          error?.row.touched === 'no' ? 'refused' : 'unknown',
          [],
        )
      if (error === null && message.waits) this.#wait(message.key, requests, instance, since, () => done(last))
      else done(last)
    })
  }

  #wait(
    { key, slot }: KeyHistory,
    requests: readonly Request[],
    instance: Instance,
    since: number,
    done: () => void,
  ): void {
    if (!instance.accepting) {
      done()
      return
    }
    const wasAlone = isAlone(this.#cluster)
    const lackedMemory = (): boolean =>
      requests.some(({ fromMs }) =>
        this.#parts.exemptions.ofConfirmation(key, { fromMs, toMs: this.#cluster.clock.now() }),
      )
    this.#ask<number>(
      instance,
      (respond) => instance.node.cache.cluster.confirm([slot], since, 1, WAIT_MS, respond),
      (replicas) => {
        const what = `${instance.name} answers WAIT 1 after #${requests[0]?.n} of ${key} in slot ${slot} with ${replicas}`
        this.#parts.trace.effect(what)
        if (replicas) for (const request of requests) request.isConfirmed = request.fate === 'acknowledged'
        else if (this.#plan.strict.flawless && !wasAlone && !isAlone(this.#cluster) && !lackedMemory())
          this.#parts.verdict.broken('planned changes keep replicas', what)
        done()
      },
    )
  }

  #record(
    { key, commands, ack, maxStaleMs }: Message,
    instance: Instance | undefined,
    replicaTerm: Term | null = null,
  ): Request[] {
    const requests: Request[] = []
    for (const command of commands)
      requests.push({
        n: ++this.#requests,
        command,
        ack: command.effect === 'read' ? AckMode.Local : ack,
        maxStaleMs,
        replicaTerm,
        follows: requests.at(-1) ?? null,
        fromMs: this.#cluster.clock.now(),
        toMs: Number.POSITIVE_INFINITY,
        through: instance?.name ?? 'nobody',
        said: 'under way',
        fate: 'unknown',
        response: null,
        isConfirmed: false,
      })
    key.requests.push(...requests)
    return requests
  }

  #finish(
    { key }: Message,
    requests: readonly Request[],
    said: string,
    fate: Request['fate'],
    responses: readonly (Response | null)[],
  ): void {
    this.answers.set(said, (this.answers.get(said) ?? 0) + 1)
    for (const [i, request] of requests.entries()) {
      const { n, command, ack, through } = request
      // A full store can refuse one command of a transaction and execute the others.
      if (responses[i] === null) {
        Object.assign(request, { said: 'OUT_OF_MEMORY', fate: 'refused', toMs: this.#cluster.clock.now() })
        continue
      }
      const response = responses[i] ?? null
      const isConfirmed = fate === 'acknowledged' && ack !== AckMode.Local
      Object.assign(request, { said, fate, response, isConfirmed, toMs: this.#cluster.clock.now() })
      const what = `${through} answers #${n} ${command.name} of ${key.key} in slot ${key.slot} with ${said}`
      this.#parts.trace.effect(`${what} ${response?.version ?? ''}`)
      if (fate === 'acknowledged' || !this.#plan.strict.flawless || through === 'nobody') continue
      if ((said === 'NO_REPLICAS' && isAlone(this.#cluster)) || mayRefuse(this.#plan, said)) continue
      if (said === 'NOT_CONFIRMED' && this.#parts.exemptions.ofConfirmation(key.key, request)) continue
      const isAboutReplicas = said === 'NOT_CONFIRMED' || said === 'NO_REPLICAS'
      this.#parts.verdict.broken(
        isAboutReplicas ? 'planned changes keep replicas' : 'planned changes lose nothing',
        what,
      )
    }
  }

  /** Request and response are delayed. `done` gets `undefined` if no response arrives in time. */
  #ask<T>(instance: Instance, send: (respond: (response: T) => void) => void, done: (response?: T) => void): void {
    const { clock, instances, network } = this.#cluster
    let over = false
    this.underWay++
    const finish = (response?: T): void => {
      if (over) return
      over = true
      timer.cancel()
      this.underWay--
      done(response)
    }
    const timer = clock.after(TIMEOUT_MS, finish)
    const respond = (response: T): void =>
      instance.node.cache.cluster.replyGate.after(() => {
        if (!instance.clock.dead && instances.get(instance.name) === instance)
          clock.after(network.delay(), () => finish(response))
      })
    clock.after(network.delay(), () => instance.clock.run(() => send(respond)))
  }

  /** A Service leads to ready members only. Other clients may use any address. */
  #member(): Instance | undefined {
    return this.#pick(
      [...this.#cluster.instances.values()].filter(
        ({ accepting, node }) => accepting && (!this.#plan.strict.flawless || node.ready().ok),
      ),
    )
  }

  #after(meanMs: number, fn: () => void): void {
    this.#cluster.clock.after(meanMs * (0.5 + this.#random.next()), () => {
      if (this.#writing) fn()
    })
  }

  #often(share: number): boolean {
    return this.#random.next() < share
  }

  #pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.#random.next() * items.length)] as T
  }
}

function responseOf({ type }: KeyHistory, outcome: Outcome): Response {
  return { existed: outcome.existed, version: formatVersion(outcome), reply: replyOf(type, outcome) }
}

function plain(key: KeyHistory, command: Command, ack: AckMode): Message {
  return { key, commands: [command], ack, maxStaleMs: 0, waits: false }
}

function operationOf(key: string, { command, n, ack, maxStaleMs }: Request): Operation {
  // The value of a SET names its request, and without an origin it takes the path of plain writes.
  const origin = command === SET || command.effect === 'read' ? '' : String(n)
  return Object.assign(command.operation(key, n), { ack, maxStaleMs, origin })
}
