/**
 * Tag rule sync: passes the invalidation rules for tags on to members that INVALIDATE did not
 * reach.
 *
 * There are too many of these rules for the routing table. Each member therefore sends every peer
 * the rules that the peer's process has not confirmed: regularly, and first of all on a new
 * connection.
 *
 * Listeners for key changes are told of each key when the store applies a rule to that key. If the
 * store needs longer than `TAG_RULES_MS` to apply a rule, they are told that any key may have
 * changed.
 */
import { ByteReader, ByteWriter, NO_BYTES } from '../lib/bytes.ts'
import { CallKind } from '../model/call-kind.ts'
import { decodeTagRules, encodeTagRules } from '../model/tags.ts'
import type { Context } from './core/context.ts'
import type { PeerIdentity } from './core/peers.ts'
import { CALL_TIMEOUT_MS, TAG_RULES_MS, TAG_RULES_PER_CALL } from './options.ts'

/** How far one process of a peer has received this member's tag rules. */
interface Progress {
  readonly generation: number
  /** The peer has confirmed all rules up to this number. */
  confirmed: number
  openCalls: number
}

export class TagRuleSync {
  readonly #context: Context
  readonly #peers = new Map<string, Progress>()
  #lastRoundMs = 0
  /**
   * Two sequence numbers of tag rules. `#due` is the newest rule at the previous periodic check,
   * which the store should have applied by now. `#reset` is the newest rule when the listeners for
   * key changes were last told that any key may have changed.
   */
  #due = 0
  #reset = 0

  constructor(context: Context) {
    this.#context = context
    const { calls, hybrid, store } = context
    calls.onOpen((peer) => this.#send(peer))
    calls.handle(CallKind.TagRules, (_from, body, respond) => {
      store.invalidateTags(decodeTagRules(new ByteReader(body)), hybrid.physicalMs())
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
        CallKind.TagRules,
        encodeTagRules(new ByteWriter(256), rules).toBuffer(),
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
