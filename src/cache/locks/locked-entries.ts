/**
 * Locked entries: the keys of a transaction over several slots, at the member that executes it.
 *
 * It takes the place of the store and of replication for `Operations`: reads find the entries that
 * the primaries have sent, and writes stay here until the primaries get them with the release of
 * their locks. Only declared keys exist. A large collection has a placeholder
 * (`remote-collection.ts`), and its writes are deltas.
 */
import { NO_BYTES } from '../../lib/bytes.ts'
import { AtomicUnit } from '../../model/atomic-unit.ts'
import { Delta } from '../../model/delta.ts'
import { Entry, isCollection } from '../../model/entry.ts'
import { CacheError } from '../../model/errors.ts'
import { slotOf } from '../../model/slot.ts'
import type { Version } from '../../model/version.ts'
import type { EntryInfo, Store } from '../../store/index.ts'
import type { Context } from '../context.ts'
import { OperationRunner, type Writes } from '../execute/operation-runner.ts'
import { Flag, Op, type Operation, type Outcome, operationRow, Result } from '../operation.ts'
import { LOCK_MS } from '../options.ts'
import type { Locked, LockedWrite } from '../remote/call-table.ts'
import { RemoteCollection, RemoteCommands } from './remote-collection.ts'

/** The memory of an entry in addition to its key and value, for OBJECT. */
const ENTRY_OVERHEAD_BYTES = 64

