/**
 * Commit: makes the primaries of a group write all their shares or none, although one member fails.
 *
 * The **commit record** has the calls that write the shares. No share is written before another
 * member, a **witness**, has accepted the record. That decides the commit. From then on, the record
 * outlives any one member, so whoever has the keys of an unwritten share can fetch and execute it
 * (`primary/recovery.ts`).
 *
 * A small record costs no round trip, because it travels with the first shares:
 *
 *     lock at A -> lock, record, write and release at B -> write and release at A
 *
 * If a response is lost, the holder keeps its other locks, and asks what has become of the share.
 * If the primary is dead, the members that have taken over its slots know. An undecided commit has
 * written nothing, so its requests can start again.
 *
 * A primary of version 0.8.0 keeps no record and writes no marks. A commit that needs one has no
 * record, and a lost response leaves its outcome unknown.
 */
import type { ProgressResponse, RecordedCall, RecoveryRequest, RecoveryResponse } from '../../../generated/peer.ts'
import type { Context } from '../../context.ts'
import { DiskWait } from '../../execute/disk-wait.ts'
import { AckMode } from '../../operation.ts'
import { GROUP_WAIT_MS, LOCK_MS, LOCK_RETRY_MS, MAX_GROUP_BYTES, RECORD_PIECE_BYTES } from '../../options.ts'
import { PROGRESS, RECORD } from '../../remote/lock-calls.ts'
import { gather } from '../../remote/member-calls.ts'
import type { LockHolder, Share } from './lock-holder.ts'
import { primaryOf } from './primaries.ts'

/**
 * - `begun`: the primary has executed the beginning of its share. A further answer follows.
 * - `executed`: it has executed all, and has released its lock.
 * - `refused`: it has not executed the last call.
 * - `lost`: it may have executed the last call.
 */
export type Answer = 'begun' | 'executed' | 'refused' | 'lost'

/** What a commit needs from the way of its group. */
export interface Writer<S> {
  readonly ack: AckMode
  /** Makes a primary execute its share. The first call must carry `record`, if there is one. */
  write(share: S, record: Buffer | undefined, answer: (answer: Answer) => void): void
  /** Returns the calls of `write`, for the commit record. */
  callsOf(share: S): Iterable<RecordedCall>
  /** The share has no result. `isWritten` is true if it is known to be executed. */
  lost(share: S, isWritten: boolean): void
  /** Called last. `isAbsent` is true if nothing was written, so the requests may start again. */
  ended(isAbsent: boolean): void
}

/** Whether a primary answers a write without waiting for a replica or the disk. */
function answersAtOnce({ store }: Context, ack: AckMode): boolean {
  return ack === AckMode.Local && !new DiskWait(store).isOn
}

export class Commit<S extends Share> {
  readonly #holder: LockHolder<S>
  readonly #context: Context
  readonly #writer: Writer<S>
  readonly #sinceMs: number
  /** `reading` and `unrecorded` commits have no record, and so no decision. */
  #status: 'reading' | 'unrecorded' | 'deciding' | 'decided' | 'ended' = 'deciding'
  /** The shares that are not settled. */
  readonly #open = new Map<S, 'unsent' | 'sent' | 'lost'>()
  readonly #witnesses: string[] = []
  /** False if a share may be unwritten at the end, so that the witnesses must keep the record. */
  #isWhole = true

  constructor(holder: LockHolder<S>, writer: Writer<S>) {
    this.#holder = holder
    this.#context = holder.context
    this.#writer = writer
    this.#sinceMs = holder.context.clock.now()
    holder.commit = this
    for (const share of holder.shares) if (share.status !== 'free') this.#open.set(share, 'unsent')
  }

  /**
   * Whether the last primary of a group may get its share with the request for its lock. It must be
   * known to be up, because the other locks are held until it answers.
   */
  static mayWriteWithLock({ context, primaries, shares }: LockHolder<Share>, last: Share, ack: AckMode): boolean {
    if (last !== shares.at(-1) || last.name === context.name() || !primaries.hasJustAnswered(last.name)) return false
    const isSmall = shares.reduce((sum, { bytes }) => sum + bytes, 0) <= MAX_GROUP_BYTES
    const hasWitness = shares.every((share) => !share.writes || (last.writes && (share === last || share.recovers)))
    return isSmall && hasWitness && (shares.length === 1 || answersAtOnce(context, ack))
  }

