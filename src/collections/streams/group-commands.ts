/**
 * Commands on the consumer groups of a stream. Their first argument is the name of a group. A
 * refused command encodes a `StreamRefusal` in `count`. Numbers in arguments and results are
 * decimal.
 *
 * A write that depends on the current time has that time as an extra argument before the group. A
 * request from a client leaves it empty. The primary fills in its own time before it replicates the
 * command.
 */
import { ByteWriter, MalformedError } from '../../lib/bytes.ts'
import { type CodeOf, codes, flags, tableOf } from '../../lib/codes.ts'
import type { ErrorCode } from '../../model/errors.ts'
import { ValueKind } from '../../model/item.ts'
import { EventCode } from '../../model/key-event.ts'
import { type Call, type CollectionCommand, MAX_RESULT_BYTES, readRow, writeRow } from '../call.ts'
import { NoSpaceError } from '../collection.ts'
import { writeString } from '../item-encoding.ts'
import { Deliveries } from './deliveries.ts'
import { addNumbers, chargeIds, idFrom, refuse, StreamRefusal } from './entry-commands.ts'
import { bytesForName, type Consumer, type Group, Groups, type Pending, UNKNOWN } from './groups.ts'
import { Progress } from './progress.ts'
import { compareIds, HEAD_BYTES, LOWEST_ID, Stream } from './stream.ts'

export const GroupCommand = codes('GroupCommand', {
  /**
   * Creates a group. Arguments: group, its last delivered ID (empty: the last ID of the stream),
   * the number of entries read, and 1 to create the stream if it is missing.
   */
  Create: 130,
  /**
   * Sets the position of a group. Arguments: group, its last delivered ID (empty: the last ID of
   * the stream), and the number of entries read.
   */
  SetId: 131,
  Destroy: 132,
  /** Creates a consumer. Arguments: time, group, consumer. `count` is 1 if it is new. */
  CreateConsumer: 133,
  /**
   * Deletes a consumer. Arguments: group, consumer. `count` is the number of its pending entries.
   */
  DeleteConsumer: 134,
  /**
   * Returns the entries that the group has not read yet. Arguments: time, group, consumer, limit,
   * and 1 for NOACK.
   */
  Read: 135,
  /**
   * Returns a consumer's pending entries after an ID. An entry that was deleted from the stream has
   * null in place of its fields. Arguments: time, group, consumer, limit, ID.
   */
  ReadAgain: 136,
  /**
   * Acknowledges entries. Arguments: group, IDs. `count` is the number of those that were pending.
   */
  Acknowledge: 137,
  /**
   * Implements XCLAIM, and returns the claimed entries. Arguments: time, group, consumer, minimum
   * idle time, `ClaimOption` flags, delivery time, delivery count or -1, the ID of the option
   * LASTID, and the IDs to claim.
   */
  Claim: 138,
  /**
   * Implements XAUTOCLAIM. Arguments: time, group, consumer, minimum idle time, `ClaimOption`
   * flags, first ID, limit. Returns the claimed entries (`count` is their number), then the ID to
   * continue from or 0-0, and then the IDs of pending entries that were deleted from the stream.
   */
  ClaimIdle: 139,
  /**
   * Lists pending entries, each with ID, consumer, delivery time, idle time and delivery count.
   * Arguments: group, lowest ID, highest ID, limit, minimum idle time, and optionally a consumer.
   */
  Pending: 140,
  /**
   * Returns the first and the last pending ID of a group, and each consumer with its number of
   * pending entries. `count` is the number of pending entries in the whole group.
   */
  PendingSummary: 141,
  /**
   * Lists the consumers of a group, each with name, pending count, seen time, active time, idle
   * time and inactive time.
   */
  Consumers: 142,
  /**
   * Lists all groups, each with name, last ID, number of consumers, pending count, entries read and
   * lag. Has no arguments.
   */
  List: 143,
  /**
   * Checks that the stream and the group exist, and changes nothing. The command is refused if
   * either is missing.
   */
  Check: 144,
})
export type GroupCommand = CodeOf<typeof GroupCommand>

export const ClaimOption = flags('ClaimOption', {
  /** The option FORCE: entries are claimed even if they are not pending. */
  Force: 1,
  /**
   * The option JUSTID: the results have null in place of each entry's fields, and the claim does
   * not increase the delivery count.
   */
  JustId: 2,
  /** The argument for the delivery time is an idle time in ms, and not a time since 1970. */
  IsIdleTime: 4,
})

/**
 * XAUTOCLAIM examines at most this many pending entries for each entry that it is asked to claim,
 * as in Redis.
 */
