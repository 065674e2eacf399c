/**
 * Key rotation: decides which member keys are in use after their file has changed.
 *
 * These are normally the keys of the file. But pods get a changed file minutes apart, so a file
 * that shares no key with the last one would split the cluster. Such a file begins an overlap: the
 * member accepts the old and the new keys, signs with the old one for five minutes, and drops it
 * after ten. A later file that lists an old key again ends the overlap.
 */
import type { Clock, Timer } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { SecretKeys } from '../lib/secret-keys.ts'

/** After this time, all members have read a changed file. Kubelets need up to two minutes. */
export const SPREAD_MS = 5 * 60 * 1000

export class KeyRotation {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #use: (keys: SecretKeys) => void
  #ofFile: SecretKeys
  /** The replaced keys during an overlap, and otherwise `null`. */
  #old: SecretKeys | null = null
  #signsWithOld = false
  #timer: Timer | null = null

  /** `use` gets the keys after each change. The first one signs. */
  constructor(keys: SecretKeys, clock: Clock, logger: Logger, use: (keys: SecretKeys) => void) {
    this.#ofFile = keys
    this.#clock = clock
    this.#logger = logger
    this.#use = use
  }

  fileChanged(keys: SecretKeys): void {
    if (!keys.hasAnyOf(this.#ofFile)) this.#beginOverlap()
    else if (this.#old?.hasAnyOf(keys) === true) this.#endOverlap()
    this.#ofFile = keys
    this.#use(this.#keys)
  }

  get #keys(): SecretKeys {
    if (this.#old === null) return this.#ofFile
    return this.#signsWithOld ? this.#old.followedBy(this.#ofFile) : this.#ofFile.followedBy(this.#old)
  }

  #beginOverlap(): void {
    this.#logger.warn({}, 'all member keys were replaced: the old key signs for five minutes, and is accepted for ten')
    this.#old = this.#keys
    this.#signsWithOld = true
    this.#afterSpread(() => {
      this.#signsWithOld = false
      this.#afterSpread(() => this.#endOverlap())
    })
  }

  #endOverlap(): void {
    this.#timer?.cancel()
    this.#old = null
    this.#logger.info({}, 'only the member keys of the file are accepted now')
  }

  #afterSpread(step: () => void): void {
    this.#timer?.cancel()
    this.#timer = this.#clock.after(SPREAD_MS, () => {
      step()
      this.#use(this.#keys)
    })
  }
}
