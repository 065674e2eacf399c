/**
 * Refutation: how this member reacts to updates about itself.
 *
 * If an update calls this process suspect or dead, the member refutes it with a higher incarnation.
 * It cannot refute that Kubernetes has deleted its pod.
 *
 * An update may also describe another process with this member's name. If this process has not
 * joined yet, it takes a higher generation than the other process, because the clock may have been
 * set back between the two starts. Once it has joined, it exits if the other process is newer. If
 * the other process is older, this process gossips its own record again.
 */
import { isLive } from '../../model/member-state.ts'
import type { Context } from '../context.ts'
import type { Gossiper } from '../gossip/gossiper.ts'
import { compareGenerations, type MemberRecord } from '../record.ts'

export class Refutation {
  readonly #context: Context
  readonly #gossiper: Gossiper
  #superseded = false
  /**
   * The highest incarnation of this member that was reported to the listener as declared dead, or
   * `null` if this member was never declared dead.
   */
  #declaredDeadIncarnation: number | null = null
  refutationsTotal = 0

  constructor(context: Context, gossiper: Gossiper) {
    this.#context = context
    this.#gossiper = gossiper
  }

  /**
   * Handles an update about this member's own name. `joined` tells whether this process has joined
   * the cluster.
   */
  onUpdate(update: MemberRecord, joined: boolean): void {
    const own = this.#context.own.record
    const later = compareGenerations(update, own)
    if (later === 0) this.#refute(update)
    else if (!joined && update.generation >= own.generation) this.#raiseGeneration(update.generation)
    else if (later > 0) this.onReplaced()
    else if (isLive(update)) this.#spreadAgain()
  }

  /** Reports, only once, that a newer process has replaced this one. */
  onReplaced(): void {
    if (this.#superseded) return
    this.#superseded = true
    const { events, logger, own } = this.#context
    logger.warn({ generation: own.record.generation }, 'replaced by a newer process with the same name')
    events.replaced()
  }

  #refute(update: MemberRecord): void {
    const { awareness, events, logger, own } = this.#context
    const { incarnation, meta, state } = own.record
    // Once this member has left the cluster, it no longer refutes claims that it is suspect or
    // dead.
    if (state === 'left') return
    if (update.confirmedGone) {
      if (update.meta.uid === meta.uid) this.onReplaced()
      return
    }
    if (meta.withdrawn || (update.state === 'alive' && update.incarnation <= incarnation)) return
    if (update.incarnation < incarnation) {
      this.#spreadAgain()
    } else {
      own.refute(update.incarnation)
      this.refutationsTotal++
      awareness.apply(1)
      this.#gossiper.spread(own.record)
      this.#gossiper.promptly()
    }
    const declaredDead = update.state === 'dead' || update.state === 'left'
    const isReported = this.#declaredDeadIncarnation !== null && update.incarnation <= this.#declaredDeadIncarnation
    if (!declaredDead || isReported) return
    this.#declaredDeadIncarnation = update.incarnation
    logger.warn({ incarnation: update.incarnation }, 'refuted: this member had been declared dead')
    events.declaredDead()
  }

  /**
   * Gossips this member's record again, unless the record is still queued for gossip. An outdated
   * update about this member arrives many times, and without the check each arrival would restart
   * the gossip.
   */
  #spreadAgain(): void {
    const { record } = this.#context.own
    if (!this.#gossiper.spreads(record.name)) this.#gossiper.spread(record)
  }

  #raiseGeneration(generation: number): void {
    const { logger, own } = this.#context
    own.raiseGeneration(generation)
    logger.info({ generation: own.record.generation }, 'generation raised: an earlier process had a higher one')
    this.#gossiper.spread(own.record)
    this.#gossiper.promptly()
  }
}
