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

/** The largest read, the same as in Node.js. */
export const READ_BYTES = 64 * 1024
/** The smallest read. The others are powers of two. */
const MIN_READ_BYTES = 1024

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
   * passed to the callback `received`, and not emitted as `data` events. `nextBytes` is asked for
   * the size of the next read, at once and after each read.
   */
  adopt(accepted: Socket, received: OnRead, nextBytes: () => number): Socket
  /** Stops or continues to read from the kernel. What was read before is still delivered. */
  setPaused(socket: Socket, isPaused: boolean): void
}

/**
 * A reader that uses ordinary `data` events instead of the shared buffer. It is the fallback for
 * TLS sockets and for sockets that were already read from. It cannot limit the size of a read.
 */
export const EVENT_READER: SocketReader = {
  adopt(accepted, received) {
    return accepted.on('data', (chunk: Buffer) => received(chunk, chunk.length, chunk.length >= RECORD_BYTES))
  },
  // `Socket.pause` would fill the buffer of the stream first, where no limit counts the bytes.
  setPaused(socket, isPaused) {
    const { _handle: handle } = socket as unknown as { _handle: { readStart(): void; readStop(): void } | null }
    if (isPaused) handle?.readStop()
    else handle?.readStart()
  },
}

export class SharedReadBuffer implements SocketReader {
  /** Views of the buffer, by the binary logarithm of their size. */
  readonly #views: Buffer[] = []

  constructor() {
    const buffer = Buffer.allocUnsafeSlow(READ_BYTES)
    for (let bytes = 1; bytes <= READ_BYTES; bytes *= 2)
      this.#views.push(buffer.subarray(0, Math.max(bytes, MIN_READ_BYTES)))
  }

  /**
   * Moves the handle of the socket `accepted` to a new socket that reads into the shared buffer.
   * Nothing must have been read from `accepted` yet.
   */
  adopt(accepted: Socket, received: OnRead, nextBytes: () => number): Socket {
    const emptied = accepted as unknown as { _handle: BoundSocket | null }
    const handle = emptied._handle
    assert(handle !== null, 'an accepted socket has no handle')
    emptied._handle = null
    const onread = {
      buffer: () => this.#views[31 - Math.clz32(Math.min(nextBytes(), READ_BYTES) | 1)] as Buffer,
      callback: (length: number, buffer: Uint8Array): boolean => {
        received(buffer as Buffer, length, length === buffer.length)
        return true
      },
    }
    const socket = new Socket({ handle, onread, allowHalfOpen: true })
    socket.on('close', () => accepted.destroy())
    return socket
  }

  setPaused(socket: Socket, isPaused: boolean): void {
    if (isPaused) socket.pause()
    else socket.resume()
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
