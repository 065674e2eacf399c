/**
 * The types of the command table. The parser, MULTI, COMMAND and the documentation all use the same
 * rows.
 *
 * A command on keys defines its operations and how their outcomes become a reply. The executor runs
 * the operations, one by one or in a transaction after MULTI. So no command deals with pipelining,
 * transactions or the location of keys.
 */
import type { Category } from '../../access/index.ts'
import type { Cache, Execute, Limits } from '../../cache/cache.ts'
import type { Operation, Outcome } from '../../cache/operation.ts'
import type { Entry } from '../../model/entry.ts'
import type { Done } from '../../model/errors.ts'
import type { Arguments } from '../arguments.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { RespServerState, ScriptCall, Session } from '../session/session.ts'

export type CommandGroup =
  | 'string'
  | 'bitmap'
  | 'hyperloglog'
  | 'hash'
  | 'list'
  | 'set'
  | 'sortedset'
  | 'stream'
  | 'generic'
  | 'connection'
  | 'pubsub'
  | 'transactions'
  | 'server'
  | 'scripting'
  | 'search'
  | 'cluster'

/** The flags that COMMAND returns. */
export type CommandFlag =
  | 'write'
  | 'readonly'
  | 'denyoom'
  | 'admin'
  | 'pubsub'
  | 'noscript'
  | 'loading'
  | 'stale'
  | 'fast'
  | 'no_auth'
  | 'no_multi'
  | 'allow_busy'
  | 'blocking'
  | 'movablekeys'

/** An access flag for keys that a command reads only with an option, as SET does with GET. */
export const READS_BY_OPTION = 4

/**
 * Which arguments of a command are keys, and how they are used. Position 0 is the command's name,
 * and a negative `last` counts from the end. All values are 0 if the command has no keys. `access`
 * combines the flags `READS`, `WRITES` and `READS_BY_OPTION`, and `lastAccess` replaces it for the
 * last key.
 */
export type KeySpec = readonly [first: number, last: number, step: number, access: number, lastAccess: number]

export interface CommandRow {
  /** The name of the command in upper case. For a subcommand such as CLIENT KILL, only `KILL`. */
  readonly name: string
  /**
   * The number of arguments, including the command's name, and for a subcommand both names. A
   * negative arity -N means at least N arguments.
   */
  readonly arity: number
  readonly flags: readonly CommandFlag[]
  /** Which arguments are keys, and what the command does with them. See `reads` in builders.ts. */
  readonly keys: KeySpec
  /**
   * For commands with a `numkeys` argument: the index of that argument. The keys come directly
   * after it. The positions in the field `keys` are not used to find them, but COMMAND reports
   * those positions.
   */
  readonly keyCountAt?: number
  /**
   * True if the first key is a destination, for which the user needs only write permission. If
   * `keyCountAt` is set, the destination is argument 1, before `numkeys`.
   */
  readonly writesFirst?: true
  /**
   * For SORT: the key after STORE is written, and patterns after BY and GET stand for further keys
   * that are read.
   */
  readonly sorts?: true
  /** For XREAD and XREADGROUP: the keys are the first half of the arguments after STREAMS. */
  readonly readsStreams?: true
  /**
   * Which arguments are Pub/Sub channels: `first` for only the first one, `all` for all of them,
   * and `patterns` if all of them are channel patterns.
   */
  readonly channels?: 'first' | 'all' | 'patterns'
  /**
   * The positions of the arguments that are shard channels. COMMAND reports them like keys, so that
   * cluster clients route the command by them.
   */
  readonly routedBy?: readonly [first: number, last: number, step: number]
  readonly group: CommandGroup
  /** ACL categories in addition to those that follow from the flags and the group. */
  readonly categories?: readonly Category[]
  /** For an alias: the lower-case name of the command whose ACL permission applies. */
  readonly aliasOf?: string
  /** One sentence for COMMAND DOCS and docs/reference/redis-commands.md. */
  readonly summary: string
  /**
   * The Redis or Valkey version that introduced the command. For Jackdaw's own commands: the
   * version of Jackdaw.
   */
  readonly since: string
  readonly complexity: string
  /** Arguments in the notation of the Redis documentation: `key value [NX | XX] [GET]`. */
  readonly syntax: string
  readonly action: Action
}

export type Action = OneOperation | ManyOperations | AtomicCommand | SessionCommand | SubcommandTable

/**
 * A command that consists of a single cache operation, such as GET. Such commands are the hot path,
 * and executing them allocates nothing.
 */
export interface OneOperation {
  readonly kind: 'one'
  /** Fills in the operation. Its bytes may be views of the arguments. Throws `ReplyError`. */
  readonly prepare: (args: Arguments, operation: Operation) => void
  /** Set this if `writeReply` needs the current time. Otherwise its parameter `nowMs` is 0. */
  readonly needsTime?: true
  /**
   * Returns whether `writeReply` needs the command's arguments. If this function is missing, the
   * arguments are not kept, and `writeReply` may receive empty ones.
   */
  readonly needsArguments?: (args: Arguments) => boolean
  /** Writes exactly one reply. `nowMs` is the cluster time in ms since 1970. */
  readonly writeReply: (reply: ReplyWriter, outcome: Outcome, args: Arguments, nowMs: number) => void
}

/**
 * A copy of an operation's outcome. Unlike the original, it stays valid after the operation's
 * callback has returned.
 */
export interface SavedOutcome extends Outcome {
  readonly entry: Entry | null
}

/**
 * Marks a command whose arguments are only keys to read (MGET), or keys and values to set (MSET).
 */
export type PlainAccess = 'get' | 'set'

