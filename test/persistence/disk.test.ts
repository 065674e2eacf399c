/** The files of a folder, on the real disk. */
import { execFileSync } from 'node:child_process'
import { lookup } from 'node:dns/promises'
import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { FolderDisk } from '../../src/persistence/disk.ts'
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

test.run()
