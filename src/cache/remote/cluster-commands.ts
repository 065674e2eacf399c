/**
 * Cluster commands: operations that involve all members, such as counting keys, random keys,
 * invalidation, publish and WAIT.
 */

import { ByteReader, ByteWriter, NO_BYTES } from '../../lib/bytes.ts'
import { Entry } from '../../lib/entry.ts'
import { CacheError } from '../../lib/errors.ts'
import { decodeRule, encodeRule, MAX_RULE_PREFIX_BYTES } from '../../lib/invalidation-rule.ts'
import { SLOT_COUNT } from '../../lib/slot.ts'
import { decodeStamp, encodeStamp } from '../../lib/stamp-codec.ts'
import { DATABASES } from '../../lib/stored-key.ts'
import { decodeTagRules, encodeTagRules, hashTags, MAX_TAGS } from '../../lib/tags.ts'
import { compareStamps, MAX_COUNTER, type Stamp } from '../../lib/version.ts'
import type { FlushResult, Subscriber } from '../cache.ts'
import type { Context } from '../context.ts'
import { writesRefused } from '../execute/operation-check.ts'
import { FLUSH_MARGIN_MS } from '../operation.ts'
import type { FanOut, MemberAnswer, Question } from './fan-out.ts'
import {
  ANSWER_DONE,
  KIND_CLOCK,
  KIND_COUNT,
  KIND_FLUSH,
  KIND_INVALIDATE,
  KIND_INVALIDATE_TAGS,
  KIND_PUBLISH,
  KIND_RANDOM_KEY,
  KIND_SIZE,
  KIND_WAIT,
} from './operation-messages.ts'

/** Timeout for one member's part of a flush or a message. */
const ASK_MS = 1000
/** Interval of attempts while a message cannot be sent. */
const TELL_AGAIN_MS = 50
/** Limit for the time that another member may let this one wait for replicas. */
const MAX_CONFIRM_MS = 3_600_000

/** Number of keys that are counted between two turns of the event loop. */
const COUNT_STEPS = 5000

type InvalidationDone = (error: CacheError | null, result: FlushResult | null) => void

/** The keys with a stored prefix. If there are hashes of tags, only those with one of the tags. */
interface CountQuery {
  readonly prefix: Buffer
  readonly hashes: readonly number[]
}

/** By database. */
type Sizes = readonly number[]

