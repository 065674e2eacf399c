/**
 * One seed of the simulation of requests with several keys: a cache with two copies of each key
 * runs many episodes, without a fault or with one, and each episode's history is checked. The
 * clients know only the bytes of RESP and HTTP.
 */
import { AckMode } from '../../../src/cache/operation.ts'
import { randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import { type Cluster, cluster, type Instance } from '../../support/cluster.ts'
import { pick } from '../../support/pick.ts'
import { simulateTicks } from '../../support/simulated-front-ends.ts'
import { Trace } from '../chaos/trace.ts'
import { type Outcome, Verdict } from '../chaos/verdict.ts'
import { check } from './check.ts'
import { Episode, type Sent } from './episode.ts'
import { KINDS, type Kind } from './kinds.ts'
import { type NamedRequest, report } from './report.ts'
import { isRead, keysOf, keysSetBy } from './server-model.ts'
import { Service } from './service.ts'

const FAULTS = ['none', 'kill', 'pause', 'update'] as const
type Fault = (typeof FAULTS)[number]

export interface ScenarioOptions {
  /** Default: consecutive seeds take turns. */
  readonly fault?: Fault | undefined
  readonly kinds?: readonly Kind[] | undefined
  /** Puts the keys of each episode into one slot. */
  readonly oneSlot?: boolean | undefined
  /** Makes the keys hot, so that members borrow them. Default: for every other four seeds. */
  readonly hot?: boolean | undefined
  /** Prints all requests, and the logs of the members. */
  readonly print?: boolean
}

/** Episodes that run at the same time, so that their requests share groups, slots and messages. */
const PARALLEL = { none: 8, kill: 60, pause: 60, update: 2 } as const
const EPISODES_WITHOUT_FAULT = 120
/** After a fault, a request that takes longer has waited for the failed member. */
const SLOW_MS = 30
/** Each further request of an episode multiplies the places at which a late part can come. */
const REQUESTS_AFTER_FAULT = 4
/** Longer than any lock, retry or late completion. */
const SETTLE_MS = 15_000
/** Slots move in batches, and the next one follows within this time. */
const NEXT_TRANSFER_MS = 120
const HANG_MS = 120_000

export function severalKeys(seed: number, options: ScenarioOptions = {}): Outcome {
  return new Scenario(seed, options).run()
}

/**
 * Reads the options `--fault`, `--kinds`, `--one-slot` and `--hot`. Throws if a name is unknown.
 */
export function optionsOf(flags: {
  fault?: string
  kinds?: string
  'one-slot'?: boolean
  hot?: boolean
}): ScenarioOptions {
  const known = <T extends string>(name: string, names: readonly T[]): T => {
    if (names.includes(name as T)) return name as T
    throw new Error(`${name} is not one of ${names.join(', ')}`)
  }
  return {
    fault: flags.fault === undefined ? undefined : known(flags.fault, FAULTS),
    kinds: flags.kinds?.split(',').map((name) => known(name, Object.keys(KINDS) as Kind[])),
    oneSlot: flags['one-slot'],
    hot: flags.hot,
  }
}

class Scenario {
  readonly #seed: number
  readonly #options: ScenarioOptions
  readonly #fault: Fault
  readonly #random: SeededRandom
  readonly #cluster: Cluster
  readonly #service: Service
  readonly #trace: Trace
  readonly #verdict: Verdict
  readonly #episodes: Episode[] = []
  readonly #answers: Record<string, number> = {}
  /** The histories for which the checker has given up. */
  readonly #exemptions = { undecided: 0 }
  #plan: string
  /** When the member was killed or paused. */
  #faultMs = Number.POSITIVE_INFINITY

  constructor(seed: number, options: ScenarioOptions) {
    const random = new SeededRandom(seed ^ 0x5e7a)
    const [nodes, maxDelayMs] = [pick(random, [3, 3, 4]), pick(random, [1, 2, 5])]
    // While a reply waits for a replica, a fault leaves a write that is stored but not answered.
    const ack = pick(random, ['Local', 'Replica'] as const)
    this.#seed = seed
    this.#options = options
    this.#fault = options.fault ?? (FAULTS[seed % FAULTS.length] as Fault)
    this.#random = random
    this.#plan = `seed ${seed}: ${nodes} members, delays up to ${maxDelayMs} ms, ack ${ack.toLowerCase()}, fault: ${this.#fault}`
    const network = { minDelayMs: 0.05, maxDelayMs }
    this.#cluster = cluster({ nodes, seed, network, node: { ack: AckMode[ack] }, verbose: options.print === true })
    this.#service = new Service(this.#cluster)
    this.#trace = new Trace(this.#cluster, options.print === true)
    this.#verdict = new Verdict(() => this.#cluster.clock.now())
  }

  run(): Outcome {
    const run = this.#cluster
    using _ticks = simulateTicks(run.clock)
    try {
      run.startAll()
      run.untilReady()
      run.untilAgreed()
      run.clock.advance(SETTLE_MS)
      if (this.#fault === 'none') this.#runEpisodes(() => this.#episodes.length < EPISODES_WITHOUT_FAULT)
      else if (this.#fault === 'update') this.#update()
      else this.#failOneMember()
      run.runUntil(() => this.#episodes.every(({ hasEnded }) => hasEnded), HANG_MS, 'all replies')
      run.clock.advance(SETTLE_MS)
      for (const episode of this.#episodes) episode.readAll()
      run.runUntil(() => this.#episodes.every(({ final }) => final !== null), HANG_MS, 'the final reads')
      const broken = this.#episodes.filter((episode) => !this.#judge(episode))
      this.#plan += `; ${broken.length} of ${this.#episodes.length} histories are broken, ${this.#exemptions.undecided} undecided`
      const borrowed = [...run.instances.values()].map(({ node }) => node.stats().cache.borrowedReadsTotal)
      this.#answers['borrowed'] = borrowed.reduce((sum, reads) => sum + reads)
    } catch (error) {
      this.#verdict.broken('requests succeed', (error as Error).stack ?? '')
    }
    for (const error of this.#service.errors) this.#verdict.broken('requests succeed', error)
    run.close()
    return {
      seed: this.#seed,
      violations: this.#verdict.violations,
      failed: this.#verdict.failed,
      story: this.#verdict.describe().sort((a, b) => a.length - b.length),
      plan: this.#plan,
      trace: this.#trace.digest(),
      events: this.#trace.events,
      virtualMs: run.clock.now(),
      answers: this.#answers,
      exemptions: this.#exemptions,
    }
  }

  /** Replaces each episode that has ended by a new one, while `goesOn`. */
  #runEpisodes(goesOn: () => boolean): void {
    const hasRoom = (): boolean => this.#episodes.filter(({ hasEnded }) => !hasEnded).length < PARALLEL[this.#fault]
    while (goesOn()) {
      this.#cluster.runUntil(() => !goesOn() || hasRoom(), HANG_MS, 'all replies', 1)
      if (hasRoom()) this.#startEpisode()
      this.#cluster.clock.advance(0.5)
    }
  }

  /** Clients all through an update would take too long, so they run only while slots move. */
  #update(): void {
    const run = this.#cluster
    const isMoving = (): boolean =>
      [...run.instances.values()].some(({ node }) => node.internals.replication.stats().migratingSlots > 0)
    let isUpdating = true
    run.roll(() => (isUpdating = false))
    let movedMs = Number.NEGATIVE_INFINITY
    const isBusy = (): boolean => {
      if (isMoving()) movedMs = run.clock.now()
      return run.clock.now() - movedMs < NEXT_TRANSFER_MS
    }
    while (isUpdating) {
      run.runUntil(() => !isUpdating || isBusy(), HANG_MS, 'the update', 1)
      this.#runEpisodes(isBusy)
    }
  }

  #failOneMember(): void {
    const [run, random] = [this.#cluster, this.#random]
    while (this.#episodes.length < PARALLEL[this.#fault]) this.#startEpisode()
    // The first five or six requests of an episode write its first values.
    const replies = (6 + 2 * random.next()) * this.#episodes.length
    run.runUntil(() => (this.#answers['done'] ?? 0) >= replies, HANG_MS, 'the first replies', 0.1)
    const member = pick(random, [...run.instances.values()])
    // Short pauses end before the locks expire, and long ones after the failover.
    const forMs = pick(random, [300, 1200, 2000, 4000, 8000]) + randomBelow(random, 500)
    this.#duringWorkOf(member, () => {
      this.#faultMs = run.clock.now()
      if (this.#fault === 'kill') run.kill(member.name)
      else member.clock.pause()
    })
    run.runUntil(() => Number.isFinite(this.#faultMs), HANG_MS, 'the fault', 1)
    this.#plan += ` of ${member.name} at ${this.#faultMs.toFixed(2)} ms, back after ${forMs} ms`
    run.clock.advance(forMs)
    if (this.#fault === 'kill') run.start(member.name, { inPlaceOf: member })
    else member.clock.resume()
  }

  /**
   * A member executes, replicates and answers a message in several steps of one virtual instant.
   * Calls `interrupt` between two of the steps for its next message.
   */
  #duringWorkOf({ host }: Instance, interrupt: () => void): void {
    const { network, clock } = this.#cluster
    const { tap } = network
    const afterSteps = (steps: number): void => clock.soon(steps === 0 ? interrupt : () => afterSteps(steps - 1))
    network.tap = (kind, from, to, bytes) => {
      tap?.(kind, from, to, bytes)
      if (kind !== 'message' || to !== host) return
      network.tap = tap
      afterSteps(randomBelow(this.#random, 5))
    }
  }

  #startEpisode(): void {
    const [{ clock }, random] = [this.#cluster, this.#random]
    const number = this.#episodes.length
    // Later writes would hide a half, but only they can meet a late completion.
    const afterFaultMs = pick(random, [null, null, 100, 1000, 3000])
    let left = REQUESTS_AFTER_FAULT
    const episode = new Episode(this.#options.oneSlot ? `{${number}}` : `:${number}`, {
      clock,
      random,
      service: this.#service,
      // With fewer rivals, a fault more often meets a request in its writes than in its wait.
      clients: this.#fault === 'kill' || this.#fault === 'pause' ? pick(random, [1, 1, 2, 3]) : 3,
      kinds: this.#options.kinds ?? (Object.keys(KINDS) as Kind[]),
      pauseMs: () => {
        if (clock.now() < this.#faultMs) return random.next() * 0.2
        return afterFaultMs !== null && left-- > 0 ? random.next() * afterFaultMs : null
      },
      isHot: this.#options.hot ?? Math.floor(this.#seed / FAULTS.length) % 2 === 1,
      onSent: ({ name, commands, result }) => {
        this.#answers[result.outcome] = (this.#answers[result.outcome] ?? 0) + 1
        this.#trace.effect(`${name}: ${JSON.stringify([commands, result])}`)
      },
    })
    this.#episodes.push(episode)
    episode.start()
  }

  /** Returns false if the episode breaks the promise. */
  #judge({ sent, final }: Episode): boolean {
    const failures = [...sent, final as Sent].filter(
      (one) => 'error' in one.result && (one === final || one.toMs < this.#faultMs),
    )
    for (const { name, commands, result, toMs } of failures)
      this.#verdict.broken('requests succeed', `${name}: ${JSON.stringify([commands, result])}`, toMs)
    if (failures.length > 0) return false
    const requests = sent.filter(({ result }) => result.outcome === 'done' || result.outcome === 'unknown')
    const history = { requests: requests.map((one) => this.#requestOf(one)), final: this.#requestOf(final as Sent) }
    const result = check(history)
    if (result === 'undecided') this.#exemptions.undecided++
    if (result === null || result === 'undecided') return true
    const isInterrupted = history.requests.some(({ interruption }) => interruption !== undefined)
    const invariant = isInterrupted ? 'interrupted requests end whole' : 'requests take one instant'
    this.#verdict.broken(invariant, report(history, result), sent[0]?.fromMs)
    return false
  }

  #requestOf({ result, ...request }: Sent): NamedRequest {
    const { commands, fromMs, toMs } = request
    const replies = result.outcome === 'done' ? result.replies : null
    const isInterrupted =
      toMs > this.#faultMs && (fromMs <= this.#faultMs || replies === null || toMs - fromMs > SLOW_MS)
    if (!isInterrupted) return { ...request, replies }
    // A primary that is replaced in a pause is a losing side, whose last writes are evicted.
    const evictable = commands.filter((one) => !isRead(one)).flatMap(this.#fault === 'pause' ? keysOf : keysSetBy)
    return { ...request, replies, interruption: { evictable } }
  }
}
