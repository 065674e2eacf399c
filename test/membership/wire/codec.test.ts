/**
 * Encoding of packets and exchanges: truncated, malformed, from later versions and from other
 * clusters.
 */

import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteWriter, MalformedError } from '../../../src/lib/bytes.ts'
import { MAX_META_BYTES } from '../../../src/membership/membership.ts'
import { MAX_ORDINAL } from '../../../src/membership/record.ts'
import { CODE_BYTES } from '../../../src/membership/signing/key-ring.ts'
import {
  Codec,
  type ExchangeMessage,
  encodeMessage,
  type GossipMessage,
  MAX_MESSAGES,
  MAX_PUSH_PULL_MEMBERS,
  PACKET_HEAD_BYTES,
} from '../../../src/membership/wire/codec.ts'
import { decodeRecord, encodeMeta, encodeRecord } from '../../../src/membership/wire/record-codec.ts'
import type { MemberState } from '../../../src/model/member-state.ts'
import { record } from '../samples.ts'
import { meta } from '../swim-cluster.ts'

const test = suite('codec')

const codec = new Codec('cluster')
const identity = { name: 'a-0', generation: 123_456_789 }
const other = { name: 'b-0', generation: 5 }
const MESSAGES: readonly GossipMessage[] = [
  { type: 'ping', sequence: 2 ** 32 - 1, target: identity, source: other },
  { type: 'ping-request', sequence: 1, target: identity, address: '[::1]:7946', nackAfterMs: 240, triesPort: true },
  { type: 'ack', sequence: 0, from: identity },
  {
    type: 'ack',
    sequence: 8,
    from: identity,
    clock: { clockMs: 1_767_225_600_001, wallMs: 2 ** 48 - 1, settled: true },
  },
  { type: 'ack', sequence: 9, from: identity, clock: { clockMs: 0, wallMs: 7, settled: false } },
  { type: 'nack', sequence: 77, isPortClosed: true },
  { type: 'member', record: record() },
  { type: 'member', record: record({ state: 'suspect', suspectedBy: 'b-0' }) },
  { type: 'member', record: record({ state: 'dead', confirmedGone: true }) },
  {
    type: 'member',
    record: record({
      state: 'left',
      meta: { ...meta('u'), leaving: true, decommissioned: true, tableVersion: 2 ** 40 },
    }),
  },
]
const EXCHANGES: readonly ExchangeMessage[] = [
  { type: 'ping', sequence: 0, target: identity, source: other },
  { type: 'ack', sequence: 9, from: identity },
  { type: 'push-pull', source: identity, receiver: '', records: [] },
  { type: 'push-pull', source: identity, receiver: 'b-0', records: [record(), record({ name: 'b-0', state: 'dead' })] },
]
/** Without the receiver and the count of a packet. */
const HEAD_BYTES = PACKET_HEAD_BYTES - 5
const PACKET = codec.encodePacket(MESSAGES.map(encodeMessage))

test('every message is decoded as it was encoded', () => {
  assert.equal(codec.decodePacket(PACKET, 'a-0'), { ok: true, value: MESSAGES })
  for (const message of EXCHANGES)
    assert.equal(codec.decodeExchange(codec.encodeExchange(message)), { ok: true, value: message })
})

test('a packet that names another receiver is rejected', () => {
  const packet = codec.encodePacket([], 'a-0')
  assert.equal(codec.decodePacket(packet, 'a-0'), { ok: true, value: [] })
  assert.equal(codec.decodePacket(packet, 'a-1'), { ok: false, reason: 'misdirected' })
})

test('a message that is truncated at any byte is malformed', () => {
  for (let length = 0; length < PACKET.length; length++) {
    assert.equal(
      codec.decodePacket(PACKET.subarray(0, length), 'a-0'),
      { ok: false, reason: 'malformed' },
      `${length} bytes`,
    )
  }
  for (const message of EXCHANGES) {
    const whole = codec.encodeExchange(message)
    for (let length = 0; length < whole.length; length++) {
      assert.equal(
        codec.decodeExchange(whole.subarray(0, length)),
        { ok: false, reason: 'malformed' },
        `${length} bytes`,
      )
    }
  }
})

