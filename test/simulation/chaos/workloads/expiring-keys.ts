/**
 * Clients with short-lived keys. They write keys with a short TTL, read them, and sometimes flush
 * the cache or invalidate a prefix or a tag. An expired, flushed or invalidated value must never be
 * read again, neither during the failures nor afterwards.
 *
 * Only acknowledged writes are checked. If a flush or an invalidation did not reach all members, it
 * is checked after the failures have ended, because the other side of a partition does not know of
 * it.
 */

import type { InvalidationResult } from '../../../../src/cache/cache.ts'
import { AckMode, ExpiryMode } from '../../../../src/cache/operation.ts'
import { tagList } from '../../../../src/model/tags.ts'
import type { Cluster, Instance } from '../../../support/cluster.ts'
import { getOf, setOf } from '../../../support/operations.ts'
import type { Exemptions } from '../exemptions.ts'
import type { Plan } from '../plan.ts'
import type { Timeline } from '../timeline.ts'
import type { Trace } from '../trace.ts'
import type { Verdict } from '../verdict.ts'

const INTERVAL_MS = 60
const KEYS = 40
const SHORTEST_MS = 500
const LONGEST_MS = 6000
const FLUSH_SHARE = 0.01
const INVALIDATION_SHARE = 0.03
const INVALIDATED_READS = 5
const TAG_SHARE = 0.05
/** Each write has one of these, whatever the previous value had. Empty: no tag. */
const TAGS = ['', 'a', 'b']
/** The maximum number of requests in flight. */
export const EXPIRING_KEY_CLIENTS = 4
/** The prefix of their keys. */
const EXPIRING_PREFIX = 'fleeting-'
const TIMEOUT_MS = 8000

interface Written {
  readonly key: number
  readonly tag: string
  readonly sentMs: number
  /** 0: no TTL. */
  readonly ttlMs: number
  /** Infinite until the write is acknowledged. */
  acknowledgedMs: number
}

interface Removal {
  /** The key prefix. Empty for a flush and for a tag. */
  readonly prefix: string
  /** Empty for all values. */
  readonly tag: string
  readonly beganMs: number
  readonly answeredMs: number
  readonly instance: Instance
  /** Every member has confirmed it. */
  readonly reachedAll: boolean
}

interface ExpiringKeysParts {
  readonly exemptions: Exemptions
  readonly timeline: Timeline
  readonly trace: Trace
  readonly verdict: Verdict
}

export class ExpiringKeys {
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #parts: ExpiringKeysParts
  /** By value. Each write has a unique value. */
  readonly #written = new Map<string, Written>()
  /** Flushes and invalidations that were answered. */
  readonly #removals: Removal[] = []
  #writing = false
  #inFlight = 0

  constructor(cluster: Cluster, plan: Plan, parts: ExpiringKeysParts) {
    this.#cluster = cluster
    this.#plan = plan
    this.#parts = parts
  }

  start(): void {
    if (this.#plan.kind !== 'expiry') return
    this.#writing = true
    this.#later()
  }

  stop(): void {
    this.#writing = false
  }

  /** Reads every key after the run, when all TTLs have passed. */
  judge(): void {
    if (this.#plan.kind !== 'expiry') return
    this.#cluster.clock.advance(LONGEST_MS + SHORTEST_MS)
    for (let key = 0; key < KEYS; key++) this.#read(key, true)
    this.#cluster.runUntil(() => this.#inFlight === 0, 2 * TIMEOUT_MS, 'expiring keys to be read')
  }

  #act(): void {
    if (!this.#writing) return
    this.#later()
    if (this.#inFlight >= EXPIRING_KEY_CLIENTS) return
    const { random } = this.#cluster
    const draw = random.next()
    const key = Math.floor(random.next() * KEYS)
    if (draw < FLUSH_SHARE) this.#flush()
    else if (draw < FLUSH_SHARE + INVALIDATION_SHARE) this.#invalidate(1 + (key % 3))
    else if (draw > 1 - TAG_SHARE) this.#invalidateTag(TAGS[1 + (key % 2)] as string)
    else if (draw < 0.5) this.#write(key)
    else this.#read(key, false)
  }

  #later(): void {
    this.#cluster.clock.after(INTERVAL_MS * (0.5 + this.#cluster.random.next()), () => this.#act())
  }

  #write(key: number): void {
    const { clock, random } = this.#cluster
    const value = `fleeting ${this.#written.size}`
    const ttlMs = random.next() < 0.3 ? 0 : Math.floor(SHORTEST_MS + random.next() * (LONGEST_MS - SHORTEST_MS))
    const tag = TAGS[this.#written.size % TAGS.length] as string
    const written: Written = { key, tag, sentMs: clock.now(), ttlMs, acknowledgedMs: Number.POSITIVE_INFINITY }
    this.#written.set(value, written)
    const operation = setOf(nameOf(key), value, {
      ack: AckMode.Replica,
      ...(ttlMs === 0 ? {} : { expiry: ExpiryMode.In, expiryMs: ttlMs }),
    })
    if (tag !== '') operation.setTags(tagList([Buffer.from(tag)]))
    this.#send((instance, done) =>
      instance.node.cache.execute(operation, (error, _) => {
        done()
        if (error === null) written.acknowledgedMs = clock.now()
        this.#parts.trace.effect(
          `${instance.name} answers set of ${nameOf(key)} for ${ttlMs} ms with ${error?.code ?? 'ok'} ${value}`,
        )
      }),
    )
  }

