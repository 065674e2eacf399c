/**
 * Lender: the primary's side of loans (docs/internals/loans.md). A key does not change while
 * another member may answer with its value.
 *
 * Writes of clients ask `blocks` at the write gate, and wait there. Changes that cannot wait, such
 * as evictions and invalidation rules, start their recalls afterwards.
 */
import { CallKind } from '../../generated/peer.ts'
import { ByteReader, ByteWriter, NO_BYTES } from '../../lib/bytes.ts'
import { coalesced } from '../../lib/clock.ts'
import { hashOf } from '../../lib/hash.ts'
import { Entry, isCollection, NEVER } from '../../model/entry.ts'
import { SLOT_COUNT, slotOf } from '../../model/slot.ts'
import type { Context } from '../context.ts'
import type { Claim } from '../locks/primary/locked-keys.ts'
import { writeValue } from '../remote/value-messages.ts'
import { Marks } from './marks.ts'
import type { LoanMemory } from './memory.ts'
import { writeRecalls } from './messages.ts'
import {
  MAKE_ROOM_MS,
  MARKS_SHARE,
  MAX_GRANTED_BYTES,
  MAX_LOAN_BYTES,
  PROMISE_CHECK_MS,
  PROMISE_MS,
  RECALL_MS,
  SLOT_REST_MS,
  SLOW_PENALTY_MS,
} from './options.ts'

const MAX_LIFETIME_MS = 2 ** 31
const FIRST_NUMBERS = 2 ** 46
/** A transfer of slots stops all lending for this long, which is longer than its pauses. */
const TRANSFER_MS = 1000

export class Lender {
  /** The calls that have recalled loans. */
  recallsTotal = 0
  readonly #context: Context
  readonly #memory: LoanMemory
  readonly #byName = new Map<string, Marks>()
  /** The borrowers that may have marks. */
  #marked: Marks[] = []
  /** By slot: until when it gets no new loan, by `Clock.now`. */
  readonly #restsUntilMs = new Float64Array(SLOT_COUNT)
  #stoppedUntilMs = 0
  #primaryVersion = 0
  #waiting: (() => void)[] = []
  readonly #found = new Entry()
  readonly #sendSoon: () => void
  readonly #resumeLater: () => void

