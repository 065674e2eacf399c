/**
 * Evicted keys: keep an older value from staying because the write that replaced it was evicted
 * before a merge.
 *
 * Purge watermarks protect the owner of a slot from copies that return. This is the other
 * direction: a side that gives up a slot has nothing to merge for a key that it has evicted. So
 * while a write may be unknown to some copy, its eviction sets a bit in a Bloom filter of the slot,
 * on the primary and its replicas. After the merge, the new owner gets the filter and the highest
 * time of these writes. It evicts the matching entries that were created until then, unless the
 * eviction policy protects them. A false positive costs a miss. The owner also tests the entries of
 * a merge against its own filter: the sender has discarded entries below the watermark, but the
 * owner may have evicted more since.
 *
 * The filters are cleared when no member can have anything left to merge.
 */
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { CallKind } from '../../model/call-kind.ts'
import { creationMs } from '../../model/creation.ts'
import type { Entry } from '../../model/entry.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { MAX_COUNTER } from '../../model/version.ts'
import type { Context } from '../core/context.ts'
import { decodeSlotSet, encodeSlotSet } from '../core/messages.ts'
import { addToGroup } from '../core/slot-table.ts'
import { CALL_TIMEOUT_MS, EVICTED_FILTER_BYTES, EVICTED_SLOTS_PER_CALL, VERSION_LAG_MS } from '../options.ts'
import type { Replicas } from '../replicas/replicas.ts'

/** What `Replication` provides. */
export interface Merges {
  /** Whether a member that is or was recently unreachable may have entries to merge. */
  readonly mayMerge: boolean
  onEntryDropped(entry: Entry, slot: number, evicted: boolean): void
}

type Copies = Pick<Replicas, 'allAcknowledgedSince' | 'writeWatermark'>

export class EvictedKeys {
  readonly #context: Context
  readonly #replicas: Copies
  readonly #merges: Merges
  /** Uses memory only where bits were set. */
  readonly #filters = Buffer.alloc(SLOT_COUNT * EVICTED_FILTER_BYTES)
  /** By slot with a filter: the time of its latest write, in ms since 1970. */
  readonly #latestMs = new Map<number, number>()
  /** Slots with evictions in a minority. Its members may all be unaware of the later owner. */
  readonly #inMinority = new SlotSet()
  /** By slot that was taken over: its new owner has seen the writes before this time. */
  readonly #apartMs = new Map<number, number>()
  /** Slots whose filter is on its way, and has not changed since. */
  #sent: SlotSet | null = null
  /** All copies have the writes before this time, in ms since 1970. */
  #sharedMs = 0

