/**
 * Locked entries: the keys of a transaction over several slots, at the member that executes it.
 *
 * `LockedEntries` takes the place of the store and of replication for an `OperationRunner`: reads
 * find the entries that the primaries have sent, and writes stay here until the primaries get them
 * with the release of their locks. Only locked keys can be used. A script sees
 * any other key as missing, and is executed again once that key is locked too. A large collection
 * stays at its primary and is represented here by a placeholder (`remote-collection.ts`). Writes to
 * it are recorded as deltas. A transaction with placeholders is executed several times. Each
 * execution, called a round, starts from the entries as they were locked.
 */

import { NO_BYTES } from '../../../lib/bytes.ts'
import { AtomicUnit } from '../../../model/atomic-unit.ts'
import { Delta } from '../../../model/delta.ts'
import { Entry, isCollection, nameOf } from '../../../model/entry.ts'
import { CacheError } from '../../../model/errors.ts'
import { isPatch, patchedCopy } from '../../../model/patch.ts'
import { slotOf } from '../../../model/slot.ts'
import type { Version } from '../../../model/version.ts'
import type { EntryInfo, Store } from '../../../store/index.ts'
import { type Attempt, FINAL_ATTEMPT, NOT_LOCKED } from '../../attempt.ts'
import type { Context } from '../../context.ts'
import type { Writes } from '../../execute/key-writer.ts'
import { OperationRunner } from '../../execute/operation-runner.ts'
import { Condition, Flag, keysOf, Op, type Operation, type Outcome, operationRow, Result } from '../../operation.ts'
import { LOCK_MS, MAX_BLIND_OPERATIONS, MAX_LOCKED_KEYS, MIN_FOUND_KEYS } from '../../options.ts'
import type { Locked, LockedWrite } from '../../remote/lock-calls.ts'
import { RemoteCollection, RemoteCommands } from './remote-collection.ts'

/** The estimated memory of an entry in addition to its key and value, for `Op.Describe`. */
const ENTRY_OVERHEAD_BYTES = 64

