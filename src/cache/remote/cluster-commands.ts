/**
 * Cluster commands: operations that involve all members, such as counting keys, random keys,
 * invalidation, publish and WAIT.
 */

import { NO_BYTES } from '../../lib/bytes.ts'
import { Entry } from '../../model/entry.ts'
import { CacheError, type Done, mapDone } from '../../model/errors.ts'
import type { InvalidationRule } from '../../model/invalidation-rule.ts'
import type { ChangeListener } from '../../model/key-event.ts'
import type { ReplyGate } from '../../model/reply-gate.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { DATABASES } from '../../model/stored-key.ts'
import { hashTags, MAX_TAGS, type TagRule } from '../../model/tags.ts'
import { compareStamps, laterStamp, MAX_COUNTER, type Stamp } from '../../model/version.ts'
import { isBallot } from '../../placement/index.ts'
import type { Cluster, DatabaseSize, FlushResult, InvalidationResult, Subscriber } from '../cache.ts'
import type { Context } from '../context.ts'
import { DiskWait, notOnDisk } from '../execute/disk-wait.ts'
import { writesRefused } from '../execute/operation-check.ts'
import type { WriteGate } from '../execute/write-gate.ts'
import { FLUSH_MARGIN_MS } from '../operation.ts'
import { ASK_MS, CONFIRM_SHARE, COUNT_STEPS, FAN_OUT_RETRY_MS, PUBLISH_RETRY_MS } from '../options.ts'
import type { SlotOwnership } from '../ownership.ts'
import {
  CLOCK,
  type Clocks,
  COUNT,
  FLUSH,
  INVALIDATE,
  INVALIDATE_TAGS,
  PUBLISH,
  RANDOM_KEY,
  SIZE,
} from './call-table.ts'
import type { FanOut, MemberResponse, Question } from './fan-out.ts'
import { type Call, gather, MemberCalls } from './member-calls.ts'
import type { MessageWait } from './message-wait.ts'
import { WaitForReplicas } from './wait-for-replicas.ts'

/**
 * Selects the keys that begin with `prefix`, which includes the database prefix. If `hashes` is not
 * empty, only keys with one of these hashed tags are selected.
 */
interface CountQuery {
  readonly prefix: Buffer
  readonly hashes: readonly number[]
}

/** The sizes of all databases, indexed by their number. */
type Sizes = readonly DatabaseSize[]

export class ClusterCommands implements Cluster {
  readonly replyGate: ReplyGate
  readonly #context: Context
  readonly #fanOut: FanOut
  readonly #messages: MessageWait
  readonly #disk: DiskWait
  readonly #gate: WriteGate
  readonly #subscribers = new Set<Subscriber>()
  readonly #calls: MemberCalls
  readonly #waitForReplicas: WaitForReplicas
  readonly #sizes: Question<void, Sizes>
  readonly #randomKeyOf: Question<number, Buffer | null>
  readonly #countOf: Question<CountQuery, number>
  /** The callers that wait for the next count of the keys. */
  readonly #sizeCallers: Done<readonly MemberResponse<Sizes>[]>[] = []
  #isCounting = false

  constructor(context: Context, fanOut: FanOut, messages: MessageWait, gate: WriteGate) {
    const { ownership } = context
    const calls = new MemberCalls(context.calls)
    this.replyGate = ownership.replyGate
    this.#context = context
    this.#fanOut = fanOut
    this.#messages = messages
    this.#gate = gate
    this.#disk = new DiskWait(context.store)
    this.#calls = calls
    this.#waitForReplicas = new WaitForReplicas(context)
    this.#sizes = fanOut.serve(SIZE, (_query, done) => done(this.sizesHere()))
    this.#randomKeyOf = fanOut.serve(RANDOM_KEY, (database, done) => this.#randomKeyHere(database, done))
    this.#countOf = fanOut.serve(COUNT, (query, done) => this.#countHere(query, done))
    calls.handle(CLOCK, (asked, respond) => respond({ ...this.#clockHere(asked), isDiskFailing: this.#isDiskFailing }))
    this.#handleChange(FLUSH, ({ stamp, database }) => this.#flushHere(stamp, database))
    this.#handleChange(INVALIDATE, (rule) => ownership.invalidate(rule))
    this.#handleChange(INVALIDATE_TAGS, ({ latest, rules }) => this.#invalidateTagsHere(latest, rules))
    calls.handle(PUBLISH, ({ channel, message }, respond) => respond(this.#deliver(channel, message)))
  }

  /**
   * Registers the handler for a flush or an invalidation. With `persistSync: always`, the handler
   * responds only once the change is on disk. If the disk then fails, no response is sent, so the
   * caller times out and reports this member as not reached.
   */
  #handleChange<Request>(call: Call<Request, void>, change: (request: Request) => void): void {
    this.#calls.handle(call, (request, respond) => {
      change(request)
      this.#sync(ASK_MS, (error) => {
        if (error === null) respond()
      })
    })
  }

