/** The values of `largest-values.ts`. They are built here, because commands would take minutes. */
import {
  type BuiltCollection,
  buildCollection,
  Collection,
  ItemBuffer,
  MAX_COLLECTION_BYTES,
  Stream,
  StreamBuilder,
} from '../../src/collections/index.ts'
import { MAX_PLAIN_BYTES } from '../../src/collections/streams/stream.ts'
import { argumentsOf } from '../../src/commands/arguments.ts'
import { dumpValue } from '../../src/commands/table/dump/rdb-value.ts'
import { Entry, ValueKind } from '../../src/model/entry.ts'
import { HyperLogLog, hashElements } from '../../src/model/hyperloglog.ts'
import type { CollectionKind } from '../../src/model/item.ts'
import { streamId } from '../../src/model/stream-id.ts'

/** Returns the item with a number, as latin1. */
export type Item = (i: number) => string

export interface Shape {
  readonly name: string
  /** Selects the cases. */
  readonly type: string
  readonly item: Item
  readonly build: (count: number) => Entry
  /** The count, if the limit for collections does not decide it. */
  readonly count?: number
  /** The share of the largest size. Such a value shows the slowest commands that succeed. */
  readonly share?: number
}

/** Below `maxValueBytes` in the chart's pod, which also limits the arguments of a write. */
export const REQUEST_BYTES: number = 16 * 2 ** 20 - 2 ** 16
/** A collection accepts writes up to 99 % of its limit. */
const FULL_SHARE = 0.98
/** A size is extrapolated from a value that has at least this share of it. */
const SAMPLE_SHARE = 1 / 64

const empty: Item = () => ''
const smallest: Item = (i) => String.fromCharCode(i & 255, (i >>> 8) & 255, i >>> 16)
const number: Item = (i) => String(Math.imul(i + 1, 0x9e3779b1) >>> 0)
const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1')
const idOf = (i: number): Buffer => streamId(1n, BigInt(i))

/** `scale` is the share of the real limits that values and requests use. */
export function shapesOf(scale: number): Shape[] {
  // The long common prefix makes comparisons slow.
  const large: Item = (i) => number(i).padStart(scale * 1e6, '0')
  const longest: Item = () => 'x'.repeat(scale * REQUEST_BYTES)
  const collections = (type: string, kind: CollectionKind, least: Item): Shape[] =>
    [
      { name: `${type} of smallest items`, item: least },
      { name: `${type} of large items`, item: large },
      { name: `${type} of numbers`, item: number, share: 1 / 5 },
    ].map((shape) => ({ ...shape, type, build: (count) => collection(kind, count, shape.item) }))
  const streams = (name: string, item: Item, words: number): Shape => ({
    name: `stream of ${name}`,
    type: 'stream',
    item,
    build: (entries) => stream({ entries, fields: encode(ValueKind.List, words, (i) => (i % 2 === 0 ? '' : item(i))) }),
  })
  const groups = (name: string, build: Shape['build']): Shape => ({
    name: `stream of ${name}`,
    type: 'consumers',
    item: smallest,
    build,
  })
  return [
    { name: 'string', type: 'string', item: longest, count: 1, build: () => new Entry().setValue(bytesOf(longest(0))) },
    { name: 'HyperLogLog', type: 'HyperLogLog', item: number, count: 100_000, build: hyperLogLog },
    ...collections('list', ValueKind.List, empty),
    ...collections('set', ValueKind.Set, smallest),
    ...collections('hash', ValueKind.Hash, smallest),
    {
      name: 'hash of one field',
      type: 'long field',
      item: longest,
      count: 1,
      build: () =>
        entryOf(
          buildCollection(
            ValueKind.Hash,
            encode(ValueKind.List, 2, (i) => (i === 0 ? 'm' : longest(i))),
          ),
        ),
    },
    ...collections('sorted set', ValueKind.SortedSet, smallest),
    streams('smallest items', empty, 2),
    streams('large items', large, 2),
    streams('many fields', empty, 2 * Math.ceil(scale * 500_000)),
    groups('pending entries', (entries) => stream({ entries, pending: entries })),
    groups('consumers', (consumers) => stream({ consumers })),
    groups('groups', (groups) => stream({ groups })),
  ]
}

