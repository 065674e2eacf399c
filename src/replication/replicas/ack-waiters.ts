/**
 * Ack waiters: wait until replicas have received the writes of this member. `ack=replica` needs one
 * replica, `ack=all` needs all that are alive. `WAIT` counts the replicas that have the writes.
 *
 * A replica that is shutting down may end at any moment, so it does not count as a replica that
 * could acknowledge new writes. If no other replica remains, its acknowledgements still count for
 * the writes that are already waiting.
 *
 * In a failover, a complete copy is preferred over a partial one, so a write that only a partial
 * copy has would be lost. Therefore, while a slot has a responsive in-sync replica, such a replica
 * must acknowledge each write. A store also waits until the in-sync set of the slot allows the
 * confirmation (`in-sync-sets.ts`), and for its own volume if that set lists no replica. The only
 * pod of a store waits for nothing but that set.
 *
 * Consecutive writes to a slot that travel in the same messages share one wait.
 */
import type { Clock, Timer } from '../../lib/clock.ts'
import type { Term } from '../../placement/index.ts'
import type { SlotTable } from '../core/slot-table.ts'
import { TICK_MS } from '../options.ts'
import { ReplicaState, type ReplicationSender } from '../stream/sender.ts'
import type { InSyncSets } from './in-sync-sets.ts'
import type { Replicas } from './replicas.ts'

/** Writes share a wait only if their deadlines differ by at most this much. */
const SHARED_DEADLINE_MS = 10

/** A wait for acknowledgements, with all facts from which it was set up. */
interface Wait {
  readonly slot: number
  readonly all: boolean
  readonly term: Term
  readonly deadlineMs: number
  readonly streams: readonly Stream[]
  readonly callbacks: ((confirmed: boolean) => void)[]
}

interface Stream extends Pick<ReplicationSender, 'writtenSequence' | 'isLeaving' | 'isSilent'> {
  readonly sender: ReplicationSender
  readonly state: ReplicaState
}

type Sets = Pick<
  InSyncSets,
  'confirms' | 'confirmsAlone' | 'isOnlyPod' | 'listeners' | 'needsSync' | 'reviewSoon' | 'whenDurable'
>

export class AckWaiters {
  readonly #clock: Clock
  readonly #replicas: Pick<Replicas, 'of'>
  readonly #table: Pick<SlotTable, 'isPrimary' | 'knownTerm'>
  readonly #sets: Sets
  /** The latest wait, until it ends. */
  #latest: Wait | null = null

  constructor(
    clock: Clock,
    replicas: Pick<Replicas, 'of'>,
    table: Pick<SlotTable, 'isPrimary' | 'knownTerm'>,
    sets: Sets,
  ) {
    this.#sets = sets
    this.#clock = clock
    this.#replicas = replicas
    this.#table = table
  }

