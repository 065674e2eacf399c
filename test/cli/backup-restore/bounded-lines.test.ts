import { Readable } from 'node:stream'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { boundedLines } from '../../../src/cli/backup-restore/bounded-lines.ts'

const test = suite('cli: bounded lines')

async function read(chunks: readonly Buffer[], maxBytes: number = 100): Promise<object[]> {
  const lines: object[] = []
  for await (const some of boundedLines(Readable.from(chunks), maxBytes))
    for (const { bytes, number } of some) lines.push({ text: bytes.toString(), number })
  return lines
}

test('lines do not depend on the chunks of the input', async () => {
  const bytes = Buffer.from('erste\n\nzwölf\r\nno end')
  const expected = [
    { text: 'erste', number: 1 },
    { text: '', number: 2 },
    { text: 'zwölf\r', number: 3 },
    { text: 'no end', number: 4 },
  ]
  assert.equal(await read([...bytes].map((byte) => Buffer.from([byte]))), expected)
  for (let at = 0; at <= bytes.length; at++)
    assert.equal(await read([bytes.subarray(0, at), bytes.subarray(at)].filter(({ length }) => length > 0)), expected)
})

test('a byte order mark at the start is ignored', async () => {
  assert.equal(await read([Buffer.from('\ufeffa\n\ufeffb')]), [
    { text: 'a', number: 1 },
    { text: '\ufeffb', number: 2 },
  ])
})

test('an empty input has no lines', async () => {
  assert.equal(await read([]), [])
})

test('a line that is too long or not UTF-8 is an error with its number', async () => {
  const problem = (chunks: Buffer[]): Promise<string> =>
    read(chunks, 5).then(
      () => 'none',
      (error: Error) => error.message,
    )
  assert.is(await problem([Buffer.from('a\n12345\n123'), Buffer.from('456')]), 'line 3: longer than 5 bytes')
  assert.is(await problem([Buffer.from('a\n\xff\n', 'latin1')]), 'line 2: not UTF-8')
  assert.is(await problem([Buffer.from('12345\n12345')]), 'none')
})

test.run()
