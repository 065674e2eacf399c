/**
 * Snapshot sender: sends copies to the owner of their slots, or to a candidate, over a connection
 * of its own. A replica gets its snapshots in the replication stream (`replicas/snapshots.ts`).
 *
 * Jobs run in order. A message has as many slots, or as much of one slot, as fit into
 * `SNAPSHOT_MESSAGE_BYTES`. At most `SNAPSHOT_WINDOW_BYTES` are in flight. Each turn creates one
 * message and reads at most `MAX_SNAPSHOT_ENTRIES_READ` entries. A job is done when all its entries
 * are acknowledged, and fails when the connection breaks. Acknowledgements name the slots with
 * entries for which the receiver had no memory.
 */
import { ByteReader, ByteWriter, MalformedError } from '../../lib/bytes.ts'
import { type Clock, coalesced } from '../../lib/clock.ts'
import { Entry } from '../../model/entry.ts'
import { decodeEntry, encodeEntry } from '../../model/entry-codec.ts'
import { PROTOCOL_MAX, PROTOCOL_MIN } from '../../model/peer-protocol.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { compareStamps, type Stamp } from '../../model/version.ts'
import type { Discards } from '../core/discards.ts'
import type { PeerIdentity, PeerLink } from '../core/peers.ts'
import type { SlotStore } from '../core/slot-store.ts'
import {
  MAX_SNAPSHOT_ENTRIES,
  MAX_SNAPSHOT_ENTRIES_READ,
  RETRY_MS,
  SNAPSHOT_MESSAGE_BYTES,
  SNAPSHOT_WINDOW_BYTES,
} from '../options.ts'

const U32_BYTES = 4

export interface SnapshotJob {
  readonly slot: number
  /** Sends only entries with this stamp or a higher one. */
  readonly since: Stamp
  /** `refused`: the receiver had no memory for some of the entries. */
  readonly done: (delivered: boolean, refused: boolean) => void
}

/** What this member has sent in snapshots to all members. */
export interface SnapshotTotals {
  bytes: number
  entries: number
}

interface InFlight {
  readonly number: number
  readonly bytes: number
  /** Jobs with entries in the message, and those of them that end in it. */
  readonly jobs: readonly SnapshotJob[]
  readonly finished: readonly SnapshotJob[]
}

export class SnapshotSender {
  readonly peer: PeerIdentity
  readonly #pumpSoon: () => void
  readonly #pumpLater: () => void
  readonly #store: SlotStore
  readonly #discards: Discards
  readonly #totals: SnapshotTotals
  readonly #writer = new ByteWriter()
  #jobs: SnapshotJob[] = []
  /** Where to continue the first job. */
  #position: number | null = null
  /** Entries read for the present message, and those in it. */
  #entriesRead = 0
  #entriesPut = 0
  #link: PeerLink | null = null
  #inFlight: InFlight[] = []
  #inFlightBytes = 0
  /** Jobs in progress of which the receiver has refused entries. */
  readonly #refused = new Set<SnapshotJob>()
  #nextNumber = 1

  constructor(peer: PeerIdentity, clock: Clock, store: SlotStore, discards: Discards, totals: SnapshotTotals) {
    this.peer = peer
    this.#pumpSoon = coalesced(clock, 'soon', () => this.#pump())
    this.#pumpLater = coalesced(clock, RETRY_MS, () => this.#pump())
    this.#store = store
    this.#discards = discards
    this.#totals = totals
  }

  get isOpen(): boolean {
    return this.#link !== null
  }

  /** Adds a job to the queue. `done` is called in a later turn. */
  send(job: SnapshotJob): void {
    this.#jobs.push(job)
    this.#pumpSoon()
  }

  opened(link: PeerLink): void {
    this.#link = link
    this.#pumpSoon()
  }