  constructor(context: Context, replicas: Copies, merges: Merges) {
    this.#context = context
    this.#replicas = replicas
    this.#merges = merges
    context.calls.handle(CallKind.EvictedKeys, (_from, body, respond) => respond?.(encodeSlotSet(this.#receive(body))))
  }

  /** Whether the owner of the slot may have values that evicted writes have replaced. */
  isPending(slot: number): boolean {
    const apartMs = this.#apartMs.get(slot)
    return apartMs !== undefined && (this.#inMinority.has(slot) || (this.#latestMs.get(slot) ?? -1) >= apartMs)
  }

  get isAnyPending(): boolean {
    return [...this.#apartMs.keys()].some((slot) => this.isPending(slot))
  }

  /** This member has evicted an entry or a tombstone. Returns whether a copy may have missed it. */
  onEvicted(entry: Entry, slot: number): boolean {
    if (entry.ms < this.#sharedMs) return false
    if (!this.#merges.mayMerge && !this.#apartMs.has(slot) && this.#isAcknowledged(slot, entry.ms)) return false
    this.add(entry, slot)
    return true
  }

  /** Adds an entry that the primary has evicted. */
  add(entry: Entry, slot: number): void {
    const bit = bitOf(entry)
    const at = slot * EVICTED_FILTER_BYTES + (bit >> 3)
    this.#filters[at] = (this.#filters[at] as number) | (1 << (bit & 7))
    this.#raise(slot, entry.ms)
    if (this.#context.view().quorum() !== 'most') this.#inMinority.add(slot)
  }

  /** Whether a write that was evicted here may have replaced the entry. */
  mayBeReplaced(entry: Entry, slot: number): boolean {
    const ms = this.#latestMs.get(slot)
    return ms !== undefined && matches(this.#filterOf(slot), ms, entry)
  }

  /** Another member has taken over the slot. It has seen the writes before `contactMs`. */
  onFailover(slot: number, contactMs: number): void {
    this.#apartMs.set(slot, Math.min(contactMs, this.#apartMs.get(slot) ?? contactMs))
    this.#sent?.delete(slot)
  }

  /** Runs once a second. O(slots). */
  review(): void {
    const { hybrid, table } = this.#context
    for (const slot of this.#apartMs.keys())
      if (!table.needsMerge(slot) && !this.isPending(slot)) this.#apartMs.delete(slot)
    this.#send()
    const isCalm = !this.#merges.mayMerge && this.#apartMs.size === 0
    if (!isCalm) return
    this.#sharedMs = hybrid.current().ms - VERSION_LAG_MS
    for (const [slot, ms] of this.#latestMs) {
      if (!this.#isAcknowledged(slot, ms)) continue
      this.#latestMs.delete(slot)
      this.#inMinority.delete(slot)
      this.#filterOf(slot).fill(0)
    }
  }

  /** Sends the next filters. Not before the merge, which could bring older values again. */
  #send(): void {
    if (this.#sent !== null) return
    const { calls, clock, self, table } = this.#context
    const byOwner = new Map<string, SlotSet>()
    for (const slot of this.#apartMs.keys()) {
      const { name } = table.knownTerm(slot)
      const isReachable = name === self().name ? table.isPrimary(slot) : calls.isOpen(name)
      if (!isReachable || table.needsMerge(slot) || !this.isPending(slot)) continue
      addToGroup(byOwner, name, slot)
      if (byOwner.get(name)?.size === EVICTED_SLOTS_PER_CALL) break
    }
    const [next] = [...byOwner].sort(([, a], [, b]) => b.size - a.size)
    if (next === undefined) return
    const [owner, slots] = next
    const writer = new ByteWriter(1024)
    for (const slot of slots)
      writer
        .u16(slot)
        .u48(this.#latestMs.get(slot) as number)
        .raw(this.#filterOf(slot))
    const done = (applied: SlotSet): void => {
      this.#sent = null
      for (const slot of applied.retainAll(slots)) {
        this.#apartMs.delete(slot)
        this.#inMinority.delete(slot)
      }
      if (applied.size > 0) clock.soon(() => this.#send())
    }
    if (owner === self().name) done(this.#receive(writer.toBuffer()))
    else {
      this.#sent = slots
      calls.call(owner, CallKind.EvictedKeys, writer.toBuffer(), CALL_TIMEOUT_MS, (failure, body) =>
        done(failure === null && body !== null ? decodeSlotSet(body) : new SlotSet()),
      )
    }
  }

  /** Applies the filters of the slots that this member is primary of, and returns these slots. */
  #receive(body: Buffer): SlotSet {
    const applied = new SlotSet()
    for (const reader = new ByteReader(body); reader.remaining > 0; ) {
      const [slot, ms, filter] = [reader.u16() % SLOT_COUNT, reader.u48(), reader.raw(EVICTED_FILTER_BYTES)]
      if (!this.#context.table.isPrimary(slot)) continue
      this.#evict(slot, ms, filter)
      applied.add(slot)
    }
    return applied
  }

  /** O(entries of the slot). */
  #evict(slot: number, ms: number, filter: Uint8Array): void {
    const { discards, replicaDropped, store, watermarks } = this.#context
    const bits = Buffer.from(filter)
    const isReplaced = (entry: Entry): boolean => store.isEvictable(entry) && matches(bits, ms, entry)
    discards.begin(slot, isReplaced, (entry) => {
      replicaDropped(entry)
      this.#merges.onEntryDropped(entry, slot, true)
    })
    // A third copy may have older values too, and may return as a replica or as the owner.
    if (watermarks.raise(slot, { ms, counter: MAX_COUNTER })) this.#replicas.writeWatermark(slot)
    const own = this.#filterOf(slot)
    for (const [i, byte] of filter.entries()) own[i] = (own[i] as number) | byte
    this.#raise(slot, ms)
  }

  #raise(slot: number, ms: number): void {
    this.#latestMs.set(slot, Math.max(ms, this.#latestMs.get(slot) ?? ms))
    this.#sent?.delete(slot)
  }

  /** Whether the replicas of the slot have a write of that time. True on a replica. */
  #isAcknowledged(slot: number, ms: number): boolean {
    const { clock, hybrid } = this.#context
    return this.#replicas.allAcknowledgedSince(slot, hybrid.stampMs() - ms, clock.turn())
  }

  #filterOf(slot: number): Buffer {
    return this.#filters.subarray(slot * EVICTED_FILTER_BYTES, (slot + 1) * EVICTED_FILTER_BYTES)
  }
}

/** Whether the entry is a value that was created until `ms`, and the filter has its key. */
function matches(filter: Uint8Array, ms: number, entry: Entry): boolean {
  if (entry.tombstone || creationMs(entry) > ms) return false
  const bit = bitOf(entry)
  return ((filter[bit >> 3] as number) & (1 << (bit & 7))) !== 0
}

/** The high bits of FNV-1a, after one more round that spreads the last byte. */
function bitOf({ key, keyStart, keyEnd }: Entry): number {
  let hash = 0x811c9dc5
  for (let i = keyStart; i < keyEnd; i++) hash = Math.imul(hash ^ (key[i] as number), 0x01000193)
  return Math.floor(((Math.imul(hash, 0x9e3779b1) >>> 0) / 2 ** 32) * EVICTED_FILTER_BYTES * 8)
}
