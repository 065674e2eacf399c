/**
 * The write log records the keys that this member has recently written as a primary, with their
 * timestamps but without their values. If this member is deposed, it uses the log to report the
 * keys of its acknowledged writes to the slot's new primary (`conflicts.ts`).
 *
 * The log is a queue of chunks. When the oldest chunk is removed, its keys are forgotten. The log
 * then remembers only the time of that chunk's last write to each slot.
 *
 * In a calm cluster, each write appends a record, and `trim` keeps the log short. At other times,
 * the log must last for a whole partition. A write then only updates the stamp of its key's record,
 * so the log grows with the number of keys. Only records in the newer half of the log are updated,
 * because the oldest chunk must not take recent writes with it.
 *
 *     record   u16 slot and `UNACKNOWLEDGED` | stamp | u16 key length | key
 */

import { ByteReader, ByteWriter, compareBytes } from '../../lib/bytes.ts'
import { hashOf } from '../../lib/hash.ts'
import { MAX_KEY_BYTES } from '../../model/entry-codec.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { decodeStamp, encodeStamp } from '../../model/stamp-codec.ts'
import { compareStamps, type Stamp } from '../../model/version.ts'
import { WRITE_LOG_CHUNK_BYTES } from '../options.ts'
import { RecordIndex } from './record-index.ts'

const HEADER_BYTES = 12
/** A flag in the slot field of a record: the write was not yet acknowledged to its client. */
const UNACKNOWLEDGED = 0x8000

interface Chunk {
  /** The position of the first record in the log. Positions are never reused. */
  readonly position: number
  readonly records: ByteWriter
  /** The timestamp of the latest write in the chunk, in ms. */
  lastStampMs: number
}

interface WithheldWrite extends Stamp {
  readonly slot: number
  readonly position: number
}

/**
 * The keys that were written in one slot, as latin1 strings. `all` means that the log has forgotten
 * some of them, so every key of the slot must count as written.
 */
export type WrittenKeys = Set<string> | 'all'

export class WriteLog {
  readonly #maxBytes: () => number
  /** The chunks of the log, oldest first. There is always at least one. */
  readonly #chunks: Chunk[] = [{ position: 0, records: new ByteWriter(), lastStampMs: 0 }]
  #spare: ByteWriter | null = null
  readonly #key = new ByteWriter()
  /** Finds the records that were added since the cluster was last calm. `null` while it is calm. */
  #index: RecordIndex | null = null
  #isWithholding = false
  /** The writes of the current call of `withhold` whose records are in the index. */
  #withheld: WithheldWrite[] | null = null
  /**
   * Two timestamps in ms for each slot. The first is that of the slot's last acknowledged write.
   * The second is that of the last write whose key the log no longer contains.
   */
  readonly #writtenStampMs = new Float64Array(SLOT_COUNT)
  readonly #unlistedStampMs = new Float64Array(SLOT_COUNT)

  constructor(maxBytes: () => number) {
    this.#maxBytes = maxBytes
  }

  /** While the cluster is not calm, the writes of a key share a record. */
  setCalm(isCalm: boolean): void {
    this.#index = isCalm ? null : (this.#index ?? new RecordIndex(this.#updatedBytes))
  }

  /**
   * Logs a write of `key[start, end)`. Ignores a key that is too long to be stored, and allocates
   * only when it needs a new chunk, or within `withhold`.
   */
  add(key: Buffer, start: number, end: number, slot: number, stamp: Stamp): void {
    if (end - start > MAX_KEY_BYTES) return
    this.#record(key, start, end, slot | (this.#isWithholding ? UNACKNOWLEDGED : 0), stamp)
  }

  /**
   * Logs a write to the slot whose keys are unknown. From then on, the log treats every key of the
   * slot as written at that time.
   */
  addSlot(slot: number, { ms }: Stamp): void {
    this.#writtenStampMs[slot] = this.#unlistedStampMs[slot] = Math.max(ms, this.writtenStampMs(slot))
  }

