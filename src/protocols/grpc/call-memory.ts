/**
 * Call memory: reports the received part of a request and the unsent part of a response to the
 * connection.
 *
 * Many large requests at once are slowed down instead of rejected. A large request reserves its
 * announced length in the connection's budget until it is answered. While it waits for the budget,
 * its stream is paused, and HTTP/2 flow control stops the client. Small requests do not wait for
 * it.
 */
import assert from 'node:assert/strict'
import type { ServerHttp2Stream } from 'node:http2'
import { type ServerInterceptingCallInterface, status } from '@grpc/grpc-js'
import { garbage } from '../../lib/garbage.ts'
import type { Room } from '../connections/room-queue.ts'
import type { Reservation } from './budget.ts'
import type { Connection } from './connection.ts'

/**
 * Memory of each DATA frame in addition to its data. grpc-js keeps a Buffer for each frame until
 * the message is complete.
 */
const FRAME_BYTES = 128
/** The flow control window of a stream. A pause cannot hold back a smaller request. */
const STREAM_WINDOW_BYTES = 64 * 1024
/** Before each message: 1 byte for compression, 4 for the length. */
const PREFIX_BYTES = 5
const CANCELLED = { code: status.CANCELLED, details: 'the call has ended' }

/** Private members of a call. grpc-js has no public API for the memory that a call uses. */
interface CallInternals {
  readonly stream: ServerHttp2Stream
  decompressMessage(message: Buffer, encoding: string): Buffer | Promise<Buffer>
}

export class CallMemory {
  /** For the response. `null` if the connection has closed. */
  readonly room: Room | null
  readonly #call: ServerInterceptingCallInterface
  readonly #stream: ServerHttp2Stream
  readonly #connection: Connection | null
  readonly #isStream: boolean
  #inputBytes = 0
  /** The part of the input that grpc-js has taken from the stream. */
  #readBytes = 0
  #outputBytes = 0
  #reservation: Reservation | null = null
  /** The request waits for the budget. */
  #paused = false
  /** grpc-js has asked for a message. */
  #reading = false
  #ended = false

  /** `connection` is `null` if it has closed. `isStream`: the response is a stream. */
  constructor(call: ServerInterceptingCallInterface, connection: Connection | null, isStream: boolean) {
    const internals = call as unknown as CallInternals
    assert('stream' in internals && 'decompressMessage' in internals, 'grpc-js has changed the members of a call')
    this.#call = call
    this.#stream = internals.stream
    this.#connection = connection
    this.#isStream = isStream
    this.room = connection?.newRoom() ?? null
    this.#countFrames()
    this.#countDecompressed(internals)
    this.#stream.once('close', () => {
      this.#report(0, 0)
      this.#release()
    })
  }

  /** Reads the next message, as soon as the budget allows it. */
  startRead(): void {
    this.#reading = true
    if (!this.#paused) this.#call.startRead()
  }

  /** Calls `run` when the request may be executed, or never if the call ends first. */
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

  /** The request, or its last message, is no longer needed. */
  releaseInput(): void {
    const readBytes = this.#readBytes
    this.#readBytes = 0
    this.#report(this.#inputBytes - readBytes, this.#outputBytes)
    this.#release()
  }

  /** The call has ended. grpc-js discards the rest of the request, which needs no budget. */
  end(): void {
    this.#ended = true
    this.room?.close()
    this.releaseInput()
  }

  /** Must be called when a part of the response was written, and when it was sent. */
  reportOutput(): void {
    this.#report(this.#inputBytes, this.#stream.closed ? 0 : this.#stream.writableLength)
  }

  /** A paused stream buffers frames without an event, so they are counted in `push`. */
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
      this.#readBytes += frame.length + FRAME_BYTES
    })
  }

  /** A compressed message can grow a thousandfold. */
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

  /** Pauses a large request until it fits into the budget. */
  #admit(firstFrame: Buffer): void {
    const bytes = firstFrame.length < PREFIX_BYTES ? 0 : firstFrame.readUInt32BE(1)
    if (bytes <= STREAM_WINDOW_BYTES || this.#connection === null) return
    this.#paused = true
    this.#stream.pause()
    this.#reserve(bytes, () => {
      this.#paused = false
      if (this.#reading) this.#call.startRead()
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
    if (reservation !== null) this.#connection?.budget.release(reservation)
  }

  /** A destroyed stream counts as empty, whatever happens to its call afterwards. */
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
