import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FINAL_ATTEMPT } from '../../../src/cache/attempt.ts'
import type { Cache } from '../../../src/cache/cache.ts'
import { AtomicCommands } from '../../../src/commands/execute/atomic-commands.ts'
import { COMMANDS } from '../../../src/commands/table/command-list.ts'
import { CommandTable } from '../../../src/commands/table/command-table.ts'
import { ByteReader, ByteWriter } from '../../../src/lib/bytes.ts'
import { SILENT } from '../../../src/lib/logger.ts'

const test = suite('atomic commands')

test('a command that only a later release knows gets an error', () => {
  const request = new ByteWriter()
    .u8(2)
    .u16(0)
    .u32(1)
    .u8(0)
    .u32(0)
    .u32(2)
    .block(Buffer.from('NEWCOMMAND'))
    .block(Buffer.from('k'))
  const commands = new AtomicCommands(new CommandTable(COMMANDS), SILENT)
  const execute = (): never => assert.unreachable('it was executed') as never
  const result = commands.serve(
    new ByteReader(request.toBuffer()),
    {} as Cache,
    { execute, database: 0, spansSlots: false, attempt: FINAL_ATTEMPT },
    execute,
  )
  assert.match(result.toString('latin1', 5), /^-ERR unknown command 'NEWCOMMAND'/)
})

test.run()