const ATTEMPTS_PER_CLAIM = 10
/**
 * The most entries that one XREADGROUP or XAUTOCLAIM delivers, even if the client asks for more.
 * Higher: the command blocks the primary and its replicas for longer, by about 30 ms per thousand
 * entries.
 */
const MAX_DELIVERIES = 5000
/**
 * If XREADGROUP finds no new entries, it updates the time at which the consumer was last seen only
 * if that time is at least this old. Higher: polling consumers cause fewer writes, but their
 * reported idle times are too long by up to this much.
 */
const SEEN_PRECISION_MS = 50

const stream = new Stream()
const groups = new Groups(stream)

type GroupHandler = (call: Call, group: Group, nowMs: number) => ErrorCode | null

function onGroup(call: Call, run: GroupHandler, nowMs: number): ErrorCode | null {
  if (call.collection.length === 0) return refuse(call, StreamRefusal.NoStream)
  stream.open(call.collection)
  const group = groups.find(call.args.bytes())
  return group === null ? refuse(call, StreamRefusal.NoGroup) : run(call, group, nowMs)
}

function reading(run: GroupHandler): CollectionCommand {
  return readRow(ValueKind.Stream, (call) => onGroup(call, run, Math.floor(call.nowMs)))
}

function writing(event: EventCode, run: GroupHandler): CollectionCommand {
  return writeRow(ValueKind.Stream, event, (call) => onGroup(call, run, 0))
}

function withTime(code: GroupCommand, event: EventCode, run: GroupHandler): CollectionCommand {
  return writeRow(ValueKind.Stream, event, (call) => {
    const given = call.args.bytes().toString('latin1')
    const time = given === '' ? String(Math.floor(call.nowMs)) : given
    if (!/^\d{1,15}$/.test(time)) throw new MalformedError('expected a time')
    if (given === '') call.effect = Buffer.concat([Buffer.of(code, time.length), Buffer.from(time), call.args.rest()])
    return onGroup(call, run, Number(time))
  })
}

function readPosition({ args }: Call): Pick<Group, 'lastId' | 'entriesRead'> {
  const given = args.bytes()
  const lastId = Buffer.from(given.length === 0 ? stream.lastId : idFrom(given))
  return { lastId, entriesRead: args.integer() }
}

function create(call: Call): null {
  const { args, collection } = call
  stream.open(collection)
  const name = args.bytes()
  const { lastId, entriesRead } = readPosition(call)
  if (args.integer() !== 1 && collection.length === 0) return refuse(call, StreamRefusal.NoStream)
  if (groups.find(name) !== null) return refuse(call, StreamRefusal.GroupExists)
  collection.edit(2, HEAD_BYTES + bytesForName(name))
  groups.create(name, lastId, entriesRead)
  return saved(call)
}

function setId(call: Call, group: Group): null {
  const position = readPosition(call)
  call.collection.edit(0, 0)
  groups.save({ ...group, ...position })
  return saved(call)
}

function destroy(call: Call, group: Group): null {
  call.collection.edit(0, 0)
  groups.destroy(group)
  call.count = 1
  return saved(call)
}

function createConsumer(call: Call, group: Group, nowMs: number): null {
  const name = call.args.bytes()
  if (groups.findConsumer(group, name) !== null) return null
  call.collection.edit(2, bytesForName(name))
  groups.createConsumer(group, name, nowMs)
  call.count = 1
  return saved(call)
}

function deleteConsumer(call: Call, group: Group): null {
  const consumer = groups.findConsumer(group, call.args.bytes())
  if (consumer === null) return null
  call.collection.edit(0, 0)
  groups.deleteConsumer(group, consumer)
  call.count = consumer.pending
  return saved(call)
}

function saved(call: Call): null {
  stream.save()
  call.changed = true
  return null
}

/**
 * Implements XREADGROUP for new entries. If there is too little memory to record the entries as
 * pending, retries with half as many. Failing instead would leave the stream stuck, because only
 * its consumers can drain it.
 */
function read(call: Call, group: Group, nowMs: number): ErrorCode | null {
  const { args, collection } = call
  const name = args.bytes()
  let limit = Math.min(args.integer(), MAX_DELIVERIES)
  const isAcknowledged = args.integer() === 1
  for (;;) {
    try {
      return deliver(call, { ...group }, nowMs, name, limit, isAcknowledged)
    } catch (error) {
      if (!(error instanceof NoSpaceError) || limit <= 1) throw error
    }
    limit >>= 1
    stream.open(collection.open(collection.buffer, collection.start, collection.end))
    call.results.reset()
    const effect = new ByteWriter().u8(GroupCommand.Read)
    for (const arg of [nowMs, group.name, name, limit, Number(isAcknowledged)])
      writeString(effect, typeof arg === 'number' ? Buffer.from(String(arg)) : arg)
    call.effect = effect.toBuffer()
  }
}

