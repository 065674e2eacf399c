/**
 * Sender and receiver of a session, over a link that the test delays, breaks and restores: order,
 * resumption, epochs, flow control and sync status.
 */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteReader, MalformedError } from '../../../src/lib/bytes.ts'
import { randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import { AtomicUnit } from '../../../src/model/atomic-unit.ts'
import { HybridClock } from '../../../src/model/hybrid-clock.ts'
import { ReplyGate } from '../../../src/model/reply-gate.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { compareStamps } from '../../../src/model/version.ts'
import {
  ACK_DELAY_MS,
  COLLECT_MS,
  MAX_BACKLOG_BYTES,
  SNAPSHOT_MESSAGE_BYTES,
} from '../../../src/replication/options.ts'
import {
  decodeAck,
  encodeAck,
  FrameWriter,
  heartbeat,
  MESSAGE_HEADER_BYTES,
  NO_PROGRESS,
} from '../../../src/replication/stream/frames.ts'
import { ReplicationReceiver } from '../../../src/replication/stream/receiver.ts'
import { UNLIMITED } from '../../../src/replication/stream/replica-memory.ts'
import { ReplicaState, ReplicationSender } from '../../../src/replication/stream/sender.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { bringTo, DELAY_MS, entry, FakeLink, IGNORED_EVENTS, peer, Recorder, term } from '../fakes.ts'

const test = suite('replication session')

const MIB = 1024 * 1024
/** After this time, a write has arrived and is acknowledged. */
const ACKNOWLEDGED_MS = COLLECT_MS + ACK_DELAY_MS + 10

/** A sender, a receiver, and the link between them. */
class Session {
  readonly clock = new FakeClock()
  readonly hybrid = new HybridClock(this.clock)
  readonly recorder = new Recorder()
  readonly receivers = new ReplicationReceiver(peer('primary'), this.clock, this.recorder)
  resets = 0
  otherPrimaryReports = 0
  /** The current epoch. */
  epoch = 0
  readonly unit = new AtomicUnit()
  readonly sender = new ReplicationSender(peer('replica'), this.clock, this.hybrid, this.unit, {
    ...IGNORED_EVENTS,
    nextEpoch: () => ++this.epoch,
    reset: () => {
      this.resets++
    },
    followsOtherPrimary: () => {
      this.otherPrimaryReports++
    },
  })
  out: FakeLink | null = null
  back: FakeLink | null = null

  connect(): this {
    this.out = new FakeLink(this.clock, peer('replica'), (message) => this.receivers.received(message))
    this.back = new FakeLink(this.clock, peer('primary'), (message) => this.sender.received(message))
    this.sender.opened(this.out)
    this.receivers.opened(this.back)
    return this
  }

  /** Messages in flight are lost. */
  disconnect(): void {
    const { out, back } = this
    if (out === null || back === null) return
    out.close()
    back.close()
    this.sender.linkClosed(out)
    this.receivers.linkClosed(back)
    this.out = null
    this.back = null
  }

  write(key: string, value: string = ''): void {
    const { ms, counter } = this.hybrid.next()
    this.sender.write((frames) => frames.entry(entry(key, value, ms, counter)))
  }

  /** The keys of the entries that arrived. */
  get keys(): string[] {
    return this.recorder.events
      .filter((line) => line.startsWith('entry'))
      .map((line) => /^entry (.*?)=/.exec(line)?.[1] as string)
  }
}

function connected(): Session {
  const session = new Session().connect()
  session.clock.advance(ACKNOWLEDGED_MS)
  return session
}

test('entries arrive once and in order', () => {
  const session = connected()
  const keys = Array.from({ length: 100 }, (_, i) => `k${i}`)
  for (const [i, key] of keys.entries()) {
    session.write(key)
    if (i % 7 === 0) session.clock.advance(0.3)
  }
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.equal(session.keys, keys)
  assert.is(session.sender.backlogBytes, 0, 'all of it is acknowledged')
})

test('the frames of one turn form one message', () => {
  const session = connected()
  const before = (session.out as FakeLink).sent.length
  for (let i = 0; i < 50; i++) session.write(`k${i}`)
  assert.is((session.out as FakeLink).sent.length, before, 'not before the turn ends')
  session.clock.advance(0)
  assert.is((session.out as FakeLink).sent.length, before + 1)
})

test('a replica that is cut off after any message has whole units', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const random = new SeededRandom(seed)
    const session = connected()
    const link = session.out as FakeLink
    // Without acknowledgements, the sender does not reuse the memory of its messages.
    session.back?.close()
    const written: string[] = []
    /** The numbers of writes after which a stream may end. */
    const ends = new Set([0])
    const write = (): void => {
      written.push(`k${written.length}`)
      session.write(written.at(-1) as string, 'v'.repeat(2 ** (17 * random.next())))
      if (random.next() < 0.1) session.sender.flush()
      if (random.next() < 0.1) session.sender.sendHeartbeat()
    }
    for (let step = 0; step < 60; step++) {
      if (random.next() < 0.3) write()
      else
        session.unit.run('admitted', () => {
          for (let left = 1 + randomBelow(random, 5); left > 0; left--) write()
        })
      ends.add(written.length)
      if (random.next() < 0.2) session.clock.advance(randomBelow(random, 3))
    }
    session.clock.advance(COLLECT_MS)
    const replica = new Session()
    for (const message of link.sent) {
      replica.receivers.received(message)
      assert.ok(ends.has(replica.keys.length), `seed ${seed}: the stream ends after ${replica.keys.length} writes`)
    }
    assert.equal(replica.keys, written)
  }
})

