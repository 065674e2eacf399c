/**
 * The write log records the keys that this member has recently written as a primary, with their
 * timestamps but without their values. If this member is deposed, it uses the log to report the
 * keys of its acknowledged writes to the slot's new primary (`conflicts.ts`).
 *
 * The log is a queue of chunks. When the oldest chunk is removed, its keys are forgotten. The log
 * then remembers only the time of that chunk's last write to each slot.
 *
 *     record   u16 slot and `UNACKNOWLEDGED` | stamp | u16 key length | key
 */
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { MAX_KEY_BYTES } from '../../model/entry-codec.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { decodeStamp, encodeStamp } from '../../model/stamp-codec.ts'
import { compareStamps, type Stamp } from '../../model/version.ts'
import { WRITE_LOG_CHUNK_BYTES } from '../options.ts'

const HEADER_BYTES = 12
/** A flag in the slot field of a record: the write was not yet acknowledged to its client. */
const UNACKNOWLEDGED = 0x8000

interface Chunk {
  readonly records: ByteWriter
  /** The timestamp of the latest write in the chunk, in ms. */
  lastStampMs: number
}

/**
 * The keys that were written in one slot, as latin1 strings. `all` means that the log has forgotten
 * some of them, so every key of the slot must count as written.
 */
export type WrittenKeys = Set<string> | 'all'

export class WriteLog {
  readonly #maxBytes: () => number
  /** The chunks of the log, oldest first. There is always at least one. */
  readonly #chunks: Chunk[] = [{ records: new ByteWriter(), lastStampMs: 0 }]
  #spare: ByteWriter | null = null
  #isWithholding = false
  /**
   * Two timestamps in ms for each slot. The first is that of the slot's last acknowledged write.
   * The second is that of the last write whose key the log no longer contains.
   */
  readonly #writtenStampMs = new Float64Array(SLOT_COUNT)
  readonly #unlistedStampMs = new Float64Array(SLOT_COUNT)

  constructor(maxBytes: () => number) {
    this.#maxBytes = maxBytes
  }

  /**
   * Logs a write of `key[start, end)`. Ignores a key that is too long to be stored, and allocates
   * only when it needs a new chunk.
   */
  add(key: Buffer, start: number, end: number, slot: number, stamp: Stamp): void {
    if (end - start > MAX_KEY_BYTES) return
    let chunk = this.#chunks.at(-1) as Chunk
    if (chunk.records.length + HEADER_BYTES + end - start > WRITE_LOG_CHUNK_BYTES) chunk = this.#beginChunk()
    encodeStamp(chunk.records.u16(slot | (this.#isWithholding ? UNACKNOWLEDGED : 0)), stamp)
      .u16(end - start)
      .raw(key, start, end)
    if (stamp.ms > chunk.lastStampMs) chunk.lastStampMs = stamp.ms
    if (!this.#isWithholding && stamp.ms > this.writtenStampMs(slot)) this.#writtenStampMs[slot] = stamp.ms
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
    this.#isWithholding = true
    try {
      write()
    } finally {
      this.#isWithholding = false
    }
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
   * timestamp from which on its writes are wanted. The cost is linear in the number of writes since
   * the earliest of these timestamps.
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

  #acknowledge(records: Buffer): void {
    for (let at = 0; at < records.length; at += HEADER_BYTES + records.readUInt16BE(at + HEADER_BYTES - 2)) {
      const slot = records.readUInt16BE(at) % UNACKNOWLEDGED
      records.writeUInt16BE(slot, at)
      this.#writtenStampMs[slot] = Math.max(this.writtenStampMs(slot), records.readUIntBE(at + 2, 6))
    }
  }

  #beginChunk(): Chunk {
    while (this.#chunks.length > 1 && this.#chunks.length * WRITE_LOG_CHUNK_BYTES >= this.#maxBytes())
      this.#removeOldest()
    const chunk = { records: this.#spare ?? new ByteWriter(WRITE_LOG_CHUNK_BYTES), lastStampMs: 0 }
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

function forEachRecord({ records }: Chunk, visit: (marked: number, stamp: Stamp, key: Buffer) => void): void {
  for (const reader = new ByteReader(records.view()); reader.remaining > 0; )
    visit(reader.u16(), decodeStamp(reader), reader.raw(reader.u16()))
}
