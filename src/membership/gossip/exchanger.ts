/**
 * Exchanger: the parts of gossip that use TCP. These are the push/pull of member lists, pings, and
 * echo messages that test whether large packets get through.
 *
 * In a push/pull, both sides send all their records. The response is sent after merging, because
 * two members with different records would not agree otherwise. Exchanges of an unknown type, which
 * later versions may add, get no response.
 *
 * A push/pull names its intended receiver, unless it goes to a seed whose name is unknown. If a
 * different member has the address, that member responds only with its own record, and neither side
 * merges anything.
 *
 * A member of another protocol version ignores a push/pull, so it looks like an unreachable one. A
 * version check tells the two cases apart. That matters because a starting member may serve without
 * an unreachable member, but must not form a second cluster beside an incompatible one.
 */
import { type Address, RefusedError } from '../../transport/transport.ts'
import type { Context } from '../context.ts'
import type { Member } from '../membership.ts'
import { EXCHANGE_TIMEOUT_MS, PING_ATTEMPTS, PING_RETRY_MS } from '../options.ts'
import type { PeerClocks } from '../peer-clocks.ts'
import { type Destination, isSameMember, type MemberIdentity, type MemberRecord } from '../record.ts'
import type { Ack, ExchangeMessage, PushPull } from '../wire/codec.ts'

export class Exchanger {
  readonly #context: Context
  readonly #clocks: PeerClocks
  readonly #merge: (state: PushPull) => void
  readonly #refused: (reason: string, from: Address) => void
  /**
   * The name of the last member that responded at an address where a different member was expected.
   * It is kept so that the warning is logged only once.
   */
  #stranger = ''

  /**
   * The exchanger calls `merge` with the member records that a peer has sent in a push/pull. It
   * calls `refused` with the reason when it rejects a message.
   */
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
    const { codec, exchanges, list, own, handleEvent } = this.#context
    exchanges.onExchange((message, from, respond) => {
      handleEvent(() => {
        const asked = this.#decode(message, from)
        // The sender's message was rejected, because the sender has a different
        // `unshardedDatabases` setting. A response is sent anyway. The sender will reject it for
        // the same reason, and so learns of the mismatch too.
        if (asked === 'sharding') respond(codec.encodeExchange(this.#state([])))
        else if (asked?.type === 'push-pull') {
          const isReceiver = asked.receiver === '' || asked.receiver === own.record.name
          if (isReceiver) this.#merge(asked)
          respond(codec.encodeExchange(this.#state(isReceiver ? list.all() : [])))
        } else if (asked?.type === 'ping') {
          respond(codec.encodeExchange(this.#responseTo(asked.target, asked.sequence)))
        } else if (asked?.type === 'echo' && isSameMember(asked.target, own.record)) {
          respond(codec.encodeExchange(asked))
        }
      })
    })
  }

  /**
   * Exchanges all member records with a peer. `done` gets the name of the member that responded, or
   * `undefined` if none did. Its second argument is true if the peer's port is closed.
   */
  pushPull(to: Destination, done: (name: string | undefined, isPortClosed: boolean) => void): void {
    const state = this.#state(this.#context.list.all(), to.name)
    this.#exchange(to.address, state, EXCHANGE_TIMEOUT_MS, (response, error) => {
      if (response?.type === 'push-pull') this.#mergeFrom(to, response)
      done(response?.type === 'push-pull' ? response.source.name : undefined, error instanceof RefusedError)
    })
  }

  /**
   * Sends `target` a message with `bytes` of padding, which `target` sends back. `done` gets true
   * if the message has returned in time.
   */
  echo(target: Member, bytes: number, done: (hasReturned: boolean) => void): void {
    const echo: ExchangeMessage = { type: 'echo', target, padding: Buffer.alloc(bytes) }
    this.#exchange(target.address, echo, EXCHANGE_TIMEOUT_MS, (response) => done(response?.type === 'echo'))
  }

  /**
   * Asks the member at an address which protocol versions it supports. If they are incompatible
   * with this member's versions, the decoder rejects the response, and the mismatch is logged.
   */
  checkVersion(to: Address): void {
    const { codec, exchanges, own, handleEvent } = this.#context
    const check = codec.encodeVersionCheck({ type: 'ping', sequence: 0, target: own.record, source: own.record })
    exchanges.exchange(to, check, EXCHANGE_TIMEOUT_MS, (_error, response) => {
      if (response !== null) handleEvent(() => this.#decode(response, to))
    })
  }

  /**
   * Pings a process over TCP. Calls `done` with the ack if it responds in time, or with `closed` if
   * nothing listens at its address. Otherwise `done` is not called.
   */
  ping(target: MemberIdentity, to: Address, timeoutMs: number, done: (result: Ack | 'closed') => void): void {
    const { clock, later, own } = this.#context
    const untilMs = clock.now() + timeoutMs
    const attempt = (left: number): void => {
      const ping: ExchangeMessage = { type: 'ping', sequence: 0, target, source: own.record }
      this.#exchange(to, ping, untilMs - clock.now(), (response, error) => {
        if (error instanceof RefusedError) done('closed')
        else if (response?.type === 'ack' && isSameMember(response.from, target)) done(response)
        else if (response?.type === 'push-pull') this.#mergeFrom({ address: to, name: target.name }, response)
        // Retry if the connection broke. The kernel closes the sockets of a dead process one by
        // one, so it may have accepted this connection just before it closed the port. The retry
        // then finds the port closed.
        else if (left > 1 && clock.now() + 2 * PING_RETRY_MS < untilMs) later(PING_RETRY_MS, () => attempt(left - 1))
      })
    }
    attempt(PING_ATTEMPTS)
  }

  #mergeFrom({ address, name }: Destination, response: PushPull): void {
    const found = response.source.name
    if (name === undefined || name === found) this.#merge(response)
    else if (found !== this.#stranger) {
      this.#stranger = found
      this.#context.logger.warn({ address, expected: name, found }, 'not joined: the address belongs to another member')
    }
  }

  #responseTo(target: MemberIdentity, sequence: number): ExchangeMessage {
    const self = this.#context.own.record
    return isSameMember(target, self) ? { type: 'ack', sequence, from: self, ...this.#clocks.own() } : this.#state([])
  }

  #state(others: readonly MemberRecord[], receiver: string = ''): PushPull {
    const self = this.#context.own.record
    return { type: 'push-pull', source: self, receiver, records: [self, ...others] }
  }

  #exchange(
    to: Address,
    message: ExchangeMessage,
    timeoutMs: number,
    done: (response: ExchangeMessage | null, error: Error | null) => void,
  ): void {
    const { codec, exchanges, handleEvent } = this.#context
    exchanges.exchange(to, codec.encodeExchange(message), timeoutMs, (error, response) => {
      handleEvent(() => {
        const decoded = response === null ? null : this.#decode(response, to)
        done(decoded === 'sharding' ? null : decoded, error)
      })
    })
  }

  #decode(message: Buffer, from: Address): ExchangeMessage | 'sharding' | null {
    const decoded = this.#context.codec.decodeExchange(message)
    if (decoded.ok) return decoded.value
    this.#refused(decoded.reason, from)
    return decoded.reason === 'sharding' ? 'sharding' : null
  }
}
