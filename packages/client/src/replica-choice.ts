/**
 * Replica choice: selects the member for a read that accepts stale data.
 *
 * The reads of a slot go round-robin to the members that have a copy, preferring those in the
 * client's zone. The command CLUSTER COPIES lists the members that have a copy of each slot.
 *
 * The client must see its own writes, but a replica may lack the writes of the last `maxStaleMs`.
 * So when the client writes to a slot, it reads that slot from the primary until `maxStaleMs` after
 * the write has ended.
 */
import type { Settings } from './options.ts'
import { arrayOf, bytesOf } from './reply-shape.ts'
import type { Reply } from './resp.ts'
import { type Member, type SlotMap, slotOf } from './slot-map.ts'

/**
 * A pseudo slot number for writes whose key the client does not know. After such a write, the
 * client temporarily reads every slot from its primary, in order to see its own write.
 */
const ANY_SLOT = -1

interface Holder {
  readonly member: Member
  readonly isInZone: boolean
  /** A bitmap with one bit for each slot, which is set if the member has a copy of that slot. */
  readonly slots: Buffer
}

interface Writes {
  /** The number of writes to the slot that are in flight. */
  open: number
  endedMs: number
}

export class ReplicaChoice {
  readonly #settings: Pick<Settings, 'clock' | 'maxStaleMs' | 'zone'>
  readonly #writes = new Map<number, Writes>()
  /**
   * For each slot, the members that may serve its reads. The map is a cache, which is cleared when
   * a new reply to CLUSTER COPIES arrives.
   */
  readonly #candidates = new Map<number, readonly Member[]>()
  #holders: readonly Holder[] = []
  /**
   * The highest `maxStaleMs` option that any member has reported, in ms. It applies if the client
   * sets no limit of its own.
   */
  #defaultMs = 0
  #reads = 0

  constructor(settings: Pick<Settings, 'clock' | 'maxStaleMs' | 'zone'>) {
    this.#settings = settings
  }

  /** How old the data of a replica may be, in ms. 0: no read goes to a replica. */
  get limitMs(): number {
    return this.#settings.maxStaleMs ?? this.#defaultMs
  }

  /** Records a member's `maxStaleMs`, which applies if this client sets no limit. */
  noteDefault(maxStaleMs: number): void {
    this.#defaultMs = Math.max(this.#defaultMs, maxStaleMs)
  }

  /** Stores which members have a copy of which slots, from the reply to CLUSTER COPIES. */
  use(reply: Reply | undefined, map: SlotMap | null): void {
    this.#candidates.clear()
    this.#holders = arrayOf(reply).flatMap((holder) => {
      const [runId, zone, slots] = arrayOf(holder)
      const member = map?.members.get(String(runId))
      return member?.online ? [{ member, isInZone: String(zone) === this.#settings.zone, slots: bytesOf(slots) }] : []
    })
  }

  /**
   * Records that a write to `key` begins, so that reads of the key's slot go to the primary. The
   * caller must call the returned function when the write has ended.
   */
  writing(key: string | Uint8Array | undefined): () => void {
    const slot = key === undefined ? ANY_SLOT : slotOf(key)
    const writes = this.#writes.get(slot) ?? { open: 0, endedMs: 0 }
    this.#writes.set(slot, writes)
    writes.open++
    return () => {
      writes.open--
      writes.endedMs = this.#settings.clock.now()
    }
  }

  /**
   * Returns the member for the next read of the key, or `undefined` if the read must go to the
   * primary.
   */
  memberFor(key: string | Uint8Array): Member | undefined {
    if (this.#holders.length === 0) return undefined
    const slot = slotOf(key)
    if (this.#wasWritten(slot) || this.#wasWritten(ANY_SLOT)) return undefined
    const candidates = this.#candidates.get(slot) ?? this.#findCandidates(slot)
    return candidates[this.#reads++ % candidates.length]
  }

  #wasWritten(slot: number): boolean {
    const writes = this.#writes.get(slot)
    return writes !== undefined && (writes.open > 0 || this.#settings.clock.now() - writes.endedMs <= this.limitMs)
  }

  #findCandidates(slot: number): readonly Member[] {
    const all = this.#holders.filter(({ slots }) => (((slots[slot >> 3] ?? 0) >> (slot & 7)) & 1) === 1)
    const inZone = all.filter(({ isInZone }) => isInZone)
    const candidates = (inZone.length > 0 ? inZone : all).map(({ member }) => member)
    this.#candidates.set(slot, candidates)
    return candidates
  }
}
