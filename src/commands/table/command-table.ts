/**
 * CommandTable: finds a command by the bytes of its name, without creating a string.
 *
 * The hash ignores the case of ASCII letters. The table is several times larger than the number of
 * commands, and the name is compared after the lookup. Every command and subcommand has an ID for
 * statistics.
 */
import assert from 'node:assert/strict'
import { type User, whyUnsupported } from '../../access/index.ts'
import type { IfFull } from '../../cache/operation.ts'
import type { Arguments } from '../arguments.ts'
import { ReplyError, wrongNumberOfArguments } from '../reply-error.ts'
import type { Action, CommandRow } from './command.ts'
import { type Rank, rankOf } from './rank.ts'

const BUCKETS = 1024
const CASE_BIT = 0x20
const FNV_PRIME = 16_777_619
/** Workers take their jobs with these commands, which free as much memory as they need. */
const LIST_MOVES: ReadonlySet<string> = new Set(['lmove', 'blmove', 'rpoplpush', 'brpoplpush'])
/** These commands lack the flag `fast`, but their work follows the size of request and reply. */
const SHORT: ReadonlySet<string> = new Set(['set', 'setex', 'psetex', 'getrange', 'setrange', 'setbit', 'bitfield'])

export class ResolvedCommand {
  readonly row: CommandRow
  /** The name in statistics and errors: `get`, `client|kill`. */
  readonly name: string
  readonly id: number
  readonly action: Action
  /**
   * The arity as in Redis: the number of arguments, or -N for at least N arguments. The count
   * includes the command's name, and for a subcommand both names, such as CLIENT and KILL.
   */
  readonly arity: number
  readonly writes: boolean
  readonly rank: Rank
  /**
   * As in Redis, a full store refuses a first write with the flag `denyoom`, even an INCR.
   * Otherwise producers would use up the overdraft, which the scripts of workers need.
   */
  readonly ifFull: IfFull
  /**
   * True for PUBLISH and SPUBLISH, which count as writes for CLIENT PAUSE and read-only scripts.
   */
  readonly publishes: boolean
  /**
   * True if CLIENT TRACKING remembers the keys of the command. False for scripts, whose commands
   * are tracked one by one.
   */
  readonly reads: boolean
  /** True if a `CommandBatch` can contain the command. */
  readonly isBatched: boolean
  /**
   * True if the command is a single operation that only reads, or that writes a string. A
   * connection may execute several such commands before it checks whether to yield to the event
   * loop.
   */
  readonly isCheap: boolean
  /** True for DBSIZE and SCAN. They are barriers in a pipeline, but not for each other. */
  readonly readsKeyspace: boolean
  /** True if the command is in the ACL category `dangerous`. */
  readonly dangerous: boolean
  readonly subcommands: readonly ResolvedCommand[]
  readonly #withOneKey: ResolvedCommand

  constructor(row: CommandRow, id: number, container: string | null, subcommands: readonly ResolvedCommand[]) {
    this.row = row
    this.id = id
    this.name = `${container === null ? '' : `${container.toLowerCase()}|`}${row.name.toLowerCase()}`
    this.action = row.action
    this.arity = row.arity
    this.writes = row.flags.includes('write')
    this.rank = rankOf(row.name, this.writes)
    this.ifFull = row.flags.includes('denyoom') ? 'refuse' : 'try'
    if (LIST_MOVES.has(this.name)) this.ifFull = 'admit'
    this.publishes = row.channels === 'first'
    this.reads = row.flags.includes('readonly') && row.group !== 'scripting'
    const isShort = row.flags.includes('fast') || SHORT.has(this.name)
    this.isBatched = row.action.kind === 'one' && isShort && row.keys[0] === 1 && row.keys[1] === 1
    this.isCheap = row.action.kind === 'one' && (!this.writes || row.group === 'string')
    this.readsKeyspace = this.name === 'dbsize' || this.name === 'scan'
    this.dangerous = row.flags.includes('admin') || row.categories?.includes('dangerous') === true
    this.subcommands = subcommands
    const action = 'withOneKey' in row.action ? row.action.withOneKey : undefined
    this.#withOneKey = action === undefined ? this : new ResolvedCommand({ ...row, action }, id, container, [])
  }

  /** Returns the form of the command for `count` arguments. See `ManyOperations.withOneKey`. */
  formFor(count: number): ResolvedCommand {
    return count === 2 ? this.#withOneKey : this
  }

  /** Returns the subcommand that the arguments name, or else this command. */
  subcommandFor(args: Arguments): ResolvedCommand {
    if (this.action.kind !== 'container' || args.count === 1) return this
    return this.subcommands.find(({ row }) => args.is(1, row.name)) ?? this
  }

  accepts(count: number): boolean {
    return this.arity >= 0 ? count === this.arity : count >= -this.arity
  }
}

export class CommandTable {
  /** All commands and subcommands, by ID. */
  readonly all: readonly ResolvedCommand[]
  readonly #top: readonly ResolvedCommand[]
  /** Caches the result of `isOpenTo` for each user. */
  readonly #open = new WeakMap<User, boolean>()
  readonly #buckets: (readonly ResolvedCommand[] | undefined)[] = new Array(BUCKETS).fill(undefined)

