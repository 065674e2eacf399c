/**
 * Fuzzing of the messages between members. First, bytes of a running cluster are corrupted in
 * flight, on every channel and in both directions. Second, an intruder with a valid hello sends
 * calls of every kind and frames, built from real messages and random bytes.
 *
 * An unreadable message closes its link or fails its call. No handler or later turn throws, and no
 * message causes a disproportionate allocation.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Op } from '../../src/cache/operation.ts'
import * as proto from '../../src/generated/peer.ts'
import { CallKind } from '../../src/generated/peer.ts'
import { ByteReader, ByteWriter, NO_BYTES } from '../../src/lib/bytes.ts'
import { encode } from '../../src/lib/protobuf.ts'
import type { Random } from '../../src/lib/random.ts'
import { randomBelow, SeededRandom, shuffle } from '../../src/lib/random.ts'
import { PROTOCOL_MAX, PROTOCOL_MIN } from '../../src/model/peer-protocol.ts'
import { SlotSet } from '../../src/model/slot-set.ts'
import { ZERO_STAMP } from '../../src/model/version.ts'
import type { Channel, MessageStream } from '../../src/transport/transport.ts'
import { CHANNELS } from '../../src/transport/transport.ts'
import type { Cluster, Instance } from '../support/cluster.ts'
import { cluster } from '../support/cluster.ts'
import { HostClock } from '../support/fake-clock.ts'
import { deleteOf, getOf, operationOf, setOf } from '../support/operations.ts'

const messages = await import('../../src/replication/core/messages.ts')

const test = suite('simulation: malformed messages')

const PEER_PORT = 7947
/** Upper bound of the message kinds that are sent, known or not. */
const KINDS = 64
const CALL = 1
const CALL_HEADER_BYTES = 10
/** The largest legitimate allocation of a member: a buffer for messages or responses. */
const MAX_ALLOCATION_BYTES = 4 * 1024 * 1024

/** The names of the members and of the intruder. */
const NAMES = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2', 'stranger']

const ignore = (): void => {}

/** Sends a random request. Together, the requests cause every common call between members. */
function sendRandomRequest(run: Cluster, random: Random): void {
  const instances = [...run.instances.values()]
  const { cache } = (instances[randomBelow(random, instances.length)] as Instance).node
  const key = `key-${randomBelow(random, 200)}`
  const requests: readonly (() => void)[] = [
    () => cache.execute(setOf(key, 'v'.repeat(randomBelow(random, 300))), ignore),
    () => cache.execute(setOf(key, 'v', { ack: AckMode.Replica }), ignore),
    () => cache.execute(getOf(key), ignore),
    () => cache.execute(deleteOf(key), ignore),
    () => cache.execute(operationOf(Op.Increment, 'counter', '1'), ignore),
    () => cache.execute(operationOf(Op.Append, key, 'more'), ignore),
    () => cache.transact([setOf(key, '1'), operationOf(Op.Copy, key, key), getOf(key)], ignore, ignore),
    () => cache.scan({ prefix: Buffer.from('key'), suffix: NO_BYTES, after: null, values: true }).next(ignore),
    () => cache.scanSlots(0, 20, ignore),
    () => cache.exportSlots(0, ignore),
    () => cache.size(ignore),
    () => cache.randomKey(ignore),
    () => cache.cluster.publish(Buffer.from('channel'), Buffer.from('message'), ignore),
    () => cache.cluster.confirm([1, 2, 3], 0, 1, 100, ignore),
    () => random.next() < 0.1 && cache.flush(ignore),
  ]
  requests[randomBelow(random, requests.length)]?.()
}

/** Bytes that often reveal bugs: range limits, lengths, invalid UTF-8. */
const EDGE_BYTES = [0, 1, 2, 0x7f, 0x80, 0xc3, 0xfe, 0xff]

/** Corrupts `bytes` in place. */
function damage(bytes: Buffer, random: Random): void {
  if (bytes.length === 0) return
  for (let times = 1 + randomBelow(random, 3); times > 0; times--) {
    const at = randomBelow(random, bytes.length)
    const how = randomBelow(random, 4)
    if (how === 0) bytes[at] = randomBelow(random, 256)
    else if (how === 1) bytes[at] = EDGE_BYTES[randomBelow(random, EDGE_BYTES.length)] as number
    else if (how === 2)
      bytes.fill(
        EDGE_BYTES[randomBelow(random, EDGE_BYTES.length)] as number,
        at,
        Math.min(bytes.length, at + 1 + randomBelow(random, 8)),
      )
    else bytes.copy(bytes, at, randomBelow(random, bytes.length), bytes.length)
  }
}