function deliver(
  call: Call,
  group: Group,
  nowMs: number,
  name: Buffer,
  limit: number,
  isAcknowledged: boolean,
): ErrorCode | null {
  const deliveries = new Deliveries(call, stream, group)
  const consumer = deliveries.by(name, nowMs)
  const ids: Buffer[] = []
  for (let more = stream.seekAfter(group.lastId); more && ids.length < limit; more = stream.next()) {
    ids.push(Buffer.from(stream.entry.id))
    // Stop if the reply is full. The next command reads the remaining entries.
    if (!deliveries.returnEntry(stream.entry.id, stream.entry.fields())) break
  }
  if (ids.length === 0 && consumer !== null && nowMs - consumer.seenMs < SEEN_PRECISION_MS) return null
  const progress = new Progress(stream)
  for (const id of ids) {
    progress.advance(group, id)
    if (isAcknowledged) continue
    deliveries.change(id, deliveries.find(id), { id, consumer: deliveries.consumer, deliveredMs: nowMs, deliveries: 1 })
    deliveries.isActive = true
  }
  return deliveries.apply()
}

function readAgain(call: Call, group: Group, nowMs: number): ErrorCode | null {
  const { args } = call
  const deliveries = new Deliveries(call, stream, group)
  const consumer = deliveries.by(args.bytes(), nowMs)
  let left = Math.min(args.integer(), MAX_DELIVERIES)
  const after = idFrom(args.bytes())
  for (const id of consumer === null ? [] : groups.idsOf(consumer, after)) {
    if (compareIds(id, after) === 0) continue
    if (left-- <= 0) break
    const before = deliveries.find(id) as Pending
    const exists = stream.find(id)
    if (exists) deliveries.change(id, before, { ...before, deliveredMs: nowMs, deliveries: before.deliveries + 1 })
    if (!deliveries.returnEntry(id, exists ? stream.entry.fields() : null)) break
  }
  return deliveries.apply()
}

function acknowledge(call: Call, group: Group): ErrorCode | null {
  const deliveries = new Deliveries(call, stream, group)
  chargeIds(call)
  while (call.args.hasMore) {
    const id = idFrom(call.args.bytes())
    const before = deliveries.find(id)
    if (before === null) continue
    deliveries.change(id, before, null)
    call.count++
  }
  return call.count === 0 ? null : deliveries.apply()
}

/** The logic that XCLAIM and XAUTOCLAIM have in common. */
class Claim extends Deliveries {
  readonly minIdleMs: number
  readonly options: number
  deliveredMs: number
  /**
   * The delivery count to set for claimed entries. If it is negative, their count is incremented
   * instead.
   */
  deliveries = UNKNOWN
  readonly #nowMs: number

  constructor(call: Call, group: Group, nowMs: number) {
    super(call, stream, group)
    this.by(call.args.bytes(), nowMs)
    this.minIdleMs = call.args.integer()
    this.options = call.args.integer()
    this.deliveredMs = nowMs
    this.#nowMs = nowMs
  }