  /** Throws if a name occurs twice. */
  constructor(rows: readonly CommandRow[]) {
    const all: ResolvedCommand[] = []
    const top: ResolvedCommand[] = []
    for (const row of rows) {
      const children = row.action.kind === 'container' ? row.action.subcommands : []
      const subcommands = children.map((child) => {
        const command = new ResolvedCommand(child, all.length, row.name, [])
        all.push(command)
        return command
      })
      const command = new ResolvedCommand(row, all.length, null, subcommands)
      all.push(command)
      top.push(command)
      this.#insert(command)
    }
    this.all = all
    this.#top = top
  }

  /**
   * The top-level commands, that is, all commands except subcommands, in the order of the command
   * table.
   */
  get top(): readonly ResolvedCommand[] {
    return this.#top
  }

  /** Returns the command that argument `i` names. */
  find(args: Arguments, i: number = 0): ResolvedCommand | undefined {
    const bytes = args.buffer
    const end = args.end(i)
    let hash = 0
    for (let at = args.start(i); at < end; at++) hash = Math.imul(hash ^ ((bytes[at] as number) | CASE_BIT), FNV_PRIME)
    const bucket = this.#buckets[(hash ^ (hash >>> 15)) & (BUCKETS - 1)]
    if (bucket === undefined) return undefined
    for (let k = 0; k < bucket.length; k++) {
      const command = bucket[k] as ResolvedCommand
      if (args.is(i, command.row.name)) return command
    }
    return undefined
  }

  /**
   * Whether the user may execute every single-operation command on every key. The permission check
   * can then be skipped for these commands.
   */
  isOpenTo(user: User): boolean {
    let open = this.#open.get(user)
    if (open === undefined) {
      open = user.usesAllKeys && this.all.every((one) => one.formFor(2).action.kind !== 'one' || user.mayRun(one.name))
      this.#open.set(user, open)
    }
    return open
  }

  /** Returns the command with this name, in upper case. The command must exist. */
  named(name: string): ResolvedCommand {
    const command = this.#top.find(({ row }) => row.name === name)
    assert(command !== undefined, `there is no command ${name}`)
    return command
  }

  #insert(command: ResolvedCommand): void {
    const name = command.row.name
    let hash = 0
    for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ (name.charCodeAt(at) | CASE_BIT), FNV_PRIME)
    const at = (hash ^ (hash >>> 15)) & (BUCKETS - 1)
    const bucket = this.#buckets[at] ?? []
    if (bucket.some((other) => other.row.name === name)) throw new Error(`the command ${name} is there twice`)
    this.#buckets[at] = [...bucket, command]
  }
}

/**
 * Returns the command or subcommand and checks the number of arguments. `found` is the result of
 * `find`. Throws `ReplyError`.
 */
export function resolveCommand(found: ResolvedCommand | undefined, args: Arguments): ResolvedCommand {
  if (found === undefined) throw unknownCommand(args)
  const command = found.subcommandFor(args)
  if (command.action.kind === 'container' && args.count > 1) throw unknownSubcommand(args, found.row.name)
  if (!command.accepts(args.count)) throw new ReplyError(wrongNumberOfArguments(command.name))
  return command
}

/** Redis quotes at most this many bytes of an unknown command. */
const SHOWN_BYTES = 128

/** The error for an unknown command. Its text is latin1, because it quotes bytes of the client. */
export class UnknownCommandError extends ReplyError {
  /**
   * The unknown command or subcommand, such as `command 'nosuch'`. The text leaves out the
   * arguments, because they may be user data.
   */
  readonly subject: string
  /** True if Redis has the command, so that calling it fails with a limit error. */
  readonly isLimit: boolean

  constructor(subject: string, isLimit: boolean, details: string = '') {
    super(`ERR unknown ${subject}${details}`, 'latin1')
    this.subject = subject
    this.isLimit = isLimit
  }
}

function unknownCommand(args: Arguments): UnknownCommandError {
  const name = untilZero(args, 0, SHOWN_BYTES)
  const reason = whyUnsupported(name.toLowerCase())
  // Start the message with the same words as the unknown-command error of Redis, because client
  // libraries recognize an unsupported command by them.
  if (reason !== null) return new UnknownCommandError(`command '${name}': ${reason}`, true)
  let shown = ''
  for (let i = 1; i < args.count && shown.length < SHOWN_BYTES; i++) {
    shown += `'${untilZero(args, i, SHOWN_BYTES - shown.length)}' `
  }
  return new UnknownCommandError(`command '${name}'`, false, `, with args beginning with: ${shown}`)
}

/** Returns the error for an unknown subcommand. `container` is the command name in upper case. */
function unknownSubcommand(args: Arguments, container: string): UnknownCommandError {
  const name = untilZero(args, 1, SHOWN_BYTES)
  const reason = whyUnsupported(`${container}|${name}`.toLowerCase())
  if (reason !== null) return new UnknownCommandError(`subcommand '${name}'. ${reason}.`, true)
  return new UnknownCommandError(`subcommand '${name}'`, false, `. Try ${container} HELP.`)
}

/**
 * Returns argument `i` for an error message, cut at `limit` bytes or at its first zero byte. Redis
 * cuts it there too, because it formats arguments as C strings.
 */
function untilZero(args: Arguments, i: number, limit: number): string {
  const text = args.buffer.toString('latin1', args.start(i), Math.min(args.end(i), args.start(i) + limit))
  const zero = text.indexOf('\0')
  return zero < 0 ? text : text.slice(0, zero)
}