test('random bytes, with or without a valid header, never throw another error', () => {
  const head = PACKET.subarray(0, HEAD_BYTES)
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
      for (const garbage of [Buffer.from(bytes), Buffer.concat([head, bytes])]) {
        codec.decodePacket(garbage, 'a-0')
        codec.decodeExchange(garbage)
      }
    }),
    { numRuns: 500 },
  )
  fc.assert(
    fc.property(fc.nat(PACKET.length - 1), fc.nat(255), (at, value) => {
      const garbled = Buffer.from(PACKET)
      garbled[at] = value
      codec.decodePacket(garbled, 'a-0')
    }),
    { numRuns: 2_000 },
  )
})

test('a record of random bytes is malformed or can be forwarded', () => {
  const bytes = encodeRecord(record({ state: 'suspect', suspectedBy: 'b-0', extra: Buffer.from('further') }))
  const check = (garbled: Buffer): void => {
    let read: ReturnType<typeof decodeRecord>
    try {
      read = decodeRecord(garbled)
    } catch (error) {
      assert.instance(error, MalformedError)
      return
    }
    assert.ok(encodeMessage({ type: 'member', record: read }).length <= 1400 - PACKET_HEAD_BYTES - CODE_BYTES)
  }
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 1400 }), (any) => check(Buffer.from(any))),
    { numRuns: 2_000 },
  )
  fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.nat(bytes.length - 1), fc.nat(255)), { minLength: 1, maxLength: 8 }),
      (changes) => {
        const garbled = Buffer.from(bytes)
        for (const [at, value] of changes) garbled[at] = value
        check(garbled)
      },
    ),
    { numRuns: 5_000 },
  )
})

test('the ports and feature levels are encoded, and malformed if they are truncated', () => {
  const protocolPorts = { http: 1, resp: 65_535, cluster: 0, text: 4, grpc: 5 }
  const newMeta = { ...meta('u'), protocolPorts }
  assert.equal(decodeRecord(encodeRecord(record({ meta: newMeta }))).meta, newMeta)
  const bytes = encodeMeta(newMeta)
  for (let cut = 1; cut <= 12; cut++) {
    const half = encodeRecord(record({ meta: newMeta, metaBytes: bytes.subarray(0, -cut) }))
    assert.throws(
      () => decodeRecord(half),
      (error: unknown) => error instanceof MalformedError,
    )
  }
})

test('an address that is not UTF-8 is malformed, because its forwarded form would be longer', () => {
  const bytes = encodeRecord(record({ address: 'x'.repeat(255) }))
  const at = bytes.indexOf('x'.repeat(255))
  bytes.fill(0xff, at, at + 255)
  assert.throws(
    () => decodeRecord(bytes),
    (error: unknown) => error instanceof MalformedError,
  )
})

test('a time out of range becomes the nearest possible one, without its fraction', () => {
  const encoded = encodeMessage({
    type: 'ack',
    sequence: 4,
    from: identity,
    clock: { clockMs: -1, wallMs: 2 ** 50, settled: true },
  })
  const decoded = codec.decodePacket(codec.encodePacket([encoded]), 'a-0')
  assert.ok(decoded.ok && decoded.value[0]?.type === 'ack')
  assert.equal(decoded.value[0].clock, { clockMs: 0, wallMs: 2 ** 48 - 1, settled: true })
})

