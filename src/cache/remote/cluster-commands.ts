/**
 * Cluster commands: operations that involve all members, such as counting keys, random keys,
 * publish and WAIT. `cluster-invalidation.ts` has flushes and invalidations.
 */

import { NO_BYTES } from '../../lib/bytes.ts'
import { Entry } from '../../model/entry.ts'
import { CacheError, type Done, mapDone } from '../../model/errors.ts'
import type { ChangeListener } from '../../model/key-event.ts'
import type { ReplyGate } from '../../model/reply-gate.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { hashTags, MAX_TAGS } from '../../model/tags.ts'
import type { Cluster, DatabaseSize, Subscriber } from '../cache.ts'
import type { Context } from '../context.ts'
import { DiskWait } from '../execute/disk-wait.ts'
import { CONFIRM_SHARE, COUNT_STEPS, PUBLISH_RETRY_MS } from '../options.ts'
import { COUNT, PUBLISH, RANDOM_KEY, SIZE } from './call-table.ts'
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
  readonly #subscribers = new Set<Subscriber>()
  readonly #calls: MemberCalls
  readonly #waitForReplicas: WaitForReplicas
  readonly #sizes: Question<void, Sizes>
  readonly #randomKeyOf: Question<number, Buffer | null>
  readonly #countOf: Question<CountQuery, number>
  /** The callers that wait for the next count of the keys. */
  readonly #sizeCallers: Done<readonly MemberResponse<Sizes>[]>[] = []
  #isCounting = false

  constructor(context: Context, fanOut: FanOut, messages: MessageWait) {
    const { ownership } = context
    const calls = new MemberCalls(context.calls)
    this.replyGate = ownership.replyGate
    this.#context = context
    this.#fanOut = fanOut
    this.#messages = messages
    this.#disk = new DiskWait(context.store)
    this.#calls = calls
    this.#waitForReplicas = new WaitForReplicas(context)
    this.#sizes = fanOut.serve(SIZE, (_query, done) => done(this.sizesHere()))
    this.#randomKeyOf = fanOut.serve(RANDOM_KEY, (database, done) => this.#randomKeyHere(database, done))
    this.#countOf = fanOut.serve(COUNT, (query, done) => this.#countHere(query, done))
    calls.handle(PUBLISH, ({ channel, message }, respond) => respond(this.#deliver(channel, message)))
  }

  sync(done: (error: CacheError | null) => void): void {
    this.#disk.sync(this.replyGate, this.#context.forwardTimeoutMs * CONFIRM_SHARE, done)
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

  /** Counts the matching keys on all members. Each member reads all its keys with the prefix. */
  count(query: CountQuery, done: Done<number>): void {
    this.#fanOut.ask(
      this.#countOf,
      query,
      mapDone(done, (responses) => sum(responses.map(({ response }) => response))),
    )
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