test('a unit within a unit is malformed', () => {
  const message = new FrameWriter().finish(1, 1, { ms: 2, counter: 0 }, NO_PROGRESS)
  const nested = Buffer.concat([message.subarray(0, MESSAGE_HEADER_BYTES), Buffer.of(15, 0, 0, 0, 5, 15, 0, 0, 0, 0)])
  assert.throws(
    () => new Session().receivers.received(nested),
    (error: unknown) => error instanceof MalformedError,
  )
})

test('no part of a unit that exceeds the backlog is sent, and the stream begins again', () => {
  const session = connected()
  const value = 'v'.repeat(MIB)
  session.unit.run('admitted', () => {
    for (let bytes = 0; bytes < MAX_BACKLOG_BYTES + 4 * MIB; bytes += MIB) session.write('part', value)
  })
  session.write('later')
  session.clock.advance(10)
  assert.equal([session.keys, session.resets], [['later'], 1])
})

/** Writes once in each ms. Returns the numbers of messages and of acknowledgements. */
function trafficOf(session: Session, ms: number, afterWrite: () => void = () => {}): [number, number] {
  const links = [session.out, session.back] as [FakeLink, FakeLink]
  const [messages, acks] = links.map(({ sent }) => sent.length) as [number, number]
  for (let i = 0; i < ms; i++) {
    session.write(`k${i}`)
    afterWrite()
    session.clock.advance(1)
  }
  return [links[0].sent.length - messages, links[1].sent.length - acks]
}

test('a busy stream collects writes, and its acknowledgements collect messages', () => {
  const session = connected()
  const [messages, acks] = trafficOf(session, 1000)
  assert.ok(messages <= 1000 / COLLECT_MS + 1, `${messages} messages`)
  assert.ok(acks <= 1000 / ACK_DELAY_MS + 10, `${acks} acknowledgements`)
  session.clock.advance(COLLECT_MS + DELAY_MS)
  assert.is(session.keys.length, 1000)
  session.clock.advance(ACK_DELAY_MS + DELAY_MS)
  assert.is(session.sender.backlogBytes, 0)
})

test('a write that somebody waits for is confirmed after one round trip, also if it has left already', () => {
  for (let delayMs = 0; delayMs <= 2 * COLLECT_MS; delayMs++) {
    const session = connected()
    trafficOf(session, 3)
    session.clock.advance(delayMs)
    let arrival = ''
    session.sender.onAllAcknowledged((how) => (arrival = how))
    session.clock.advance(2 * DELAY_MS)
    assert.is(arrival, 'held', `after ${delayMs} ms`)
  }
})

test('a replica learns in one round trip that its copies are current, and asks only once', () => {
  const session = connected()
  session.clock.advance(500)
  const askedMs = session.clock.now()
  const before = (session.out as FakeLink).sent.length
  for (let i = 0; i < 10; i++) {
    session.receivers.refresh()
    session.clock.advance(DELAY_MS)
  }
  assert.is(session.receivers.upToDateAtMs, Math.floor(askedMs))
  assert.is((session.out as FakeLink).sent.length, before + 1)
})

