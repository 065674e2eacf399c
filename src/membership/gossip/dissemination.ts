/**
 * Dissemination: the queue of updates to send with gossip (SWIM, section 4.1).
 *
 * The queue has one encoded update for each member. A newer update replaces the older one. Packets
 * take the updates that were sent least often, newest first, and remove those that were sent often
 * enough. The number of members limits the queue.
 */
import { RETRANSMIT_MULTIPLIER } from '../options.ts'

interface Broadcast {
  readonly message: Buffer
  readonly order: number
  transmissions: number
}

/**
 * Returns how many times each member gossips an update: 4 times in a cluster of up to 9 members,
 * and 8 times in a cluster of up to 99.
 */
export function retransmitLimit(members: number): number {
  return RETRANSMIT_MULTIPLIER * Math.ceil(Math.log10(members + 1))
}

export class Dissemination {
  readonly #update = new Map<string, Broadcast>()
  #order = 0

  get size(): number {
    return this.#update.size
  }

  has(name: string): boolean {
    return this.#update.has(name)
  }

  put(name: string, message: Buffer): void {
    this.#update.set(name, { message, order: this.#order++, transmissions: 0 })
  }

  /**
   * Selects queued updates for one gossip packet: at most `maxMessages`, with at most `maxBytes` in
   * total. An update is removed from the queue when it has been selected `limit` times. O(n log n)
   * in the length of the queue.
   */
  take(maxBytes: number, maxMessages: number, limit: number): Buffer[] {
    const taken: Buffer[] = []
    let bytes = 0
    const queued = [...this.#update].sort(([, a], [, b]) => a.transmissions - b.transmissions || b.order - a.order)
    for (const [name, update] of queued) {
      if (taken.length === maxMessages) break
      if (bytes + update.message.length > maxBytes) continue
      taken.push(update.message)
      bytes += update.message.length
      if (++update.transmissions >= limit) this.#update.delete(name)
    }
    return taken
  }
}
