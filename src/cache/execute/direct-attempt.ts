/**
 * Direct attempt: runs a script on the store of its primary, and takes its writes back if it is
 * cancelled or meets a key that it may not use now (`store/undo.ts`).
 */
import { slotOf } from '../../model/slot.ts'
import { Attempt, NOT_LOCKED } from '../attempt.ts'
import type { Context } from '../context.ts'
import { claimOf, type LockedKeys } from '../locks/primary/locked-keys.ts'
import { keysOf, type Operation, operationRow } from '../operation.ts'
import { MAX_UNDO_BYTES } from '../options.ts'

/**
 * Why an attempt was void. `other slot`: it has needed a key there, or has met a limit that
 * concerns other slots. `lock`: it has needed a locked key, or was about to become too large to
 * undo.
 */
export type Obstacle = 'other slot' | 'lock'

export interface DirectScope {
  /** The slots that may be used. `null`: all, or the script keeps to its slots by itself. */
  readonly slots: ReadonlySet<number> | null
  /** Set if other keys of the slot are locked. */
  readonly locks: { readonly keys: LockedKeys; readonly writes: boolean } | null
  readonly findsKeys: boolean
}

export class DirectAttempt extends Attempt {
  obstacle: Obstacle | null = null
  readonly #context: Pick<Context, 'store' | 'hybrid'>
  protected scope: DirectScope
  /** The number of `begin` calls without an `end`. */
  #depth = 0

  constructor(context: Pick<Context, 'store' | 'hybrid'>, scope: DirectScope) {
    super()
    this.#context = context
    this.scope = scope
    this.findsKeys = scope.findsKeys
  }

  /** Call this within the atomic unit, and `end` before the unit ends. */
  begin(): void {
    if (this.#depth++ > 0) return
    this.effects = []
    this.#context.store.undo.begin(this.#maySettle ? MAX_UNDO_BYTES : Number.POSITIVE_INFINITY)
  }

  /** False if the attempt must stay revocable. It then ends before it has saved too much. */
  get #maySettle(): boolean {
    return this.scope.locks === null && !this.isTrial
  }

  override get isRevocable(): boolean {
    return super.isRevocable && this.#context.store.undo.canRevert
  }

  /** Throws if the operation may not be executed. */
  check(operation: Operation): void {
    const { slots, locks } = this.scope
    if (slots !== null && !isIn(operation, slots)) this.#stop('other slot')
    if (locks !== null) {
      const keys = keysOf(operation)
      if (locks.keys.conflicts(claimOf(locks.writes, keys), [slotOf(keys[0] as Buffer)])) this.#stop('lock')
    }
    if (this.#context.store.undo.bytes > MAX_UNDO_BYTES) this.#stop('lock')
    if (this.isVoid) throw NOT_LOCKED
  }

  override settle(): boolean {
    if (this.effects === null) return true
    if (!this.#maySettle) this.#stop('lock')
    if (this.isVoid || this.isCancelled) return false
    this.findsKeys &&= this.scope.slots === null
    this.#context.store.undo.keep()
    this.runEffects()
    return true
  }

  /** Call this after each operation. Ends the search for keys once nothing can be undone. */
  noteSize(): void {
    if (this.effects !== null && !this.isRevocable) this.settle()
  }

  end(): void {
    const { store, hybrid } = this.#context
    if (--this.#depth > 0 || this.effects === null) return
    if (this.isVoid || this.isCancelled || this.isTrial) store.undo.revert(hybrid.physicalMs())
    else {
      store.undo.keep()
      this.runEffects()
    }
  }

  #stop(obstacle: Obstacle): never {
    if (this.isRevocable) {
      this.obstacle ??= obstacle
      this.isVoid = true
    }
    throw NOT_LOCKED
  }
}

/**
 * Executes the parts with scripts of a transaction over several slots before its commit, and undoes
 * them. A committed part cannot be taken back, so its obstacles must be known before.
 */
export class TrialAttempt extends DirectAttempt {
  override readonly isTrial = true

  constructor(context: Pick<Context, 'store' | 'hybrid'>) {
    super(context, { slots: null, locks: null, findsKeys: true })
  }

  /** Call this before each part. */
  enter(slot: number): void {
    this.scope = { ...this.scope, slots: new Set([slot]) }
  }

  override noteLimit(): void {
    this.obstacle ??= 'other slot'
  }

  override defer(): void {}

  override deferMessage(): boolean {
    return true
  }
}

function isIn(operation: Operation, slots: ReadonlySet<number>): boolean {
  const { code, key, keyStart, keyEnd, value, valueStart, valueEnd } = operation
  if (!slots.has(slotOf(key, keyStart, keyEnd))) return false
  return !operationRow(code)?.twoKeys || slots.has(slotOf(value, valueStart, valueEnd))
}
