/**
 * Gossiper: sends packets, and starts the gossip rounds (SWIM, section 4.1).
 *
 * Every packet also carries as many updates as fit. A gossip round sends updates to a few random
 * members, and nothing if there are no updates. Urgent updates start an extra round, at most one
 * every `PROMPT_GOSSIP_INTERVAL_MS`.
 */
import type { Context } from '../context.ts'
import { GOSSIP_FANOUT, PROMPT_GOSSIP_INTERVAL_MS } from '../options.ts'
import type { Destination, MemberRecord } from '../record.ts'
import { encodeMessage, type GossipMessage, MAX_MESSAGES, PACKET_HEAD_BYTES } from '../wire/codec.ts'
import { Dissemination, retransmitLimit } from './dissemination.ts'

export class Gossiper {
  readonly #context: Context
  readonly #update = new Dissemination()
  #lastPromptMs = Number.NEGATIVE_INFINITY
  #promptDue = false
  packetsSentTotal = 0

  constructor(context: Context) {
    this.#context = context
  }

  get hasUpdates(): boolean {
    return this.#update.size > 0
  }

  /** Whether an update about the member `name` is still queued for gossip. */
  spreads(name: string): boolean {
    return this.#update.has(name)
  }

  /** Queues a member's record for gossip, in place of any earlier update about that member. */
  spread(record: MemberRecord): void {
    this.#update.put(record.name, encodeMessage({ type: 'member', record }))
    this.#context.wakeGossip()
  }

  /**
   * Sends the messages in this order, and fills the packet with queued updates. Messages that do
   * not fit into one packet are split over several.
   */
  send(to: Destination, ...messages: readonly GossipMessage[]): void {
    const { codec, list, packets } = this.#context
    const said = messages.map(encodeMessage)
    const used = totalBytes(said)
    const [first, ...others] = messages
    if (used > packets.maxPacketBytes && first !== undefined && others.length > 0) {
      this.send(to, first)
      this.send(to, ...others)
      return
    }
    const limit = retransmitLimit(list.live().length + 1)
    const update = this.#update.take(packets.maxPacketBytes - used, MAX_MESSAGES - said.length, limit)
    this.packetsSentTotal++
    packets.send(to.address, codec.encodePacket([...said, ...update], to.name))
  }

  round(): void {
    if (this.#update.size === 0) return
    for (const member of this.#context.list.sampleLive(GOSSIP_FANOUT)) {
      if (this.#update.size > 0) this.send(member)
    }
  }

  /**
   * Starts an extra gossip round, so that an urgent update spreads quickly. The round is delayed if
   * the previous extra round was less than `PROMPT_GOSSIP_INTERVAL_MS` ago.
   */
  promptly(): void {
    const { clock, later } = this.#context
    if (this.#promptDue) return
    const waitMs = this.#lastPromptMs + PROMPT_GOSSIP_INTERVAL_MS - clock.now()
    if (waitMs <= 0) {
      this.#lastPromptMs = clock.now()
      this.round()
      return
    }
    this.#promptDue = true
    later(waitMs, () => {
      this.#promptDue = false
      this.promptly()
    })
  }
}

function totalBytes(messages: readonly Buffer[]): number {
  return messages.reduce((sum, message) => sum + message.length, PACKET_HEAD_BYTES)
}
