/**
 * Packets over UDP, on a socket of its own, so that snapshots do not delay pings.
 *
 * All sending is best effort. A packet that cannot be sent counts as lost. Members have numeric
 * addresses. A host name costs a lookup for each packet.
 */
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { isIPv4, isIPv6 } from 'node:net'
import { formatAddress, parseAddress } from '../lib/address.ts'
import type { Address, PacketTransport } from './transport.ts'

export interface UdpOptions {
  /** The local address to bind. `0.0.0.0` for IPv4, `::` for IPv4 and IPv6. */
  readonly host: string
  /** The port to bind. 0 selects a free one, which `address()` returns. */
  readonly port: number
}

const MAX_PACKET_BYTES = 1400
/**
 * The requested size of the receive buffer, which must hold a burst of gossip while the event loop
 * is busy. The kernel may grant less.
 */
const RECEIVE_BUFFER_BYTES = 2 * 1024 * 1024

export class UdpPackets implements PacketTransport {
  readonly maxPacketBytes = MAX_PACKET_BYTES
  readonly #options: UdpOptions
  readonly #socket: Socket
  readonly #isIPv6: boolean
  #receive: ((packet: Buffer, from: Address) => void) | null = null
  #state: 'new' | 'bound' | 'closed' = 'new'

  constructor(options: UdpOptions) {
    this.#options = options
    this.#isIPv6 = isIPv6(options.host)
    this.#socket = createSocket({ type: this.#isIPv6 ? 'udp6' : 'udp4' })
    this.#socket.on('message', (packet, { address, port }) => {
      // A packet above the size limit is dropped, because no member sends such packets.
      if (this.#state === 'bound' && packet.length <= MAX_PACKET_BYTES)
        this.#receive?.(packet, formatAddress(address, port))
    })
  }

  /** Binds the socket. Rejects if the address cannot be bound. */
  async listen(): Promise<void> {
    this.#socket.bind({ address: this.#options.host, port: this.#options.port })
    await once(this.#socket, 'listening')
    // Later errors of the socket count as lost packets.
    this.#socket.on('error', () => {})
    try {
      this.#socket.setRecvBufferSize(RECEIVE_BUFFER_BYTES)
    } catch {
      // Some kernels report an error instead of granting a smaller buffer. The socket then keeps
      // its default buffer size.
    }
    this.#state = 'bound'
  }

  /** The address of the socket. Valid after `listen`. */
  address(): Address {
    const { address, port } = this.#socket.address()
    return formatAddress(address, port)
  }

  send(to: Address, packet: Buffer): void {
    if (packet.length > MAX_PACKET_BYTES)
      throw new RangeError(`a packet of ${packet.length} bytes is over ${MAX_PACKET_BYTES}`)
    const target = parseAddress(to)
    if (this.#state !== 'bound' || target === null) return
    // An IPv6 socket needs IPv4 addresses in their mapped form (RFC 4291, 2.5.5.2).
    const host = this.#isIPv6 && isIPv4(target.host) ? `::ffff:${target.host}` : target.host
    this.#socket.send(packet, target.port, host, () => {})
  }

  onPacket(receive: (packet: Buffer, from: Address) => void): void {
    this.#receive = receive
  }

  /** Closes the socket. No packet is delivered after this call. May be called twice. */
  async close(): Promise<void> {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    await new Promise<void>((resolve) => this.#socket.close(resolve))
  }
}