  /**
   * Calls `write`, and logs the keys that it writes as not yet acknowledged to the client. Returns
   * a function that marks these writes as acknowledged.
   */
  withhold(write: () => void): () => void {
    if (this.#isWithholding) {
      write()
      return () => {}
    }
    const first = this.#chunks.at(-1) as Chunk
    const start = first.records.length
    const withheld: WithheldWrite[] | null = this.#index === null ? null : []
    this.#withheld = withheld
    this.#isWithholding = true
    try {
      write()
    } finally {
      this.#isWithholding = false
      this.#withheld = null
    }
    if (withheld !== null) return () => this.#acknowledgeShared(withheld)
    const last = this.#chunks.at(-1) as Chunk
    const end = last.records.length
    return () => {
      const [from, to] = [this.#chunks.lastIndexOf(first), this.#chunks.lastIndexOf(last)]
      for (const chunk of this.#chunks.slice(Math.max(0, from), to + 1))
        this.#acknowledge(chunk.records.view().subarray(chunk === first ? start : 0, chunk === last ? end : undefined))
    }
  }

  /**
   * Returns the timestamp of the last acknowledged write to the slot, in ms, or 0 if there is none.
   */
  writtenStampMs(slot: number): number {
    return this.#writtenStampMs[slot] as number
  }

  /**
   * Returns the keys that were written recently, by slot. `since` maps each slot of interest to the
   * timestamp from which on its writes are wanted. The cost is linear in the number of records
   * since the earliest of these timestamps.
   */
  keysSince(
    since: ReadonlyMap<number, Stamp>,
    writes: 'acknowledged' | 'all' = 'acknowledged',
  ): Map<number, WrittenKeys> {
    const written = new Map<number, WrittenKeys>()
    let earliestStampMs = Number.POSITIVE_INFINITY
    for (const [slot, { ms }] of since) {
      const unlistedStampMs = this.#unlistedStampMs[slot] as number
      if (unlistedStampMs > 0 && unlistedStampMs >= ms) written.set(slot, 'all')
      else earliestStampMs = Math.min(earliestStampMs, ms)
    }
    for (const chunk of this.#chunks) {
      if (chunk.lastStampMs < earliestStampMs) continue
      forEachRecord(chunk, (marked, stamp, key) => {
        if (marked >= UNACKNOWLEDGED && writes === 'acknowledged') return
        const slot = marked % UNACKNOWLEDGED
        const from = since.get(slot)
        if (from === undefined || compareStamps(stamp, from) < 0) return
        const keys = written.get(slot) ?? new Set()
        if (keys !== 'all') written.set(slot, keys.add(key.toString('latin1')))
      })
    }
    return written
  }

  /** Frees the chunks of the log in which all writes have a timestamp before `ms`. */
  trim(ms: number): void {
    while (this.#chunks.length > 1 && (this.#chunks[0] as Chunk).lastStampMs < ms) this.#removeOldest()
  }

  /** The size of the newest part of the log, in which records are updated. */
  get #updatedBytes(): number {
    return Math.max(WRITE_LOG_CHUNK_BYTES, this.#maxBytes() / 2)
  }

  /** Returns `undefined` if the chunk was removed. */
  #chunkAt(position: number): Chunk | undefined {
    const offset = position - (this.#chunks[0] as Chunk).position
    return offset < 0 ? undefined : this.#chunks[Math.floor(offset / WRITE_LOG_CHUNK_BYTES)]
  }

  /** `marked` is the slot field of the record. */
  #record(key: Buffer, start: number, end: number, marked: number, stamp: Stamp): void {
    if (marked < UNACKNOWLEDGED && stamp.ms > this.writtenStampMs(marked)) this.#writtenStampMs[marked] = stamp.ms
    if (this.#index === null) {
      this.#append(key, start, end, marked, stamp)
      return
    }
    const hash = hashOf(key, start, end) ^ marked
    let position = this.#index.get(hash)
    if (!this.#update(position, key, start, end, marked, stamp)) {
      const { position: first, records } = this.#append(key, start, end, marked, stamp)
      position = first + records.length - (HEADER_BYTES + end - start)
      this.#index.set(hash, position)
    }
    if (marked >= UNACKNOWLEDGED)
      this.#withheld?.push({ slot: marked - UNACKNOWLEDGED, position, ms: stamp.ms, counter: stamp.counter })
  }

  /** Appends a record, and returns its chunk. */
  #append(key: Buffer, start: number, end: number, marked: number, stamp: Stamp): Chunk {
    let chunk = this.#chunks.at(-1) as Chunk
    if (chunk.records.length + HEADER_BYTES + end - start > WRITE_LOG_CHUNK_BYTES) chunk = this.#beginChunk()
    encodeStamp(chunk.records.u16(marked), stamp)
      .u16(end - start)
      .raw(key, start, end)
    if (stamp.ms > chunk.lastStampMs) chunk.lastStampMs = stamp.ms
    return chunk
  }

  /** Raises the stamp of a record. Returns false if the record is too old, or has another key. */
  #update(position: number, key: Buffer, start: number, end: number, marked: number, stamp: Stamp): boolean {
    const chunk = this.#chunkAt(position)
    if (chunk === undefined || (this.#chunks.at(-1) as Chunk).position - chunk.position >= this.#updatedBytes)
      return false
    const { buffer } = chunk.records
    const at = position - chunk.position
    if (buffer.readUInt16BE(at) !== marked) return false
    if (compareBytes(buffer, at + HEADER_BYTES, recordEnd(buffer, at), key, start, end) !== 0) return false
    if ((stamp.ms - buffer.readUIntBE(at + 2, 6) || stamp.counter - buffer.readUInt16BE(at + 8)) > 0) {
      buffer.writeUIntBE(stamp.ms, at + 2, 6)
      buffer.writeUInt16BE(stamp.counter, at + 8)
    }
    if (stamp.ms > chunk.lastStampMs) chunk.lastStampMs = stamp.ms
    return true
  }

  /**
   * Logs the writes again, as acknowledged. Their records keep the flag, because they may also
   * stand for later writes that fail.
   */
  #acknowledgeShared(writes: readonly WithheldWrite[]): void {
    for (const write of writes) {
      const chunk = this.#chunkAt(write.position)
      if (chunk === undefined) continue
      const { buffer } = chunk.records
      const at = write.position - chunk.position
      // The key is copied, because adding a record may reuse this chunk.
      this.#key.reset()
      this.#key.raw(buffer, at + HEADER_BYTES, recordEnd(buffer, at))
      this.#record(this.#key.buffer, 0, this.#key.length, write.slot, write)
    }
  }

  #acknowledge(records: Buffer): void {
    for (let at = 0; at < records.length; at = recordEnd(records, at)) {
      const slot = records.readUInt16BE(at) % UNACKNOWLEDGED
      records.writeUInt16BE(slot, at)
      this.#writtenStampMs[slot] = Math.max(this.writtenStampMs(slot), records.readUIntBE(at + 2, 6))
    }
  }