  sync(done: (error: CacheError | null) => void): void {
    this.#sync(this.#context.forwardTimeoutMs * CONFIRM_SHARE, done)
  }

  #sync(timeoutMs: number, done: (error: CacheError | null) => void): void {
    const synced = this.#disk.join(timeoutMs, done)
    // A script cannot wait. Its own reply passes the gate.
    if (this.#context.store.unit.isOpen) synced(null)
    else this.replyGate.after(() => synced(null))
  }

  sizes(done: Done<Sizes>): void {
    this.#sizesByMember(mapDone(done, totalSizes))
  }

  /**
   * Counts the keys of each database at each member. Only one count runs at a time, because many
   * clients send INFO when they connect, so thousands may ask during a failover. All callers share
   * the next count that begins after their call. If the running count fails, they get its error.
   */
  #sizesByMember(done: Done<readonly MemberResponse<Sizes>[]>): void {
    this.#sizeCallers.push(done)
    if (!this.#isCounting) this.#countSoon()
  }

  /** Messages leave at the end of the turn anyway, so further callers may join until then. */
  #countSoon(): void {
    this.#isCounting = true
    if (this.#context.ownership.primarySlots.size === SLOT_COUNT) this.#count()
    else this.#context.clock.soon(() => this.#count())
  }

  #count(): void {
    const callers = this.#sizeCallers.splice(0)
    this.#fanOut.ask(this.#sizes, undefined, (error, responses) => {
      this.#isCounting = false
      if (error !== null) {
        for (const done of callers.concat(this.#sizeCallers.splice(0))) done(error, null)
        return
      }
      if (this.#sizeCallers.length > 0) this.#countSoon()
      for (const done of callers) done(null, responses)
    })
  }

