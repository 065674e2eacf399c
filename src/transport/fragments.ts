/**
 * Fragments: a very large message between members travels as its length, followed by its bytes in
 * messages of `FRAGMENT_BYTES` (`Payload` in peer.proto).
 *
 * grpc-js copies a whole message to send it, and has it twice while it arrives. With a value of
 * 48 MiB and two replicas, these copies do not fit into the pod.
 */
import { MalformedError } from '../lib/bytes.ts'
import { garbage } from '../lib/garbage.ts'
import { MAX_MESSAGE_BYTES } from './transport.ts'

/** The size of each fragment except the last. It is part of the protocol. */
export const FRAGMENT_BYTES: number = 1024 * 1024
/** Shorter messages are sent whole, which saves a copy on each side. */
export const MIN_FRAGMENTED_BYTES: number = 8 * FRAGMENT_BYTES

/** Field 2, `fixed32`. */
const LENGTH_TAG = 0x15
const ANNOUNCEMENT_BYTES = 5

/** Returns the `Payload` that precedes the fragments of a message. */
export function encodeAnnouncement(length: number): Buffer {
  const encoded = Buffer.alloc(ANNOUNCEMENT_BYTES, LENGTH_TAG)
  encoded.writeUInt32LE(length, 1)
  return encoded
}

/** Returns the announced length, or `null` for another `Payload`. */
export function decodeAnnouncement(encoded: Buffer): number | null {
  return encoded[0] === LENGTH_TAG && encoded.length === ANNOUNCEMENT_BYTES ? encoded.readUInt32LE(1) : null
}

/** Joins the fragments that arrive on one stream. */
export class Reassembly {
  #message: Buffer | null = null
  #missingBytes = 0

  /**
   * Takes an announced length or a payload, and returns a message if one is complete. Throws
   * `MalformedError`.
   */
  add(received: Buffer | number): Buffer | null {
    if (typeof received !== 'number') return this.#missingBytes === 0 ? received : this.#append(received)
    if (this.#missingBytes > 0 || received > MAX_MESSAGE_BYTES)
      throw new MalformedError('a peer has announced a message that is too large or too early')
    this.#missingBytes = received
    return null
  }

  #append(fragment: Buffer): Buffer | null {
    if (fragment.length !== Math.min(FRAGMENT_BYTES, this.#missingBytes))
      throw new MalformedError('a fragment of a peer message has the wrong length')
    // Memory is allocated only now, because an untrusted connection cannot send a full fragment.
    const message = this.#message ?? Buffer.allocUnsafeSlow(this.#missingBytes)
    this.#missingBytes -= fragment.copy(message, message.length - this.#missingBytes)
    this.#message = this.#missingBytes > 0 ? message : null
    garbage.report(fragment.length)
    return this.#missingBytes > 0 ? null : message
  }
}
