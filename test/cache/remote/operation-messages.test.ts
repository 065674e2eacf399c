/** Encoding of the cache's messages between members: operations, errors, scans and pages. */

import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Condition, ExpiryMode, Op, Operation, type Outcome, Result } from '../../../src/cache/operation.ts'
import { CURSOR_SCAN, type PartQuery, SCAN } from '../../../src/cache/remote/call-table.ts'
import {
  decodeRequest,
  encodeError,
  encodeRequest,
  ResponseStatus,
  readError,
  readOutcome,
  writeOutcome,
} from '../../../src/cache/remote/operation-messages.ts'
import { CallKind } from '../../../src/generated/peer.ts'
import { ByteReader, ByteWriter, MalformedError } from '../../../src/lib/bytes.ts'
import { Entry, ValueKind } from '../../../src/model/entry.ts'
import { CacheError, ERRORS, type ErrorCode } from '../../../src/model/errors.ts'
import { EventCode } from '../../../src/model/key-event.ts'
import { fill, type Held, read } from '../../store/held.ts'

const test = suite('cache messages')

const malformed = (error: Error): boolean => error instanceof MalformedError
const plain = { noNullPrototype: true }
const bytes = fc.uint8Array({ maxLength: 60 }).map((array) => Buffer.from(array))

const EXPIRIES = [ExpiryMode.None, ExpiryMode.Keep, ExpiryMode.In, ExpiryMode.At] as const
/** Conditions that use a version. Other operations are sent without it. */
const NAMING: readonly number[] = [Condition.IfVersion, Condition.UnlessVersion, Condition.IfUnchanged]

const u48 = fc.integer({ min: 0, max: 2 ** 48 - 1 })
const stampMs = fc.integer({ min: 0, max: 2 ** 47 })
const u16 = fc.integer({ min: 0, max: 0xffff })
const u32 = fc.integer({ min: 0, max: 0xffffffff })
const u8 = fc.integer({ min: 0, max: 255 })
const names = fc.string({ maxLength: 63 })

/** Key and value are in the middle of a larger buffer, as in the input of a client. */
const operations: fc.Arbitrary<Operation> = fc
  .record({
    code: fc.oneof(fc.constantFrom(...Object.values(Op)), u8),
    // The highest bit says that a limit follows.
    flags: fc.nat(0x7fff),
    condition: fc.oneof(fc.constantFrom(...NAMING), u8),
    expiry: fc.constantFrom(...EXPIRIES),
    expiryMs: fc.oneof(
      fc.constantFrom(0, 0.5, 1, -1, 2 ** 47, -(2 ** 47)),
      fc.double({ min: -(2 ** 47), max: 2 ** 47, noNaN: true }),
    ),
    kind: fc.constantFrom(ValueKind.String, ValueKind.Json),
    argument: fc.oneof(fc.constant(0), u32),
    comparedBytes: fc.oneof(fc.constant(0), u32),
    ack: fc.constantFrom(AckMode.Local, AckMode.Replica, AckMode.All),
    key: bytes,
    value: bytes,
    ms: u48,
    counter: u16,
    writer: names,
  })
  .map(({ code, key, value, argument, ...rest }) => {
    const all = Buffer.concat([Buffer.from('<<'), key, Buffer.from('|'), value, Buffer.from('>>')])
    const operation = new Operation().reset(code as Op).setKey(all, 2, 2 + key.length)
    if (code === Op.SetRange) operation.offset = argument
    if (code === Op.Require) operation.skipCount = argument
    if (code === Op.Lease) operation.refreshMs = argument
    if (code === Op.Set && argument > 0) operation.event = EventCode.SortStore
    return Object.assign(operation.setValue(all, 3 + key.length, 3 + key.length + value.length), rest)
  })

