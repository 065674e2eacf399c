/**
 * Snapshots: copies all entries of a slot to one replica, through the replication stream to that
 * replica.
 *
 * A slot is read in parts while writes go on. The parts and the writes share one stream, so an
 * eviction never overtakes the entry that it removes. After the last part, the replica's copy
 * equals the primary's.
 *
 * At most one part is sent per turn of the event loop, and at most `SNAPSHOT_WINDOW_PARTS` are
 * unacknowledged. So new writes queue behind snapshot data for only a few milliseconds. A snapshot
 * pauses while the replica has no free memory.
 *
 * The budget for background work does not apply, because a starting member waits for its snapshots.
 */
import { coalesced } from '../../lib/clock.ts'
import { type Entry, nameOf } from '../../model/entry.ts'
import type { Context } from '../core/context.ts'
import {
  CONGESTED_BYTES,
  MAX_SNAPSHOT_ENTRIES,
  MAX_SNAPSHOT_ENTRIES_READ,
  ROUND_MS,
  SNAPSHOT_MESSAGE_BYTES,
  SNAPSHOT_WINDOW_PARTS,
} from '../options.ts'
import { isLarge } from '../stream/large-values.ts'
import { ReplicaState, type ReplicationSender } from '../stream/sender.ts'

/** The bytes and entries that this member has sent in snapshots to all members. */
export interface SnapshotTotals {
  bytes: number
  entries: number
}

interface Job {
  readonly slot: number
  /**
   * When the snapshot of the slot was started, in monotonic ms. The time tells this snapshot apart
   * from a later snapshot of the same slot.
   */
  readonly sinceMs: number
  /** Where the scan of the slot continues. `null` before the first part. */
  position: number | null
}

export class Snapshots {
  readonly #context: Pick<Context, 'discards' | 'store'>
  readonly #sender: ReplicationSender
  readonly #totals: SnapshotTotals
  /** The unfinished snapshots, in the order in which they are sent. */
  readonly #jobs = new Set<Job>()
  #finished: Job[] = []
  #partsInFlight = 0
  #bytesInFlight = 0
  readonly #continueSoon: () => void
  readonly #continueLater: () => void

  constructor(
    context: Pick<Context, 'clock' | 'discards' | 'store'>,
    sender: ReplicationSender,
    totals: SnapshotTotals,
  ) {
    this.#context = context
    this.#sender = sender
    this.#totals = totals
    this.#continueSoon = coalesced(context.clock, 'soon', () => this.#continue())
    this.#continueLater = coalesced(context.clock, ROUND_MS, () => this.#continue())
  }

  /**
   * Queues a snapshot of the slot for the replica. The snapshot is cancelled without notice if the
   * slot leaves the state `SendingSnapshot`.
   */
  begin(slot: number): void {
    this.#sender.setState(slot, ReplicaState.SendingSnapshot)
    this.#jobs.add({ slot, sinceMs: this.#sender.sinceMs.get(slot), position: null })
    this.#continueSoon()
  }

  /** Returns the slots whose snapshots were completely written since the previous call. */
  takeFinished(): number[] {
    const finished = this.#finished.filter((job) => this.#isCurrent(job))
    this.#finished = []
    return finished.map(({ slot }) => slot)
  }

  close(): void {
    this.#jobs.clear()
  }

  #isCurrent({ slot, sinceMs }: Job): boolean {
    return this.#sender.state(slot) === ReplicaState.SendingSnapshot && this.#sender.sinceMs.get(slot) === sinceMs
  }

  #continue(): void {
    if (this.#jobs.size === 0 || this.#partsInFlight >= SNAPSHOT_WINDOW_PARTS) return
    // Limit the bytes in flight as well as the parts. A part has at least one entry, so two parts
    // with values of the maximum size would overflow the backlog.
    if (this.#bytesInFlight >= CONGESTED_BYTES) return
    if (!this.#sender.hasSpaceFor(0)) {
      this.#continueLater()
      return
    }
    const bytesBefore = this.#totals.bytes
    if (!this.#writePart()) {
      // Send a heartbeat, because the replica's acknowledgement will tell whether it has free
      // memory again.
      this.#sender.sendHeartbeat()
      this.#continueLater()
      return
    }
    const bytes = this.#totals.bytes - bytesBefore
    this.#partsInFlight++
    this.#bytesInFlight += bytes
    this.#sender.onAllAcknowledged(() => {
      this.#partsInFlight--
      this.#bytesInFlight -= bytes
      // Writes that wait for space in the stream can proceed between two large values.
      if (bytes >= CONGESTED_BYTES) this.#continueLater()
      else this.#continueSoon()
    })
    this.#continueSoon()
  }

  /** A large value counts only when it is acknowledged, because the replica may decline it. */
  #noteOnArrival(slot: number, name: string): void {
    const names = this.#sender.largeValues.of(slot)
    this.#sender.onAllAcknowledged((arrival) => arrival === 'held' && names.add(name))
  }

  /** Writes the next part of the snapshots into the stream. Returns false if it has to wait. */
  #writePart(): boolean {
    const { discards, store } = this.#context
    const sender = this.#sender
    // Backpressure: the snapshot waits while the replica has no memory for it. But if evictions
    // cannot free any memory on the replica, the wait would never end. In that case, one part of
    // the snapshot is sent anyway, so that the replica can decline the snapshot.
    if (sender.memory.snapshotBytes <= 0 && (sender.memory.availableBytes > 0 || this.#partsInFlight > 0)) return false
    let [entries, bytes, reads] = [0, 0, 0]
    const isFull = (): boolean =>
      entries >= MAX_SNAPSHOT_ENTRIES ||
      bytes >= SNAPSHOT_MESSAGE_BYTES ||
      reads >= MAX_SNAPSHOT_ENTRIES_READ ||
      (entries > 0 && sender.memory.snapshotBytes <= 0)
    for (const job of this.#jobs) {
      if (!this.#isCurrent(job)) {
        this.#jobs.delete(job)
        continue
      }
      if (isFull() || discards.slots.has(job.slot)) break
      sender.write((frames) => {
        frames.beginSnapshot(job.slot, job.position === null)
        const add = (entry: Entry, accessMark: number): boolean => {
          frames.snapshotEntry(entry, accessMark)
          sender.memory.add(store.bytesFor(entry))
          if (isLarge(entry)) this.#noteOnArrival(job.slot, nameOf(entry))
          entries++
          bytes += entry.bytes
          return !isFull()
        }
        job.position = store.scanSlot(job.slot, job.position, add, MAX_SNAPSHOT_ENTRIES_READ)
        frames.endSnapshot()
      })
      // If the store holds invalidated entries, the scan may have read many entries only to skip
      // them. So all entries of the slot are counted towards the limit of reads per turn of the
      // event loop (`MAX_SNAPSHOT_ENTRIES_READ`).
      reads += 1 + (store.hasHiddenEntries ? store.slotEntries(job.slot) : 0)
      if (job.position !== null) break
      this.#jobs.delete(job)
      this.#finished.push(job)
    }
    this.#totals.entries += entries
    this.#totals.bytes += bytes
    return reads > 0
  }
}
