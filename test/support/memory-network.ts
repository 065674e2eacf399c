/**
 * A network in memory with virtual time and a seed. Packets may be lost, duplicated and reordered.
 * Streams keep their order, stall during a network cut, and break if it lasts (as by keepalive) or
 * if a host dies. A cut is between two hosts and may be in one direction. A firewall may drop what
 * is cut, or reject it.
 *
 * A paused replica takes only one receive window of its stream. The rest stays with the primary,
 * and is lost if the primary is killed.
 *
 * A host is the part of an address before its last colon.
 */

import type { Random } from '../../src/lib/random.ts'
import type { Done } from '../../src/model/errors.ts'
import {
  type AcceptStream,
  type Address,
  type Channel,
  type ExchangeTransport,
  type MessageStream,
  type MessageStreamHandlers,
  type PacketTransport,
  RefusedError,
  type StreamTransport,
} from '../../src/transport/transport.ts'
import type { FakeClock, HostClock } from './fake-clock.ts'

export interface NetworkOptions {
  readonly minDelayMs: number
  readonly maxDelayMs: number
  /** Probabilities for packets, 0 to 1. */
  readonly loss: number
  readonly duplication: number
}

export type Arriving = 'packet' | 'exchange' | 'message'

/** How long a stream survives a cut: keepalive is sent every second with a timeout of 2 s. */
const STREAM_BREAKS_AFTER_MS = 3_000
const RETRY_MS = 50
/** The longest message that passes a path with a wrong MTU. */
const SMALL_BYTES = 1400
export const RECEIVE_WINDOW_BYTES = 128 * 1024

export class MemoryNetwork {
  readonly #clock: FakeClock
  readonly #random: Random
  options: NetworkOptions
  readonly #hosts = new Map<string, MemoryHost>()
  /** Blocked pairs `from>to`, with the time of the cut. */
  readonly #cuts = new Map<string, number>()
  /** The same for streams only, `dialler>acceptor`. Gossip is delivered. */
  readonly #blocked = new Map<string, number>()
  /** Hosts that run without their process. */
  readonly #closed = new Set<string>()
  /** Pairs `from>to` whose new connections are refused. Packets and open streams pass. */
  readonly #refused = new Set<string>()
  /** Pairs `from>to` that lose large messages. */
  readonly #narrow = new Set<string>()
  /** Cuts reset streams and refuse connections at once. */
  rejects = false
  readonly #streams = new Set<Wire>()
  /**
   * Called for every packet, message of an exchange, and message of a stream, before it is
   * delivered.
   */
  tap: ((kind: Arriving, from: string, to: string, bytes: Buffer) => void) | null = null

  constructor(clock: FakeClock, random: Random, options: Partial<NetworkOptions> = {}) {
    this.#clock = clock
    this.#random = random
    this.options = { minDelayMs: 0.2, maxDelayMs: 2, loss: 0, duplication: 0, ...options }
  }

  /** Adds a machine. It replaces an earlier one with the same name. */
  host(name: string, clock: HostClock): MemoryHost {
    const host = new MemoryHost(this, name, clock)
    this.#hosts.set(name, host)
    this.#closed.delete(name)
    return host
  }