/** Returns the fields that matter for this operation. */
function meaning(operation: Operation): object {
  const {
    code,
    flags,
    condition,
    expiry,
    expiryMs,
    ack,
    kind,
    offset,
    skipCount,
    comparedBytes,
    refreshMs,
    event,
    key,
    keyStart,
    keyEnd,
    value,
    valueStart,
    valueEnd,
  } = operation
  const version = NAMING.includes(condition)
    ? { ms: operation.ms, counter: operation.counter, writer: operation.writer }
    : null
  return {
    code,
    flags,
    condition,
    expiry: expiry === ExpiryMode.None ? [expiry] : [expiry, expiryMs],
    ack,
    kind,
    offset,
    skipCount,
    comparedBytes,
    refreshMs,
    event,
    key: Buffer.from(key.subarray(keyStart, keyEnd)),
    value: Buffer.from(value.subarray(valueStart, valueEnd)),
    version,
  }
}

const outcomes: fc.Arbitrary<{ outcome: Outcome; entry: Held | null }> = fc
  .record(
    {
      error: fc.option(fc.constantFrom(...(Object.keys(ERRORS) as ErrorCode[]))),
      existed: fc.boolean(),
      written: fc.boolean(),
      length: fc.integer({ min: 0, max: 2 ** 31 - 1 }),
      changedAgoUs: fc.oneof(fc.constant(0), u32),
      count: fc.oneof(fc.constant(0), u32),
      requirementMet: fc.boolean(),
      usage: fc.option(fc.record({ memoryBytes: u32, idleMs: u48, frequency: fc.option(u8) }, plain)),
      token: fc.option(fc.record({ ms: stampMs, counter: u16, writer: names }, plain)),
      ms: stampMs,
      counter: u16,
      writer: names,
      entry: fc.option(
        fc.record(
          {
            key: fc.string(),
            value: fc.string(),
            kind: fc.constantFrom(ValueKind.String, ValueKind.Json),
            tombstone: fc.boolean(),
            expiresAtMs: u48,
            ms: stampMs,
            counter: u16,
            writer: names,
          },
          plain,
        ),
      ),
    },
    plain,
  )
  .map(({ entry, ...rest }) => ({
    outcome: {
      ...rest,
      entry: entry === null ? null : fill(new Entry(), entry),
    },
    entry,
  }))

function codeAndMessage({ code, message }: CacheError): object {
  return { code, message }
}

const scans: fc.Arbitrary<PartQuery> = fc.record(
  {
    prefix: bytes,
    suffix: bytes,
    after: fc.option(bytes),
    values: fc.boolean(),
    limit: fc.integer({ min: 1, max: 512 }),
    isSmall: fc.boolean(),
    scanId: fc.nat(),
  },
  plain,
)

const held = (key: string, value: string): Held => ({
  key,
  value,
  kind: ValueKind.Json,
  tombstone: false,
  expiresAtMs: 77,
  ms: 5,
  counter: 6,
  writer: 'w',
})

const sentTimes = fc.integer({ min: 1, max: 2 ** 47 })

test('an operation is decoded as it was encoded', () => {
  fc.assert(
    fc.property(operations, u16, fc.nat(), sentTimes, (operation, slot, timeoutMs, sentMs) => {
      const asked = decodeRequest(
        CallKind.OPERATION,
        encodeRequest(CallKind.OPERATION, [operation], slot, timeoutMs, sentMs),
      )
      assert.equal(
        { ...asked, operations: asked.operations.map(meaning) },
        { kind: CallKind.OPERATION, slot, timeoutMs, sentMs, heardBytes: 0, operations: [meaning(operation)] },
      )
    }),
  )
})

test('a transaction is decoded as it was encoded, in the same order', () => {
  fc.assert(
    fc.property(fc.array(operations, { maxLength: 8 }), u16, fc.nat(), sentTimes, (list, slot, timeoutMs, sentMs) => {
      const asked = decodeRequest(
        CallKind.TRANSACTION,
        encodeRequest(CallKind.TRANSACTION, list, slot, timeoutMs, sentMs),
      )
      assert.equal(
        { ...asked, operations: asked.operations.map(meaning) },
        { kind: CallKind.TRANSACTION, slot, timeoutMs, sentMs, heardBytes: 0, operations: list.map(meaning) },
      )
    }),
  )
})

