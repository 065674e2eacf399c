/**
 * Borrower: answers repeated reads of other members' keys with values that their primaries have
 * lent (docs/internals/loans.md).
 *
 * There is no timer. A call that asks for keys, or renews the read lease, travels with the next
 * batch to its lender. So when a lease has ended, the next read is forwarded and renews it.
 */
import { CallKind } from '../../generated/peer.ts'
import { ByteReader, ByteWriter, copyOf, MalformedError, NO_BYTES } from '../../lib/bytes.ts'
import { hashOf } from '../../lib/hash.ts'
import { Entry } from '../../model/entry.ts'
import type { Context } from '../context.ts'
import { AckMode, Flag, Op, type Operation, type Outcome, Result } from '../operation.ts'
import { readValue } from '../remote/value-messages.ts'
import { BorrowedValues, type Loan } from './borrowed-values.ts'
import { Balance, KeyDemand } from './demand.ts'
import type { LoanMemory } from './memory.ts'
import { type Recalls, readRecalls } from './messages.ts'
import {
  BORROW_INTERVAL_MS,
  MAX_ASKED_KEYS,
  MAX_LOAN_BYTES,
  MAX_REPORTED_BYTES,
  READ_LEASE_MS,
  REFUSED_MS,
} from './options.ts'

/** What this member has borrowed from one lender. Times are by `Clock.now`. */
class Account {
  readonly values = new BorrowedValues()
  readonly balance = new Balance()
  leasedUntilMs = Number.NEGATIVE_INFINITY
  /** The number of the recalls in the last response. */
  confirmed = 0
  calledMs = Number.NEGATIVE_INFINITY
  /** Infinite while a call is unanswered. */
  nextCallMs = Number.NEGATIVE_INFINITY
  /** What the next call has to say. */
  wanted = new Map<number, Buffer>()
  reads = new ByteWriter()
  needsLease = false
  givesBack = false
  /** The keys of the unanswered call. A recall that overtakes the response removes its key here. */
  asked = new Map<number, Buffer>()
}

export class Borrower {
  readonly #context: Context
  readonly #memory: LoanMemory
  readonly #accounts = new Map<string, Account>()
  readonly #demand = new KeyDemand()
  #interruptedMs = Number.NEGATIVE_INFINITY
  readonly #entry = new Entry()
  readonly #result = new Result()

  constructor(context: Context, memory: LoanMemory) {
    this.#context = context
    this.#memory = memory
    context.calls.handle(CallKind.RECALL, (_from, body, respond) => {
      const request = new ByteReader(body)
      const account = this.#accounts.get(request.text())
      const recalls = readRecalls(request)
      if (account !== undefined) this.#recalled(account, recalls)
      respond?.(NO_BYTES)
    })
  }

