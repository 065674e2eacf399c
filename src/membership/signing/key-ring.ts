/**
 * Key ring: signs messages with its first key and accepts the signatures of all its keys.
 *
 * A signature is an HMAC-SHA-256 (RFC 2104), cut to 16 bytes (section 5). It covers the message,
 * the kind of message (its purpose), and for a response also the signature of the request (its
 * context). The signature is appended to the message, where members without keys ignore it. A
 * running cluster can therefore start to sign: first all members sign and accept everything
 * (`verifies` false), then all verify.
 *
 * To replace a key, do each step on all members before the next one: add the new key as the second,
 * make it the first, remove the old key.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import { NO_BYTES } from '../../lib/bytes.ts'
import type { SecretKeys } from '../../lib/secret-keys.ts'

export const CODE_BYTES = 16

/**
 * The kind of message that is signed. It is part of the signed data, so that an attacker cannot
 * replay a signed UDP packet as a TCP request or response.
 */
export type Purpose = 'packet' | 'request' | 'response'

export class KeyRing {
  /**
   * Whether messages without a valid signature are rejected. False while members without keys must
   * be accepted.
   */
  verifies: boolean
  #keys: readonly Buffer[]

  /** If `keys` is `null`, messages are not signed, and `verifies` must be false. */
  constructor(keys: SecretKeys | null, verifies: boolean) {
    this.#keys = keys?.bytes() ?? []
    this.verifies = verifies
  }

  get hasKeys(): boolean {
    return this.#keys.length > 0
  }

  /** Replaces the keys for signing and verification. */
  replace(keys: SecretKeys): void {
    this.#keys = keys.bytes()
  }

  /** Returns the signature of the message with the first key, or no bytes if there are no keys. */
  sign(purpose: Purpose, message: Buffer, context: Buffer = NO_BYTES): Buffer {
    const key = this.#keys[0]
    return key === undefined ? NO_BYTES : codeOf(key, purpose, message, context)
  }

  /**
   * Whether `code` is the signature of the message with any of the keys. Compares in constant time.
   */
  accepts(purpose: Purpose, message: Buffer, code: Buffer, context: Buffer = NO_BYTES): boolean {
    return (
      code.length === CODE_BYTES &&
      this.#keys.some((key) => timingSafeEqual(codeOf(key, purpose, message, context), code))
    )
  }
}

function codeOf(key: Buffer, purpose: Purpose, message: Buffer, context: Buffer): Buffer {
  // For each purpose, `context` has a fixed length. So no bytes can be shifted between `context`
  // and `message` to forge a different message with the same signature.
  return createHmac('sha256', key)
    .update(`${purpose}\0`)
    .update(context)
    .update(message)
    .digest()
    .subarray(0, CODE_BYTES)
}