export class LockedEntries
  implements
    Pick<Store, 'get' | 'peek' | 'describe' | 'hasRoom' | 'isOverdrawn' | 'unit' | 'rules' | 'tagRules' | 'missing'>,
    Writes
{
  readonly commands: RemoteCommands = new RemoteCommands()
  /** The declared keys, as latin1. */
  readonly #keys = new Set<string>()
  /** By key, as latin1: the entries before the transaction, and in this run. */
  readonly #locked = new Map<string, Entry>()
  readonly #entries = new Map<string, Entry>()
  readonly #remote = new Map<string, RemoteCollection>()
  /** The last entry of a key, or all deltas of a remote collection. */
  readonly #written = new Map<string, LockedWrite[]>()
  /** Nothing follows it: each primary makes a unit of its own entries. */
  readonly unit: AtomicUnit = new AtomicUnit()
  /** The slots of each primary that is full. */
  readonly #full: ReadonlySet<number>[] = []
  readonly #missing = new Map<string, Version>()
  /** Only the primary of a key can give it a version that lasts. */
  readonly missing: Store['missing'] = {
    versionOf: (key) => this.#missing.get(key.toString('latin1')) ?? null,
    watch: (_key, _term, unused) => unused,
  }
  readonly rules: Store['rules']
  readonly tagRules: Store['tagRules']
  /** The keys of the writes of this run that have changed nothing. */
  idleKeys: Buffer[] = []
  #hasLeases = false
  /** The time of this run, in ms since 1970. */
  nowMs = 0

  constructor({ rules, tagRules }: Pick<Store, 'rules' | 'tagRules'>) {
    this.rules = rules
    this.tagRules = tagRules
  }

  /** The primaries have compared the terms of missing keys. */
  term(): null {
    return null
  }

  get hasWrites(): boolean {
    return this.#written.size > 0
  }

  get written(): LockedWrite[] {
    return [...this.#written.values()].flat()
  }

  /** The collections for which this run has used a guess. If there are any, it does not count. */
  get predicted(): RemoteCollection[] {
    return [...this.#remote.values()].filter(({ isPredicted }) => isPredicted)
  }

  /** Whether the writes need more memory at a primary that is full. O(entries) for each of them. */
  get needsMissingMemory(): boolean {
    const grows = (slots: ReadonlySet<number>): boolean =>
      valueBytesIn(slots, this.#entries) > valueBytesIn(slots, this.#locked)
    return this.commands.lacksMemory || this.#full.some(grows)
  }

  /** The response of the primary of `keys`. Its entries own their bytes. */
  addLocked({ entries, remote, leases, missing, isFull }: Locked, keys: readonly Buffer[]): void {
    for (const key of keys) this.#keys.add(key.toString('latin1'))
    for (const { key, ...version } of missing) this.#missing.set(key.toString('latin1'), version)
    if (isFull) this.#full.push(new Set(keys.map((key) => slotOf(key))))
    this.#hasLeases ||= leases.length > 0
    for (const entry of [...entries, ...leases]) this.#locked.set(nameOf(entry), entry)
    for (const { entry, bytes } of remote) {
      const collection = new RemoteCollection(entry, bytes)
      this.#locked.set(nameOf(entry), entry)
      this.#remote.set(nameOf(entry), collection)
      this.commands.collections.set(entry.value, collection)
    }
  }

  /**
   * Forgets the writes of the last run. Keeps its time, so that commands which depend on the time
   * repeat, unless that is older than a single run may take.
   */
  beginRound(nowMs: number): void {
    if (Math.abs(nowMs - this.nowMs) > LOCK_MS / 2) this.nowMs = nowMs
    this.#entries.clear()
    this.#written.clear()
    this.idleKeys = []
    this.commands.beginRound()
    for (const collection of this.#remote.values()) collection.beginRound()
    for (const [name, entry] of this.#locked) {
      const mayChangeInPlace = isCollection(entry.kind) && !this.commands.collections.has(entry.value)
      this.#entries.set(name, mayChangeInPlace ? entry.copy() : entry)
    }
  }

  isDeclared({ key, keyStart, keyEnd }: Operation): boolean {
    return this.#keys.has(key.toString('latin1', keyStart, keyEnd))
  }

  /** The collection that this key has a placeholder for. */
  remoteAt({ key, keyStart, keyEnd }: Operation): RemoteCollection | undefined {
    return this.commands.collections.get(this.#entries.get(key.toString('latin1', keyStart, keyEnd))?.value ?? NO_BYTES)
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
    if (!this.get(key, start, end, nowMs, found)) return null
    const remoteBytes = this.commands.collections.get(found.value)?.bytes
    const valueBytes = remoteBytes === undefined ? 0 : remoteBytes - found.value.length
    return { bytes: found.bytes + valueBytes + ENTRY_OVERHEAD_BYTES, idleMs: 0, frequency: null }
  }

  /** `needsMissingMemory` decides when all writes are known. */
  hasRoom(): boolean {
    return true
  }

  copiesHaveRoom(): boolean {
    return true
  }

  readonly hasReplicaOverLimit = false

  isOverdrawn(): boolean {
    return false
  }

  mayGrow(): boolean {
    return true
  }

  logWrite(key: Buffer, start: number, end: number): void {
    this.idleKeys.push(Buffer.from(key.subarray(start, end)))
  }

  write(entry: Entry, _slot: number, _handle?: unknown, delta?: Delta): 'applied' {
    const name = nameOf(entry)
    const { event, origin, value, valueStart, valueEnd } = entry
    const withoutValue = (): Entry => entry.copy(false).copyTags(entry)
    const isInPlace = delta !== undefined && value === this.#entries.get(name)?.value
    const copy = isInPlace ? withoutValue().setValue(value, valueStart, valueEnd) : entry.copy()
    this.#entries.set(name, copy)
    const earlier = this.#written.get(name) ?? []
    if (delta === undefined || !this.#remote.has(name) || earlier[0]?.delta === null)
      this.#written.set(name, [{ entry: copy, event, origin, delta: null }])
    else {
      const command = Buffer.from(delta.command.subarray(delta.start, delta.end))
      earlier.push({ entry: withoutValue(), event, origin, delta: new Delta().set(delta, command, 0, command.length) })
      this.#written.set(name, earlier)
    }
    return 'applied'
  }
}

/** Executes operations on locked entries. Throws `CROSS_SLOT` for a key that was not declared. */
export class LockedRunner extends OperationRunner {
  readonly #entries: LockedEntries

  constructor(entries: LockedEntries, { hybrid, name, limits }: Context) {
    super(entries, entries, hybrid, name, limits.maxValueBytes, undefined, entries.commands)
    this.#entries = entries
  }

  override run(operation: Operation, slot: number): Outcome {
    if (!this.#entries.isDeclared(operation))
      throw new CacheError('CROSS_SLOT', 'a transaction over several slots can only use the keys that it names')
    const remote = needsItems(operation) ? this.#entries.remoteAt(operation) : undefined
    if (remote === undefined) return Object.assign(super.run(operation, slot), { nowMs: this.nowMs() })
    remote.needValue()
    // The guess is that the key is missing.
    return new Result()
  }

  protected override nowMs(): number {
    return this.#entries.nowMs
  }
}

/** Whether the operation returns or copies a whole collection. */
function needsItems({ code, flags }: Operation): boolean {
  if (operationRow(code)?.twoKeys) return true
  return code === Op.Get && (flags & (Flag.AnyType | Flag.NoValue)) === Flag.AnyType
}

function nameOf({ key, keyStart, keyEnd }: Entry): string {
  return key.toString('latin1', keyStart, keyEnd)
}

/** Without tombstones, which a full store evicts. */
function valueBytesIn(slots: ReadonlySet<number>, entries: ReadonlyMap<string, Entry>): number {
  let sum = 0
  for (const { key, keyStart, keyEnd, tombstone, bytes } of entries.values())
    if (!tombstone && slots.has(slotOf(key, keyStart, keyEnd))) sum += bytes
  return sum
}
