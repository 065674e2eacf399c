/**
 * Time limits for clients that are slow to send a request or to close their connection.
 *
 * Each request has a base time. Large requests over slow links get more time for each byte that has
 * arrived, based on a minimum rate. A client that sends single bytes therefore cannot extend its
 * request.
 */
const GRACE_MS = 30_000
/** The minimum rate at which a request must arrive: 16 KiB per second. */
const LEAST_BYTES_PER_MS = 16.384

/** Time for the client to close its side after the server has closed its own. */
export const LINGER_MS = 5_000
/**
 * Replaces `LINGER_MS` while the member stops. It only has to cover requests in flight, which would
 * make a closed socket reset the connection.
 */
export const STOP_LINGER_MS = 400

/**
 * Whether to give up on an incomplete request. `bytes` have arrived in `takenMs`, and none in the
 * last `silentMs`. An idle timeout above 0 shortens the allowed silence.
 */
export function isRequestLate(bytes: number, takenMs: number, silentMs: number, idleTimeoutMs: number): boolean {
  return silentMs >= Math.min(idleTimeoutMs || GRACE_MS, GRACE_MS) || takenMs >= requestDeadlineMs(bytes)
}

/** Returns the limit in ms for a request of which `bytes` bytes have arrived. */
export function requestDeadlineMs(bytes: number): number {
  return GRACE_MS + bytes / LEAST_BYTES_PER_MS
}
