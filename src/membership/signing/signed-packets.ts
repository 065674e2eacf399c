/**
 * Signed packets: a packet transport with signatures (see key-ring.ts).
 *
 *     signed packet   packet | code 16 bytes
 *
 * Packets without a valid code are dropped and counted before their content is read. Nothing is
 * encrypted: names, addresses and states are visible on the network.
 *
 * An attacker gains little by replaying a recorded packet. Old updates lose against newer ones. A
 * member that everybody has forgotten may appear again, is suspected and declared dead. An ack must
 * have the number of a running probe, which starts at random. Each repeated ping causes one small
 * packet.
 */
import type { Address, PacketTransport } from '../../transport/transport.ts'
import { CODE_BYTES, type KeyRing } from './key-ring.ts'

export class SignedPackets implements PacketTransport {
  readonly maxPacketBytes: number
  readonly #inner: PacketTransport
  readonly #ring: KeyRing
  #unsignedTotal = 0

  constructor(inner: PacketTransport, ring: KeyRing) {
    this.maxPacketBytes = inner.maxPacketBytes - CODE_BYTES
    this.#inner = inner
    this.#ring = ring
  }

  /**
   * The number of received packets without a valid signature. They are counted whether they were
   * dropped or, with verification turned off, accepted. Always 0 if this member has no keys.
   */
  get unsignedTotal(): number {
    return this.#unsignedTotal
  }

  send(to: Address, packet: Buffer): void {
    this.#inner.send(to, Buffer.concat([packet, this.#ring.sign('packet', packet)]))
  }

  onPacket(receive: (packet: Buffer, from: Address) => void): void {
    this.#inner.onPacket((signed, from) => {
      const end = Math.max(0, signed.length - CODE_BYTES)
      const packet = signed.subarray(0, end)
      if (this.#ring.accepts('packet', packet, signed.subarray(end))) {
        receive(packet, from)
        return
      }
      if (this.#ring.hasKeys) this.#unsignedTotal++
      if (!this.#ring.verifies) receive(signed, from)
    })
  }
}
