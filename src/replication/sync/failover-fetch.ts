/**
 * Failover fetch: brings a candidate the entries that other copies have and it lacks.
 *
 * Each member with such entries sends them as snapshots, and responds when they have arrived. A
 * slot is ready when all these members have responded or are gone. After `FETCH_WAIT_MS`, which is
 * less than a request waits, the candidate takes over the other slots as well. They are incomplete:
 * the fetch continues, and until it ends, each key is fetched from the missing copies before it is
 * used. Such calls go around a broken link, which snapshots do not.
 *
 * No copy sends entries that a purged tombstone may have deleted, as far as it knows.
 */
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { CallKind } from '../../model/call-kind.ts'
import { Entry } from '../../model/entry.ts'
import { decodeEntry, encodeEntry } from '../../model/entry-codec.ts'
import { SLOT_COUNT, slotOf } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { decodeStamp, encodeStamp } from '../../model/stamp-codec.ts'
import { compareStamps, type Stamp, ZERO_STAMP } from '../../model/version.ts'
import type { Context } from '../core/context.ts'
import type { PeerIdentity } from '../core/peers.ts'
import { Role } from '../core/slot-table.ts'
import { decodePurgeWatermarks, encodePurgeWatermarks } from '../core/watermark-table.ts'
import type { LocalReplicas } from '../local-replicas.ts'
import { CALL_TIMEOUT_MS, FETCH_SLOTS, FETCH_TIMEOUT_MS, FETCH_WAIT_MS, RETRY_MS } from '../options.ts'
import type { Replicas } from '../replicas/replicas.ts'
import type { PurgeWatermarks } from '../tombstones/purge-watermark.ts'

export interface FailoverFetchParts {
  readonly replicas: Pick<Replicas, 'snapshotSender'>
  readonly watermarks: Pick<PurgeWatermarks, 'discardBelowWatermark' | 'hasMissedWatermark'>
  readonly localReplicas: Pick<LocalReplicas, 'merge'>
}

/** What one member has to send. */
export interface FetchRequest {
  readonly slots: SlotSet
  /** The lowest stamp that any of the slots needs. Older entries do no harm. */
  since: Stamp
}

interface Fetch {
  readonly name: string
  readonly generation: number | undefined
  readonly since: Stamp
  /** The state of `#missing` for this failover. A later failover of a slot replaces it there. */
  readonly missing: ReadonlyMap<number, Set<string>>
  readonly take: (slots: SlotSet) => void
}

export class FailoverFetch {
  readonly #context: Context
  readonly #parts: FailoverFetchParts
  /** By slot: the members whose entries have not arrived. */
  readonly #missing = new Map<number, Set<string>>()
  /** Slots whose last fetch has not ended, also after its failover was cancelled. */
  readonly #unfinished = new SlotSet()
  readonly #entry = new Entry()