/** Returns random bytes, or a real message that is corrupted, truncated, extended or spliced. */
function mutated(from: readonly Buffer[], random: Random): Buffer {
  const pick = (): Buffer => Buffer.from(from[randomBelow(random, from.length)] ?? NO_BYTES)
  const noise = Buffer.from(Array.from({ length: randomBelow(random, 64) }, () => randomBelow(random, 256)))
  const how = randomBelow(random, 7)
  const one = pick()
  if (how === 0) return noise
  if (how === 1) return one.subarray(0, randomBelow(random, one.length + 1))
  if (how === 2) return Buffer.concat([one.subarray(0, randomBelow(random, one.length + 1)), noise])
  if (how === 3) {
    const other = pick()
    return Buffer.concat([
      one.subarray(0, randomBelow(random, one.length + 1)),
      other.subarray(randomBelow(random, other.length + 1)),
    ])
  }
  if (how === 4) return withInvalidName(one, random)
  damage(one, random)
  return one
}

/**
 * Replaces a member name, if there is one, by invalid UTF-8 of the maximum length. With replacement
 * characters, the text would be three times as long.
 */
function withInvalidName(bytes: Buffer, random: Random): Buffer {
  for (const name of shuffle(random, [...NAMES])) {
    const at = bytes.indexOf(Buffer.of(name.length, ...Buffer.from(name)))
    if (at >= 0)
      return Buffer.concat([bytes.subarray(0, at), Buffer.alloc(256, 0xff), bytes.subarray(at + 1 + name.length)])
  }
  return bytes
}

/** Returns the size in bytes of the largest buffer that `action` allocates. */
function largestAllocation(action: () => void): number {
  const { alloc, allocUnsafe, allocUnsafeSlow } = Buffer
  let largest = 0
  const watched =
    <T extends unknown[]>(make: (size: number, ...rest: T) => Buffer<ArrayBuffer>) =>
    (size: number, ...rest: T): Buffer<ArrayBuffer> => {
      largest = Math.max(largest, size)
      return make(size, ...rest)
    }
  Object.assign(Buffer, {
    alloc: watched(alloc),
    allocUnsafe: watched(allocUnsafe),
    allocUnsafeSlow: watched(allocUnsafeSlow),
  })
  try {
    action()
  } finally {
    Object.assign(Buffer, { alloc, allocUnsafe, allocUnsafeSlow })
  }
  return largest
}

function started(seed: number): Cluster {
  const run = cluster({ nodes: 3, seed })
  run.startAll()
  run.untilReady()
  return run
}

for (let seed = 1; seed <= 3; seed++) {
  test(`bytes corrupted in flight close links and fail calls, but crash no member (seed ${seed})`, () => {
    const run = started(seed)
    const random = new SeededRandom(seed)
    let damaged = 0
    run.network.tap = (kind, _from, _to, bytes) => {
      if (kind !== 'message' || random.next() >= 0.05) return
      damaged++
      damage(bytes, random)
    }
    const largest = largestAllocation(() => {
      for (let step = 0; step < 1500; step++) {
        sendRandomRequest(run, random)
        run.clock.advance(5)
        if (step === 500) run.kill('jackdaw-1')
        if (step === 700) run.start('jackdaw-1')
        if (step === 1000) run.network.reset('10.0.0.1', '10.0.0.3')
      }
    })
    assert.ok(damaged > 100, `${damaged} messages were changed`)
    assert.ok(largest <= MAX_ALLOCATION_BYTES, `${largest} bytes at once`)
    run.close()
  })
}

/** Bodies of messages that a healthy cluster sends rarely or never. */
function rareMessages(instance: Instance): [number, Buffer][] {
  const slots = SlotSet.of(Array.from({ length: 20 }, (_, i) => i))
  const { ms } = instance.node.internals.replication.term(1) ?? ZERO_STAMP
  const stamp = { ms: ms + 1000, counter: 7 }
  const history = {
    ...stamp,
    founder: 'stranger',
    source: null,
    fork: stamp,
    baseStampMs: stamp.ms,
    inheritedStampMs: 0,
    inheritedTermMs: 0,
  }
  const term = { ...stamp, name: 'stranger', generation: 1, hasQuorum: true, history }
  const parts = [...slots].map((slot) => ({ slot, forkStampMs: 0, keys: [Buffer.from(`key-${slot}`)], isAll: false }))
  return [
    [CallKind.TRANSFER_OFFER, messages.encodeSlotSet(slots)],
    [CallKind.TRANSFER_STATUS, encode(proto.TransferStatusRequest, { number: 1 })],
    [CallKind.CONFLICTING_KEYS, encode(proto.ConflictingKeysRequest, { parts })],
    [CallKind.MAY_DELETE_COPY, messages.encodeSlotSet(slots)],
    [CallKind.TERMS, messages.encodeTerms(new Map([[term, slots]]))],
  ]
}

interface Corpus {
  /** The bodies of calls and one-way messages, by kind. */
  readonly bodies: Map<number, Buffer[]>
  /** Complete messages of all channels and both directions. */
  readonly messages: Buffer[]
}

