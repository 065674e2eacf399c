/**
 * Speaker: calls the handlers of commands directly, on a real cache of one member, and returns the
 * encoded replies. The parser, sockets and MULTI are tested elsewhere.
 */
import type { Cache } from '../../../src/cache/cache.ts'
import { AckMode, copyOutcome, Op, Operation, type Outcome } from '../../../src/cache/operation.ts'
import { Arguments } from '../../../src/commands/arguments.ts'
import { executeCommand } from '../../../src/commands/execute/atomic-commands.ts'
import { BufferedReply } from '../../../src/commands/execute/buffered-reply.ts'
import { ReplyError } from '../../../src/commands/reply-error.ts'
import { type ReplySink, ReplyWriter } from '../../../src/commands/reply-writer.ts'
import type {
  AtomicCommand,
  Call,
  CommandRow,
  DeferredReply,
  ManyOperations,
  OneOperation,
  SavedOutcome,
} from '../../../src/commands/table/command.ts'
import { COMMANDS } from '../../../src/commands/table/command-list.ts'
import type { ResolvedCommand } from '../../../src/commands/table/command-table.ts'
import { errorText } from '../../../src/commands/table/outcome-reply.ts'
import { NO_BYTES } from '../../../src/lib/bytes.ts'
import type { CacheError } from '../../../src/model/errors.ts'
import { userWith } from '../../support/access.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { type LocalCacheOptions, localCache } from '../../support/local-cache.ts'

const ROWS = new Map(COMMANDS.map((row) => [row.name, row]))

export class Speaker {
  readonly clock = new FakeClock()
  readonly local: ReturnType<typeof localCache>
  readonly #session: Call['session']
  readonly #control = { ended: false }
  readonly #operation = new Operation()
  protocol: 2 | 3 = 2
  /** The view of the cluster for atomic commands. */
  alone = true

  constructor(options: Omit<LocalCacheOptions, 'clock'> = {}) {
    this.local = localCache({ ...options, clock: this.clock })
    this.#session = {
      user: userWith('allkeys +@all'),
      clock: this.clock,
      server: { clock: this.clock },
      control: this.#control,
      room: null,
      hasGivenUp: () => this.#session.gone === true,
    } as unknown as Call['session']
  }

  /** Disconnects the client. */
  hangUp(): void {
    this.#control.ended = true
  }

  /** Closes the client's side of the connection. */
  halfClose(): void {
    this.#session.gone = true
  }

  /** Arguments and reply are latin1 strings: one character for each byte. */
  say(...words: readonly (string | number)[]): string {
    const sent = words.map((word) => Buffer.from(String(word), 'latin1'))
    const args = new Arguments()
    args.reset(Buffer.concat(sent))
    let at = 0
    for (const { length } of sent) {
      args.add(at, at + length)
      at += length
    }
    const chunks: Buffer[] = []
    const sink: ReplySink = { take: (buffer, end) => chunks.push(Buffer.from(buffer.subarray(0, end))) > 0 }
    const reply = new ReplyWriter(sink, 4096)
    reply.protocol = this.protocol
    try {
      this.#run(rowOf(args), args, reply)
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error
      reply.error(error.message)
    }
    reply.flush()
    return Buffer.concat(chunks).toString('latin1')
  }

  #run({ action }: CommandRow, args: Arguments, reply: ReplyWriter): void {
    if (action.kind === 'one') this.#one(action, args, reply)
    else if (action.kind === 'many') this.#many(action, args, reply)
    else if (action.kind === 'direct') this.#direct(action.run, args, reply)
    else if (action.kind === 'atomic') this.#atomic(action, args, reply)
  }

  #one(action: OneOperation, args: Arguments, reply: ReplyWriter): void {
    action.prepare(args, this.#operation)
    this.local.cache.execute(this.#operation, (error, outcome) => {
      if (error !== null) reply.error(errorText(error, this.#operation.code))
      else {
        // The pipeline does the same for asynchronous replies.
        const kept = action.needsArguments?.(args) ? args : new Arguments()
        action.writeReply(reply, outcome as Outcome, kept, action.needsTime === true ? this.local.cache.nowMs : 0)
      }
    })
  }

  #many(action: ManyOperations, args: Arguments, reply: ReplyWriter): void {
    const { cache } = this.local
    const operations = action.prepare(args, cache.limits)
    const outcomes: (SavedOutcome | null)[] = operations.map(() => null)
    let failure: CacheError | null = null
    const save = (i: number, outcome: Outcome): void => {
      outcomes[i] = copyOutcome(outcome)
    }
    if (action.atomic) {
      cache.transact(operations, save, (error) => (failure = error))
    } else {
      for (const [i, operation] of operations.entries()) {
        cache.execute(operation, (error, outcome) => {
          failure ??= error
          if (outcome !== null) save(i, outcome)
        })
      }
    }
    if (failure !== null) reply.error(errorText(failure, operations[0]?.code ?? Op.Get))
    else action.writeReply(reply, outcomes, args)
  }

  #atomic(action: AtomicCommand, args: Arguments, reply: ReplyWriter): void {
    const { cache } = this.local
    cache.atomically({
      keys: [],
      stores: true,
      ack: AckMode.Local,
      requester: null,
      origin: '',
      run: (execute) =>
        executeCommand({ action } as ResolvedCommand, args, execute, reply, {
          cluster: { alone: this.alone },
          limits: cache.limits,
        } as Cache),
      encode: () => NO_BYTES,
      onResult: () => {},
      done: () => {},
    })
  }

  /** Steps the clock until the reply arrives, because a scan yields between two pages. */
  #direct(run: (call: Call) => void, args: Arguments, reply: ReplyWriter): void {
    const collector = new BufferedReply().open(this.protocol)
    let finished = false
    let deferred = false
    const later = (): DeferredReply => {
      deferred = true
      return { args, reply: collector.reply, finish: () => (finished = true) }
    }
    run({ args, session: this.#session, cache: this.local.cache, reply, later })
    for (let turn = 0; deferred && !finished && turn < 10_000; turn++) this.clock.advance(0)
    if (deferred && !finished) throw new Error('the command never answered')
    collector.moveTo(reply)
  }
}

function rowOf(args: Arguments): CommandRow {
  const row = ROWS.get(args.text(0).toUpperCase())
  if (row === undefined) throw new Error(`no command ${args.text(0)}`)
  if (row.action.kind !== 'container') return row
  const child = row.action.subcommands.find(({ name }) => args.is(1, name))
  if (child === undefined) throw new Error(`no subcommand ${args.text(1)}`)
  return child
}
