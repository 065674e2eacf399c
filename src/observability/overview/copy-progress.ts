/** Copy progress: tracks how far this member is in bringing each of its replicas in sync. */
import type { ReplicaStats } from '../../cache/index.ts'
import type { RunningCopy } from './overview-types.ts'

interface Begun {
  readonly slots: number
  readonly beganMs: number
}

export class CopyProgress {
  #begun = new Map<string, Begun>()
  #open = new Map<string, number>()

  /** Records how many slots each replica still lacks. `nowMs` comes from `Clock.now`. */
  update(replicas: readonly ReplicaStats[], nowMs: number): void {
    const begun = new Map<string, Begun>()
    const open = new Map<string, number>()
    for (const { name, outOfSyncSlots } of replicas) {
      if (outOfSyncSlots === 0) continue
      const known = this.#begun.get(name)
      // If more of the replica's slots are out of sync than at the last update, add the difference
      // to the total number of slots to sync. Otherwise the number of finished slots (total minus
      // remaining) would go down.
      const added = Math.max(0, outOfSyncSlots - (this.#open.get(name) ?? 0))
      const slots = (known?.slots ?? 0) + added
      // Start timing the replica's sync only when its first slot is finished. Until then, the sync
      // may only be waiting for a failed member to return, which would distort the estimate of the
      // remaining time.
      begun.set(name, { slots, beganMs: known === undefined || slots === outOfSyncSlots ? nowMs : known.beganMs })
      open.set(name, outOfSyncSlots)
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
