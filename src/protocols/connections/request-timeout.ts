/**
 * Time limit for the arrival of a request, for protocol servers without a library that has one.
 *
 * Each request has a base time. Large requests over slow links get more time for each byte that has
 * arrived, based on a minimum rate. A client that sends single bytes therefore cannot extend its
 * request.
 */
const GRACE_MS = 30_000
/** 16 KiB per second. */
const LEAST_BYTES_PER_MS = 16.384

/** Returns the limit in ms for a request of which `bytes` bytes have arrived. */
export function requestDeadlineMs(bytes: number): number {
  return GRACE_MS + bytes / LEAST_BYTES_PER_MS
}
