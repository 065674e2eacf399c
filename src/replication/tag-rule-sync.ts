/**
 * Tag rule sync: passes tag invalidations (tag rules) on to the members that the INVALIDATE command
 * did not reach.
 *
 * Other invalidations travel with the routing table, but tag rules are too numerous for that.
 * Instead, each member sends every peer the rules that the peer has not confirmed yet. It does so
 * periodically, and as the first message on a new connection.
 *
 * Listeners for key changes are told of each key when the store applies a rule to that key. If the
 * store needs longer than `TAG_RULES_MS` to apply a rule, they are told that any key may have
 * changed.
 */

import * as proto from '../generated/peer.ts'
import { CallKind } from '../generated/peer.ts'
import { NO_BYTES } from '../lib/bytes.ts'
import { decode, encode } from '../lib/protobuf.ts'
import { tagRuleFromProto, tagRuleToProto } from '../model/proto-values.ts'
import type { Context } from './core/context.ts'
import type { PeerIdentity } from './core/peers.ts'
import { CALL_TIMEOUT_MS, TAG_RULES_MS, TAG_RULES_PER_CALL } from './options.ts'

/** Tracks which of this member's tag invalidations one process of a peer has received. */
interface Progress {
  readonly generation: number
  /**
   * Tag invalidations are numbered in sequence. The peer has confirmed all of them up to this
   * number.
   */
  confirmed: number
  openCalls: number
}

export class TagRuleSync {
  readonly #context: Context
  readonly #peers = new Map<string, Progress>()
  #lastRoundMs = 0
  /**
   * Tag invalidations are numbered in sequence, and these fields hold two such numbers. `#due` is
   * the newest invalidation at the previous periodic check, which the store should have applied by
   * now. If the store is late, the listeners for key changes are told that any key may have
   * changed. `#reset` is the newest invalidation at the last time that this happened.
   */
  #due = 0
  #reset = 0

  constructor(context: Context) {
    this.#context = context
    const { calls, hybrid, store } = context
    calls.onOpen((peer) => this.#send(peer))
    calls.handle(CallKind.TAG_RULES, (_from, body, respond) => {
      store.invalidateTags(decode(proto.TagRules, body).rules.map(tagRuleFromProto), hybrid.physicalMs())
      respond?.(NO_BYTES)
    })
  }

  tick(nowMs: number): void {
    const { changes, self, store, view } = this.#context
    const { applied, last } = store.tagRules
    if (last === 0 || nowMs - this.#lastRoundMs < TAG_RULES_MS) return
    this.#lastRoundMs = nowMs
    if (this.#due > Math.max(applied, this.#reset)) {
      this.#reset = last
      changes.reportReset()
    }
    this.#due = last
    for (const peer of view().present())
      if (peer.name !== self().name && this.#progressOf(peer).openCalls === 0) this.#send(peer)
  }

  forget(name: string): void {
    this.#peers.delete(name)
  }

  #progressOf({ name, generation }: PeerIdentity): Progress {
    const known = this.#peers.get(name)
    if (known?.generation === generation) return known
    const progress = { generation, confirmed: 0, openCalls: 0 }
    this.#peers.set(name, progress)
    return progress
  }

  #send(peer: PeerIdentity): void {
    const { relayedCalls, store } = this.#context
    const progress = this.#progressOf(peer)
    let hasFailed = false
    for (let sent = progress.confirmed; !hasFailed; ) {
      const from = sent
      const rules = store.tagRules.after(from, TAG_RULES_PER_CALL)
      const to = rules.at(-1)?.number
      if (to === undefined) return
      sent = to
      progress.openCalls++
      relayedCalls.call(
        peer.name,
        CallKind.TAG_RULES,
        encode(proto.TagRules, { rules: rules.map(tagRuleToProto) }),
        CALL_TIMEOUT_MS,
        (failure) => {
          progress.openCalls--
          if (failure !== null) hasFailed = true
          else if (progress.confirmed === from) progress.confirmed = to
        },
      )
    }
  }
}
