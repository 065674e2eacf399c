/**
 * Exchanger: push/pull and pings over TCP.
 *
 * In a push/pull, both sides send all their records. The answer is sent after merging, because two
 * members with different records would not agree otherwise. Exchanges of an unknown type, which
 * later versions may add, are not answered.
 */
import type { Address } from '../../transport/transport.ts'
import type { Context } from '../context.ts'
import { EXCHANGE_TIMEOUT_MS } from '../options.ts'
import type { PeerClocks } from '../peer-clocks.ts'
import { isSameMember, type MemberIdentity, type MemberRecord } from '../record.ts'
import type { Ack, ExchangeMessage, PushPull } from '../wire/codec.ts'

export class Exchanger {
  readonly #context: Context
  readonly #clocks: PeerClocks
  readonly #merge: (state: PushPull) => void
  readonly #refused: (reason: string, from: Address) => void

  /** `merge` gets the records of another member, `refused` the reason why a message is invalid. */
  constructor(
    context: Context,
    clocks: PeerClocks,
    merge: (state: PushPull) => void,
    refused: (reason: string, from: Address) => void,
  ) {
    this.#context = context
    this.#clocks = clocks
    this.#merge = merge
    this.#refused = refused
  }

  listen(): void {
    const { codec, exchanges, list, turn } = this.#context
    exchanges.onExchange((message, from, respond) => {
      turn(() => {
        const asked = this.#decode(message, from)
        if (asked?.type === 'push-pull') {
          this.#merge(asked)
          respond(codec.encodeExchange(this.#state(list.all())))
        } else if (asked?.type === 'ping') {
          respond(codec.encodeExchange(this.#answerTo(asked.target, asked.sequence)))
        }
      })
    })
  }

  /**
   * Exchanges all records with a member. `done` gets the name of the member that answered, or
   * undefined.
   */
  pushPull(to: Address, done: (name: string | undefined) => void): void {
    this.#exchange(to, this.#state(this.#context.list.all()), EXCHANGE_TIMEOUT_MS, (answer) => {
      if (answer?.type === 'push-pull') this.#merge(answer)
      done(answer?.type === 'push-pull' ? answer.source.name : undefined)
    })
  }

  /** Calls `answered` if this process of the target answers in time. */
  ping(target: MemberRecord, timeoutMs: number, answered: (ack: Ack) => void): void {
    const ping: ExchangeMessage = { type: 'ping', sequence: 0, target, source: this.#context.own.record }
    this.#exchange(target.address, ping, timeoutMs, (answer) => {
      if (answer?.type === 'ack' && isSameMember(answer.from, target)) answered(answer)
      else if (answer?.type === 'push-pull') this.#merge(answer)
    })
  }

  #answerTo(target: MemberIdentity, sequence: number): ExchangeMessage {
    const self = this.#context.own.record
    return isSameMember(target, self) ? { type: 'ack', sequence, from: self, ...this.#clocks.own() } : this.#state([])
  }

  #state(others: readonly MemberRecord[]): PushPull {
    const self = this.#context.own.record
    return { type: 'push-pull', source: self, records: [self, ...others] }
  }

  #exchange(
    to: Address,
    message: ExchangeMessage,
    timeoutMs: number,
    done: (answer: ExchangeMessage | null) => void,
  ): void {
    const { codec, exchanges, turn } = this.#context
    exchanges.exchange(to, codec.encodeExchange(message), timeoutMs, (_error, answer) => {
      turn(() => done(answer === null ? null : this.#decode(answer, to)))
    })
  }

  #decode(message: Buffer, from: Address): ExchangeMessage | null {
    const decoded = this.#context.codec.decodeExchange(message)
    if (decoded.ok) return decoded.value
    this.#refused(decoded.reason, from)
    return null
  }
}
