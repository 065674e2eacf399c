/** Commands on several sets: intersection, union and difference, and SMOVE. */
import type { Execute } from '../../../cache/cache.ts'
import { Operation } from '../../../cache/operation.ts'
import {
  type Combine,
  countCommon,
  differenceOf,
  type ElementSource,
  intersectionOf,
  SetCommand,
  StringReader,
  unionOf,
} from '../../../collections/index.ts'
import { ValueKind } from '../../../model/item.ts'
import { EventCode } from '../../../model/key-event.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError } from '../../reply-error.ts'
import { countArgument } from '../arguments/integer-argument.ts'
import { ALL_KEYS, COUNTED_KEYS, MOVED_KEYS, reads } from '../builders.ts'
import type { AtomicCommand, CommandRow } from '../command.ts'
import { affordReply, prepareStrings, replyNext, runCommand, sourceAt, storeCollection } from './actions.ts'
import { limitOption } from './several-keys.ts'

/** Returns the sets in arguments `first` to `last`. */
function setsAt(args: Arguments, execute: Execute, first: number, last: number): ElementSource[] {
  return Array.from({ length: last - first + 1 }, (_, i) => sourceAt(args, execute, first + i, [ValueKind.Set]))
}

function replies(combine: Combine): AtomicCommand['run'] {
  return (args, execute, reply) => {
    const elements = new StringReader(combine(setsAt(args, execute, 1, args.count - 1), null))
    const count = elements.count()
    affordReply(count, elements.remainingBytes)
    reply.set(count)
    while (elements.hasMore) replyNext(reply, elements)
  }
}

function stores(combine: Combine, event: EventCode): AtomicCommand['run'] {
  return (args, execute, reply) => {
    const elements = combine(setsAt(args, execute, 2, args.count - 1), null)
    reply.integer(storeCollection(execute, args, 1, ValueKind.Set, elements, event))
  }
}

const countIntersection: AtomicCommand['run'] = (args, execute, reply) => {
  const last = 1 + Number(countArgument(args, 1, 'ERR numkeys should be greater than 0', 1))
  if (last >= args.count) throw new ReplyError("ERR Number of keys can't be greater than number of args")
  const limit = limitOption(args, last + 1)
  reply.integer(countCommon(setsAt(args, execute, 2, last), limit))
}

const move: AtomicCommand['run'] = (args, execute, reply) => {
  const element = args.bytes(3)
  const lengthOf = (i: number): number => execute(prepareStrings(args, new Operation(), i, SetCommand.Length)).count
  const isInSource = !runCommand(execute, args, 1, SetCommand.Has, element).next().isNull
  // Throw WRONGTYPE if the destination is not a set. As in Redis, this is only checked if the
  // source set exists.
  if (lengthOf(1) > 0) lengthOf(2)
  if (isInSource && !args.bytes(1).equals(args.bytes(2))) {
    // Add before removing, so that a failed add loses no element.
    runCommand(execute, args, 2, SetCommand.Add, element)
    runCommand(execute, args, 1, SetCommand.Remove, element)
  }
  reply.integer(isInSource ? 1 : 0)
}

const READ = {
  arity: -2,
  flags: ['readonly'],
  keys: reads(ALL_KEYS),
  group: 'set',
  since: '1.0.0',
  syntax: 'key [key ...]',
} as const
const STORE = {
  arity: -3,
  flags: ['write', 'denyoom'],
  keys: reads(ALL_KEYS),
  writesFirst: true,
  group: 'set',
  since: '1.0.0',
  syntax: 'destination key [key ...]',
} as const

export const SET_OPERATION_COMMANDS: readonly CommandRow[] = [
  {
    ...READ,
    name: 'SINTER',
    summary: 'Returns the intersection of the sets.',
    complexity: 'O(N*M) where N is the size of the smallest set and M the number of sets.',
    action: { kind: 'atomic', run: replies(intersectionOf) },
  },
  {
    name: 'SINTERCARD',
    arity: -3,
    flags: ['readonly', 'movablekeys'],
    keys: reads(COUNTED_KEYS),
    keyCountAt: 1,
    group: 'set',
    summary: 'Returns the size of the intersection, up to a limit.',
    since: '7.0.0',
    complexity: 'O(N*M) where N is the size of the smallest set and M the number of sets.',
    syntax: 'numkeys key [key ...] [LIMIT limit]',
    action: { kind: 'atomic', run: countIntersection },
  },
  {
    ...STORE,
    name: 'SINTERSTORE',
    summary: 'Stores the intersection as a new set. Returns its size.',
    complexity: 'O(N*M) where N is the size of the smallest set and M the number of sets.',
    action: { kind: 'atomic', run: stores(intersectionOf, EventCode.SetIntersection) },
  },
  {
    ...READ,
    name: 'SUNION',
    summary: 'Returns the union of the sets.',
    complexity: 'O(N) in the number of members in all sets.',
    action: { kind: 'atomic', run: replies(unionOf) },
  },
  {
    ...STORE,
    name: 'SUNIONSTORE',
    summary: 'Stores the union as a new set. Returns its size.',
    complexity: 'O(N) in the number of members in all sets.',
    action: { kind: 'atomic', run: stores(unionOf, EventCode.SetUnion) },
  },
  {
    ...READ,
    name: 'SDIFF',
    summary: 'Returns the difference between the first set and the others.',
    complexity: 'O(N*M) where N is the size of the first set and M the number of sets.',
    action: { kind: 'atomic', run: replies(differenceOf) },
  },
  {
    ...STORE,
    name: 'SDIFFSTORE',
    summary: 'Stores the difference as a new set. Returns its size.',
    complexity: 'O(N*M) where N is the size of the first set and M the number of sets.',
    action: { kind: 'atomic', run: stores(differenceOf, EventCode.SetDifference) },
  },
  {
    name: 'SMOVE',
    arity: 4,
    flags: ['write', 'fast'],
    keys: MOVED_KEYS,
    group: 'set',
    summary: 'Moves a member to another set.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'source destination member',
    action: { kind: 'atomic', run: move },
  },
]