test('a quiet stream is not silent before its next heartbeat is due, unless a write is unacknowledged', () => {
  const session = connected()
  const { sender, clock } = session
  sender.quietBeatMs = 1000
  session.disconnect()
  clock.advance(500)
  assert.is(sender.silentMs(clock.now()), 0)
  session.write('k')
  clock.advance(200)
  assert.is(sender.silentMs(clock.now()), 200)
})

test('flush sends the frames of the turn immediately, and an empty turn sends nothing', () => {
  const session = connected()
  const link = session.out as FakeLink
  const before = link.sent.length
  session.sender.flush()
  assert.is(link.sent.length, before)
  session.write('k')
  session.sender.flush()
  assert.is(link.sent.length, before + 1)
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.is(link.sent.length, before + 1)
  assert.equal(session.keys, ['k'])
})

test('a write that the replica had no memory for is not confirmed, even across links, but a write to another slot is', () => {
  const session = connected()
  for (const slot of [3, 4]) session.sender.setState(slot, ReplicaState.Streaming)
  const events: string[] = []
  const write = (slot: number): void => {
    session.recorder.refusedSlot = slot === 3 ? 3 : -1
    session.write(`k${slot}`)
    session.sender.onAcknowledged(slot, (arrival) => events.push(`${slot} ${arrival}`))
    session.sender.onAllAcknowledged((arrival) => events.push(`all ${arrival}`))
    session.clock.advance(5)
  }
  write(3)
  assert.equal(events.splice(0), ['3 void', 'all held'])
  write(4)
  assert.equal(events.splice(0), ['4 held', 'all held'])
  // The refusal is lost with the link, and is repeated on the next one.
  session.recorder.refusedSlot = 3
  session.back?.hold()
  session.write('k3')
  session.sender.onAcknowledged(3, (arrival) => events.push(`3 ${arrival}`))
  session.clock.advance(5)
  assert.equal(events, [])
  session.disconnect()
  session.connect()
  session.clock.advance(5)
  assert.equal(events.splice(0), ['3 void'])
  // Once the primary has shown that it has the refusal, a new link does not repeat it.
  for (let i = 0; i < 2; i++) write(4)
  session.back?.hold()
  session.write('k3')
  session.sender.onAcknowledged(3, (arrival) => events.push(`3 ${arrival}`))
  session.clock.advance(5)
  session.disconnect()
  session.connect()
  session.clock.advance(5)
  assert.is(events.at(-1), '3 held')
})

test('nothing is sent on a link until the replica has reported its position', () => {
  const session = new Session()
  session.write('k')
  session.clock.advance(5)
  session.out = new FakeLink(session.clock, peer('replica'))
  session.sender.opened(session.out)
  session.write('l')
  session.sender.sendHeartbeat()
  session.clock.advance(100)
  assert.not(session.sender.isOpen)
  assert.is(session.out.sent.length, 0)
  session.sender.received(
    encodeAck({
      epoch: 0,
      sequence: 0,
      sentMs: 0,
      memory: UNLIMITED,
      status: { complete: new SlotSet(), otherPrimary: new SlotSet() },
    }),
  )
  assert.ok(session.sender.isOpen)
  assert.is(session.out.sent.length, 2)
})

test('entries written while the link is down arrive when it is up again', () => {
  const session = connected()
  session.write('a')
  session.clock.advance(ACKNOWLEDGED_MS)
  session.disconnect()
  for (const key of ['b', 'c']) {
    session.write(key)
    session.clock.advance(1)
  }
  assert.ok(session.sender.backlogBytes > 0)
  session.connect()
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.equal(session.recorder.events.length, 3)
  assert.equal(session.keys, ['a', 'b', 'c'])
})

test('messages whose acknowledgements were lost are not applied twice', () => {
  const session = connected()
  ;(session.back as FakeLink).hold()
  session.write('a')
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.equal(session.keys, ['a'])
  assert.ok(session.sender.backlogBytes > 0)
  session.disconnect()
  session.connect()
  session.write('b')
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.equal(session.keys, ['a', 'b'])
  assert.is(session.sender.backlogBytes, 0)
})

