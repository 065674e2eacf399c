/**
 * Recovery: reads the files of an earlier process into the store.
 *
 * The last complete snapshot comes first, then the logs that were begun with it or later. A batch
 * that is damaged is skipped, and the next one is found by its mark. So a file that was cut at
 * any byte loses only what was not written completely.
 */

import { CommandRunner } from '../collections/index.ts'
import { ByteReader, MalformedError, NO_BYTES } from '../lib/bytes.ts'
import type { Clock } from '../lib/clock.ts'
import { TimeSlice } from '../lib/time-slice.ts'
import { compareEntries } from '../model/creation.ts'
import { Delta } from '../model/delta.ts'
import { decodeDelta } from '../model/delta-codec.ts'
import { Entry } from '../model/entry.ts'
import { decodeEntry } from '../model/entry-codec.ts'
import { EntryHandle } from '../model/entry-handle.ts'
import { decodeRule, type InvalidationRule } from '../model/invalidation-rule.ts'
import { BATCH_CAPACITY, RequestBatch } from '../model/request-batch.ts'
import { SLOT_COUNT } from '../model/slot.ts'
import { decodeTagRules, type TagRule } from '../model/tags.ts'
import { compareVersions } from '../model/version.ts'
import type { Disk } from './disk.ts'
import {
  BATCH_HEADER_BYTES,
  batchBytes,
  isIntact,
  nextBatch,
  type Owner,
  RECORD_CHECKPOINTS,
  RECORD_DELTA,
  RECORD_DROPPED,
  RECORD_ENTRY,
  RECORD_FEATURE_LEVEL,
  RECORD_RULE,
  RECORD_SLOT_DROPPED,
  RECORD_TAG_RULES,
  readCheckpoints,
  readFileHeader,
} from './records.ts'

/** A longer batch is damaged: no entry is so large. */
const MAX_BATCH_BYTES = 128 * 1024 * 1024
/** A header is shorter. */
const MAX_HEADER_BYTES = 1024
/** The part of the memory limit that recovery can use. */
const SPARE = 1.25

/** What recovery needs of the store. */
export interface RecoveredStore {
  apply(entry: Entry, nowMs: number, slot?: number, handle?: EntryHandle): string
  peek(key: Buffer, start: number, end: number, into: Entry, slot?: number, handle?: EntryHandle): boolean
  lookUpBatch(batch: RequestBatch): void
  handleAt(batch: RequestBatch, i: number, nowMs: number, handle: EntryHandle): boolean
  drop(key: Buffer, start: number, end: number, version: Entry): boolean
  dropSlot(slot: number, most: number): number
  stats(): { readonly maxBytes: number }
  setMaxMemory(bytes: number): void
  beginLoad(): void
  endLoad(): void
  invalidate(rule: InvalidationRule, nowMs: number): boolean
  invalidateTags(rules: readonly TagRule[], nowMs: number): void
}

export interface Recovered {
  /** Number of applied records. */
  readonly records: number
  /** Number of records without room in memory. */
  readonly refused: number
  /** Bytes that could not be read, by file. */
  readonly damaged: ReadonlyMap<string, number>
  /** The checkpoint of each slot. Checkpoints behind a gap in the files do not count. */
  readonly checkpoints: Float64Array
  /** The feature level that the files record. */
  readonly featureLevel: number
}

/** `snapshot-12` and `log-12`. */
export function numberOf(file: string, kind: 'snapshot' | 'log'): number {
  const [, number] = new RegExp(`^${kind}-(\\d+)$`).exec(file) ?? []
  return number === undefined ? -1 : Number(number)
}

export class Recovery {
  readonly #store: RecoveredStore
  readonly #clock: Clock
  readonly #entry = new Entry()
  /** Consecutive entries, whose keys are looked up together. That saves waits for memory. */
  readonly #entries = Array.from({ length: BATCH_CAPACITY }, () => new Entry())
  readonly #keys = new RequestBatch()
  readonly #found = new Entry()
  readonly #handle = new EntryHandle()
  readonly #delta = new Delta()
  readonly #commands = new CommandRunner()
  readonly #damaged = new Map<string, number>()
  readonly #checkpoints = new Float64Array(SLOT_COUNT)
  #featureLevel = 0
  #mayHaveGap = false
  #nowMs = 0
  #records = 0
  #refused = 0

