/**
 * The frames of a stream: each one is read as it was written, none is read beyond its end, and
 * frames of later versions are skipped.
 */
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteReader, ByteWriter, MalformedError } from '../../../src/lib/bytes.ts'
import type { Entry } from '../../../src/model/entry.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import {
  decodeAck,
  decodeProgress,
  encodeAck,
  FrameType,
  FrameWriter,
  heartbeat,
  MESSAGE_HEADER_BYTES,
  NO_PROGRESS,
  type StreamAck,
} from '../../../src/replication/stream/frames.ts'
import { ReplicationReceiver } from '../../../src/replication/stream/receiver.ts'
import { UNLIMITED } from '../../../src/replication/stream/replica-memory.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { entry, peer, Recorder, term } from '../fakes.ts'

/** The size of the progress frame, which ends every message. */
const PROGRESS_BYTES = 5 + 6 + 1
const test = suite('frames')

const STAMP = { ms: 1_767_225_600_123, counter: 45 }
const CHECKS = [{ slot: 7, digest: { high: 3, low: 4 } }]
const SLOTS = SlotSet.of([0, 7, 16_383])

const malformed = (error: Error): boolean => error instanceof MalformedError

/** The events that a new receiver reports for its first message. */
function eventsOf(message: Buffer): string[] {
  const recorder = new Recorder()
  new ReplicationReceiver(peer('p'), new FakeClock(), recorder).received(message)
  return recorder.events
}

function tombstone(): Entry {
  const deleted = entry('gone', '', 5, 6, 'w')
  deleted.tombstone = true
  return deleted
}

const FRAMES: readonly (readonly [string, (frames: FrameWriter) => void])[] = [
  ['entry key=value @1-2-w', (frames) => frames.entry(entry('key', 'value', 1, 2, 'w'))],
  ['entry gone=tombstone @5-6-w', (frames) => frames.entry(tombstone())],
  ['entry = @0-0-', (frames) => frames.entry(entry('', '', 0, 0, ''))],
  ['drop key @1-2-w', (frames) => frames.drop(entry('key', 'a value that does not travel', 1, 2, 'w'), false)],
  ['conflict key @1-2-w', (frames) => frames.drop(entry('key', '', 1, 2, 'w'), true)],
  ['follow p/3@9-0!: 7:3:4 fresh', (frames) => frames.follow(term('p', 9, true, 3), CHECKS, true)],
  ['follow p/3@9-0?: ', (frames) => frames.follow(term('p', 9, false, 3), [], false)],
  ['unfollow 0,7,16383', (frames) => frames.unfollow(SLOTS)],
  [
    'check p/1@9-0!: 5:4294967295:0,16383:1:2',
    (frames) =>
      frames.check(term('p', 9), [
        { slot: 5, digest: { high: 0xffffffff, low: 0 } },
        { slot: 16_383, digest: { high: 1, low: 2 } },
      ]),
  ],
  ['check p/1@9-0!: 7:none', (frames) => frames.check(term('p', 9), [{ slot: 7, digest: null }])],
  ['check p/1@9-0!: ', (frames) => frames.check(term('p', 9), [])],
  ['complete p/1@9-0!: 7:3:4', (frames) => frames.complete(term('p', 9), CHECKS)],
  ['transfer 4294967295 q/2@9-0!: 0,7,16383', (frames) => frames.transfer(0xffffffff, term('q', 9, true, 2), SLOTS)],
]

for (const [expected, write] of FRAMES) {
  test(`a frame is read as it was written: ${expected}`, () => {
    const frames = new FrameWriter()
    write(frames)
    assert.equal(eventsOf(frames.finish(1, 1, STAMP, NO_PROGRESS)), [expected])
  })

  test(`a message that is truncated inside the frame is malformed, and the frame is not reported: ${expected}`, () => {
    const frames = new FrameWriter()
    write(frames)
    const encoded = frames.finish(1, 1, STAMP, NO_PROGRESS)
    for (let length = 0; length < encoded.length; length++) {
      // A message may end after the header or after a whole frame.
      if (length === MESSAGE_HEADER_BYTES || length === encoded.length - PROGRESS_BYTES) continue
      const recorder = new Recorder()
      const session = new ReplicationReceiver(peer('p'), new FakeClock(), recorder)
      assert.throws(
        () => session.received(encoded.subarray(0, length)),
        malformed,
        `${length} of ${encoded.length} bytes`,
      )
      if (length < encoded.length - PROGRESS_BYTES)
        assert.equal(recorder.events, length < MESSAGE_HEADER_BYTES ? [] : ['gap'])
      else assert.is(recorder.events.at(-1), 'gap')
    }
  })
}

