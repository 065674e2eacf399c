/**
 * The permissions of commands: their ACL categories, as Redis derives them from the flags, and
 * whether a user may execute a command with its arguments.
 */
import type { Category, CommandPermission, User } from '../../access/index.ts'
import type { Arguments } from '../arguments.ts'
import type { CommandGroup, CommandRow } from './command.ts'
import type { ResolvedCommand } from './command-table.ts'
import { accessTo, keyAfter, keyPatternAt } from './key-positions.ts'

const BY_GROUP: Partial<Readonly<Record<CommandGroup, Category>>> = {
  string: 'string',
  bitmap: 'bitmap',
  hyperloglog: 'hyperloglog',
  hash: 'hash',
  list: 'list',
  set: 'set',
  sortedset: 'sortedset',
  stream: 'stream',
  generic: 'keyspace',
  search: 'keyspace',
  connection: 'connection',
  transactions: 'transaction',
  scripting: 'scripting',
}

export function categoriesOf({ action, flags, group, categories = [] }: CommandRow): readonly Category[] {
  const found = new Set<Category>(categories)
  const own = BY_GROUP[group]
  // Add the ACL category of the command's group. SORT is an exception: it is in the generic group,
  // but has only the categories of the types that it sorts, such as `list`.
  if (own !== undefined && action.kind !== 'container' && !found.has('list')) found.add(own)
  if (flags.includes('write')) found.add('write')
  // EVAL_RO is not in the category `read`: the commands of its script are checked one by one.
  if (flags.includes('readonly') && group !== 'scripting') found.add('read')
  if (flags.includes('pubsub')) found.add('pubsub')
  if (flags.includes('blocking')) found.add('blocking')
  if (flags.includes('admin')) found.add('admin').add('dangerous')
  found.add(flags.includes('fast') ? 'fast' : 'slow')
  return [...found]
}

/** Returns the name and ACL categories of all commands and subcommands. */
export function commandPermissions(rows: readonly CommandRow[], container: string = ''): readonly CommandPermission[] {
  return rows.flatMap((row) => {
    const name = `${container}${row.name.toLowerCase()}`
    const own = { name, categories: categoriesOf(row), free: row.flags.includes('no_auth'), aliasOf: row.aliasOf }
    return row.action.kind === 'container' ? [own, ...commandPermissions(row.action.subcommands, `${name}|`)] : [own]
  })
}

/** Why a user may not execute a command. */
export interface Denial {
  readonly reason: 'command' | 'key' | 'channel'
  /** The name of the command, key or channel that the user may not use. */
  readonly object: string
}

/** The error replies of Redis 7.0 for a command that the ACL denies. */
export const NO_PERMISSION: Readonly<Record<Denial['reason'], (object: string) => string>> = {
  command: (name) => `NOPERM this user has no permissions to run the '${name}' command`,
  key: () => 'NOPERM this user has no permissions to access one of the keys used as arguments',
  channel: () => 'NOPERM this user has no permissions to access one of the channels used as arguments',
}

/** Returns why the user may not execute the command with these arguments, or `null` if allowed. */
export function denialOf(user: User, command: ResolvedCommand, args: Arguments): Denial | null {
  if (!user.mayRun(command.name)) return { reason: 'command', object: command.name }
  const key = user.usesAllKeys ? 0 : deniedKey(user, command, args)
  if (key > 0) return { reason: 'key', object: args.text(key) }
  const channel = command.row.channels === undefined ? 0 : deniedChannel(user, command.row.channels, args)
  return channel > 0 ? { reason: 'channel', object: args.text(channel) } : null
}

/**
 * Returns the index of the first key argument that the ACL denies, or 0 if it denies none. A BY or
 * GET pattern of SORT counts as denied, because it can refer to any key.
 */
function deniedKey(user: User, command: ResolvedCommand, args: Arguments): number {
  for (let i = keyAfter(command.row, args, 0); i > 0; i = keyAfter(command.row, args, i))
    if (!user.mayUseKey(accessTo(command.row, args, i), args.buffer, args.start(i), args.end(i))) return i
  return keyPatternAt(command.row, args)
}

function deniedChannel(user: User, channels: NonNullable<CommandRow['channels']>, args: Arguments): number {
  const end = channels === 'first' ? 2 : args.count
  for (let i = 1; i < end; i++) {
    const name = args.bytes(i)
    if (!(channels === 'patterns' ? user.mayUsePattern(name) : user.mayUseChannel(name))) return i
  }
  return 0
}
