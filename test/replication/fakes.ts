/**
 * Neighbours of the replication's parts, as small as they can be: a link between two handlers,
 * calls that take a millisecond, a recorder of what a stream says, a store.
 */
import * as assert from 'uvu/assert'
import type { Delta } from '../../src/lib/delta.ts'
import { Entry, VALUE_STRING } from '../../src/lib/entry.ts'
import { HybridClock } from '../../src/lib/hybrid-clock.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import type { RequestBatch } from '../../src/lib/request-batch.ts'
import { SlotSet } from '../../src/lib/slot-set.ts'
import type { Term } from '../../src/placement/index.ts'
import { ChangeStream } from '../../src/replication/core/change-stream.ts'
import { Checkpoints } from '../../src/replication/core/checkpoints.ts'
import type { Context, Members } from '../../src/replication/core/context.ts'
import type { PeerCalls, PeerIdentity, PeerLink } from '../../src/replication/core/peers.ts'
import { type PurgeWatermarksBySlot, WatermarkTable } from '../../src/replication/core/watermark-table.ts'
import type { DigestCheck, ReplicaStatus } from '../../src/replication/stream/frames.ts'
import type { ReceiverEvents, ReplicationReceiver } from '../../src/replication/stream/receiver.ts'
import { createStore, type Store } from '../../src/store/index.ts'
import type { FakeClock } from '../support/fake-clock.ts'

export const DELAY_MS = 1

export function peer(name: string, generation: number = 1): PeerIdentity {
  return { name, generation }
}

export function term(name: string, ms: number, hasQuorum: boolean = true, generation: number = 1): Term {
  return { ms, counter: 0, name, generation, hasQuorum }
}

export function entry(key: string, value: string, ms: number, counter: number = 0, writer: string = 'a'): Entry {
  const made = new Entry().setKey(Buffer.from(key)).setValue(Buffer.from(value)).setVersion(ms, counter, writer)
  made.kind = VALUE_STRING
  return made
}

export function newStore(maxMemoryBytes: number = 512 * 1024 * 1024): Store {
  return createStore({ maxMemoryBytes, evictionPolicy: 'allkeys-lru', tombstoneMs: 900_000 }, new SeededRandom(1))
}

export const ALL_LIVE: Members = {
  isGone: () => false,
  unknown: () => [],
  unreachable: () => [],
  isAnyAbsent: () => false,
  refusesWrites: false,
}

/** The context of a member in a healthy cluster. `given` replaces parts of it. */
export function contextOf(given: Pick<Context, 'self' | 'clock' | 'calls' | 'table' | 'view'> & Partial<Context>): Context {
  const context = {
    changes: new ChangeStream({ ...given, changesUntilMs: () => Number.NEGATIVE_INFINITY, acknowledge: () => {} }),
    hybrid: new HybridClock(given.clock),
    logger: SILENT,
    store: newStore(),
    relayedCalls: given.calls,
    watermarks: new WatermarkTable(),
    members: ALL_LIVE,
    leaving: () => false,
    isFenced: () => false,
    mayStartFailover: () => true,
    startWaitMs: 30_000,
    reach: { reachesMost: true },
    routesChanged: () => {},
    routesChangedSoon: () => {},
    tablePublished: () => {},
    replicaDropped: () => {},
    ...given,
  }
  return { checkpoints: new Checkpoints(context, given.table), ...context }
}

/**
 * One end of a link. What is sent is delivered a millisecond later, in order, unless the link has
 * been broken by then.
 */
export class FakeLink implements PeerLink {
  readonly peer: PeerIdentity
  readonly sent: Buffer[] = []
  /** Messages that wait while the link is held. */
  readonly #heldBack: Buffer[] = []
  readonly #clock: FakeClock
  readonly #receive: (message: Buffer) => void
  #held = false
  open = true

  constructor(clock: FakeClock, to: PeerIdentity, receive: (message: Buffer) => void = () => {}) {
    this.peer = to
    this.#clock = clock
    this.#receive = receive
  }

  send(message: Buffer): void {
    if (!this.open) return
    this.sent.push(message)
    if (this.#held) this.#heldBack.push(message)
    else this.#deliver(message)
  }

  /** Nothing is delivered until `release`. */
  hold(): void {
    this.#held = true
  }

  release(): void {
    this.#held = false
    for (const message of this.#heldBack.splice(0)) this.#deliver(message)
  }

  close(): void {
    this.open = false
  }

  #deliver(message: Buffer): void {
    this.#clock.after(DELAY_MS, () => {
      if (this.open) this.#receive(Buffer.from(message))
    })
  }
}

/** Writes down, in words, what a stream told. */
export class Recorder implements ReceiverEvents {
  readonly told: string[] = []
  confirmed: SlotSet = new SlotSet()
  elsewhere: SlotSet = new SlotSet()

  observes = false
  awaited: SlotSet | null = null

  /** Answers this for every entry. */
  refusedSlot = -1

  #ahead: string[] = []

