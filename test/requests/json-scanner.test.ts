import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JsonScanner } from '../../src/requests/json-scanner.ts'

const test = suite('json scanner')
const PIECE_BYTES = 16 * 1024

function textOf(json: string): Buffer {
  const scanner = new JsonScanner(Buffer.from(json))
  scanner.string('a string')
  return scanner.text()
}

/** Returns JSON strings in which the end of the first piece falls on each byte of `part`. */
function aroundBoundary(part: string): string[] {
  return Array.from({ length: 40 }, (_, shift) => `"\\n${'x'.repeat(PIECE_BYTES - shift)}${part}"`)
}

test('a long string is decoded as by JSON.parse, wherever its pieces end', () => {
  const parts = ['\\\\', '\\"', '\\u00e9', '\\ud83d\\ude00', '\\\\ude00', 'é', '\u{1f600}', '\ufeff', 'xxxxxxx']
  const strings = parts.flatMap((a) => parts.flatMap((b) => aroundBoundary(a + b + a)))
  for (const json of [...strings, ...parts.map((part) => `"\\tx${part.repeat(3 * PIECE_BYTES)}"`)])
    assert.ok(textOf(json).equals(Buffer.from(JSON.parse(json))), json.slice(-40))
})

test('half of a surrogate pair is refused, wherever the pieces end', () => {
  for (const part of ['\\ud83d', '\\ude00', '\\ud83dx\\ude00', '\\ud83d\\ud83d\\ude00', '\\ud83d\\ude00\\ude00'])
    for (const json of aroundBoundary(part)) assert.throws(() => textOf(json), /incomplete surrogate pair/)
})

test.run()
