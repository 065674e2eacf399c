/**
 * A sample of each message that is encoded by hand, and of the protobuf messages on disk. Fields of
 * the same type have different values, so that a swap changes the bytes.
 */
import { AckMode, Condition, ExpiryMode, Flag, Op, Operation, Result } from '../../src/cache/operation.ts'
import { decodeFunction, encodeFunction } from '../../src/cache/remote/atomic-requests.ts'
import { Batch } from '../../src/cache/remote/batch.ts'
import { MemberBatchResponses } from '../../src/cache/remote/batch-messages.ts'
import {
  decodeRequest,
  encodeError,
  encodeRequest,
  encodeWindowFull,
  KNOWN_TERM,
  readError,
  readOperation,
  readOutcome,
  writeError,
  writeOutcome,
} from '../../src/cache/remote/operation-messages.ts'
import { PARTS, type PartsResponse } from '../../src/cache/remote/part-calls.ts'
import type { RemoteRequest } from '../../src/cache/remote/remote-request.ts'
import { readValue } from '../../src/cache/remote/value-messages.ts'
import { NoRoomError } from '../../src/cache/response-room.ts'
import { Arguments, argumentsOf } from '../../src/commands/arguments.ts'
import * as atomic from '../../src/commands/execute/atomic-commands.ts'
import type { UnitCommand } from '../../src/commands/execute/unit-command.ts'
import { encodeRequest as encodeScript } from '../../src/commands/scripts/script-runner.ts'
import { ReadKeys, splitReadKeys } from '../../src/commands/session/read-keys.ts'
import { CallKind } from '../../src/generated/peer.ts'
import { ByteReader, ByteWriter } from '../../src/lib/bytes.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { SecretKeys } from '../../src/lib/secret-keys.ts'
import type { MemberMeta } from '../../src/membership/membership.ts'
import type { MemberRecord } from '../../src/membership/record.ts'
import { KeyRing } from '../../src/membership/signing/key-ring.ts'
import { Codec, type ExchangeMessage, encodeMessage, type GossipMessage } from '../../src/membership/wire/codec.ts'
import { encodeMeta } from '../../src/membership/wire/record-codec.ts'
import { encodeMark } from '../../src/model/commit-marks.ts'
import { Delta } from '../../src/model/delta.ts'
import { Entry, ValueKind } from '../../src/model/entry.ts'
import { decodeEntry, encodeEntry } from '../../src/model/entry-codec.ts'
import { CacheError } from '../../src/model/errors.ts'
import { RequestBatch } from '../../src/model/request-batch.ts'
import { slotOf } from '../../src/model/slot.ts'
import { SlotSet } from '../../src/model/slot-set.ts'
import { decodeTagRules, encodeTagRules, hashTag, tagList, tagNames } from '../../src/model/tags.ts'
import { BatchWriter, fileHeader } from '../../src/persistence/records.ts'
import { decodeTerm, encodeTerm, type Term } from '../../src/placement/index.ts'
import { decodeSlotStatus, encodeSlotStatus } from '../../src/replication/core/messages.ts'
import {
  decodeAck,
  decodeProgress,
  encodeAck,
  FrameWriter,
  heartbeat,
  MESSAGE_HEADER_BYTES,
  type StreamAck,
} from '../../src/replication/stream/frames.ts'
import { ReplicationReceiver } from '../../src/replication/stream/receiver.ts'
import { parseScript } from '../../src/scripting/index.ts'
import { Calls } from '../../src/transport/calls.ts'
import { Relay } from '../../src/transport/relay.ts'
import { Recorder } from '../replication/fakes.ts'
import { FakeClock } from '../support/fake-clock.ts'

interface Sample {
  readonly encode: () => Buffer
  /** Absent if the bytes have no decoder that runs outside a member. */
  readonly decode?: (bytes: Buffer) => unknown
}

const OPERATION_FIELDS = [
  'code',
  'flags',
  'condition',
  'expiry',
  'expiryMs',
  'ack',
  'offset',
  'comparedBytes',
  'firstSentMs',
  'maxStaleMs',
  'maxResultBytes',
  'origin',
] as const

