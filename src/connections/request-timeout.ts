/**
 * Time limits for clients that are slow to send a request or to close their connection.
 *
 * Each request may take a base time to arrive. Every byte that has arrived adds a little time,
 * according to a minimum transfer rate. So large requests over slow links succeed, but a client
 * cannot keep a request open by sending a byte now and then.
 */
const GRACE_MS = 30_000
/** The minimum rate at which a request must arrive: 16 KiB per second. */
const LEAST_BYTES_PER_MS = 16.384

/** Time for the client to close its side after the server has closed its own. */
export const LINGER_MS = 5_000
/**
 * While this member shuts down, a client gets this time instead of `LINGER_MS` to close its side of
 * the connection. The time only has to cover requests that are still on the network: if they
 * reached a closed socket, the kernel would reset the connection.
 */
export const STOP_LINGER_MS = 400

/**
 * Whether an incomplete request has timed out, because it arrives too slowly or its client has gone
 * silent. So far, `bytes` have arrived within `takenMs`, and nothing has arrived in the last
 * `silentMs`. The client may be silent for `GRACE_MS`, or for `idleTimeoutMs` if that is set and
 * shorter.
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
