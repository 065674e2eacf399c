import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type DumpEntry,
  readDumpLine,
  writeDumpLine,
  writeDumpLines,
  writeDumpMark,
} from '../../../src/cli/backup-restore/dump-line.ts'

const test = suite('cli: dump line')

const read = (line: string): ReturnType<typeof readDumpLine> => readDumpLine(Buffer.from(line))

test('any entry is read as it was written', () => {
  for (const [key, value, kind, expiresAtMs, database = 0] of [
    ['k', 'v', 'string', null],
    ['', 'v', 'string', null, 15],
    ['ü "\n\u2028', '', 'string', 1],
    [Buffer.from([0xff, 0]), Buffer.from([0xc3]), 'string', 86_400_000],
    ['{"$base64":"YQ=="}', '\ufffd', 'string', null],
    ['n', ' 12345678901234567890', 'json', 5],
    ['h', Buffer.from([4, 0xff]), 'dump', 5],
  ] as const) {
    const entry = { key: Buffer.from(key), value: Buffer.from(value), kind, expiresAtMs, database }
    const line = writeDumpLine(entry)
    assert.is(line.indexOf('\n'), line.length - 1)
    assert.equal(read(line), entry)
  }
})

test('a character has the same bytes with and without an escape', () => {
  for (const text of ['ü€😀', 'ü\\u007f', 'ü\\u0080', '\\u00FCü', 'ü\\u20ac\\ud83d\\ude00', 'ü\\\\u00fc', '\\u0000ü']) {
    const { key, value, tags } = read(`{"key":"${text}","value":"${text}","tags":["${text}"]}`) as DumpEntry
    const bytes = Buffer.from(JSON.parse(`"${text}"`))
    assert.equal([key, value, tags], [bytes, bytes, [bytes]], text)
  }
  assert.is(read('{"größe":1}'), 'unknown field "größe"')
})

test('text is readable, and entries without expiry have no time', () => {
  assert.is(
    writeDumpLine({ key: Buffer.from('k'), value: Buffer.from('v'), kind: 'string', expiresAtMs: null, database: 0 }),
    '{"key":"k","value":"v"}\n',
  )
  assert.equal(read('{"key":"k","value":"v","expiresAtMs":null}'), {
    key: Buffer.from('k'),
    value: Buffer.from('v'),
    kind: 'string',
    expiresAtMs: null,
    database: 0,
  })
})

test('the remaining time of the first exports counts from now, and their HyperLogLogs are strings', () => {
  const beforeMs = Date.now()
  const { kind, expiresAtMs } = read('{"key":"k","value":"HYLL","kind":"hyperloglog","ttlMs":5000}') as DumpEntry
  assert.is(kind, 'string')
  assert.ok(expiresAtMs !== null && expiresAtMs >= beforeMs + 5000 && expiresAtMs <= Date.now() + 5000)
})

test('the first and the last line are no entries', () => {
  for (const mark of [{ export: 'begin' }, { export: 'end', entries: 0 }] as const)
    assert.equal(read(writeDumpMark(mark)), mark)
})

test('the error for a malformed line does not contain the line', () => {
  for (const [line, complaint] of [
    ['secret', 'not JSON'],
    ['["secret"]', 'not a JSON object'],
    ['null', 'not a JSON object'],
    ['{"value":"secret"}', '"key" must be'],
    ['{"export":"end"}', 'unknown field "export"'],
    ['{"key":"k","value":"secret","database":-1}', '"database" must be'],
    ['{"key":"k"}', '"value" must be'],
    ['{"key":"k","value":1}', '"value" must be'],
    ['{"key":"k","value":{"$base64":"se cret"}}', '"value" must be'],
    ['{"key":"k","value":{"$base64":"YQ"}}', '"value" must be'],
    ['{"key":"k","value":{"$base64":"YQ==","secret":1}}', '"value" must be'],
    ['{"key":"k","value":"\\ud800"}', '"value" must be'],
    ['{"key":"k","value":"secret","expiresAtMs":0}', '"expiresAtMs" must be'],
    ['{"key":"k","value":"secret","expiresAtMs":"5"}', '"expiresAtMs" must be'],
    ['{"key":"k","value":"secret","ttlMs":"5"}', '"ttlMs" must be'],
    ['{"key":"k","value":"secret","kind":"number"}', '"kind" must be'],
    ['{"key":"k","value":"secret","ttl":5}', 'unknown field "ttl"'],
  ] as const) {
    const answer = read(line)
    assert.type(answer, 'string', line)
    assert.match(answer as string, complaint)
    assert.not.match(answer as string, 'secret')
  }
})

test('the pieces of large values are short, and add up to the same lines', () => {
  const values = [Buffer.from(`${'€'.repeat(200_000)}"\n`), Buffer.of(1), Buffer.alloc(600_001, 0xfe)]
  const key = Buffer.from(',"value":""')
  const entries = values.map((value) => ({ key, value, kind: 'string' as const, expiresAtMs: 7, database: 1 }))
  const pieces = [...writeDumpLines(entries)]
  assert.ok(pieces.every(({ length }) => length < 400_000))
  assert.ok(pieces.join('') === entries.map(writeDumpLine).join(''))
})

test.run()