  /**
   * Answers a GET with a loan from the member `name`, if possible. Otherwise the caller must
   * forward it. The outcome is valid until the next call.
   */
  answer(operation: Operation, name: string): Outcome | null {
    const { ack, code, flags, key, keyStart, keyEnd, maxResultBytes, room } = operation
    const isPlain = code === Op.Get && ack === AckMode.Local && (flags & ~(Flag.AnyType | Flag.WantChange)) === 0
    if (!isPlain || !this.#mayBorrow()) return null
    const account = this.#accounts.getOrInsertComputed(name, newAccount)
    if (!account.balance.isPositive) return null
    const hash = hashOf(key, keyStart, keyEnd)
    const nowMs = this.#context.clock.now()
    if (!account.values.find(hash, key, keyStart, keyEnd, nowMs)) {
      const { wanted, asked } = account
      if (this.#demand.isWanted(hash) && wanted.size < MAX_ASKED_KEYS && !wanted.has(hash) && !asked.has(hash))
        wanted.set(hash, copyOf(key, keyStart, keyEnd))
      return null
    }
    const outcome = this.#read(account, nowMs)
    // The caller's earlier request on this slot is under way, and must not be overtaken.
    if (outcome === null || operation.isBatched) return null
    if (outcome.length > maxResultBytes && room?.take(outcome.length) !== true) return null
    if ((flags & Flag.WantChange) !== 0) account.values.reportAge(this.#context.clock.cachedNow())
    return this.#count(account, outcome)
  }

  /** Like `answer`, for a caller without earlier requests. If it fails, `answer` must follow. */
  find(slot: number, key: Buffer, start: number, end: number, maxBytes: number): Entry | null {
    if (this.#memory.valueBytes === 0 || !this.#mayBorrow()) return null
    const { clock, ownership } = this.#context
    const account = this.#accounts.get(ownership.route(slot) ?? '')
    const nowMs = clock.now()
    if (account?.values.find(hashOf(key, start, end), key, start, end, nowMs) !== true) return null
    const outcome = this.#read(account, nowMs)
    return outcome === null || outcome.length > maxBytes ? null : this.#count(account, outcome).entry
  }

  /** Call this before a batch of so many requests is sent to the member `name`. */
  beforeBatch(name: string, requests: number): void {
    const account = this.#accounts.get(name)
    if (account === undefined) return
    account.balance.forwarded(requests)
    const nowMs = this.#context.clock.cachedNow()
    const enough = nowMs - account.calledMs < BORROW_INTERVAL_MS ? MAX_ASKED_KEYS / 2 : 1
    const isDue = account.needsLease || account.givesBack || account.wanted.size >= enough
    if (isDue && nowMs >= account.nextCallMs) this.#call(name, account)
  }

  /**
   * Ends all read leases, also those in responses that are under way. Call this before another
   * member may take slots over, and for an invalidation, which may not reach every primary. The
   * primaries that are alive renew the leases.
   */
  interrupt(): void {
    this.#interruptedMs = this.#context.clock.now()
    for (const account of this.#accounts.values()) account.leasedUntilMs = Number.NEGATIVE_INFINITY
  }

  /** Frees the loans from members that are gone. */
  routesChanged(): void {
    for (const [name, account] of this.#accounts) {
      if (this.#context.ownership.otherMembers().includes(name)) continue
      this.#clear(account)
      this.#accounts.delete(name)
    }
  }

  /** The memory limit and the eviction policy can change while this member runs. */
  #mayBorrow(): boolean {
    const { limitBytes, valueBytes } = this.#memory
    if (valueBytes > limitBytes) for (const account of this.#accounts.values()) this.#giveBack(account)
    return limitBytes > 0
  }

  /** Reads the loan that was just found, if the read lease allows it. */
  #read(account: Account, nowMs: number): Outcome | null {
    const mayReport = account.reads.length < MAX_REPORTED_BYTES
    if (nowMs + READ_LEASE_MS / 2 >= account.leasedUntilMs || !mayReport) account.needsLease = true
    return nowMs < account.leasedUntilMs && mayReport ? account.values.read() : null
  }

  /** Counts a hit. The primary hears of one in each access epoch, so that it keeps the key. */
  #count({ balance, reads, values }: Account, outcome: Outcome): Outcome {
    const { epochs, hits } = this.#context.store
    const { key, keyStart, keyEnd } = outcome.entry as Entry
    balance.hit()
    hits.note(key, keyStart, keyEnd)
    if (values.epochMs !== epochs.previousMs) {
      values.epochMs = epochs.previousMs
      reads.block(key, keyStart, keyEnd)
    }
    return outcome
  }

  #call(name: string, account: Account): void {
    const { calls, clock, forwardTimeoutMs } = this.#context
    const { confirmed, givesBack, reads, wanted } = account
    const hashes = [...wanted.keys()]
    const request = new ByteWriter().text(this.#context.name()).u48(confirmed)
    request.u8(givesBack ? 1 : 0).u16(wanted.size)
    for (const key of wanted.values()) request.block(key)
    request.raw(reads.view())
    reads.reset()
    account.wanted = account.asked
    account.asked = wanted
    account.needsLease = account.givesBack = false
    account.nextCallMs = Number.POSITIVE_INFINITY
    const sentMs = clock.cachedNow()
    account.calledMs = sentMs
    calls.call(name, CallKind.BORROW, request.view(), forwardTimeoutMs, (_failure, body) => {
      const isRefused = body === null || body.length === 0
      account.nextCallMs = isRefused ? sentMs + REFUSED_MS : sentMs
      if (!isRefused) this.#answered(account, hashes, new ByteReader(body), sentMs)
      account.asked.clear()
    })
  }

  #answered(account: Account, hashes: readonly number[], response: ByteReader, sentMs: number): void {
    const { clock, store } = this.#context
    const recalls = readRecalls(response)
    this.#end(account, recalls)
    account.confirmed = recalls.number
    account.needsLease = false
    // Nothing is lent until a recall of everything is confirmed, so that must not wait.
    if (recalls.hashes === null) account.calledMs = Number.NEGATIVE_INFINITY
    if (sentMs > this.#interruptedMs) account.leasedUntilMs = sentMs + READ_LEASE_MS
    const [sinceMs, epochMs] = [clock.now(), store.epochs.previousMs]
    for (const hash of hashes) {
      const lifetimeMs = response.u32()
      const value = lifetimeMs === 0 ? null : this.#valueOf(response)
      const key = account.asked.get(hash)
      if (key === undefined) continue
      if (value === null) this.#demand.ended(hash, 0)
      else this.#keep(account, hash, { key, value, sinceMs, untilMs: sentMs + lifetimeMs, epochMs })
    }
  }

  #valueOf(response: ByteReader): Buffer {
    const start = response.skip(1) + 1
    const { length } = readValue(response, this.#entry, this.#result)
    if (length > MAX_LOAN_BYTES) throw new MalformedError(`a loan of ${length} bytes`)
    return response.buffer.subarray(start, response.at)
  }

  #keep(account: Account, hash: number, loan: Loan): void {
    const memory = this.#memory
    const growth = account.values.growthFor(loan)
    if (memory.valueBytes + growth <= memory.limitBytes) {
      account.values.add(hash, loan)
      memory.valueBytes += growth
    } else this.#giveBack([...this.#accounts.values()].reduce((a, b) => (a.values.bytes > b.values.bytes ? a : b)))
  }

  /** Handles recalls for which writes are waiting. */
  #recalled(account: Account, recalls: Recalls): void {
    const { balance } = account
    const { isPositive } = balance
    balance.recalled(Math.max(1, this.#end(account, recalls)))
    if (isPositive && !balance.isPositive) this.#giveBack(account)
  }

  /** Ends the recalled loans, and returns how many of the named ones there were. */
  #end(account: Account, { hashes }: Recalls): number {
    if (hashes === null) this.#clear(account)
    let count = 0
    for (const hash of hashes ?? []) {
      account.asked.delete(hash)
      const hits = account.values.delete(hash)
      if (hits === null) continue
      this.#demand.ended(hash, hits)
      count++
    }
    return count
  }

  #giveBack(account: Account): void {
    this.#clear(account)
    account.wanted.clear()
    account.givesBack = true
  }

  #clear({ asked, values }: Account): void {
    this.#memory.valueBytes -= values.bytes
    values.clear()
    asked.clear()
  }
}

function newAccount(): Account {
  return new Account()
}
