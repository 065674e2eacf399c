/**
 * OBJECT and MEMORY USAGE: information about a key other than its value.
 *
 * ENCODING returns what Redis would use by default, for tools that ask. Jackdaw stores all values
 * of a type in the same way.
 */
import { Flag, Op, Operation } from '../../../cache/operation.ts'
import { Collection } from '../../../collections/index.ts'
import { type Entry, isCollection } from '../../../model/entry.ts'
import { ValueKind } from '../../../model/item.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import { integerArgument, parseInteger } from '../arguments/integer-argument.ts'
import { containerRow, helpRow, on, probes, SUBCOMMAND_KEY } from '../builders.ts'
import type { CommandRow } from '../command.ts'

/** Redis uses the encoding `embstr` for strings of up to this length, and `raw` for longer ones. */
const EMBEDDED_BYTES = 44

/**
 * Redis's limits for compact encodings: the items of a set or hash, the items of a sorted set, and
 * the bytes of one item.
 */
const COMPACT_ITEMS = 512
const COMPACT_SORTED_ITEMS = 128
const COMPACT_BYTES = 64

const KEY_AT = 2
const USAGE_OPTIONS_AT = 3

const NO_FREQUENCY =
  'ERR An LFU maxmemory policy is not selected, access frequency not tracked. ' +
  'Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.'

const collection = new Collection()

function describe(args: Arguments, operation: Operation): void {
  on(operation, Op.Describe, args, KEY_AT)
}

function prepareUsage(args: Arguments, operation: Operation): void {
  describe(args, operation)
  for (let i = USAGE_OPTIONS_AT; i < args.count; i++) {
    if (!args.is(i, 'SAMPLES') || i + 1 === args.count || integerArgument(args, ++i) < 0)
      throw new ReplyError(SYNTAX_ERROR)
  }
}

function encodingOf({ kind, value, valueStart, valueEnd }: Entry): string {
  if (kind === ValueKind.List) return 'quicklist'
  if (kind === ValueKind.Stream) return 'stream'
  if (isCollection(kind)) return collectionEncoding(collection.open(value, valueStart, valueEnd))
  if (parseInteger(value, valueStart, valueEnd) !== null) return 'int'
  return valueEnd - valueStart <= EMBEDDED_BYTES ? 'embstr' : 'raw'
}

function collectionEncoding({ buffer, items, kind, length }: Collection): string {
  let isCompact = length <= (kind === ValueKind.SortedSet ? COMPACT_SORTED_ITEMS : COMPACT_ITEMS)
  for (let more = isCompact && items.first(); more && isCompact; more = items.next()) {
    const { keyStart, keyEnd, valueStart, valueEnd } = items
    if (kind === ValueKind.Set) isCompact = parseInteger(buffer, keyStart, keyEnd) !== null
    else
      isCompact =
        keyEnd - keyStart <= COMPACT_BYTES && (kind !== ValueKind.Hash || valueEnd - valueStart <= COMPACT_BYTES)
  }
  if (kind === ValueKind.Set) return isCompact ? 'intset' : 'hashtable'
  if (isCompact) return 'listpack'
  return kind === ValueKind.Hash ? 'hashtable' : 'skiplist'
}

const OBJECT_SUBCOMMANDS: readonly CommandRow[] = [
  {
    name: 'ENCODING',
    arity: 3,
    flags: ['readonly'],
    keys: probes(SUBCOMMAND_KEY),
    group: 'generic',
    summary: 'Returns the encoding that Redis would use for the value, such as `embstr` or `listpack`.',
    since: '2.2.3',
    complexity: 'O(1)',
    syntax: 'key',
    action: {
      // An atomic command runs at the primary, so the value is not sent to this member.
      kind: 'atomic',
      run: (args, execute, reply) => {
        const operation = on(new Operation(), Op.Get, args, KEY_AT)
        operation.flags = Flag.NoTouch | Flag.AnyType
        const { entry } = execute(operation)
        if (entry === null) reply.nil()
        else reply.text(encodingOf(entry))
      },
    },
  },
  {
    name: 'FREQ',
    arity: 3,
    flags: ['readonly'],
    keys: probes(SUBCOMMAND_KEY),
    group: 'generic',
    summary: 'Returns how often a key was reused, 0 to 3. Needs an `lhd` or `lfu` eviction policy.',
    since: '4.0.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: {
      kind: 'one',
      prepare: describe,
      writeReply: (reply, { usage }) => {
        if (usage === null) reply.nil()
        else if (usage.frequency === null) reply.error(NO_FREQUENCY)
        else reply.integer(usage.frequency)
      },
    },
  },
  {
    name: 'IDLETIME',
    arity: 3,
    flags: ['readonly'],
    keys: probes(SUBCOMMAND_KEY),
    group: 'generic',
    summary: 'Returns the seconds since the last access to a key, up to 48 days.',
    since: '2.2.3',
    complexity: 'O(1)',
    syntax: 'key',
    action: {
      kind: 'one',
      prepare: describe,
      writeReply: (reply, { usage }) => (usage === null ? reply.nil() : reply.integer(Math.floor(usage.idleMs / 1000))),
    },
  },
  {
    name: 'REFCOUNT',
    arity: 3,
    flags: ['readonly'],
    keys: probes(SUBCOMMAND_KEY),
    group: 'generic',
    summary: 'Returns 1 if the key exists: values are not shared.',
    since: '2.2.3',
    complexity: 'O(1)',
    syntax: 'key',
    action: {
      kind: 'one',
      prepare: describe,
      writeReply: (reply, { existed }) => (existed ? reply.integer(1) : reply.nil()),
    },
  },
  helpRow('OBJECT', 'generic', '6.2.0', [
    'ENCODING <key>',
    '    Return the encoding that Redis would use for the value of <key>.',
    'FREQ <key>',
    '    Return how often <key> was reused, 0 to 3.',
    'IDLETIME <key>',
    '    Return the seconds since the last access to <key>.',
    'REFCOUNT <key>',
    '    Return 1, since values are not shared.',
  ]),
]

export const OBJECT: CommandRow = containerRow(
  'OBJECT',
  'generic',
  '2.2.3',
  'Container for commands that inspect keys.',
  OBJECT_SUBCOMMANDS,
  'subcommand [key]',
)

export const MEMORY_USAGE: CommandRow = {
  name: 'USAGE',
  arity: -3,
  flags: ['readonly'],
  keys: probes(SUBCOMMAND_KEY),
  group: 'server',
  summary: 'Returns the memory that a key and its value use, in bytes, including overhead.',
  since: '4.0.0',
  complexity: 'O(1)',
  syntax: 'key [SAMPLES count]',
  action: {
    kind: 'one',
    prepare: prepareUsage,
    writeReply: (reply, { usage }) => (usage === null ? reply.nil() : reply.integer(usage.memoryBytes)),
  },
}
