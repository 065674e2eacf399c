/**
 * Large values: records which of them a replica has while its copy is not in sync. The replica can
 * apply deltas only to these values.
 *
 * Sending such a value again can take a second. So the record of a slot lasts through all steps of
 * a synchronisation, and a refused write ends it only at the next step. Otherwise a replica without
 * free memory would get the whole value with every write.
 */
import type { Entry } from '../../model/entry.ts'
import { SNAPSHOT_MESSAGE_BYTES } from '../options.ts'

export function isLarge({ bytes }: Entry): boolean {
  return bytes > SNAPSHOT_MESSAGE_BYTES
}

export class LargeValues {
  readonly #bySlot = new Map<number, { readonly names: Set<string>; hasRefused: boolean }>()

  /** The keys of the slot's large values at the replica. The set is replaced if they are lost. */
  of(slot: number): Set<string> {
    return this.#bySlot.getOrInsertComputed(slot, () => ({ names: new Set(), hasRefused: false })).names
  }

  /** Called when the replica could not store a write of the slot. */
  refused(slot: number): void {
    const record = this.#bySlot.get(slot)
    if (record !== undefined) record.hasRefused = true
  }

  /** Called when the replica has declined a snapshot. It may have emptied its copy. */
  declined(slot: number): void {
    this.#bySlot.delete(slot)
  }

  /** Called when the slots `[from, to)` change their state. `goesOn`: in one synchronisation. */
  stateChanged(from: number, to: number, goesOn: boolean): void {
    for (let slot = from; slot < to && this.#bySlot.size > 0; slot++)
      if (!goesOn || this.#bySlot.get(slot)?.hasRefused) this.#bySlot.delete(slot)
  }
}