test('a passed time limit becomes 0, and fractions are rounded down', () => {
  for (const [given, read] of [
    [-5, 0],
    [0, 0],
    [4.9, 4],
  ] as const) {
    assert.is(
      decodeRequest(CallKind.OPERATION, encodeRequest(CallKind.OPERATION, [new Operation()], 0, given)).timeoutMs,
      read,
    )
    assert.is(decodeRequest(CallKind.TRANSACTION, encodeRequest(CallKind.TRANSACTION, [], 0, given)).timeoutMs, read)
  }
})

test('an outcome is decoded as it was encoded', () => {
  fc.assert(
    fc.property(fc.array(outcomes, { minLength: 1, maxLength: 4 }), (list) => {
      const writer = new ByteWriter()
      for (const { outcome } of list) writeOutcome(writer, outcome)
      const reader = new ByteReader(writer.toBuffer())
      for (const { outcome, entry } of list) {
        const back = readOutcome(reader)
        assert.equal({ ...back, entry: null }, { ...outcome, entry: null })
        assert.equal(back.entry === null ? null : read(back.entry), entry)
      }
      assert.is(reader.remaining, 0)
    }),
  )
})

test('an unknown error code becomes INTERNAL', () => {
  for (const name of ['FROM_TOMORROW', 'toString', '__proto__', 'constructor', '']) {
    const answer = new ByteWriter().text(name).block(Buffer.from('x')).toBuffer()
    assert.equal(codeAndMessage(readError(new ByteReader(answer))), { code: 'INTERNAL', message: 'x' }, name)
  }
})

test('an invalid expiry or expiry mode is malformed', () => {
  for (const expiryMs of [Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, 2 ** 47 + 1, -(2 ** 48)]) {
    const operation = new Operation().reset(Op.Set).setKey(Buffer.from('k')).setExpiry(ExpiryMode.At, expiryMs)
    assert.throws(
      () => decodeRequest(CallKind.OPERATION, encodeRequest(CallKind.OPERATION, [operation], 1, 5)),
      malformed,
      `${expiryMs}`,
    )
  }
  const operation = new Operation().reset(Op.Set).setKey(Buffer.from('k')).setExpiry(ExpiryMode.At, 5)
  const body = encodeRequest(CallKind.OPERATION, [operation], 1, 5)
  const at = body.indexOf(ExpiryMode.At, 12)
  for (const mode of [ExpiryMode.None, 4, 255]) {
    body[at] = mode
    assert.throws(() => decodeRequest(CallKind.OPERATION, body), malformed, `mode ${mode}`)
  }
})

test('an offset above 32 bits is decoded as one that is out of range', () => {
  for (const offset of [2 ** 32 - 1, 2 ** 32, 2 ** 32 + 5, 2 ** 53]) {
    const operation = new Operation().reset(Op.SetRange).setKey(Buffer.from('k'))
    operation.offset = offset
    assert.is(
      decodeRequest(CallKind.OPERATION, encodeRequest(CallKind.OPERATION, [operation], 1, 5)).operations[0]?.offset,
      2 ** 32 - 1,
    )
  }
})

test('a request for slots is decoded as it was encoded', () => {
  fc.assert(
    fc.property(
      fc.record(
        { cursor: u32, count: u32, database: fc.nat(15), prefix: fc.constantFrom(undefined, Buffer.from('p')) },
        plain,
      ),
      (request) =>
        assert.equal(
          CURSOR_SCAN.request.decode(CURSOR_SCAN.request.encode({ primaryVersion: 1, query: request })).query,
          request,
        ),
    ),
  )
})

test('a scan is decoded as it was encoded', () => {
  fc.assert(
    fc.property(scans, (scan) =>
      assert.equal(SCAN.request.decode(SCAN.request.encode({ primaryVersion: 1, query: scan })).query, scan),
    ),
  )
})

test('an error keeps its message, and an unknown code becomes INTERNAL', () => {
  for (const code of Object.keys(ERRORS) as ErrorCode[]) {
    const reader = new ByteReader(encodeError(new CacheError(code, `why: ${code} ☹`)))
    assert.is(reader.u8(), ResponseStatus.Error)
    assert.equal(codeAndMessage(readError(reader)), { code, message: `why: ${code} ☹` })
  }
  const unknown = new ByteWriter().text('FROM_TOMORROW').block(Buffer.from('x')).toBuffer()
  assert.equal(codeAndMessage(readError(new ByteReader(unknown))), { code: 'INTERNAL', message: 'x' })
})

