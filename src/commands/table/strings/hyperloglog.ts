/**
 * Commands on HyperLogLogs, which are strings: see `model/hyperloglog.ts`. PFCOUNT computes its
 * estimate each time. Redis caches the estimate in the value, but here that would turn each read
 * into a write.
 */
import type { Execute } from '../../../cache/cache.ts'
import { ExpiryMode, Flag, Op, Operation } from '../../../cache/operation.ts'
import { budget, Cost } from '../../../model/command-budget.ts'
import { estimateOf, HyperLogLog, hashElements } from '../../../model/hyperloglog.ts'
import { EventCode } from '../../../model/key-event.ts'
import type { Arguments } from '../../arguments.ts'
import { checkWork, ReplyError } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { ALL_KEYS, ONE_KEY, on, reads, replyWritten, writes } from '../builders.ts'
import type { AtomicCommand, CommandRow } from '../command.ts'
import { failureText } from '../failure-reply.ts'

const union = new HyperLogLog()

/** The result is valid until the next call. */
function unionOfKeys(args: Arguments, execute: Execute): HyperLogLog {
  union.clear()
  for (let i = 1; i < args.count; i++) {
    const { entry } = execute(on(new Operation(), Op.Get, args, i))
    if (entry !== null) budget.spend((entry.valueEnd - entry.valueStart) * Cost.visit)
    const error = entry === null ? null : union.merge(entry.valueBytes())
    if (error !== null) throw new ReplyError(failureText(error, Op.Get))
  }
  return union
}

function prepareAdd(args: Arguments, operation: Operation): void {
  checkWork(args.count * 4 * Cost.argument)
  on(operation, Op.HyperLogLogAdd, args, 1).setValue(hashElements(args, 2))
}

function writeEstimate(reply: ReplyWriter, estimate: number): void {
  // Cap the estimate, because a maliciously crafted HyperLogLog can give a count that does not fit
  // into a RESP integer.
  reply.integer(Math.min(estimate, Number.MAX_SAFE_INTEGER))
}

const COUNT: AtomicCommand = {
  kind: 'atomic',
  run: (args, execute, reply) => writeEstimate(reply, unionOfKeys(args, execute).estimate()),
  withOneKey: {
    kind: 'one',
    prepare: (args, operation) => void on(operation, Op.Get, args, 1),
    writeReply: (reply, { entry }) => {
      const estimate = entry === null ? 0 : estimateOf(entry.valueBytes())
      if (typeof estimate === 'string') reply.error(failureText(estimate, Op.Get))
      else writeEstimate(reply, estimate)
    },
  },
}

const merge: AtomicCommand['run'] = (args, execute, reply) => {
  const value = unionOfKeys(args, execute).encode()
  const operation = on(new Operation(), Op.Set, args, 1).setValue(value).setExpiry(ExpiryMode.Keep)
  operation.flags = Flag.KeepTags
  operation.event = EventCode.HyperLogLogAdd
  execute(operation)
  reply.ok()
}

export const HYPERLOGLOG_COMMANDS: readonly CommandRow[] = [
  {
    name: 'PFADD',
    arity: -2,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'hyperloglog',
    summary: 'Adds elements to a HyperLogLog, a string of up to 12 KiB. Returns 1 if it has changed.',
    since: '2.8.9',
    complexity: 'O(N) in the number of elements.',
    syntax: 'key [element [element ...]]',
    action: { kind: 'one', prepare: prepareAdd, writeReply: replyWritten },
  },
  {
    name: 'PFCOUNT',
    arity: -2,
    flags: ['readonly'],
    keys: reads(ALL_KEYS),
    group: 'hyperloglog',
    summary: 'Estimates the number of different elements in HyperLogLogs, with a standard error of 0.81 %.',
    since: '2.8.9',
    complexity: 'O(N) in the number of keys.',
    syntax: 'key [key ...]',
    action: COUNT,
  },
  {
    name: 'PFMERGE',
    arity: -2,
    flags: ['write', 'denyoom'],
    keys: reads(ALL_KEYS),
    writesFirst: true,
    group: 'hyperloglog',
    summary: 'Adds the elements of other HyperLogLogs to the first one.',
    since: '2.8.9',
    complexity: 'O(N) in the number of keys.',
    syntax: 'destkey [sourcekey [sourcekey ...]]',
    action: { kind: 'atomic', run: merge },
  },
]