/** Returns a decoded value as one line of JSON. */
export function describe(decoded: unknown): string {
  return JSON.stringify(plain(decoded ?? null))
}

function plain(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Buffer.isBuffer(value)) return value.toString('latin1')
  if (value instanceof SlotSet) return value.size > 99 ? [value.size, ...[...value].slice(0, 9)] : [...value]
  if (value instanceof Arguments) return plain(value.words())
  if (value instanceof CacheError) return [value.code, value.message]
  if (value instanceof Delta)
    return plain([value.ms, value.counter, value.writer, value.command.subarray(value.start, value.end)])
  if (value instanceof Entry)
    return plain({ ...itemOf(value), tombstone: value.tombstone, expiresAtMs: value.expiresAtMs })
  if (value instanceof Operation)
    return plain({ ...itemOf(value), ...Object.fromEntries(OPERATION_FIELDS.map((name) => [name, value[name]])) })
  if (value instanceof Map) return plain([...value])
  if (Array.isArray(value)) return value.map(plain)
  const isAbsent = (name: string, field: unknown): boolean => name === 'changedAgoUs' && field === 0
  const fields = Object.entries(value)
    .filter(([name, field]) => !isAbsent(name, field))
    .sort(([a], [b]) => (a < b ? -1 : 1))
  return Object.fromEntries(fields.map(([name, field]) => [name, plain(field)]))
}

function itemOf(item: Entry | Operation): object {
  const [key, value] = [
    item.key.subarray(item.keyStart, item.keyEnd),
    item.value.subarray(item.valueStart, item.valueEnd),
  ]
  return { key, value, kind: item.kind, version: [item.ms, item.counter, item.writer], tags: tagNames(item) }
}

function sample(write: (writer: ByteWriter) => void, read: (reader: ByteReader) => unknown): Sample {
  const encode = (): Buffer => {
    const writer = new ByteWriter()
    write(writer)
    return writer.toBuffer()
  }
  return { encode, decode: (bytes) => read(new ByteReader(bytes)) }
}

const ignore = (): void => {}
const text = (value: string): Buffer => Buffer.from(value)
const MS = 1_767_225_600_000
const stamp = (n: number) => ({ ms: MS + n, counter: n })
const [A, B] = [
  { name: 'a', generation: 11 },
  { name: 'b', generation: 12 },
]
const TAGS = tagList([text('red'), text('green')])
const SLOTS = SlotSet.of([1, 16_383])
const CHECKS = [
  { slot: 1, digest: { high: 2, low: 3 } },
  { slot: 4, digest: null },
]
const PROGRESS = { echo: 5, hasChanges: true, isAwaited: false, indexes: 2 }
const RULE = { scope: 'prefix', prefix: text('user:'), ...stamp(1) } as const
const DELTA = new Delta().set({ ...stamp(2), writer: 'b' }, text('command'), 0, 7)
const TERM: Term = {
  ...stamp(1),
  ...A,
  hasQuorum: true,
  from: B,
  history: {
    ...stamp(2),
    founder: 'c',
    source: { name: 'd', generation: 13 },
    fork: stamp(3),
    inheritedStampMs: MS + 5,
    inheritedTermMs: MS + 6,
  },
}

function entryOf(fields: Partial<Entry> = {}): Entry {
  return Object.assign(new Entry().setKey(text('key')).setValue(text('value')).setVersion(MS, 1, 'a'), fields)
}

function operationOf(code: Op, fields: Partial<Operation> = {}): Operation {
  return Object.assign(new Operation().reset(code).setKey(text('key')).setValue(text('value')), fields)
}

const ENTRY = entryOf()
const FULL_ENTRY = entryOf({ kind: ValueKind.Json, expiresAtMs: MS + 9 }).setTags(TAGS, 0, TAGS.length)
const [GET, SET] = [operationOf(Op.Get), operationOf(Op.Set)]
const FULL_OPERATION = operationOf(Op.SetRange, {
  flags: Flag.AnyType,
  condition: Condition.IfVersion,
  ack: AckMode.All,
  offset: 3,
  comparedBytes: 4,
  firstSentMs: MS + 5,
})
  .setExpiry(ExpiryMode.In, 6)
  .setVersion(MS, 7, 'a')
  .setTags(TAGS, 0, TAGS.length)

