/**
 * A cache for tests of protocol servers, based on a Map. It can answer immediately or later, fail,
 * and return scans in pages of any size. The memory of a returned entry is cleared after the
 * callback, which reveals servers that keep a view of it.
 */

import * as assert from 'node:assert/strict'
import type {
  Cache,
  Cluster,
  FlushResult,
  KeyGroup,
  Limits,
  Scan,
  ScanPage,
  ScanQuery,
  SetManyResult,
  SetRequest,
} from '../../src/cache/cache.ts'
import {
  AckMode,
  Condition,
  ExpiryMode,
  Flag,
  Op,
  type Operation,
  type Outcome,
  operationRow,
} from '../../src/cache/operation.ts'
import { MAX_FIRST_PART_BYTES } from '../../src/cache/options.ts'
import { compareBytes, endsWith, NO_BYTES, startsWith } from '../../src/lib/bytes.ts'
import { Entry, ValueKind } from '../../src/model/entry.ts'
import { CacheError, type Done } from '../../src/model/errors.ts'
import { ReplyGate } from '../../src/model/reply-gate.ts'
import { FakeClock } from './fake-clock.ts'
import { FakeTopology } from './fake-topology.ts'

interface Held {
  readonly key: Buffer
  readonly value: Buffer
  readonly kind: ValueKind
  readonly ttlMs: number | null
  /** The counter of its version. 1 for the first write. */
  readonly counter: number
}

/** The time of all versions. */
export const FAKE_MS = 1000
export const FAKE_WRITER = 'fake'

const WIPED = 0x58

export class FakeCache implements Cache {
  readonly database = 0
  get local(): Cache['local'] {
    return assert.fail('databases that are not sharded are not faked')
  }
  maxStaleMs = 0
  ack: AckMode = AckMode.Local
  readonly limits: Limits
  readonly topology = new FakeTopology()
  readonly cluster: Cluster = {
    alone: true,
    others: [],
    replyGate: new ReplyGate(new FakeClock(), { log: null }),
    sync: (done) => done(null),
    cachedNowMs: 0,
    ask: (_members, _call, _question, done) => done(null, []),
    answer: () => {},
    sizes: (done) => done(null, []),
    sizesHere: () => [],
    publish: () => assert.fail('messages are not faked'),
    subscribe: () => () => {},
    observe: () => () => {},
    confirm: (_slots, _since, _wanted, _timeoutMs, done) => done(0),
  }
  readonly hasSpace = true
  readonly nowMs = FAKE_MS
  readonly stampLeadMs = 0
  readonly held = new Map<string, Held>()
  /** Answers in a later turn of the event loop. */
  later = false
  /** The error for every call. */
  failure: CacheError | null = null
  /** Keys whose writes fail. */
  readonly broken = new Set<string>()
  /** Keys whose writes are not acknowledged by replicas. */
  readonly unconfirmed = new Set<string>()
  /** The acknowledgement modes of all writes, in order. */
  readonly acks: AckMode[] = []
  /** Number of entries in a page of a scan. */
  pageSize = 1000
  /** The index of the page for which a scan returns an error. */
  failingPage = -1
  /** Number of scans that are neither finished nor closed. */
  openScans = 0
  readonly scans: ScanQuery[] = []
  pagesServed = 0
  /** Number of executed operations, including reads. */
  executed = 0
  /** Members that a flush does not reach. */
  unreached: readonly string[] = []
  /** Called before each operation. */
  before: (operation: Operation) => void = () => {}
  #writes = 0
  #held: (() => void)[] | null = null

  constructor(limits: Limits = { maxKeyBytes: 64, maxValueBytes: 4096 }) {
    this.limits = limits
  }

  put(key: string | Buffer, value: string | Buffer, kind: ValueKind = ValueKind.String): void {
    const bytes = Buffer.from(key as string)
    this.held.set(bytes.toString('latin1'), {
      key: bytes,
      value: Buffer.from(value as string),
      kind,
      ttlMs: null,
      counter: ++this.#writes,
    })
  }

  /** Delays all answers until `release()`. */
  hold(): void {
    this.#held = []
  }

  release(): void {
    const held = this.#held ?? []
    this.#held = null
    for (const answer of held) answer()
  }

  get waiting(): number {
    return this.#held?.length ?? 0
  }

  execute(operation: Operation, done: Done<Outcome>): void {
    const copy = operation.copy()
    this.#answer(() => {
      const bytes = copy.code === Op.Get ? (this.held.get(copy.keyBytes().toString('latin1'))?.value.length ?? 0) : 0
      if (copy.room === null || bytes <= copy.maxResultBytes) this.#run(copy, done)
      else copy.room.wait(bytes, (error) => (error === null ? this.#run(copy, done) : done(error, null)))
    })
  }

