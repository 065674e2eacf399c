/**
 * COMMAND: returns the command table. Clients use it mainly for the positions of keys.
 */

import { WRITES } from '../../../access/index.ts'
import { matchesGlob } from '../../../lib/glob.ts'
import { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { cheapPatternArgument } from '../arguments/name-argument.ts'
import { helpRow, NO_KEY } from '../builders.ts'
import type { Call, CommandRow, SessionCommand } from '../command.ts'
import { accessTo, keyAfter } from '../key-positions.ts'
import { categoriesOf } from '../permissions.ts'
import { keyFlagsOf, tipsOf } from './command-hints.ts'

const HELP = [
  '(no subcommand)',
  '    Return details about all commands.',
  'COUNT',
  '    Return the number of commands.',
  'DOCS [<command-name> ...]',
  '    Return the documentation of commands.',
  'GETKEYS <full-command>',
  '    Return the keys in a full command.',
  'GETKEYSANDFLAGS <full-command>',
  '    Return the keys in a full command, and what it does with them.',
  'INFO [<command-name> ...]',
  '    Return details about commands.',
  'LIST [FILTERBY (PATTERN <pattern> | ACLCAT <category> | MODULE <name>)]',
  '    Return the names of commands.',
]

/**
 * Returns the command table's row for the command COMMAND. The function `rows` returns the whole
 * table, including that row.
 */
export function commandCommand(rows: () => readonly CommandRow[]): CommandRow {
  return {
    name: 'COMMAND',
    arity: -1,
    flags: ['loading', 'stale'],
    keys: NO_KEY,
    group: 'server',
    categories: ['connection'],
    summary: 'Returns details about all commands.',
    since: '2.8.13',
    complexity: 'O(N) with N commands.',
    syntax: '[subcommand [argument ...]]',
    action: {
      kind: 'container',
      bare: ({ reply }) => writeAll(reply, rows(), writeInfo),
      subcommands: [
        row('COUNT', 2, 'Returns the number of commands.', '', '2.8.13', ({ reply }) => reply.integer(rows().length)),
        row(
          'DOCS',
          -2,
          'Returns the documentation of commands.',
          '[command-name [command-name ...]]',
          '7.0.0',
          (call) => docs(call, rows()),
        ),
        row('INFO', -2, 'Returns details about commands.', '[command-name [command-name ...]]', '2.8.13', (call) =>
          info(call, rows()),
        ),
        row(
          'LIST',
          -2,
          'Returns the names of commands.',
          '[FILTERBY MODULE name | ACLCAT category | PATTERN pattern]',
          '7.0.0',
          (call) => list(call, rows()),
        ),
        row('GETKEYS', -3, 'Returns the keys in a full command.', 'command [arg [arg ...]]', '2.8.13', (call) =>
          getKeys(call, rows()),
        ),
        row(
          'GETKEYSANDFLAGS',
          -3,
          'Returns the keys in a full command, and what it does with them.',
          'command [arg [arg ...]]',
          '7.0.0',
          (call) => getKeys(call, rows()),
        ),
        { ...helpRow('COMMAND', 'server', '5.0.0', HELP), categories: ['connection'] },
      ],
    },
  }
}

function row(
  name: string,
  arity: number,
  summary: string,
  syntax: string,
  since: string,
  run: SessionCommand['run'],
): CommandRow {
  return {
    name,
    arity,
    flags: ['loading', 'stale'],
    keys: NO_KEY,
    group: 'server',
    categories: ['connection'],
    summary,
    since,
    complexity: 'O(N) with N commands.',
    syntax,
    action: { kind: 'direct', run },
  }
}

/** Finds a row by its name, such as `get`, or `client|kill` for a subcommand. */
function findByName(rows: readonly CommandRow[], name: string): { row: CommandRow; fullName: string } | null {
  const [first, second] = name.toUpperCase().split('|')
  const found = rows.find((candidate) => candidate.name === first)
  if (found === undefined) return null
  if (second === undefined) return { row: found, fullName: found.name.toLowerCase() }
  const child = subcommandsOf(found).find((candidate) => candidate.name === second)
  return child === undefined ? null : { row: child, fullName: `${found.name}|${child.name}`.toLowerCase() }
}

function subcommandsOf({ action }: CommandRow): readonly CommandRow[] {
  return action.kind === 'container' ? action.subcommands : []
}

function writeAll(reply: ReplyWriter, rows: readonly CommandRow[], write: typeof writeInfo): void {
  reply.array(rows.length)
  for (const each of rows) write(reply, each, each.name.toLowerCase())
}

function info({ args, reply }: Call, rows: readonly CommandRow[]): void {
  if (args.count === 2) {
    writeAll(reply, rows, writeInfo)
    return
  }
  reply.array(args.count - 2)
  for (let i = 2; i < args.count; i++) {
    const found = findByName(rows, args.text(i))
    if (found === null) reply.nilArray()
    else writeInfo(reply, found.row, found.fullName)
  }
}

function writeInfo(reply: ReplyWriter, each: CommandRow, fullName: string): void {
  const [first, last, step] = each.routedBy ?? each.keys
  reply.array(10)
  reply.text(fullName)
  reply.integer(each.arity)
  reply.set(each.flags.length)
  for (const flag of each.flags) reply.simple(flag)
  reply.integer(first)
  reply.integer(last)
  reply.integer(step)
  const categories = categoriesOf(each)
  reply.set(categories.length)
  for (const category of categories) reply.simple(`@${category}`)
  const tips = tipsOf(fullName)
  reply.set(tips.length)
  for (const tip of tips) reply.text(tip)
  writeKeySpecs(reply, each, fullName)
  const children = subcommandsOf(each)
  reply.array(children.length)
  for (const child of children) writeInfo(reply, child, `${fullName}|${child.name.toLowerCase()}`)
}

/** Writes the key specification of Redis 7, with the search types `index` and `range`. */
function writeKeySpecs(reply: ReplyWriter, each: CommandRow, fullName: string): void {
  const [first, last, step, use] = each.keys
  if (first === 0) {
    reply.array(0)
    return
  }
  reply.array(1)
  reply.map(3)
  reply.text('flags')
  writeKeyFlags(reply, fullName, each.flags.includes('write') ? use | WRITES : use)
  reply.text('begin_search')
  reply.map(2)
  reply.text('type')
  reply.text('index')
  reply.text('spec')
  reply.map(1)
  reply.text('index')
  reply.integer(first)
  reply.text('find_keys')
  reply.map(2)
  reply.text('type')
  reply.text('range')
  reply.text('spec')
  reply.map(3)
  reply.text('lastkey')
  reply.integer(last < 0 ? last : last - first)
  reply.text('keystep')
  reply.integer(step)
  reply.text('limit')
  reply.integer(0)
}

function writeKeyFlags(reply: ReplyWriter, fullName: string, use: number): void {
  const flags = keyFlagsOf(fullName, use)
  reply.set(flags.length)
  for (const flag of flags) reply.simple(flag)
}

function docs({ args, reply }: Call, rows: readonly CommandRow[]): void {
  const found: { row: CommandRow; fullName: string }[] = []
  if (args.count === 2) for (const each of rows) found.push({ row: each, fullName: each.name.toLowerCase() })
  for (let i = 2; i < args.count; i++) {
    const one = findByName(rows, args.text(i))
    if (one !== null) found.push(one)
  }
  reply.map(found.length)
  for (const { row: each, fullName } of found) writeDocs(reply, each, fullName)
}

function writeDocs(reply: ReplyWriter, each: CommandRow, fullName: string): void {
  const children = subcommandsOf(each)
  reply.text(fullName)
  reply.map(children.length > 0 ? 5 : 4)
  reply.text('summary')
  reply.text(each.summary)
  reply.text('since')
  reply.text(each.since)
  reply.text('group')
  reply.text(each.group)
  reply.text('complexity')
  reply.text(each.complexity)
  if (children.length === 0) return
  reply.text('subcommands')
  reply.map(children.length)
  for (const child of children) writeDocs(reply, child, `${fullName}|${child.name.toLowerCase()}`)
}

function list({ args, reply, cache }: Call, rows: readonly CommandRow[]): void {
  const all = rows.flatMap((each) => [
    each,
    ...subcommandsOf(each).map((child) => ({ ...child, name: `${each.name}|${child.name}` })),
  ])
  let found = all
  if (args.count === 5 && args.is(2, 'FILTERBY')) {
    const filter = cheapPatternArgument(args, 4, cache.limits)
    const text = args.text(4).toLowerCase()
    if (args.is(3, 'PATTERN'))
      found = all.filter((each) => matchesGlob(filter, Buffer.from(each.name), 0, each.name.length, true))
    else if (args.is(3, 'ACLCAT'))
      found = all.filter((each) => categoriesOf(each).some((category) => category === text))
    else if (args.is(3, 'MODULE')) found = []
    else throw new ReplyError(SYNTAX_ERROR)
  } else if (args.count > 2) {
    throw new ReplyError(SYNTAX_ERROR)
  }
  reply.array(found.length)
  for (const each of found) reply.text(each.name.toLowerCase())
}

function getKeys({ args, reply }: Call, rows: readonly CommandRow[]): void {
  const found = rows.find((candidate) => args.is(2, candidate.name))
  if (found === undefined) throw new ReplyError('ERR Invalid command specified')
  const child = args.count > 3 ? subcommandsOf(found).find((candidate) => args.is(3, candidate.name)) : undefined
  const each = child ?? found
  const fullName = (child === undefined ? found.name : `${found.name}|${child.name}`).toLowerCase()
  const count = args.count - 2
  // The arguments of the command to inspect, without the leading COMMAND GETKEYS.
  const inner = new Arguments()
  inner.reset(args.buffer)
  for (let i = 2; i < args.count; i++) inner.add(args.start(i), args.end(i))
  if (each.keys[0] === 0 && !each.flags.includes('movablekeys'))
    throw new ReplyError('ERR The command has no key arguments')
  if (each.arity >= 0 ? count !== each.arity : count < -each.arity) {
    throw new ReplyError('ERR Invalid number of arguments specified for command')
  }
  const positions: number[] = []
  for (let i = keyAfter(each, inner, 0); i > 0; i = keyAfter(each, inner, i)) positions.push(i)
  reply.array(positions.length)
  const hasFlags = args.is(1, 'GETKEYSANDFLAGS')
  for (const position of positions) {
    const use = accessTo(each, inner, position)
    if (hasFlags) reply.array(2)
    writeArgument(reply, inner, position)
    if (hasFlags) writeKeyFlags(reply, fullName, use)
  }
}

function writeArgument(reply: ReplyWriter, args: Arguments, i: number): void {
  reply.bulk(args.buffer, args.start(i), args.end(i))
}