export function largestValue(shape: Shape, scale: number): Entry {
  return filled(shape, scale, ({ kind, value, valueStart, valueEnd }) => {
    const collection = new Collection().open(value, valueStart, valueEnd)
    const plainBytes = kind === ValueKind.Stream ? new Stream().open(collection).plainBytes : 0
    return Math.max(collection.countedBytes / MAX_COLLECTION_BYTES, plainBytes / MAX_PLAIN_BYTES)
  })
}

/** Returns the largest dump of such a value that fits into a request and into a collection. */
export function largestDump(shape: Shape, scale: number): Buffer {
  return dumpValue(
    filled(shape, scale, (entry) =>
      Math.max(dumpValue(entry).length / REQUEST_BYTES, entry.bytes / MAX_COLLECTION_BYTES),
    ),
  )
}

/** Builds the value for which `shareOf`, its share of a limit, is nearly `scale`. */
function filled({ build, count, share = 1 }: Shape, scale: number, shareOf: (entry: Entry) => number): Entry {
  if (count !== undefined) return build(count)
  for (let items = 1; ; items *= 2) {
    const reached = shareOf(build(items)) / (scale * share)
    if (reached >= SAMPLE_SHARE) return build(Math.floor((FULL_SHARE * items) / reached))
  }
}

function encode(kind: CollectionKind, count: number, item: Item): Buffer {
  if (item === empty) return Buffer.alloc(count)
  const items = new ItemBuffer()
  for (let i = 0; i < count; i++) {
    const bytes = bytesOf(item(i))
    items.addString(bytes, 0, bytes.length)
    if (kind === ValueKind.Hash) items.addString(bytes, 0, 0)
    if (kind === ValueKind.SortedSet) items.addDouble(1)
  }
  return items.view()
}

function entryOf({ kind, buffer, start, end }: BuiltCollection): Entry {
  return Object.assign(new Entry().setValue(buffer, start, end), { kind })
}

function collection(kind: CollectionKind, count: number, item: Item): Entry {
  return entryOf(buildCollection(kind, encode(kind, count, item)))
}

function hyperLogLog(count: number): Entry {
  const registers = new HyperLogLog()
  registers.add(hashElements(argumentsOf(Array.from({ length: count }, (_, i) => bytesOf(number(i)))), 0))
  return new Entry().setValue(registers.encode())
}

/** The consumer `m` of the group `g` has the pending entries. The counts are of further ones. */
function stream({
  entries = 1,
  fields = encode(ValueKind.List, 2, empty),
  pending = 1,
  consumers = 0,
  groups = 0,
}): Entry {
  const builder = new StreamBuilder()
  const lastId = idOf(pending - 1)
  for (let i = 0; i < entries; i++) builder.entry(idOf(i), fields)
  builder.counters({ lastId: idOf(entries), maxDeletedId: streamId(0n, 0n), entriesAdded: entries })
  builder.group({ name: bytesOf('g'), lastId, entriesRead: pending }, pending)
  builder.consumer({ name: bytesOf('m'), seenMs: 0, activeMs: 0 }, pending)
  for (let i = 0; i < pending; i++) builder.pending({ id: idOf(i), deliveredMs: Date.now(), deliveries: 1 })
  for (let i = 0; i < consumers; i++) builder.consumer({ name: bytesOf(smallest(i)), seenMs: 0, activeMs: 0 }, 0)
  for (let i = 0; i < groups; i++) builder.group({ name: bytesOf(smallest(i)), lastId, entriesRead: pending }, 0)
  return entryOf(builder.finish())
}
