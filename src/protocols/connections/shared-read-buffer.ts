/**
 * SharedReadBuffer: all sockets read into one buffer.
 *
 * With `data` events, Node.js allocates an ArrayBuffer for each read. Memory outside the heap
 * triggers garbage collections, which took an eighth of the CPU in pipelined workloads. Node.js can
 * read into a given buffer (`onread` of net.Socket), but only for sockets that the program creates
 * itself. So the server accepts connections without reading (`pauseOnConnect`) and creates a second
 * socket with the handle of the accepted one. The accepted socket remains for the connection count
 * of the server and is destroyed with the second one.
 */
import assert from 'node:assert/strict'
// biome-ignore lint/style/noRestrictedImports: a socket never blocks
import { writeSync } from 'node:fs'
import { type BoundSocket, Socket } from 'node:net'
import { TLSSocket } from 'node:tls'

/** Size of one read, the same as in Node.js. */
const READ_BYTES = 64 * 1024

/** Maximum size of a TLS record (RFC 8446). */
const RECORD_BYTES = 16 * 1024

/**
 * The bytes are valid until the callback returns. `isFull`: the next read may follow in the same
 * event-loop turn.
 */
export type OnRead = (shared: Buffer, length: number, isFull: boolean) => void

export interface SocketReader {
  /**
   * Returns the socket to use instead of `accepted`. Its input goes to `received`; it emits no
   * `data` events.
   */
  adopt(accepted: Socket, received: OnRead): Socket
}

/** Reads sockets with TLS, and those from which something was read already. */
export const EVENT_READER: SocketReader = {
  adopt(accepted, received) {
    return accepted.on('data', (chunk: Buffer) => received(chunk, chunk.length, chunk.length >= RECORD_BYTES))
  },
}

export class SharedReadBuffer implements SocketReader {
  readonly #buffer = Buffer.allocUnsafeSlow(READ_BYTES)

  /** `accepted` must not have been read from. */
  adopt(accepted: Socket, received: OnRead): Socket {
    const emptied = accepted as unknown as { _handle: BoundSocket | null }
    const handle = emptied._handle
    assert(handle !== null, 'an accepted socket has no handle')
    emptied._handle = null
    const onread = {
      buffer: this.#buffer,
      callback: (length: number, buffer: Uint8Array): boolean => {
        received(buffer as Buffer, length, length === READ_BYTES)
        return true
      },
    }
    const socket = new Socket({ handle, onread, allowHalfOpen: true })
    socket.on('close', () => accepted.destroy())
    return socket
  }
}

/**
 * Passes `buffer[start, end)` to the kernel, as far as it has room now, and returns the start of
 * the rest. The caller writes the rest to the socket, which also reports errors. `socket.write`
 * needs a view and a native request for each call, even if the kernel accepts all bytes.
 */
export function writeAtOnce(socket: Socket, buffer: Buffer, start: number, end: number): number {
  const fd = (socket as unknown as { readonly _handle?: { readonly fd: number } | null })._handle?.fd ?? -1
  if (fd < 0 || socket instanceof TLSSocket || !socket.writable || socket.writableLength > 0) return start
  try {
    return start + writeSync(fd, buffer, start, end - start)
  } catch {
    return start
  }
}

/**
 * Bytes written to the socket that the kernel has accepted, including those of a write in progress.
 * The idle timeout of Node.js uses the same fields.
 */
export function sentBytes(socket: Socket): number {
  const { _handle: handle } = socket as unknown as {
    readonly _handle: { readonly bytesWritten: number; readonly writeQueueSize: number } | null
  }
  return handle === null ? 0 : handle.bytesWritten - handle.writeQueueSize
}
