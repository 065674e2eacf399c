/**
 * Fleeting clients: they write keys that expire soon, read them again, and now and then flush the
 * cache or invalidate a prefix or a tag. What is past its time, or was written before that, is
 * never to be read again: not while members come and go, and not at rest.
 *
 * Only what was acknowledged counts, and only where all clocks agree. If a flush or an invalidation
 * did not reach all members, it is judged at rest: the other side of a cut has not heard of it.
 */

import type { FlushResult } from '../../../src/cache/cache.ts'
import { ACK_REPLICA, EXPIRY_IN } from '../../../src/cache/operation.ts'
import { tagList } from '../../../src/lib/tags.ts'
import type { Cluster, Life } from '../../support/cluster.ts'
import { getOf, setOf } from '../../support/operations.ts'
import type { Clients } from './clients.ts'
import type { Plan } from './plan.ts'
import type { Trace } from './trace.ts'
import type { Verdict } from './verdict.ts'

const INTERVAL_MS = 60
const KEYS = 40
const SHORTEST_MS = 500
const LONGEST_MS = 6000
/** Members' clocks agree to within less, where the machines' do. */
const CLOCK_DOUBT_MS = 500
const FLUSH_SHARE = 0.01
const INVALIDATION_SHARE = 0.03
const INVALIDATED_READS = 5
const TAG_SHARE = 0.05
/** Each write has one of these, whatever the previous value had. Empty: no tag. */
const TAGS = ['', 'a', 'b']
/** Requests under way at a time, at most; what is not answered within so long is given up. */
export const FLEETING_CLIENTS = 4
/** How their keys begin. */
export const FLEETING = 'fleeting-'
const TIMEOUT_MS = 8000
/** What is written within a quarter of a second after a flush is flushed with it. */
const FLUSH_MARGIN_MS = 500

interface Written {
  readonly key: number
  readonly tag: string
  readonly sentMs: number
  /** For how long it is to live; 0 for ever. */
  readonly ttlMs: number
  /** Infinite while it has not been. */
  acknowledgedMs: number
}

interface Removal {
  /** Of the keys. Empty for a flush and for a tag. */
  readonly prefix: string
  /** Empty for all values. */
  readonly tag: string
  readonly beganMs: number
  readonly answeredMs: number
  readonly life: Life
  /** Every member has confirmed it. */
  readonly whole: boolean
}

interface FleetingParts {
  readonly clients: Clients
  readonly trace: Trace
  readonly verdict: Verdict
}

export class Fleeting {
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #parts: FleetingParts
  /** By value: no two writes have the same. */
  readonly #written = new Map<string, Written>()
  /** Flushes and invalidations that were answered. */
  readonly #removals: Removal[] = []
  #writing = false
  #underWay = 0

  constructor(cluster: Cluster, plan: Plan, parts: FleetingParts) {
    this.#cluster = cluster
    this.#plan = plan
    this.#parts = parts
  }

  start(): void {
    if (this.#plan.kind !== 'fleeting') return
    this.#writing = true
    this.#later()
  }

  stop(): void {
    this.#writing = false
  }

  /** Reads every key at rest, when all that was to expire has expired. */
  judge(): void {
    if (this.#plan.kind !== 'fleeting') return
    this.#cluster.clock.advance(LONGEST_MS + CLOCK_DOUBT_MS)
    for (let key = 0; key < KEYS; key++) this.#read(key, true)
    this.#cluster.runUntil(() => this.#underWay === 0, 2 * TIMEOUT_MS, 'fleeting keys to be read')
  }

  #act(): void {
    if (!this.#writing) return
    this.#later()
    if (this.#underWay >= FLEETING_CLIENTS) return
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
    const operation = setOf(nameOf(key), value, { ack: ACK_REPLICA, ...(ttlMs === 0 ? {} : { expiry: EXPIRY_IN, expiryMs: ttlMs }) })
    if (tag !== '') operation.setTags(tagList([Buffer.from(tag)]))
    this.#at((life, over) =>
      life.node.cache.execute(operation, (error) => {
        over()
        if (error === null) written.acknowledgedMs = clock.now()
        this.#parts.trace.effect(`${life.name} answers set of ${nameOf(key)} for ${ttlMs} ms with ${error?.code ?? 'ok'} ${value}`)
      }),
    )
  }

  #read(key: number, atRest: boolean): void {
    const sentMs = this.#cluster.clock.now()
    this.#at((life, over) =>
      life.node.cache.execute(getOf(nameOf(key)), (_error, outcome) => {
        over()
        const value = outcome?.entry?.valueBytes().toString()
        if (value !== undefined) this.#judge(nameOf(key), `read through ${life.name}, has "${value}"`, value, sentMs, atRest)
      }),
    )
  }