test('messages that were lost with the link are sent again', () => {
  const session = connected()
  session.write('a')
  session.clock.advance(0)
  ;(session.out as FakeLink).hold()
  session.write('b')
  session.clock.advance(ACKNOWLEDGED_MS)
  session.disconnect()
  session.connect()
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.equal(session.keys, ['a', 'b'])
  assert.not(session.recorder.events.includes('gap'))
})

for (let seed = 1; seed <= 30; seed++) {
  test(`the stream has no gap and no duplicate, whenever the link breaks (seed ${seed})`, () => {
    const random = new SeededRandom(seed)
    const session = new Session()
    const keys: string[] = []
    for (let step = 0; step < 300; step++) {
      const chance = random.next()
      if (chance < 0.6) {
        const key = `k${keys.length}`
        keys.push(key)
        session.write(key, 'v'.repeat(Math.floor(random.next() * 300)))
      } else if (chance < 0.7) session.disconnect()
      else if (chance < 0.8) {
        if (session.out === null) session.connect()
      } else if (chance < 0.85) session.sender.sendHeartbeat()
      session.clock.advance(random.next() * 2 * DELAY_MS)
      assert.equal(session.keys, keys.slice(0, session.keys.length), 'a prefix of what was written')
    }
    session.disconnect()
    session.connect()
    session.clock.advance(ACKNOWLEDGED_MS)
    assert.equal(session.keys, keys)
    assert.not(session.recorder.events.includes('gap'))
    assert.is(session.sender.backlogBytes, 0)
    assert.is(session.resets, 0)
  })
}

test('a message that skips a sequence number is malformed', () => {
  const recorder = new Recorder()
  const receivers = new ReplicationReceiver(peer('p'), new FakeClock(), recorder)
  const message = (sequence: number): Buffer => {
    const frames = new FrameWriter()
    frames.entry(entry(`k${sequence}`, '', 1))
    return frames.finish(1, sequence, { ms: 1, counter: 0 }, NO_PROGRESS)
  }
  receivers.received(message(1))
  assert.throws(
    () => receivers.received(message(3)),
    (error: Error) => error instanceof MalformedError,
  )
  receivers.received(message(2))
  receivers.received(message(2))
  receivers.received(message(1))
  assert.is(recorder.events.length, 2, 'duplicates are skipped')
})

test('a truncated message is a gap, and is not requested again', () => {
  const clock = new FakeClock()
  const recorder = new Recorder()
  const receivers = new ReplicationReceiver(peer('p'), clock, recorder)
  const back = new FakeLink(clock, peer('p'))
  receivers.opened(back)
  const frames = new FrameWriter()
  frames.entry(entry('read', '', 40))
  frames.entry(entry('lost', 'v', 50))
  const end = MESSAGE_HEADER_BYTES + frames.bytes
  const message = frames.finish(1, 1, { ms: 100, counter: 0 }, NO_PROGRESS).subarray(0, end - 1)
  assert.throws(
    () => receivers.received(message),
    (error: Error) => error instanceof MalformedError,
  )
  assert.equal(recorder.events, ['entry read= @40-0-a', 'gap'])
  assert.is(receivers.position.ms, 0, 'its stamp does not count')
  receivers.received(message)
  assert.is(recorder.events.length, 2)
  clock.advance(ACKNOWLEDGED_MS)
  assert.is(decodeAck(new ByteReader(back.sent.at(-1) as Buffer)).sequence, 1)
})

test('a new epoch is a gap, except for a new receiver, and an old epoch is ignored', () => {
  const recorder = new Recorder()
  const receivers = new ReplicationReceiver(peer('p'), new FakeClock(), recorder)
  const message = (epoch: number, sequence: number, key: string): Buffer => {
    const frames = new FrameWriter()
    frames.entry(entry(key, '', 1))
    return frames.finish(epoch, sequence, { ms: 1, counter: 0 }, NO_PROGRESS)
  }
  receivers.received(message(4, 1, 'a'))
  assert.equal(recorder.events.splice(0), ['entry a= @1-0-a'])
  receivers.received(message(5, 1, 'b'))
  assert.equal(recorder.events.splice(0), ['gap', 'entry b= @1-0-a'])
  receivers.received(message(4, 2, 'c'))
  assert.equal(recorder.events.splice(0), [])
  receivers.received(heartbeat(6, 0, { ms: 9, counter: 0 }, NO_PROGRESS))
  assert.equal(recorder.events.splice(0), ['gap'])
})