/** Records the messages of a cluster under load, while a member crashes and restarts. */
function recordTraffic(run: Cluster, random: Random): Corpus {
  const corpus: Corpus = { bodies: new Map(), messages: [] }
  run.network.tap = (kind, _from, _to, bytes) => {
    if (kind !== 'message') return
    if (corpus.messages.length < 5000) corpus.messages.push(Buffer.from(bytes))
    try {
      const reader = new ByteReader(bytes)
      const found: [number, Buffer][] = []
      while (reader.remaining > 0) {
        const [callKind, shape] = [reader.u8(), reader.u8()]
        reader.u32()
        const body = Buffer.from(reader.block())
        if (shape > 1 || callKind >= KINDS) continue
        found.push([callKind, body])
      }
      for (const [callKind, body] of found) {
        const known = corpus.bodies.get(callKind) ?? []
        if (known.length < 50) known.push(body)
        corpus.bodies.set(callKind, known)
      }
    } catch {
      // The message belongs to another channel.
    }
  }
  for (let step = 0; step < 600; step++) {
    sendRandomRequest(run, random)
    run.clock.advance(5)
    if (step === 200) run.kill('jackdaw-1')
    if (step === 300) run.start('jackdaw-1')
  }
  run.network.tap = null
  for (const [callKind, body] of rareMessages(run.instance('jackdaw-0')))
    corpus.bodies.set(callKind, [...(corpus.bodies.get(callKind) ?? []), body])
  return corpus
}

class Intruder {
  readonly #whole: Cluster
  readonly #streams
  #calls = 0
  readonly #open = new Map<string, { stream: MessageStream; live: boolean }>()

  constructor(run: Cluster) {
    this.#whole = run
    this.#streams = run.network.host('10.9.9.9', new HostClock(run.clock)).streams(PEER_PORT)
  }

  /** Opens a new stream if the last one was closed. */
  send(to: Instance, channel: Channel, message: Buffer): void {
    const id = `${to.host} ${channel}`
    let at = this.#open.get(id)
    if (at === undefined || !at.live) {
      const opened = { stream: null as unknown as MessageStream, live: true }
      opened.stream = this.#dial(to, channel, () => {
        opened.live = false
      })
      opened.stream.send(this.hello(to))
      this.#open.set(id, opened)
      at = opened
      this.#whole.clock.advance(5)
    }
    at.stream.send(message)
  }

  call(to: Instance, kind: number, body: Buffer, shape: number = CALL): void {
    const call = new ByteWriter(CALL_HEADER_BYTES + body.length)
      .u8(kind)
      .u8(shape)
      .u32(++this.#calls)
      .block(body)
    this.send(to, 'request', call.toBuffer())
  }

  /** Sends `message` on a new stream, in place of the hello. */
  sendFirst(to: Instance, channel: Channel, message: Buffer): void {
    const stream = this.#dial(to, channel, ignore)
    stream.send(message)
    this.#whole.clock.advance(5)
    stream.close()
  }

  hello(to: Instance): Buffer {
    return encode(proto.Hello, {
      protocolMin: PROTOCOL_MIN,
      protocolMax: PROTOCOL_MAX,
      cluster: 'simulated',
      from: { name: 'stranger', generation: 1 },
      to: to.node.internals.membership.self(),
      padding: NO_BYTES,
    })
  }

  #dial(to: Instance, channel: Channel, closed: () => void): MessageStream {
    return this.#streams.dial(`${to.host}:${PEER_PORT}`, channel, { message: ignore, closed })
  }
}

for (let seed = 1; seed <= 3; seed++) {
  test(`the members survive any message from an intruder (seed ${seed})`, () => {
    const run = started(100 + seed)
    const random = new SeededRandom(seed)
    const { bodies, messages: all } = recordTraffic(run, random)
    const intruder = new Intruder(run)
    const largest = largestAllocation(() => {
      for (const [kind, known] of bodies) {
        for (const body of known.slice(-5))
          intruder.call(run.instance('jackdaw-0'), kind, withInvalidName(body, random))
        run.clock.advance(10)
      }
      for (let step = 0; step < 4000; step++) {
        const instance = run.instances.get(`jackdaw-${randomBelow(random, 3)}`) as Instance
        const what = random.next()
        if (what < 0.05)
          intruder.sendFirst(
            instance,
            CHANNELS[randomBelow(random, CHANNELS.length)] as Channel,
            mutated([intruder.hello(instance)], random),
          )
        else if (what < 0.4)
          intruder.send(instance, CHANNELS[randomBelow(random, CHANNELS.length)] as Channel, mutated(all, random))
        else {
          const kind = step % KINDS
          intruder.call(instance, kind, mutated(bodies.get(kind) ?? all, random), randomBelow(random, 2))
        }
        if (random.next() < 0.3) sendRandomRequest(run, random)
        run.clock.advance(2)
      }
      run.clock.advance(20_000)
    })
    assert.ok(largest <= MAX_ALLOCATION_BYTES, `${largest} bytes at once`)
    assert.is(run.instances.size, 3)
    run.close()
  })
}

test.run()
