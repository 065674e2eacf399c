/**
 * Missed writes: passes the writes that a silent replica has not acknowledged to the replicas that
 * stand in for it. The silent copy and its substitute together then have every entry, and a
 * failover combines them.
 *
 * The backlog of the silent replica says which keys were written, so the work depends only on the
 * number of missed writes. The entries come from the store: a substitute cannot apply a delta.
 */
import { Entry } from '../../model/entry.ts'
import { slotOf } from '../../model/slot.ts'
import { compareStamps } from '../../model/version.ts'
import type { SlotStore } from '../core/slot-store.ts'
import { MISSED_BYTES_PER_TICK } from '../options.ts'
import { writesIn } from '../stream/frames.ts'
import { ReplicaState, type ReplicationSender } from '../stream/sender.ts'

/** The messages of a backlog that remain to be read, by their sequence numbers. */
interface Remaining {
  next: number
  readonly last: number
}

export class MissedWrites {
  readonly #store: Pick<SlotStore, 'peek'>
  readonly #replicas: { of(slot: number): readonly ReplicationSender[] }
  readonly #remaining = new Map<ReplicationSender, Remaining>()

  constructor(store: Pick<SlotStore, 'peek'>, replicas: { of(slot: number): readonly ReplicationSender[] }) {
    this.#store = store
    this.#replicas = replicas
  }

  get isPending(): boolean {
    return this.#remaining.size > 0
  }

  /** Begins again at the start of the backlog. The substitutes receive later writes anyway. */
  begin(silent: ReplicationSender): void {
    silent.flush()
    this.#remaining.set(silent, { next: 0, last: silent.lastSequence })
  }

  /** Reads and sends about `MISSED_BYTES_PER_TICK`. */
  tick(): void {
    let bytes = 0
    for (const [silent, remaining] of this.#remaining) {
      for (let found = silent.backlogFrom(remaining.next); found; found = silent.backlogFrom(remaining.next)) {
        if (found.sequence > remaining.last) break
        if (bytes >= MISSED_BYTES_PER_TICK) return
        remaining.next = found.sequence + 1
        bytes += found.message.length + this.#passOn(found.message)
      }
      this.#remaining.delete(silent)
    }
  }

  /** Returns the number of bytes that were sent. */
  #passOn(message: Buffer): number {
    const stored = new Entry()
    let bytes = 0
    for (const written of writesIn(message)) {
      const { key, keyStart, keyEnd } = written
      const slot = slotOf(key, keyStart, keyEnd)
      // If the key was written again, that write is passed on instead.
      if (!this.#store.peek(key, keyStart, keyEnd, stored, slot) || compareStamps(stored, written) !== 0) continue
      for (const replica of this.#replicas.of(slot)) {
        if (replica.isSilent || replica.state(slot) === ReplicaState.InSync) continue
        replica.writeEntry(stored)
        bytes += stored.bytes
      }
    }
    return bytes
  }
}