  constructor(context: Context, memory: LoanMemory) {
    const { calls, clock } = context
    this.#context = context
    this.#memory = memory
    this.#sendSoon = coalesced(clock, 'soon', () => this.#sendRecalls())
    this.#resumeLater = coalesced(clock, PROMISE_CHECK_MS, () => this.#resume())
    calls.handle(CallKind.BORROW, (_from, body, respond) => respond?.(this.#serve(new ByteReader(body))))
  }

  /** Whether a write of this key must `wait`. Starts the recall. Allocates nothing otherwise. */
  blocksKey(slot: number, key: Buffer, start: number, end: number): boolean {
    let isBlocked = false
    for (const marks of this.#marked) {
      const hashes = marks.of(slot)
      if (hashes === undefined) continue
      const hash = hashOf(key, start, end)
      if (hashes.includes(hash) && this.#recall(marks, slot, hash)) isBlocked = true
    }
    return isBlocked
  }

  /** Like `blocksKey`, for a write of several keys. */
  blocks({ slots, claim }: { readonly slots: readonly number[]; claim(): Claim }): boolean {
    let keys: Claim['keys'] | undefined
    let isBlocked = false
    for (const marks of this.#marked) {
      for (const slot of slots) {
        for (const hash of marks.of(slot) ?? []) {
          if (keys === undefined) keys = claim().keys
          if ((keys === null || keys.has(hash)) && this.#recall(marks, slot, hash)) isBlocked = true
        }
      }
    }
    return isBlocked
  }

  /** Calls `resume` when a recall may have ended. It must ask again whether it is blocked. */
  wait(resume: () => void): void {
    this.#waiting.push(resume)
    this.#resumeLater()
  }

  /**
   * Call this whenever a primary stores or removes an entry. A write has normally recalled its key
   * at the gate. If one has not, its old value still ends within a round trip.
   */
  changed({ key, keyStart, keyEnd }: Entry, slot: number): void {
    this.blocksKey(slot, key, keyStart, keyEnd)
  }

  /** Recalls all loans. Calls `afterWait` when they have ended, unless they have ended at once. */
  recallAll(afterWait: () => void): void {
    if (this.#recallAll(this.#marked)) this.afterRecalls(afterWait)
  }

  /** Calls `done` when the loans of all earlier calls of `recallAll` have ended. */
  afterRecalls(done: () => void, untilMs: number = this.#context.clock.now() + PROMISE_MS): void {
    const nowMs = this.#context.clock.now()
    if (nowMs >= untilMs || !this.#marked.some((marks) => marks.isRecallingAll(nowMs))) done()
    else this.wait(() => this.afterRecalls(done, untilMs))
  }

  /** For a transfer, because the new primary knows no marks. Returns whether no loan is left. */
  stop(): boolean {
    this.#stoppedUntilMs = this.#context.clock.now() + TRANSFER_MS
    return !this.#recallAll(this.#marked)
  }

  /**
   * Recalls everything if this member has lost or won slots, since others may have written them.
   */
  routesChanged(): void {
    const { clock, ownership } = this.#context
    if (ownership.primaryVersion === this.#primaryVersion) return
    this.#primaryVersion = ownership.primaryVersion
    this.#recallAll(this.#marked)
    for (const [name, { size, promisedMs }] of this.#byName)
      if (size === 0 && promisedMs < clock.now() && !ownership.otherMembers().includes(name)) this.#byName.delete(name)
  }

  #recall(marks: Marks, slot: number, hash: number): boolean {
    const nowMs = this.#context.clock.now()
    const mustWait = marks.recall(slot, hash, nowMs)
    if (mustWait) this.#restsUntilMs[slot] = nowMs + SLOT_REST_MS
    if (marks.hasUnsent) this.#sendSoon()
    if (marks.size === 0) this.#count()
    return mustWait
  }

  /** Returns whether one of these borrowers may still answer with a value. */
  #recallAll(borrowers: readonly Marks[]): boolean {
    if (borrowers.length === 0) return false
    const nowMs = this.#context.clock.now()
    const awaited = borrowers.filter((marks) => marks.recallAll(nowMs))
    if (awaited.length > 0) this.#sendSoon()
    this.#count()
    return awaited.length > 0
  }

  #sendRecalls(): void {
    const { calls, clock } = this.#context
    for (const [name, marks] of this.#byName) {
      if (!marks.hasUnsent) continue
      marks.hasUnsent = false
      const { recalls } = marks
      const answered = (failure: string | null): void => {
        if (failure === null) this.#confirm(marks, recalls.number)
        else marks.slowUntilMs = clock.now() + SLOW_PENALTY_MS
      }
      this.recallsTotal++
      const body = writeRecalls(new ByteWriter().text(this.#context.name()), recalls).view()
      calls.call(name, CallKind.RECALL, body, RECALL_MS, answered, true)
    }
  }

  #confirm(marks: Marks, number: number): void {
    const { size } = marks
    marks.confirm(number)
    if (marks.size === size) return
    this.#count()
    this.#resume()
  }

  #resume(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const resume of waiting) resume()
  }

  #count(): void {
    this.#marked = [...this.#byName.values()].filter(({ size }) => size > 0)
    this.#memory.markBytes = this.#marked.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  #serve(request: ByteReader): Buffer {
    const { clock, hybrid, ownership, random, store } = this.#context
    const name = request.text()
    this.routesChanged()
    const marks = this.#byName.getOrInsertComputed(name, () => new Marks(Math.floor(random.next() * FIRST_NUMBERS)))
    const [confirmed, givesBack] = [request.u48(), request.u8() === 1]
    const wanted: Buffer[] = []
    for (let left = request.u16(); left > 0; left--) wanted.push(request.block())
    while (request.remaining > 0) {
      const key = request.block()
      store.touch(key, 0, key.length, hybrid.physicalMs())
    }
    this.#confirm(marks, confirmed)
    const nowMs = clock.now()
    // Marks do not age, so those of cold keys would keep new hot keys out for ever.
    const isFull = marks.isFull || this.#memory.markBytes > this.#memory.limitBytes * MARKS_SHARE
    const makesRoom = isFull && wanted.length > 0 && nowMs >= marks.clearedMs + MAKE_ROOM_MS
    if (makesRoom) marks.clearedMs = nowMs
    if (givesBack || makesRoom) this.#recallAll(makesRoom ? this.#marked : [marks])
    if (this.#memory.limitBytes === 0 || ownership.fenced || nowMs < Math.max(marks.slowUntilMs, this.#stoppedUntilMs))
      return NO_BYTES
    marks.promisedMs = nowMs + PROMISE_MS
    const response = writeRecalls(new ByteWriter(), marks.recalls)
    for (const key of wanted) if (!this.#lend(marks, key, response)) response.u32(0)
    if (wanted.length > 0) this.#count()
    return response.view()
  }

  #lend(marks: Marks, key: Buffer, response: ByteWriter): boolean {
    const { clock, hybrid, ownership, store } = this.#context
    const { limitBytes, markBytes } = this.#memory
    const [slot, found, nowMs] = [slotOf(key), this.#found, hybrid.physicalMs()]
    if (!ownership.executes(slot) || clock.cachedNow() < (this.#restsUntilMs[slot] as number)) return false
    if (response.length > MAX_GRANTED_BYTES || markBytes > limitBytes * MARKS_SHARE) return false
    if (!store.peek(key, 0, key.length, found, slot) || !found.isLive(nowMs) || store.isInvalidated(found)) return false
    // Loans could not follow a tag rule, which is applied and reported key by key.
    if (isCollection(found.kind) || found.tagsLength > 0 || found.bytes > MAX_LOAN_BYTES) return false
    if (!marks.add(slot, hashOf(key, 0, key.length))) return false
    const lifetimeMs = found.expiresAtMs === NEVER ? MAX_LIFETIME_MS : found.expiresAtMs - nowMs
    writeValue(response.u32(Math.min(lifetimeMs, MAX_LIFETIME_MS)), found)
    return true
  }
}
