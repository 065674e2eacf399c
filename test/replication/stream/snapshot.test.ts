/**
 * Snapshots: slots are sent to one peer in bounded messages with flow control. A job is done when
 * it is acknowledged.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteWriter, MalformedError } from '../../../src/lib/bytes.ts'
import type { Entry } from '../../../src/model/entry.ts'
import { encodeEntry } from '../../../src/model/entry-codec.ts'
import { PROTOCOL_MAX, PROTOCOL_MIN } from '../../../src/model/peer-protocol.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { ZERO_STAMP } from '../../../src/model/version.ts'
import { Discards } from '../../../src/replication/core/discards.ts'
import { encodeSnapshotAck, readSnapshotMessage, SnapshotSender } from '../../../src/replication/stream/snapshot.ts'
import type { Store } from '../../../src/store/index.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { entry, FakeLink, newStore, peer } from '../fakes.ts'

const test = suite('snapshots')

const KIB = 1024
/** The protocol range and the message number. */
const HEAD_BYTES = 6

const malformed = (error: Error): boolean => error instanceof MalformedError

/** A sender over a store, and a receiver that applies and acknowledges. */
class Copying {
  readonly clock = new FakeClock()
  readonly from: Store = newStore()
  readonly to: Store = newStore()
  readonly totals = { bytes: 0, entries: 0 }
  readonly discards = new Discards({ clock: this.clock, store: this.from })
  readonly sender = new SnapshotSender(peer('to'), this.clock, this.from, this.discards, this.totals)
  readonly done: string[] = []
  /** Slot and key, as they arrived. */
  readonly arrived: string[] = []
  out: FakeLink | null = null
  back: FakeLink | null = null

  connect(): this {
    const back = new FakeLink(this.clock, peer('from'), (message) => this.sender.received(message))
    this.back = back
    this.out = new FakeLink(this.clock, peer('to'), (message) => {
      const number = readSnapshotMessage(message, (read, slot) => {
        this.arrived.push(`${slot} ${read.keyBytes().toString()}`)
        assert.is(slot, slotOf(read.key, read.keyStart, read.keyEnd))
        this.to.apply(read, 0)
      })
      back.send(encodeSnapshotAck(number as number, new Set()))
    })
    this.sender.opened(this.out)
    return this
  }

  disconnect(): void {
    this.out?.close()
    this.back?.close()
    if (this.out !== null) this.sender.linkClosed(this.out)
  }

  /** Stores `count` entries of one slot, with stamps 1, 2, 3, ... Returns the slot. */
  fill(tag: string, count: number, valueBytes: number = 10): number {
    for (let i = 0; i < count; i++) this.from.apply(entry(`{${tag}}${i}`, 'v'.repeat(valueBytes), i + 1), 0)
    return slotOf(Buffer.from(`{${tag}}`))
  }

  send(slot: number, since: { ms: number; counter: number } = ZERO_STAMP): void {
    this.sender.send({ slot, since, done: (delivered) => this.done.push(`${slot} ${delivered}`) })
  }

  same(slot: number): boolean {
    const [a, b] = [this.from.slotDigest(slot), this.to.slotDigest(slot)]
    return a.high === b.high && a.low === b.low && this.from.slotEntries(slot) === this.to.slotEntries(slot)
  }
}

test('a large slot is sent without the entries that it is discarding', () => {
  const copying = new Copying().connect()
  const slot = copying.fill('x', 10_000)
  copying.send(slot)
  copying.discards.begin(slot, ({ ms }) => ms > 5)
  copying.clock.advance(200)
  assert.equal([copying.done, copying.arrived.length], [[`${slot} true`], 5])
})

test('a slot arrives completely, and its job is done after the acknowledgement', () => {
  const copying = new Copying().connect()
  const slot = copying.fill('x', 20)
  copying.send(slot)
  assert.equal(copying.done, [], 'in a later turn')
  copying.clock.advance(1)
  assert.equal(copying.done, [], 'not before the acknowledgement')
  copying.clock.advance(10)
  assert.equal(copying.done, [`${slot} true`])
  assert.ok(copying.same(slot))
  assert.is(copying.totals.entries, 20)
})

