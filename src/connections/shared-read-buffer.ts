/**
 * SharedReadBuffer: all sockets read into one buffer.
 *
 * With `data` events, Node.js allocates an ArrayBuffer for each read. Memory outside the heap
 * triggers garbage collections, which used an eighth of the CPU time in pipelined workloads.
 * Node.js can read into a given buffer (`onread` of net.Socket), but only for sockets that the
 * program creates itself. So the server accepts connections without reading (`pauseOnConnect`) and
 * creates a second socket with the handle of the accepted one. The accepted socket object is kept
 * so that the server still counts the connection, and is destroyed together with the second socket.
 */
import assert from 'node:assert/strict'
import { type BoundSocket, Socket } from 'node:net'

/** Size of one read, the same as in Node.js. */
const READ_BYTES = 64 * 1024

/** Maximum size of a TLS record (RFC 8446). */
const RECORD_BYTES = 16 * 1024

/**
 * Receives the bytes of one read from a socket. They are valid only during the call. `isFull` means
 * that the read has filled the buffer, so another read may follow in the same event-loop turn.
 */
export type OnRead = (shared: Buffer, length: number, isFull: boolean) => void

export interface SocketReader {
  /**
   * Returns the socket that the caller must use instead of the socket `accepted`. Its input is
   * passed to the callback `received`, and not emitted as `data` events.
   */
  adopt(accepted: Socket, received: OnRead): Socket
}

/**
 * A reader that uses ordinary `data` events instead of the shared buffer. It is the fallback for
 * TLS sockets and for sockets that were already read from.
 */
export const EVENT_READER: SocketReader = {
  adopt(accepted, received) {
    return accepted.on('data', (chunk: Buffer) => received(chunk, chunk.length, chunk.length >= RECORD_BYTES))
  },
}

export class SharedReadBuffer implements SocketReader {
  readonly #buffer = Buffer.allocUnsafeSlow(READ_BYTES)

  /**
   * Moves the handle of the socket `accepted` to a new socket that reads into the shared buffer.
   * Nothing must have been read from `accepted` yet.
   */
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
 * Returns how many bytes the kernel has accepted from this socket, including the finished part of a
 * write in progress. It reads internal fields of Node.js, the same ones that its idle timeout uses.
 */
export function sentBytes(socket: Socket): number {
  const { _handle: handle } = socket as unknown as {
    readonly _handle: { readonly bytesWritten: number; readonly writeQueueSize: number } | null
  }
  return handle === null ? 0 : handle.bytesWritten - handle.writeQueueSize
}