  /**
   * Whether a replica is available to acknowledge a write to the slot. Also true on the only pod of
   * a store, which needs no acknowledgement.
   */
  canAcknowledge(slot: number): boolean {
    if (this.#sets.isOnlyPod) return true
    return this.#replicas
      .of(slot)
      .some((sender) => !sender.isLeaving && sender.isReachable && sender.state(slot) !== ReplicaState.NotReplicated)
  }

  /**
   * Waits until replicas have acknowledged all writes to the slot so far. If `all` is true, every
   * live replica must do so, and otherwise one is enough. Calls `done` once: with true on success,
   * or with false as soon as success is impossible or `timeoutMs` has passed.
   */
  waitForAck(slot: number, all: boolean, timeoutMs: number, done: (confirmed: boolean) => void): void {
    if (this.#sets.confirmsAlone(slot, this.#table.knownTerm(slot))) {
      done(true)
      return
    }
    const deadlineMs = this.#clock.cachedNow() + timeoutMs
    const latest = this.#latest
    if (
      latest?.slot === slot &&
      latest.all === all &&
      Math.abs(latest.deadlineMs - deadlineMs) <= SHARED_DEADLINE_MS &&
      this.#isCurrent(latest)
    ) {
      latest.callbacks.push(done)
      return
    }
    const streams = this.#replicas.of(slot).map((sender) => {
      const { writtenSequence, isLeaving, isSilent } = sender
      return { sender, writtenSequence, isLeaving, isSilent, state: sender.state(slot) }
    })
    this.#latest = { slot, all, term: this.#table.knownTerm(slot), deadlineMs, streams, callbacks: [done] }
    this.#begin(this.#latest, timeoutMs)
  }

  /** Whether a new wait would be for the same messages to the same replicas. */
  #isCurrent({ slot, term, streams }: Wait): boolean {
    const senders = this.#replicas.of(slot)
    if (senders.length !== streams.length || term !== this.#table.knownTerm(slot)) return false
    return streams.every(
      ({ sender, writtenSequence, isLeaving, isSilent, state }, i) =>
        sender === senders[i] &&
        sender.writtenSequence === writtenSequence &&
        sender.isLeaving === isLeaving &&
        sender.isSilent === isSilent &&
        sender.state(slot) === state,
    )
  }

  #begin(wait: Wait, timeoutMs: number): void {
    const { slot, all, term, callbacks } = wait
    const staying = this.#replicas.of(slot).filter(({ isLeaving }) => !isLeaving)
    const counted = staying.length > 0 ? staying : this.#replicas.of(slot)
    const complete = this.#replicas.of(slot).filter((one) => one.state(slot) === ReplicaState.InSync && !one.isSilent)
    const open = new Set([...counted, ...complete])
    const held = new Set<ReplicationSender>()
    const cancels: (() => void)[] = []
    let isVoid = false
    let isHeld = false
    let isAllowed = false
    let over = false
    const finish = (confirmed: boolean): void => {
      if (over) return
      over = true
      timer.cancel()
      this.#sets.listeners.delete(confirm)
      for (const cancel of cancels) cancel()
      if (this.#latest === wait) this.#latest = null
      for (const done of callbacks.splice(0)) done(confirmed)
    }
    const confirm = (): void => {
      if (isAllowed || over) return
      // A replica can acknowledge the write first, and be found in sync afterwards.
      const inSync: string[] = []
      for (const one of held)
        if (complete.includes(one) || one.state(slot) === ReplicaState.InSync) inSync.push(one.peer.name)
      isAllowed = isHeld ? this.#sets.confirms(slot, term, inSync) : this.#sets.confirmsAlone(slot, term)
      if (!isAllowed) this.#sets.listeners.add(confirm)
      else if (isHeld) this.#sets.whenDurable(slot, timeoutMs, finish)
      else finish(true)
    }
    const timer = this.#clock.after(timeoutMs, () => finish(false))
    if (this.#sets.isOnlyPod) {
      this.#sets.listeners.add(confirm)
      this.#sets.reviewSoon()
    } else if (open.size === 0) finish(false)
    // The other replicas are asked too. After a transfer, the set lists the leaving old primary.
    for (const sender of [...this.#replicas.of(slot)]) {
      const cancel = sender.onAcknowledged(slot, (arrival) => {
        const wasOpen = open.delete(sender)
        if (arrival === 'held') held.add(sender)
        // The result `void` means that the replica is alive but lacks the write, for example
        // because it has become the slot's primary itself.
        isVoid ||= wasOpen && arrival === 'void' && (all || complete.includes(sender))
        const isInComplete =
          complete.some((one) => held.has(one)) || (!isVoid && !complete.some((one) => open.has(one)))
        const isEnough = all ? !isVoid && open.size === 0 : isInComplete
        isHeld ||= isEnough && counted.some((one) => held.has(one))
        if (isHeld) confirm()
        else if (open.size === 0 || (all && isVoid)) finish(false)
      })
      if (over) cancel()
      else cancels.push(cancel)
    }
  }

  /**
   * Waits until each of the slots has `wanted` replicas that have all writes of the last `ageMs`,
   * or until `timeoutMs` has passed.
   *
   * A replica's span is how far back it has every write of a slot, in ms. `done` gets a list of
   * spans, longest first. Element `i` is the span that at least `i + 1` replicas reach in every
   * slot. If this member stops being primary of one of the slots, `done` gets `null` instead.
   */
  spans(
    slots: readonly number[],
    wanted: number,
    ageMs: number,
    timeoutMs: number,
    done: (spansMs: readonly number[] | null) => void,
  ): void {
    const behind = new Set(slots.flatMap((slot) => this.#replicas.of(slot)))
    const cancels: (() => void)[] = []
    const beganMs = this.#clock.now()
    let timer: Timer | null = null
    let over = false
    let sync: 'due' | 'begun' | 'done' = 'due'
    // As for `ack=replica`, a partial copy counts in a store only once this volume has the writes.
    const isDurable = (leftMs: number): boolean => {
      const slot = slots.find((one) => this.#sets.needsSync(one))
      if (slot !== undefined && sync === 'due') {
        sync = 'begun'
        this.#sets.whenDurable(slot, Math.max(0, leftMs), (isSynced) => {
          sync = isSynced ? 'done' : 'due'
          if (isSynced) this.#clock.soon(look)
        })
      }
      return slot === undefined || sync === 'done'
    }
    const look = (): void => {
      if (over) return
      timer?.cancel()
      const nowMs = this.#clock.now()
      const leftMs = beganMs + timeoutMs - nowMs
      let spansMs = slots.every((slot) => this.#table.isPrimary(slot)) ? this.#spans(slots, behind, nowMs) : null
      if (spansMs !== null && spansMs.length > 0 && !isDurable(leftMs)) spansMs = []
      const isReached = wanted === 0 || (spansMs?.[wanted - 1] ?? -1) >= ageMs + (nowMs - beganMs)
      if (spansMs !== null && slots.length > 0 && !isReached && leftMs > 0) {
        timer = this.#clock.after(Math.min(TICK_MS, leftMs), look)
        return
      }
      over = true
      for (const cancel of cancels) cancel()
      done(spansMs)
    }
    for (const sender of [...behind]) {
      const cancel = sender.onAllAcknowledged((arrival) => {
        // The wait for a replica also ends if its stream has started over and lost messages. That
        // is safe, because the replica is then credited only with the writes since the restart of
        // the stream.
        if (arrival !== 'gone') behind.delete(sender)
        if (timer !== null) look()
      })
      cancels.push(cancel)
    }
    look()
  }

  /**
   * Returns a list of times in ms, longest first. Element `i` says that each of the slots has at
   * least `i + 1` replicas with all writes of that many past ms. The replicas in `behind` do not
   * count, because they have not acknowledged the latest writes.
   */
  #spans(slots: readonly number[], behind: ReadonlySet<ReplicationSender>, nowMs: number): number[] {
    let shortest: number[] | null = null
    for (const slot of slots) {
      const current = this.#replicas.of(slot).filter((sender) => !behind.has(sender))
      const inSync = current.filter((one) => one.state(slot) === ReplicaState.InSync).map(({ peer }) => peer.name)
      if (!this.#sets.confirms(slot, this.#table.knownTerm(slot), inSync)) return []
      const own = current
        .map((sender) => sender.spanMs(slot, nowMs))
        .filter((spanMs) => spanMs > 0)
        .sort((a, b) => (a > b ? -1 : 1))
      const before: number[] = shortest ?? own
      shortest = own.slice(0, before.length).map((spanMs, i) => Math.min(spanMs, before[i] as number))
      if (shortest.length === 0) break
    }
    return shortest ?? []
  }
}
