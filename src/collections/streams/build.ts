/** Builds a stream with all its parts at once, for RESTORE. */
import { MalformedError } from '../../lib/bytes.ts'
import { ValueKind } from '../../model/item.ts'
import { Collection } from '../collection.ts'
import { bytesForName, type Consumer, type Group, Groups, PENDING_BYTES, type Pending } from './groups.ts'
import { mostBytesOf } from './node.ts'
import { Progress } from './progress.ts'
import { compareIds, HEAD_BYTES, LOWEST_ID, MAX_PLAIN_BYTES, Stream } from './stream.ts'

interface ConsumerParts extends Pick<Consumer, 'name' | 'seenMs' | 'activeMs'> {
  readonly pending: readonly Omit<Pending, 'consumer'>[]
}

interface GroupParts extends Pick<Group, 'name' | 'lastId'> {
  /**
   * The number of entries that the group has read. If it is `null`, the number is derived from the
   * group's last delivered ID where possible.
   */
  readonly entriesRead: number | null
  readonly consumers: readonly ConsumerParts[]
}

export interface StreamParts extends Pick<Stream, 'lastId' | 'maxDeletedId' | 'entriesAdded'> {
  /**
   * The entries in ascending order of their IDs. `fields` has their names and values as encoded
   * strings.
   */
  readonly entries: readonly { readonly id: Buffer; readonly fields: Buffer }[]
  readonly groups: readonly GroupParts[]
}

const collection = new Collection()

/**
 * Builds a stream in a collection that is reused by the next call. Throws `MalformedError` if the
 * parts are inconsistent.
 */
export function buildStream(parts: StreamParts): Collection {
  if (parts.entriesAdded < parts.entries.length) throw new MalformedError('a stream has more entries than were added')
  reserve(parts)
  const stream = new Stream().open(collection)
  stream.save()
  let previous = LOWEST_ID
  for (const { id, fields } of parts.entries) {
    if (compareIds(id, previous) <= 0 || compareIds(id, parts.lastId) > 0)
      throw new MalformedError('the IDs of a stream are not in order')
    stream.append(id, fields)
    previous = id
  }
  if (stream.plainBytes > MAX_PLAIN_BYTES) throw new MalformedError('the stream is too large')
  parts.lastId.copy(stream.lastId)
  parts.maxDeletedId.copy(stream.maxDeletedId)
  stream.entriesAdded = parts.entriesAdded
  for (const group of parts.groups) addGroup(stream, group)
  stream.save()
  collection.finish()
  return collection
}

function reserve({ entries, groups }: StreamParts): void {
  let items = 1 + entries.length
  let bytes = entries.reduce((sum, { fields }) => sum + mostBytesOf(fields.length), HEAD_BYTES)
  for (const { name, consumers } of groups) {
    items++
    bytes += bytesForName(name)
    for (const consumer of consumers) {
      items += 2 + 2 * consumer.pending.length
      bytes += bytesForName(consumer.name) + PENDING_BYTES * consumer.pending.length
    }
  }
  collection.create(ValueKind.Stream).edit(items, bytes)
}

function addGroup(stream: Stream, { name, lastId, entriesRead, consumers }: GroupParts): void {
  const groups = new Groups(stream)
  if (groups.find(name) !== null) throw new MalformedError('a group occurs twice')
  const group = groups.create(name, lastId, entriesRead ?? new Progress(stream).entriesUpTo(lastId))
  for (const { name, seenMs, activeMs, pending } of consumers) {
    if (groups.findConsumer(group, name) !== null) throw new MalformedError('a consumer occurs twice')
    const consumer = groups.createConsumer(group, name, seenMs)
    for (const one of pending) {
      if (groups.findPending(group, one.id) !== null) throw new MalformedError('an entry is pending twice')
      groups.changePending(group, null, { ...one, consumer: consumer.number })
    }
    groups.saveConsumer({ ...consumer, activeMs, pending: pending.length })
    group.pending += pending.length
  }
  groups.save(group)
}
