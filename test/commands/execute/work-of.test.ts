/** What each kind of command counts for in the work limit. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { argumentsOf } from '../../../src/commands/arguments.ts'
import type { MultiQueue } from '../../../src/commands/execute/multi-queue.ts'
import { workOf, workOfBatch } from '../../../src/commands/execute/work-of.ts'
import { COMMANDS } from '../../../src/commands/table/command-list.ts'
import { CommandTable } from '../../../src/commands/table/command-table.ts'
import { KEY_BYTES } from '../../../src/requests/work-limit.ts'

const test = suite('work of a command')

const TABLE = new CommandTable(COMMANDS)
const LIGHT = 1 / 16

function work(line: string, queue: Pick<MultiQueue, 'executionBytes'> | null = null): number {
  const args = argumentsOf(line.split(' ').map((word) => Buffer.from(word)))
  return workOf(TABLE.find(args), args, queue as MultiQueue | null)
}

test('a command counts for its keys, and a handshake for less than one', () => {
  for (const [line, keys] of [
    ['GET a', 1],
    ['RPUSH a 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16', 1],
    ['SUNION a b c', 3],
    ['LCS a b LEN', 2],
    ['MGET a b c', 3],
    ['MSET a 1 b 2', 2],
    ['MSET a 1 b', 2],
    ['PUBLISH channel text', 1],
    ['PING', LIGHT],
    ['HELLO 3', LIGHT],
    ['INVENTED a', LIGHT],
  ] as const)
    assert.is(work(line), keys, line)
})

test('a long list of keys counts for one part, unless it is executed at once', () => {
  assert.equal([work(`MGET${' k'.repeat(5000)}`), work(`MSETNX${' k v'.repeat(5000)}`)], [4096, 5000])
  assert.is(work(`SUNION${' k'.repeat(5000)}`), 5000)
})

test('a command that asks all members counts for 64 keys', () => {
  for (const name of ['KEYS', 'SEARCH', 'EXPORT', 'INVALIDATE', 'FLUSH', 'FLUSHALL', 'FLUSHDB'])
    assert.is(work(name), 64, name)
})

test('SCAN counts for an eighth of its COUNT, and at least for 16 keys', () => {
  const counts = ['', ' COUNT x', ' COUNT 1 MATCH COUNT COUNT 800', ' COUNT 99999999']
  assert.equal(
    counts.map((options) => work(`SCAN 0${options}`)),
    [16, 16, 100, 1250],
  )
})

test('a script counts for its keys or an eighth of its arguments, and at least for one key', () => {
  assert.equal([work('EVAL s 0'), work('EVAL s 3 a b c'), work(`EVAL s 0${' a'.repeat(84)}`)], [1, 3, 10])
})

test('a transaction counts at EXEC, by the memory that it needs', () => {
  const queue = { executionBytes: 8 * KEY_BYTES - 1 }
  assert.equal([work('MGET a b', queue), work('EXEC', queue), work('EXEC')], [LIGHT, 7, LIGHT])
})

test('a batch counts for its first command, and for a sixteenth of the others', () => {
  assert.equal([1, 2, 17, 18].map(workOfBatch), [1, 2, 2, 3])
})

test.run()