  cut(from: string, to: string): void {
    const pair = `${from}>${to}`
    if (this.#cuts.has(pair)) return
    this.#cuts.set(pair, this.#clock.now())
    if (this.rejects) this.reset(from, to)
    this.#clock.after(STREAM_BREAKS_AFTER_MS, () => this.#breakStalled())
  }

  join(from: string, to: string): void {
    this.#cuts.delete(`${from}>${to}`)
  }

  joinAll(): void {
    this.#cuts.clear()
    this.#blocked.clear()
    this.#refused.clear()
    this.#narrow.clear()
  }

  /** As with a wrong MTU: a large message is lost, and its stream stalls until it breaks. */
  loseLarge(from: string, to: string): void {
    this.#narrow.add(`${from}>${to}`)
  }

  /** @internal */
  loses(from: string, to: string, message: Buffer): boolean {
    return message.length > SMALL_BYTES && this.#narrow.has(`${from}>${to}`)
  }

  /** Refuses new connections from one host to another, like a firewall. */
  refuseConnections(from: string, to: string): void {
    this.#refused.add(`${from}>${to}`)
  }

  /** @internal */
  refuses(from: string, to: string): boolean {
    if (!this.passes(from, to)) return this.rejects
    return this.#refused.has(`${from}>${to}`) || (this.#closed.has(to) && this.passes(to, from))
  }

  /** Blocks streams that one host opens to another, like a firewall. Gossip is delivered. */
  blockStreams(from: string, to: string): void {
    this.#blocked.set(`${from}>${to}`, this.#clock.now())
    this.#clock.after(STREAM_BREAKS_AFTER_MS, () => this.#breakStalled())
  }

  /** @internal */
  blocks(from: string, to: string): boolean {
    return this.#blocked.size > 0 && this.#blocked.has(`${from}>${to}`)
  }

  passes(from: string, to: string): boolean {
    return this.#cuts.size === 0 || !this.#cuts.has(`${from}>${to}`)
  }

  /**
   * The process of the host has ended. Its streams break at the other ends immediately (the kernel
   * resets them behind their data, and refuses new ones) or, with `silent`, as after a power
   * failure.
   */
  kill(name: string, silent: boolean = false): void {
    const host = this.#hosts.get(name)
    if (host === undefined) return
    host.clock.kill()
    this.#hosts.delete(name)
    if (!silent) this.#closed.add(name)
    for (const wire of [...this.#streams]) {
      if (wire.touches(host))
        this.#clock.after(silent ? STREAM_BREAKS_AFTER_MS : Math.max(this.delay(), wire.inFlightMs), () =>
          wire.break('reset'),
        )
    }
  }

  delay(): number {
    const { minDelayMs, maxDelayMs } = this.options
    return minDelayMs + this.#random.next() * (maxDelayMs - minDelayMs)
  }

  /** @internal */
  packet(from: MemoryHost, fromAddress: Address, to: Address, packet: Buffer): void {
    const copies = this.#random.next() < this.options.duplication ? 2 : 1
    for (let copy = 0; copy < copies; copy++) {
      if (this.#random.next() < this.options.loss || !this.passes(from.name, hostOf(to))) continue
      this.#clock.after(this.delay(), () => {
        const host = this.#hosts.get(hostOf(to))
        host?.clock.run(() => {
          this.tap?.('packet', from.name, host.name, packet)
          host.receivePacket(to, Buffer.from(packet), fromAddress)
        })
      })
    }
  }

