/**
 * Slot images: the entries of a slot as they were at one moment, read page by page while the slot
 * changes (copy-on-write).
 *
 * The hashes of keys are divided into ranges, most with one entry or none. An image copies each
 * range exactly once: when its scan reaches the range, or just before the first change in the
 * range. So the image has each key once, and needs memory only for copies that are still unread.
 *
 * An image fails if these copies exceed their limit. `cache/scan/image-export.ts` slows the clients
 * down before that. Entries that have expired when they are copied are left out.
 */
import { ByteWriter, NO_BYTES } from '../lib/bytes.ts'
import { garbage } from '../lib/garbage.ts'
import { Entry } from '../model/entry.ts'
import { encodeEntry } from '../model/entry-codec.ts'
import { DATABASES, databaseOf } from '../model/stored-key.ts'
import type { SlotTables } from './indexes/slot-tables.ts'
import type { Arena } from './memory/arena.ts'
import type { RecordLayout } from './memory/record-layout.ts'
import { GRANULE_BYTES } from './memory/segments.ts'
import { IMAGE_BYTES, IMAGE_PAGE_BYTES, IMAGE_SHARE, IMAGE_STEPS } from './options.ts'
import type { TagRules } from './tag-rules.ts'

/** Each range takes one bit. With fewer ranges, a write would copy more unrelated entries. */
const RANGES_PER_ENTRY = 4
const MIN_RANGES = 2 ** 20
/** An upper bound for the bytes that `encodeEntry` adds to `Entry.bytes`. */
const ENCODING_BYTES = 512

export type ImageFailure = 'memory' | 'flushed'

/** What images use of `indexes/indexes.ts`. */
interface Indexes {
  readonly arena: Arena
  readonly records: RecordLayout
  readonly tables: SlotTables
  readonly invisible: readonly Buffer[]
  readonly tagRules: TagRules
  readonly images: SlotImages
}

/** The open images of a store, which share one memory limit. */
export class SlotImages {
  readonly #indexes: Indexes
  #open: readonly SlotImage[] = []

  constructor(indexes: Indexes) {
    this.#indexes = indexes
  }

  get isAnyOpen(): boolean {
    return this.#open.length > 0
  }

  /** The memory that all images may use, in bytes. */
  get limitBytes(): number {
    const { limitGranules, takenBytes } = this.#indexes.arena
    const capacityBytes = limitGranules * GRANULE_BYTES
    return IMAGE_BYTES + capacityBytes * IMAGE_SHARE + Math.max(0, capacityBytes - takenBytes)
  }

