/** Packets over real sockets on loopback. */
import { createSocket } from 'node:dgram'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseAddress } from '../../src/lib/address.ts'
import { UdpPackets } from '../../src/transport/udp.ts'
import { skipIf, whyNoIPv6 } from '../support/skip.ts'

const test = suite('udp')

async function open(host: string = '127.0.0.1'): Promise<UdpPackets> {
  const packets = new UdpPackets({ host, port: 0 })
  await packets.listen()
  return packets
}

/** Sends a packet until it arrives, at most 50 times, because loopback may also drop it. */
function received(from: UdpPackets, to: UdpPackets, packet: Buffer): Promise<{ packet: Buffer; from: string }> {
  return new Promise((resolve, reject) => {
    let attempts = 0
    const timer = setInterval(() => {
      if (attempts++ < 50) {
        from.send(to.address(), packet)
        return
      }
      clearInterval(timer)
      reject(new Error('nothing arrived'))
    }, 20)
    to.onPacket((arrived, sender) => {
      clearInterval(timer)
      resolve({ packet: arrived, from: sender })
    })
    from.send(to.address(), packet)
  })
}

test('a packet of the maximum size is delivered with the address of its sender', async () => {
  const [a, b] = [await open(), await open()]
  try {
    const sent = Buffer.alloc(a.maxPacketBytes, 7)
    assert.equal(await received(a, b, sent), { packet: sent, from: a.address() })
  } finally {
    await Promise.all([a.close(), b.close()])
  }
})

test('a packet over the limit is a RangeError', async () => {
  const a = await open()
  try {
    assert.throws(
      () => a.send('127.0.0.1:9', Buffer.alloc(1401)),
      (error: Error) => error instanceof RangeError,
    )
  } finally {
    await a.close()
  }
})

test('a received packet over the limit is dropped', async () => {
  const [a, b] = [await open(), await open()]
  const outsider = createSocket('udp4')
  try {
    const { host, port } = parseAddress(b.address()) as { host: string; port: number }
    const lengths: number[] = []
    b.onPacket((packet) => lengths.push(packet.length))
    await new Promise<void>((resolve) => outsider.send(Buffer.alloc(1401), port, host, () => resolve()))
    await received(a, b, Buffer.from('after it'))
    assert.equal(lengths, [])
  } finally {
    outsider.close()
    await Promise.all([a.close(), b.close()])
  }
})

test('a packet that cannot be sent is dropped silently', async () => {
  const a = new UdpPackets({ host: '127.0.0.1', port: 0 })
  a.send('127.0.0.1:9', Buffer.from('not bound yet'))
  await a.listen()
  a.send('no address', Buffer.from('x'))
  a.send('[::1]:9', Buffer.from('the other family'))
  a.send('127.0.0.1:9', Buffer.from('nobody there'))
  await new Promise((resolve) => setTimeout(resolve, 20))
  await a.close()
  a.send('127.0.0.1:9', Buffer.from('closed'))
  await a.close()
})

test('an address in use is an error', async () => {
  const a = await open()
  const { port } = parseAddress(a.address()) as { port: number }
  const second = new UdpPackets({ host: '127.0.0.1', port })
  let failure: unknown
  await second.listen().catch((error: unknown) => {
    failure = error
  })
  assert.match(String(failure), /EADDRINUSE/)
  await Promise.all([a.close(), second.close()])
})

const ipv6 = skipIf(whyNoIPv6(), test)

ipv6('IPv6 addresses have brackets', async () => {
  const [a, b] = [await open('::1'), await open('::1')]
  try {
    assert.match(a.address(), /^\[::1\]:\d+$/)
    assert.is((await received(a, b, Buffer.from('six'))).from, a.address())
  } finally {
    await Promise.all([a.close(), b.close()])
  }
})

ipv6('a dual-stack socket can exchange packets with an IPv4 one', async () => {
  const [both, four] = [await open('::'), await open('127.0.0.1')]
  try {
    const { from } = await received(both, four, Buffer.from('to IPv4'))
    const { port } = parseAddress(both.address()) as { port: number }
    assert.is(from, `127.0.0.1:${port}`)
    both.onPacket((packet, sender) => both.send(sender, packet))
    const responded = new Promise<Buffer>((resolve) => four.onPacket(resolve))
    four.send(from, Buffer.from('from IPv4'))
    assert.is(String(await responded), 'from IPv4')
  } finally {
    await Promise.all([both.close(), four.close()])
  }
})

test.run()
