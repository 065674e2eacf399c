/**
 * Awareness: how well this member itself works (local health of Lifeguard, LHA-Probe).
 *
 * The score is 0 for a healthy member, and at most 3. It rises when probes fail without the
 * expected nacks, when the member has to refute a suspicion, and when its event loop lags.
 * Successful probes lower it. The probe interval is multiplied by the score plus one, so that a
 * slow member takes longer before it suspects others.
 *
 * Lifeguard allows a score of up to 7. Even a short isolation drives the score to its limit, and a
 * member would need 18 s of successful probes to recover from 7. Meanwhile, it would be slow to
 * detect the next failure. With a limit of 3, recovery takes 5 s.
 */
import { LAG_POINT_MS, MAX_SCORE } from '../options.ts'

export class Awareness {
  score = 0

  apply(delta: number): void {
    this.score = Math.min(MAX_SCORE, Math.max(0, this.score + delta))
  }

  /**
   * Raises the awareness score (Lifeguard's measure of this member's own poor health), because a
   * slow event loop has delayed a timer by `lagMs`.
   */
  observeLag(lagMs: number): void {
    this.apply(Math.floor(Math.max(0, lagMs) / LAG_POINT_MS))
  }

  scale(intervalMs: number): number {
    return intervalMs * (this.score + 1)
  }
}