  #beginChunk(): Chunk {
    while (this.#chunks.length > 1 && this.#chunks.length * WRITE_LOG_CHUNK_BYTES >= this.#maxBytes())
      this.#removeOldest()
    const position = (this.#chunks.at(-1) as Chunk).position + WRITE_LOG_CHUNK_BYTES
    const chunk = { position, records: this.#spare ?? new ByteWriter(WRITE_LOG_CHUNK_BYTES), lastStampMs: 0 }
    this.#spare = null
    this.#chunks.push(chunk)
    return chunk
  }

  #removeOldest(): void {
    const { records } = this.#chunks.shift() as Chunk
    for (const reader = new ByteReader(records.view()); reader.remaining > 0; ) {
      const slot = reader.u16() % UNACKNOWLEDGED
      const ms = reader.u48()
      this.#unlistedStampMs[slot] = Math.max(this.#unlistedStampMs[slot] as number, ms)
      // Every record that is dropped from the log is treated as an acknowledged write, even if it
      // is not one yet. Its acknowledgement may still come, and there would then be no record left
      // to update.
      this.#writtenStampMs[slot] = Math.max(this.writtenStampMs(slot), ms)
      // Skip the counter of the stamp, then the key.
      reader.skip(2)
      reader.skip(reader.u16())
    }
    records.reset()
    this.#spare = records
  }
}

function recordEnd(records: Buffer, at: number): number {
  return at + HEADER_BYTES + records.readUInt16BE(at + HEADER_BYTES - 2)
}

function forEachRecord({ records }: Chunk, visit: (marked: number, stamp: Stamp, key: Buffer) => void): void {
  for (const reader = new ByteReader(records.view()); reader.remaining > 0; )
    visit(reader.u16(), decodeStamp(reader), reader.raw(reader.u16()))
}
