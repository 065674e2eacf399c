/**
 * The list commands that involve several lists, such as LMOVE and LMPOP, and the blocking ones,
 * such as BLPOP.
 */
import type { Execute } from '../../../cache/cache.ts'
import { type CommandCode, ListCommand, type StringReader } from '../../../collections/index.ts'
import { copyOf } from '../../../lib/bytes.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { COUNTED_KEYS, KEYS_BEFORE_LAST, MOVED_KEYS, updates } from '../builders.ts'
import type { AtomicCommand, CommandRow } from '../command.ts'
import { blocks, replyNext, runCommand, writeStrings } from './actions.ts'
import { popFirst, popOptions } from './several-keys.ts'

function isLeft(args: Arguments, i: number): boolean {
  if (args.is(i, 'LEFT')) return true
  if (args.is(i, 'RIGHT')) return false
  throw new ReplyError(SYNTAX_ERROR)
}

/**
 * Moves an element from the list in argument 1 to the list in argument 2. Both may be the same
 * list.
 */
function move(args: Arguments, execute: Execute, reply: ReplyWriter, fromLeft: boolean, toLeft: boolean): void {
  const end = fromLeft ? 0 : -1
  const found = runCommand(execute, args, 1, ListCommand.Range, end, end)
  if (!found.hasMore) {
    reply.nil()
    return
  }
  const element = copyOf(found.buffer, found.next().start, found.end)
  // Push before popping, so that a failed push loses no element.
  runCommand(execute, args, 2, toLeft ? ListCommand.PushLeft : ListCommand.PushRight, element)
  runCommand(execute, args, 1, fromLeft ? ListCommand.PopLeft : ListCommand.PopRight)
  reply.bulk(element)
}

const runMove: AtomicCommand['run'] = (args, execute, reply) =>
  move(args, execute, reply, isLeft(args, 3), isLeft(args, 4))
const runRightToLeft: AtomicCommand['run'] = (args, execute, reply) => move(args, execute, reply, false, true)

/**
 * LMPOP and BLMPOP: pops from the first list that is not empty. Argument `countAt` is `numkeys`.
 */
function popsSeveral(countAt: number): AtomicCommand['run'] {
  return (args, execute, reply) => {
    const { keysEnd, isSecond, count } = popOptions(args, countAt, ['LEFT', 'RIGHT'])
    const pop = (i: number): StringReader =>
      runCommand(execute, args, i, isSecond ? ListCommand.PopRight : ListCommand.PopLeft, count)
    popFirst(args, reply, [countAt + 1, keysEnd], 2, pop, (elements) => writeStrings(reply, elements))
  }
}

/** BLPOP and BRPOP: takes an element from the first list that has any. */
function popsFirst(code: CommandCode): AtomicCommand['run'] {
  return (args, execute, reply) => {
    const pop = (i: number): StringReader => runCommand(execute, args, i, code)
    popFirst(args, reply, [1, args.count - 1], 2, pop, (elements) => replyNext(reply, elements))
  }
}

export const LIST_MOVE_COMMANDS: readonly CommandRow[] = [
  {
    name: 'LMOVE',
    arity: 5,
    flags: ['write', 'denyoom'],
    keys: MOVED_KEYS,
    group: 'list',
    summary: 'Moves an element from one end of a list to an end of another list, or of the same one. Returns it.',
    since: '6.2.0',
    complexity: 'O(1)',
    syntax: 'source destination <LEFT | RIGHT> <LEFT | RIGHT>',
    action: { kind: 'atomic', run: runMove },
  },
  {
    name: 'RPOPLPUSH',
    arity: 3,
    flags: ['write', 'denyoom'],
    keys: MOVED_KEYS,
    group: 'list',
    summary: 'Same as `LMOVE source destination RIGHT LEFT`.',
    since: '1.2.0',
    complexity: 'O(1)',
    syntax: 'source destination',
    action: { kind: 'atomic', run: runRightToLeft },
  },
  {
    name: 'LMPOP',
    arity: -4,
    flags: ['write', 'movablekeys'],
    keys: updates(COUNTED_KEYS),
    keyCountAt: 1,
    group: 'list',
    summary: 'Removes and returns elements of the first list that is not empty, with its key.',
    since: '7.0.0',
    complexity: 'O(N + M) for N keys and M returned elements.',
    syntax: 'numkeys key [key ...] <LEFT | RIGHT> [COUNT count]',
    action: { kind: 'atomic', run: popsSeveral(1) },
  },
  {
    name: 'BLPOP',
    arity: -3,
    flags: ['write', 'blocking'],
    keys: updates(KEYS_BEFORE_LAST),
    group: 'list',
    summary: 'Removes and returns the first element of the first list that is not empty. Waits for one.',
    since: '2.0.0',
    complexity: 'O(N) in the number of keys.',
    syntax: 'key [key ...] timeout',
    action: blocks(popsFirst(ListCommand.PopLeft), -1),
  },
  {
    name: 'BRPOP',
    arity: -3,
    flags: ['write', 'blocking'],
    keys: updates(KEYS_BEFORE_LAST),
    group: 'list',
    summary: 'Same as `BLPOP` with the last element.',
    since: '2.0.0',
    complexity: 'O(N) in the number of keys.',
    syntax: 'key [key ...] timeout',
    action: blocks(popsFirst(ListCommand.PopRight), -1),
  },
  {
    name: 'BLMOVE',
    arity: 6,
    flags: ['write', 'denyoom', 'blocking'],
    keys: MOVED_KEYS,
    group: 'list',
    summary: 'Same as `LMOVE`. Waits for an element.',
    since: '6.2.0',
    complexity: 'O(1)',
    syntax: 'source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout',
    action: blocks(runMove, -1),
  },
  {
    name: 'BRPOPLPUSH',
    arity: 4,
    flags: ['write', 'denyoom', 'blocking'],
    keys: MOVED_KEYS,
    group: 'list',
    summary: 'Same as `RPOPLPUSH`. Waits for an element.',
    since: '2.2.0',
    complexity: 'O(1)',
    syntax: 'source destination timeout',
    action: blocks(runRightToLeft, -1),
  },
  {
    name: 'BLMPOP',
    arity: -5,
    flags: ['write', 'blocking', 'movablekeys'],
    keys: updates(COUNTED_KEYS),
    keyCountAt: 2,
    group: 'list',
    summary: 'Same as `LMPOP`. Waits for elements.',
    since: '7.0.0',
    complexity: 'O(N + M) for N keys and M returned elements.',
    syntax: 'timeout numkeys key [key ...] <LEFT | RIGHT> [COUNT count]',
    action: blocks(popsSeveral(2), 1),
  },
]