  #run(operation: Operation, done: Done<Outcome>): void {
    this.before(operation)
    this.executed++
    if (operationRow(operation.code)?.writes === true) this.acks.push(operation.ack)
    if (this.failure !== null) done(this.failure, null)
    else this.#execute(operation, done)
  }

  keepsOrder(): boolean {
    return false
  }

  hasCaughtUp(): boolean {
    return true
  }

  keepsUnitOrder(): boolean {
    return false
  }

  /** All requests use `execute`. */
  executeBatch(): number {
    return 0
  }

  setMany(requests: readonly SetRequest[], done: Done<SetManyResult>): void {
    const copies = requests.map((request) => ({
      ...request,
      key: Buffer.from(request.key.subarray(request.keyStart, request.keyEnd)),
      value: Buffer.from(request.value.subarray(request.valueStart, request.valueEnd)),
    }))
    this.#answer(() => {
      if (this.failure !== null) {
        done(this.failure, null)
        return
      }
      const failed: Buffer[] = []
      const unconfirmed: Buffer[] = []
      let error: CacheError | null = null
      for (const copy of copies) {
        this.acks.push(copy.ack ?? AckMode.Local)
        const name = copy.key.toString()
        if (this.broken.has(name)) error ??= new CacheError('TRY_AGAIN', 'no member could answer')
        else {
          this.held.set(copy.key.toString('latin1'), { ...copy, counter: ++this.#writes })
          if (!this.unconfirmed.has(name)) continue
          error ??= new CacheError('NOT_CONFIRMED', 'nobody confirmed it')
          unconfirmed.push(copy.key)
        }
        failed.push(copy.key)
      }
      done(null, { set: copies.length - failed.length, failed, unconfirmed, error })
    })
  }

  flush(done: Done<FlushResult>): void {
    this.#answer(() => {
      if (this.failure !== null) {
        done(this.failure, null)
        return
      }
      this.held.clear()
      done(null, { unreached: this.unreached, mayBeUndone: this.unreached.length > 0 })
    })
  }

  invalidate(group: KeyGroup, done: Parameters<Cache['invalidate']>[1]): void {
    this.#answer(() => {
      if (this.failure !== null) {
        done(this.failure, null)
        return
      }
      for (const key of this.#keysWith(group)) this.held.delete(key)
      done(null, { unreached: this.unreached })
    })
  }

  count(group: KeyGroup, done: Done<number>): void {
    this.#answer(() => (this.failure === null ? done(null, this.#keysWith(group).length) : done(this.failure, null)))
  }

  #keysWith(prefix: KeyGroup): readonly string[] {
    if ('tags' in prefix) throw new Error('this cache keeps no tags')
    return [...this.held.keys()].filter((key) => key.startsWith(prefix.toString('latin1')))
  }

  transact(): void {
    assert.fail('transactions are not faked')
  }

  select(): this {
    return this
  }

  flushAll(done: Parameters<Cache['flush']>[0]): void {
    this.flush(done)
  }

  atomically(): void {
    assert.fail('transactions are not faked')
  }

  executeParts(): void {
    assert.fail('transactions are not faked')
  }

  handleAtomic(): void {}

  scanSlots(): void {
    assert.fail('cursor scans are not faked')
  }

  exportSlots(): void {
    assert.fail('exports are not faked')
  }

  size(): void {
    assert.fail('the size is not faked')
  }

  randomKey(): void {
    assert.fail('random keys are not faked')
  }

  scan(query: ScanQuery): Scan {
    this.scans.push(query)
    const entries = this.#matching(query)
    let page = 0
    // As in the real cache, the first page has no large values.
    let startsEmpty = query.values && (entries[0]?.bytes ?? 0) > MAX_FIRST_PART_BYTES
    let open = true
    const end = (): void => {
      if (open) this.openScans--
      open = false
    }
    this.openScans++
    return {
      next: (done) => {
        this.#answer(() => {
          if (!open) return
          this.pagesServed++
          if (this.failure !== null || page === this.failingPage) {
            end()
            done(this.failure ?? new CacheError('TRY_AGAIN', 'a member was lost'), null)
            return
          }
          if (startsEmpty) {
            startsEmpty = false
            done(null, { entries: [], bytes: 0, done: false })
            return
          }
          const from = page++ * this.pageSize
          const found = entries.slice(from, from + this.pageSize)
          const answer: ScanPage = {
            entries: found,
            bytes: found.reduce((sum, { bytes }) => sum + bytes, 0),
            done: from + this.pageSize >= entries.length,
          }
          if (answer.done) end()
          done(null, answer)
        })
      },
      close: end,
    }
  }

  #execute(operation: Operation, done: Done<Outcome>): void {
    const key = Buffer.from(operation.key.subarray(operation.keyStart, operation.keyEnd))
    const name = key.toString('latin1')
    const old = this.held.get(name)
    const met = isMet(operation, old)
    switch (operation.code) {
      case Op.Get: {
        const wantsValue = (operation.flags & Flag.NoValue) === 0
        if (old === undefined) done(null, outcomeOf(undefined, { existed: false, written: false, entry: null }))
        else lend(old, wantsValue, (entry) => done(null, outcomeOf(old, { existed: true, written: false, entry })))
        return
      }
      case Op.Set: {
        const ttlMs = operation.expiry === ExpiryMode.In ? operation.expiryMs : null
        const value = Buffer.from(operation.value.subarray(operation.valueStart, operation.valueEnd))
        if (met) this.held.set(name, { key, value, kind: operation.kind, ttlMs, counter: ++this.#writes })
        break
      }
      case Op.Expire:
        if (old !== undefined && met)
          this.held.set(name, { ...old, ttlMs: operation.expiryMs || null, counter: ++this.#writes })
        break
      case Op.Increment: {
        const value = Buffer.from(String(Number(old?.value ?? 0) + Number(operation.valueBytes())))
        const sum: Held = { key, value, kind: ValueKind.Json, ttlMs: old?.ttlMs ?? null, counter: ++this.#writes }
        this.held.set(name, sum)
        lend(sum, true, (entry) => done(null, outcomeOf(sum, { existed: old !== undefined, written: true, entry })))
        return
      }
      case Op.Delete:
        if (met) this.held.delete(name)
        break
      default:
        assert.fail(`the operation ${operation.code} is not faked`)
    }
    done(null, outcomeOf(this.held.get(name), { existed: old !== undefined, written: met, entry: null }))
  }

  #matching(query: ScanQuery): Entry[] {
    const { prefix, suffix, after, values } = query
    return [...this.held.values()]
      .filter(({ key }) => startsWith(key, 0, key.length, prefix) && endsWith(key, 0, key.length, suffix))
      .filter(({ key }) => after === null || compareBytes(key, 0, key.length, after, 0, after.length) > 0)
      .sort((a, b) => Buffer.compare(a.key, b.key))
      .map((one) => entryOf(one, values ? one.value : NO_BYTES))
  }

  #answer(fn: () => void): void {
    if (this.#held !== null) this.#held.push(fn)
    else if (this.later) setImmediate(fn)
    else fn()
  }
}

function entryOf(held: Held, value: Buffer): Entry {
  const entry = new Entry().setKey(held.key).setValue(value)
  entry.kind = held.kind
  entry.setVersion(FAKE_MS, held.counter, FAKE_WRITER)
  return entry
}

function isMet({ condition, counter }: Operation, old: Held | undefined): boolean {
  switch (condition) {
    case Condition.Always:
      return true
    case Condition.IfAbsent:
      return old === undefined
    case Condition.IfPresent:
      return old !== undefined
    case Condition.IfVersion:
      return old?.counter === counter
    case Condition.UnlessVersion:
      return old?.counter !== counter
    default:
      assert.fail(`the condition ${condition} is not faked`)
  }
}

function outcomeOf(held: Held | undefined, fields: Pick<Outcome, 'existed' | 'written' | 'entry'>): Outcome {
  const version =
    held === undefined ? { ms: 0, counter: 0, writer: '' } : { ms: FAKE_MS, counter: held.counter, writer: FAKE_WRITER }
  return {
    error: null,
    length: held?.value.length ?? 0,
    count: 0,
    requirementMet: false,
    usage: null,
    token: null,
    changedAgoUs: 0,
    ...version,
    ...fields,
  }
}

/** Lends an entry in the middle of a larger buffer during the callback, as the store does. */
function lend(held: Held, wantsValue: boolean, use: (entry: Entry) => void): void {
  const value = wantsValue ? held.value : NO_BYTES
  const bytes = Buffer.concat([Buffer.from([WIPED]), value, Buffer.from([WIPED])])
  const entry = entryOf(held, NO_BYTES).setValue(bytes, 1, 1 + value.length)
  use(entry)
  bytes.fill(WIPED)
}