  /** All jobs fail, including waiting ones. */
  linkClosed(link: PeerLink): void {
    if (this.#link !== link) return
    this.#link = null
    this.fail()
  }

  fail(): void {
    const failed = [...this.#inFlight.flatMap((message) => message.finished), ...this.#jobs]
    this.#jobs = []
    this.#inFlight = []
    this.#inFlightBytes = 0
    this.#position = null
    this.#refused.clear()
    for (const job of failed) job.done(false, false)
  }

  received(message: Buffer): void {
    const reader = new ByteReader(message)
    const number = reader.u32()
    const jobs = this.#inFlight.find((sent) => sent.number === number)?.jobs ?? []
    for (let count = reader.u16(); count > 0; count--) {
      const slot = reader.u16() % SLOT_COUNT
      for (const job of jobs) if (job.slot === slot) this.#refused.add(job)
    }
    for (let arrived = this.#inFlight[0]; arrived && arrived.number <= number; arrived = this.#inFlight[0]) {
      this.#inFlight.shift()
      this.#inFlightBytes -= arrived.bytes
      for (const job of arrived.finished) job.done(true, this.#refused.delete(job))
    }
    this.#pumpSoon()
  }

  /** Creates one message in each turn, so that requests are not delayed. */
  #pump(): void {
    if (this.#link === null || this.#jobs.length === 0 || this.#inFlightBytes >= SNAPSHOT_WINDOW_BYTES) return
    if (!this.#maySend(0)) {
      this.#pumpLater()
      return
    }
    const number = this.#nextNumber++
    const finished: SnapshotJob[] = []
    this.#entriesRead = 0
    this.#entriesPut = 0
    this.#writer.reset()
    this.#writer.u8(PROTOCOL_MIN).u8(PROTOCOL_MAX).u32(number)
    while (this.#maySend(finished.length) && this.#hasRoom) {
      const job = this.#jobs[finished.length] as SnapshotJob
      if (this.#addEntries(job)) finished.push(job)
    }
    const jobs = this.#jobs.slice(0, finished.length + (this.#position === null ? 0 : 1))
    this.#jobs.splice(0, finished.length)
    const message = this.#writer.view()
    this.#inFlight.push({ number, bytes: message.length, jobs, finished })
    this.#inFlightBytes += message.length
    this.#totals.bytes += message.length
    this.#link.send(message)
    this.#pumpSoon()
  }

  /** Whether there is a job at this position of the queue, and it need not wait. */
  #maySend(index: number): boolean {
    const job = this.#jobs[index]
    return job !== undefined && !this.#discards.isPending(job.slot)
  }

  get #hasRoom(): boolean {
    if (this.#entriesPut >= MAX_SNAPSHOT_ENTRIES || this.#entriesRead >= MAX_SNAPSHOT_ENTRIES_READ) return false
    return this.#writer.length < SNAPSHOT_MESSAGE_BYTES
  }

  /** Adds entries of one slot. Returns true if the slot is complete. */
  #addEntries(job: SnapshotJob): boolean {
    const start = this.#writer.u16(job.slot).u32(0).length
    let entries = 0
    const add = (entry: Entry): boolean => {
      if (compareStamps(entry, job.since) >= 0) {
        this.#put(entry)
        entries++
      }
      this.#entriesRead++
      return this.#hasRoom
    }
    this.#position = this.#store.scanSlot(job.slot, this.#position, add, MAX_SNAPSHOT_ENTRIES_READ)
    // The store also reads hidden entries.
    if (this.#store.hasHiddenEntries) this.#entriesRead += this.#store.slotEntries(job.slot)
    this.#writer.patchU32(start - U32_BYTES, entries)
    this.#totals.entries += entries
    return this.#position === null
  }

  #put(entry: Entry): void {
    this.#entriesPut++
    const start = this.#writer.u32(0).length
    encodeEntry(this.#writer, entry)
    this.#writer.patchU32(start - U32_BYTES, this.#writer.length - start)
  }
}

/**
 * Calls `begin` for each slot of a message and `apply` for its entries. Returns the number to
 * acknowledge, or `null` as soon as `begin` returns false. Throws `MalformedError`.
 */
export function readSnapshotMessage(
  message: Buffer,
  apply: (entry: Entry, slot: number) => void,
  begin?: (slot: number) => boolean,
): number | null {
  const reader = new ByteReader(message)
  const min = reader.u8()
  const max = reader.u8()
  if (max < PROTOCOL_MIN || min > PROTOCOL_MAX) throw new MalformedError(`a snapshot of protocol ${min} to ${max}`)
  const number = reader.u32()
  const entry = new Entry()
  while (reader.remaining > 0) {
    const slot = reader.u16() % SLOT_COUNT
    const entries = reader.u32()
    if (begin?.(slot) === false) return null
    for (let i = 0; i < entries; i++) {
      const length = reader.u32()
      const start = reader.skip(length)
      apply(decodeEntry(new ByteReader(message, start, start + length), entry), slot)
    }
  }
  return number
}

/** `refused`: slots with entries that did not fit into memory. */
export function encodeSnapshotAck(number: number, refused: ReadonlySet<number>): Buffer {
  const writer = new ByteWriter(16).u32(number).u16(refused.size)
  for (const slot of refused) writer.u16(slot)
  return writer.toBuffer()
}