  lookUpBatch({ buffer, count, keyStart, keyEnd }: RequestBatch): void {
    assert.equal(this.#ahead, [], 'entries that were ahead did not come')
    this.#ahead = Array.from({ length: count }, (_, i) => buffer.toString('latin1', keyStart[i], keyEnd[i]))
  }

  entry(_session: ReplicationReceiver, read: Entry): number {
    assert.is(this.#ahead.shift(), read.keyBytes().toString('latin1'), 'another entry was ahead')
    const what = read.tombstone ? 'tombstone' : read.valueBytes().toString('latin1')
    this.told.push(`entry ${read.keyBytes().toString('latin1')}=${what} @${read.ms}-${read.counter}-${read.writer}`)
    return this.refusedSlot
  }

  delta(_session: ReplicationReceiver, read: Entry, { ms, counter, writer, start, end }: Delta): number {
    this.told.push(`delta ${read.keyBytes().toString('latin1')} from ${ms}-${counter}-${writer}, ${end - start} bytes`)
    return this.refusedSlot
  }

  dropped(read: Entry): void {
    this.told.push(`drop ${read.keyBytes().toString('latin1')} @${read.ms}-${read.counter}-${read.writer}`)
  }

  touched(read: Entry): void {
    this.told.push(`touched ${read.keyBytes().toString('latin1')}`)
  }

  follow(_session: ReplicationReceiver, under: Term, slots: SlotSet, fresh: boolean): void {
    this.told.push(`follow ${words(under)}: ${[...slots]}${fresh ? ' fresh' : ''}`)
  }

  unfollow(_session: ReplicationReceiver, slots: SlotSet): void {
    this.told.push(`unfollow ${[...slots]}`)
  }

  check(_session: ReplicationReceiver, under: Term, checks: readonly DigestCheck[]): void {
    this.told.push(`check ${words(under)}: ${checks.map(({ slot, high, low }) => `${slot}:${high}:${low}`)}`)
  }

  complete(_session: ReplicationReceiver, under: Term, checks: readonly DigestCheck[]): void {
    this.told.push(`complete ${words(under)}: ${checks.map(({ slot, high, low }) => `${slot}:${high}:${low}`)}`)
  }

  transfer(_session: ReplicationReceiver, number: number, under: Term, slots: SlotSet): void {
    this.told.push(`grant ${number} ${words(under)}: ${[...slots]}`)
  }

  heldCheckpoints(): void {}

  watermarks(watermarks: PurgeWatermarksBySlot): void {
    this.told.push(`marks ${[...watermarks].map(([slot, { ms, counter }]) => `${slot}@${ms}-${counter}`)}`)
  }

  gap(): void {
    this.told.push('gap')
  }

  changed(buffer: Buffer, start: number, end: number, event: number, origin: string): void {
    this.told.push(`change ${event} ${buffer.toString('latin1', start, end)} ${origin}`.trim())
  }

  statusFor(): ReplicaStatus {
    return { complete: this.confirmed, otherPrimary: this.elsewhere }
  }
}

function words(of: Term): string {
  return `${of.name}/${of.generation}@${of.ms}-${of.counter}${of.hasQuorum ? '!' : '?'}`
}

/**
 * The request channel between fake members: everybody registers by name, a call takes a millisecond
 * each way.
 */
export class FakeNetwork {
  readonly #clock: FakeClock
  readonly members = new Map<string, FakeCalls>()
  /** `from>to` pairs between which nothing passes: such calls time out. */
  readonly cut = new Set<string>()
  readonly log: string[] = []

  constructor(clock: FakeClock) {
    this.#clock = clock
  }

  join(identity: PeerIdentity): FakeCalls {
    const calls = new FakeCalls(this, this.#clock, identity)
    this.members.set(identity.name, calls)
    return calls
  }
}

type Handler = Parameters<PeerCalls['handle']>[1]

export class FakeCalls implements PeerCalls {
  readonly identity: PeerIdentity
  readonly handlers = new Map<number, Handler>()
  readonly #network: FakeNetwork
  readonly #clock: FakeClock

  constructor(network: FakeNetwork, clock: FakeClock, identity: PeerIdentity) {
    this.#network = network
    this.#clock = clock
    this.identity = identity
  }

  isOpen(name: string): boolean {
    return this.#network.members.has(name)
  }

  call(name: string, kind: number, body: Buffer, timeoutMs: number, done: (failure: string | null, body: Buffer | null) => void): void {
    const to = this.#network.members.get(name)
    if (to === undefined) {
      done('unreachable', null)
      return
    }
    this.#network.log.push(`${this.identity.name}>${name} ${kind}`)
    let over = false
    const finish = (failure: string | null, answer: Buffer | null): void => {
      if (over) return
      over = true
      timer.cancel()
      done(failure, answer)
    }
    const timer = this.#clock.after(timeoutMs, () => finish('lost', null))
    this.#carry(name, () => {
      const handler = to.handlers.get(kind)
      if (handler === undefined) to.#carry(this.identity.name, () => finish('refused', null))
      else handler(this.identity, body, (answer) => to.#carry(this.identity.name, () => finish(null, answer)))
    })
  }

  tell(name: string, kind: number, body: Buffer): void {
    this.#network.log.push(`${this.identity.name}>${name} tell ${kind}`)
    this.#carry(name, () => this.#network.members.get(name)?.handlers.get(kind)?.(this.identity, body, null))
  }

  handle(kind: number, handler: Handler): void {
    this.handlers.set(kind, handler)
  }

  onOpen(): void {}

  #carry(name: string, fn: () => void): void {
    this.#clock.after(DELAY_MS, () => {
      if (!this.#network.cut.has(`${this.identity.name}>${name}`)) fn()
    })
  }
}
