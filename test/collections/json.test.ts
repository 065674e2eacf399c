import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CommandRunner, HashCommand, putString, showAsJson, stringBytes } from '../../src/collections/index.ts'
import { Entry } from '../../src/model/entry.ts'
import { ValueKind } from '../../src/model/item.ts'

const test = suite('collections as JSON')

function command(code: number, ...strings: readonly Buffer[]): Buffer {
  const bytes = Buffer.alloc(1 + strings.reduce((sum, { length }) => sum + stringBytes(length), 0), code)
  let at = 1
  for (const string of strings) at = putString(bytes, at, string, 0, string.length)
  return bytes
}

test('a hash becomes an object, with binary values in base64', () => {
  const commands = new CommandRunner()
  const set = command(HashCommand.Set, Buffer.from('a"b'), Buffer.from('1'), Buffer.from('é'), Buffer.of(0xff, 0))
  assert.is(commands.run(set, 0, set.length, null), null)
  const { buffer, start, end } = commands.collection
  const entry = new Entry().setValue(buffer, start, end)
  entry.kind = ValueKind.Hash
  showAsJson(entry)
  assert.is(entry.kind, ValueKind.Json)
  assert.is(entry.valueBytes().toString(), '{"a\\"b":"1","é":{"$base64":"/wA="}}')
})

test('other values stay as they are', () => {
  const entry = new Entry().setValue(Buffer.from('[1]'))
  showAsJson(entry)
  assert.is(entry.valueBytes().toString(), '[1]')
})

test.run()
