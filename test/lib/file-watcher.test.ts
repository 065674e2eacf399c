/** Reloading of configuration files. The clock is virtual, the files are real. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { watchFiles } from '../../src/lib/file-watcher.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { until } from '../support/until.ts'

const test = suite('file watcher')

const folder = mkdtempSync(join(tmpdir(), 'jackdaw-files-'))
const paths = [join(folder, 'a'), join(folder, 'b')] as const

function write(a: string, b: string): void {
  writeFileSync(paths[0], a)
  writeFileSync(paths[1], b)
}

/** Both files must have the same content. */
function parse([a, b]: readonly string[]): string {
  if (a !== b) throw new Error('the files differ')
  return String(a)
}

test('a change takes effect when all files are valid together', async () => {
  const clock = new FakeClock()
  const values: string[] = []
  const logged: string[] = []
  const line = (_fields: object, message: string): void => void logged.push(message)
  /** Lets one check run, and waits until it has scheduled the next one. */
  const check = async (): Promise<void> => {
    clock.advance(2_000)
    await until(() => clock.pending === 1, 'the check to end')
  }
  write('1', '1')
  const files = { name: 'letters', paths, parse, changed: (value: string): void => void values.push(value) }
  assert.is(await watchFiles(files, clock, { ...SILENT, info: line, warn: line }), '1')
  await check()
  assert.equal([values, logged], [[], []])
  write('2', '1')
  await check()
  await check()
  assert.equal([values, logged], [[], ['cannot reload letters, keeping the old ones']], 'one message for each error')
  write('2', '2')
  await check()
  rmSync(paths[1])
  await check()
  write('3', '3')
  await check()
  assert.equal(values, ['2', '3'])
})

test('files that are invalid, missing or too long at the start are an error', async () => {
  const start = (): Promise<string> =>
    watchFiles({ name: 'letters', paths, parse, changed: () => {} }, new FakeClock(), SILENT)
  const reason = (): Promise<string> => start().catch((error: Error) => error.message)
  write('1', '2')
  assert.is(await reason(), 'the files differ')
  write('x'.repeat(1024 * 1024 + 1), '')
  assert.match(await reason(), /a has 1048577 bytes, but must have at most 1048576$/)
  rmSync(paths[0])
  assert.match(await reason(), /ENOENT/)
})

test.after(() => rmSync(folder, { recursive: true }))

test.run()