test('a wait does not fail in the middle of another write, because its caller may write again', () => {
  const session = connected()
  session.disconnect()
  session.write('waits')
  const arrivals: string[] = []
  session.sender.onAllAcknowledged((arrival) => arrivals.push(arrival))
  const cancel = session.sender.onAllAcknowledged(() => arrivals.push('cancelled'))
  const value = 'v'.repeat(MIB)
  while (session.resets === 0) session.write('large', value)
  assert.equal(arrivals, [])
  cancel()
  session.clock.advance(0)
  assert.equal(arrivals, ['void'])
})

test('a backlog over the limit is dropped, and the replica sees a gap before the later entries', () => {
  const session = connected()
  bringTo(session.sender, 5, ReplicaState.InSync)
  session.sender.setState(6, ReplicaState.Streaming)
  session.write('before')
  session.clock.advance(ACKNOWLEDGED_MS)
  session.disconnect()
  const value = 'v'.repeat(MIB)
  for (let i = 0; i < 66; i++) {
    session.write(`lost ${i}`, value)
    session.clock.advance(0)
    assert.ok(session.sender.backlogBytes <= 64 * MIB + MIB, 'bounded')
  }
  assert.is(session.resets, 1)
  assert.is(session.sender.state(5), ReplicaState.NotReplicated)
  assert.is(session.sender.state(6), ReplicaState.NotReplicated)
  assert.is(session.sender.incompleteSlots.size, 0)
  assert.ok(session.sender.backlogBytes < 4 * MIB)
  session.connect()
  session.write('after')
  session.clock.advance(100)
  assert.is(session.recorder.events.filter((line) => line === 'gap').length, 1)
  assert.equal(session.keys[0], 'before')
  assert.equal(session.keys.at(-1), 'after')
  const gapAt = session.recorder.events.indexOf('gap')
  assert.is(gapAt, 1, 'before anything of the new epoch')
  assert.is(session.sender.backlogBytes, 0)
})

test('the status of an earlier epoch is ignored', () => {
  const session = connected()
  session.disconnect()
  for (let i = 0; i < 66; i++) {
    session.write(`lost ${i}`, 'v'.repeat(MIB))
    session.clock.advance(0)
  }
  session.sender.setState(5, ReplicaState.Streaming)
  session.sender.noteStateFrame(SlotSet.of([5]))
  session.sender.opened(new FakeLink(session.clock, peer('replica')))
  session.sender.received(
    encodeAck({
      epoch: 1,
      sequence: 1000,
      sentMs: 0,
      memory: UNLIMITED,
      status: { complete: SlotSet.of([5]), otherPrimary: new SlotSet() },
    }),
  )
  assert.is(session.sender.state(5), ReplicaState.Streaming)
  assert.not(session.sender.hasReadStateFrame(5))
})

test('at most one window is in flight, and acknowledgements release the rest', () => {
  const session = connected()
  ;(session.back as FakeLink).hold()
  const link = session.out as FakeLink
  const before = link.sent.length
  const keys = Array.from({ length: 30 }, (_, i) => `k${i}`)
  for (const key of keys) {
    session.write(key, 'v'.repeat(MIB))
    session.clock.advance(0)
  }
  session.clock.advance(ACKNOWLEDGED_MS)
  const inFlight = link.sent.slice(before).reduce((sum, message) => sum + message.length, 0)
  assert.ok(inFlight >= 7 * MIB && inFlight <= 10 * MIB, `${inFlight} bytes in flight`)
  session.sender.sendHeartbeat()
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.is.not(session.keys.length, keys.length)
  ;(session.back as FakeLink).release()
  session.clock.advance(50)
  assert.equal(session.keys, keys)
  assert.is(session.sender.backlogBytes, 0)
})

test('bytes in flight on a broken link do not reduce the window of the next link', () => {
  const session = connected()
  ;(session.back as FakeLink).hold()
  for (let i = 0; i < 20; i++) {
    session.write(`k${i}`, 'v'.repeat(MIB))
    session.clock.advance(0)
  }
  for (let round = 0; round < 3; round++) {
    session.disconnect()
    session.connect()
    ;(session.back as FakeLink).hold()
    session.clock.advance(5)
  }
  ;(session.back as FakeLink).release()
  session.clock.advance(100)
  assert.is(session.keys.length, 20)
  assert.is(new Set(session.keys).size, 20)
})

