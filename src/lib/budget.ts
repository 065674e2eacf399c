/** Budget: a weighted semaphore. Reservations are granted in the order of their arrival. */

export interface Reservation {
  readonly bytes: number
  readonly granted: () => void
}

export class Budget {
  /**
   * The limit for all granted reservations together. A single reservation above the limit is
   * granted when no other one is held.
   */
  readonly limitBytes: number
  readonly #waiting = new Set<Reservation>()
  #usedBytes = 0

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
  }

  /**
   * Queues a reservation. If it fits now, its `granted` callback is called before this method
   * returns.
   */
  reserve(reservation: Reservation): void {
    this.#waiting.add(reservation)
    this.#grant()
  }

  /**
   * Frees a granted reservation, or cancels a waiting one. Must be called exactly once for each
   * reservation.
   */
  release(reservation: Reservation): void {
    if (!this.#waiting.delete(reservation)) this.#usedBytes -= reservation.bytes
    this.#grant()
  }

  isWaiting(reservation: Reservation): boolean {
    return this.#waiting.has(reservation)
  }

  #grant(): void {
    for (const next of this.#waiting) {
      if (this.#usedBytes > 0 && this.#usedBytes + next.bytes > this.limitBytes) return
      this.#waiting.delete(next)
      this.#usedBytes += next.bytes
      next.granted()
    }
  }
}