test('entries of all shapes are read as they were written, in groups of any length and with other frames between them', () => {
  const frames = new FrameWriter()
  const expected: string[] = []
  for (let i = 0; i < 200; i++) {
    const written = entry(`key ${'k'.repeat(i % 7)}`, 'v'.repeat(i % 50), 100 + i, i, 'w'.repeat(1 + (i % 3)))
    if (i % 5 === 0) written.expiresAtMs = 1_000_000
    frames.entry(written)
    expected.push(`entry ${written.keyBytes()}=${written.valueBytes()} @${written.ms}-${i}-${written.writer}`)
    if (i % 70 === 69) {
      frames.drop(written, false)
      expected.push(`drop ${written.keyBytes()} @${written.ms}-${i}-${written.writer}`)
    }
  }
  assert.equal(eventsOf(frames.finish(1, 1, STAMP, NO_PROGRESS)), expected)
})

test('an entry whose value is longer than its frame is malformed, even if more bytes follow', () => {
  const frames = new FrameWriter()
  frames.entry(entry('first', 'value', 1))
  frames.entry(entry('second', 'value', 2))
  frames.entry(entry('third', 'value', 3))
  const message = frames.finish(1, 1, STAMP, NO_PROGRESS)
  const length = message.indexOf('second') + 'second'.length
  message.writeUInt32BE(6, length)
  const recorder = new Recorder()
  const session = new ReplicationReceiver(peer('p'), new FakeClock(), recorder)
  assert.throws(() => session.received(message), malformed)
  assert.equal(recorder.events, ['entry first=value @1-0-a', 'gap'])
})

test('frames are reported in the order in which they were written', () => {
  const frames = new FrameWriter()
  for (const [, write] of FRAMES) write(frames)
  assert.equal(
    eventsOf(frames.finish(1, 1, STAMP, NO_PROGRESS)),
    FRAMES.map(([expected]) => expected),
  )
})

test('a frame of an unknown type is skipped, and its neighbours are read', () => {
  const frames = new FrameWriter()
  frames.unfollow(SLOTS)
  const message = frames.finish(1, 1, STAMP, NO_PROGRESS)
  const unknown = new ByteWriter().u8(200).block(Buffer.from('from tomorrow')).toBuffer()
  const empty = new ByteWriter().u8(0).block(Buffer.alloc(0)).toBuffer()
  const body = message.subarray(MESSAGE_HEADER_BYTES)
  assert.equal(eventsOf(Buffer.concat([message, unknown, body, empty, body])), new Array(3).fill('unfollow 0,7,16383'))
})

test('unknown bytes at the end of a frame are ignored', () => {
  const frames = new FrameWriter()
  frames.entry(entry('k', 'v', 1))
  const message = frames.finish(1, 1, STAMP, NO_PROGRESS)
  const body = message.subarray(MESSAGE_HEADER_BYTES + 5)
  const longer = new ByteWriter()
    .u8(FrameType.Entry)
    .block(Buffer.concat([body, Buffer.from('appended')]))
    .toBuffer()
  assert.equal(eventsOf(Buffer.concat([message.subarray(0, MESSAGE_HEADER_BYTES), longer])), ['entry k=v @1-0-a'])
})

test('a frame does not read into the next one', () => {
  const frames = new FrameWriter()
  frames.entry(entry('k', 'v', 1))
  const message = frames.finish(1, 1, STAMP, NO_PROGRESS)
  // The first frame says that it is a byte shorter than it is.
  message.writeUInt32BE(message.readUInt32BE(MESSAGE_HEADER_BYTES + 1) - 1, MESSAGE_HEADER_BYTES + 1)
  assert.throws(() => eventsOf(Buffer.concat([message, Buffer.alloc(50)])), malformed)
})

test('a digest check with more slots than exist is malformed', () => {
  const frames = new FrameWriter()
  frames.check(
    term('p', 9),
    Array.from({ length: 16_385 }, (_, i) => ({ slot: i % 16_384, digest: { high: 0, low: 0 } })),
  )
  assert.throws(() => eventsOf(frames.finish(1, 1, STAMP, NO_PROGRESS)), malformed)
})

