/** Budget: a weighted semaphore. Reservations are granted in the order of their arrival. */

export interface Reservation {
  readonly bytes: number
  readonly granted: () => void
}

export class Budget {
  /** A larger reservation is granted when it is the only one. */
  readonly limitBytes: number
  readonly #waiting = new Set<Reservation>()
  #usedBytes = 0

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
  }

  /** May call `granted` before it returns. */
  reserve(reservation: Reservation): void {
    this.#waiting.add(reservation)
    this.#grant()
  }

  /** Must be called once for each reservation, granted or not. */
  release(reservation: Reservation): void {
    if (!this.#waiting.delete(reservation)) this.#usedBytes -= reservation.bytes
    this.#grant()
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
