/**
 * Undo: takes back the writes of an atomic unit, such as a script that was stopped.
 *
 * The writes change the store at once, and the former entries are saved here. A large value that is
 * changed in place saves only the changed pages. The log on disk and the streams to the replicas
 * send nothing before the unit ends, so they just forget its records. Afterwards the keys have
 * their old versions again, and nobody has seen the writes.
 *
 * Entries that were evicted or have expired meanwhile stay removed, unless the unit has written
 * them. Their removal is reported a second time.
 */
import { ByteReader, ByteWriter } from '../lib/bytes.ts'
import { garbage } from '../lib/garbage.ts'
import type { Delta } from '../model/delta.ts'
import { Entry, nameOf } from '../model/entry.ts'
import { decodeEntry, encodeEntry } from '../model/entry-codec.ts'
import { isPatch, visitPieces } from '../model/patch.ts'
import { slotOf } from '../model/slot.ts'
import type { StoreLog } from '../model/store-log.ts'
import { UndoLog } from '../model/undo-log.ts'
import { compareStamps, type Stamp, type Version, ZERO_STAMP } from '../model/version.ts'

/** Something that buffers the writes of a unit on their way out. */
export interface UndoneOutput {
  /** Notes the present position. */
  mark(): void
  /** Forgets everything since `mark`. */
  rewind(): void
  /** Called instead of `rewind` if the writes stay. */
  keep?(): void
}

/** A record is the index of its kind and an entry. Only `former` has a value. */
const KINDS = ['former', 'absent', 'evicted', 'expired', 'tombstone-collected'] as const
type Kind = (typeof KINDS)[number]

/** Records are collected in chunks of about this size, so that no large buffer has to grow. */
const CHUNK_BYTES = 64 * 1024
/** An upper bound for the bytes that a record adds to `Entry.bytes`. */
const ENCODING_BYTES = 512
/** A shorter string is saved whole, also before a patch or a new expiry. */
const MIN_PAGED_BYTES = 2048

/** A value that has so far been changed only in place. */
interface Edited {
  /** The former entry, without its value. */
  readonly entry: Entry
  readonly length: number
  readonly pages: UndoLog
}

type DropReason = Exclude<Kind, 'former' | 'absent'>
type OnDrop = (entry: Entry, slot: number, reason: DropReason) => void

/** What an undo uses of the `Store`. */
interface Entries {
  log: StoreLog | null
  readonly highestStamp: Stamp
  peek(key: Buffer, start: number, end: number, into: Entry): boolean
  apply(entry: Entry, nowMs: number): string
  drop(key: Buffer, start: number, end: number, version: Version): boolean
}

export class Undo {
  /** True from `begin` to `keep` or `revert`. */
  isOpen = false
  /** True while `revert` stores entries whose versions are lower than the stored ones. */
  isReverting = false
  /** The size of what has been saved. */
  bytes = 0
  /** The streams to the replicas. */
  output: UndoneOutput | null = null
  readonly #store: Entries
  readonly #onDrop: OnDrop
  readonly #chunks: Buffer[] = []
  readonly #writer = new ByteWriter(CHUNK_BYTES)
  /** By key, as latin1. */
  readonly #edited = new Map<string, Edited>()
  readonly #alsoRevert: (() => void)[] = []
  readonly #found = new Entry()
  #maxBytes = 0
  /** An entry with a higher stamp was written since `begin`, so its key has been saved. */
  #highest: Stamp = ZERO_STAMP

  constructor(store: Entries, onDrop: OnDrop) {
    this.#store = store
    this.#onDrop = onDrop
  }

  /** False once the former entries have exceeded their limit. */
  get canRevert(): boolean {
    return this.isOpen && this.bytes <= this.#maxBytes
  }

  /** Call this within an atomic unit, and `keep` or `revert` before the unit ends. */
  begin(maxBytes: number): void {
    this.isOpen = true
    this.#maxBytes = maxBytes
    this.#highest = this.#store.highestStamp
    this.#store.log?.mark()
    this.output?.mark()
  }

  keep(): void {
    this.#close()
    this.output?.keep?.()
  }