test('the position follows messages and, once all has arrived, heartbeats', () => {
  const session = connected()
  assert.is(compareStamps(session.receivers.position, { ms: 0, counter: 0 }), 0)
  session.write('a')
  session.clock.advance(ACKNOWLEDGED_MS)
  const afterA = session.receivers.position
  assert.ok(afterA.ms > 0)
  session.clock.advance(100)
  session.sender.sendHeartbeat()
  session.clock.advance(ACKNOWLEDGED_MS)
  const afterBeat = session.receivers.position
  assert.ok(afterBeat.ms >= afterA.ms + 100)
  // A heartbeat does not advance the position while messages are missing.
  session.receivers.received(heartbeat(1, 5, { ms: afterBeat.ms + 1000, counter: 0 }, NO_PROGRESS))
  assert.equal(session.receivers.position, afterBeat)
})

test('a heartbeat first sends the frames of the turn, because its stamp covers them', () => {
  const session = connected()
  session.write('a')
  session.clock.advance(ACKNOWLEDGED_MS)
  const link = session.out as FakeLink
  link.hold()
  session.write('b')
  const { ms, counter } = session.hybrid.current()
  const sentBefore = link.sent.length
  session.sender.sendHeartbeat()
  assert.is(link.sent.length, sentBefore + 1, 'the message replaces the heartbeat')
  session.sender.sendHeartbeat()
  assert.is(link.sent.length, sentBefore + 2)
  session.receivers.received(link.sent.at(-1) as Buffer)
  assert.ok(
    compareStamps(session.receivers.position, { ms, counter }) < 0,
    'the heartbeat alone does not advance the position',
  )
  link.release()
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.equal(session.keys, ['a', 'b'])
  assert.ok(compareStamps(session.receivers.position, { ms, counter }) >= 0)
  assert.is(link.sent.length, sentBefore + 2, 'the message is not sent twice')
})

test('a heartbeat counts as contact, and is acknowledged', () => {
  const session = connected()
  session.clock.advance(500)
  const heardBefore = session.receivers.lastHeardMs
  session.sender.sendHeartbeat()
  session.clock.advance(10)
  assert.ok(session.receivers.lastHeardMs > heardBefore)
  assert.ok(session.clock.now() - session.sender.lastAckMs < 10)
})

test('a slot is in sync when the replica reports it after the last state frame', () => {
  const session = connected()
  const { sender, recorder } = session
  sender.setState(5, ReplicaState.Streaming)
  sender.noteStateFrame(SlotSet.of([5]))
  sender.write((frames) => frames.follow(term('primary', 1), [{ slot: 5, digest: null }], false))
  assert.not(sender.hasReadStateFrame(5))
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.ok(sender.hasReadStateFrame(5))
  assert.is(sender.state(5), ReplicaState.Streaming)
  recorder.confirmed.add(5)
  session.receivers.statusChanged()
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.is(sender.state(5), ReplicaState.InSync)
  assert.ok(sender.inSync(5, session.clock.now()))
  recorder.confirmed.delete(5)
  session.receivers.statusChanged()
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.is(sender.state(5), ReplicaState.Streaming)
  assert.not(sender.inSync(5, session.clock.now()))
})

test('a status from before the last state frame of the slot is ignored', () => {
  const session = connected()
  const { sender } = session
  session.recorder.confirmed.add(5)
  bringTo(sender, 5, ReplicaState.Comparing)
  sender.noteStateFrame(SlotSet.of([5]))
  sender.write((frames) => frames.check(term('primary', 1), [{ slot: 5, digest: { high: 1, low: 1 } }]))
  ;(session.out as FakeLink).hold()
  session.receivers.statusChanged()
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.is(sender.state(5), ReplicaState.Comparing)
  assert.not(sender.hasReadStateFrame(5))
  ;(session.out as FakeLink).release()
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.ok(sender.hasReadStateFrame(5))
  assert.is(sender.state(5), ReplicaState.Comparing, 'the acknowledgement had no status')
  session.receivers.statusChanged()
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.is(sender.state(5), ReplicaState.InSync)
})

