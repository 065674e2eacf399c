/** Progress of the copies that this member sends to replicas which are not in sync. */
import type { ReplicaStats } from '../../cache/index.ts'
import type { RunningCopy } from './overview-types.ts'

interface Begun {
  readonly slots: number
  readonly beganMs: number
}

export class CopyProgress {
  #begun = new Map<string, Begun>()
  #open = new Map<string, number>()

  /** `nowMs` is the time of the clock. */
  update(replicas: readonly ReplicaStats[], nowMs: number): void {
    const begun = new Map<string, Begun>()
    const open = new Map<string, number>()
    for (const { name, incompleteSlots } of replicas) {
      if (incompleteSlots === 0) continue
      const known = this.#begun.get(name)
      // Slots that were added since do not change the number of those that are done.
      const added = Math.max(0, incompleteSlots - (this.#open.get(name) ?? 0))
      const slots = (known?.slots ?? 0) + added
      // After a failure, a copy waits for the member's return. That says nothing about its speed.
      begun.set(name, { slots, beganMs: known === undefined || slots === incompleteSlots ? nowMs : known.beganMs })
      open.set(name, incompleteSlots)
    }
    this.#begun = begun
    this.#open = open
  }

  running(nowMs: number): RunningCopy[] {
    return Array.from(this.#begun, ([to, { slots, beganMs }]) => ({
      to,
      slots,
      done: slots - (this.#open.get(to) ?? 0),
      forMs: Math.round(nowMs - beganMs),
    }))
  }
}