  /**
   * Claims one entry for the consumer, if it is eligible. If the stream no longer has the entry,
   * removes it from the pending entries.
   */
  take(id: Buffer, before: Pending | null): 'claimed' | 'deleted' | 'skipped' | 'too long' {
    if (!stream.find(id)) {
      this.change(id, before, null)
      return 'deleted'
    }
    if (before === null && (this.options & ClaimOption.Force) === 0) return 'skipped'
    if (before !== null && this.minIdleMs > 0 && this.#nowMs - before.deliveredMs < this.minIdleMs) return 'skipped'
    const isJustId = (this.options & ClaimOption.JustId) !== 0
    const deliveries = this.deliveries >= 0 ? this.deliveries : (before?.deliveries ?? 1) + (isJustId ? 0 : 1)
    this.change(id, before, { id, consumer: this.consumer, deliveredMs: this.deliveredMs, deliveries })
    this.isActive = true
    return this.returnEntry(id, isJustId ? null : stream.entry.fields()) ? 'claimed' : 'too long'
  }
}

function claim(call: Call, group: Group, nowMs: number): ErrorCode | null {
  const { args } = call
  const claimed = new Claim(call, group, nowMs)
  const deliveredMs = (claimed.options & ClaimOption.IsIdleTime) === 0 ? args.integer() : nowMs - args.integer()
  if (deliveredMs >= 0 && deliveredMs < nowMs) claimed.deliveredMs = deliveredMs
  claimed.deliveries = args.integer()
  const lastId = idFrom(args.bytes())
  if (compareIds(lastId, group.lastId) > 0) group.lastId = lastId
  chargeIds(call)
  while (args.hasMore) {
    const id = idFrom(args.bytes())
    if (claimed.take(id, claimed.find(id)) === 'too long') return 'MESSAGE_TOO_LARGE'
  }
  return claimed.apply()
}

function claimIdle(call: Call, group: Group, nowMs: number): ErrorCode | null {
  const { args, results } = call
  const claimed = new Claim(call, group, nowMs)
  const from = idFrom(args.bytes())
  let left = Math.min(args.integer(), MAX_DELIVERIES)
  let attempts = left * ATTEMPTS_PER_CLAIM
  let next = LOWEST_ID
  const deleted: Buffer[] = []
  for (const pending of groups.pendingOf(group, from)) {
    if (left <= 0 || attempts-- <= 0) {
      next = pending.id
      break
    }
    const result = claimed.take(pending.id, pending)
    if (result === 'skipped') continue
    left = result === 'too long' ? 0 : left - 1
    if (result === 'deleted') deleted.push(pending.id)
    else call.count++
  }
  for (const id of [next, ...deleted]) writeString(results, id)
  return claimed.apply()
}

function listPending(call: Call, group: Group, nowMs: number): ErrorCode | null {
  const { args, results } = call
  const [low, high] = [idFrom(args.bytes()), idFrom(args.bytes())]
  let left = args.integer()
  const minIdleMs = args.integer()
  const only = args.hasMore ? groups.findConsumer(group, args.bytes()) : undefined
  if (only === null) return null
  const all =
    only === undefined
      ? groups.pendingOf(group, low)
      : groups.idsOf(only, low).map((id) => groups.findPending(group, id) as Pending)
  let consumer: Consumer | undefined
  for (const pending of all) {
    if (left <= 0 || compareIds(pending.id, high) > 0) break
    const idleMs = Math.max(0, nowMs - pending.deliveredMs)
    if (idleMs < minIdleMs) continue
    left--
    if (consumer?.number !== pending.consumer) consumer = groups.consumer(pending.consumer)
    writeString(results, pending.id)
    writeString(results, consumer.name)
    addNumbers(call, pending.deliveredMs, idleMs, pending.deliveries)
    if (results.length > MAX_RESULT_BYTES) return 'MESSAGE_TOO_LARGE'
  }
  return null
}

function summarizePending(call: Call, group: Group): null {
  const [first] = groups.pendingOf(group)
  call.count = group.pending
  if (first === undefined) return null
  writeString(call.results, first.id)
  writeString(call.results, groups.lastPending(group).id)
  for (const { name, pending } of groups.ownersOf(group)) {
    writeString(call.results, name)
    addNumbers(call, pending)
  }
  return null
}

function listConsumers(call: Call, group: Group, nowMs: number): null {
  for (const { name, pending, seenMs, activeMs } of groups.consumersOf(group)) {
    const inactiveMs = activeMs === UNKNOWN ? UNKNOWN : Math.max(0, nowMs - activeMs)
    writeString(call.results, name)
    addNumbers(call, pending, seenMs, activeMs, Math.max(0, nowMs - seenMs), inactiveMs)
  }
  return null
}

function listGroups(call: Call): null {
  if (call.collection.length === 0) return refuse(call, StreamRefusal.NoStream)
  const progress = new Progress(stream.open(call.collection))
  for (const group of groups.all()) {
    writeString(call.results, group.name)
    writeString(call.results, group.lastId)
    addNumbers(call, groups.countConsumers(group), group.pending, group.entriesRead, progress.lagOf(group))
  }
  return null
}

export const GROUP_COMMANDS = tableOf(GroupCommand, {
  Create: writeRow(ValueKind.Stream, EventCode.StreamCreateGroup, create),
  SetId: writing(EventCode.StreamSetGroupId, setId),
  Destroy: writing(EventCode.StreamDestroyGroup, destroy),
  CreateConsumer: withTime(GroupCommand.CreateConsumer, EventCode.StreamCreateConsumer, createConsumer),
  DeleteConsumer: writing(EventCode.StreamDeleteConsumer, deleteConsumer),
  Read: withTime(GroupCommand.Read, EventCode.StreamDelivery, read),
  ReadAgain: withTime(GroupCommand.ReadAgain, EventCode.StreamDelivery, readAgain),
  Acknowledge: writing(EventCode.StreamDelivery, acknowledge),
  Claim: withTime(GroupCommand.Claim, EventCode.StreamDelivery, claim),
  ClaimIdle: withTime(GroupCommand.ClaimIdle, EventCode.StreamDelivery, claimIdle),
  Pending: reading(listPending),
  PendingSummary: reading(summarizePending),
  Consumers: reading(listConsumers),
  List: readRow(ValueKind.Stream, listGroups),
  Check: reading(() => null),
})
