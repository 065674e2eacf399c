/**
 * ACL: shows users and their permissions. Subcommands that change users are refused, because they
 * would affect only one member, and all members must have the users of the same ACL file.
 */
import { randomBytes } from 'node:crypto'
import { CATEGORIES, type Category, READS, type User, WRITES } from '../../../access/index.ts'
import { Arguments } from '../../arguments.ts'
import { ReplyError } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { containerRow, directRows, helpRow } from '../builders.ts'
import type { Call, CommandFlag, CommandRow } from '../command.ts'
import { CommandTable, resolveCommand } from '../command-table.ts'
import { type Denial, denialOf } from '../permissions.ts'

const PLAIN: readonly CommandFlag[] = ['noscript', 'loading', 'stale']
const ADMIN: readonly CommandFlag[] = ['admin', 'noscript', 'loading', 'stale']

const DEFAULT_BITS = 256
const MAX_BITS = 4096
const DEFAULT_ENTRIES = 10

const HELP = [
  'CAT [<category>]',
  '    List all commands that belong to <category>, or all command categories',
  '    when no category is specified.',
  'DRYRUN <username> <command> [<arg> ...]',
  '    Returns whether the user can execute the given command without executing the command.',
  'GETUSER <username>',
  "    Get the user's details.",
  'GENPASS [<bits>]',
  '    Generate a secure 256-bit user password. The optional `bits` argument can',
  '    be used to specify a different size.',
  'LIST',
  '    Show users details in config file format.',
  'LOAD',
  '    Reload users from the ACL file.',
  'LOG [<count> | RESET]',
  '    Show the ACL log entries.',
  'USERS',
  '    List all the registered usernames.',
  'WHOAMI',
  '    Return the current connection username.',
]

const row = directRows('server', (name) =>
  name === 'GENPASS' || name === 'WHOAMI' ? 'O(1)' : 'O(N) with N users, commands or entries.',
)

/**
 * Returns the command table's row for ACL. The function `rows` returns the rows of all commands,
 * including ACL itself.
 */
export function aclCommand(rows: () => readonly CommandRow[]): CommandRow {
  let table: CommandTable | undefined
  return containerRow('ACL', 'server', '6.0.0', 'Container for access control commands.', [
    row('CAT', -2, PLAIN, 'Returns the categories, or the commands in one.', '[category]', '6.0.0', categories),
    row(
      'DELUSER',
      -3,
      ADMIN,
      'Always fails: the users are in the ACL file.',
      'username [username ...]',
      '6.0.0',
      refuseChange,
    ),
    row(
      'DRYRUN',
      -4,
      ADMIN,
      'Returns whether a user may execute a command, without executing it.',
      'username command [arg [arg ...]]',
      '7.0.0',
      (call) => {
        table ??= new CommandTable(rows())
        dryRun(call, table)
      },
    ),
    row('GENPASS', -2, PLAIN, 'Returns a random password.', '[bits]', '6.0.0', generatePassword),
    row('GETUSER', 3, ADMIN, 'Returns the rules of a user.', 'username', '6.0.0', getUser),
    row('LIST', 2, ADMIN, 'Returns all users as lines of an ACL file.', '', '6.0.0', ({ session, reply }) => {
      writeTexts(reply, session.server.access.users.map(describe))
    }),
    row('LOAD', 2, ADMIN, 'Reads the ACL file of this member now, instead of within two seconds.', '', '6.0.0', load),
    row(
      'LOG',
      -2,
      ADMIN,
      'Returns the last failed logins and refused commands of this member.',
      '[count | RESET]',
      '6.0.0',
      log,
    ),
    row('SAVE', 2, ADMIN, 'Always fails: the users are in the ACL file.', '', '6.0.0', refuseChange),
    row(
      'SETUSER',
      -3,
      ADMIN,
      'Always fails: the users are in the ACL file.',
      'username [rule [rule ...]]',
      '6.0.0',
      refuseChange,
    ),
    row('USERS', 2, ADMIN, 'Returns the names of all users.', '', '6.0.0', ({ session, reply }) => {
      writeTexts(
        reply,
        session.server.access.users.map(({ name }) => name),
      )
    }),
    row('WHOAMI', 2, PLAIN, 'Returns the user of this connection.', '', '6.0.0', ({ session, reply }) => {
      reply.text(session.user?.name ?? '')
    }),
    helpRow('ACL', 'server', '6.0.0', HELP),
  ])
}

function writeTexts(reply: ReplyWriter, texts: readonly string[]): void {
  reply.array(texts.length)
  for (const text of texts) reply.text(text)
}

function refuseChange(): void {
  throw new ReplyError('ERR users are defined in the ACL file (the aclFile option): edit that file')
}

function categories({ args, session, reply }: Call): void {
  if (args.count > 3)
    throw new ReplyError("ERR unknown subcommand or wrong number of arguments for 'cat'. Try ACL HELP.")
  if (args.count === 2) {
    writeTexts(reply, CATEGORIES)
    return
  }
  const name = args.text(2).toLowerCase()
  if (!CATEGORIES.includes(name as Category)) throw new ReplyError(`ERR Unknown category '${args.text(2)}'`)
  writeTexts(reply, session.server.access.commands.namesIn(name as Category))
}