test('a status that may have changed is sent only if the primary can learn something from it', () => {
  const session = connected()
  const { sender, recorder } = session
  const isReported = (): boolean => {
    session.clock.advance(ACKNOWLEDGED_MS)
    const { lastAckMs } = sender
    session.receivers.statusMayHaveChanged()
    session.clock.advance(ACKNOWLEDGED_MS)
    return sender.lastAckMs > lastAckMs
  }
  assert.not(isReported())
  recorder.confirmed.add(5)
  assert.ok(isReported())
  assert.not(isReported())
  bringTo(sender, 5, ReplicaState.Comparing)
  sender.noteStateFrame(SlotSet.of([5]))
  sender.write((frames) => frames.check(term('primary', 1), [{ slot: 5, digest: { high: 1, low: 1 } }]))
  assert.ok(isReported(), 'the same status, after a frame')
  assert.is(sender.state(5), ReplicaState.InSync)
})

test('a status does not put a slot in sync that is not replicated', () => {
  const session = connected()
  session.recorder.confirmed.add(5)
  session.receivers.statusChanged()
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.is(session.sender.state(5), ReplicaState.NotReplicated)
})

test('the first acknowledgement on each link has a status', () => {
  const session = connected()
  session.disconnect()
  session.connect()
  const link = session.back as FakeLink
  session.clock.advance(1)
  const first = decodeAck(new ByteReader(link.sent[0] as Buffer))
  assert.is.not(first.status, null)
  session.write('k')
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.is(decodeAck(new ByteReader(link.sent[1] as Buffer)).status, null)
})

test('a replica that has not acknowledged for a second is not in sync', () => {
  const session = connected()
  bringTo(session.sender, 5, ReplicaState.InSync)
  session.sender.received(
    encodeAck({
      epoch: 1,
      sequence: 0,
      sentMs: 0,
      memory: UNLIMITED,
      status: { complete: SlotSet.of([5]), otherPrimary: new SlotSet() },
    }),
  )
  const now = session.clock.now()
  assert.ok(session.sender.inSync(5, now + 999))
  assert.not(session.sender.inSync(5, now + 1000))
})

test('a large value is sent whole again after the replica has declined the snapshot of its slot', () => {
  const { sender } = connected()
  const large = entry('k', 'v'.repeat(SNAPSHOT_MESSAGE_BYTES), 1)
  const sendsDeltas = (): boolean[] => [5, 6].map((slot) => sender.sendsDelta(large, slot))
  for (const slot of [5, 6]) bringTo(sender, slot, ReplicaState.SnapshotSent)
  assert.equal([...sendsDeltas(), ...sendsDeltas()], [false, false, true, true])
  const declined = SlotSet.of([5])
  sender.received(encodeAck({ epoch: 1, sequence: 0, sentMs: 0, memory: UNLIMITED, status: null, declined }))
  assert.equal(sendsDeltas(), [false, true])
})

test('a slot changes its state only in the order of a synchronization', () => {
  const { sender } = connected()
  assert.throws(() => sender.setState(1, ReplicaState.InSync), /slot 1 at replica: InSync after NotReplicated/)
  sender.setState(1, ReplicaState.Streaming)
  assert.throws(() => sender.setState(1, ReplicaState.SnapshotSent), /SnapshotSent after Streaming/)
  assert.is(sender.state(1), ReplicaState.Streaming)
})

test('incompleteSlots has the slots that are replicated and not in sync', () => {
  const { sender, clock } = connected()
  clock.advance(100)
  sender.setState(1, ReplicaState.Streaming)
  assert.is(sender.sinceMs.get(1), clock.now())
  bringTo(sender, 2, ReplicaState.SnapshotSent)
  bringTo(sender, 3, ReplicaState.InSync)
  assert.is(sender.incompleteSlots.size, 2)
  sender.setState(1, ReplicaState.InSync)
  sender.setState(2, ReplicaState.NotReplicated)
  assert.is(sender.incompleteSlots.size, 0)
})

test('a newer link of the same peer replaces one that still appears to be open', () => {
  const session = connected()
  const [oldOut, oldBack] = [session.out as FakeLink, session.back as FakeLink]
  session.connect()
  assert.not(oldBack.open, 'the replica closes the older link')
  session.sender.linkClosed(oldOut)
  session.receivers.linkClosed(oldBack)
  session.write('k')
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.equal(session.keys, ['k'])
})