const entry = (value: Entry): Sample =>
  sample(
    (out) => encodeEntry(out, value),
    (from) => decodeEntry(from, new Entry()),
  )
const outcome = (fields: Partial<Result>): Sample =>
  sample((out) => writeOutcome(out, Object.assign(new Result(), fields)), readOutcome)

const FUNCTION = {
  slot: 3,
  timeoutMs: 4,
  heardBytes: 5,
  ack: 2,
  stores: true,
  keys: [text('key')],
  body: text('body'),
  origin: 'client',
}
const PART = { slot: 3, origin: 'client', noTouch: false, isRepeat: true, refusesValues: true, body: text('body') }
const PARTS_CALL = {
  id: 'a 1',
  slots: [2, 3],
  keyHashes: [6, 7],
  waitMs: 4,
  writes: true,
  keepsLock: false,
  ack: AckMode.All,
  heardBytes: 5,
  parts: [PART],
}

function partsResponse(response: PartsResponse): Sample {
  return { encode: () => PARTS.response.encode(response), decode: PARTS.response.decode }
}

function request(kind: CallKind, ...operations: Operation[]): Sample {
  return { encode: () => encodeRequest(kind, operations, 1, 2, MS, 3), decode: (bytes) => decodeRequest(kind, bytes) }
}

/** Returns what a replica is told by a message of the replication stream. */
function eventsOf(message: Buffer): unknown[] {
  const heard: unknown[] = []
  const note =
    (name: string) =>
    (...args: unknown[]): number => {
      heard.push(plain([name, ...args.filter((arg) => arg !== receiver && !(arg instanceof RequestBatch))]))
      return -1
    }
  const names = [
    'entry',
    'delta',
    'dropped',
    'snapshot',
    'snapshotEntry',
    'follow',
    'unfollow',
    'check',
    'complete',
    'transfer',
    'invalidated',
    'keepIndexes',
  ]
  const withKey =
    (name: string) =>
    (buffer: Buffer, start: number, end: number, ...rest: unknown[]) =>
      note(name)(buffer.subarray(start, end), ...rest)
  const events = Object.assign(new Recorder(), Object.fromEntries(names.map((name) => [name, note(name)])), {
    accessed: withKey('accessed'),
    changed: withKey('changed'),
    marked: withKey('marked'),
  })
  const receiver: ReplicationReceiver = new ReplicationReceiver(A, new FakeClock(), events)
  receiver.received(message)
  return heard
}

function frame(write: (frames: FrameWriter) => void): Sample {
  const encode = (): Buffer => {
    const frames = new FrameWriter()
    write(frames)
    return frames.finish(2, 1, stamp(3), PROGRESS)
  }
  return { encode, decode: eventsOf }
}

function ack(fields: Partial<StreamAck>): Sample {
  const memory = { freeBytes: 4, availableBytes: 5, snapshotBytes: 6, previousEpochMs: MS, isOverLimit: !fields.status }
  return sample(
    (out) => out.raw(encodeAck({ epoch: 1, sequence: 2, sentMs: 3, status: null, memory, ...fields })),
    decodeAck,
  )
}

/** Runs `act` on a member that is connected only to `A`, and returns what the member sends. */
function sentBy(act: (calls: Calls, relay: Relay, receive: (message: Buffer) => void) => void): Buffer {
  const clock = new FakeClock()
  const calls = new Calls(clock, SILENT)
  const sent = new ByteWriter()
  const link = calls.dialled({
    peer: A,
    channel: 'request',
    queuedBytes: 0,
    send: (bytes) => sent.raw(bytes),
    close: ignore,
  })
  act(calls, new Relay({ calls, clock, random: new SeededRandom(1), others: () => [A, B] }), link.message)
  clock.advance(1)
  return sent.toBuffer()
}