function generatePassword({ args, reply }: Call): void {
  const bits = args.count === 2 ? DEFAULT_BITS : Number(integerArgument(args, 2))
  if (args.count > 3 || bits < 1 || bits > MAX_BITS)
    throw new ReplyError(
      `ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to ${MAX_BITS}`,
    )
  const digits = Math.ceil(bits / 4)
  reply.text(
    randomBytes(Math.ceil(digits / 2))
      .toString('hex')
      .slice(0, digits),
  )
}

function userArgument({ args, session }: Call): User | undefined {
  const name = args.text(2)
  return session.server.access.users.find((user) => user.name === name)
}

function keysOf({ rules }: User): string {
  return rules.keys
    .map(({ pattern, access }) => {
      const letters = `${(access & READS) === 0 ? '' : 'R'}${(access & WRITES) === 0 ? '' : 'W'}`
      return letters === 'RW' ? `~${pattern}` : `%${letters}~${pattern}`
    })
    .join(' ')
}

function channelsOf({ rules }: User): string {
  return rules.channels.map((pattern) => `&${pattern}`).join(' ')
}

/** Formats a user as a line of an ACL file. */
function describe(user: User): string {
  const { rules } = user
  return [
    'user',
    user.name,
    rules.enabled ? 'on' : 'off',
    rules.withoutPassword ? 'nopass' : '',
    ...rules.passwords.map((hash) => `#${hash}`),
    keysOf(user),
    rules.channels.includes('*') ? '' : 'resetchannels',
    channelsOf(user),
    ...rules.commandRules,
  ]
    .filter((word) => word !== '')
    .join(' ')
}

function getUser(call: Call): void {
  const { reply } = call
  const user = userArgument(call)
  if (user === undefined) {
    reply.nilArray()
    return
  }
  const { rules } = user
  reply.map(6)
  reply.text('flags')
  writeTexts(reply, [rules.enabled ? 'on' : 'off', ...(rules.withoutPassword ? ['nopass'] : [])])
  reply.text('passwords')
  writeTexts(reply, rules.passwords)
  reply.text('commands')
  reply.text(rules.commandRules.join(' '))
  reply.text('keys')
  reply.text(keysOf(user))
  reply.text('channels')
  reply.text(channelsOf(user))
  reply.text('selectors')
  reply.array(0)
}

const DENIED: Readonly<Record<Denial['reason'], (object: string) => string>> = {
  command: (name) => `This user has no permissions to run the '${name}' command`,
  key: (key) => `This user has no permissions to access the '${key}' key`,
  channel: (channel) => `This user has no permissions to access the '${channel}' channel`,
}

function dryRun(call: Call, table: CommandTable): void {
  const { args, reply } = call
  const user = userArgument(call)
  if (user === undefined) throw new ReplyError(`ERR User '${args.text(2)}' not found`)
  const tried = new Arguments()
  tried.reset(args.buffer)
  for (let i = 3; i < args.count; i++) tried.add(args.start(i), args.end(i))
  const found = table.find(tried)
  const isContainer = found !== undefined && found.subcommands.length > 0 && tried.count > 1
  if (found === undefined || (isContainer && !found.subcommands.some((child) => tried.is(1, child.row.name))))
    throw new ReplyError(`ERR Command '${args.text(3)}' not found`)
  const denial = denialOf(user, resolveCommand(found, tried), tried)
  if (denial === null) reply.ok()
  else reply.text(DENIED[denial.reason](denial.object))
}

function load(call: Call): void {
  const { access } = call.session.server
  if (!access.configured) throw new ReplyError('ERR there is no ACL file: set the aclFile option')
  const later = call.later()
  access
    .reload()
    .then(
      () => {
        later.reply.ok()
        later.finish()
      },
      (error: Error) => {
        later.reply.error(`ERR ${error.message}. The users have not changed.`)
        later.finish()
      },
    )
    .catch((fault) => call.session.boundary.fail(fault))
}

function log({ args, session, reply }: Call): void {
  const { access, clock } = session.server
  if (args.count > 3)
    throw new ReplyError("ERR unknown subcommand or wrong number of arguments for 'log'. Try ACL HELP.")
  if (args.count === 3 && args.is(2, 'RESET')) {
    access.log.clear()
    reply.ok()
    return
  }
  const count = args.count === 3 ? Math.max(0, Number(integerArgument(args, 2))) : DEFAULT_ENTRIES
  const entries = access.log.refusals.slice(0, count)
  const nowMs = clock.wallMs()
  reply.array(entries.length)
  for (const entry of entries) {
    reply.map(10)
    reply.text('count')
    reply.integer(entry.count)
    for (const [name, text] of [
      ['reason', entry.reason],
      ['context', entry.context],
      ['object', entry.object],
      ['username', entry.user],
      ['client-info', `addr=${entry.client.address} protocol=${entry.client.protocol}`],
    ] as const) {
      reply.text(name)
      reply.text(text)
    }
    reply.text('age-seconds')
    reply.double((nowMs - entry.createdAtMs) / 1000)
    for (const [name, value] of [
      ['entry-id', entry.id],
      ['timestamp-created', entry.createdAtMs],
      ['timestamp-last-updated', entry.updatedAtMs],
    ] as const) {
      reply.text(name)
      reply.integer(value)
    }
  }
}
