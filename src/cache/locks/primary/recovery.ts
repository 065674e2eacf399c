/**
 * Recovery: completes the share of a decided commit whose holder or primary has failed.
 *
 * - If the holder of a lock is dead or has stopped working on it, this member seizes the lock.
 * - If this member takes over slots in a failover, it blocks them, because the old primary's locks
 *   have died with it.
 *
 * It then asks all members for their commit records, which seals the undecided commits. It executes
 * the recorded parts that its entries lack (`model/commit-marks.ts`), and frees the keys. No other
 * write can come in between, so a late completion never replaces a newer write.
 */
import {
  CallKind,
  type ProgressRequest,
  type ProgressResponse,
  type RecoveredCall,
  type RecoveryRequest,
  type RecoveryResponse,
} from '../../../generated/peer.ts'
import { MalformedError } from '../../../lib/bytes.ts'
import { coalesced } from '../../../lib/clock.ts'
import { ALL_PARTS, encodeMark, executedIn, type Takeover } from '../../../model/commit-marks.ts'
import { isAnySharded, slotOf } from '../../../model/slot.ts'
import type { Context } from '../../context.ts'
import { LOCK_CHECK_MS, LOCK_MS, RECORD_PIECE_BYTES, RECOVERY_MS, TRANSACTION_RETRY_MS } from '../../options.ts'
import { PROGRESS, RECOVER, UNLOCK } from '../../remote/lock-calls.ts'
import { gather } from '../../remote/member-calls.ts'
import { PARTS, type SentPart } from '../../remote/part-calls.ts'
import type { OwnCalls } from '../own-calls.ts'
import { type CommitRecords, shareName } from './commit-records.ts'
import type { CopyServer } from './copy-server.ts'
import { holderOf, type Lock, type LockTable } from './lock-table.ts'
import type { PartRunner } from './part-runner.ts'

export interface RecoveryContext {
  readonly context: Context
  readonly calls: OwnCalls
  readonly locks: LockTable
  readonly records: CommitRecords
  readonly runner: PartRunner
  readonly copies: CopyServer
  /** The answer of the requests whose locks this member holds. */
  readonly holders: { recover(request: RecoveryRequest): RecoveryResponse }
}

/** What a recovery knows about the entries under its lock. */
interface Gap {
  /** The member that the shares were sent to. */
  readonly primary: string
  readonly lock: Lock
  /** The number of parts of a commit that the entries have already. */
  executed(id: string): number
  /** Whether `executed` is reliable for the slot, and a commit that began at `sinceMs`. */
  knows(slot: number, sinceMs: number): boolean
}

/** A recorded call, and when its commit began, by `Clock.now`. */
interface Found extends Required<Pick<RecoveredCall, 'id'>> {
  readonly call: NonNullable<RecoveredCall['call']>
  readonly sinceMs: number
}

export class Recovery {
  readonly #context: Context
  readonly #uses: RecoveryContext
  readonly #running = new Set<Gap>()
  /** The locks whose holders are being asked. */
  readonly #doubted = new Set<Lock>()
  readonly #checkLater: () => void

