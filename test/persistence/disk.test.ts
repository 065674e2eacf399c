/** The files of a folder, on the real disk. */
import { execFileSync } from 'node:child_process'
import { lookup } from 'node:dns/promises'
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type DiskFile, FolderDisk } from '../../src/persistence/disk.ts'
import { until } from '../support/until.ts'

const test = suite('persistence: disk')

test('calls that stall leave threads for name lookups', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-disk-'))
  const disk = new FolderDisk(folder)
  let [open, isResolved] = [10, false]
  // Opening a pipe blocks until it has a writer.
  execFileSync('mkfifo', [join(folder, 'pipe')])
  for (let i = 0; i < 10; i++) disk.read('pipe', 0, Buffer.alloc(1), () => open--)
  await new Promise(setImmediate)
  void lookup('localhost').finally(() => (isResolved = true))
  try {
    await until(() => isResolved)
  } finally {
    const writer = openSync(join(folder, 'pipe'), 'r+')
    await until(() => open === 0)
    closeSync(writer)
    rmSync(folder, { recursive: true })
  }
})

test('an urgent write does not wait for other calls', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-disk-'))
  const disk = new FolderDisk(folder)
  const file = (await new Promise<unknown>((resolve) => disk.create('log', Buffer.from('a'), resolve))) as DiskFile
  const stall = Promise.withResolvers<void>()
  const results: (Error | null)[] = []
  for (let i = 0; i < 10; i++) void disk.use(() => stall.promise)
  try {
    file.write(
      ['b', '', 'cd'].map((text) => Buffer.from(text)),
      (error) => results.push(error),
      true,
    )
    await until(() => results.length > 0)
    assert.equal([results, readFileSync(join(folder, 'log'), 'latin1')], [[null], 'abcd'])
  } finally {
    stall.resolve()
    file.close()
    rmSync(folder, { recursive: true })
  }
})

test.run()