  /** Needs `canRevert`. O(saved bytes). */
  revert(nowMs: number): void {
    const store = this.#store
    const { log } = store
    store.log = null
    this.isReverting = true
    for (const [name, { entry, length, pages }] of this.#edited) {
      const found = this.#found
      this.#edited.delete(name)
      store.peek(entry.key, entry.keyStart, entry.keyEnd, found)
      pages.of(found.value, found.valueStart, found.valueStart + length).undo()
      this.#restore(entry.setValue(found.value, found.valueStart, found.valueStart + length), nowMs)
    }
    this.#endChunk()
    for (const chunk of this.#chunks.toReversed())
      for (const [kind, entry] of recordsOf(chunk).toArray().reverse())
        if (kind === 'former') this.#restore(entry, nowMs)
        else if (kind === 'absent') this.#remove(entry)
    for (const revert of this.#alsoRevert) revert()
    this.isReverting = false
    store.log = log
    log?.rewind()
    this.output?.rewind()
    this.#endChunk()
    const chunks = [...this.#chunks]
    this.#close()
    for (const chunk of chunks) this.#reportDrops(chunk)
  }

  /** Adds a step to `revert`, for state outside the entries. */
  onRevert(revert: (() => void) | null): void {
    if (revert !== null && !this.isReverting) this.#alsoRevert.push(revert)
  }

  /** Returns the log for a command that changes the collection `stored` in place. */
  beforeEdit(stored: Entry): UndoLog | null {
    return this.canRevert ? this.#pagesOf(stored) : null
  }

  /** Called before `entry` replaces `stored`. */
  beforeWrite(entry: Entry, stored: Entry | null, delta: Delta | undefined): void {
    if (this.isReverting || !this.canRevert) return
    if (stored === null) {
      this.#add('absent', entry)
      return
    }
    const isInPlace = entry.value === stored.value && entry.valueStart === stored.valueStart
    if (delta?.editsStored && stored.valueEnd - stored.valueStart >= MIN_PAGED_BYTES) {
      const pages = this.#pagesOf(stored)
      const { value, valueStart } = stored
      if (isPatch(delta)) visitPieces(delta, (from, to) => pages?.save(value, valueStart + from, valueStart + to))
    } else if (!(isInPlace && this.#editedOf(stored)) && !this.#saveEdited(stored) && !this.#isSaved(stored))
      this.#add('former', stored)
  }

  /** Called before the store removes an entry on its own. */
  dropped(entry: Entry, reason: DropReason): void {
    if (!this.canRevert && !this.isReverting) return
    this.#saveEdited(entry)
    this.#add(reason, entry)
  }

  #isSaved(stored: Entry): boolean {
    return compareStamps(stored, this.#highest) > 0
  }

  #editedOf(stored: Entry): Edited | undefined {
    return this.#edited.size === 0 ? undefined : this.#edited.get(nameOf(stored))
  }

  /** Returns `null` if the whole former value has been saved. */
  #pagesOf(stored: Entry): UndoLog | null {
    const { value, valueStart, valueEnd } = stored
    const name = nameOf(stored)
    let edited = this.#edited.get(name)
    if (edited === undefined) {
      if (this.#isSaved(stored)) return null
      const pages = new UndoLog((bytes) => {
        this.bytes += bytes
      })
      edited = { entry: stored.copy(false).copyTags(stored), length: valueEnd - valueStart, pages }
      this.#edited.set(name, edited)
    }
    // The store may have moved the value.
    return edited.pages.of(value, valueStart, valueEnd)
  }

  /**
   * Saves the whole former value of an entry that was changed in place. False for other entries.
   */
  #saveEdited(stored: Entry): boolean {
    const edited = this.#editedOf(stored)
    if (edited === undefined) return false
    const { entry, length, pages } = edited
    this.#edited.delete(nameOf(stored))
    this.bytes -= pages.bytes
    const start = this.#add('former', entry.setValue(stored.value, stored.valueStart, stored.valueStart + length))
    if (start !== null) {
      const chunk = this.#writer.length > 0 ? this.#writer.view() : (this.#chunks.at(-1) as Buffer)
      const { value, valueStart, valueEnd } = decodeEntry(new ByteReader(chunk, start + 1), entry)
      pages.of(value, valueStart, valueEnd).undo()
    }
    return true
  }

  /** Returns the position of the record in the newest chunk, or `null` if it is not kept. */
  #add(kind: Kind, entry: Entry): number | null {
    const hasValue = kind === 'former'
    const bytes = hasValue ? entry.bytes : entry.keyEnd - entry.keyStart
    this.bytes += bytes
    if (!this.canRevert && !this.isReverting) return null
    if (this.#writer.length + bytes > CHUNK_BYTES) this.#endChunk()
    const writer = bytes > CHUNK_BYTES ? new ByteWriter(bytes + ENCODING_BYTES) : this.#writer
    const start = writer.length
    encodeEntry(writer.u8(KINDS.indexOf(kind)), entry, hasValue)
    if (writer !== this.#writer) this.#chunks.push(writer.view())
    return start
  }

  #endChunk(): void {
    if (this.#writer.length > 0) this.#chunks.push(Buffer.from(this.#writer.view()))
    this.#writer.reset()
  }

  #restore(entry: Entry, nowMs: number): void {
    if (this.#store.apply(entry, nowMs) !== 'full') return
    this.#remove(entry)
    this.#add('evicted', entry)
  }

  #remove({ key, keyStart, keyEnd }: Entry): void {
    if (this.#store.peek(key, keyStart, keyEnd, this.#found)) this.#store.drop(key, keyStart, keyEnd, this.#found)
  }

  #reportDrops(chunk: Buffer): void {
    for (const [kind, entry] of recordsOf(chunk)) {
      const { key, keyStart, keyEnd } = entry
      if (kind !== 'former' && kind !== 'absent' && !this.#store.peek(key, keyStart, keyEnd, this.#found))
        this.#onDrop(entry, slotOf(key, keyStart, keyEnd), kind)
    }
  }

  #close(): void {
    if (this.#chunks.length > 0) {
      garbage.report(this.bytes)
      this.#chunks.length = 0
    }
    if (this.#edited.size > 0) this.#edited.clear()
    if (this.#alsoRevert.length > 0) this.#alsoRevert.length = 0
    this.#writer.reset()
    this.isOpen = false
    this.bytes = 0
  }
}

function* recordsOf(chunk: Buffer): Generator<readonly [Kind, Entry]> {
  for (const reader = new ByteReader(chunk); reader.remaining > 0; )
    yield [KINDS[reader.u8()] as Kind, decodeEntry(reader, new Entry())]
}
