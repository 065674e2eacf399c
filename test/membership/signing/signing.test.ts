/** Signed packets and exchanges, and the replacement of keys in a running cluster. */

import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/random.ts'
import { SecretKeys } from '../../../src/lib/secret-keys.ts'
import { CODE_BYTES, KeyRing } from '../../../src/membership/signing/key-ring.ts'
import { SignedExchanges } from '../../../src/membership/signing/signed-exchanges.ts'
import { SignedPackets } from '../../../src/membership/signing/signed-packets.ts'
import { Codec, encodeMessage } from '../../../src/membership/wire/codec.ts'
import type { Done } from '../../../src/model/errors.ts'
import type { Address, ExchangeTransport, PacketTransport } from '../../../src/transport/transport.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { record } from '../samples.ts'

const test = suite('signing')

type Receive = (packet: Buffer, from: Address) => void
type Handle = (message: Buffer, from: Address, respond: (response: Buffer) => void) => void

/** Delivers to its only receiver immediately, with changes by the test. */
class Loop implements PacketTransport, ExchangeTransport {
  readonly maxPacketBytes = 1400
  readonly sent: Buffer[] = []
  readonly responses: Buffer[] = []
  changed: (bytes: Buffer) => Buffer = (bytes) => bytes
  responseChanged: (bytes: Buffer) => Buffer = (bytes) => bytes
  #receive: Receive = () => {}
  #handle: Handle = () => {}

  send(_to: Address, packet: Buffer): void {
    this.sent.push(packet)
    this.#receive(this.changed(packet), 'a:1')
  }

  onPacket(receive: Receive): void {
    this.#receive = receive
  }

  exchange(_to: Address, message: Buffer, _timeoutMs: number, done: Done<Buffer, Error>): void {
    this.sent.push(message)
    let responded = false
    this.#handle(this.changed(message), 'a:1', (response) => {
      responded = true
      this.responses.push(response)
      done(null, this.responseChanged(response))
    })
    if (!responded) done(new Error('no response'), null)
  }

  onExchange(handle: Handle): void {
    this.#handle = handle
  }
}

const OLD = Buffer.alloc(32, 1).toString('base64')
const NEW = Buffer.alloc(16, 2).toString('base64')
const MESSAGE = Buffer.from('a packet')

function ring(keys: readonly string[], verifies: boolean = true): KeyRing {
  return new KeyRing(SecretKeys.parse(keys), verifies)
}

interface Outcome {
  readonly heard: readonly string[]
  readonly forged: number
}

/**
 * Returns what a member with the keys `to` receives of a packet from a member with the keys `from`.
 */
function sendPacket(from: KeyRing, to: KeyRing, changed: (bytes: Buffer) => Buffer = (bytes) => bytes): Outcome {
  const loop = new Loop()
  loop.changed = changed
  const heard: string[] = []
  const receiver = new SignedPackets(loop, to)
  receiver.onPacket((packet) => heard.push(packet.toString()))
  new SignedPackets(loop, from).send('b:1', MESSAGE)
  return { heard, forged: receiver.unsignedTotal }
}

test('a signed packet is received with the same key, and is 16 bytes longer', () => {
  assert.equal(sendPacket(ring([OLD]), ring([OLD])), { heard: ['a packet'], forged: 0 })
  const loop = new Loop()
  const signed = new SignedPackets(loop, ring([OLD]))
  signed.send('b:1', MESSAGE)
  assert.is(loop.sent[0]?.length, MESSAGE.length + CODE_BYTES)
  assert.is(signed.maxPacketBytes, 1400 - CODE_BYTES)
})

test('a packet with another key is dropped and counted', () => {
  assert.equal(sendPacket(ring([OLD]), ring([NEW])), { heard: [], forged: 1 })
})

test('a packet that is truncated or has a changed bit is dropped', () => {
  const whole = MESSAGE.length + CODE_BYTES
  for (let length = 0; length < whole; length++) {
    assert.equal(
      sendPacket(ring([OLD]), ring([OLD]), (bytes) => bytes.subarray(0, length)),
      { heard: [], forged: 1 },
      `${length} bytes`,
    )
  }
  fc.assert(
    fc.property(fc.nat(whole - 1), fc.nat(7), (at, bit) => {
      const { heard } = sendPacket(ring([OLD]), ring([OLD]), (bytes) => {
        const garbled = Buffer.from(bytes)
        garbled[at] = (garbled[at] as number) ^ (1 << bit)
        return garbled
      })
      assert.equal(heard, [])
    }),
    { numRuns: 200 },
  )
})

test('a packet is not accepted as a request or response of an exchange', () => {
  const loop = new Loop()
  let callee = 0
  new SignedExchanges(loop, ring([OLD]), new SeededRandom(1), new FakeClock()).onExchange(() => callee++)
  const packets = new Loop()
  new SignedPackets(packets, ring([OLD])).send('b:1', MESSAGE)
  loop.exchange('b:1', packets.sent[0] as Buffer, 100, () => {})
  assert.is(callee, 0)
})

