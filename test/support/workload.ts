/**
 * Clients that check their own writes. Each one writes 1, 2, 3, ... to its key through any member,
 * and reads it through others. Each write is accompanied by a key that is written only once, so
 * that a lost message remains visible. After every event, the workload also checks for the slots of
 * these keys which members may execute requests.
 */
import { slotOf } from '../../src/model/slot.ts'
import { type Cluster, get, type Instance, set } from './cluster.ts'

export interface WorkloadOptions {
  readonly keys: number
  /** Delay between two requests of a client. */
  readonly intervalMs: number
  /**
   * Whether it is an error if two members execute requests for a slot at the same time. True if all
   * transfers are planned.
   */
  readonly oneExecutor: boolean
}

interface Client {
  readonly key: string
  readonly slot: number
  /** The last sent and the last acknowledged number. */
  sent: number
  confirmed: number
}

/** Longer than any response may take. */
const CLIENT_TIMEOUT_MS = 8000

export class Workload {
  /** Descriptions of all errors. */
  readonly violations: string[] = []
  /** Number of failed requests by reason. */
  readonly errors = new Map<string, number>()
  writes = 0
  reads = 0
  slowestMs = 0
  readonly #cluster: Cluster
  readonly #options: WorkloadOptions
  readonly #clients: Client[]
  #stopped = false
  #inFlight = 0
  /**
   * If false, a read may return an earlier value than the last acknowledged one, because of a
   * crash.
   */
  exact = true
  /** Acknowledged keys that were written once. */
  readonly #once: string[] = []

  constructor(cluster: Cluster, options: WorkloadOptions) {
    this.#cluster = cluster
    this.#options = options
    this.#clients = Array.from({ length: options.keys }, (_, i) => ({
      key: `key-${i}`,
      slot: slotOf(Buffer.from(`key-${i}`)),
      sent: 0,
      confirmed: 0,
    }))
    cluster.clock.observer = () => this.#checkExecutors()
    for (const client of this.#clients)
      this.#cluster.clock.after(cluster.random.next() * options.intervalMs, () => this.#write(client))
  }

  get errorCount(): number {
    return [...this.errors.values()].reduce((sum, count) => sum + count, 0)
  }

  /** Ends after the current requests. */
  stop(): void {
    this.#stopped = true
    this.#cluster.runUntil(() => this.#inFlight === 0, 2 * CLIENT_TIMEOUT_MS, 'the clients to end')
  }

  /**
   * Reads every key through every member, and returns the number of missing acknowledged writes.
   */
  missing(): number {
    let missing = 0
    let open = 0
    for (const { key, confirmed } of this.#clients) {
      for (const instance of this.#cluster.instances.values()) {
        open++
        get(instance, key, (error, value) => {
          open--
          if (error !== null) this.violations.push(`${key} at ${instance.name} after the run: ${error.message}`)
          else if (Number(value ?? 0) < confirmed) missing++
        })
      }
    }
    for (const [i, key] of this.#once.entries()) {
      const instances = [...this.#cluster.instances.values()]
      open++
      get(instances[i % instances.length] as Instance, key, (_error, value) => {
        open--
        if (value !== key) missing++
      })
    }
    this.#cluster.runUntil(() => open === 0, 10_000, 'all keys to be read')
    return missing
  }

  #write(client: Client): void {
    if (this.#stopped) return
    const number = ++client.sent
    this.writes++
    this.#writeOnce(`once-${client.key}-${number}`, client)
    this.#request('write', client, (instance, done) => {
      set(instance, client.key, String(number), (error) => {
        if (error === null) client.confirmed = number
        done(error === null ? null : error.code)
        this.#later(() => this.#read(client))
      })
    })
  }

  #writeOnce(key: string, client: Client): void {
    this.#request('write', client, (instance, done) => {
      set(instance, key, key, (error) => {
        if (error === null) this.#once.push(key)
        done(error === null ? null : error.code)
      })
    })
  }

  #read(client: Client): void {
    if (this.#stopped) return
    const promised = client.confirmed
    this.reads++
    this.#request('read', client, (instance, done) => {
      get(instance, client.key, (error, value) => {
        const number = Number(value ?? 0)
        const at = `${(this.#cluster.clock.now() / 1000).toFixed(3)} s: ${client.key} (slot ${client.slot}) through ${instance.name}`
        if (error === null && number > client.sent) this.violations.push(`${at}: ${number} was never written`)
        if (error === null && this.exact && number < promised)
          this.violations.push(`${at}: ${number} after ${promised} was confirmed`)
        if (error === null && !this.exact && number < promised) client.confirmed = number
        done(error === null ? null : error.code)
        this.#later(() => this.#write(client))
      })
    })
  }

  #request(
    what: string,
    client: Client,
    send: (instance: Instance, done: (reason: string | null) => void) => void,
  ): void {
    const instances = [...this.#cluster.instances.values()].filter(({ accepting }) => accepting)
    const instance = instances[Math.floor(this.#cluster.random.next() * instances.length)]
    if (instance === undefined) {
      this.#later(() => this.#write(client))
      return
    }
    const { clock } = this.#cluster
    const startedMs = clock.now()
    let finished = false
    this.#inFlight++
    const finish = (reason: string | null): void => {
      if (finished) return
      finished = true
      this.#inFlight--
      timer.cancel()
      this.slowestMs = Math.max(this.slowestMs, clock.now() - startedMs)
      if (reason !== null) this.errors.set(`${what} ${reason}`, (this.errors.get(`${what} ${reason}`) ?? 0) + 1)
    }
    const timer = clock.after(CLIENT_TIMEOUT_MS, () => {
      finish('no answer')
      this.#later(() => this.#write(client))
    })
    send(instance, (reason) => {
      if (finished && this.exact) this.violations.push(`${client.key} through ${instance.name}: answered twice or late`)
      finish(reason)
    })
  }

  #later(fn: () => void): void {
    this.#cluster.clock.after(this.#options.intervalMs * (0.5 + this.#cluster.random.next()), fn)
  }

  #checkExecutors(): void {
    if (this.violations.length > 20) return
    for (const { slot, key } of this.#clients) {
      let executor: Instance | null = null
      for (const instance of this.#cluster.instances.values()) {
        const { replication, membership } = instance.node.internals
        if (!replication.isPrimary(slot)) continue
        const term = replication.term(slot)
        if (term?.name !== instance.name || term.generation !== membership.self().generation) {
          this.violations.push(`${instance.name} executes slot ${slot} under the term of ${term?.name}`)
        }
        if (executor !== null && this.#options.oneExecutor) {
          this.violations.push(
            `${(this.#cluster.clock.now() / 1000).toFixed(3)} s: ${executor.name} and ${instance.name} both execute slot ${slot} of ${key}`,
          )
        }
        executor = instance
      }
    }
  }
}