test('tombstones and expired entries travel too', () => {
  const copying = new Copying().connect()
  const slot = slotOf(Buffer.from('{x}'))
  const gone = entry('{x}gone', '', 5)
  gone.tombstone = true
  const expired = entry('{x}expired', 'v', 6)
  expired.expiresAtMs = 7
  copying.from.apply(gone, 0)
  copying.from.apply(expired, 0)
  copying.send(slot)
  copying.clock.advance(10)
  assert.ok(copying.same(slot))
  assert.is(copying.to.slotEntries(slot), 2)
})

test('hidden entries are not sent, and a message reads only a part of them', () => {
  const copying = new Copying().connect()
  const slots = Array.from({ length: 30 }, (_, i) => copying.fill(`x${i}`, 1000, 1))
  copying.from.invalidate({ scope: 'prefix', prefix: Buffer.from('{x'), ms: 1000, counter: 0 }, 0)
  for (const slot of slots) copying.send(slot)
  const doneInTurn = new Set<number>()
  copying.clock.observer = () => doneInTurn.add(copying.done.length)
  copying.clock.advance(100)
  assert.equal([copying.arrived, copying.done.length], [[], 30])
  assert.ok(doneInTurn.size > 3, `${[...doneInTurn]}`)
})

test('an empty slot is done as well', () => {
  const copying = new Copying().connect()
  copying.send(77)
  copying.clock.advance(10)
  assert.equal(copying.done, ['77 true'])
  assert.equal(copying.arrived, [])
})

test('many small slots share a message', () => {
  const copying = new Copying().connect()
  const slots = Array.from({ length: 100 }, (_, i) => copying.fill(`tag${i}`, 3))
  for (const slot of slots) copying.send(slot)
  copying.clock.advance(10)
  assert.is(copying.out?.sent.length, 1)
  assert.equal(
    copying.done,
    slots.map((slot) => `${slot} true`),
  )
  for (const slot of slots) assert.ok(copying.same(slot))
})

test('a large slot takes many messages of a bounded size, each entry in one of them, and is done after the last', () => {
  const copying = new Copying().connect()
  const large = copying.fill('large', 3000, KIB)
  const small = copying.fill('small', 2)
  copying.send(large)
  copying.send(small)
  copying.clock.advance(100)
  const sizes = (copying.out as FakeLink).sent.map((message) => message.length)
  assert.ok(sizes.length >= 12, `${sizes.length} messages`)
  for (const size of sizes) assert.ok(size < 256 * KIB + 2 * KIB, `${size} bytes`)
  assert.is(copying.arrived.length, 3002)
  assert.is(new Set(copying.arrived).size, 3002)
  assert.equal(copying.done, [`${large} true`, `${small} true`])
  assert.ok(copying.same(large) && copying.same(small))
  assert.is(
    copying.totals.bytes,
    sizes.reduce((sum, size) => sum + size, 0),
  )
})

test('an entry larger than a message travels alone', () => {
  const copying = new Copying().connect()
  const slot = copying.fill('huge', 3, 700 * KIB)
  copying.send(slot)
  copying.clock.advance(50)
  assert.equal(copying.done, [`${slot} true`])
  assert.ok(copying.same(slot))
})

test('entries that change during the snapshot of their slot are sent at least once', () => {
  const copying = new Copying().connect()
  const slot = copying.fill('x', 2000, KIB)
  copying.send(slot)
  copying.clock.advance(0.5)
  for (let i = 0; i < 2000; i += 2) copying.from.apply(entry(`{x}${i}`, 'new', 10_000), 0)
  for (let i = 1; i < 200; i += 2)
    copying.from.drop(Buffer.from(`{x}${i}`), 0, `{x}${i}`.length, { ms: i + 1, counter: 0, writer: 'a' })
  copying.clock.advance(100)
  assert.equal(copying.done, [`${slot} true`])
  const keys = new Set(copying.arrived.map((line) => line.split(' ')[1]))
  for (let i = 0; i < 2000; i += 2) assert.ok(keys.has(`{x}${i}`))
  for (let i = 201; i < 2000; i += 2) assert.ok(keys.has(`{x}${i}`))
})

test('at most one window is in flight', () => {
  const copying = new Copying().connect()
  copying.back?.hold()
  copying.send(copying.fill('large', 4000, KIB))
  copying.clock.advance(100)
  const inFlight = (copying.out as FakeLink).sent.reduce((sum, message) => sum + message.length, 0)
  assert.ok(inFlight >= 1024 * KIB && inFlight <= 1300 * KIB, `${inFlight} bytes`)
  assert.equal(copying.done, [])
  copying.back?.release()
  copying.clock.advance(100)
  assert.is(copying.done.length, 1)
  assert.is(copying.arrived.length, 4000)
})

