/** Locked writes: executes the writes of the holder of a lock, and waits for their confirmation. */
import { encodeMark } from '../../../model/commit-marks.ts'
import type { Context } from '../../context.ts'
import { DiskWait } from '../../execute/disk-wait.ts'
import { type Finished, notConfirmed } from '../../execute/executor.ts'
import { AckMode } from '../../operation.ts'
import { gather } from '../../remote/member-calls.ts'
import { shareName } from './commit-records.ts'
import type { LockedSlots } from './lock-table.ts'

/**
 * Waits until the disk has the writes, and the replicas of `slots` too (default: those that were
 * written). Call it after the lock was released, so that other requests need not wait too.
 */
export type Confirm = (timeoutMs: number, done: Finished, slots?: Iterable<number>) => void

export class LockedWrites {
  readonly #context: Context
  readonly #disk: DiskWait

  constructor(context: Context) {
    this.#context = context
    this.#disk = new DiskWait(context.store)
  }

  /** Call this at the end of each atomic unit, with the slots that the unit may have changed. */
  mark({ id }: LockedSlots, executed: number, slots: Iterable<number>): void {
    const { name, ownership } = this.#context
    if (id !== '') ownership.writeMark(encodeMark(shareName(name(), id), executed), slots)
  }

  /** Calls `write`, which adds each slot that it changes to `written`. */
  run(ack: AckMode, write: (written: Set<number>) => void): Confirm {
    const { ownership } = this.#context
    const { changes } = this.#disk
    const written = new Set<number>()
    let acknowledge = (): void => {}
    if (ack === AckMode.Local) write(written)
    else acknowledge = ownership.unacknowledged(() => write(written))
    return (timeoutMs, done, slots = written) => {
      const confirm = (slot: number, answered: (confirmed: boolean) => void): void =>
        ownership.waitForAck(slot, ack === AckMode.All, timeoutMs, (confirmed) => {
          // Mark the writes as acknowledged as soon as the replicas of one slot have confirmed
          // them. Writes that are not marked count as failed if this member loses their slot, which
          // could happen while it waits for the replicas of the other slots.
          if (confirmed) acknowledge()
          answered(confirmed)
        })
      const logged = this.#disk.unlessDropped(changes, done)
      const finished = written.size > 0 ? this.#disk.join(timeoutMs, logged) : logged
      const awaited = ack === AckMode.Local ? [] : [...slots]
      if (awaited.length === 0) acknowledge()
      gather(awaited, confirm, (all) => finished(all.includes(false) ? notConfirmed() : null))
    }
  }
}
