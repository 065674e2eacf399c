import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { CommandRunner, SetCommand, writeString } from '../../src/collections/index.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { budget, MAX_COMMAND_NS, TOO_COSTLY } from '../../src/model/command-budget.ts'
import { Delta } from '../../src/model/delta.ts'
import { Entry } from '../../src/model/entry.ts'
import { Speaker } from './table/speaker.ts'

const test = suite('commands: command budget')

/** While `isSlow` is set, the time of a command is over when it reads the clock the third time. */
let isSlow = false
let cpuNs = 0
budget.watch(() => {
  if (isSlow) cpuNs += 0.6 * MAX_COMMAND_NS
  return cpuNs
})

const speaker = new Speaker()
const NUMBERS = Array.from({ length: 60_000 }, (_, i) => i)

function slowly<T>(run: () => T): T {
  isSlow = true
  try {
    return run()
  } finally {
    isSlow = false
  }
}

function stored(key: string): Entry {
  const entry = new Entry()
  speaker.local.store.peek(Buffer.from(key), 0, key.length, entry)
  return entry.copy()
}

test.before(() => {
  speaker.say('SADD', 'set', ...NUMBERS)
  speaker.say('ZUNIONSTORE', 'scored', 1, 'set')
})

test('a write that runs out of time leaves the value as it was', () => {
  for (const words of [
    ['SREM', 'set', ...NUMBERS],
    ['SADD', 'set', ...NUMBERS.map((i) => -i)],
    ['ZADD', 'scored', ...NUMBERS.slice(30_000).flatMap((i) => [i, i])],
  ]) {
    const before = stored(words[1] as string).valueBytes()
    assert.equal(
      slowly(() => speaker.say(...words)),
      `-OVERLIMIT ${TOO_COSTLY.message}\r\n`,
    )
    assert(
      stored(words[1] as string)
        .valueBytes()
        .equals(before),
      `${words[0]} has changed the value`,
    )
  }
})

test('a command that computes a collection is refused before it replaces the destination', () => {
  speaker.say('SET', 'to', 'old')
  for (const line of ['SUNIONSTORE to set set', 'ZINTERSTORE to 2 set scored', 'SORT set BY w* STORE to'])
    assert.throws(() => slowly(() => speaker.say(...line.split(' '))), TOO_COSTLY, line)
  assert.equal(speaker.say('GET', 'to'), '$3\r\nold\r\n')
})

test('a replica completes what its primary has accepted, however long that takes', () => {
  const command = new ByteWriter().u8(SetCommand.Remove)
  for (const i of NUMBERS.slice(1)) writeString(command, Buffer.from(String(i)))
  const found = stored('set')
  const next = Object.assign(found.copy(false), { ms: found.ms + 1 })
  assert(
    slowly(() => new CommandRunner().follow(new Delta().set(found, command.buffer, 0, command.length), found, next)),
  )
})

test('RESTORE accepts the dump of a collection with more than 250,000 items', () => {
  for (let i = 0; i < 5; i++) speaker.say('RPUSH', 'list', ...NUMBERS)
  const dumped = speaker.say('DUMP', 'list')
  assert.equal(speaker.say('RESTORE', 'copy', 0, dumped.slice(dumped.indexOf('\n') + 1, -2)), '+OK\r\n')
  assert(speaker.say('DUMP', 'copy') === dumped)
})

test.run()