  #judge(name: string, found: string, value: string, sentMs: number, atRest: boolean): void {
    const what = `${name}, ${found}`
    const { verdict } = this.#parts
    const written = this.#written.get(value)
    if (written === undefined) {
      verdict.broken('no phantom writes', `${what}, which was never written`)
      return
    }
    const { ttlMs, acknowledgedMs } = written
    if (!this.#plan.strict.ordered || !Number.isFinite(acknowledgedMs)) return
    const overMs = sentMs - acknowledgedMs - ttlMs
    if (ttlMs > 0 && overMs > CLOCK_DOUBT_MS) {
      verdict.broken('expired stays expired', `${what}, which was to live for ${ttlMs} ms, ${Math.round(overMs)} ms after its end`)
    }
    const removals = this.#removals.filter(
      ({ prefix, tag, beganMs }) => name.startsWith(prefix) && (tag === '' || tag === written.tag) && beganMs > acknowledgedMs,
    )
    // If it did not reach all members, it can be lost with the member that executed it.
    const before = removals.find(({ answeredMs, life, whole }) => (atRest ? whole || !life.clock.dead : whole && answeredMs <= sentMs))
    if (before !== undefined) {
      const kind = before.prefix + before.tag === '' ? 'a flush' : `the invalidation of ${before.tag || `${before.prefix}*`}`
      verdict.broken('flushed stays flushed', `${what}, acknowledged ${Math.round(before.beganMs - acknowledgedMs)} ms before ${kind}`)
    }
  }

  /** What was written before, and what is written until it is over, need not be there any more. */
  #flush(): void {
    const { clients, trace } = this.#parts
    const { clock } = this.#cluster
    const beganMs = clock.now()
    clients.beginForgetting()
    this.#at((life, over) =>
      life.node.cache.flush((error, result) => {
        over()
        trace.effect(`${life.name} answers flush with ${error?.code ?? 'ok'}`)
        if (error !== null) return
        const whole = this.#removed('', beganMs, life, result)
        if (whole) clock.after(FLUSH_MARGIN_MS, () => clients.endForgetting())
      }),
    )
  }

  /** Invalidates a quarter of the keys, and reads some of them as soon as that is answered. */
  #invalidate(digit: number): void {
    const prefix = nameOf(digit)
    const beganMs = this.#cluster.clock.now()
    this.#at((life, over) =>
      life.node.cache.invalidate(Buffer.from(prefix), (error, result) => {
        over()
        this.#parts.trace.effect(`${life.name} answers invalidation of ${prefix} with ${error?.code ?? 'ok'}`)
        if (error !== null) return
        this.#removed(prefix, beganMs, life, result)
        for (let i = 0; i < INVALIDATED_READS; i++) this.#read(10 * digit + i, false)
      }),
    )
  }

  /** Invalidates a tag, and reads the last keys with it as soon as that is answered. */
  #invalidateTag(tag: string): void {
    const beganMs = this.#cluster.clock.now()
    this.#at((life, over) =>
      life.node.cache.invalidate({ tags: [Buffer.from(tag)] }, (error, result) => {
        over()
        this.#parts.trace.effect(`${life.name} answers invalidation of the tag ${tag} with ${error?.code ?? 'ok'}`)
        if (error !== null) return
        this.#removed('', beganMs, life, result, tag)
        const tagged = [...this.#written.values()].filter((written) => written.tag === tag)
        for (const { key } of tagged.slice(-INVALIDATED_READS)) this.#read(key, false)
      }),
    )
  }

  /**
   * Returns whether every member has confirmed it. Whoever was not reached, or is not known there,
   * goes on below the line until it hears of it.
   */
  #removed(prefix: string, beganMs: number, life: Life, result: FlushResult | null, tag: string = ''): boolean {
    const everybody = life.node.internals.replication.otherMembers().length + 1 === this.#cluster.lives.size
    const whole = result?.unreached.length === 0 && everybody
    this.#removals.push({ prefix, tag, beganMs, answeredMs: this.#cluster.clock.now(), life, whole })
    return whole
  }

  /**
   * Asks any member that takes requests, if there is one: `over` is to be called when it answers,
   * or it has no more to say.
   */
  #at(send: (life: Life, over: () => void) => void): void {
    const lives = [...this.#cluster.lives.values()].filter(({ accepting }) => accepting)
    const life = lives[Math.floor(this.#cluster.random.next() * lives.length)]
    if (life === undefined) return
    this.#underWay++
    const over = (): void => {
      if (!waiting) return
      waiting = false
      this.#underWay--
      timer.cancel()
    }
    let waiting = true
    const timer = this.#cluster.clock.after(TIMEOUT_MS, over)
    life.clock.run(() => send(life, over))
  }
}

function nameOf(key: number): string {
  return `${FLEETING}${key}`
}
