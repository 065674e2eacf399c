/**
 * Send window: reports when the peer's kernel has room for what this kernel has accepted.
 *
 * Linux resets the connections of a dead process as soon as the peer sends anything, and drops
 * their unsent bytes (RFC 1122, section 4.2.2.13). If the peer's process pauses, its receive window
 * closes within milliseconds, and megabytes can pile up behind it. Bytes within the window leave
 * without the help of either process.
 *
 * Nothing here waits for an acknowledgement, or for congestion control. So bytes that only the
 * network holds back can still be dropped. Waiting for them would slow down large writes.
 *
 * Node.js has no event for the window, so the module polls `TCP_INFO` while bytes lie beyond it.
 * Where that is not available, all accepted bytes count as within the window.
 */
import type { Http2Session } from 'node:http2'
import { type Clock, coalesced } from '../lib/clock.ts'
import { getOption } from '../lib/socket-options.ts'

/** Higher: replies wait longer than needed behind a full window. Lower: more wake-ups. */
const POLL_MS = 1

/** The positions of fields in `struct tcp_info`. Linux before 5.4 leaves `snd_wnd` at 0. */
const AT = { snd_mss: 16, bytes_acked: 120, notsent_bytes: 144, bytes_sent: 200, bytes_retrans: 208, snd_wnd: 228 }

export class SendWindow {
  /** The connection. `null` before it is known and after the end of its stream. */
  session: Pick<Http2Session, 'destroyed' | 'socket'> | null = null
  /** Each callback with the position in the connection that the window must reach, ascending. */
  readonly #waiting: { readonly bytes: number; readonly fits: () => void }[] = []
  readonly #pollLater: () => void

  constructor(clock: Clock) {
    this.#pollLater = coalesced(clock, POLL_MS, () => this.#poll(null))
  }

  /** Calls `fits`, in order and perhaps at once, when the window covers all accepted bytes. */
  after(fits: () => void): void {
    this.#poll(fits)
  }

  #poll(added: (() => void) | null): void {
    const info = this.session?.destroyed === false ? getOption(this.session.socket, 'TCP_INFO') : null
    const unsentBytes = info?.readUInt32LE(AT.notsent_bytes) ?? 0
    let acceptedBytes = 0
    let coveredBytes = Number.POSITIVE_INFINITY
    if (info !== null && unsentBytes > 0) {
      const sentBytes = Number(info.readBigUInt64LE(AT.bytes_sent) - info.readBigUInt64LE(AT.bytes_retrans))
      const windowEnd = Number(info.readBigUInt64LE(AT.bytes_acked)) + info.readUInt32LE(AT.snd_wnd)
      acceptedBytes = sentBytes + unsentBytes
      // The kernel holds back a segment that fits only in part.
      coveredBytes = Math.max(sentBytes, windowEnd - info.readUInt32LE(AT.snd_mss))
    }
    const waiting = this.#waiting
    if (added !== null) waiting.push({ bytes: acceptedBytes, fits: added })
    while (waiting[0] !== undefined && waiting[0].bytes <= coveredBytes) waiting.shift()?.fits()
    if (waiting.length > 0) this.#pollLater()
  }
}