  /** Chooses a member at random, weighted by its number of keys, and then one of its keys. */
  randomKey(database: number, done: Done<Buffer | null>): void {
    this.#sizesByMember((error, responses) => {
      if (error !== null) done(error, null)
      else this.#sampleFrom(database, responses, done)
    })
  }

  /** Flushes one database, or all databases if `database` equals `DATABASES`. See `Cache.flush`. */
  flush(database: number, done: Done<FlushResult>): void {
    const { ownership } = this.#context
    const told = mapDone(done, ({ unreached }: InvalidationResult) => ({
      unreached,
      mayBeUndone: mayUndoFlush(ownership, unreached),
    }))
    this.#askClocks(null, told, (clocks, unreached) => {
      const stamp = withMargin(clocks)
      this.#flushHere(stamp, database)
      this.#tellOthers(FLUSH, { stamp, database }, unreached, told)
    })
  }

  /**
   * Flushes an unsharded database synchronously. Other flushes first ask all members for their
   * clocks, to find the highest version to delete. Here that is unnecessary, because this member is
   * the primary of all entries.
   */
  flushAtOnce(database: number): void {
    if (this.#context.ownership.refusesWrites) throw writesRefused()
    if (this.#gate.refuses && this.#context.store.unit.admission !== 'admitted') throw this.#gate.refusal()
    const stamp = withMargin(this.#clockHere(null))
    this.#flushHere(stamp, database)
    this.#tellOthers(FLUSH, { stamp, database }, [], () => {})
  }

  /**
   * Invalidates the keys that begin with `prefix`, which includes the database prefix. See
   * `Cache.invalidate`.
   */
  invalidate(prefix: Buffer, done: Done<InvalidationResult>): void {
    if (this.#context.store.rules.isFull) {
      done(new CacheError('TRY_AGAIN', 'too many different prefixes were invalidated in the last seconds'), null)
      return
    }
    this.#askClocks(prefix, done, (clocks, unreached) => {
      const invalidateUpTo = ({ ms, counter }: Stamp): void => {
        const rule = { scope: 'prefix', prefix, ms, counter } as const
        this.#context.ownership.invalidate(rule)
        this.#tellOthers(INVALIDATE, rule, unreached, done)
      }
      // If some members were not reached, their clocks are unknown, so a safety margin is added to
      // the timestamp of the invalidation rule. Wait until that margin has passed before applying
      // the rule. A rule dated in the future would force new writes to take future versions, which
      // would wrongly win over later writes on the unreached members.
      if (unreached.length === 0) invalidateUpTo(clocks.latest)
      else this.#context.clock.after(FLUSH_MARGIN_MS, () => invalidateUpTo(withMargin(clocks)))
    })
  }

  /** Invalidates the tags with these hashes. See `Cache.invalidate`. */
  invalidateTags(hashes: readonly number[], done: Done<InvalidationResult>): void {
    const { hybrid, store } = this.#context
    if (store.tagRules.isFull) {
      done(new CacheError('TRY_AGAIN', 'too many different tags were invalidated in the last seconds'), null)
      return
    }
    this.#askClocks(null, done, ({ latest }, unreached) => {
      // If some members were not reached, their clocks are unknown, so the invalidation is dated
      // ahead by a safety margin. The margin is added to this member's clock, not to the highest
      // known version timestamp (`latest`). That timestamp may already include the margin of an
      // earlier invalidation, so margins would accumulate.
      const aheadMs = hybrid.stampMs() + FLUSH_MARGIN_MS
      const { ms, counter } = unreached.length > 0 && aheadMs > latest.ms ? { ms: aheadMs, counter: 0 } : latest
      const rules = hashes.map((hash) => ({ ms, counter, hash }))
      this.#invalidateTagsHere(latest, rules)
      this.#tellOthers(INVALIDATE_TAGS, { latest, rules }, unreached, done)
    })
  }

  #invalidateTagsHere(latest: Stamp, rules: readonly TagRule[]): void {
    const { hybrid, store } = this.#context
    // Advance the clock past `latest`, the highest version timestamp of all members (without any
    // safety margin of these rules). Otherwise a stampede lease that is granted after this
    // invalidation could get an earlier timestamp, and the invalidation would hide the value that
    // is computed under the lease.
    hybrid.observe(latest)
    store.invalidateTags(rules, hybrid.physicalMs())
  }

  /** Counts the matching keys on all members. Each member reads all its keys with the prefix. */
  count(query: CountQuery, done: Done<number>): void {
    this.#fanOut.ask(
      this.#countOf,
      query,
      mapDone(done, (responses) => sum(responses.map(({ response }) => response))),
    )
  }

  /**
   * Asks all members for their clocks. Calls `next` with the highest values, and with the names of
   * the members that were not reached. An unreached member may only be cut off by a partition, and
   * then keeps its entries until it reconnects.
   */
  #askClocks(
    prefix: Buffer | null,
    done: Done<InvalidationResult>,
    next: (clocks: Clocks, unreached: readonly string[]) => void,
    untilMs: number = this.#context.clock.now() + this.#context.forwardTimeoutMs,
  ): void {
    const { clock, hybrid, ownership } = this.#context
    // Before this member has joined, it knows neither the other members nor their time, so wait.
    if (!ownership.hasJoined) {
      if (clock.now() < untilMs) clock.after(FAN_OUT_RETRY_MS, () => this.#askClocks(prefix, done, next, untilMs))
      else done(new CacheError('TRY_AGAIN', 'this member has not joined its cluster yet'), null)
      return
    }
    if (ownership.refusesWrites) {
      done(writesRefused(), null)
      return
    }
    if (this.#isDiskFailing) {
      done(this.#gate.refusal(), null)
      return
    }
    const asked = prefix && ({ scope: 'prefix', prefix, ms: hybrid.stampMs(), counter: 0 } as const)
    const [names, unreachable, own] = [ownership.otherMembers(), ownership.unreachableMembers(), this.#clockHere(asked)]
    this.#calls.callAll(names, CLOCK, asked, ASK_MS, (clocks) => {
      if (clocks.values().some(({ isDiskFailing }) => isDiskFailing)) {
        // For a prefix, the `CLOCK` call has already invalidated the keys in memory. So report that
        // the change is not on disk, rather than that it was refused.
        done(prefix === null ? this.#gate.refusal() : notOnDisk(), null)
        return
      }
      // Report members that did not answer as unreached. Their clocks are unknown, so they may hold
      // entries that are newer than the timestamp of the flush or invalidation, and that therefore
      // survive it.
      next([...clocks.values()].reduce(laterClocks, own), [
        ...unreachable,
        ...names.filter((name) => !clocks.has(name)),
      ])
    })
  }

  /** Whether the volume refuses writes, and this member is a primary. A replica refuses nothing. */
  get #isDiskFailing(): boolean {
    return this.#gate.refuses && this.#context.ownership.primarySlots.size > 0
  }

  /**
   * Returns this member's clocks, as the first step of a flush or invalidation. The second step
   * applies a rule that covers all versions up to the highest of these clocks. If `asked` is given,
   * the keys with its prefix are already invalidated now. Otherwise an EXPIRE between the two steps
   * could give an old value a newer version, and that value would survive.
   */
  #clockHere(asked: InvalidationRule | null): Clocks {
    const { ownership, hybrid } = this.#context
    const latest = this.#latest()
    // Do not invalidate the keys if the request arrives after its timeout. The client may already
    // have its response, and values that the client has written since would be hidden.
    if (asked !== null && hybrid.stampMs() < asked.ms + ASK_MS) ownership.invalidate({ ...asked, ...latest })
    return { latest, stampMs: hybrid.settled ? hybrid.stampMs() : 0 }
  }

  #tellOthers<Request>(
    call: Call<Request, void>,
    request: Request,
    unreached: readonly string[],
    done: Done<InvalidationResult>,
  ): void {
    const names = this.#context.ownership.otherMembers()
    this.#calls.callAll(names, call, request, ASK_MS, (told) => {
      const result = { unreached: [...new Set([...unreached, ...names.filter((name) => !told.has(name))])] }
      // A store refuses writes only a moment after it has lost its majority.
      if (result.unreached.length > told.size && this.#context.ownership.lacksQuorum(told.keys()))
        done(new CacheError('NOT_CONFIRMED', 'executed here, but no majority of the members has confirmed it'), null)
      else this.sync((error) => (error === null ? done(null, result) : done(error, null)))
    })
  }

  get alone(): boolean {
    return this.#context.ownership.otherMembers().length === 0
  }

  get others(): readonly string[] {
    return this.#context.ownership.otherMembers()
  }

  get cachedNowMs(): number {
    return this.#context.clock.cachedNow()
  }

  observe(listener: ChangeListener, ready: () => void): () => void {
    return this.#context.ownership.observe(listener, ready)
  }

  publish(channel: Buffer, message: Buffer, done: Done<number>, sent?: () => void): void {
    const { calls, ownership, clock, forwardTimeoutMs } = this.#context
    let receivers = this.#deliver(channel, message)
    const names = ownership.otherMembers()
    // Copy the bytes for other members, because the caller may reuse them before a retry.
    const request =
      names.length === 0 ? { channel, message } : { channel: Buffer.from(channel), message: Buffer.from(message) }
    // Keep trying for `forwardTimeoutMs`. That is long enough for a starting member to open its
    // connections, and for a failed member to be declared dead.
    const untilMs = clock.now() + forwardTimeoutMs
    let isSent = names.every((name) => calls.isOpen(name))
    const tell = (name: string, told: (untold: string | null) => void): void => {
      // After a failed call, pause and then check again, instead of failing the PUBLISH at once.
      // The receiver may be leaving the cluster, and its connection can close before gossip reports
      // that it has left.
      const later = (next: () => void): void => {
        if (untilMs - clock.now() <= PUBLISH_RETRY_MS || !ownership.otherMembers().includes(name)) told(name)
        else clock.after(PUBLISH_RETRY_MS, next)
      }
      const awaitLeave = (): void => later(awaitLeave)
      this.#calls.call(name, PUBLISH, request, Math.max(1, untilMs - clock.now()), (failure, count) => {
        receivers += count ?? 0
        isSent &&= failure === null
        if (failure === null) told(null)
        // Resend only if the first attempt was certainly not sent, so that no subscriber gets the
        // message twice.
        else if (failure === 'unreachable' || failure === 'busy') later(() => tell(name, told))
        else awaitLeave()
      })
    }
    const number = this.#messages.begin()
    gather(names, tell, (untold) => {
      this.#messages.end(number)
      // Ignore the members that have left the cluster meanwhile, because they have no subscribers.
      const left = ownership.otherMembers().filter((name) => untold.includes(name)).length
      if (left === 0) done(null, receivers)
      else done(partlyPublished(receivers, left), null)
    })
    if (isSent) sent?.()
  }

  ask<Q, R>(members: readonly string[], call: Call<Q, R>, question: Q, done: Done<readonly R[]>): void {
    const { clock, forwardTimeoutMs } = this.#context
    const untilMs = clock.now() + forwardTimeoutMs
    const responses: R[] = []
    const ask = (name: string, asked: (isSilent: boolean) => void): void =>
      this.#calls.call(name, call, question, Math.max(1, untilMs - clock.now()), (failure, response) => {
        if (failure === null) responses.push(response as R)
        if (failure === null || !this.others.includes(name)) asked(false)
        // Retry after a pause. Gossip can list a member as alive before its connection has opened,
        // or after its connection has closed.
        else if (untilMs - clock.now() > PUBLISH_RETRY_MS) clock.after(PUBLISH_RETRY_MS, () => ask(name, asked))
        else asked(true)
      })
    gather(members, ask, (silent) => {
      if (!silent.includes(true)) done(null, responses)
      else done(new CacheError('TRY_AGAIN', `a member did not respond within ${forwardTimeoutMs} ms`), null)
    })
  }

  answer<Q, R>(call: Call<Q, R>, handler: (question: Q, respond: (response: R) => void) => void): void {
    this.#calls.handle(call, handler)
  }

  confirm(
    slots: Iterable<number>,
    sinceMs: number,
    wanted: number,
    timeoutMs: number,
    done: (replicas: number) => void,
  ): void {
    this.#waitForReplicas.count(slots, sinceMs, wanted, timeoutMs, done)
  }

  subscribe(subscriber: Subscriber): () => void {
    this.#subscribers.add(subscriber)
    return () => this.#subscribers.delete(subscriber)
  }

  /**
   * Gets a random key from one of the members in `sizes`, weighted by their numbers of keys. If all
   * keys of that member have expired, tries another member.
   */
  #sampleFrom(database: number, sizes: readonly MemberResponse<Sizes>[], done: Done<Buffer | null>): void {
    const keys = sum(sizes.map(({ response }) => response[database]?.keys ?? 0))
    if (keys === 0) {
      done(null, null)
      return
    }
    const sampled = sample(sizes, database, this.#context.random.next() * keys)
    const answered: Done<readonly MemberResponse<Buffer | null>[]> = (error, responses) => {
      if (error !== null) done(error, null)
      // The chosen member is no longer primary of any slot, so start again.
      else if (responses[0] === undefined) this.randomKey(database, done)
      else if (responses[0].response !== null) done(null, responses[0].response)
      else {
        const others = sizes.filter(({ name }) => name !== sampled)
        this.#sampleFrom(database, others, done)
      }
    }
    this.#fanOut.ask(this.#randomKeyOf, database, answered, (name) => name === sampled)
  }

  #deliver(channel: Buffer, message: Buffer): number {
    let receivers = 0
    for (const subscriber of this.#subscribers) receivers += subscriber(channel, message)
    return receivers
  }

  /**
   * Returns a version timestamp that is at least as high as every timestamp that was created or
   * stored on this member. The clock alone is not enough, because entries from a member that is
   * gone may have timestamps ahead of every clock.
   */
  #latest(): Stamp {
    const clock = this.#context.hybrid.current()
    const { rules, highestStamp } = this.#context.store
    const latest = compareStamps(clock, highestStamp) > 0 ? clock : highestStamp
    // If an invalidation rule is dated ahead of the clock, later writes get timestamps with the
    // rule's millisecond and higher counters. Return the highest timestamp of that millisecond, so
    // that it is not below any of these writes.
    return compareStamps(latest, rules.highest) > 0 ? latest : { ms: rules.highest.ms, counter: MAX_COUNTER }
  }

  #flushHere({ ms, counter }: Stamp, flushed: number): void {
    const databases = flushed < DATABASES ? [flushed] : Array.from({ length: DATABASES }, (_, database) => database)
    for (const database of databases) this.#context.ownership.invalidate({ scope: 'database', database, ms, counter })
  }

  #countHere(query: CountQuery, done: (keys: number) => void): void {
    const { ownership, clock, hybrid, store } = this.#context
    const { prefix, hashes } = query
    const found = new Float64Array(MAX_TAGS)
    const hasTag = (entry: Entry): boolean =>
      found.subarray(0, hashTags(entry, found)).some((hash) => hashes.includes(hash))
    const pass = store.beginPass({ prefix, suffix: NO_BYTES, after: null }, (slot) => ownership.isPrimary(slot))
    let keys = 0
    const count = (entry: Entry): void => {
      if (hashes.length === 0 || hasTag(entry)) keys++
    }
    const step = (): void => {
      if (pass(hybrid.physicalMs(), COUNT_STEPS, count)) done(keys)
      else clock.queue.add(step)
    }
    clock.queue.add(step)
  }

  sizesHere(): Sizes {
    const { ownership, store } = this.#context
    return store.sizesIn(ownership.primarySlots)
  }

  /**
   * Finds a random key in this member's primary slots. Calls `done` immediately, unless so many
   * entries have expired that the search takes several turns of the event loop.
   */
  #randomKeyHere(database: number, done: (key: Buffer | null) => void): void {
    const into = new Entry()
    const outcome = this.#context.store.randomKey(
      this.#context.hybrid.physicalMs(),
      database,
      (slot) => this.#context.ownership.isPrimary(slot),
      into,
    )
    if (outcome === 'unfinished') this.#context.clock.queue.add(() => this.#randomKeyHere(database, done))
    else done(outcome === 'found' ? Buffer.from(into.keyBytes()) : null)
  }
}

