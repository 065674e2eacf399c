/**
 * Abandoned writes: each client writes its own key again and again. If a response takes too long,
 * the client gives up the write and writes the next value through another member. Half of the
 * clients also close their connection, which the member notices.
 *
 * Every write is checked when a primary executes it. A write that was given up must not replace a
 * newer one that was acknowledged.
 */
import { LATE_MS, Op, type Requester } from '../../../../src/cache/operation.ts'
import { SeededRandom } from '../../../../src/lib/random.ts'
import { Entry } from '../../../../src/model/entry.ts'
import { MAX_SKEW_MS } from '../../../../src/model/hybrid-clock.ts'
import type { Version } from '../../../../src/model/version.ts'
import type { Cluster, Instance } from '../../../support/cluster.ts'
import { operationOf } from '../../../support/operations.ts'
import type { FaultKind, Plan } from '../plan.ts'
import type { Trace } from '../trace.ts'
import type { Verdict } from '../verdict.ts'

const CLIENTS = 8
/**
 * The most writes that can wait after they were given up: one every 300 ms for 5 s, for each
 * client.
 */
export const MAX_ABANDONED_WRITES: number = CLIENTS * 17
const INTERVAL_MS = 100
const MIN_TIMEOUT_MS = 300
const MAX_TIMEOUT_MS = 1500
const DELETE_SHARE = 0.3
/** Faults that delay messages between members, instead of losing them. */
const CUTS: readonly FaultKind[] = ['split', 'deaf', 'one-way', 'pair']
/** A shorter delay cannot be distinguished from clock skew. */
const DELAY_MS = MAX_SKEW_MS + LATE_MS
/** The prefix of their keys. */
const KEY_PREFIX = 'hasty-'

interface Step {
  readonly sentMs: number
  readonly deletes: boolean
  /** The version of the write, if the response contained one. */
  version: string
  status: 'under way' | 'acknowledged' | 'over'
}

interface AbandonedWritesParts {
  readonly trace: Trace
  readonly verdict: Verdict
}

export class AbandonedWrites {
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #parts: AbandonedWritesParts
  readonly #random: SeededRandom
  /** By key. A value is the index of its step. */
  readonly #steps = new Map<string, Step[]>()
  readonly #found = new Entry()
  /** An older write is not checked if it is executed sooner than this after it was sent. */
  readonly #shortestMs: number
  #writing = false

  constructor(cluster: Cluster, plan: Plan, parts: AbandonedWritesParts) {
    this.#cluster = cluster
    this.#plan = plan
    this.#parts = parts
    this.#random = new SeededRandom(plan.seed ^ 0x1a57)
    this.#shortestMs = plan.dividedMs > 0 || plan.faults.some(({ kind }) => CUTS.includes(kind)) ? DELAY_MS : 0
  }

  start(): void {
    if (!this.#plan.abandonedWrites) return
    this.#writing = true
    for (let client = 0; client < CLIENTS; client++) {
      const key = `${KEY_PREFIX}${client}`
      this.#steps.set(key, [])
      this.#later(key, null)
    }
  }

  stop(): void {
    this.#writing = false
  }

  /** Checks every write that this process executes from now on. */
  started(instance: Instance): void {
    const { replication, store } = instance.node.internals
    const write = replication.write.bind(replication)
    replication.write = (entry, slot, place, delta) => {
      const known = store.peek(entry.key, entry.keyStart, entry.keyEnd, this.#found, slot)
      const before = known ? this.#found.copy() : null
      const outcome = write(entry, slot, place, delta)
      const key = entry.keyBytes().toString()
      // If the clocks disagree, the order of two writes is unknown.
      if (outcome === 'applied' && before !== null && key.startsWith(KEY_PREFIX) && this.#plan.strict.ordered)
        this.#check(instance, key, entry, before)
      return outcome
    }
  }

  #check(instance: Instance, key: string, entry: Entry, before: Entry): void {
    const steps = this.#steps.get(key) ?? []
    const last = steps.findLastIndex(({ status }) => status === 'acknowledged')
    const step = steps[last]
    if (step === undefined) return
    const index = entry.tombstone ? steps.findLastIndex(({ deletes }) => deletes) : Number(entry.valueBytes())
    // The member cannot know an acknowledged write that is on the other side of a partition, or
    // lost.
    if (index >= last || versionOf(before) !== step.version) return
    if (this.#cluster.clock.now() - (steps[index] as Step).sentMs < this.#shortestMs) return
    const what = entry.tombstone ? 'a deletion' : `write ${entry.valueBytes()}`
    this.#parts.verdict.broken(
      'abandoned writes lose',
      `${instance.name} executes ${what} of ${key}, replacing the acknowledged write ${last}`,
    )
  }

  #later(key: string, excluded: Instance | null): void {
    this.#cluster.clock.after(INTERVAL_MS * (0.5 + this.#random.next()), () => {
      if (this.#writing) this.#write(key, excluded)
    })
  }

  /** Writes the next value. `excluded` is the member that did not answer the previous write. */
  #write(key: string, excluded: Instance | null): void {
    const { clock, instances, network } = this.#cluster
    const candidates = [...instances.values()].filter((instance) => instance.accepting && instance !== excluded)
    const instance = candidates[Math.floor(this.#random.next() * candidates.length)]
    if (instance === undefined) {
      this.#later(key, null)
      return
    }
    const steps = this.#steps.get(key) as Step[]
    const step: Step = {
      sentMs: clock.now(),
      deletes: this.#random.next() < DELETE_SHARE,
      version: '',
      status: 'under way',
    }
    const value = String(steps.length)
    steps.push(step)
    const operation = operationOf(step.deletes ? Op.Delete : Op.Set, key, step.deletes ? '' : value)
    const requester: { -readonly [K in keyof Requester]: Requester[K] } = { gone: false }
    operation.requester = requester
    const finish = (status: Step['status'], except: Instance | null): void => {
      if (step.status !== 'under way') return
      step.status = status
      timeout.cancel()
      this.#parts.trace.effect(`${key} ${value}${step.deletes ? ', a deletion,' : ''} at ${instance.name}: ${status}`)
      if (except === null) this.#later(key, null)
      else if (this.#writing) this.#write(key, except)
    }
    const closes = this.#random.next() < 0.5
    const timeoutMs = MIN_TIMEOUT_MS + this.#random.next() * (MAX_TIMEOUT_MS - MIN_TIMEOUT_MS)
    const timeout = clock.after(timeoutMs, () => {
      if (closes) {
        clock.after(network.delay(), () =>
          instance.clock.run(() => {
            requester.gone = true
          }),
        )
      }
      finish('over', instance)
    })
    clock.after(network.delay(), () =>
      instance.clock.run(() =>
        instance.node.cache.execute(operation, (error, outcome) => {
          if (instance.clock.dead) return
          if (outcome !== null) step.version = versionOf(outcome)
          clock.after(network.delay(), () => finish(error === null ? 'acknowledged' : 'over', null))
        }),
      ),
    )
  }
}

function versionOf({ ms, counter, writer }: Version): string {
  return `${ms}-${counter}/${writer}`
}
