/** Protobuf: what `lib/protobuf.ts` adds to the generated code, and the checks of common values. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import * as proto from '../../src/generated/peer.ts'
import { MalformedError, NO_BYTES } from '../../src/lib/bytes.ts'
import { decode, encode, encodeWithBulk, itemsIn } from '../../src/lib/protobuf.ts'
import { processFromProto, ruleFromProto, slotsFromProto, stampFromProto } from '../../src/model/proto-values.ts'

const test = suite('protobuf')

const stamp = { ms: 1, counter: 0 }

test('the fraction of an integer is dropped', () => {
  assert.equal(decode(proto.Stamp, encode(proto.Stamp, { ms: 7.9, counter: 2.5 })), { ms: 7, counter: 2 })
})

test('a message that cannot be encoded leaves nothing in the next one', () => {
  assert.throws(() => encode(proto.Process, { name: 'a', generation: -1 }), /invalid uint64/)
  assert.is(encode(proto.Count, { count: 1 }).toString('hex'), '0801')
})

test('bytes that are written in place are an ordinary field, which is decoded as a copy', () => {
  for (const length of [0, 127, 128, 3_000_000]) {
    const [channel, message] = [Buffer.from('c'), Buffer.alloc(length, 'm')]
    const bytes = encodeWithBulk(proto.PublishRequest, { channel, message: NO_BYTES }, [(out) => out.raw(message)])
    const decoded = decode(proto.PublishRequest, bytes)
    bytes.fill(0)
    assert.ok(decoded.channel.equals(channel) && decoded.message.equals(message))
  }
})

for (const [what, read] of Object.entries({
  'a length beyond the message': () => decode(proto.Slots, Buffer.from('0affffffff0f', 'hex')),
  'a text that is not UTF-8': () => decode(proto.Process, Buffer.from('0a01ff', 'hex')),
  'an integer of 49 bits': () => decode(proto.Process, encode(proto.Process, { name: 'a', generation: 2 ** 48 })),
  'a missing stamp': () => stampFromProto(undefined),
  'a stamp in the far future': () => stampFromProto({ ms: 2 ** 47 + 1, counter: 0 }),
  'a counter of 17 bits': () => stampFromProto({ ms: 1, counter: 0x10000 }),
  'a name of 256 bytes': () => processFromProto({ name: 'é'.repeat(128), generation: 1 }),
  'a set of slots without bytes': () => slotsFromProto({ set: NO_BYTES }),
  'a rule without a scope': () => ruleFromProto({ stamp }),
  'a rule for database 16': () => ruleFromProto({ stamp, database: 16 }),
  'a rule for a long prefix': () => ruleFromProto({ stamp, prefix: Buffer.alloc(257) }),
}))
  test(`${what} is malformed`, () => assert.throws(read, (error: Error) => error instanceof MalformedError))

test('only the items of the first field are counted', () => {
  assert.is(itemsIn(Buffer.from([0x0a, 1, 0x0a, 0x10, 5, 0x0a, 0])), 2)
})

test.run()