test('a part of a page is decoded as it was encoded, and owns its bytes', () => {
  for (const scannedTo of [null, Buffer.from('b'), Buffer.alloc(0)]) {
    const part = { entries: Buffer.from('encoded entries'), scannedTo }
    const body = SCAN.response.encode(part)
    const decoded = SCAN.response.decode(body)
    body.fill(0)
    assert.equal(decoded, part)
  }
})

test('a message that is truncated at any byte is malformed', () => {
  const operation = new Operation()
    .reset(Op.Set)
    .setKey(Buffer.from('key'))
    .setValue(Buffer.from('value'))
    .setExpiry(ExpiryMode.In, 5)
  operation.condition = Condition.IfVersion
  operation.comparedBytes = 7
  operation.event = EventCode.SortStore
  operation.setVersion(1, 2, 'writer')
  const entry = fill(new Entry(), held('a', 'one'))
  const outcome: Outcome = {
    error: 'OVERFLOW',
    existed: true,
    written: true,
    entry,
    length: 3,
    count: 2,
    requirementMet: true,
    usage: { memoryBytes: 9, idleMs: 4, frequency: 5 },
    token: { ms: 8, counter: 9, writer: 't' },
    changedAgoUs: 5,
    ms: 6,
    counter: 7,
    writer: 'w',
  }
  const told = new ByteWriter()
  writeOutcome(told, outcome)
  const cases: readonly (readonly [Buffer, (body: Buffer) => unknown])[] = [
    [encodeRequest(CallKind.OPERATION, [operation], 9, 5000), (body) => decodeRequest(CallKind.OPERATION, body)],
    [
      encodeRequest(CallKind.TRANSACTION, [operation, operation], 9, 5000),
      (body) => decodeRequest(CallKind.TRANSACTION, body),
    ],
    [told.toBuffer(), (body) => readOutcome(new ByteReader(body))],
    [encodeError(new CacheError('BUSY', 'why')).subarray(1), (body) => readError(new ByteReader(body))],
  ]
  for (const [whole, parse] of cases) {
    for (let length = 0; length < whole.length; length++)
      assert.throws(() => parse(whole.subarray(0, length)), malformed, `${length} bytes`)
  }
})

test('a page with a length of four billion bytes ends with its data', () => {
  assert.throws(() => SCAN.response.decode(Buffer.from('10017affffffff0f', 'hex')), malformed)
})

test('a length never exceeds the received data', () => {
  const operation = new Operation().reset(Op.Set).setKey(Buffer.from('key')).setValue(Buffer.from('value'))
  const single = encodeRequest(CallKind.OPERATION, [operation], 9, 5000)
  const many = encodeRequest(CallKind.TRANSACTION, [operation], 9, 5000)
  const outcome = new ByteWriter()
  writeOutcome(outcome, { ...new Result(), entry: fill(new Entry(), held('a', 'one')) })
  const cases: readonly (readonly [Buffer, (body: Buffer) => unknown])[] = [
    [single, (body) => decodeRequest(CallKind.OPERATION, body)],
    [many, (body) => decodeRequest(CallKind.TRANSACTION, body)],
    [outcome.toBuffer(), (body) => readOutcome(new ByteReader(body))],
  ]
  for (const [whole, parse] of cases) {
    for (let at = 0; at + 4 <= whole.length; at++) {
      const body = Buffer.from(whole)
      body.writeUInt32BE(0xffffffff, at)
      const before = process.memoryUsage().arrayBuffers
      try {
        parse(body)
      } catch (error) {
        assert.ok(malformed(error as Error), `four large bytes at ${at}: ${error}`)
      }
      assert.ok(process.memoryUsage().arrayBuffers - before < 16 * 1024 * 1024, `four large bytes at ${at}`)
    }
  }
})

test.run()