export class ClusterCommands {
  readonly #context: Context
  readonly #planner: FanOut
  readonly #subscribers = new Set<Subscriber>()
  /** The number of keys. */
  readonly #sizes: Question<null, Sizes> = {
    kind: KIND_SIZE,
    writeQuery: () => {},
    readQuery: () => null,
    answer: (_query, done) => done(this.keysHere()),
    writeAnswer: (writer, sizes) => {
      for (const keys of sizes) writer.f64(keys)
    },
    // The previous release has one database.
    readAnswer: (reader) => Array.from({ length: Math.min(DATABASES, reader.remaining / 8) }, () => reader.f64()),
  }
  /** A random key of a database. */
  readonly #randomKeyOf: Question<number, Buffer | null> = {
    kind: KIND_RANDOM_KEY,
    writeQuery: (writer, database) => writer.u8(database),
    readQuery: (reader) => readDatabase(reader) ?? 0,
    answer: (database, done) => this.#randomKeyHere(database, done),
    writeAnswer: (writer, key) => (key === null ? writer.u8(0) : writer.u8(1).block(key)),
    readAnswer: (reader) => (reader.u8() === 1 ? Buffer.from(reader.block()) : null),
  }

  readonly #countOf: Question<CountQuery, number> = {
    kind: KIND_COUNT,
    writeQuery: (writer, { prefix, hashes }) => {
      writer.block(prefix).u8(hashes.length)
      for (const hash of hashes) writer.f64(hash)
    },
    readQuery: (reader) => ({
      prefix: reader.block(MAX_RULE_PREFIX_BYTES),
      hashes: Array.from({ length: reader.u8() }, () => reader.f64()),
    }),
    answer: (query, done) => this.#countHere(query, done),
    writeAnswer: (writer, keys) => writer.f64(keys),
    readAnswer: (reader) => reader.f64(),
  }

  constructor(context: Context, planner: FanOut) {
    this.#context = context
    this.#planner = planner
    const { authority, calls } = context
    planner.serve(this.#sizes)
    planner.serve(this.#randomKeyOf)
    planner.serve(this.#countOf)
    calls.handle(KIND_CLOCK, (_from, _body, respond) => respond?.(stampBody(this.#latest())))
    calls.handle(KIND_FLUSH, (_from, body, respond) => {
      const reader = new ByteReader(body)
      const stamp = decodeStamp(reader)
      this.#flushHere(stamp, readDatabase(reader))
      respond?.(Buffer.of(ANSWER_DONE))
    })
    calls.handle(KIND_INVALIDATE, (_from, body, respond) => {
      authority.invalidate(decodeRule(new ByteReader(body)))
      respond?.(Buffer.of(ANSWER_DONE))
    })
    calls.handle(KIND_INVALIDATE_TAGS, (_from, body, respond) => {
      this.#invalidateTagsHere(body)
      respond?.(Buffer.of(ANSWER_DONE))
    })
    calls.handle(KIND_WAIT, (_from, body, respond) => {
      const reader = new ByteReader(body)
      const wanted = reader.u32()
      const timeoutMs = Math.min(reader.u32(), MAX_CONFIRM_MS)
      const slots = Array.from({ length: Math.min(reader.u32(), SLOT_COUNT) }, () => reader.u16())
      const generation = reader.u48()
      const heard = (replicas: number): void => respond?.(new ByteWriter(16).u32(replicas).toBuffer())
      // If the slot has another primary by now, this member has no replicas of it.
      const isAsked = (slot: number): boolean => authority.executes(slot) && (authority.term(slot)?.generation ?? 0) === generation
      if (slots.every(isAsked)) authority.countInSyncReplicas(slots, wanted, timeoutMs, heard)
      else heard(0)
    })
    calls.handle(KIND_PUBLISH, (_from, body, respond) => {
      const reader = new ByteReader(body)
      const receivers = this.#deliver(reader.block(), reader.block())
      respond?.(new ByteWriter(16).u32(receivers).toBuffer())
    })
  }

  /** The number of keys by database. */
  sizes(done: (error: CacheError | null, sizes: readonly number[]) => void): void {
    this.#planner.ask(this.#sizes, null, (error, answers) => {
      const database = (_: unknown, index: number): number => answers.reduce((sum, { answer }) => sum + (answer[index] ?? 0), 0)
      done(error, Array.from({ length: DATABASES }, database))
    })
  }

  /** Chooses a member by its number of keys, then one of its keys. */
  randomKey(database: number, done: (error: CacheError | null, key: Buffer | null) => void): void {
    this.#planner.ask(this.#sizes, null, (error, answers) => {
      if (error !== null) done(error, null)
      else this.#sampleFrom(database, answers, done)
    })
  }

  /** Flushes a database, or all. See `Cache.flush`. */
  flush(database: number | null, done: InvalidationDone): void {
    this.#stampAboveAll(
      () => FLUSH_MARGIN_MS,
      done,
      (stamp, unreached) => {
        this.#flushHere(stamp, database)
        const body = encodeStamp(new ByteWriter(16), stamp).u8(database ?? DATABASES)
        this.#tellOthers(KIND_FLUSH, body.toBuffer(), unreached, done)
      },
    )
  }

  /** Invalidates the keys with a stored prefix. See `Cache.invalidate`. */
  invalidate(prefix: Buffer, done: InvalidationDone): void {
    if (this.#context.store.rules.isFull) {
      done(new CacheError('TRY_AGAIN', 'too many different prefixes were invalidated in the last seconds'), null)
      return
    }
    // Versions that are ahead of the clock would win against those of writes that had to wait. So
    // this is only accepted if a member may be writing that has not got the rule.
    this.#stampAboveAll(
      (unreached) => (unreached.size > 0 ? FLUSH_MARGIN_MS : 0),
      done,
      ({ ms, counter }, unreached) => {
        const rule = { scope: 'prefix', prefix, ms, counter } as const
        this.#context.authority.invalidate(rule)
        this.#tellOthers(KIND_INVALIDATE, encodeRule(new ByteWriter(64), rule).toBuffer(), unreached, done)
      },
    )
  }

  /** Invalidates the tags with these hashes. See `Cache.invalidate`. */
  invalidateTags(hashes: readonly number[], done: InvalidationDone): void {
    const { hybrid, store } = this.#context
    if (store.tagRules.isFull) {
      done(new CacheError('TRY_AGAIN', 'too many different tags were invalidated in the last seconds'), null)
      return
    }
    this.#stampAboveAll(
      () => 0,
      done,
      (latest, unreached) => {
        // From the clock, so that thousands of commands a second do not add their margins up.
        const aheadMs = hybrid.physicalMs() + FLUSH_MARGIN_MS
        const { ms, counter } = unreached.size > 0 && aheadMs > latest.ms ? { ms: aheadMs, counter: 0 } : latest
        const rules = hashes.map((hash) => ({ ms, counter, hash }))
        const body = encodeTagRules(encodeStamp(new ByteWriter(64), latest), rules).toBuffer()
        this.#invalidateTagsHere(body)
        this.#tellOthers(KIND_INVALIDATE_TAGS, body, unreached, done)
      },
    )
  }

  #invalidateTagsHere(body: Buffer): void {
    const { hybrid, store } = this.#context
    const reader = new ByteReader(body)
    // The clocks of all members, without the margin. The rules must not cover later leases.
    hybrid.observe(decodeStamp(reader))
    store.invalidateTags(decodeTagRules(reader), hybrid.physicalMs())
  }

  /** Reads all keys with the prefix. */
  count(query: CountQuery, done: (error: CacheError | null, keys: number) => void): void {
    this.#planner.ask(this.#countOf, query, (error, answers) => {
      done(
        error,
        answers.reduce((sum, { answer }) => sum + answer, 0),
      )
    })
  }

  /**
   * Asks all members for their clocks, and calls `next` with a stamp that is `marginMs` above them,
   * and with the members that may only be isolated. These keep their entries until they are reached
   * again.
   */
  #stampAboveAll(
    marginMs: (unreached: ReadonlySet<string>) => number,
    done: InvalidationDone,
    next: (stamp: Stamp, unreached: Set<string>) => void,
  ): void {
    if (this.#context.authority.refusesWrites) {
      done(writesRefused(), null)
      return
    }
    const unreached = new Set(this.#context.authority.unreachableMembers())
    let latest = this.#latest()
    this.#askOthers(
      KIND_CLOCK,
      NO_BYTES,
      (name, body) => {
        if (body === null) unreached.add(name)
        else {
          const clock = decodeStamp(new ByteReader(body))
          if (compareStamps(clock, latest) > 0) latest = clock
        }
      },
      () => {
        const margin = marginMs(unreached)
        // Repeated commands must not move the stamp further and further ahead of the clock.
        const isAhead = latest.ms >= this.#context.hybrid.physicalMs() + margin
        next(margin === 0 ? latest : { ms: latest.ms + (isAhead ? 1 : margin), counter: 0 }, unreached)
      },
    )
  }

  #tellOthers(kind: number, body: Buffer, unreached: Set<string>, done: InvalidationDone): void {
    this.#askOthers(
      kind,
      body,
      (name, answer) => {
        // Without the clock of a member, its entries may be above the stamp.
        if (answer === null) unreached.add(name)
      },
      () => done(null, { unreached: [...unreached] }),
    )
  }

  publish(channel: Buffer, message: Buffer, done: (error: CacheError | null, receivers: number) => void): void {
    let receivers = this.#deliver(channel, message)
    const names = this.#context.authority.otherMembers()
    const body = new ByteWriter(16 + channel.length + message.length).block(channel).block(message).toBuffer()
    const untold: string[] = []
    let open = names.length
    const finish = (): void => {
      // Members that have left have no subscribers.
      const there = new Set(this.#context.authority.otherMembers())
      const left = untold.filter((name) => there.has(name)).length
      done(left === 0 ? null : partlyPublished(receivers, left), receivers)
    }
    if (open === 0) finish()
    const untilMs = this.#context.clock.now() + ASK_MS
    for (const name of names) {
      this.#tell(name, body, untilMs, (answer) => {
        if (answer === null) untold.push(name)
        else receivers += new ByteReader(answer).u32()
        if (--open === 0) finish()
      })
    }
  }

  /**
   * Sends a message again as long as it has certainly not been sent, so that nobody gets it twice.
   */
  #tell(name: string, body: Buffer, untilMs: number, done: (answer: Buffer | null) => void): void {
    const leftMs = untilMs - this.#context.clock.now()
    this.#context.calls.call(name, KIND_PUBLISH, body, Math.max(1, leftMs), (failure, answer) => {
      const again = (failure === 'unreachable' || failure === 'busy') && leftMs > TELL_AGAIN_MS
      if (again && this.#context.authority.otherMembers().includes(name)) {
        this.#context.clock.after(TELL_AGAIN_MS, () => this.#tell(name, body, untilMs, done))
      } else done(answer)
    })
  }

  /** See `Cache.confirm`. Each member counts for the slots that it serves. */
  confirm(slots: Iterable<number>, since: number, wanted: number, timeoutMs: number, done: (replicas: number) => void): void {
    const byName = new Map<string | null, number[]>()
    for (const slot of slots) {
      const route = this.#context.authority.route(slot)
      const name = this.#context.authority.ownerChangedAt(slot) > since ? '' : route === 'here' ? null : (route ?? '')
      const list = byName.get(name)
      if (list === undefined) byName.set(name, [slot])
      else list.push(slot)
    }
    // A slot without a primary has no replicas, and a slot with another primary than before may
    // have lost the writes.
    let least = byName.has('') || byName.size === 0 ? 0 : Number.POSITIVE_INFINITY
    byName.delete('')
    let open = byName.size
    const heard = (replicas: number): void => {
      least = Math.min(least, replicas)
      if (--open === 0) done(least)
    }
    if (open === 0) done(0)
    for (const [name, list] of byName) {
      if (name === null) this.#context.authority.countInSyncReplicas(list, wanted, timeoutMs, heard)
      else {
        const body = new ByteWriter(64).u32(wanted).u32(timeoutMs).u32(list.length)
        for (const slot of list) body.u16(slot)
        // The receiver must be the process that is known here. A newer one may have lost the
        // writes.
        body.u48(
          list.reduce((least, slot) => Math.min(least, this.#context.authority.term(slot)?.generation ?? 0), Number.MAX_SAFE_INTEGER),
        )
        this.#context.calls.call(name, KIND_WAIT, body.toBuffer(), timeoutMs + ASK_MS, (_failure, answer) => {
          heard(answer === null ? 0 : new ByteReader(answer).u32())
        })
      }
    }
  }

  subscribe(subscriber: Subscriber): () => void {
    this.#subscribers.add(subscriber)
    return () => this.#subscribers.delete(subscriber)
  }

  /**
   * Chooses among the remaining members. If all keys of a member have expired, another one is
   * chosen.
   */
  #sampleFrom(database: number, sizes: readonly MemberAnswer<Sizes>[], done: (error: CacheError | null, key: Buffer | null) => void): void {
    const keys = sizes.reduce((sum, { answer }) => sum + (answer[database] ?? 0), 0)
    if (keys === 0) {
      done(null, null)
      return
    }
    const sampled = sample(sizes, database, this.#context.random.next() * keys)
    const answered = (error: CacheError | null, [answer]: readonly MemberAnswer<Buffer | null>[]): void => {
      if (error !== null) done(error, null)
      // The member is no longer part of the plan.
      else if (answer === undefined) this.randomKey(database, done)
      else if (answer.answer !== null) done(null, answer.answer)
      else {
        const others = sizes.filter(({ name }) => name !== sampled)
        this.#sampleFrom(database, others, done)
      }
    }
    this.#planner.ask(this.#randomKeyOf, database, answered, (name) => name === sampled)
  }

  #deliver(channel: Buffer, message: Buffer): number {
    let receivers = 0
    for (const subscriber of this.#subscribers) receivers += subscriber(channel, message)
    return receivers
  }

  /**
   * At or above every stamp that was created or stored here. Stamps of a member that is gone may be
   * ahead of every clock.
   */
  #latest(): Stamp {
    const clock = this.#context.hybrid.current()
    const { rules, highestStamp } = this.#context.store
    const latest = compareStamps(clock, highestStamp) > 0 ? clock : highestStamp
    // Stamps above a rule that is ahead of the clock are in its millisecond.
    return compareStamps(latest, rules.highest) > 0 ? latest : { ms: rules.highest.ms, counter: MAX_COUNTER }
  }

  #askOthers(kind: number, body: Buffer, each: (name: string, answer: Buffer | null) => void, done: () => void): void {
    const names = this.#context.authority.otherMembers()
    let open = names.length
    if (open === 0) done()
    for (const name of names) {
      this.#context.calls.call(name, kind, body, ASK_MS, (_failure, answer) => {
        each(name, answer)
        if (--open === 0) done()
      })
    }
  }

  /** `null`: all databases. */
  #flushHere({ ms, counter }: Stamp, flushed: number | null): void {
    const databases = flushed === null ? Array.from({ length: DATABASES }, (_, database) => database) : [flushed]
    for (const database of databases) this.#context.authority.invalidate({ scope: 'database', database, ms, counter })
  }

  #countHere(query: CountQuery, done: (keys: number) => void, after: Buffer | null = null, counted: number = 0): void {
    const { authority, clock, hybrid, store } = this.#context
    const { prefix, hashes } = query
    const found = new Float64Array(MAX_TAGS)
    const hasTag = (entry: Entry): boolean => found.subarray(0, hashTags(entry, found)).some((hash) => hashes.includes(hash))
    let keys = counted
    const next = store.search({ prefix, suffix: NO_BYTES, after }, hybrid.physicalMs(), COUNT_STEPS, (entry, slot) => {
      if (authority.isPrimary(slot) && (hashes.length === 0 || hasTag(entry))) keys++
      return true
    })
    if (next === null) done(keys)
    else clock.soon(() => this.#countHere(query, done, next, keys))
  }

  /** The number of keys in the primary slots of this member, by database. */
  keysHere(): Sizes {
    const sizes: number[] = new Array(DATABASES).fill(0)
    const used = this.#context.store.stats().databases.flatMap(({ entries }, database) => (entries === 0 ? [] : [database]))
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!this.#context.authority.isPrimary(slot)) continue
      for (const database of used) sizes[database] = (sizes[database] as number) + this.#context.store.slotLive(slot, database)
    }
    return sizes
  }

  /**
   * Calls `done` immediately, unless so many entries have expired that the search takes several
   * turns of the event loop.
   */
  #randomKeyHere(database: number, done: (key: Buffer | null) => void): void {
    const into = new Entry()
    const outcome = this.#context.store.randomKey(
      this.#context.hybrid.physicalMs(),
      database,
      (slot) => this.#context.authority.isPrimary(slot),
      into,
    )
    if (outcome === 'unfinished') this.#context.clock.soon(() => this.#randomKeyHere(database, done))
    else done(outcome === 'found' ? Buffer.from(into.keyBytes()) : null)
  }
}

/** The member that has the key with this index, counted over all members. */
function sample(sizes: readonly MemberAnswer<Sizes>[], database: number, handle: number): string | null {
  let below = 0
  for (const { name, answer } of sizes) {
    below += answer[database] ?? 0
    if (handle < below) return name
  }
  return null
}

/** `null` for all databases, which is what the previous release means. */
function readDatabase(reader: ByteReader): number | null {
  const database = reader.remaining > 0 ? reader.u8() : DATABASES
  return database < DATABASES ? database : null
}

function stampBody(stamp: Stamp): Buffer {
  return encodeStamp(new ByteWriter(16), stamp).toBuffer()
}

function partlyPublished(receivers: number, untold: number): CacheError {
  const who = untold === 1 ? 'one member' : `${untold} members`
  return new CacheError('PARTLY_PUBLISHED', `delivered to ${receivers} subscribers; ${who} did not respond and may have more`)
}