/** Calls that a member sends. Their meaning is what their receiver sends back. */
function envelope(send: (calls: Calls, relay: Relay) => void): Sample {
  const decode = (bytes: Buffer): string =>
    sentBy((calls, _relay, receive) => {
      calls.handle(CallKind.LOCK, (_from, body, respond) => respond?.(body))
      receive(bytes)
    }).toString('hex')
  return { encode: () => sentBy(send), decode }
}

const GOSSIP = new Codec('jackdaw', 2)
const META: MemberMeta = {
  peerAddress: '10.0.0.1:7947',
  uid: 'uid',
  zone: 'zone',
  leaving: false,
  decommissioned: false,
  passesData: false,
  withdrawn: false,
  tableVersion: 1,
  protocolMin: 2,
  protocolMax: 3,
  featureLevel: 4,
  maxFeatureLevel: 5,
  replicas: 12,
  protocolPorts: { http: 6, resp: 7, cluster: 8, text: 9, grpc: 10 },
}

function recordOf(state: MemberRecord['state'], flag: keyof MemberMeta): MemberRecord {
  const meta = { ...META, [flag]: true }
  const own = { ...A, processId: 1, incarnation: 2, state, address: '10.0.0.1:7946', suspectedBy: 'b' }
  return { ...own, confirmedGone: state === 'dead', meta, metaBytes: encodeMeta(meta), extra: text('later') }
}

function packet(message: GossipMessage): Sample {
  return {
    encode: () => GOSSIP.encodePacket([encodeMessage(message)], 'b'),
    decode: (bytes) => GOSSIP.decodePacket(bytes, 'b'),
  }
}

function exchange(message: ExchangeMessage): Sample {
  return { encode: () => GOSSIP.encodeExchange(message), decode: (bytes) => GOSSIP.decodeExchange(bytes) }
}

