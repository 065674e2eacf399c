/** DELEX of Redis 8.4, without its conditions on digests. */
import { Op, Operation } from '../../../cache/operation.ts'
import { ReplyError, wrongNumberOfArguments } from '../../reply-error.ts'
import { ONE_KEY, on, updates } from '../builders.ts'
import type { CommandRow } from '../command.ts'

export const DELEX: CommandRow = {
  name: 'DELEX',
  arity: -2,
  flags: ['write', 'fast'],
  keys: updates(ONE_KEY),
  group: 'string',
  summary: 'Deletes a key, optionally only if it has or does not have this value. Returns 1 if it was deleted.',
  since: '8.4.0',
  complexity: 'O(N) in the length of the value.',
  syntax: 'key [IFEQ value | IFNE value]',
  action: {
    kind: 'atomic',
    run: (args, execute, reply) => {
      const operation = new Operation()
      if (args.count > 2) {
        if (args.count !== 4) throw new ReplyError(wrongNumberOfArguments('delex'))
        const mustBeEqual = args.is(2, 'IFEQ')
        if (!mustBeEqual && !args.is(2, 'IFNE')) throw new ReplyError('ERR Invalid condition. Use IFEQ or IFNE')
        const { entry } = execute(on(operation, Op.Get, args, 1))
        if (entry?.valueBytes().equals(args.bytes(3)) !== mustBeEqual) return reply.integer(0)
      }
      reply.integer(execute(on(operation, Op.Delete, args, 1)).existed ? 1 : 0)
    },
  },
}