  constructor(context: Context, parts: FailoverFetchParts) {
    this.#context = context
    this.#parts = parts
    context.calls.handle(CallKind.FetchSlots, (from, body, respond) => {
      if (respond !== null) this.#serveFetch(from, new ByteReader(body), respond)
    })
    context.calls.handle(CallKind.FetchKey, (_from, body, respond) => respond?.(this.#serveEntry(new ByteReader(body))))
  }

  /** Whether entries of any slot are being fetched. O(1), except after slots were lost again. */
  get isFetching(): boolean {
    for (const slot of this.#missing.keys()) {
      if (this.#context.table.role(slot) !== Role.None) return true
      this.#missing.delete(slot)
    }
    return false
  }

  /** Whether entries of an earlier fetch may still arrive. */
  isUnfinished(slot: number): boolean {
    return this.#unfinished.has(slot)
  }

  /** Whether this member is primary of the slot and other copies may have entries that it lacks. */
  isIncomplete(slot: number): boolean {
    return this.#missing.size > 0 && this.#missing.has(slot) && this.#context.table.isPrimary(slot)
  }

  /**
   * Fetches the `wanted` entries, by member, for a failover of `slots`. Calls `take` with the slots
   * that are ready, in several parts.
   */
  get(slots: SlotSet, wanted: ReadonlyMap<string, FetchRequest>, take: (slots: SlotSet) => void): void {
    const { clock, logger, table, view } = this.#context
    const missing = new Map<number, Set<string>>()
    for (const [name, request] of wanted)
      for (const slot of request.slots) missing.set(slot, (missing.get(slot) ?? new Set()).add(name))
    const ready = slots.copy()
    for (const slot of slots) {
      const names = missing.get(slot)
      if (names === undefined) this.#missing.delete(slot)
      else {
        this.#missing.set(slot, names)
        this.#unfinished.add(slot)
        ready.delete(slot)
      }
    }
    take(ready)
    for (const [name, { slots: some, since }] of wanted) {
      const fetch = { name, generation: view().generationOf(name), since, missing, take }
      const all = [...some]
      for (let i = 0; i < all.length; i += FETCH_SLOTS) this.#fetch(fetch, SlotSet.of(all.slice(i, i + FETCH_SLOTS)))
    }
    if (missing.size === 0) return
    clock.after(FETCH_WAIT_MS, () => {
      const late = new SlotSet()
      for (const [slot, names] of missing)
        if (this.#missing.get(slot) === names && table.role(slot) === Role.Candidate) late.add(slot)
      if (late.size === 0) return
      logger.warn({ slots: late.size }, 'failover: serving before all replicas sent their entries')
      take(late)
    })
  }

  /**
   * Fetches these keys of an incomplete slot from the other copies. Calls `done` once, within a
   * second.
   */
  fetchKeys(keys: readonly Buffer[], slot: number, done: () => void): void {
    const names = this.#missing.get(slot) ?? new Set()
    let open = names.size * keys.length
    if (open === 0) done()
    for (const name of names) {
      for (const key of keys) {
        const writer = new ByteWriter(64 + key.length).u16(slot).block(key)
        encodePurgeWatermarks(writer, this.#context.watermarks.forSlots([slot]))
        this.#context.relayedCalls.call(
          name,
          CallKind.FetchKey,
          writer.toBuffer(),
          CALL_TIMEOUT_MS,
          (_failure, body) => {
            if (body !== null && body[0] === 1)
              this.#parts.localReplicas.merge(decodeEntry(new ByteReader(body, 1), this.#entry), slot)
            if (--open === 0) done()
          },
        )
      }
    }
  }

  #fetch(fetch: Fetch, slots: SlotSet): void {
    const { calls, clock, view, watermarks } = this.#context
    const { name, generation, since } = fetch
    const needed = SlotSet.of([...slots].filter((slot) => this.#isNeeded(fetch, slot)))
    if (needed.size === 0) return
    const writer = encodeStamp(new ByteWriter(64), since)
    needed.encode(writer)
    encodePurgeWatermarks(writer, watermarks.forSlots(needed))
    calls.call(name, CallKind.FetchSlots, writer.toBuffer(), FETCH_TIMEOUT_MS, (failure, response) => {
      const isGone = generation === undefined || view().generationOf(name) !== generation
      if (isGone || (failure === null && response?.[0] === 1)) this.#arrived(fetch, needed)
      else clock.after(RETRY_MS, () => this.#fetch(fetch, needed))
    })
  }

  /** Whether this member still takes over the slot, or has taken it over without these entries. */
  #isNeeded({ missing, name }: Fetch, slot: number): boolean {
    const names = this.#missing.get(slot)
    if (names === undefined || names !== missing.get(slot) || !names.has(name)) return false
    const role = this.#context.table.role(slot)
    if (role === Role.Candidate || role === Role.Primary) return true
    this.#missing.delete(slot)
    return false
  }

  /** A member has sent its entries, or is gone. */
  #arrived(fetch: Fetch, slots: SlotSet): void {
    const ready = new SlotSet()
    for (const slot of slots) {
      const names = this.#missing.get(slot)
      if (names === undefined || !this.#isNeeded(fetch, slot)) continue
      names.delete(fetch.name)
      if (names.size > 0) continue
      this.#missing.delete(slot)
      this.#unfinished.delete(slot)
      ready.add(slot)
    }
    if (ready.size > 0) fetch.take(ready)
  }

  #serveFetch(from: PeerIdentity, reader: ByteReader, respond: (body: Buffer) => void): void {
    const since = decodeStamp(reader)
    const slots = SlotSet.decode(reader)
    this.#discardStale(slots, reader)
    const snapshots = this.#parts.replicas.snapshotSender(from)
    if (snapshots?.isOpen !== true) {
      respond(Buffer.of(0))
      return
    }
    let open = slots.size
    let isDelivered = true
    const done = (hasArrived: boolean): void => {
      isDelivered &&= hasArrived
      if (--open === 0) respond(Buffer.of(isDelivered ? 1 : 0))
    }
    for (const slot of slots) snapshots.send({ slot, since: this.#sendsSince(slot, since), done })
  }

  /** A copy that follows a primary has discarded nothing, and leaves out what may be deleted. */
  #sendsSince(slot: number, wanted: Stamp): Stamp {
    const { ms } = this.#context.watermarks.of(slot)
    return ms >= wanted.ms && this.#parts.watermarks.hasMissedWatermark(slot) ? { ms: ms + 1, counter: 0 } : wanted
  }

  /**
   * Discards the entries that this member must not send, by the watermarks that the candidate has.
   */
  #discardStale(slots: SlotSet, reader: ByteReader): void {
    const { table, watermarks } = this.#context
    watermarks.raiseAll(decodePurgeWatermarks(reader))
    for (const slot of slots) if (table.role(slot) === Role.None) this.#parts.watermarks.discardBelowWatermark(slot)
  }

  #serveEntry(reader: ByteReader): Buffer {
    const slot = reader.u16() % SLOT_COUNT
    const key = reader.block()
    this.#discardStale(SlotSet.of([slot]), reader)
    const { discards, store } = this.#context
    const isStored = slotOf(key, 0, key.length) === slot && store.peek(key, 0, key.length, this.#entry, slot)
    const isCurrent = isStored && compareStamps(this.#entry, this.#sendsSince(slot, ZERO_STAMP)) >= 0
    const found = isCurrent && !discards.covers(this.#entry, slot)
    const writer = new ByteWriter(64).u8(found ? 1 : 0)
    if (found) encodeEntry(writer, this.#entry)
    return writer.toBuffer()
  }
}
