/**
 * gRPC buffers: frees the memory that grpc-js uses for a large message.
 *
 * grpc-js copies a message into a frame to send it, and collects the chunks of a frame that it
 * receives. It keeps these buffers until the next message, so they survive V8's minor garbage
 * collections and stay allocated for long (lib/garbage.ts). grpc-js offers no access to the
 * buffers, so this file intercepts them at the HTTP/2 stream.
 *
 * A frame is `u8 is compressed | u32 length | message`, see "gRPC over HTTP2". The stream must be
 * the only one of its connection, because all chunks of one read from the socket share a buffer.
 */
import type { Duplex } from 'node:stream'
import { garbage } from '../lib/garbage.ts'

const HEADER_BYTES = 5
/**
 * Only the buffers of messages of at least this size are freed explicitly. Node may allocate
 * smaller buffers from a shared pool, so those are left to the garbage collector.
 */
const MIN_BYTES = 32 * 1024

type Written = (error?: Error | null) => void

/**
 * Frees the stream's large buffers as soon as gRPC has used them. This adds a `data` listener,
 * which puts the stream into flowing mode. So gRPC must add its own listener before control returns
 * to the event loop, or it would miss data.
 */
export function discardUsedBuffers(stream: Duplex): void {
  discardSent(stream)
  discardReceived(stream)
}

function discardSent(stream: Duplex): void {
  const write = stream.write.bind(stream)
  // Only this overload of `write` is wrapped, because gRPC calls no other.
  stream.write = ((frame: Buffer, written: Written): boolean => {
    if (frame.length < MIN_BYTES) return write(frame, written)
    return write(frame, (error) => {
      written(error)
      // After an error the frame is not freed, because the socket may still refer to it.
      if (!error && !stream.destroyed) garbage.discard(frame.buffer)
    })
  }) as Duplex['write']
}

/**
 * Frees the received chunks of a frame when the frame is complete, because gRPC has then copied
 * them.
 */
function discardReceived(stream: Duplex): void {
  const collected = new Set<ArrayBufferLike>()
  let headerBytes = 0
  let length = 0
  let missingBytes = 0
  stream.on('data', (chunk: Buffer) => {
    for (let at = 0; at < chunk.length; ) {
      if (missingBytes === 0) {
        length = headerBytes === 0 ? 0 : length * 256 + (chunk[at] as number)
        at++
        headerBytes = (headerBytes + 1) % HEADER_BYTES
        if (headerBytes === 0) missingBytes = length
        continue
      }
      if (length >= MIN_BYTES) collected.add(chunk.buffer)
      const bytes = Math.min(missingBytes, chunk.length - at)
      at += bytes
      missingBytes -= bytes
      if (missingBytes > 0 || collected.size === 0) continue
      // The buffer of the current chunk is kept, because it may also have the start of the next
      // frame.
      for (const buffer of collected) if (buffer !== chunk.buffer && collected.delete(buffer)) garbage.discard(buffer)
    }
  })
}
