/** Commands on sets. */
import { SetCommand } from '../../../collections/index.ts'
import { countArgument } from '../arguments/integer-argument.ts'
import { ONE_KEY, probes, reads, updates, writes } from '../builders.ts'
import type { CommandRow, OneOperation } from '../command.ts'
import { collectionAction, replyCount, replyExists, replySet, replyStrings, resultsOf } from './actions.ts'
import { randomAction } from './random.ts'
import { scanAction } from './scan.ts'

const pop = randomAction(SetCommand.Pop, replySet)
const POP: OneOperation = {
  ...pop,
  prepare: (args, operation) => {
    if (args.count === 3) countArgument(args, 2, 'ERR value is out of range, must be positive')
    pop.prepare(args, operation)
  },
}

export const SET_COMMANDS: readonly CommandRow[] = [
  {
    name: 'SADD',
    arity: -3,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'set',
    summary: 'Adds members to a set. Returns the number of new members.',
    since: '1.0.0',
    complexity: 'O(N) in the number of members.',
    syntax: 'key member [member ...]',
    action: collectionAction(SetCommand.Add, replyCount),
  },
  {
    name: 'SREM',
    arity: -3,
    flags: ['write', 'fast'],
    keys: writes(ONE_KEY),
    group: 'set',
    summary: 'Removes members from a set. Returns the number of removed members.',
    since: '1.0.0',
    complexity: 'O(N) in the number of members.',
    syntax: 'key member [member ...]',
    action: collectionAction(SetCommand.Remove, replyCount),
  },
  {
    name: 'SISMEMBER',
    arity: 3,
    flags: ['readonly', 'fast'],
    keys: probes(ONE_KEY),
    group: 'set',
    summary: 'Returns whether a set has a member.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key member',
    action: collectionAction(SetCommand.Has, replyExists),
  },
  {
    name: 'SMISMEMBER',
    arity: -3,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'set',
    summary: 'Returns whether each member belongs to a set.',
    since: '6.2.0',
    complexity: 'O(N) in the number of given members.',
    syntax: 'key member [member ...]',
    action: collectionAction(SetCommand.Has, (reply, outcome) => {
      const results = resultsOf(outcome)
      reply.array(results.count())
      while (results.hasMore) reply.integer(results.next().isNull ? 0 : 1)
    }),
  },
  {
    name: 'SMEMBERS',
    arity: 2,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'set',
    summary: 'Returns all members of a set.',
    since: '1.0.0',
    complexity: 'O(N) in the number of members.',
    syntax: 'key',
    action: collectionAction(SetCommand.All, replySet),
  },
  {
    name: 'SCARD',
    arity: 2,
    flags: ['readonly', 'fast'],
    keys: probes(ONE_KEY),
    group: 'set',
    summary: 'Returns the number of members in a set.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: collectionAction(SetCommand.Length, replyCount),
  },
  {
    name: 'SPOP',
    arity: -2,
    flags: ['write', 'fast'],
    keys: updates(ONE_KEY),
    group: 'set',
    summary: 'Removes and returns random members from a set.',
    since: '1.0.0',
    complexity: 'O(N) in the number of returned members.',
    syntax: 'key [count]',
    action: POP,
  },
  {
    name: 'SRANDMEMBER',
    arity: -2,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'set',
    summary: 'Returns random members of a set. A negative count allows duplicates.',
    since: '1.0.0',
    complexity: 'O(N) in the number of returned members.',
    syntax: 'key [count]',
    action: randomAction(SetCommand.Random, replyStrings),
  },
  {
    name: 'SSCAN',
    arity: -3,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'set',
    summary:
      'Returns a page of members and the next cursor. A member that exists during the whole scan is returned at least once.',
    since: '2.8.0',
    complexity: 'O(1) for a call, O(N) for a complete scan.',
    syntax: 'key cursor [MATCH pattern] [COUNT count]',
    action: scanAction(SetCommand.Scan),
  },
]