export const SAMPLES: Readonly<Record<string, Sample>> = {
  entry: entry(ENTRY),
  'entry with expiry and tags': entry(FULL_ENTRY),
  tombstone: entry(entryOf({ tombstone: true })),
  term: sample((out) => encodeTerm(out, TERM), decodeTerm),
  'slots as a bitmap': sample((out) => SlotSet.all().removeAll(SLOTS).encode(out), SlotSet.decode),
  'rules for tags': sample(
    (out) => encodeTagRules(out, [{ ...stamp(1), hash: hashTag(1, text('red')) }]),
    decodeTagRules,
  ),
  'record of copies': {
    encode: () =>
      encodeSlotStatus(SLOTS, () => ({
        term: null,
        copy: { term: TERM, position: stamp(7), isComplete: true, isRestored: false },
        inSync: { ...stamp(8), term: TERM, members: ['a', 'b'], voters: 3 },
        since: 'left',
      })),
    decode: (bytes) => decodeSlotStatus(bytes).get(1),
  },
  // `directories.test.ts` reads all these records.
  'file with every record': {
    encode: () => {
      const batch = new BatchWriter()
      batch.entry(ENTRY)
      batch.delta(ENTRY, DELTA)
      batch.rule(RULE)
      batch.slotDropped(1)
      batch.dropped(ENTRY)
      batch.tagRules([{ ...stamp(2), hash: 3 }])
      batch.featureLevel(4)
      batch.memoryLimit(5)
      batch.copies(text('copies'), true)
      batch.held(6)
      batch.released(7)
      batch.holdsAbandoned()
      return Buffer.concat([fileHeader({ clusterId: 'jackdaw', name: 'a', unshardedDatabases: 2 }), ...batch.finish()])
    },
  },

  'frame: entry': frame((frames) => frames.entry(ENTRY)),
  'frame: drop': frame((frames) => frames.drop(ENTRY, true)),
  'frame: follow': frame((frames) => frames.follow(TERM, CHECKS, true)),
  'frame: unfollow': frame((frames) => frames.unfollow(SLOTS)),
  'frame: compare': frame((frames) => frames.check(TERM, CHECKS)),
  'frame: in sync': frame((frames) => frames.complete(TERM, CHECKS)),
  'frame: transfer': frame((frames) => frames.transfer(7, TERM, SLOTS)),
  'frame: no-op': frame((frames) => frames.noOp()),
  'frame: changes': frame((frames) => frames.change(entryOf({ origin: 'client' }), 3)),
  'frame: delta': frame((frames) => frames.delta(ENTRY, DELTA)),
  'frame: rule for a prefix': frame((frames) => frames.rule(RULE)),
  'frame: rule for a database': frame((frames) => frames.rule({ scope: 'database', database: 2, ...stamp(1) })),
  'frame: accesses': frame((frames) => frames.access(ENTRY, 7)),
  'frame: unit': frame((frames) => {
    frames.beginUnit()
    frames.entry(ENTRY)
    frames.endUnit()
  }),
  'frame: commit mark': frame((frames) => frames.commitMark(encodeMark('a 1', 2))),
  'frame: snapshot': frame((frames) => {
    frames.beginSnapshot(slotOf(ENTRY.key), true)
    frames.snapshotEntry(ENTRY, 7)
    frames.endSnapshot()
  }),
  heartbeat: {
    encode: () => heartbeat(1, 2, stamp(3), PROGRESS),
    decode: (bytes) => decodeProgress(new ByteReader(bytes, MESSAGE_HEADER_BYTES)),
  },
  acknowledgement: ack({ observes: true, refused: SLOTS }),
  'acknowledgement with all parts': ack({
    status: { complete: SLOTS, otherPrimary: SlotSet.of([2]) },
    refused: SlotSet.of([3]),
    declined: SlotSet.of([4]),
    wantsHeartbeat: true,
    evictBytes: 7,
    reads: text('\x00\x03key'),
  }),

  'calls and a notification': envelope((calls) => {
    calls.call('a', CallKind.LOCK, text('answered'), 1000, ignore)
    calls.call('a', CallKind.UNLOCK, text('refused'), 1000, ignore)
    calls.tell('a', CallKind.TERMS, text('told'))
  }),
  'relayed call': envelope((_calls, relay) => relay.call('b', CallKind.LOCK, text('body'), 1000, ignore)),

  operation: request(CallKind.OPERATION, SET),
  'operation with options': request(CallKind.OPERATION, FULL_OPERATION),
  transaction: request(CallKind.TRANSACTION, GET, operationOf(Op.Set, { origin: 'client', ack: AckMode.Replica })),
  batch: sample(
    (out) => {
      const batch = new Batch().open('a', 'plain', 1, 0, 0)
      batch.add(operationOf(Op.Set), 1, ignore)
      batch.add(operationOf(Op.Get), 2, ignore)
      out.raw(batch.body(MS))
    },
    (from) => [from.u16(), from.u48(), [1, 2].map(() => [from.u16(), readOperation(from, new Operation())])],
  ),
  'batch with units': sample(
    (out) => {
      const batch = new Batch().open('a', 'plain', 1, 0, 0)
      const unit = { slot: 1, bytes: 0, writes: true, ack: AckMode.Local, account: {}, batch: 0 }
      for (const kind of [CallKind.TRANSACTION, CallKind.FUNCTION])
        batch.addUnit({ request: { kind } as RemoteRequest, unit }, text('call'))
      out.raw(batch.body(MS))
    },
    (from) => [from.u16(), from.u48(), [1, 2].map(() => [from.u16(), readOperation(from, new Operation())])],
  ),
  'responses of a batch': sample(
    (out) => {
      const responses = new MemberBatchResponses(out)
      responses.bulk(FULL_ENTRY.value, 0, 0, FULL_ENTRY)
      responses.nil()
      responses.ok(ENTRY, false)
    },
    (from) => [from.u8(), readValue(from, new Entry(), new Result()), [1, 2].map(() => [from.u8(), readOutcome(from)])],
  ),
  outcome: outcome({
    ...stamp(1),
    writer: 'a',
    existed: true,
    entry: ENTRY,
    length: 2,
    count: 3,
    usage: { memoryBytes: 4, idleMs: 5, frequency: 6 },
    token: { ...stamp(7), writer: 'b' },
  }),
  'outcome with a change': outcome({ length: 2, changedAgoUs: 3 }),
  'outcome with an error': outcome({ error: 'BUSY', requirementMet: true }),
  error: sample(
    (out) => writeError(out, new CacheError('BUSY', 'why')),
    (from) => [from.u8(), readError(from)],
  ),
  'term of a refusal': sample((out) => KNOWN_TERM.write(out, TERM), KNOWN_TERM.read),
  'no room': { encode: () => encodeError(new NoRoomError(7)) },
  'window full': { encode: () => encodeWindowFull(7) },
  function: { encode: () => encodeFunction(FUNCTION), decode: decodeFunction },
  'function with its use of keys': {
    encode: () => encodeFunction({ ...FUNCTION, keyUse: 'repeatable' }),
    decode: decodeFunction,
  },
  'parts with a record and guards': {
    encode: () =>
      PARTS.request.encode({
        ...PARTS_CALL,
        parts: [{ ...PART, isOperations: true }],
        record: text('record'),
        guards: [[text('key'), 8]],
      }),
    decode: PARTS.request.decode,
  },
  'parts near a limit': partsResponse({
    results: [],
    error: null,
    isFull: false,
    isDiskFailing: false,
    isNearLimit: true,
    recovers: true,
    sentBytes: 6,
  }),
  parts: { encode: () => PARTS.request.encode(PARTS_CALL), decode: PARTS.request.decode },
  'results of parts': partsResponse({
    results: [text('one'), text('two')],
    error: new CacheError('NOT_CONFIRMED', 'why'),
    isFull: true,
    isDiskFailing: false,
    sentBytes: 6,
  }),
  'refusal of parts': partsResponse({ moved: new Map([[TERM, [1, 2]]]) }),
  'error of parts': partsResponse(new CacheError('NO_REPLICAS', 'why')),
  'function: commands': {
    encode: () => {
      const command = { args: argumentsOf([text('GET'), text('key')]), database: 1 } as UnitCommand
      return atomic.encodeCall({
        protocol: 3,
        watches: [{ key: text('watched'), ...stamp(2), writer: 'a' }],
        commands: [command],
      })
    },
    decode: (bytes) => {
      const request = atomic.decodeRequest(new ByteReader(bytes, 1), (script) => script)
      return { ...request, commands: Array.from(request.commands, (_, i) => request.commands.at(i)) }
    },
  },
  'function: replies': {
    encode: () => atomic.encodeResult([text('+OK')]),
    decode: (bytes) => atomic.decodeResult(bytes, 1),
  },
  'function: reply of a script with the keys that it has read': {
    encode: () => {
      const keys = new ReadKeys()
      keys.remember('key')
      return keys.prependTo(text('+OK'))
    },
    decode: splitReadKeys,
  },
  'function: script': {
    encode: () =>
      encodeScript(
        {
          script: parseScript(text('return 1')),
          user: 'user',
          keys: [text('a'), text('b')],
          args: [text('argument')],
          protocol: 3,
        },
        true,
        true,
      ),
  },

  'gossip: ping': packet({ type: 'ping', sequence: 1, target: B, source: A }),
  'gossip: ping request': packet({
    type: 'ping-request',
    sequence: 1,
    target: B,
    address: '10.0.0.2:7946',
    nackAfterMs: 2,
    triesPort: true,
  }),
  'gossip: ack': packet({ type: 'ack', sequence: 1, from: A, clock: { clockMs: MS, wallMs: MS + 1, settled: true } }),
  'gossip: nack': packet({ type: 'nack', sequence: 1, isPortClosed: true }),
  'gossip: member': packet({ type: 'member', record: recordOf('alive', 'passesData') }),
  'gossip: push/pull': exchange({
    type: 'push-pull',
    source: A,
    receiver: 'b',
    records: [recordOf('suspect', 'leaving'), recordOf('dead', 'withdrawn'), recordOf('left', 'decommissioned')],
  }),
  'gossip: echo': exchange({ type: 'echo', target: B, padding: text('padding') }),
  'gossip: signature': {
    encode: () =>
      new KeyRing(SecretKeys.parse([text('a key of the members').toString('base64')]), true).sign(
        'packet',
        text('packet'),
      ),
  },
}