  /** @internal Delivers a message of an exchange if the path is open when it arrives. */
  deliver(from: string, to: string, fn: (host: MemoryHost) => void): void {
    if (!this.passes(from, to)) return
    this.#clock.after(this.delay(), () => {
      const host = this.#hosts.get(to)
      host?.clock.run(() => fn(host))
    })
  }

  /** @internal */
  dial(from: MemoryHost, to: Address, channel: Channel, handlers: MessageStreamHandlers): MessageStream {
    const wire = new Wire(this, this.#clock, from, channel, handlers)
    this.#streams.add(wire)
    if (this.refuses(from.name, hostOf(to))) {
      this.#clock.after(this.delay() + this.delay(), () => wire.break('refused'))
      return wire.near
    }
    this.deliver(from.name, hostOf(to), (host) => {
      if (wire.ended || this.blocks(from.name, host.name)) return
      const accept = host.acceptors.get(to)
      if (accept === undefined) wire.break('refused')
      else wire.established(host, accept)
    })
    this.#clock.after(STREAM_BREAKS_AFTER_MS, () => {
      if (!wire.connected) wire.break('timeout')
    })
    return wire.near
  }

  /** Breaks all streams between two hosts, like a middlebox that has lost its state. */
  reset(one: string, other: string): void {
    for (const wire of [...this.#streams])
      if (wire.pairs().includes(`${one}>${other}`)) this.#clock.after(this.delay(), () => wire.break('reset'))
  }

  /** Number of bytes in streams that wait because of a cut. */
  get stalledBytes(): number {
    let bytes = 0
    for (const wire of this.#streams) bytes += wire.stalledBytes
    return bytes
  }

  /** @internal */
  forget(wire: Wire): void {
    this.#streams.delete(wire)
  }

  #breakStalled(): void {
    for (const wire of [...this.#streams]) {
      for (const pair of wire.pairs()) {
        const since = this.#cuts.get(pair) ?? (pair === wire.pairs()[0] ? this.#blocked.get(pair) : undefined)
        if (since !== undefined && this.#clock.now() - since >= STREAM_BREAKS_AFTER_MS) wire.break('keepalive')
      }
    }
  }
}

export class MemoryHost {
  readonly name: string
  readonly clock: HostClock
  readonly acceptors = new Map<Address, AcceptStream>()
  readonly #network: MemoryNetwork
  readonly #receivers = new Map<Address, (packet: Buffer, from: Address) => void>()
  readonly #exchangers = new Map<Address, (message: Buffer, from: Address, respond: (answer: Buffer) => void) => void>()

  constructor(network: MemoryNetwork, name: string, clock: HostClock) {
    this.#network = network
    this.name = name
    this.clock = clock
  }

  packets(port: number): PacketTransport {
    const address = `${this.name}:${port}`
    return {
      maxPacketBytes: 1400,
      send: (to, packet) => {
        if (packet.length > 1400) throw new RangeError(`a packet of ${packet.length} bytes is over 1400`)
        if (!this.clock.dead) this.#network.packet(this, address, to, packet)
      },
      onPacket: (receive) => {
        this.#receivers.set(address, receive)
      },
    }
  }

  exchanges(port: number): ExchangeTransport {
    const address = `${this.name}:${port}`
    return {
      exchange: (to, message, timeoutMs, done) => {
        let answered = false
        const finish: Done<Buffer, Error> = (...result) => {
          if (answered) return
          answered = true
          timer.cancel()
          done(...result)
        }
        const timer = this.clock.after(timeoutMs, () => finish(new Error('timeout'), null))
        if (this.#network.refuses(this.name, hostOf(to))) {
          this.clock.after(this.#network.delay() + this.#network.delay(), () => finish(new RefusedError(), null))
          return
        }
        if (this.#network.loses(this.name, hostOf(to), message)) return
        this.#network.deliver(this.name, hostOf(to), (host) => {
          const handle = host.#exchangers.get(to)
          if (handle === undefined) {
            this.#network.deliver(host.name, this.name, () => finish(new RefusedError(), null))
            return
          }
          this.#network.tap?.('exchange', this.name, host.name, message)
          handle(Buffer.from(message), address, (answer) => {
            if (this.#network.loses(host.name, this.name, answer)) return
            this.#network.deliver(host.name, this.name, (self) => {
              if (self !== this) return
              this.#network.tap?.('exchange', host.name, this.name, answer)
              finish(null, Buffer.from(answer))
            })
          })
        })
      },
      onExchange: (handle) => {
        this.#exchangers.set(address, handle)
      },
    }
  }

  streams(port: number): StreamTransport {
    const address = `${this.name}:${port}`
    return {
      dial: (to, channel, handlers) => this.#network.dial(this, to, channel, handlers),
      onStream: (accept) => {
        this.acceptors.set(address, accept)
      },
    }
  }

  receivePacket(to: Address, packet: Buffer, from: Address): void {
    this.#receivers.get(to)?.(packet, from)
  }
}

/** A stream with two ends and the messages in flight. */
class Wire {
  readonly near: MessageStream
  ended = false
  connected = false
  readonly #network: MemoryNetwork
  readonly #clock: FakeClock
  readonly #channel: Channel
  readonly #dialler: MemoryHost
  #acceptor: MemoryHost | null = null
  readonly #diallerHandlers: MessageStreamHandlers
  #acceptorHandlers: MessageStreamHandlers | null = null
  /** By direction: the earliest time of the next arrival, which keeps the order. */
  readonly #arrival = { out: 0, back: 0 }
  readonly #early: Buffer[] = []
  readonly #stalled = { out: [] as Buffer[], back: [] as Buffer[] }
  /** The messages of a replication stream that wait for the window of a paused acceptor. */
  readonly #unsent: { readonly message: Buffer; readonly sent: (() => void) | undefined }[] = []
  /** The bytes that have been sent to that acceptor during its pause. */
  #unreadBytes = 0
  /** Whether a paused acceptor still reads what had arrived when the stream broke. */
  #keepsUnread = false

  constructor(
    network: MemoryNetwork,
    clock: FakeClock,
    dialler: MemoryHost,
    channel: Channel,
    handlers: MessageStreamHandlers,
  ) {
    this.#network = network
    this.#clock = clock
    this.#dialler = dialler
    this.#channel = channel
    this.#diallerHandlers = handlers
    this.near = this.#end('out')
  }

  touches(host: MemoryHost): boolean {
    return this.#dialler === host || this.#acceptor === host
  }

  get stalledBytes(): number {
    return [...this.#stalled.out, ...this.#stalled.back].reduce((sum, message) => sum + message.length, 0)
  }

  /** The time until the last message that was sent has arrived. */
  get inFlightMs(): number {
    return Math.max(this.#arrival.out, this.#arrival.back) - this.#clock.now()
  }

  pairs(): string[] {
    if (this.#acceptor === null) return []
    return [`${this.#dialler.name}>${this.#acceptor.name}`, `${this.#acceptor.name}>${this.#dialler.name}`]
  }

  established(host: MemoryHost, accept: AcceptStream): void {
    this.connected = true
    this.#acceptor = host
    this.#acceptorHandlers = accept(this.#end('back'), this.#channel, () => {})
    for (const message of this.#early.splice(0)) this.#send('out', message)
    this.#network.deliver(host.name, this.#dialler.name, () => {
      if (!this.ended) this.#diallerHandlers.opened?.()
    })
  }

  break(reason: string): void {
    if (this.ended) return
    this.#keepsUnread = this.#channel === 'replication' && this.#dialler.clock.dead
    this.#finish()
    this.#dialler.clock.run(() => this.#diallerHandlers.closed(reason))
    this.#acceptor?.clock.run(() => this.#acceptorHandlers?.closed(reason))
  }

  #finish(): void {
    this.ended = true
    this.#network.forget(this)
  }

  #end(direction: 'out' | 'back'): MessageStream {
    const stalled = this.#stalled[direction]
    const sender = (): MemoryHost | null => (direction === 'out' ? this.#dialler : this.#acceptor)
    return {
      send: (message, _headroom, sent) => {
        if (this.ended || sender()?.clock.dead) return
        if (direction === 'out' && !this.#takeWindow(message.length)) {
          this.#unsent.push({ message: Buffer.from(message), sent })
          return
        }
        if (sent !== undefined) sender()?.clock.soon(sent)
        if (this.#acceptor === null) this.#early.push(Buffer.from(message))
        else this.#send(direction, Buffer.from(message))
      },
      get queuedBytes() {
        return stalled.reduce((sum, message) => sum + message.length, 0)
      },
      close: () => {
        if (this.ended || sender()?.clock.dead) return
        this.#finish()
        const other = direction === 'out' ? this.#acceptor : this.#dialler
        const handlers = direction === 'out' ? this.#acceptorHandlers : this.#diallerHandlers
        this.#clock.after(this.#network.delay(), () =>
          other?.clock.run(() => handlers?.closed('ended by the other side')),
        )
      },
    }
  }

  /** Returns false if a message from the dialler must wait until the acceptor resumes. */
  #takeWindow(bytes: number): boolean {
    const clock = this.#acceptor?.clock
    if (this.#channel !== 'replication' || clock === undefined) return true
    if (!clock.paused && this.#unsent.length === 0) return true
    if (this.#unreadBytes === 0) clock.run(() => this.#openWindow())
    this.#unreadBytes += bytes
    return this.#unreadBytes <= RECEIVE_WINDOW_BYTES
  }

  #openWindow(): void {
    this.#unreadBytes = 0
    for (const { message, sent } of this.#unsent.splice(0)) {
      if (this.ended || this.#dialler.clock.dead) return
      if (sent !== undefined) this.#dialler.clock.soon(sent)
      this.#send('out', message)
    }
  }

  #send(direction: 'out' | 'back', message: Buffer): void {
    const queue = this.#stalled[direction]
    queue.push(message)
    if (queue.length === 1) this.#drain(direction)
  }

  /** Sends queued messages, or retries later while the path is cut. */
  #drain(direction: 'out' | 'back'): void {
    if (this.ended || this.#acceptor === null) return
    const queue = this.#stalled[direction]
    const from = direction === 'out' ? this.#dialler : this.#acceptor
    const to = direction === 'out' ? this.#acceptor : this.#dialler
    if (!this.#network.passes(from.name, to.name) || this.#network.blocks(this.#dialler.name, this.#acceptor.name)) {
      this.#clock.after(RETRY_MS, () => this.#drain(direction))
      return
    }
    const lost = queue.findIndex((message) => this.#network.loses(from.name, to.name, message))
    if (lost >= 0) this.#clock.after(STREAM_BREAKS_AFTER_MS, () => this.break('keepalive'))
    for (const message of queue.splice(0, lost >= 0 ? lost : queue.length)) {
      const at = Math.max(this.#arrival[direction], this.#clock.now() + this.#network.delay())
      this.#arrival[direction] = at
      this.#clock.after(at - this.#clock.now(), () => {
        if (this.ended) return
        to.clock.run(() => {
          const handlers = direction === 'out' ? this.#acceptorHandlers : this.#diallerHandlers
          if (this.ended && !this.#keepsUnread) return
          this.#network.tap?.('message', from.name, to.name, message)
          handlers?.message(message)
        })
      })
    }
  }
}

function hostOf(address: Address): string {
  return address.slice(0, address.lastIndexOf(':'))
}