test('a snapshot has entries of its slot with their access marks, and accesses follow all other frames', () => {
  const slot = slotOf(Buffer.from('k'))
  const messageWith = (key: string): Buffer => {
    const frames = new FrameWriter()
    frames.access(entry('read', 'v', 1), 0xffffffff)
    frames.beginSnapshot(slot, true)
    frames.snapshotEntry(entry('k', 'v', 1), 7)
    frames.snapshotEntry(entry(key, 'w', 2), 8)
    frames.endSnapshot()
    return frames.finish(1, 1, STAMP, NO_PROGRESS)
  }
  assert.equal(eventsOf(messageWith('{k}2')), [
    `snapshot ${slot} first`,
    'copied k=v 7',
    'copied {k}2=w 8',
    'access read 4294967295',
  ])
  assert.throws(() => eventsOf(messageWith('of another slot')), malformed)
})

test('a heartbeat has no frames', () => {
  const beat = heartbeat(3, 77, STAMP, { ...NO_PROGRESS, echo: 88 })
  assert.is(beat.length, MESSAGE_HEADER_BYTES + 7)
  const reader = new ByteReader(beat)
  assert.equal(
    [reader.u32(), reader.u48(), reader.u48(), reader.u48(), reader.u16(), decodeProgress(reader)],
    [3, 0, 77, STAMP.ms, STAMP.counter, { ...NO_PROGRESS, echo: 88 }],
  )
  assert.equal(eventsOf(beat), [])
})

test('finish gives the message and leaves an empty writer', () => {
  const frames = new FrameWriter()
  assert.is(frames.bytes, 0)
  frames.unfollow(SLOTS)
  const bytes = frames.bytes
  const first = frames.finish(1, 1, STAMP, NO_PROGRESS)
  assert.is(first.length, MESSAGE_HEADER_BYTES + bytes + PROGRESS_BYTES)
  assert.is(frames.bytes, 0)
  const copy = Buffer.from(first)
  frames.entry(entry('k', 'v'.repeat(100_000), 1))
  assert.equal(first, copy, 'the first message is not touched by later ones')
  frames.reset()
  assert.is(frames.bytes, 0)
})

test('an acknowledgement survives a round trip, with or without a status', () => {
  const slotSets = fc
    .uniqueArray(fc.integer({ min: 0, max: 16_383 }), { maxLength: 50 })
    .map((slots) => SlotSet.of(slots))
  const acks: fc.Arbitrary<StreamAck> = fc.record(
    {
      epoch: fc.integer({ min: 0, max: 0xffffffff }),
      sequence: fc.integer({ min: 0, max: 2 ** 48 - 1 }),
      sentMs: fc.integer({ min: 0, max: 2 ** 48 - 1 }),
      status: fc.option(fc.record({ complete: slotSets, otherPrimary: slotSets })),
      refused: fc.option(slotSets),
      declined: fc.option(slotSets),
      memory: fc.record(
        {
          freeBytes: fc.integer(),
          availableBytes: fc.integer(),
          snapshotBytes: fc.integer(),
          previousEpochMs: fc.nat(),
          isOverLimit: fc.boolean(),
        },
        { noNullPrototype: true },
      ),
      evictBytes: fc.nat(),
      reads: fc.uint8Array().map((bytes) => Buffer.from(bytes)),
    },
    { noNullPrototype: true },
  )
  fc.assert(
    fc.property(acks, (ack) => {
      const back = decodeAck(new ByteReader(encodeAck(ack)))
      assert.is(back.epoch, ack.epoch)
      assert.equal([back.sequence, back.sentMs], [ack.sequence, ack.sentMs])
      assert.is(back.refused === null, ack.refused === null)
      if (ack.refused) assert.ok(back.refused?.equals(ack.refused))
      assert.is(back.declined === null, ack.declined === null)
      if (ack.declined) assert.ok(back.declined?.equals(ack.declined))
      assert.equal([back.memory, back.evictBytes, back.reads], [ack.memory, ack.evictBytes, ack.reads])
      assert.is(back.status === null, ack.status === null)
      if (ack.status === null) return
      assert.ok(back.status?.complete.equals(ack.status.complete))
      assert.ok(back.status?.otherPrimary.equals(ack.status.otherPrimary))
    }),
  )
})

test('a truncated acknowledgement is malformed', () => {
  for (const status of [null, { complete: SLOTS, otherPrimary: SLOTS }]) {
    const encoded = encodeAck({
      epoch: 1,
      sequence: 2,
      sentMs: 3,
      status,
      refused: SLOTS,
      declined: SLOTS,
      memory: UNLIMITED,
      reads: Buffer.from('keys'),
    })
    for (let length = 0; length < encoded.length; length++)
      assert.throws(() => decodeAck(new ByteReader(encoded.subarray(0, length))), malformed, `${length} bytes`)
  }
})

test.run()