test('a closed session sends nothing and keeps nothing', () => {
  const session = connected()
  const link = session.out as FakeLink
  session.write('a')
  session.clock.advance(ACKNOWLEDGED_MS)
  const sent = link.sent.length
  session.sender.close()
  session.write('b')
  session.sender.sendHeartbeat()
  session.clock.advance(ACKNOWLEDGED_MS)
  assert.is(link.sent.length, sent)
  assert.is(session.sender.backlogBytes, 0)
})

test('a replica that follows another primary confirms no write of the slot, starting with the acknowledgement that reports it', () => {
  const session = connected()
  session.write('before')
  session.clock.advance(5)
  bringTo(session.sender, 5, ReplicaState.InSync)
  const arrivals: string[] = []
  session.write('k')
  session.sender.onAcknowledged(5, (arrival) => arrivals.push(`5 ${arrival}`))
  session.sender.onAcknowledged(6, (arrival) => arrivals.push(`6 ${arrival}`))
  session.recorder.elsewhere = SlotSet.of([5, 6])
  session.receivers.statusChanged()
  session.clock.advance(5)
  assert.equal(arrivals, ['6 void', '5 void'])
  assert.is(session.sender.state(5), ReplicaState.NotReplicated)
  assert.is(session.otherPrimaryReports, 1)
})

/** Writes, and returns the virtual time for which the reply waits at the reply gate. */
function replyWaitMs(session: Session): number {
  const gate = new ReplyGate(session.clock, { log: null }, () => [session.sender.outlet])
  const beganMs = session.clock.now()
  let sentMs = Number.NaN
  session.write('key')
  gate.after(() => (sentMs = session.clock.now()))
  while (Number.isNaN(sentMs)) session.clock.advance(1)
  return sentMs - beganMs
}

test('a reply makes a busy stream send at once, and waits for no acknowledgement', () => {
  const session = connected()
  session.back?.hold()
  assert.equal([replyWaitMs(session), replyWaitMs(session)], [0, 0])
  session.clock.advance(DELAY_MS)
  assert.equal(session.keys, ['key', 'key'])
})

test('a frozen replica pauses replies once, and holds them again when its stream has drained', () => {
  const session = connected()
  for (let freeze = 0; freeze < 2; freeze++) {
    session.out?.hold()
    const pauseMs = replyWaitMs(session)
    assert.ok(pauseMs > 100 && pauseMs <= 250, `${pauseMs} ms`)
    session.clock.advance(5000)
    assert.is(replyWaitMs(session), 0)
    session.out?.release()
    session.clock.advance(ACKNOWLEDGED_MS)
  }
})

test('a stream holds no reply while it has no connection, and holds them again afterwards', () => {
  const session = connected()
  session.disconnect()
  assert.is(replyWaitMs(session), 0)
  session.connect().clock.advance(ACKNOWLEDGED_MS)
  session.write('later')
  assert.ok(session.sender.outlet.isBehind)
})

const MIB_VALUE = 'v'.repeat(MIB)

/** Writes until the backlog is over its limit. */
function overflow(session: Session): void {
  for (let bytes = 0; bytes < MAX_BACKLOG_BYTES + 2 * MIB; bytes += MIB) session.write('large', MIB_VALUE)
}

const INTERRUPTIONS: [string, (session: Session) => unknown][] = [
  ['its backlog is dropped', overflow],
  ['a unit exceeds its backlog', (session) => session.unit.run('admitted', () => overflow(session))],
  ['its connection closes', (session) => session.disconnect()],
  ['its connection is replaced', (session) => session.connect()],
  ['it is closed', (session) => session.sender.close()],
]

for (const [name, interrupt] of INTERRUPTIONS) {
  test(`a stalled stream holds neither waiting nor later replies once ${name}`, () => {
    const session = connected()
    const { outlet } = session.sender
    session.out?.hold()
    session.write('first')
    outlet.await(() => {})
    assert.equal([outlet.isAwaited, outlet.isBehind], [true, true])
    interrupt(session)
    assert.equal([outlet.isAwaited, replyWaitMs(session)], [false, 0])
  })
}

test.run()
