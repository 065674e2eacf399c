/**
 * Own buffers: how a value of several megabytes reaches the store without a copy.
 *
 * The operating system provides new memory page by page. So a copy of 48 MiB into a new buffer
 * takes five times as long as a move within one, and two copies would block the event loop for too
 * long. Code that no longer needs the buffer of such a value gives it away, and the store keeps the
 * entry in that buffer.
 */

/**
 * A value of at least this length has a buffer of its own in the store. Its bytes stay valid until
 * its key gets another value, even if the entry is evicted or deleted. Must be above half of the
 * largest segment of the store.
 */
export const OWN_BUFFER_BYTES = 4 * 1024 * 1024
/** With this many bytes in addition to the value, a buffer has room for any key and header. */
export const RECORD_ROOM_BYTES = 72 * 1024

const given = new WeakSet<Buffer>()

/**
 * Transfers the ownership of a buffer to the store. The next write of a value from this buffer may
 * keep and overwrite all of its memory, and then points the written entry at the stored value.
 */
export function giveAway(buffer: Buffer): void {
  given.add(buffer)
}

/**
 * Claims a buffer that was passed to `giveAway`. Returns false if it was not, or if it is already
 * claimed.
 */
export function takeOver(buffer: Buffer): boolean {
  return given.delete(buffer)
}