/** A command that consists of several cache operations, such as MGET or DEL. */
export interface ManyOperations {
  readonly kind: 'many'
  /**
   * If true, all operations run as one transaction. If false, the command can be divided by key.
   */
  readonly atomic: boolean
  /**
   * Set for MGET and MSET, whose keys can take a fast path without an `Operation` for each key. See
   * `key-batch.ts`.
   */
  readonly plain?: PlainAccess
  /** The same command with a single key. It takes the faster path of a single operation. */
  readonly withOneKey?: OneOperation
  /**
   * Returns the command's operations, which may refer to the bytes of the arguments without copying
   * them. Throws `ReplyError`. A non-atomic write such as MSET checks all its arguments against
   * `limits` here, so that one oversized argument fails the command before any key is written.
   */
  readonly prepare: (args: Arguments, limits: Limits) => Operation[]
  /**
   * Writes the reply. `outcomes[i]` is `null` if operation `i` was not executed. Keys that took the
   * fast path of `key-batch.ts` have no outcomes; their values are in `batched`, already encoded.
   */
  readonly writeReply: (
    reply: ReplyWriter,
    outcomes: readonly (SavedOutcome | null)[],
    args: Arguments,
    batched?: Pick<ReplyWriter, 'moveTo'>,
  ) => void
}

/**
 * A command as a sequence of steps. Each step yields operations that do not depend on each other,
 * and gets a function that returns their outcomes or throws their errors. It calls that function at
 * most once for each operation. An operation may have been executed even without such a call.
 */
export type Steps = Generator<readonly Operation[], void, Execute>

/** A command whose operations depend on the results of earlier ones. */
export interface AtomicCommand {
  readonly kind: 'atomic'
  /**
   * Executes operations on the keys of the command without interruption, and writes one reply. The
   * cache may discard the writes and call this function again, so the function must be safe to
   * repeat. `execute` throws a `CacheError` if an operation fails. The outcome that `execute`
   * returns is valid until its next call.
   */
  readonly run: (
    args: Arguments,
    execute: Execute,
    reply: ReplyWriter,
    cache: Pick<Cache, 'cluster' | 'database' | 'limits'>,
  ) => void
  /** See `ManyOperations.withOneKey`. */
  readonly withOneKey?: OneOperation
  /** The same as `run`, for a read that can try several slots without locks. */
  readonly steps?: (args: Arguments, reply: ReplyWriter) => Steps
  /**
   * Returns the timeout of a command that blocks while its reply is null: 0 for no limit,
   * `undefined` if this call does not block. Throws `ReplyError`. In transactions and scripts, the
   * command replies null at once.
   */
  readonly timeoutMs?: (args: Arguments) => number | undefined
  /**
   * Replaces the arguments of a blocking command that mean "from now on", such as `$` of XREAD, by
   * concrete values, so that every attempt starts from the same position.
   */
  readonly pin?: (args: Arguments, session: Session, done: Done<Arguments>) => void
  /** Returns the consumer group in which a blocked XREADGROUP waits. See `WaitingRequest.group`. */
  readonly group?: (args: Arguments) => string
}

/**
 * The share of one member in a cluster-wide command such as CLIENT KILL: the function executes the
 * command for that member's own clients (`execute/member-commands.ts`). `self` is the client that
 * sent the command, or `null` if that client is connected to another member. The function may throw
 * `ReplyError` only before it has changed anything.
 */
export type MemberPart = (args: Arguments, server: RespServerState, self: Session | null) => string

/**
 * A command that does not operate on individual keys, but on the client's session or on the whole
 * cache, such as SELECT or FLUSHALL.
 */
export interface SessionCommand {
  readonly kind: 'direct'
  readonly run: (call: Call) => void
  readonly part?: MemberPart
  /** For SELECT: returns the database of the following commands. Throws `ReplyError`. */
  readonly database?: (args: Arguments, session: Session) => number
  /**
   * A synchronous version of a command such as KEYS, for atomic scripts. It reads only the keys
   * that this member stores (`Cache.local`). Throws `ReplyError`.
   */
  readonly runLocally?: (call: Omit<Call, 'later'>) => void
  /** For EVAL and its variants: parses the arguments into a script call. Throws `ReplyError`. */
  readonly script?: (args: Arguments, session: Session) => ScriptCall
}

/** A command with subcommands, such as CLIENT or CONFIG. */
export interface SubcommandTable {
  readonly kind: 'container'
  readonly subcommands: readonly CommandRow[]
  /** Executes the command without a subcommand, if `arity` allows that. */
  readonly bare?: SessionCommand['run']
}

export interface Call {
  readonly args: Arguments
  readonly session: Session
  readonly cache: Cache
  /** Writer for replies that are complete before `run` returns. */
  readonly reply: ReplyWriter
  /**
   * True if the caller is an atomic script, which cannot wait. If the reply is not finished when
   * `run` returns, the script gets an error instead, or 0 from PUBLISH and SPUBLISH.
   */
  readonly mustNotWait?: boolean
  /** True if a script has called the command. */
  readonly isOfScript?: boolean
  /** True if EXEC executes the command. */
  readonly isOfTransaction?: boolean
  /** For PUBLISH: see `Cluster.publish`. */
  readonly sent?: (() => void) | undefined
  /**
   * Makes the command's reply asynchronous. The command must call `finish` on the returned object
   * when it has written the reply. Until then, the arguments in that object stay valid, and later
   * replies wait.
   */
  later(): DeferredReply
}

export interface DeferredReply {
  readonly args: Arguments
  readonly reply: ReplyWriter
  finish(): void
}
