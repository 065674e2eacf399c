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
 * The time that a client gets to close its side of the connection while this member shuts down,
 * instead of `LINGER_MS`. It only has to cover requests that are still on the network: if they
 * reached a closed socket, the kernel would reset the connection.
 */
export const STOP_LINGER_MS = 400

/**
 * Whether an incomplete request has timed out. `bytes` of it have arrived within `takenMs`, and
 * nothing in the last `silentMs`. The client may be silent for `GRACE_MS`, or for `idleTimeoutMs`
 * if that is set and shorter.
 */
export function isRequestLate(bytes: number, takenMs: number, silentMs: number, idleTimeoutMs: number): boolean {
  return silentMs >= Math.min(idleTimeoutMs || GRACE_MS, GRACE_MS) || takenMs >= requestDeadlineMs(bytes)
}

/**
 * Returns how many ms a request may take to arrive in full, given that `bytes` have arrived so far.
 */
export function requestDeadlineMs(bytes: number): number {
  return GRACE_MS + bytes / LEAST_BYTES_PER_MS
}