  /**
   * Writes all locked shares. With `last`, that share is not locked yet, and goes first.
   * `isOneCall` is true if no share needs several calls, whatever its size.
   */
  start(isOneCall: boolean, last?: S): void {
    const writers = [...this.#open.keys()].filter(({ writes }) => writes)
    const remote = writers.filter(({ name }) => name !== this.#context.name())
    const bytes = writers.reduce((sum, share) => sum + share.bytes, 0)
    const fits = (own: S): boolean => bytes - (isOneCall ? own.bytes : 0) <= MAX_GROUP_BYTES / remote.length
    const delaysOthers = remote.length < this.#open.size && !answersAtOnce(this.#context, this.#writer.ack)
    if (writers.length === 0) this.#status = 'reading'
    else if (writers.some((share) => share !== last && !share.recovers)) this.#status = 'unrecorded'
    if (last !== undefined) this.#send(last)
    else if (this.#status !== 'deciding') this.#sendAll()
    else if (remote.length > 0 && remote.every(fits) && !delaysOthers) this.#sendAll(remote)
    else this.#record(writers)
  }

  recover({ primary, isLost }: RecoveryRequest): RecoveryResponse {
    const [share, state] = this.#open.entries().find(([{ name }]) => name === primary) ?? []
    if (share === undefined) return { isPending: false, calls: [] }
    if (!isLost) return { isPending: state !== 'lost', calls: [] }
    if (this.#status !== 'decided' || !share.writes) return { isPending: this.#status === 'deciding', calls: [] }
    const [id, ageMs] = [this.#holder.id, this.#context.clock.now() - this.#sinceMs]
    return { isPending: false, calls: Array.from(this.#writer.callsOf(share), (call) => ({ id, ageMs, call })) }
  }

  /** Sends the record by itself, to one witness. */
  #record(writers: readonly S[]): void {
    const { id, primaries } = this.#holder
    const locked = [...this.#open.keys()].find(({ name, recovers }) => recovers && name !== this.#context.name())
    const witness = locked?.name ?? primaries.anyWitness()
    if (witness === undefined) {
      this.#decide()
      return
    }
    this.#witnesses.push(witness)
    this.#holder.keepLocks()
    const rest = writers.values().flatMap((share) => this.#writer.callsOf(share))
    const send = (first: IteratorResult<RecordedCall>): void => {
      const calls: RecordedCall[] = []
      let next = first
      for (let bytes = 0; !next.done; next = rest.next()) {
        bytes += next.value.body.length
        if (bytes > RECORD_PIECE_BYTES && calls.length > 0) break
        calls.push(next.value)
      }
      const record = { id, calls, decides: next.done === true, finished: primaries.takeFinished(witness) }
      // Without a lock elsewhere, only the failure of this member needs the record. So the commit
      // does not wait for a witness that has failed itself.
      const timeoutMs = locked === undefined ? GROUP_WAIT_MS : this.#context.forwardTimeoutMs / 2
      primaries.calls.call(witness, RECORD, record, timeoutMs, (failure, reply) => {
        const isAccepted = failure === null && reply === undefined
        if (failure === 'lost') primaries.missed(witness)
        else primaries.heard(witness, isAccepted)
        if (isAccepted && !record.decides) send(next)
        else if (isAccepted || locked === undefined) this.#decide()
        else if (failure === 'lost' && record.decides) this.#doubt(locked)
        else this.#end(true)
      })
    }
    send(rest.next())
  }

  #decide(): void {
    if (this.#status !== 'deciding') return
    this.#status = 'decided'
    this.#sendAll()
  }

  #sendAll(shares: readonly S[] = [...this.#open.keys()]): void {
    const unsent = shares.filter((share) => this.#open.get(share) === 'unsent')
    // A call can fail at once, and the others must count as under way by then.
    for (const share of unsent) this.#open.set(share, 'sent')
    for (const share of unsent) this.#send(share)
    this.#endIfSettled()
  }

  #send(share: S): void {
    if (this.#status === 'ended') return
    const record = this.#status === 'deciding' ? this.#recordFor(share) : undefined
    this.#open.set(share, 'sent')
    this.#writer.write(share, record, (answer) => {
      if (this.#status === 'ended') return
      if (answer === 'begun' || answer === 'executed') this.#written(share, answer)
      else if (this.#status === 'reading') this.#end(true)
      else if (answer === 'lost' || record === undefined) this.#doubt(share)
      else {
        // The primary has refused the record, and keeps its lock in case another one accepts it.
        this.#open.set(share, 'unsent')
        if (this.#status === 'decided') this.#send(share)
        else this.#endIfSettled()
      }
    })
  }

  #recordFor(witness: S): Buffer {
    const { id, primaries, shares } = this.#holder
    const calls = shares.flatMap((share) => (share.writes && share !== witness ? [...this.#writer.callsOf(share)] : []))
    this.#witnesses.push(witness.name)
    return RECORD.request.encode({ id, calls, decides: true, finished: primaries.takeFinished(witness.name) })
  }

  #written(share: S, answer: 'begun' | 'executed'): void {
    if (answer === 'executed') {
      share.status = 'free'
      this.#open.delete(share)
    }
    if (this.#status === 'deciding') this.#status = 'decided'
    this.#sendAll()
  }

  /** Finds out what has become of a share without a response. */
  #doubt(share: S): void {
    const { clock, forwardTimeoutMs } = this.#context
    const endMs = clock.now() + forwardTimeoutMs
    const ask = (): void =>
      this.#askProgress(share, (isDecided, answers) => {
        if (this.#status === 'ended') return
        const isSure = answers.every((one) => one !== null)
        if (answers.some((one) => one?.hasBegun)) this.#decide()
        if (isSure && isDecided && !answers.some(({ isPending }) => isPending)) {
          this.#settle(
            share,
            answers.every(({ isComplete }) => isComplete),
          )
        } else if (isSure && this.#status === 'deciding') {
          this.#open.set(share, 'unsent')
          this.#endIfSettled()
        } else if (clock.now() < endMs) clock.after(LOCK_RETRY_MS, ask)
        else if (this.#status === 'decided') this.#settle(share, false)
        else this.#giveUp()
      })
    this.#open.set(share, 'lost')
    if (this.#status === 'unrecorded' || (this.#status === 'decided' && !share.writes)) this.#settle(share, false)
    else {
      this.#holder.keepLocks()
      ask()
    }
  }

  /** Asks the members that have the slots of a share now. `null` stands for a missing answer. */
  #askProgress(share: S, done: (isDecided: boolean, answers: (ProgressResponse | null)[]) => void): void {
    const { id, primaries } = this.#holder
    const request = { id, primary: share.name, isDecided: this.#status === 'decided' }
    const names = new Set(share.slots.values().map((slot) => primaryOf(this.#context, slot)))
    if (!request.isDecided && this.#context.ownership.otherMembers().includes(share.name)) names.add(share.name)
    gather<string | null, ProgressResponse | null>(
      [...names],
      (name, asked) =>
        name === null
          ? asked(null)
          : primaries.calls.call(name, PROGRESS, request, LOCK_MS / 2, (_failure, response) => asked(response)),
      (answers) => done(request.isDecided, answers),
    )
  }

  #settle(share: S, isWritten: boolean): void {
    // The lock of a share that may be unwritten is left to its primary, which can find the record.
    if (share.writes && this.#status !== 'unrecorded') share.status = 'free'
    this.#isWhole &&= isWritten
    this.#open.delete(share)
    this.#writer.lost(share, isWritten)
    this.#endIfSettled()
  }

  /** Leaves an undecided commit to the primaries, which ask the witnesses. */
  #giveUp(): void {
    for (const share of this.#open.keys()) this.#writer.lost(share, false)
    for (const share of this.#open.keys()) if (share.name !== this.#context.name()) share.status = 'free'
    this.#isWhole = false
    this.#end(false)
  }

  #endIfSettled(): void {
    if (this.#open.size === 0) this.#end(false)
    else if (this.#status === 'deciding' && this.#open.values().every((state) => state === 'unsent')) this.#end(true)
  }

  #end(isAbsent: boolean): void {
    if (this.#status === 'ended') return
    const { id, primaries, shares } = this.#holder
    this.#status = 'ended'
    this.#holder.commit = null
    // The record is needed until the replicas have this member's own share.
    if (this.#isWhole && this.#witnesses.length > 0)
      this.#context.ownership.replyGate.after(() => {
        for (const witness of this.#witnesses) primaries.forget(witness, id)
        if (shares.some(({ bytes }) => bytes > MAX_GROUP_BYTES)) primaries.forgetNow()
      })
    this.#writer.ended(isAbsent)
  }
}
