/**
 * Clients and their history. Each client sends one request at a time to any member, over a network
 * without faults, and records the response. Reads are checked as they arrive, and all keys at the
 * end.
 *
 * There are four kinds of keys. Some are written once. A register belongs to one client, which
 * writes ascending numbers and sometimes deletes it. A doomed key is written and then deleted, both
 * with `ack=replica`. Counters are incremented by all clients.
 */
import { AckMode, Op, type Operation } from '../../../../src/cache/operation.ts'
import { slotOf } from '../../../../src/model/slot.ts'
import { sameTerm } from '../../../../src/placement/index.ts'
import type { Cluster, Instance } from '../../../support/cluster.ts'
import { deleteOf, getOf, operationOf, setOf } from '../../../support/operations.ts'
import type { Plan } from '../plan.ts'
import type { Trace } from '../trace.ts'
import type { Verdict } from '../verdict.ts'

/** `refused`: an error that says that nothing was executed. */
type Fate = 'under way' | 'acknowledged' | 'refused' | 'unknown'

interface Step {
  /** `undefined` for a deletion. */
  readonly value: string | undefined
  readonly ack: AckMode
  fate: Fate
  /** When its fate was known, in virtual time. */
  endedMs: number
  /** A deletion that was acknowledged and found nothing to delete. */
  idle: boolean
}

export interface KeyHistory {
  readonly key: string
  readonly kind: 'once' | 'register' | 'doomed' | 'filler'
  readonly steps: Step[]
  /**
   * Two failures destroyed all copies of the acknowledged write before it could be copied again.
   */
  excused: boolean
  /** A member ended during a partition or a failover, after the write was acknowledged. */
  shaken: boolean
}

interface Counter {
  readonly key: string
  acknowledged: number
  /** Sent, and not known to be refused. */
  possible: number
}

interface Answer {
  readonly fate: Exclude<Fate, 'under way'>
  readonly value: string | undefined
  /** There was an entry when it was executed. */
  readonly existed: boolean
  /** Both sides of a partition served the slot at that time. */
  readonly divided: boolean
}

export const CLIENTS = 6
const COUNTERS = 4
/**
 * In runs with an exile, a doomed key is deleted within this time: while the isolated member still
 * has it.
 */
const DOOMED_MS = 10_000
const INTERVAL_MS = 80
/** Longer than any answer may take. */
const TIMEOUT_MS = 8000
const NOT_EXECUTED: ReadonlySet<string> = new Set(['NO_REPLICAS', 'TRY_AGAIN', 'BUSY', 'OUT_OF_MEMORY'])
const NOTHING = { value: undefined, existed: false, divided: false } as const
const FILLER = 'x'.repeat(4000)

