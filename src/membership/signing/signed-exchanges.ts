/**
 * Signed exchanges: an exchange transport with signatures (see key-ring.ts).
 *
 *     request    message | nonce 8 bytes | code 16 bytes
 *     response   message | code 16 bytes, which covers the code of the request
 *
 * The nonce makes each request unique, and a response is valid for its request only. Recorded
 * responses are therefore useless. A recorded request can be repeated, and its response contains
 * nothing that the attacker could not read on the network. A request without a valid code gets an
 * empty response. A response without a valid code counts as a failed exchange.
 */

import { NO_BYTES } from '../../lib/bytes.ts'
import type { Clock } from '../../lib/clock.ts'
import { type Random, randomBelow } from '../../lib/random.ts'
import type { Done } from '../../model/errors.ts'
import type { Address, ExchangeTransport } from '../../transport/transport.ts'
import { DISAGREEMENT_MS } from '../options.ts'
import { CODE_BYTES, type KeyRing } from './key-ring.ts'

const NONCE_BYTES = 8

export class SignedExchanges implements ExchangeTransport {
  readonly #inner: ExchangeTransport
  readonly #ring: KeyRing
  readonly #random: Random
  readonly #clock: Clock
  #unsignedTotal = 0
  #rejectedMs = Number.NEGATIVE_INFINITY

  constructor(inner: ExchangeTransport, ring: KeyRing, random: Random, clock: Clock) {
    this.#inner = inner
    this.#ring = ring
    this.#random = random
    this.#clock = clock
  }

  /**
   * The number of received requests and responses without a valid signature. They are counted
   * whether they were dropped or, with verification turned off, accepted.
   */
  get unsignedTotal(): number {
    return this.#unsignedTotal
  }

  /** Whether a response was rejected for its signature within the last 15 s. */
  get keysDiffer(): boolean {
    return this.#clock.now() - this.#rejectedMs < DISAGREEMENT_MS
  }

  exchange(to: Address, message: Buffer, timeoutMs: number, done: Done<Buffer, Error>): void {
    const request = Buffer.concat([message, this.#nonce()])
    const code = this.#ring.sign('request', request)
    this.#inner.exchange(to, Buffer.concat([request, code]), timeoutMs, (error, signed) => {
      if (error !== null) {
        done(error, null)
        return
      }
      const { content, proven } = this.#open('response', signed, code)
      // A peer sends an empty response if it has rejected the request's signature. So an empty
      // response fails the exchange, even if this member accepts unsigned messages.
      if (proven || (!this.#ring.verifies && content.length > 0)) done(null, content)
      else {
        this.#rejectedMs = this.#clock.now()
        done(new Error('the response is not signed with a known key'), null)
      }
    })
  }

  onExchange(handle: (message: Buffer, from: Address, respond: (response: Buffer) => void) => void): void {
    this.#inner.onExchange((signed, from, respond) => {
      const { content, proven } = this.#open('request', signed, NO_BYTES)
      if (!proven && this.#ring.verifies) {
        respond(NO_BYTES)
        return
      }
      const message = proven ? content.subarray(0, Math.max(0, content.length - NONCE_BYTES)) : content
      // The signature of a response also covers the signature of its request. If the sender has no
      // keys, the request has no signature, and zeros take its place. Such a sender does not verify
      // the response anyway.
      const asked = proven ? signed.subarray(content.length) : Buffer.alloc(CODE_BYTES)
      handle(message, from, (response) =>
        respond(Buffer.concat([response, this.#ring.sign('response', response, asked)])),
      )
    })
  }

  /**
   * Verifies the signature at the end of a message, and returns the message without it. If the
   * signature is invalid, returns the message unchanged, with `proven` set to false.
   */
  #open(
    purpose: 'request' | 'response',
    signed: Buffer,
    context: Buffer,
  ): { readonly content: Buffer; readonly proven: boolean } {
    const end = Math.max(0, signed.length - CODE_BYTES)
    const content = signed.subarray(0, end)
    if (this.#ring.accepts(purpose, content, signed.subarray(end), context)) return { content, proven: true }
    if (this.#ring.hasKeys) this.#unsignedTotal++
    return { content: signed, proven: false }
  }

  #nonce(): Buffer {
    const nonce = Buffer.allocUnsafe(NONCE_BYTES)
    nonce.writeUInt32BE(randomBelow(this.#random, 2 ** 32), 0)
    nonce.writeUInt32BE(randomBelow(this.#random, 2 ** 32), 4)
    return nonce
  }
}
