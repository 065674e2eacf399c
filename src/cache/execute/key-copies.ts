/**
 * KeyCopies: RENAME, MOVE and COPY, the operations that write a second key. The target gets the
 * value, expiry and tags of the source, and a new version.
 *
 * The caller has looked up the source, and has opened an atomic unit for the two writes.
 */

import { Entry } from '../../model/entry.ts'
import { EVENT_NEW_KEY, EventCode } from '../../model/key-event.ts'
import { giveAway, OWN_BUFFER_BYTES } from '../../model/own-buffer.ts'
import { slotOf } from '../../model/slot.ts'
import { databaseOf } from '../../model/stored-key.ts'
import type { Store } from '../../store/index.ts'
import { Condition, Flag, Op, type Operation, type Outcome } from '../operation.ts'
import type { KeyState } from './key-state.ts'
import type { KeyWriter } from './key-writer.ts'
import type { OutcomeBuilder } from './outcome-builder.ts'

type Entries = Pick<Store, 'peek' | 'unit'>

/** What a RENAME needs from the runner of its operation. */
interface Runner {
  /** Whether the store can take another small value. */
  readonly hasSpace: boolean
  /** Looks up the key of the operation again, and updates its `KeyState` in place. */
  lookUp(operation: Operation, slot: number): KeyState
}

export class KeyCopies {
  readonly #store: Entries
  readonly #runner: Runner
  readonly #writer: KeyWriter
  readonly #outcome: OutcomeBuilder
  /** The entry under the target key. */
  readonly #other = new Entry()

  constructor(store: Entries, runner: Runner, writer: KeyWriter, outcome: OutcomeBuilder) {
    this.#store = store
    this.#runner = runner
    this.#writer = writer
    this.#outcome = outcome
  }

  /**
   * Executes RENAME and COPY. The target is normally written first, so that the source is kept if
   * memory runs out. RENAME of a large value deletes the source first and reuses its buffer for the
   * target, which avoids a copy and evictions. Writing the target cannot be refused then, because
   * an atomic unit is exempt from memory checks after its first write.
   */
  run(operation: Operation, state: KeyState): Outcome {
    const { value, valueStart, valueEnd, key, keyStart, keyEnd, condition } = operation
    const target = Buffer.from(value.subarray(valueStart, valueEnd))
    const isSame = target.equals(key.subarray(keyStart, keyEnd))
    const isRename = operation.code === Op.Rename && (operation.flags & Flag.MayBeMissing) === 0
    if (isSame && !isRename) return this.#outcome.fail('SAME_KEY')
    if (!state.live) return isRename ? this.#outcome.fail('KEY_NOT_FOUND') : this.#outcome.unwritten(null)
    const other = this.#other
    const taken = this.#store.peek(target, 0, target.length, other) && other.isLive(state.nowMs)
    if ((condition === Condition.IfAbsent && taken) || isSame) return this.#outcome.unwritten(null)
    const { found } = state
    if (this.#writer.overflowsBacklog(slotOf(target), found)) return this.#outcome.fail('BACKLOG_FULL')
    const isLarge = found.valueEnd - found.valueStart >= OWN_BUFFER_BYTES
    const source = found.copy(!isLarge)
    if (isLarge) source.setValue(found.value, found.valueStart, found.valueEnd).copyTags(found)
    const isMove = (operation.flags & Flag.MayBeMissing) !== 0
    const writeTarget = (): boolean => {
      const entry = this.#writer.entry
      entry.tombstone = false
      entry.kind = source.kind
      entry.expiresAtMs = source.expiresAtMs
      entry.event =
        (isRename ? EventCode.RenameTo : isMove ? EventCode.MoveTo : EventCode.CopyTo) + (taken ? 0 : EVENT_NEW_KEY)
      entry.setKey(target).setValue(source.value, source.valueStart, source.valueEnd).copyTags(source)
      // Each database has its own tags, so earlier invalidations there do not concern this value.
      if (entry.tagsLength > 0 && databaseOf(target, 0) !== databaseOf(key, keyStart))
        this.#writer.stampTags(operation, entry)
      const replaced = this.#store.peek(target, 0, target.length, other) ? other : null
      // The target can be written locally: the caller has checked that both keys are in one slot,
      // or that this member is the primary of both slots.
      return this.#writer.put(operation, entry, replaced, slotOf(target, 0, target.length))
    }
    const passesMemory = isLarge && operation.code === Op.Rename && this.#runner.hasSpace
    if (!passesMemory && !writeTarget()) return this.#outcome.fail('OUT_OF_MEMORY')
    if (operation.code === Op.Copy) {
      this.#outcome.result.written = true
      return this.#outcome.result
    }
    this.#store.unit.decide('admitted')
    // Look up the source again, because writing the target may have evicted it.
    this.#runner.lookUp(operation, state.slot)
    const outcome = this.#writer.writeTombstone(
      operation,
      state,
      null,
      isMove ? EventCode.MoveFrom : EventCode.RenameFrom,
    )
    if (passesMemory) {
      giveAway(source.value)
      if (outcome.error !== null || !writeTarget()) return this.#outcome.fail('OUT_OF_MEMORY')
    }
    this.#outcome.result.existed = true
    this.#outcome.result.written = true
    return outcome
  }
}