test('one message is written per turn', () => {
  const copying = new Copying().connect()
  const link = copying.out as FakeLink
  copying.send(copying.fill('large', 900, KIB))
  const perTurn: number[] = []
  let before = 0
  copying.clock.observer = () => {
    perTurn.push(link.sent.length - before)
    before = link.sent.length
  }
  copying.clock.advance(50)
  assert.ok(link.sent.length > 3)
  assert.ok(Math.max(...perTurn) === 1)
})

test('only entries at or above the stamp are sent', () => {
  const copying = new Copying().connect()
  const slot = copying.fill('x', 10)
  copying.from.apply(entry('{x}same ms', 'v', 7, 1), 0)
  copying.from.apply(entry('{x}below', 'v', 6, 65_535), 0)
  copying.send(slot, { ms: 7, counter: 0 })
  copying.clock.advance(10)
  const keys = copying.arrived.map((line) => line.slice(line.indexOf(' ') + 1)).sort()
  assert.equal(keys, ['{x}6', '{x}7', '{x}8', '{x}9', '{x}same ms'])
  assert.equal(copying.done, [`${slot} true`])
  assert.is(copying.totals.entries, 5)
})

test('a turn scans a bounded number of entries, even if few of them are sent', () => {
  const copying = new Copying().connect()
  const slots = Array.from({ length: 60 }, (_, i) => copying.fill(`tag${i}`, 500))
  const scan = copying.from.scanSlot.bind(copying.from)
  let looked = 0
  let most = 0
  copying.from.scanSlot = (slot, token, visit) =>
    scan(slot, token, (read, accessMark) => {
      looked++
      return visit(read, accessMark)
    })
  copying.clock.observer = () => {
    most = Math.max(most, looked)
    looked = 0
  }
  for (const slot of slots) copying.send(slot, { ms: 500, counter: 0 })
  copying.clock.advance(100)
  assert.is(copying.done.length, 60)
  assert.is(copying.arrived.length, 60, 'the last of each slot')
  assert.ok(most < 10_000, `${most} entries in one turn`)
})

test('when the link breaks, all jobs fail: sent, started and queued ones', () => {
  const copying = new Copying().connect()
  copying.back?.hold()
  const slots = [copying.fill('first', 10), copying.fill('large', 4000, KIB), copying.fill('waiting', 10)]
  for (const slot of slots) copying.send(slot)
  copying.clock.advance(20)
  assert.equal(copying.done, [])
  copying.disconnect()
  assert.equal(
    copying.done,
    slots.map((slot) => `${slot} false`),
  )
  assert.not(copying.sender.isOpen)
  copying.clock.advance(100)
  assert.is(copying.done.length, 3, 'each once')
})

test('after a broken link, a new job starts at the beginning of its slot', () => {
  const copying = new Copying().connect()
  copying.back?.hold()
  const slot = copying.fill('large', 3000, KIB)
  copying.send(slot)
  copying.clock.advance(20)
  copying.disconnect()
  copying.arrived.length = 0
  copying.connect()
  copying.send(slot)
  copying.clock.advance(100)
  assert.equal(copying.done, [`${slot} false`, `${slot} true`])
  assert.is(new Set(copying.arrived).size, 3000)
})

test('jobs without a link wait for one', () => {
  const copying = new Copying()
  const slot = copying.fill('x', 5)
  copying.send(slot)
  copying.clock.advance(1000)
  assert.equal(copying.done, [])
  copying.connect()
  copying.clock.advance(10)
  assert.equal(copying.done, [`${slot} true`])
})

test('closing a replaced link does not affect the new one', () => {
  const copying = new Copying().connect()
  const old = copying.out as FakeLink
  copying.connect()
  copying.sender.linkClosed(old)
  assert.ok(copying.sender.isOpen)
})

