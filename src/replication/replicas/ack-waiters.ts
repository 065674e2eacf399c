/**
 * Ack waiters: wait until replicas have received the writes of this member. `ack=replica` needs one
 * replica, `ack=all` needs all that are alive. `WAIT` counts the replicas that are in sync.
 *
 * A replica that is leaving may end at any moment. No write is accepted on its account, but it
 * confirms those that were accepted earlier if there is no other replica.
 */
import type { Clock, Timer } from '../../lib/clock.ts'
import { TICK_MS } from '../options.ts'
import { ReplicaState } from '../stream/sender.ts'
import type { Replicas } from './replicas.ts'

export class AckWaiters {
  readonly #clock: Clock
  readonly #replicas: Pick<Replicas, 'of'>

  constructor(clock: Clock, replicas: Pick<Replicas, 'of'>) {
    this.#clock = clock
    this.#replicas = replicas
  }

  /** Whether any replica could acknowledge a write of this slot. */
  hasReplica(slot: number): boolean {
    return this.#replicas
      .of(slot)
      .some((sender) => !sender.isLeaving && sender.isReachable && sender.state(slot) !== ReplicaState.NotReplicated)
  }

  /**
   * Calls `done` once: with true when one replica, or all live replicas, have everything that was
   * written to the slot so far; with false as soon as that is impossible, or after `timeoutMs`.
   */
  waitForAck(slot: number, all: boolean, timeoutMs: number, done: (confirmed: boolean) => void): void {
    const staying = this.#replicas.of(slot).filter(({ isLeaving }) => !isLeaving)
    const replicas = staying.length > 0 ? staying : this.#replicas.of(slot)
    const cancels: (() => void)[] = []
    let open = replicas.length
    let held = 0
    let over = false
    const finish = (confirmed: boolean): void => {
      if (over) return
      over = true
      timer.cancel()
      for (const cancel of cancels) cancel()
      done(confirmed)
    }
    const timer = this.#clock.after(timeoutMs, () => finish(false))
    if (open === 0) finish(false)
    for (const sender of replicas) {
      const cancel = sender.onAcknowledged(slot, (arrival) => {
        open--
        if (arrival === 'held') held++
        // A live replica that lost its place in the stream lacks the write, so not all replicas can
        // have it.
        if (all && arrival === 'void') finish(false)
        else if (held > 0 && (!all || open === 0)) finish(true)
        else if (open === 0) finish(false)
      })
      if (over) cancel()
      else cancels.push(cancel)
    }
  }

  /**
   * Calls `done` with the smallest number of in-sync replicas among the slots, as soon as it
   * reaches `wanted`, or after `timeoutMs`.
   */
  countInSync(slots: Iterable<number>, wanted: number, timeoutMs: number, done: (replicas: number) => void): void {
    const list = [...slots]
    const behind = new Set(list.flatMap((slot) => this.#replicas.of(slot)))
    const cancels: (() => void)[] = []
    const untilMs = this.#clock.now() + timeoutMs
    let timer: Timer | null = null
    let over = false
    const inSyncReplicas = (slot: number): number => {
      let count = 0
      for (const sender of this.#replicas.of(slot))
        if (sender.state(slot) === ReplicaState.InSync && !behind.has(sender)) count++
      return count
    }
    const finish = (): void => {
      over = true
      timer?.cancel()
      for (const cancel of cancels) cancel()
      done(
        list.length === 0
          ? 0
          : list.reduce((least, slot) => Math.min(least, inSyncReplicas(slot)), Number.POSITIVE_INFINITY),
      )
    }
    const look = (): void => {
      if (over) return
      timer?.cancel()
      const leftMs = untilMs - this.#clock.now()
      if (leftMs <= 0 || list.every((slot) => inSyncReplicas(slot) >= wanted)) finish()
      else timer = this.#clock.after(Math.min(TICK_MS, leftMs), look)
    }
    for (const sender of [...behind]) {
      const cancel = sender.onAllAcknowledged((arrival) => {
        // A replica that lost its place in the stream counts again when it is in sync.
        if (arrival !== 'gone') behind.delete(sender)
        if (timer !== null) look()
      })
      cancels.push(cancel)
    }
    look()
  }
}
