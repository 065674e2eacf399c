/** Reloading of configuration files. The clock is virtual, the files are real. */
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import promises from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { mock } from 'node:test'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readFiles, watchFiles } from '../../src/lib/file-watcher.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { until } from '../support/until.ts'

const test = suite('file watcher')

const folder = mkdtempSync(join(tmpdir(), 'jackdaw-files-'))
const paths = [join(folder, 'a'), join(folder, 'b')] as const

function write(a: string, b: string): void {
  writeFileSync(paths[0], `${a}\n`)
  writeFileSync(paths[1], `${b}\n`)
}

/** Both files must have the same content. */
function parse([a, b]: readonly string[]): string {
  if (a !== b) throw new Error('the files differ')
  return String(a).trim()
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

/** Follows one file. The result lets one check run, and returns the content that is in use. */
async function follow(path: string): Promise<() => Promise<string>> {
  const clock = new FakeClock()
  const changed = (content: string): void => {
    used = content
  }
  let used: string = await watchFiles(
    { name: 'text', paths: [path], parse: (all) => all.join(), changed },
    clock,
    SILENT,
  )
  return async () => {
    clock.advance(2_000)
    await until(() => clock.pending === 1, 'the check to end')
    return used
  }
}

test('no prefix of a file that is overwritten in place is used, unless it has whole lines', async () => {
  const text = 'user app on >pw ~* +@all -@dangerous\nuser web on >pw ~* +@read\n'
  for (const before of [text, text.trim()]) {
    writeFileSync(paths[0], before)
    const check = await follow(paths[0])
    let expected = before
    for (let length = 0; length <= text.length; length++) {
      const prefix = text.slice(0, length)
      writeFileSync(paths[0], prefix)
      if (prefix.endsWith('\n')) expected = prefix
      assert.is(await check(), expected)
    }
  }
})

test('a file without a line end is used if it has replaced the old one, also as the kubelet does it', async () => {
  const publish = (version: number): void => {
    mkdirSync(join(folder, `..${version}`))
    writeFileSync(join(folder, `..${version}`, 'secret'), `version ${version}`)
    symlinkSync(`..${version}`, join(folder, '..new'))
    renameSync(join(folder, '..new'), join(folder, '..data'))
    rmSync(join(folder, `..${version - 1}`), { recursive: true, force: true })
  }
  const path = join(folder, 'secret')
  publish(1)
  symlinkSync('..data/secret', path)
  const check = await follow(path)
  assert.is(await check(), 'version 1')
  // The third file can have the inode of the first.
  for (const version of [2, 3]) publish(version)
  assert.is(await check(), 'version 3')
  writeFileSync(paths[0], 'moved')
  renameSync(paths[0], path)
  assert.equal([await check(), await check()], ['moved', 'moved'])
})

test('files that the kubelet replaces between two reads are read again', async () => {
  for (const version of ['old', 'new']) {
    mkdirSync(join(folder, version))
    for (const name of ['a', 'b']) writeFileSync(join(folder, version, name), version)
  }
  let calls = 0
  const realpath = mock.method(promises, 'realpath', async (path: string) =>
    path.replace(folder, join(folder, calls++ === 0 ? 'old' : 'new')),
  )
  syncBuiltinESMExports()
  const contents = await readFiles(paths, []).finally(() => {
    realpath.mock.restore()
    syncBuiltinESMExports()
  })
  assert.equal(contents, ['new', 'new'])
})

test('files that are invalid, missing or too long at the start are an error', async () => {
  const start = (): Promise<string> =>
    watchFiles({ name: 'letters', paths, parse, changed: () => {} }, new FakeClock(), SILENT)
  const reason = (): Promise<string> => start().catch((error: Error) => error.message)
  write('1', '2')
  assert.is(await reason(), 'the files differ')
  write('x'.repeat(1024 * 1024), '')
  assert.match(await reason(), /a has 1048577 bytes, but must have at most 1048576$/)
  rmSync(paths[0])
  assert.match(await reason(), /ENOENT/)
})

test.after(() => rmSync(folder, { recursive: true }))

test.run()
