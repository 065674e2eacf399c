/**
 * Record index: maps the hash of a key to the position of its latest record in the write log.
 *
 * The index is a set-associative cache of a fixed size, so each call is O(1) for any keys. A full
 * bucket forgets its oldest position, which only costs the log another record. The caller compares
 * the keys.
 */
const BUCKET_CELLS = 16
/** The index has one cell of 12 bytes for this many bytes of records. */
const BYTES_PER_CELL = 32

export class RecordIndex {
  readonly #buckets: number
  readonly #hashes: Int32Array
  /** Each position plus 1, or 0 in an empty cell. */
  readonly #positions: Float64Array

  constructor(recordBytes: number) {
    this.#buckets = Math.ceil(recordBytes / BYTES_PER_CELL / BUCKET_CELLS)
    this.#hashes = new Int32Array(this.#buckets * BUCKET_CELLS)
    this.#positions = new Float64Array(this.#hashes.length)
  }

  /** Returns -1 if the hash is unknown. `hash` is a signed 32-bit integer. */
  get(hash: number): number {
    const cell = this.#cellFor(hash)
    return this.#hashes[cell] === hash ? (this.#positions[cell] as number) - 1 : -1
  }

  set(hash: number, position: number): void {
    const cell = this.#cellFor(hash)
    this.#hashes[cell] = hash
    this.#positions[cell] = position + 1
  }

  /** Returns the cell with this hash, or else the oldest cell of its bucket. */
  #cellFor(hash: number): number {
    const first = ((hash >>> 1) % this.#buckets) * BUCKET_CELLS
    let oldest = first
    for (let cell = first; cell < first + BUCKET_CELLS; cell++) {
      if (this.#hashes[cell] === hash) return cell
      if ((this.#positions[cell] as number) < (this.#positions[oldest] as number)) oldest = cell
    }
    return oldest
  }
}
