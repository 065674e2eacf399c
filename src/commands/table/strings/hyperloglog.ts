/**
 * Commands on HyperLogLogs, which are strings: see `rdb/hyperloglog.ts`. PFCOUNT computes its
 * estimate each time. Redis caches the estimate in the value, but here that would turn each read
 * into a write.
 */
import type { Execute } from '../../../cache/cache.ts'
import { ExpiryMode, Flag, Op, Operation } from '../../../cache/operation.ts'
import { MalformedError } from '../../../lib/bytes.ts'
import { EventCode } from '../../../model/key-event.ts'
import { HyperLogLog, isHyperLogLog } from '../../../rdb/hyperloglog.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError } from '../../reply-error.ts'
import { ALL_KEYS, ONE_KEY, on, reads, writes } from '../builders.ts'
import type { AtomicCommand, CommandRow } from '../command.ts'

/** Adds the value of the key in argument `i` to `union`. Returns whether the key exists. */
function mergeKey(union: HyperLogLog, args: Arguments, execute: Execute, i: number): boolean {
  const value = execute(on(new Operation(), Op.Get, args, i)).entry?.valueBytes()
  if (value === undefined) return false
  if (!isHyperLogLog(value)) throw new ReplyError('WRONGTYPE Key is not a valid HyperLogLog string value.')
  try {
    union.merge(value)
  } catch (error) {
    throw error instanceof MalformedError ? new ReplyError('INVALIDOBJ Corrupted HLL object detected') : error
  }
  return true
}

function unionOfKeys(args: Arguments, execute: Execute): HyperLogLog {
  const union = new HyperLogLog()
  for (let i = 1; i < args.count; i++) mergeKey(union, args, execute, i)
  return union
}

function store(registers: HyperLogLog, args: Arguments, execute: Execute): void {
  const operation = on(new Operation(), Op.Set, args, 1).setValue(registers.encode()).setExpiry(ExpiryMode.Keep)
  operation.flags = Flag.KeepTags
  operation.event = EventCode.HyperLogLogAdd
  execute(operation)
}

const add: AtomicCommand['run'] = (args, execute, reply) => {
  const registers = new HyperLogLog()
  let hasChanged = !mergeKey(registers, args, execute, 1)
  for (let i = 2; i < args.count; i++) if (registers.add(args.bytes(i))) hasChanged = true
  if (hasChanged) store(registers, args, execute)
  reply.integer(hasChanged ? 1 : 0)
}

const count: AtomicCommand['run'] = (args, execute, reply) => {
  // Cap the estimate, because a maliciously crafted HyperLogLog can give a count that does not fit
  // into a RESP integer.
  reply.integer(Math.min(unionOfKeys(args, execute).estimate(), Number.MAX_SAFE_INTEGER))
}

const merge: AtomicCommand['run'] = (args, execute, reply) => {
  store(unionOfKeys(args, execute), args, execute)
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
    complexity: 'O(N) with the number of elements.',
    syntax: 'key [element [element ...]]',
    action: { kind: 'atomic', run: add },
  },
  {
    name: 'PFCOUNT',
    arity: -2,
    flags: ['readonly'],
    keys: reads(ALL_KEYS),
    group: 'hyperloglog',
    summary: 'Estimates the number of different elements in HyperLogLogs, with a standard error of 0.81 %.',
    since: '2.8.9',
    complexity: 'O(N) with the number of keys.',
    syntax: 'key [key ...]',
    action: { kind: 'atomic', run: count },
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
    complexity: 'O(N) with the number of keys.',
    syntax: 'destkey [sourcekey [sourcekey ...]]',
    action: { kind: 'atomic', run: merge },
  },
]