export class Clients {
  readonly histories: KeyHistory[] = []
  /** Number of responses by their code. */
  readonly answers = new Map<string, number>()
  /** Two failures may have destroyed all copies of a slot, so its keys may have older values. */
  memoryLost = false
  underWay = 0
  /** Flushes that are under way, or have not reached everybody. */
  #forgetting = 0
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #trace: Trace
  readonly #verdict: Verdict
  readonly #counters: Counter[] = Array.from({ length: COUNTERS }, (_, i) => ({
    key: `counter-${i}`,
    acknowledged: 0,
    possible: 0,
  }))
  #writing = false

  constructor(cluster: Cluster, plan: Plan, trace: Trace, verdict: Verdict) {
    this.#cluster = cluster
    this.#plan = plan
    this.#trace = trace
    this.#verdict = verdict
  }

  start(): void {
    this.#writing = true
    for (let client = 0; client < CLIENTS; client++) {
      const register = this.#history(`register-${client}`, 'register')
      this.#later(() => this.#act(register))
    }
  }

  /** Sends no more requests. Those in progress continue. */
  stop(): void {
    this.#writing = false
  }

  /** A flush begins. Writes before it and during it may be missing at the end. */
  beginForgetting(): void {
    this.#forgetting++
    this.memoryLost = true
    for (const history of this.histories) history.excused = true
  }

  endForgetting(): void {
    this.#forgetting--
  }

  /** Reads and checks every key at the end, through all members in turn. */
  judge(): void {
    let turn = 0
    for (const history of this.histories) {
      this.#ask('last read', getOf(history.key), turn++, ({ fate, value }) => {
        if (fate !== 'acknowledged') this.#verdict.broken('members converge', `${history.key} cannot be read at rest`)
        else this.#judgeKey(history, value)
      })
    }
    for (const counter of this.#counters) {
      this.#ask('last read', getOf(counter.key), turn++, ({ value }) => this.#judgeCounter(counter, Number(value ?? 0)))
    }
    this.#cluster.runUntil(() => this.underWay === 0, 2 * TIMEOUT_MS, 'all keys to be read')
  }

  #act(register: KeyHistory): void {
    if (!this.#writing) return
    const { random } = this.#cluster
    const next = (): void => this.#later(() => this.#act(register))
    const draw = random.next()
    const { flawless } = this.#plan.strict
    const ack = flawless && random.next() < 0.5 ? AckMode.Local : AckMode.Replica
    if (this.#plan.kind === 'pressure' && draw < 0.5)
      this.#write(this.#history(`filler-${this.histories.length}`, 'filler'), FILLER, AckMode.Local, next)
    else if (draw < 0.25)
      this.#write(this.#history(`once-${this.histories.length}`, 'once'), `${random.next()}`, ack, next)
    else if (draw < 0.5) this.#writeRegister(register, next)
    else if (draw < 0.65) this.#increment(next)
    else if (draw < 0.8) this.#doom(next)
    else this.#read(next)
  }

  #writeRegister(register: KeyHistory, next: () => void): void {
    const { random } = this.#cluster
    const acks: readonly AckMode[] = [AckMode.Local, AckMode.Replica, AckMode.All]
    const ack = acks[Math.floor(random.next() * acks.length)] as AckMode
    const value = random.next() < 0.2 ? undefined : String(register.steps.length + 1)
    this.#write(register, value, ack, next)
  }

  /** Writes a key, and once that is acknowledged deletes it through another member. */
  #doom(next: () => void): void {
    const history = this.#history(`doomed-${this.histories.length}`, 'doomed')
    const late = this.#plan.kind === 'exile' || this.#plan.kind === 'blackout'
    this.#write(history, 'doomed', AckMode.Replica, (fate) => {
      const remove = (then: () => void): void => {
        if (fate === 'acknowledged' && this.#writing) this.#write(history, undefined, AckMode.Replica, then)
        else then()
      }
      if (!late) remove(next)
      else {
        this.#cluster.clock.after(this.#cluster.random.next() * DOOMED_MS, () => remove(() => {}))
        next()
      }
    })
  }

  #write(history: KeyHistory, value: string | undefined, ack: AckMode, next: (fate: Fate) => void): void {
    const step: Step = { value, ack, fate: 'under way', endedMs: Number.POSITIVE_INFINITY, idle: false }
    history.steps.push(step)
    history.excused ||= this.#forgetting > 0
    const operation = value === undefined ? deleteOf(history.key, { ack }) : setOf(history.key, value, { ack })
    this.#ask(value === undefined ? 'delete' : 'set', operation, null, ({ fate, existed, divided }) => {
      step.idle = value === undefined && fate === 'acknowledged' && !existed
      // The deletion of a missing key on one side of a partition leaves no tombstone, so the value
      // of the other side may survive.
      step.fate = step.idle && divided ? 'unknown' : fate
      step.endedMs = this.#cluster.clock.now()
      next(fate)
    })
  }

  #increment(next: () => void): void {
    const counter = this.#counters[Math.floor(this.#cluster.random.next() * COUNTERS)] as Counter
    counter.possible++
    this.#ask('increment', operationOf(Op.Increment, counter.key, '1', { ack: AckMode.Replica }), null, ({ fate }) => {
      if (fate === 'acknowledged') counter.acknowledged++
      if (fate === 'refused') counter.possible--
      next()
    })
  }

  #read(next: () => void): void {
    const history = this.histories[Math.floor(this.#cluster.random.next() * this.histories.length)] as KeyHistory
    const promised = history.steps.findLastIndex(({ fate }) => fate === 'acknowledged')
    this.#ask('read', getOf(history.key), null, ({ fate, value }) => {
      next()
      if (fate !== 'acknowledged') return
      if (value !== undefined && !history.steps.some((step) => step.value === value)) {
        this.#verdict.broken('no phantom writes', `${history.key} has ${value}, which was never written`)
      }
      if (!this.#plan.strict.flawless || promised === -1) return
      if (!history.steps.slice(promised).some((step) => step.value === value)) {
        this.#verdict.broken(
          'planned changes lose nothing',
          `a read of ${history.key} answers ${value}: ${storyOf(history)}`,
        )
      }
    })
  }

  #judgeKey(history: KeyHistory, value: string | undefined): void {
    const { key, kind, steps, excused } = history
    const { flawless, ordered } = this.#plan.strict
    const story = (): string => `${value} at the end: ${storyOf(history)}`
    if (value !== undefined && !steps.some((step) => step.value === value && step.fate !== 'refused')) {
      this.#verdict.broken('no phantom writes', `${key} has ${story()}`)
      return
    }
    if (this.#plan.kind === 'pressure' && value === undefined) return
    const durable = flawless ? AckMode.Local : AckMode.Replica
    const last = steps.findLastIndex((step) => step.fate === 'acknowledged' && step.ack >= durable)
    if (last === -1) return
    // A write without a response may be executed at any later time.
    const fine = steps.some(
      (step, i) => step.value === value && (i >= last ? step.fate !== 'refused' : step.fate === 'unknown'),
    )
    if (fine) return
    if (flawless) {
      this.#verdict.broken('planned changes lose nothing', `${key} has ${story()}`)
      return
    }
    if (excused || (kind === 'register' && (!ordered || this.memoryLost))) return
    if (this.#plan.kind === 'blackout') this.#verdict.broken('synced writes survive', `${key} has ${story()}`)
    else if (value !== undefined && steps[last]?.idle)
      this.#verdict.broken('deletions of missing keys are confirmed', `${key} has ${story()}`)
    else if (history.shaken) this.#verdict.broken('ack=replica survives partition and crash', `${key} has ${story()}`)
    else if (value !== undefined && kind === 'doomed')
      this.#verdict.broken('deleted stays deleted', `${key} has ${story()}`)
    else this.#verdict.broken('ack=replica survives', `${key} has ${story()}`)
  }

  #judgeCounter({ key, acknowledged, possible }: Counter, value: number): void {
    const count = `${key} stands at ${value}; ${acknowledged} increments were acknowledged, ${possible} may have been executed`
    if (value > possible) this.#verdict.broken('no phantom writes', count)
    if (value >= acknowledged || this.#plan.kind === 'pressure') return
    if (this.#plan.strict.flawless) this.#verdict.broken('planned changes lose nothing', count)
    else if (this.#plan.strict.oneExecutor && !this.memoryLost) this.#verdict.broken('ack=replica survives', count)
  }

  #history(key: string, kind: KeyHistory['kind']): KeyHistory {
    const history: KeyHistory = { key, kind, steps: [], excused: false, shaken: false }
    this.histories.push(history)
    return history
  }

  /**
   * Sends a request to the member with the number `turn`, or to a random one. Request and response
   * are delayed, and a member that has ended does not respond.
   */
  #ask(what: string, operation: Operation, turn: number | null, done: (answer: Answer) => void): void {
    const { clock, network, random } = this.#cluster
    // A Service leads to ready members only. Other clients may use any address.
    const instances = [...this.#cluster.instances.values()].filter(
      ({ accepting, node }) => accepting && (!this.#plan.strict.flawless || node.ready().ok),
    )
    const instance = instances[turn === null ? Math.floor(random.next() * instances.length) : turn % instances.length]
    if (instance === undefined) {
      clock.after(0, () => done({ fate: 'refused', ...NOTHING }))
      return
    }
    let over = false
    this.underWay++
    const finish = (answer: Answer, said: string): void => {
      if (over) return
      over = true
      timer.cancel()
      this.underWay--
      this.answers.set(said, (this.answers.get(said) ?? 0) + 1)
      this.#trace.effect(
        `${instance.name} answers ${what} of ${operation.keyBytes()} with ${said} ${answer.value?.slice(0, 20) ?? ''}`,
      )
      if (answer.fate !== 'acknowledged' && this.#plan.strict.flawless && !(said === 'NO_REPLICAS' && this.#isAlone()))
        this.#verdict.broken(
          said === 'NOT_CONFIRMED' ? 'planned changes keep replicas' : 'planned changes lose nothing',
          `${what} of ${operation.keyBytes()} at ${instance.name}: ${said}`,
        )
      done(answer)
    }
    const timer = clock.after(TIMEOUT_MS, () => finish({ fate: 'unknown', ...NOTHING }, 'silence'))
    clock.after(network.delay(), () => instance.clock.run(() => this.#execute(instance, operation, finish)))
  }

  #execute(instance: Instance, operation: Operation, finish: (answer: Answer, said: string) => void): void {
    const slot = slotOf(operation.keyBytes())
    const contested = this.#executors(slot) > 1
    const unmerged = this.#needsMerge(slot)
    instance.node.cache.execute(operation, (error, outcome) => {
      const value = outcome?.entry?.valueBytes().toString()
      const existed = outcome?.existed === true
      if (instance.clock.dead || this.#cluster.instances.get(instance.name) !== instance) return
      const divided = unmerged || this.#isDivided(slot) || (contested && this.#haveMet(slot))
      this.#cluster.clock.after(this.#cluster.network.delay(), () => {
        if (error === null) finish({ fate: 'acknowledged', value, existed, divided }, 'ok')
        else finish({ fate: NOT_EXECUTED.has(error.code) ? 'refused' : 'unknown', ...NOTHING }, error.code)
      })
    })
  }

  /**
   * Whether both sides of a partition serve the slot, or have not merged yet. Each side has a
   * primary and another member that follows its term. A deposed primary without such a member is
   * not a side.
   */
  #isDivided(slot: number): boolean {
    const instances = [...this.#cluster.instances.values()]
    if (this.#needsMerge(slot)) return true
    const sides = instances.filter((instance) => {
      const { replication } = instance.node.internals
      const term = replication.term(slot)
      // A fenced primary counts too.
      if (term === null || !replication.isPrimary(slot)) return false
      // A primary with a minority term counts until it learns that it is deposed. Its replicas may
      // have acknowledged writes and then learned it first.
      return (
        !term.hasQuorum ||
        instances.some((other) => other !== instance && sameTerm(other.node.internals.replication.term(slot), term))
      )
    })
    return sides.length > 1
  }

  /** Whether any copy of the slot still needs a merge. */
  #needsMerge(slot: number): boolean {
    return [...this.#cluster.instances.values()].some(({ node }) => node.internals.replication.needsMerge(slot))
  }

  #executors(slot: number): number {
    // A call to a paused member would make it notice the pause too early.
    return [...this.#cluster.instances.values()].filter(
      ({ clock, node }) => !clock.paused && node.internals.replication.executes(slot),
    ).length
  }

  /**
   * Whether all members know the same term. A request that arrived during a partition can be
   * answered after it.
   */
  #haveMet(slot: number): boolean {
    const [first, ...others] = [...this.#cluster.instances.values()].map(({ node }) =>
      node.internals.replication.term(slot),
    )
    return others.every((term) => sameTerm(term, first ?? null))
  }

  /**
   * Whether fewer than two members are ready and staying. No replica can acknowledge a write then.
   */
  #isAlone(): boolean {
    const instances = [...this.#cluster.instances.values()]
    return instances.filter((instance) => !this.#cluster.isStopping(instance) && instance.node.ready().ok).length < 2
  }

  #later(fn: () => void): void {
    this.#cluster.clock.after(INTERVAL_MS * (0.5 + this.#cluster.random.next()), fn)
  }
}

const ACKS = ['local', 'replica', 'all']

function storyOf({ steps }: KeyHistory): string {
  return steps
    .slice(-6)
    .map(
      ({ value, ack, fate, idle }) =>
        `${value === undefined ? 'delete' : `set ${value.slice(0, 20)}`} (${ACKS[ack]}) ${fate}${idle ? ', found nothing' : ''}`,
    )
    .join(', ')
}