export class LockedEntries
  implements
    Pick<Store, 'get' | 'peek' | 'describe' | 'hasSpace' | 'isOverdrawn' | 'unit' | 'rules' | 'tagRules' | 'missing'>,
    Writes
{
  readonly commands: RemoteCommands = new RemoteCommands()
  /** The locked keys, as latin1. Operations may use no others. */
  readonly #keys = new Set<string>()
  /**
   * Two maps of the transaction's entries, by key (as latin1). `#locked` holds the entries as the
   * primaries sent them. `#entries` also includes the writes of the transaction's current
   * execution.
   */
  readonly #locked = new Map<string, Entry>()
  readonly #entries = new Map<string, Entry>()
  readonly #remote = new Map<string, RemoteCollection>()
  /**
   * The writes of the running transaction, by key. A key normally has one write, its final entry. A
   * large collection that has stayed at its primary has one delta for each change.
   */
  readonly #written = new Map<string, LockedWrite[]>()
  /** The writes of the group's earlier transactions. Each is committed, because it has an event. */
  #earlier: LockedWrite[] = []
  /** The large collections that this round has replaced, so that no delta applies to them. */
  readonly #replaced = new Set<string>()
  /**
   * An atomic unit that exists only because `OperationRunner` requires one. At the commit, each
   * primary applies the writes in an atomic unit of its own.
   */
  readonly unit: AtomicUnit = new AtomicUnit()
  /** Whether one of the primaries refuses writes, because its volume is full or failing. */
  isDiskFailing = false
  /** For each primary that has reported a full store: the set of its locked slots. */
  readonly #full: ReadonlySet<number>[] = []
  readonly #missing = new Map<string, Version>()
  /**
   * The versions that WATCH has assigned to keys that do not exist, as the primaries of these keys
   * sent them. The method `watch` records nothing here, because only a key's primary can track
   * changes of the key.
   */
  readonly missing: Store['missing'] = {
    versionOf: (key) => {
      const name = key.toString('latin1')
      // An earlier transaction of the group may have created and deleted the key.
      return this.#entries.get(name) === this.#locked.get(name) ? (this.#missing.get(name) ?? null) : null
    },
    watch: (_key, _term, unused) => unused,
  }
  readonly rules: Store['rules']
  readonly tagRules: Store['tagRules']
  /**
   * The keys of the writes that changed nothing in the transaction's current execution, such as a
   * DEL of a missing key. Their primaries still log these writes, to detect conflicts after a split
   * brain.
   */
  idleKeys: Buffer[] = []
  /** The keys that the current execution has used although they are not locked, by their names. */
  readonly unlockedKeys = new Map<string, Buffer>()
  /** The operations on `unlockedKeys` since the current execution last found a key. */
  #blindOperations = 0
  #hasLeases = false
  /** True if the current execution has needed more keys than may be locked. */
  hasTooManyKeys = false
  /** The attempt of the running transaction. */
  attempt: Attempt = FINAL_ATTEMPT
  /** The time against which the transaction's current execution checks expiry, in ms since 1970. */
  nowMs = 0

  constructor({ rules, tagRules }: Pick<Store, 'rules' | 'tagRules'>) {
    this.rules = rules
    this.tagRules = tagRules
  }

  /**
   * Always returns `null`. Operations need a slot's leadership term only to check that the version
   * of a watched, missing key is still valid. The key's primary has already checked that before it
   * sent the version.
   */
  term(): null {
    return null
  }

  get hasWrites(): boolean {
    return this.#written.size + this.#earlier.length > 0
  }

  get written(): LockedWrite[] {
    return this.#earlier.concat([...this.#written.values()].flat())
  }

  /**
   * The remote collections for which the transaction's current execution has used predicted results
   * instead of real ones. If there are any, the writes are not committed, and the transaction is
   * executed again.
   */
  get predicted(): RemoteCollection[] {
    return [...this.#remote.values()].filter(({ isPredicted }) => isPredicted)
  }

  /**
   * Whether the transaction's writes need more memory at a primary whose store is full. O(entries)
   * for each such primary.
   */
  get needsMissingMemory(): boolean {
    const grows = (slots: ReadonlySet<number>): boolean =>
      valueBytesIn(slots, this.#entries) > valueBytesIn(slots, this.#locked)
    return this.commands.lacksMemory || this.#full.some(grows)
  }

  /**
   * Adds the entries that the primary of `keys` has returned when it locked their slots. The
   * entries are kept without being copied.
   */
  addLocked({ entries, remote, leases, missing, isFull, isDiskFailing }: Locked, keys: readonly Buffer[]): void {
    if (isDiskFailing) this.isDiskFailing = true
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
   * Starts a new round (one execution of the transaction), and drops the writes of the previous
   * round. The new round keeps the previous round's `nowMs`, so that commands that depend on the
   * time give the same results again. `nowMs` is updated only if it is older than half of
   * `LOCK_MS`.
   */
  beginRound(nowMs: number): void {
    if (Math.abs(nowMs - this.nowMs) > LOCK_MS / 2) this.nowMs = nowMs
    this.#entries.clear()
    this.#written.clear()
    this.#earlier = []
    this.#replaced.clear()
    this.idleKeys = []
    this.unlockedKeys.clear()
    this.#blindOperations = 0
    this.hasTooManyKeys = false
    this.commands.beginRound()
    for (const collection of this.#remote.values()) collection.beginRound()
    for (const [name, entry] of this.#locked) {
      const mayChangeInPlace = isCollection(entry.kind) && !this.commands.collections.has(entry.value)
      this.#entries.set(name, mayChangeInPlace ? entry.copy() : entry)
    }
  }

  /** Starts the next transaction of a group. */
  beginTransaction(attempt: Attempt): void {
    this.attempt = attempt
    // The entries are copied, because a later transaction may change a collection in place.
    for (const write of [...this.#written.values()].flat())
      this.#earlier.push(isCollection(write.entry.kind) ? { ...write, entry: write.entry.copy() } : write)
    this.#written.clear()
  }

  isDeclared({ key, keyStart, keyEnd }: Operation): boolean {
    return this.#keys.has(key.toString('latin1', keyStart, keyEnd))
  }

  /**
   * Adds the keys of an operation to `unlockedKeys`, unless they are locked. Throws if the attempt
   * should end: it has found enough keys, or may be in a loop that a key which seems missing cannot
   * end.
   */
  noteKeys(operation: Operation): void {
    const { attempt, unlockedKeys } = this
    const locked = this.#keys.size
    for (const key of keysOf(operation)) {
      const name = key.toString('latin1')
      if (this.#keys.has(name)) continue
      if (unlockedKeys.has(name)) attempt.isVoid ||= ++this.#blindOperations > MAX_BLIND_OPERATIONS
      else if (unlockedKeys.size >= Math.min(MAX_LOCKED_KEYS - locked, Math.max(MIN_FOUND_KEYS, 3 * locked))) {
        this.hasTooManyKeys = unlockedKeys.size === 0
        attempt.isVoid = true
      } else {
        unlockedKeys.set(name, Buffer.from(key))
        this.#blindOperations = 0
      }
    }
    if (attempt.isVoid) throw NOT_LOCKED
  }

  /**
   * If the operation's key holds a large collection that has stayed at its primary, returns the
   * object that represents that collection.
   */
  remoteAt({ key, keyStart, keyEnd }: Operation): RemoteCollection | undefined {
    if (this.#remote.size === 0) return undefined
    return this.commands.collections.get(this.#entries.get(key.toString('latin1', keyStart, keyEnd))?.value ?? NO_BYTES)
  }

  /**
   * Ends the attempt, and asks for all remote strings. A script that reads one usually reads all.
   */
  needStrings(): never {
    for (const remote of this.#remote.values())
      if (!isCollection(remote.entry.kind) && this.commands.collections.has(remote.entry.value)) remote.needValue()
    this.attempt.isVoid = true
    throw NOT_LOCKED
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

  /** Memory checks always pass here. `needsMissingMemory` decides once all writes are known. */
  hasSpace(): boolean {
    return true
  }

  copiesHaveSpace(): boolean {
    return true
  }

  readonly hasReplicaOverLimit = false

  overflowsBacklog(): boolean {
    return false
  }

  readonly isOverdrawn = false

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
    const old = this.#entries.get(name)
    let copy: Entry
    if (delta === undefined || old === undefined) copy = entry.copy()
    else if (isPatch(delta)) copy = withoutValue().setValue(patchedCopy(delta, old.valueBytes()))
    else copy = value === old.value ? withoutValue().setValue(value, valueStart, valueEnd) : entry.copy()
    this.#entries.set(name, copy)
    const earlier = this.#written.get(name) ?? []
    if (delta === undefined || !this.#remote.has(name) || this.#replaced.has(name)) {
      this.#written.set(name, [{ entry: copy, event, origin, delta: null }])
      if (this.#remote.has(name)) this.#replaced.add(name)
    } else {
      const command = Buffer.from(delta.command.subarray(delta.start, delta.end))
      earlier.push({ entry: withoutValue(), event, origin, delta: new Delta().set(delta, command, 0, command.length) })
      this.#written.set(name, earlier)
    }
    return 'applied'
  }
}

/**
 * Executes operations on locked entries. Throws `CROSS_SLOT` for a key that was not declared,
 * unless the attempt `findsKeys`.
 */
export class LockedRunner extends OperationRunner {
  readonly #entries: LockedEntries

  constructor(entries: LockedEntries, { hybrid, name, limits }: Context) {
    super(entries, entries, hybrid, name, limits.maxValueBytes, undefined, entries.commands)
    this.#entries = entries
  }

  override run(operation: Operation, slot: number): Outcome {
    if (this.#entries.attempt.findsKeys) this.#entries.noteKeys(operation)
    else if (!this.#entries.isDeclared(operation))
      throw new CacheError('CROSS_SLOT', 'a transaction over several slots can only use the keys that it names')
    const remote = this.#entries.remoteAt(operation)
    if (remote === undefined || !needsValue(operation, remote.entry))
      return Object.assign(super.run(operation, slot), { nowMs: this.nowMs() })
    if (!isCollection(remote.entry.kind)) this.#entries.needStrings()
    remote.needValue()
    // The operation needs the whole value, which is still at its primary. The value will
    // be fetched before the transaction is executed again. Until then, answer as if the key did not
    // exist.
    return new Result()
  }

  protected override nowMs(): number {
    return this.#entries.nowMs
  }
}

export function tooManyKeys(): CacheError {
  return new CacheError(
    'MESSAGE_TOO_LARGE',
    `a script or command over several slots may use ${MAX_LOCKED_KEYS} keys: nothing was written`,
  )
}

/** Whether the operation needs the whole value of the entry. */
function needsValue({ code, flags, condition }: Operation, { kind }: Entry): boolean {
  if (!isCollection(kind)) return code !== Op.Delete || condition !== Condition.Always || (flags & Flag.WantOld) !== 0
  if (operationRow(code)?.twoKeys) return true
  return code === Op.Get && (flags & (Flag.AnyType | Flag.NoValue)) === Flag.AnyType
}

/**
 * The total size of the entries in `slots`. Tombstones are left out, because a full store evicts
 * them.
 */
function valueBytesIn(slots: ReadonlySet<number>, entries: ReadonlyMap<string, Entry>): number {
  let sum = 0
  for (const { key, keyStart, keyEnd, tombstone, bytes } of entries.values())
    if (!tombstone && slots.has(slotOf(key, keyStart, keyEnd))) sum += bytes
  return sum
}
