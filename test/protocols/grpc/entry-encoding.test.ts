/** Compares the encoded responses with those of proto-loader, from cache.proto. */
import { loadSync, type MessageTypeDefinition } from '@grpc/proto-loader'
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { assetPath } from '../../../src/lib/asset-path.ts'
import { Entry, ValueKind } from '../../../src/model/entry.ts'
import {
  encodeCursor,
  encodeEntry,
  encodeGetResponse,
  encodeToken,
} from '../../../src/protocols/grpc/entry-encoding.ts'

const test = suite('grpc: entry encoding')

const types = loadSync(assetPath('proto/jackdaw/cache/v1/cache.proto'), {
  keepCase: true,
  longs: String,
  defaults: true,
})

function assertEncodes(name: string, parts: readonly Buffer[], message: object): void {
  const { serialize, deserialize } = types[`jackdaw.cache.v1.${name}`] as MessageTypeDefinition<object, object>
  assert.equal(deserialize(Buffer.concat(parts)), deserialize(serialize(message)))
}

/** Integers around those at which a varint gets another byte. */
const integers = (maxBytes: number): fc.Arbitrary<number> =>
  fc.tuple(fc.nat(maxBytes - 1), fc.integer({ min: -1, max: 1 })).map(([bytes, step]) => 128 ** bytes + step)
const bytes = fc.tuple(fc.oneof(fc.nat(130), integers(3)), fc.nat(255)).map(([size, byte]) => Buffer.alloc(size, byte))
const versions = fc.record({ ms: integers(7), counter: integers(3), writer: fc.string({ unit: 'grapheme' }) })
const messages = fc.record({
  key: bytes,
  value: bytes,
  kind: fc.constantFrom('KIND_STRING', 'KIND_JSON'),
  version: versions,
  expires_at_ms: fc.oneof(integers(8), fc.maxSafeNat()),
})

test('responses with entries have the fields of cache.proto', () => {
  fc.assert(
    fc.property(messages, versions, bytes, (message, token, cursor) => {
      const { key, value, kind, version } = message
      const stored = Buffer.concat([Buffer.from('<'), key, value, Buffer.from('>')])
      const entry = new Entry()
        .setValue(stored, 1 + key.length, stored.length - 1)
        .setVersion(version.ms, version.counter, version.writer)
      entry.kind = kind === 'KIND_JSON' ? ValueKind.Json : ValueKind.String
      entry.expiresAtMs = message.expires_at_ms
      const encoded = encodeEntry(entry, stored, 1, 1 + key.length)
      assertEncodes('GetResponse', [encodeGetResponse(entry)], message)
      assertEncodes('GetLeaseResponse', [encoded, encodeToken(token)], { entry: message, token })
      assertEncodes('GetManyResponse', [encoded, encodeEntry(entry, key)], { entries: [message, message] })
      assertEncodes('SearchResponse', [encoded, encodeCursor(cursor)], { entries: [message], cursor })
    }),
    { numRuns: 300 },
  )
})

test.run()
