/**
 * Own buffers: how a value of several megabytes reaches the store without a copy.
 *
 * The operating system provides new memory page by page. So copying 48 MiB into a new buffer takes
 * five times as long as moving them within a buffer, and two such copies would block the event loop
 * for too long. Code that no longer needs the buffer of such a value therefore hands the buffer
 * over, and the store keeps the entry in it.
 */

/**
 * A value of at least this length has a buffer of its own in the store. A reference to the value's
 * bytes therefore stays valid until the key gets another value, even if the entry is evicted or
 * deleted. Must be above half the size of the store's largest memory segment.
 */
export const OWN_BUFFER_BYTES = 4 * 1024 * 1024
/**
 * The extra bytes to allocate in the buffer of a very large value. They are enough for the longest
 * key and a record header, so the store can keep the whole entry in that buffer instead of copying
 * the value.
 */
export const RECORD_SPACE_BYTES = 72 * 1024

const given = new WeakSet<Buffer>()

/**
 * Transfers the ownership of a buffer to the store. When a value in this buffer is next written,
 * the store may keep the buffer and overwrite any part of it. The store then updates the written
 * `Entry` to point at the value's new position.
 */
export function giveAway(buffer: Buffer): void {
  given.add(buffer)
}

/**
 * Takes the ownership of a buffer that was passed to `giveAway`. Returns false if the buffer was
 * never given away, or was already taken.
 */
export function takeOver(buffer: Buffer): boolean {
  return given.delete(buffer)
}