test('any record is decoded as it was encoded, and fits into one packet', () => {
  const text = (max: number): fc.Arbitrary<string> => fc.string({ maxLength: max })
  fc.assert(
    fc.property(
      fc.string({ minLength: 1, maxLength: 128 }),
      fc.nat(MAX_ORDINAL - 1),
      fc.nat(2 ** 32 - 1),
      fc.constantFrom<MemberState>('alive', 'suspect', 'dead', 'left'),
      fc.boolean(),
      fc.record({
        peerAddress: text(200),
        uid: text(100),
        zone: text(100),
        leaving: fc.boolean(),
        decommissioned: fc.boolean(),
      }),
      text(128),
      fc.uint8Array({ maxLength: 256 }),
      (name, ordinal, processId, state, confirmedGone, some, suspectedBy, extra) => {
        const sent = record({
          name,
          generation: ordinal,
          incarnation: ordinal,
          processId,
          state,
          confirmedGone,
          suspectedBy,
          meta: { ...meta('u'), ...some },
          extra: Buffer.from(extra),
        })
        assert.equal(decodeRecord(encodeRecord(sent)), sent)
        assert.ok(codec.encodePacket([encodeMessage({ type: 'member', record: sent })]).length <= 1400 - CODE_BYTES)
      },
    ),
    { numRuns: 200 },
  )
})

test('unknown types of messages are skipped, and the others are read', () => {
  const unknown = Buffer.from([200, 0, 5, 1, 2, 3, 4, 5])
  const nack: GossipMessage = { type: 'nack', sequence: 3, isPortClosed: false }
  const packet = codec.encodePacket([unknown, encodeMessage(nack), unknown])
  assert.equal(codec.decodePacket(packet, 'a-0'), { ok: true, value: [nack] })
  const exchange = Buffer.concat([PACKET.subarray(0, HEAD_BYTES), new ByteWriter().u8(99).block(unknown).toBuffer()])
  assert.equal(codec.decodeExchange(exchange), { ok: true, value: null })
})

test('unknown fields in messages, and bytes after the last message, are ignored', () => {
  for (const message of MESSAGES) {
    if (message.type === 'member') continue
    const encoded = encodeMessage(message)
    const appended = Buffer.concat([encoded, Buffer.from('tomorrow')])
    appended.writeUInt16BE(encoded.length - 3 + 8, 1)
    const packet = Buffer.concat([codec.encodePacket([appended]), Buffer.from('trailer')])
    assert.equal(codec.decodePacket(packet, 'a-0'), { ok: true, value: [message] }, message.type)
  }
  for (const message of EXCHANGES) {
    const encoded = codec.encodeExchange(message)
    const appended = Buffer.concat([encoded, Buffer.from('tomorrow')])
    const lengthAt = HEAD_BYTES + 1
    appended.writeUInt32BE(appended.readUInt32BE(lengthAt) + 8, lengthAt)
    assert.equal(codec.decodeExchange(appended), { ok: true, value: message }, message.type)
  }
})

test('unknown fields of a record or its metadata are forwarded', () => {
  const metaBytes = Buffer.concat([encodeMeta(meta('u')), Buffer.from('further meta')])
  const bytes = Buffer.concat([encodeRecord(record({ metaBytes })), Buffer.from('further fields')])
  const read = decodeRecord(bytes)
  assert.ok(read)
  assert.equal(read.extra, Buffer.from('further fields'))
  assert.equal(encodeRecord(read), bytes)
})

test('a record in an unknown state counts as a live member', () => {
  const bytes = encodeRecord(record())
  const stateAt = 1 + 3 + 6 + 4 + 6
  assert.is(bytes[stateAt], 0)
  bytes[stateAt] = 9
  const message = Buffer.concat([Buffer.from([5, 0, bytes.length]), bytes])
  assert.equal(codec.decodePacket(codec.encodePacket([message]), 'a-0'), {
    ok: true,
    value: [{ type: 'member', record: record({ state: 'alive' }) }],
  })
})

test('packets of another cluster are foreign, and an unknown header is malformed', () => {
  assert.equal(new Codec('another').decodePacket(PACKET, 'a-0'), { ok: false, reason: 'foreign' })
  assert.equal(new Codec('another').decodeExchange(codec.encodeExchange(EXCHANGES[0] as ExchangeMessage)), {
    ok: false,
    reason: 'foreign',
  })
  assert.equal(codec.decodePacket(Buffer.from('GET / HTTP/1.1\r\n\r\n'), 'a-0'), { ok: false, reason: 'malformed' })
})

