/**
 * Locked entries: the keys of a transaction over several slots, at the member that executes it.
 *
 * It takes the place of the store and of replication for `Operations`: reads find the entries that
 * the primaries have sent, and writes stay here until the primaries get them with the release of
 * their locks. Only declared keys exist.
 */
import { AtomicUnit } from '../../model/atomic-unit.ts'
import { Entry } from '../../model/entry.ts'
import { slotOf } from '../../model/slot.ts'
import type { Version } from '../../model/version.ts'
import type { EntryInfo, Store } from '../../store/index.ts'
import type { SlotOwnership } from '../ownership.ts'
import type { Locked } from '../remote/call-table.ts'

/** The memory of an entry in addition to its key and value, for OBJECT. */
const ENTRY_OVERHEAD_BYTES = 64

export class LockedEntries
  implements
    Pick<Store, 'get' | 'peek' | 'describe' | 'hasRoom' | 'isOverdrawn' | 'unit' | 'rules' | 'tagRules' | 'missing'>,
    Pick<SlotOwnership, 'write' | 'mayMerge' | 'mayBeBehind' | 'term'>
{
  /** By key, as latin1. */
  readonly #entries = new Map<string, Entry>()
  readonly #written = new Map<string, Entry>()
  /** Nothing follows it: each primary makes a unit of its own entries. */
  readonly unit: AtomicUnit = new AtomicUnit()
  /** For each primary that is full: the size of its entries, and its slots. */
  readonly #full: { readonly bytes: number; readonly slots: ReadonlySet<number> }[] = []
  readonly #missing = new Map<string, Version>()
  /** Only the primary of a key can give it a version that lasts. */
  readonly missing: Store['missing'] = {
    versionOf: (key) => this.#missing.get(key.toString('latin1')) ?? null,
    watch: (_key, _term, unused) => unused,
  }
  readonly rules: Store['rules']
  readonly tagRules: Store['tagRules']
  readonly #ownership: Pick<SlotOwnership, 'mayMerge'>
  readonly #behind = new Set<number>()
  #hasLeases = false

  constructor({ rules, tagRules }: Pick<Store, 'rules' | 'tagRules'>, ownership: Pick<SlotOwnership, 'mayMerge'>) {
    this.rules = rules
    this.tagRules = tagRules
    this.#ownership = ownership
  }

  get mayMerge(): boolean {
    return this.#ownership.mayMerge
  }

  mayBeBehind(slot: number): boolean {
    return this.#behind.has(slot)
  }

  /** The primaries have compared the terms of missing keys. */
  term(): null {
    return null
  }

  get hasWrites(): boolean {
    return this.#written.size > 0
  }

  /** The entries that were written, the last one of each key. */
  get written(): IterableIterator<Entry> {
    return this.#written.values()
  }

  /** Whether the writes need more memory at a primary that is full. O(entries) for each of them. */
  get needsMissingMemory(): boolean {
    const entries = this.#full.length === 0 ? [] : [...this.#entries.values()]
    const isIn = (slots: ReadonlySet<number>, { key, keyStart, keyEnd }: Entry): boolean =>
      slots.has(slotOf(key, keyStart, keyEnd))
    return this.#full.some(({ bytes, slots }) => valueBytesOf(entries.filter((entry) => isIn(slots, entry))) > bytes)
  }

  /** The response of the primary of `keys`. Its entries own their bytes. */
  addLocked({ entries, leases, missing, behind, isFull }: Locked, keys: readonly Buffer[]): void {
    for (const { key, ...version } of missing) this.#missing.set(key.toString('latin1'), version)
    if (isFull)
      this.#full.push({ bytes: valueBytesOf([...entries, ...leases]), slots: new Set(keys.map((key) => slotOf(key))) })
    for (const slot of behind) this.#behind.add(slot)
    this.#hasLeases ||= leases.length > 0
    for (const entry of [...entries, ...leases])
      this.#entries.set(entry.key.toString('latin1', entry.keyStart, entry.keyEnd), entry)
  }

  mayHaveLeases(): boolean {
    return this.#hasLeases
  }

  peek(key: Buffer, start: number, end: number, into: Entry): boolean {
    const entry = this.#entries.get(key.toString('latin1', start, end))
    if (entry !== undefined) Object.assign(into, entry)
    return entry !== undefined
  }

  get(key: Buffer, start: number, end: number, nowMs: number, into: Entry): boolean {
    const entry = this.#entries.get(key.toString('latin1', start, end))
    return entry?.isLive(nowMs) === true && this.peek(key, start, end, into)
  }

  describe(key: Buffer, start: number, end: number, nowMs: number): EntryInfo | null {
    const found = new Entry()
    return this.get(key, start, end, nowMs, found)
      ? { bytes: found.bytes + ENTRY_OVERHEAD_BYTES, idleMs: 0, frequency: null }
      : null
  }

  /** `needsMissingMemory` decides when all writes are known. */
  hasRoom(): boolean {
    return true
  }

  isOverdrawn(): boolean {
    return false
  }

  mayGrow(): boolean {
    return true
  }

  write(entry: Entry): 'applied' {
    const copy = entry.copy()
    this.#entries.set(copy.key.toString('latin1'), copy)
    this.#written.set(copy.key.toString('latin1'), copy)
    return 'applied'
  }
}

/** Without tombstones, which a full store evicts. */
function valueBytesOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + (entry.tombstone ? 0 : entry.bytes), 0)
}
