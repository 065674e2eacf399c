/**
 * Call memory: reports the received part of a request and the unsent part of a response to the
 * connection.
 *
 * If a client sends many large requests at once, it gets backpressure instead of errors. Each
 * connection has a memory budget for large requests, in which such a request reserves its announced
 * length until it is answered. While the request waits for that reservation, its stream is paused,
 * and HTTP/2 flow control stops the client. Small requests do not wait for the budget. The stream
 * is also paused while its connection waits for the read permit of `ClientMemory`.
 */
import assert from 'node:assert/strict'
import type { ServerHttp2Stream } from 'node:http2'
import { TLSSocket } from 'node:tls'
import { type ServerInterceptingCallInterface, status } from '@grpc/grpc-js'
import { writeInPieces } from '../../connections/client-tls.ts'
import type { Room } from '../../connections/room-queue.ts'
import type { Reservation } from '../../lib/budget.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import { garbage } from '../../lib/garbage.ts'
import type { RefusableClient, WorkTicket } from '../../requests/work-limit.ts'
import type { Connection } from './connection.ts'

/**
 * Memory of each DATA frame in addition to its data. grpc-js keeps a Buffer for each frame until
 * the message is complete.
 */
const FRAME_BYTES = 128
/**
 * The HTTP/2 flow control window of a stream. A client may send this many bytes even while the
 * stream is paused, so requests up to this size are accepted without reserving memory.
 */
const STREAM_WINDOW_BYTES = 64 * 1024
/**
 * The size of the prefix of each gRPC message: 1 byte for the compression flag, and 4 for the
 * length.
 */
const PREFIX_BYTES = 5
/** The memory of the objects of a call, in grpc-js and in Node.js. */
export const CALL_BYTES = 16 * 1024
const CANCELLED = { code: status.CANCELLED, details: 'the call has ended' }

/**
 * Private properties of a call in grpc-js, which has no public API for the memory that a call uses.
 */
interface CallInternals {
  readonly stream: ServerHttp2Stream
  readonly decoder: { readonly readPartialMessage: Buffer[]; readCompressFlag: Buffer }
  decompressMessage(message: Buffer, encoding: string): Buffer | Promise<Buffer>
}

export class CallMemory implements RefusableClient {
  /**
   * Reserves client memory for the response if that is large. `null` if the connection has closed.
   */
  readonly room: Room | null
  readonly ticket: WorkTicket | null
  /** A call leaves the work limit as soon as it is cancelled, and has a deadline of its own. */
  readonly hasGivenUp = (): boolean => false
  readonly delayMs = 0
  readonly #call: ServerInterceptingCallInterface
  readonly #stream: ServerHttp2Stream
  readonly #connection: Connection | null
  readonly #isStream: boolean
  #inputBytes = 0
  /**
   * The bytes of this call's input that grpc-js has already read from the HTTP/2 stream. They are
   * included in `#inputBytes`.
   */
  #readBytes = 0
  /** The bytes that grpc-js has read since the start of the call, without any overhead. */
  #messageBytes = 0
  #outputBytes = 0
  #reservation: Reservation | null = null
  /**
   * True while the stream is paused, because its request waits for the connection's memory budget.
   */
  #paused = false
  /** True once grpc-js has asked for a request message. */
  #reading = false
  #ended = false