  #read(key: number, isFinal: boolean): void {
    const sentMs = this.#cluster.clock.now()
    this.#send((instance, done) =>
      instance.node.cache.execute(getOf(nameOf(key)), (_error, outcome) => {
        done()
        const value = outcome?.entry?.valueBytes().toString()
        if (value !== undefined)
          this.#check(nameOf(key), `read through ${instance.name}, has "${value}"`, value, sentMs, isFinal)
      }),
    )
  }

  #check(name: string, found: string, value: string, sentMs: number, isFinal: boolean): void {
    const what = `${name}, ${found}`
    const { exemptions, verdict } = this.#parts
    const written = this.#written.get(value)
    if (written === undefined) {
      verdict.broken('no phantom writes', `${what}, which was never written`)
      return
    }
    const { ttlMs, acknowledgedMs } = written
    if (!Number.isFinite(acknowledgedMs)) return
    const expiredForMs = sentMs - acknowledgedMs - ttlMs
    const span = { fromMs: written.sentMs, toMs: this.#cluster.clock.now() }
    if (ttlMs > 0 && expiredForMs > 0) {
      verdict.brokenUnless(
        () => exemptions.ofTiming(expiredForMs, span),
        'expired stays expired',
        `${what}, with a TTL of ${ttlMs} ms, ${Math.round(expiredForMs)} ms after it expired`,
      )
    }
    const removals = this.#removals.filter(
      ({ prefix, tag, beganMs }) =>
        name.startsWith(prefix) && (tag === '' || tag === written.tag) && beganMs > acknowledgedMs,
    )
    // If it did not reach all members, it can be lost with the member that executed it.
    const before = removals.find(({ beganMs, answeredMs, instance, reachedAll }) => {
      if (reachedAll) return answeredMs <= sentMs
      const span = { fromMs: beganMs, toMs: answeredMs }
      return isFinal && !instance.clock.dead && !exemptions.ofOrder(name, beganMs - acknowledgedMs, span)
    })
    if (before !== undefined) {
      const kind =
        before.prefix + before.tag === '' ? 'a flush' : `the invalidation of ${before.tag || `${before.prefix}*`}`
      verdict.broken(
        'flushed stays flushed',
        `${what}, acknowledged ${Math.round(before.beganMs - acknowledgedMs)} ms before ${kind}`,
      )
    }
  }

  /** Other clients may lose their earlier writes, and those that they send during the flush. */
  #flush(): void {
    const { timeline, trace } = this.#parts
    const { clock } = this.#cluster
    const beganMs = clock.now()
    const span = { fromMs: beganMs, toMs: Number.POSITIVE_INFINITY }
    timeline.flushes.push(span)
    this.#send((instance, done) =>
      instance.node.cache.flush((error, result) => {
        done()
        trace.effect(`${instance.name} answers flush with ${error?.code ?? 'ok'}`)
        span.toMs = clock.now()
        if (error === null) this.#removed('', beganMs, instance, result)
      }),
    )
  }

  /** Invalidates a quarter of the keys, and reads some of them as soon as that is answered. */
  #invalidate(digit: number): void {
    const prefix = nameOf(digit)
    const beganMs = this.#cluster.clock.now()
    this.#send((instance, done) =>
      instance.node.cache.invalidate(Buffer.from(prefix), (error, result) => {
        done()
        this.#parts.trace.effect(`${instance.name} answers invalidation of ${prefix} with ${error?.code ?? 'ok'}`)
        if (error !== null) return
        this.#removed(prefix, beganMs, instance, result)
        for (let i = 0; i < INVALIDATED_READS; i++) this.#read(10 * digit + i, false)
      }),
    )
  }

  /** Invalidates a tag, and reads the last keys with it as soon as that is answered. */
  #invalidateTag(tag: string): void {
    const beganMs = this.#cluster.clock.now()
    this.#send((instance, done) =>
      instance.node.cache.invalidate({ tags: [Buffer.from(tag)] }, (error, result) => {
        done()
        this.#parts.trace.effect(`${instance.name} answers invalidation of the tag ${tag} with ${error?.code ?? 'ok'}`)
        if (error !== null) return
        this.#removed('', beganMs, instance, result, tag)
        const tagged = [...this.#written.values()].filter((written) => written.tag === tag)
        for (const { key } of tagged.slice(-INVALIDATED_READS)) this.#read(key, false)
      }),
    )
  }

  /**
   * Records a flush or an invalidation. A member that was unreachable or unknown keeps serving old
   * values until it learns of the removal.
   */
  #removed(
    prefix: string,
    beganMs: number,
    instance: Instance,
    result: InvalidationResult | null,
    tag: string = '',
  ): void {
    const knowsAll = instance.node.internals.replication.otherMembers().length + 1 === this.#cluster.instances.size
    const reachedAll = result?.unreached.length === 0 && knowsAll
    this.#removals.push({ prefix, tag, beganMs, answeredMs: this.#cluster.clock.now(), instance, reachedAll })
  }

  /**
   * Calls `send` at a random member that accepts requests, if there is one. `send` calls `done`
   * when it has the response. Otherwise the request times out.
   */
  #send(send: (instance: Instance, done: () => void) => void): void {
    const instances = [...this.#cluster.instances.values()].filter(({ accepting }) => accepting)
    const instance = instances[Math.floor(this.#cluster.random.next() * instances.length)]
    if (instance === undefined) return
    this.#inFlight++
    const done = (): void => {
      if (!waiting) return
      waiting = false
      this.#inFlight--
      timer.cancel()
    }
    let waiting = true
    const timer = this.#cluster.clock.after(TIMEOUT_MS, done)
    instance.clock.run(() => send(instance, done))
  }
}

function nameOf(key: number): string {
  return `${EXPIRING_PREFIX}${key}`
}