  constructor(store: RecoveredStore, clock: Clock) {
    this.#store = store
    this.#clock = clock
  }

  /** Runs `steps`, and lets other events run in between. */
  async run(disk: Disk, owner: Owner): Promise<Recovered> {
    const turn = new TimeSlice(this.#clock).begin()
    const steps = this.steps(disk, owner)
    for (;;) {
      const step = steps.next()
      if (step.done) return step.value
      if (!turn.overNow()) continue
      await new Promise<void>((resolve) => this.#clock.soon(resolve))
      turn.begin()
    }
  }

  /**
   * Reads a part of a file in each step. Throws an `Error` if the files belong to another member or
   * to a later release.
   */
  *steps(disk: Disk, owner: Owner): Generator<void, Recovered> {
    const files = disk.list()
    const snapshot = Math.max(...files.map((file) => numberOf(file, 'snapshot')), 0)
    const logs = files.map((file) => numberOf(file, 'log')).filter((number) => number >= snapshot)
    const { maxBytes } = this.#store.stats()
    // An entry and its next version are in memory at the same time.
    this.#store.setMaxMemory(maxBytes * SPARE)
    this.#store.beginLoad()
    if (snapshot > 0) yield* this.#read(disk, `snapshot-${snapshot}`, owner)
    if (this.#damaged.size > 0) this.#checkpoints.fill(0)
    for (const log of logs.sort((a, b) => a - b)) {
      // A log may have lost its end, so changes can be missing before the next one.
      this.#mayHaveGap = log > snapshot
      yield* this.#read(disk, `log-${log}`, owner)
    }
    this.#store.endLoad()
    this.#store.setMaxMemory(maxBytes)
    return {
      records: this.#records,
      refused: this.#refused,
      damaged: this.#damaged,
      checkpoints: this.#checkpoints,
      featureLevel: this.#featureLevel,
    }
  }

  *#read(disk: Disk, file: string, owner: Owner): Generator<void> {
    let rest: Buffer = NO_BYTES
    let isOpen = false
    for (const part of disk.readParts(file)) {
      let buffer = rest.length === 0 ? part : Buffer.concat([rest, part])
      if (!isOpen) {
        buffer = buffer.subarray(checkHeader(buffer, file, owner))
        isOpen = true
      }
      rest = buffer.subarray(this.#readBatches(buffer, file, false))
      yield
    }
    this.#readBatches(rest, file, true)
  }

  /** Returns the position of the first batch that is not complete yet. `isEnd`: no more follows. */
  #readBatches(buffer: Buffer, file: string, isEnd: boolean): number {
    let at = 0
    while (buffer.length - at >= BATCH_HEADER_BYTES) {
      const bytes = batchBytes(buffer, at)
      const end = at + BATCH_HEADER_BYTES + bytes
      const isPossible = bytes >= 0 && bytes <= MAX_BATCH_BYTES
      if (isPossible && end > buffer.length && !isEnd) return at
      if (isPossible && end <= buffer.length && isIntact(buffer, at, bytes)) {
        this.#readRecords(new ByteReader(buffer, at + BATCH_HEADER_BYTES, end))
        at = end
        continue
      }
      const next = nextBatch(buffer, at + 1)
      const skipped = (next < 0 ? buffer.length : next) - at
      this.#damaged.set(file, (this.#damaged.get(file) ?? 0) + skipped)
      at += skipped
    }
    return at
  }

  #readRecords(reader: ByteReader): void {
    const store = this.#store
    this.#nowMs = this.#clock.wallMs()
    while (reader.remaining > 0) {
      const type = reader.u8()
      this.#records++
      if (type !== RECORD_ENTRY || this.#keys.count === BATCH_CAPACITY) this.#applyEntries()
      if (type === RECORD_ENTRY) this.#readEntry(reader)
      else if (type === RECORD_DELTA) this.#applyDelta(reader)
      else if (type === RECORD_RULE) store.invalidate(decodeRule(reader), this.#nowMs)
      else if (type === RECORD_SLOT_DROPPED) this.#dropSlot(reader.u16() % SLOT_COUNT)
      else if (type === RECORD_DROPPED) this.#drop(decodeEntry(reader, this.#entry))
      else if (type === RECORD_CHECKPOINTS) this.#noteCheckpoints(readCheckpoints(reader))
      else if (type === RECORD_TAG_RULES) store.invalidateTags(decodeTagRules(reader), this.#nowMs)
      else if (type === RECORD_FEATURE_LEVEL) this.#featureLevel = reader.u8()
      else throw new MalformedError(`there is no record of type ${type}`)
    }
    this.#applyEntries()
  }

  #readEntry(reader: ByteReader): void {
    const keys = this.#keys
    const entry = decodeEntry(reader, this.#entries[keys.count] as Entry)
    keys.buffer = reader.buffer
    keys.keyStart[keys.count] = entry.keyStart
    keys.keyEnd[keys.count++] = entry.keyEnd
  }

  #applyEntries(): void {
    const keys = this.#keys
    this.#store.lookUpBatch(keys)
    for (let i = 0; i < keys.count; i++) {
      this.#store.handleAt(keys, i, this.#nowMs, this.#handle)
      this.#apply(this.#entries[i] as Entry, keys.slot[i])
    }
    keys.count = 0
  }

  #dropSlot(slot: number): void {
    this.#store.dropSlot(slot, Number.POSITIVE_INFINITY)
    this.#checkpoints[slot] = 0
  }

  #drop(entry: Entry): void {
    this.#store.drop(entry.key, entry.keyStart, entry.keyEnd, entry)
  }

  #noteCheckpoints(checkpoints: Float64Array): void {
    if (!this.#mayHaveGap && this.#damaged.size === 0) this.#checkpoints.set(checkpoints)
  }

  /** An older version must not stay if there is no room for this one. `#handle` has its key. */
  #apply(entry: Entry, slot?: number): void {
    const outcome = this.#store.apply(entry, this.#nowMs, slot, this.#handle)
    if (outcome === 'applied' || outcome === 'same') return
    if (outcome === 'full') this.#refused++
    const { key, keyStart, keyEnd } = entry
    const found = this.#found
    if (!this.#store.peek(key, keyStart, keyEnd, found)) return
    // The log omits expiry and purges, and a later entry can have an earlier creation stamp.
    const wasRemoved = outcome === 'stale' && compareVersions(found, entry) < 0
    if (outcome === 'full' || wasRemoved) this.#store.drop(key, keyStart, keyEnd, found)
    if (wasRemoved && this.#store.apply(entry, this.#nowMs, slot) === 'full') this.#refused++
  }

  /** Without the version before it, the earlier one stays, as if the change had been lost. */
  #applyDelta(reader: ByteReader): void {
    const entry = decodeEntry(reader, this.#entry)
    const delta = decodeDelta(reader, this.#delta)
    const found = this.#found
    const { key, keyStart, keyEnd } = entry
    if (!this.#store.peek(key, keyStart, keyEnd, found, undefined, this.#handle) || compareEntries(found, entry) >= 0)
      return
    if (compareVersions(found, delta) !== 0 || !this.#commands.follow(delta, found)) return
    const { collection } = this.#commands
    entry.kind = collection.kind
    entry.setValue(collection.buffer, collection.start, collection.end)
    this.#apply(entry)
  }
}

/** Returns the length of the header, or 0 if it is damaged. */
function checkHeader(buffer: Buffer, file: string, owner: Owner): number {
  const reader = new ByteReader(buffer, 0, Math.min(buffer.length, MAX_HEADER_BYTES))
  const found = readFileHeader(reader, file)
  if (found === null) return 0
  const { clusterId, name } = found
  if (clusterId !== owner.clusterId)
    throw new Error(`the data belongs to the cluster '${clusterId}', not to '${owner.clusterId}'`)
  if (name !== owner.name && name !== '' && owner.name !== '')
    throw new Error(
      `the data belongs to the member '${name}', not to '${owner.name}': set the name, or use another folder`,
    )
  return reader.at
}
