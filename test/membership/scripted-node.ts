/**
 * A member that sends only what the test requests, and records everything that it receives. It does
 * not respond to exchanges by itself.
 */

import type { MemberRecord } from '../../src/membership/record.ts'
import { Codec, type ExchangeMessage, encodeMessage, type GossipMessage } from '../../src/membership/wire/codec.ts'
import { HostClock } from '../support/fake-clock.ts'
import { record } from './samples.ts'
import { meta, PORT, type SwimCluster, type SwimNode } from './swim-cluster.ts'

export class ScriptedNode {
  readonly record: MemberRecord
  /** One element for each packet. */
  readonly packets: GossipMessage[][] = []
  readonly exchanges: ExchangeMessage[] = []
  /** Called for each packet after it was recorded. */
  onMessages: (messages: readonly GossipMessage[]) => void = () => {}
  readonly #cluster: SwimCluster
  readonly #codec = new Codec('cluster')
  readonly #transports: {
    packets: ReturnType<SwimNode['host']['packets']>
    exchanges: ReturnType<SwimNode['host']['exchanges']>
  }

  constructor(cluster: SwimCluster, name: string, uid: string = `uid-${name}`) {
    this.#cluster = cluster
    const host = cluster.network.host(name, new HostClock(cluster.clock))
    this.record = record({ name, generation: 500, incarnation: 1, address: `${name}:${PORT}`, meta: meta(uid) })
    this.#transports = { packets: host.packets(PORT), exchanges: host.exchanges(PORT) }
    this.#transports.packets.onPacket((packet) => {
      const decoded = this.#codec.decodePacket(packet, name)
      if (!decoded.ok) throw new Error(decoded.reason)
      this.packets.push(decoded.value)
      this.onMessages(decoded.value)
    })
    this.#transports.exchanges.onExchange((message) => {
      const decoded = this.#codec.decodeExchange(message)
      if (decoded.ok && decoded.value !== null) this.exchanges.push(decoded.value)
    })
  }

  say(to: SwimNode, ...messages: GossipMessage[]): void {
    this.#transports.packets.send(`${to.host.name}:${PORT}`, this.#codec.encodePacket(messages.map(encodeMessage)))
  }

  /** Sends one record and waits for its arrival. */
  tell(to: SwimNode, record: MemberRecord): void {
    this.say(to, { type: 'member', record })
    this.#cluster.clock.advance(3)
  }

  /** Starts a push/pull with the given records, and returns the response. */
  pushPull(to: SwimNode, records: readonly MemberRecord[]): ExchangeMessage | null {
    return this.exchange(to, { type: 'push-pull', source: this.record, receiver: to.name, records })
  }

  exchange(to: SwimNode, message: ExchangeMessage): ExchangeMessage | null {
    let responded: ExchangeMessage | null = null
    this.#transports.exchanges.exchange(
      `${to.host.name}:${PORT}`,
      this.#codec.encodeExchange(message),
      1_000,
      (_error, response) => {
        const decoded = response === null ? null : this.#codec.decodeExchange(response)
        responded = decoded?.ok ? decoded.value : null
      },
    )
    this.#cluster.clock.advance(10)
    return responded
  }

  /** From now on, responds to every ping as `as`. */
  ackPings(to: SwimNode, as: MemberRecord = this.record): void {
    this.onMessages = (messages) => {
      for (const message of messages)
        if (message.type === 'ping') this.say(to, { type: 'ack', sequence: message.sequence, from: as })
    }
  }

  heard<T extends GossipMessage['type']>(type: T): Extract<GossipMessage, { type: T }>[] {
    return this.packets
      .flat()
      .filter((message): message is Extract<GossipMessage, { type: T }> => message.type === type)
  }
}