test('a key is replaced in three steps, and all members can communicate in each of them', () => {
  const steps = [[OLD], [OLD, NEW], [NEW, OLD], [NEW]]
  for (const [index, before] of steps.slice(0, -1).entries()) {
    const after = steps[index + 1] as string[]
    assert.is(sendPacket(ring(before), ring(after)).heard.length, 1, `step ${index}: from before to after`)
    assert.is(sendPacket(ring(after), ring(before)).heard.length, 1, `step ${index}: from after to before`)
  }
  assert.is(sendPacket(ring([OLD]), ring([NEW])).heard.length, 0, 'a step that is left out splits the cluster')
})

test('after a change of the keys, the new first one signs', () => {
  const changing = ring([OLD])
  changing.replace(SecretKeys.parse([NEW, OLD]))
  assert.is(sendPacket(changing, ring([NEW])).heard.length, 1)
})

test('a member without keys reads signed packets, and members that do not verify yet accept its packets', () => {
  const codec = new Codec('cluster')
  const message = { type: 'member', record: record() } as const
  const packet = codec.encodePacket([encodeMessage(message)])
  const loop = new Loop()
  new SignedPackets(loop, ring([OLD])).send('b:1', packet)
  assert.equal(codec.decodePacket(loop.sent[0] as Buffer, 'a-0'), { ok: true, value: [message] })

  for (const [verifies, hears] of [
    [true, false],
    [false, true],
  ] as const) {
    const heard: Buffer[] = []
    const receiver = new SignedPackets(loop, ring([OLD], verifies))
    receiver.onPacket((bytes) => heard.push(bytes))
    loop.send('b:1', packet)
    assert.equal(heard, hears ? [packet] : [])
    assert.is(receiver.unsignedTotal, 1)
  }
})

function exchanges(caller: KeyRing, callee: KeyRing): { loop: Loop; ask: () => string; forged: () => number } {
  const loop = new Loop()
  new SignedExchanges(loop, callee, new SeededRandom(1), new FakeClock()).onExchange((message, _from, respond) =>
    respond(Buffer.from(`re: ${message}`)),
  )
  const signed = new SignedExchanges(loop, caller, new SeededRandom(2), new FakeClock())
  const ask = (): string => {
    let outcome = 'nothing'
    signed.exchange('b:1', MESSAGE, 100, (error, response) => {
      outcome = error === null ? `${response}` : `error: ${error.message}`
    })
    return outcome
  }
  return { loop, ask, forged: () => signed.unsignedTotal }
}

test('a request and its response are accepted with the same key', () => {
  assert.is(exchanges(ring([OLD]), ring([OLD])).ask(), 're: a packet')
  assert.is(exchanges(ring([OLD, NEW]), ring([NEW, OLD])).ask(), 're: a packet')
})

test('a request with another key gets an empty response, which says that the keys differ', () => {
  assert.match(exchanges(ring([OLD]), ring([NEW])).ask(), /^error: the response is not signed/)
})

test('a changed or truncated response fails the exchange', () => {
  const { loop, ask, forged } = exchanges(ring([OLD]), ring([OLD]))
  for (const changed of [
    (bytes: Buffer) => bytes.subarray(0, -1),
    () => Buffer.alloc(0),
    (bytes: Buffer) => Buffer.concat([Buffer.from('x'), bytes.subarray(1)]),
  ]) {
    loop.responseChanged = changed
    assert.match(ask(), /^error: the response is not signed/)
  }
  assert.is(forged(), 3)
})

test('a recorded response is not accepted for a later request with the same content', () => {
  const { loop, ask } = exchanges(ring([OLD]), ring([OLD]))
  assert.is(ask(), 're: a packet')
  const recorded = loop.responses[0] as Buffer
  loop.responseChanged = () => recorded
  assert.match(ask(), /^error: the response is not signed/)
})

test('without verification, members with and without keys can exchange in both directions', () => {
  const keyless = new Loop()
  const codec = new Codec('cluster')
  const push = codec.encodeExchange({ type: 'push-pull', source: record(), receiver: '', records: [record()] })
  const decoded = {
    ok: true,
    value: {
      type: 'push-pull',
      source: { name: 'a-0', generation: record().generation },
      receiver: '',
      records: [record()],
    },
  }
  const read = (bytes: Buffer): unknown => codec.decodeExchange(bytes)

  // A member with keys sends a request to one without.
  keyless.onExchange((message, _from, respond) => {
    assert.equal(read(message), decoded)
    respond(push)
  })
  let response: Buffer | null = null
  new SignedExchanges(keyless, ring([OLD], false), new SeededRandom(1), new FakeClock()).exchange(
    'b:1',
    push,
    100,
    (_error, bytes) => {
      response = bytes
    },
  )
  assert.equal(response, push)

  // And the other way round.
  new SignedExchanges(keyless, ring([OLD], false), new SeededRandom(1), new FakeClock()).onExchange(
    (message, _from, respond) => {
      assert.equal(message, push)
      respond(push)
    },
  )
  let heard: unknown = null
  keyless.exchange('b:1', push, 100, (_error, bytes) => {
    heard = read(bytes as Buffer)
  })
  assert.equal(heard, decoded)
})

test.run()
