/**
 * Fillers: a client that keeps the stores full with large values that nobody reads. It writes fast
 * while no member evicts or refuses anything, and slowly otherwise.
 *
 * Under a `volatile-*` policy, the values have a long time to live. Under `noeviction`, the client
 * deletes its oldest values after a refusal, so that some writes of the other clients succeed.
 */
import { ExpiryMode, type Operation } from '../../../../src/cache/operation.ts'
import { randomBelow, SeededRandom } from '../../../../src/lib/random.ts'
import type { Cluster } from '../../../support/cluster.ts'
import { deleteOf, setOf } from '../../../support/operations.ts'
import { keyPrefixOf, mayRefuse, type Plan } from '../plan.ts'
import type { Verdict } from '../verdict.ts'
import { addressOf, TIMEOUT_MS } from './client-loop.ts'

const FAST_MS = 5
const SLOW_MS = 80
/** The stores count as full for this long after an eviction or a refusal. */
const FULL_MS = 500
/** With more requests in flight, the client writes slowly. */
const FAST_UNDER_WAY = 4
/** The most requests of this client that wait for a response. */
export const MAX_FILLERS_UNDER_WAY = 16
const SMALLEST_BYTES = 1000
const LARGEST_BYTES = 3000
/** Longer than any run and any step of a clock. */
const TTL_MS = 86_400_000
const DELETED_PER_REFUSAL = 2

export class Fillers {
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #verdict: Verdict
  readonly #random: SeededRandom
  /** The keys that may have a value, the oldest first. */
  readonly #keys: string[] = []
  #written = 0
  #underWay = 0
  #state: 'filling' | 'full' | 'deleting' | 'stopped' = 'stopped'
  #hasFailed = false
  #wasRefused = false
  #evictedTotal = 0
  /** When a member last evicted an entry or refused a value. */
  #fullMs = Number.NEGATIVE_INFINITY

  constructor(cluster: Cluster, plan: Plan, verdict: Verdict) {
    this.#cluster = cluster
    this.#plan = plan
    this.#verdict = verdict
    this.#random = new SeededRandom(plan.seed ^ 0xf111)
  }

  start(): void {
    if (!this.#plan.full) return
    this.#state = 'filling'
    this.#act()
  }

  /** Whether the stores are not full yet: every member must evict, or one must refuse a value. */
  get isFilling(): boolean {
    return this.#state === 'filling'
  }

  /**
   * The faults have ended. Under `noeviction`, the client deletes all its values: the entries of
   * two sides, or of more members than are left, may not fit. Planned changes need no such help.
   */
  healed(): void {
    if (this.#plan.evictionPolicy === 'noeviction' && !this.#plan.strict.flawless) this.#state = 'deleting'
  }

  /** Writes no more values. Deletions continue. */
  stop(): void {
    if (this.#state !== 'deleting') this.#state = 'stopped'
  }

  get idle(): boolean {
    return this.#underWay === 0 && (this.#state !== 'deleting' || this.#keys.length === 0)
  }

  #act(): void {
    if (this.#state === 'stopped' || (this.#state === 'deleting' && this.idle)) return
    const { clock } = this.#cluster
    this.#noteEvictions()
    const hurries = this.#state !== 'full' || clock.now() - this.#fullMs > FULL_MS
    const isFast = hurries && !this.#hasFailed && this.#underWay < FAST_UNDER_WAY
    clock.after((isFast ? FAST_MS : SLOW_MS) * (0.5 + this.#random.next()), () => this.#act())
    if (this.#underWay >= MAX_FILLERS_UNDER_WAY) return
    if (this.#state === 'deleting') this.#deleteOldest()
    else this.#write()
  }

  #noteEvictions(): void {
    const totals = [...this.#cluster.instances.values()].map(({ node }) => node.internals.store.stats().evictedTotal)
    const total = totals.reduce((sum, one) => sum + one, 0)
    if (total > this.#evictedTotal) this.#fullMs = this.#cluster.clock.now()
    this.#evictedTotal = total
    const isFull = this.#plan.evictionPolicy === 'noeviction' ? this.#wasRefused : totals.every((one) => one > 0)
    if (this.#state === 'filling' && isFull) this.#state = 'full'
  }

  #write(): void {
    const { evictionPolicy } = this.#plan
    const key = `${keyPrefixOf(this.#plan, this.#written)}filler-${this.#written++}`
    const value = Buffer.alloc(SMALLEST_BYTES + randomBelow(this.#random, LARGEST_BYTES - SMALLEST_BYTES), 'x')
    const expiry = evictionPolicy.startsWith('volatile') ? { expiry: ExpiryMode.In, expiryMs: TTL_MS } : {}
    const write = (name: string): Operation => setOf(name, value, expiry)
    this.#send(key, write, (said) => {
      if (said !== 'OUT_OF_MEMORY') {
        this.#keys.push(key)
        return
      }
      this.#wasRefused = true
      this.#fullMs = this.#cluster.clock.now()
      if (evictionPolicy === 'noeviction') for (let i = 0; i < DELETED_PER_REFUSAL; i++) this.#deleteOldest()
    })
  }

  #deleteOldest(): void {
    const key = this.#keys.shift()
    if (key === undefined) return
    this.#send(key, deleteOf, (said) => {
      if (said !== 'ok') this.#keys.push(key)
    })
  }

  /** `done` gets `ok`, the code of an error, `silence` or `no member`. */
  #send(key: string, operationOf: (name: string) => Operation, done: (said: string) => void): void {
    const { clock, instances } = this.#cluster
    const ready = [...instances.values()].filter((one) => one.accepting && !one.clock.paused && one.node.ready().ok)
    const instance = ready[Math.floor(this.#random.next() * ready.length)]
    let isOver = false
    const finish = (said: string): void => {
      if (isOver) return
      isOver = true
      timeout.cancel()
      this.#underWay--
      this.#hasFailed = said !== 'ok'
      if (this.#plan.strict.flawless && said !== 'ok' && said !== 'no member' && !mayRefuse(this.#plan, said))
        this.#verdict.broken('planned changes lose nothing', `${instance?.name} answers a write of ${key} with ${said}`)
      done(said)
    }
    this.#underWay++
    const timeout = clock.after(TIMEOUT_MS, () => finish('silence'))
    if (instance === undefined) finish('no member')
    else
      instance.clock.run(() => {
        const { cache, name } = addressOf(instance, key)
        cache.execute(operationOf(name), (error, _) => {
          const said = error?.code ?? 'ok'
          clock.after(0, () => finish(said))
        })
      })
  }
}