for (const [min, max, meets] of [
  [4, 4, true],
  [4, 6, true],
  [0, 4, true],
  [5, 6, false],
  [3, 3, false],
] as const) {
  test(`packets of protocol versions ${min} to ${max} are ${meets ? 'accepted' : 'rejected'} by version 4`, () => {
    const packet = codec.encodePacket([])
    packet.set([min, max, max], HEAD_BYTES - 3)
    assert.equal(codec.decodePacket(packet, 'a-0'), meets ? { ok: true, value: [] } : { ok: false, reason: 'protocol' })
  })
}

test('names, metadata, generations and unknown fields over their limits are malformed', () => {
  const refused = (bytes: Buffer): void => {
    assert.throws(
      () => decodeRecord(bytes),
      (error: Error) => error instanceof MalformedError,
    )
    const message = Buffer.concat([Buffer.from([5, bytes.length >> 8, bytes.length & 0xff]), bytes])
    assert.equal(codec.decodePacket(codec.encodePacket([message]), 'a-0'), { ok: false, reason: 'malformed' })
  }
  refused(encodeRecord(record({ name: '' })))
  refused(encodeRecord(record({ name: 'n'.repeat(129) })))
  refused(encodeRecord(record({ suspectedBy: 'n'.repeat(129) })))
  refused(encodeRecord(record({ generation: MAX_ORDINAL })))
  refused(encodeRecord(record({ incarnation: MAX_ORDINAL })))
  refused(encodeRecord(record({ extra: Buffer.alloc(257) })))
  refused(encodeRecord(record({ metaBytes: Buffer.alloc(MAX_META_BYTES + 1) })))
  assert.throws(
    () => encodeMeta({ ...meta('u'.repeat(255)), zone: 'z'.repeat(255) }),
    (error: Error) => error instanceof RangeError,
  )
})

test('a push/pull has a limited number of members, and one with a larger count is malformed', () => {
  const records = Array.from({ length: MAX_PUSH_PULL_MEMBERS + 10 }, (_, i) => record({ name: `a-${i}` }))
  const encoded = codec.encodeExchange({ type: 'push-pull', source: identity, receiver: '', records })
  const decoded = codec.decodeExchange(encoded)
  assert.ok(decoded.ok && decoded.value?.type === 'push-pull')
  assert.is(decoded.value.records.length, MAX_PUSH_PULL_MEMBERS)
  const countAt = HEAD_BYTES + 5 + 1 + identity.name.length + 6 + 1
  assert.is(encoded.readUInt32BE(countAt), MAX_PUSH_PULL_MEMBERS)
  encoded.writeUInt32BE(MAX_PUSH_PULL_MEMBERS + 1, countAt)
  assert.equal(codec.decodeExchange(encoded), { ok: false, reason: 'malformed' })
})

test('a push/pull with the largest records is below 4 MiB', () => {
  const metaBytes = Buffer.concat([encodeMeta(meta('u'.repeat(200))), Buffer.alloc(200)])
  const large = record({ metaBytes, extra: Buffer.alloc(256), address: 'x'.repeat(255), suspectedBy: 'x'.repeat(128) })
  const records = Array.from({ length: MAX_PUSH_PULL_MEMBERS }, (_, i) => ({ ...large, name: `${i}`.padEnd(128, 'x') }))
  const encoded = codec.encodeExchange({ type: 'push-pull', source: identity, receiver: '', records })
  assert.ok(encoded.length <= 4 * 1024 * 1024)
  assert.ok(codec.decodeExchange(encoded).ok)
})

test('a packet has at most 255 messages', () => {
  const nacks = Array.from({ length: MAX_MESSAGES }, () =>
    encodeMessage({ type: 'nack', sequence: 1, isPortClosed: false }),
  )
  const decoded = codec.decodePacket(codec.encodePacket(nacks), 'a-0')
  assert.ok(decoded.ok)
  assert.is(decoded.value.length, MAX_MESSAGES)
})

test.run()