test('an acknowledgement covers all earlier messages', () => {
  const copying = new Copying()
  const link = new FakeLink(copying.clock, peer('to'))
  copying.sender.opened(link)
  const slots = [copying.fill('one', 300, KIB), copying.fill('two', 300, KIB)]
  for (const slot of slots) copying.send(slot)
  copying.clock.advance(10)
  assert.ok(link.sent.length >= 2)
  copying.sender.received(encodeSnapshotAck(link.sent.length, new Set()))
  assert.equal(
    copying.done,
    slots.map((slot) => `${slot} true`),
  )
})

test('a refusal for lack of memory is reported only to the job of that slot, after all of its messages', () => {
  const copying = new Copying()
  const link = new FakeLink(copying.clock, peer('to'))
  copying.sender.opened(link)
  const results: string[] = []
  const request = (slot: number): void =>
    copying.sender.send({
      slot,
      since: ZERO_STAMP,
      done: (delivered, refused) => results.push(`${slot} ${delivered} ${refused}`),
    })
  const [long, short] = [copying.fill('long', 600, KIB), copying.fill('short', 1)]
  request(long)
  request(short)
  copying.clock.advance(10)
  assert.ok(link.sent.length >= 3)
  copying.sender.received(encodeSnapshotAck(1, new Set([long])))
  assert.equal(results, [])
  copying.sender.received(encodeSnapshotAck(2, new Set()))
  copying.sender.received(encodeSnapshotAck(link.sent.length, new Set()))
  assert.equal(results, [`${long} true true`, `${short} true false`])
  request(long)
  copying.clock.advance(10)
  copying.sender.received(encodeSnapshotAck(link.sent.length, new Set()))
  assert.is(results[2], `${long} true false`)
})

test('a message that is truncated within its entries is malformed', () => {
  const copying = new Copying()
  const link = new FakeLink(copying.clock, peer('to'))
  copying.sender.opened(link)
  const slot = copying.fill('x', 3)
  copying.send(slot)
  copying.clock.advance(10)
  const complete = link.sent[0] as Buffer
  let entries = 0
  assert.is(
    readSnapshotMessage(complete, () => entries++),
    1,
  )
  assert.is(entries, 3)
  for (let length = 0; length < complete.length; length++) {
    // The head alone is a message without runs.
    if (length === HEAD_BYTES) continue
    assert.throws(
      () => readSnapshotMessage(complete.subarray(0, length), () => {}),
      (error: Error) => error instanceof MalformedError,
      `${length} bytes`,
    )
  }
})

function message(...entries: readonly Buffer[]): Buffer {
  const writer = new ByteWriter().u8(PROTOCOL_MIN).u8(PROTOCOL_MAX).u32(9).u16(5).u32(entries.length)
  for (const each of entries) writer.block(each)
  return writer.toBuffer()
}

function encoded(of: Entry): Buffer {
  const writer = new ByteWriter()
  encodeEntry(writer, of)
  return writer.toBuffer()
}

test('unknown bytes at the end of an entry are ignored, and the next entry is read', () => {
  const keys: string[] = []
  const longer = Buffer.concat([encoded(entry('one', 'v', 1)), Buffer.from('from tomorrow')])
  assert.is(
    readSnapshotMessage(message(longer, encoded(entry('two', 'v', 2))), (read, slot) =>
      keys.push(`${slot} ${read.keyBytes()}`),
    ),
    9,
  )
  assert.equal(keys, ['5 one', '5 two'])
})

test('an entry does not read into the next one', () => {
  const complete = encoded(entry('one', 'v', 1))
  assert.throws(() => readSnapshotMessage(message(complete.subarray(0, -1), complete), () => {}), malformed)
})

test('a run that declares four billion entries fails at the end of its bytes', () => {
  const oversized = message()
  oversized.writeUInt32BE(0xffffffff, oversized.length - 4)
  assert.throws(() => readSnapshotMessage(oversized, () => {}), malformed)
})

test('a snapshot is read only if its protocol range overlaps ours', () => {
  for (const [min, max, read] of [
    [PROTOCOL_MAX + 1, PROTOCOL_MAX + 2, false],
    [0, PROTOCOL_MIN - 1, false],
    [0, PROTOCOL_MAX + 2, true],
  ] as const) {
    const snapshot = message()
    snapshot[0] = min
    snapshot[1] = max
    if (read)
      assert.is(
        readSnapshotMessage(snapshot, () => {}),
        9,
      )
    else assert.throws(() => readSnapshotMessage(snapshot, () => {}), malformed)
  }
})

test.run()