/**
 * Returns the member that holds key number `index`, counting the keys of all members in sequence.
 */
function sample(sizes: readonly MemberResponse<Sizes>[], database: number, index: number): string | null {
  let below = 0
  for (const { name, response } of sizes) {
    below += response[database]?.keys ?? 0
    if (index < below) return name
  }
  return null
}

function totalSizes(members: readonly MemberResponse<Sizes>[]): Sizes {
  return members.map(({ response }) => response).reduce(addSizes)
}

function addSizes(one: Sizes, other: Sizes): Sizes {
  return one.map(({ keys, expiring }, database) => ({
    keys: keys + (other[database]?.keys ?? 0),
    expiring: expiring + (other[database]?.expiring ?? 0),
  }))
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0)
}

function partlyPublished(receivers: number, untold: number): CacheError {
  const who = untold === 1 ? 'one member' : `${untold} members`
  return new CacheError(
    'PARTLY_PUBLISHED',
    `delivered to ${receivers} subscribers; ${who} did not respond and may have more`,
  )
}

/**
 * Whether flushed keys can return from the members that the flush did not reach. O(slots).
 *
 * An unreached member learns of the flush as soon as it connects to a member that has it. So its
 * keys matter only while a slot has not failed over, or if the unreached members could take over
 * without the flush: they are a majority of all members, or half of the live ones.
 */
export function mayUndoFlush(
  ownership: Pick<SlotOwnership, 'otherMembers' | 'term'>,
  unreached: readonly string[],
): boolean {
  if (unreached.length === 0) return false
  const others = ownership.otherMembers()
  const unreachedLive = others.filter((name) => unreached.includes(name)).length
  const reached = 1 + others.length - unreachedLive
  if (unreached.length > reached || unreachedLive >= reached) return true
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const term = ownership.term(slot)
    if (term === null || isBallot(term) || unreached.includes(term.name)) return true
  }
  return false
}

function laterClocks(one: Clocks, other: Clocks): Clocks {
  return { latest: laterStamp(one.latest, other.latest), stampMs: Math.max(one.stampMs, other.stampMs) }
}

/**
 * Returns the timestamp up to which a flush or invalidation removes entries. It is above the
 * highest known version timestamp (`latest`), and at least `FLUSH_MARGIN_MS` ahead of the fastest
 * clock. The margin is not added to `latest`, because `latest` may already include the margin of an
 * earlier flush.
 */
function withMargin({ latest, stampMs }: Clocks): Stamp {
  return { ms: Math.max(latest.ms + 1, stampMs + FLUSH_MARGIN_MS), counter: 0 }
}
