/** The server with one more command: `LOAD key kind file` stores a value from `values.ts`. */
import { readFileSync } from 'node:fs'
import { Op } from '../../src/cache/operation.ts'
import { ONE_KEY, on, replyOk, writes } from '../../src/commands/table/builders.ts'
import type { CommandRow } from '../../src/commands/table/command.ts'
import { COMMANDS } from '../../src/commands/table/command-list.ts'
import type { ValueKind } from '../../src/model/item.ts'

const table = COMMANDS as CommandRow[]
table.push({
  name: 'LOAD',
  arity: 4,
  flags: ['write', 'denyoom'],
  keys: writes(ONE_KEY),
  group: 'generic',
  summary: 'Stores an encoded value from a file.',
  since: '0.1.0',
  complexity: 'O(N) in the size of the value.',
  syntax: 'key kind file',
  action: {
    kind: 'one',
    prepare: (args, operation) => {
      on(operation, Op.Set, args, 1).setValue(readFileSync(args.text(3))).kind = Number(args.text(2)) as ValueKind
    },
    writeReply: replyOk,
  },
})
await import('../../src/main.ts')
