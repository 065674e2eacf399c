/**
 * Attempt: one execution of an atomic request. A script may turn out to need a further key, or be
 * stopped. Its attempt then leaves nothing behind: at a primary, the store undoes the writes
 * (`execute/direct-attempt.ts`), and working copies are dropped (`locks/holder/copies-group.ts`).
 */
import { CacheError } from '../model/errors.ts'
import { EFFECT_BYTES, MAX_EFFECTS_BYTES } from './options.ts'

/**
 * The keys of a request with scripts. `confined`: those that it names, or those of its only slot.
 * `may-find`: any, but it first runs at the primary of the named keys. `finds`: any, and it begins
 * on working copies.
 */
export type ScriptKeys = 'confined' | 'may-find' | 'finds'

export function findsKeys(scriptKeys: ScriptKeys | undefined): boolean {
  return scriptKeys !== undefined && scriptKeys !== 'confined'
}

export const SCRIPT_STOPPED: CacheError = new CacheError(
  'COMMAND_TOO_COSTLY',
  'a script was stopped at its limit of time, memory or keys: nothing was written',
)

/** What an operation of a void attempt throws. One object, because a stack trace is expensive. */
export const NOT_LOCKED: CacheError = new CacheError('TRY_AGAIN', 'the key is not locked yet')

/** The base class is an attempt whose writes stand at once. */
export class Attempt {
  /** True on working copies, where the same commands must be called in each attempt. */
  readonly isOnCopies: boolean = false
  /** True if the writes are undone in any case, because the attempt only looks for obstacles. */
  readonly isTrial: boolean = false
  /** Whether operations may use keys that the request does not name. */
  findsKeys = false
  /** True once it is certain that the request will be attempted again. It should end soon. */
  isVoid = false
  isCancelled = false
  /** `null` once the writes stand. */
  protected effects: (() => void)[] | null = null
  #effectBytes = 0

  /** Whether the writes can still be taken back. */
  get isRevocable(): boolean {
    return this.effects !== null
  }

  /** Drops all writes of the request, which is not attempted again. False if it is too late. */
  cancel(): boolean {
    this.isCancelled = this.isRevocable
    return this.isCancelled
  }

  /** Called when a limit has refused a command, and with it the later writes of its transaction. */
  noteLimit(): void {}

  /** Lets the writes so far stand, before something that cannot be undone. False if impossible. */
  settle(): boolean {
    return this.effects === null
  }

  /** Calls `effect` once the writes stand, and never if they are dropped. */
  defer(effect: () => void): void {
    if (this.effects === null) effect()
    else this.effects.push(effect)
  }

  /** Like `defer`, for a message of `bytes`. Returns false if too many messages wait. */
  deferMessage(publish: () => void, bytes: number): boolean {
    this.#effectBytes += bytes + EFFECT_BYTES
    if (this.#effectBytes > MAX_EFFECTS_BYTES && !this.settle()) return false
    this.defer(publish)
    return true
  }

  /** Called when the writes stand. */
  runEffects(): void {
    const { effects } = this
    this.effects = null
    if (effects !== null && !this.isCancelled) for (const effect of effects) effect()
  }
}

export const FINAL_ATTEMPT: Attempt = new Attempt()

export class AttemptOnCopies extends Attempt {
  override readonly isOnCopies = true

  constructor(findsKeys: boolean) {
    super()
    this.findsKeys = findsKeys
    this.effects = []
  }
}