  /**
   * Opens an image of the slot as it is now. Returns `null` until the store has removed all
   * invalidated entries, because an image ignores the invalidation rules.
   */
  open(slot: number, nowMs: number): SlotImage | null {
    const { invisible, tagRules } = this.#indexes
    if (invisible.length > 0 || tagRules.applied < tagRules.last) return null
    const image = new SlotImage(this.#indexes, slot, nowMs)
    this.#open = [...this.#open, image]
    return image
  }

  /** Must be called before an entry with this hash is added, changed or removed. */
  beforeChange(slot: number, hash: number): void {
    if (this.isAnyOpen) for (const image of this.#open) image.beforeChange(slot, hash)
  }

  /** Must be called before all entries are removed at once. */
  beforeClear(): void {
    for (const image of this.#open) image.fail('flushed')
  }

  /** Fails images until `bytes` more fit, beginning with the one that was read least recently. */
  makeSpace(bytes: number): void {
    while (this.isAnyOpen && this.#open.reduce((sum, image) => sum + image.bytes, bytes) > this.limitBytes)
      this.#open.reduce((oldest, image) => (image.readMs < oldest.readMs ? image : oldest)).fail('memory')
  }

  remove(image: SlotImage): void {
    this.#open = this.#open.filter((other) => other !== image)
  }
}

export class SlotImage {
  /** If this is set, the image is closed, and its pages are incomplete. */
  failure: ImageFailure | null = null
  /** The result of `nextPage`: consecutive entries of `entry-codec.ts`, possibly none. */
  page: Buffer = NO_BYTES
  /** The size of the pages that wait for `nextPage`. */
  unreadBytes = 0
  /** When the image was last read, in ms since 1970. */
  readMs: number
  readonly #indexes: Indexes
  readonly #slot: number
  /** The range of a hash is `hash >>> #shift`. */
  readonly #shift: number
  /** One bit for each range, which is set if the range was copied ahead of the scan. */
  readonly #copied: Uint8Array
  /** The range at which the scan continues. Infinite after the last one. */
  #nextRange = 0
  readonly #unread: Buffer[] = []
  /** Collects small entries until they fill a page. */
  readonly #writer = new ByteWriter()
  readonly #entry = new Entry()

  constructor(indexes: Indexes, slot: number, nowMs: number) {
    this.#indexes = indexes
    this.#slot = slot
    this.readMs = nowMs
    this.#shift = Math.clz32(Math.max(MIN_RANGES, indexes.tables.count(slot) * RANGES_PER_ENTRY) - 1)
    this.#copied = new Uint8Array(2 ** (32 - this.#shift) / 8)
  }

  get bytes(): number {
    return this.#copied.length + this.unreadBytes + this.page.length
  }

  /** Replaces `page` by the next one. Returns false, and closes the image, if there is none. */
  nextPage(nowMs: number): boolean {
    this.readMs = nowMs
    garbage.report(this.page.length)
    this.page = NO_BYTES
    if (this.#unread.length === 0 && Number.isFinite(this.#nextRange)) this.#scan()
    const page = this.#unread.shift()
    if (page === undefined) {
      this.close()
      return false
    }
    this.page = page
    this.unreadBytes -= page.length
    return true
  }

  close(): void {
    this.#indexes.images.remove(this)
    this.#nextRange = Number.POSITIVE_INFINITY
    this.#unread.length = 0
    this.unreadBytes = 0
    this.page = NO_BYTES
  }

  fail(failure: ImageFailure): void {
    this.failure = failure
    this.close()
  }

  beforeChange(slot: number, hash: number): void {
    const range = hash >>> this.#shift
    if (slot === this.#slot && range >= this.#nextRange && !this.#isCopied(range)) this.#copyRange(range)
  }

  #isCopied(range: number): boolean {
    return ((this.#copied[range >>> 3] as number) & (1 << (range & 7))) !== 0
  }

  #copyRange(range: number): void {
    this.#copied[range >>> 3] = (this.#copied[range >>> 3] as number) | (1 << (range & 7))
    this.#indexes.tables.visit(this.#slot, range * 2 ** this.#shift, (hash, address) => {
      if (hash >>> this.#shift !== range) return false
      this.#copy(address)
      return true
    })
  }

  /** Copies the next ranges, and adds at least one page. */
  #scan(): void {
    let last = this.#nextRange
    let steps = 0
    this.#nextRange = Number.POSITIVE_INFINITY
    this.#indexes.tables.visit(this.#slot, last * 2 ** this.#shift, (hash, address) => {
      const range = hash >>> this.#shift
      if (range !== last && (this.#unread.length > 0 || steps >= IMAGE_STEPS)) {
        this.#nextRange = range
        return false
      }
      last = range
      steps++
      if (!this.#isCopied(range)) this.#copy(address)
      return this.failure === null
    })
    if (this.#unread.length === 0 || !Number.isFinite(this.#nextRange)) this.#endPage()
  }

  #copy(address: number): void {
    const entry = this.#entry
    this.#indexes.records.readInto(address, entry)
    if (!entry.isLive(this.readMs) || databaseOf(entry.key, entry.keyStart) >= DATABASES) return
    if (entry.bytes < IMAGE_PAGE_BYTES) {
      encodeEntry(this.#writer, entry)
      if (this.#writer.length >= IMAGE_PAGE_BYTES) this.#endPage()
    } else if (this.#hasSpace(entry.bytes)) {
      const writer = new ByteWriter(entry.bytes + ENCODING_BYTES)
      encodeEntry(writer, entry)
      this.#add(writer.view())
    }
  }

  #endPage(): void {
    if (this.#hasSpace(this.#writer.length)) this.#add(Buffer.from(this.#writer.view()))
    this.#writer.reset()
  }

  #hasSpace(bytes: number): boolean {
    if (this.failure === null) this.#indexes.images.makeSpace(bytes)
    garbage.report(bytes)
    return this.failure === null
  }

  #add(page: Buffer): void {
    this.#unread.push(page)
    this.unreadBytes += page.length
  }
}