  constructor(uses: RecoveryContext) {
    const { context, calls, locks } = uses
    this.#context = context
    this.#uses = uses
    this.#checkLater = coalesced(context.clock, LOCK_CHECK_MS, () => this.#checkHolders())
    locks.onLocked = this.#checkLater
    context.ownership.onTakeover = (takeover) => this.#tookOver(takeover)
    calls.handle(RECOVER, (request, respond) => respond(this.#recordsFor(request)))
    calls.handle(
      PROGRESS,
      (request, respond) => respond(this.#progressOf(request)),
      () => true,
    )
  }

  #checkHolders(): void {
    const { clock, forwardTimeoutMs, name, ownership } = this.#context
    const { locks } = this.#uses
    for (const lock of [...locks.locks.values()]) {
      const holder = holderOf(lock.id)
      const silentMs = clock.now() - lock.heardMs
      if (holder === name()) continue
      if (!ownership.otherMembers().includes(holder)) this.#seize(lock)
      else if (silentMs >= LOCK_MS && !this.#doubted.has(lock)) this.#ask(holder, lock, silentMs >= forwardTimeoutMs)
    }
    if (locks.locks.size > 0) this.#checkLater()
  }

  /** A holder that does not answer keeps its lock, unless this is its last chance. */
  #ask(holder: string, lock: Lock, isLastChance: boolean): void {
    const { calls, locks } = this.#uses
    const request = { primary: this.#context.name(), id: lock.id, isLost: false, known: [] }
    this.#doubted.add(lock)
    calls.call(holder, RECOVER, request, LOCK_MS / 4, (failure, response) => {
      this.#doubted.delete(lock)
      if (response?.isPending) locks.renew(lock.id)
      else if (response !== null || failure === 'refused' || isLastChance) this.#seize(lock)
    })
  }

  #seize(lock: Lock): void {
    const { locks } = this.#uses
    if (locks.locks.get(lock.id) !== lock) return
    locks.seize(lock)
    const { executed } = lock
    if (lock.writes) this.#recover({ primary: this.#context.name(), lock, executed: () => executed, knows: () => true })
    else locks.unlock(lock)
  }

  #tookOver({ primary, followedMs }: Takeover): void {
    if (!isAnySharded()) return
    // Marks that arrive later come with writes that this member no longer accepts.
    const marks = this.#context.ownership.marks.toBuffer()
    this.#recover({
      primary,
      lock: this.#uses.locks.block(followedMs.keys()),
      executed: (id) => executedIn(marks, shareName(primary, id)),
      knows: (slot, sinceMs) => (followedMs.get(slot) as number) <= sinceMs,
    })
  }

  #recover(gap: Gap): void {
    const { clock, name, ownership } = this.#context
    const found = new Map<string, Found>()
    const endMs = clock.now() + RECOVERY_MS
    const members = [name(), ...ownership.otherMembers()]
    this.#running.add(gap)
    gather<string, void>(
      members.filter((member) => member === name() || member !== gap.primary),
      (member, done) => this.#fetch(member, gap, endMs, found, done),
      () => {
        const commits = [...Map.groupBy(found.values(), ({ id }) => id).values()]
        commits.sort(([a], [b]) => (a as Found).sinceMs - (b as Found).sinceMs)
        const calls = commits.flatMap((one) => one.sort((a, b) => a.call.first - b.call.first))
        this.#complete(gap, this.#steps(gap, calls))
      },
    )
  }

  /** Adds the recorded calls of one member to `found`. */
  #fetch(member: string, gap: Gap, endMs: number, found: Map<string, Found>, done: () => void): void {
    const { clock, ownership } = this.#context
    const request = { primary: gap.primary, id: gap.lock.id, isLost: true, known: [...found.keys()] }
    this.#uses.calls.call(member, RECOVER, request, Math.max(1, endMs - clock.now()), (failure, response) => {
      for (const { id, ageMs, call } of response?.calls ?? [])
        if (call !== undefined) found.set(`${id} ${call.first}`, { id, call, sinceMs: clock.now() - ageMs })
      const mayAnswer = failure !== 'refused' && ownership.otherMembers().includes(member)
      if (response?.isPending && response.calls.length > 0)
        this.#fetch(member, gap, Math.max(endMs, clock.now() + LOCK_MS), found, done)
      else if (clock.now() < endMs && (response?.isPending ?? mayAnswer))
        clock.after(TRANSACTION_RETRY_MS, () => this.#fetch(member, gap, endMs, found, done))
      else done()
    })
  }

  /** Runs the steps, each in a turn of its own, and then frees the keys. */
  #complete(gap: Gap, steps: Iterator<void>): void {
    const { locks } = this.#uses
    locks.whenServing(gap.lock, (isServing) => {
      if (isServing && !steps.next().done) this.#context.clock.queue.add(() => this.#complete(gap, steps))
      else {
        this.#running.delete(gap)
        locks.unlock(gap.lock)
      }
    })
  }

  *#steps(gap: Gap, calls: readonly Found[]): Generator<void> {
    const { marks } = this.#context.ownership
    const unsure = new Set<string>()
    for (const found of calls) {
      try {
        if (!(yield* this.#execute(gap, found))) unsure.add(found.id)
      } catch (error) {
        if (!(error instanceof MalformedError)) throw error
        unsure.add(found.id)
      }
    }
    for (const { id } of calls) if (!unsure.has(id)) marks.add(encodeMark(recoveredName(gap.primary, id), ALL_PARTS))
  }

  /** Executes what the entries lack of one call. False if that is unknown for a slot. */
  *#execute(gap: Gap, { id, call, sinceMs }: Found): Generator<void, boolean> {
    const { lock, executed, knows } = gap
    const { copies, runner } = this.#uses
    const from = executed(id) - call.first
    let isSure = true
    const lacks = (slot: number): boolean => {
      if (!lock.slots.has(slot)) return false
      isSure &&= knows(slot, sinceMs)
      return knows(slot, sinceMs)
    }
    if (call.kind === CallKind.UNLOCK) {
      const request = UNLOCK.request.decode(call.body)
      const writes = from > 0 ? [] : request.writes.filter(({ entry }) => lacks(slotOf(entry.keyBytes())))
      if (writes.length > 0) copies.apply({ ...request, writes }, lock, new Set())
      return isSure
    }
    let parts: SentPart[] = PARTS.request.decode(call.body).parts.filter(({ slot }, i) => i >= from && lacks(slot))
    while (parts.length > 0) {
      let count = 0
      runner.execute(lock, parts, false, () => count++)
      parts = parts.slice(count)
      yield
    }
    return isSure
  }

  #recordsFor(request: RecoveryRequest): RecoveryResponse {
    const { holders, records } = this.#uses
    const { primary, id, isLost } = request
    const own = holders.recover(request)
    if (!isLost) return { isPending: own.isPending, calls: [] }
    if (id === '') records.sealPrimary(primary)
    else records.seal(id)
    const known = new Set(request.known)
    const calls = own.calls
      .concat(records.callsFor(primary, id))
      .filter((one) => !known.has(`${one.id} ${one.call?.first}`))
    let bytes = 0
    const piece = calls.filter(({ call }, i) => {
      bytes += call?.body.length ?? 0
      return i === 0 || bytes <= RECORD_PIECE_BYTES
    })
    return { isPending: own.isPending || piece.length < calls.length, calls: piece }
  }

  #progressOf({ id, primary, isDecided }: ProgressRequest): ProgressResponse {
    const { marks } = this.#context.ownership
    const { locks, records } = this.#uses
    const lock = locks.locks.get(id)
    if (!isDecided) {
      records.seal(id)
      locks.refuseWaiting(id)
    } else if (lock !== undefined && primary === this.#context.name()) this.#seize(lock)
    const executed = marks.executed(shareName(primary, id))
    const isPending = this.#running.values().some((gap) => gap.primary === primary && [id, ''].includes(gap.lock.id))
    const isComplete = !isPending && (executed === ALL_PARTS || marks.executed(recoveredName(primary, id)) > 0)
    return { hasBegun: executed > 0 || records.isDecided(id), isComplete, isPending }
  }
}

/** Names the mark that says that this member has completed a share. Replicas do not get it. */
function recoveredName(primary: string, id: string): string {
  return `${shareName(primary, id)} recovered`
}