  /**
   * `connection` is `null` if it has closed. `isStream` says whether the response is a stream of
   * messages.
   */
  constructor(call: ServerInterceptingCallInterface, connection: Connection | null, isStream: boolean) {
    const internals = call as unknown as CallInternals
    const isKnown = 'stream' in internals && 'decompressMessage' in internals && internals.decoder.readPartialMessage
    assert(isKnown, 'grpc-js has changed the members of a call')
    this.#call = call
    this.#stream = internals.stream
    this.#connection = connection
    this.#isStream = isStream
    this.room = connection?.newRoom() ?? null
    this.ticket = connection?.newTicket(this) ?? null
    if (connection?.socket instanceof TLSSocket) writeInPieces(this.#stream)
    this.#countFrames()
    this.#countDecompressed(internals)
    this.#stream.once('close', () => {
      this.#report(0, 0)
      this.#release()
      this.#forgetFrames()
    })
  }

  /**
   * Lets grpc-js read the next request message, as soon as the connection's memory budget has room
   * for it.
   */
  startRead(): void {
    this.#reading = true
    if (this.#paused) return
    this.#call.startRead()
    this.updateReading()
  }

  get requestBytes(): number {
    return CALL_BYTES + this.#inputBytes
  }

  /** False while a large request is incomplete. */
  get hasArrived(): boolean {
    return this.#reservation === null || this.#messageBytes >= PREFIX_BYTES + this.#reservation.bytes
  }

  /** Pauses or resumes an incomplete large request, as its connection demands. */
  updateReading(): void {
    if (this.hasArrived) return
    if (this.#connection?.isHeld) this.#stream.pause()
    else if (this.#reading) this.#stream.resume()
  }

  /**
   * Calls `run` once the client has read enough of its earlier responses (backpressure), or never
   * if the call ends first.
   */
  execute(run: () => void): void {
    const connection = this.#connection
    const runOpen = (): void => {
      if (!this.#stream.closed && connection?.isClosed !== true) run()
    }
    if (connection === null) runOpen()
    else {
      connection.requests++
      connection.execute(runOpen)
    }
  }

  /**
   * Stops charging the connection for the request bytes that grpc-js has read, and frees the memory
   * reservation of the request. Called when the request message is no longer needed.
   */
  releaseInput(): void {
    const readBytes = this.#readBytes
    this.#readBytes = 0
    this.#report(this.#inputBytes - readBytes, this.#outputBytes)
    this.#release()
  }

  /** Releases the received frames of a large request, because its connection was evicted. */
  dropFrames(): void {
    this.#stream.removeAllListeners('data')
    this.#stream.read(this.#stream.readableLength)
    this.#forgetFrames()
  }

  /**
   * The objects of an ended call stay in memory until a full garbage collection, because native
   * code refers to them. Without this, so would the frames of its last message.
   */
  #forgetFrames(): void {
    const { decoder } = this.#call as unknown as CallInternals
    decoder.readPartialMessage.length = 0
    decoder.readCompressFlag = NO_BYTES
  }

  /**
   * Releases the memory of a call that has ended. Request bytes that still arrive need no
   * reservation, because grpc-js discards them.
   */
  end(): void {
    this.#ended = true
    this.room?.close()
    this.ticket?.close()
    this.releaseInput()
  }

  /**
   * Reports the unsent bytes of the response. Must be called after each message is queued, and
   * again after it was sent.
   */
  reportOutput(): void {
    this.#report(this.#inputBytes, this.#stream.closed ? 0 : this.#stream.writableLength)
  }

  /**
   * Counts the memory of incoming DATA frames. This wraps the `push` method of the stream, because
   * a paused stream buffers frames without an event.
   */
  #countFrames(): void {
    const stream = this.#stream
    const { push } = stream
    let isFirst = true
    stream.push = (frame: Buffer | null): boolean => {
      if (frame !== null) {
        if (isFirst && !this.#ended) this.#admit(frame)
        isFirst = false
        this.#report(this.#inputBytes + frame.length + FRAME_BYTES, this.#outputBytes)
      }
      return push.call(stream, frame)
    }
    stream.on('data', (frame: Buffer) => {
      this.#messageBytes += frame.length
      this.#readBytes += frame.length + FRAME_BYTES
    })
  }

  /**
   * Counts the decompressed size of each request message, which can be a thousand times its size on
   * the wire.
   */
  #countDecompressed(internals: CallInternals): void {
    const { decompressMessage } = internals
    const connection = this.#connection
    internals.decompressMessage = (message, encoding) => {
      if (encoding === 'identity' || connection === null) return decompressMessage.call(internals, message, encoding)
      return connection.decompress(async () => {
        if (this.#stream.closed || connection.isClosed) return Promise.reject(CANCELLED)
        const plain = await decompressMessage.call(internals, message, encoding)
        this.#readBytes += plain.length
        this.#report(this.#inputBytes + plain.length, this.#outputBytes)
        return plain
      })
    }
  }

  /**
   * Reads the message length from the first frame. If the message exceeds the flow control window,
   * pauses the stream until the connection's memory budget has room for it.
   */
  #admit(firstFrame: Buffer): void {
    const bytes = firstFrame.length < PREFIX_BYTES ? 0 : firstFrame.readUInt32BE(1)
    if (bytes <= STREAM_WINDOW_BYTES || this.#connection === null) return
    this.#connection.largeCalls.add(this)
    this.#paused = true
    this.#stream.pause()
    this.#reserve(bytes, () => {
      this.#paused = false
      this.#connection?.uploads.add(this)
      if (this.#reading) this.startRead()
    })
  }

  #reserve(bytes: number, granted: () => void): void {
    if (this.#stream.destroyed) return
    this.#reservation = { bytes, granted }
    this.#connection?.budget.reserve(this.#reservation)
  }

  #release(): void {
    const reservation = this.#reservation
    this.#reservation = null
    if (reservation === null) return
    this.#connection?.uploads.delete(this)
    this.#connection?.largeCalls.delete(this)
    this.#connection?.budget.release(reservation)
  }

  /**
   * Records the memory that this call currently uses for input and for output, and tells the
   * connection by how much each amount has changed. If the HTTP/2 stream is destroyed, both amounts
   * count as 0.
   */
  #report(inputBytes: number, outputBytes: number): void {
    const { destroyed } = this.#stream
    const inputDelta = (destroyed ? 0 : inputBytes) - this.#inputBytes
    const outputDelta = (destroyed ? 0 : outputBytes) - this.#outputBytes
    this.#inputBytes += inputDelta
    this.#outputBytes += outputDelta
    if (inputDelta !== 0 || outputDelta !== 0) this.#connection?.change(inputDelta, outputDelta, this.#isStream)
    garbage.report(Math.abs(inputDelta) + Math.abs(outputDelta))
  }
}
