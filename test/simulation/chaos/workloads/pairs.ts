/**
 * Pairs: a client that gives two keys of one slot the same number in one transaction. Some values
 * are so long that a replication message is full between the two writes. After each event, every
 * copy that may answer a request must have the same number under both keys.
 */
import { SeededRandom } from '../../../../src/lib/random.ts'
import { Entry } from '../../../../src/model/entry.ts'
import { slotOf } from '../../../../src/model/slot.ts'
import { FLUSH_BYTES } from '../../../../src/replication/options.ts'
import type { Cluster, Instance } from '../../../support/cluster.ts'
import { setOf } from '../../../support/operations.ts'
import type { Plan } from '../plan.ts'
import type { Verdict } from '../verdict.ts'
import { ClientLoop } from './client-loop.ts'

const KEYS = [Buffer.from('{pair}first'), Buffer.from('{pair}second')] as const
const DIGITS = 8
/** The part of the values that are long. */
const LONG_SHARE = 1 / 32

export class Pairs {
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #verdict: Verdict
  readonly #random: SeededRandom
  readonly #loop: ClientLoop
  readonly #slot = slotOf(KEYS[0])
  readonly #found = new Entry()
  #number = 0

  constructor(cluster: Cluster, plan: Plan, verdict: Verdict) {
    this.#cluster = cluster
    this.#plan = plan
    this.#verdict = verdict
    this.#random = new SeededRandom(plan.seed ^ 0x9a17)
    this.#loop = new ClientLoop(cluster, this.#random, () => this.#write())
  }

  start(): void {
    if (this.#plan.pairs) this.#loop.start()
  }

  stop(): void {
    this.#loop.stop()
  }

  get idle(): boolean {
    return this.#loop.idle
  }

  afterEvent(): void {
    if (this.#number === 0) return
    for (const instance of this.#cluster.instances.values()) {
      const [first, second] = [this.#numberAt(instance, KEYS[0]), this.#numberAt(instance, KEYS[1])]
      if (first !== second && this.#mayAnswer(instance))
        this.#verdict.broken(
          'copies have whole transactions',
          `${instance.name} has the numbers ${first} and ${second}`,
        )
    }
  }

  #mayAnswer({ clock, node }: Instance): boolean {
    // A call to a paused member would make it notice the pause too early.
    if (clock.paused) return false
    const { replication } = node.internals
    return replication.admission(this.#slot) === 'execute' || Number.isFinite(replication.staleMs(this.#slot))
  }

  #numberAt({ node }: Instance, key: Buffer): number {
    const found = this.#found
    if (!node.internals.store.peek(key, 0, key.length, found, this.#slot)) return 0
    return Number(found.value.toString('latin1', found.valueStart, found.valueStart + DIGITS))
  }

  #write(): void {
    const number = `${++this.#number}`
    const list = KEYS.map((key) => setOf(key, number.padEnd(this.#random.next() < LONG_SHARE ? FLUSH_BYTES : DIGITS)))
    this.#loop.ask<true>(
      ({ node }, respond) =>
        node.cache.transact(
          list,
          () => {},
          () => respond(true),
        ),
      () => {},
    )
  }
}
