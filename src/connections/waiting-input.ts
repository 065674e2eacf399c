/**
 * Waiting input: a queue of bytes that a client has sent while its requests are not executed.
 *
 * Input is copied once, into blocks that grow with the queue. The overhead therefore stays low,
 * both for a client that sends many small chunks and for many clients with a few bytes each.
 * Appending n bytes costs O(n).
 */
const FIRST_BLOCK_BYTES = 1024
const MAX_BLOCK_BYTES = 64 * 1024

export class WaitingInput {
  readonly #blocks: Buffer[] = []
  /** Used bytes of the last block. */
  #used = 0
  /** Memory of the blocks, in bytes. */
  heldBytes = 0
  /** Number of bytes in the queue. */
  bytes = 0

  /** Appends `piece[start, end)`. */
  push(piece: Buffer, start: number, end: number): void {
    this.bytes += end - start
    for (let at = start; at < end; ) {
      let block = this.#blocks.at(-1)
      if (block === undefined || this.#used === block.length) {
        const wanted = Math.max(FIRST_BLOCK_BYTES, this.heldBytes, end - at)
        block = Buffer.allocUnsafeSlow(Math.min(MAX_BLOCK_BYTES, wanted))
        this.#blocks.push(block)
        this.heldBytes += block.length
        this.#used = 0
      }
      const copied = piece.copy(block, this.#used, at, end)
      this.#used += copied
      at += copied
    }
  }

  /**
   * Removes the first block and returns its bytes, which belong to the caller. Returns `null` if
   * the queue is empty.
   */
  shift(): Buffer | null {
    const block = this.#blocks.shift()
    if (block === undefined) return null
    const bytes = this.#blocks.length === 0 ? block.subarray(0, this.#used) : block
    this.heldBytes -= block.length
    this.bytes -= bytes.length
    return bytes
  }

  clear(): void {
    this.#blocks.length = 0
    this.heldBytes = 0
    this.bytes = 0
  }
}
