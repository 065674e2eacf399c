/**
 * Large values: how they reach the store without a copy.
 *
 * The system provides new memory page by page. So a copy of 48 MiB into a new buffer takes five
 * times as long as a move within one, and two copies are too long for a turn of the event loop.
 * Code that no longer needs the buffer of a large value gives it away, and the store keeps the
 * entry in this buffer.
 */

/**
 * A value of this length has a buffer of its own in the store. Its bytes stay valid until its key
 * gets another value, also if the entry is evicted or deleted. Above half of the largest segment.
 */
export const OWN_BUFFER_BYTES = 4 * 1024 * 1024
/** With this many bytes in addition to the value, a buffer has room for any key and header. */
export const RECORD_ROOM_BYTES = 72 * 1024

const given = new WeakSet<Buffer>()

/**
 * The next write of a value in this buffer may keep and overwrite all of its memory. The written
 * entry refers to the stored value then.
 */
export function giveAway(buffer: Buffer): void {
  given.add(buffer)
}

/** Whether the buffer was given away. True only once. */
export function takeOver(buffer: Buffer): boolean {
  return given.delete(buffer)
}
