/** Folder lock: one process at a time uses a data directory. */
import { mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FolderLock } from '../../src/persistence/folder-lock.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('persistence: folder lock')
const ELSEWHERE = JSON.stringify({ host: 'elsewhere', pid: 7, started: '1' })

/** Takes a lock that has this content and changes meanwhile. Returns the error, or `taken`. */
async function take(content: string, meanwhile: (file: string) => void): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-lock-'))
  const file = join(folder, 'lock')
  const clock = new FakeClock()
  writeFileSync(file, content)
  const taking = FolderLock.take(folder, clock)
  meanwhile(file)
  clock.advance(10_000)
  try {
    const lock = await taking
    lock.release()
    assert.equal(readdirSync(folder), [])
    return 'taken'
  } catch (error) {
    return (error as Error).message.replace(folder, 'DIR')
  } finally {
    rmSync(folder, { recursive: true })
  }
}

function renew(file: string): void {
  utimesSync(file, 1, 1)
}

test('the lock of another machine counts while it is renewed', async () => {
  assert.is(await take(ELSEWHERE, renew), 'the data directory DIR is used by process 7 on elsewhere')
  assert.is(await take(ELSEWHERE, () => {}), 'taken')
})

test('a lock that is released meanwhile is taken', async () => {
  assert.is(await take(ELSEWHERE, rmSync), 'taken')
})

test('an empty lock on a full volume counts while it is renewed', async () => {
  assert.is(await take('', renew), 'the data directory DIR is used by another process')
  assert.is(await take('', () => {}), 'taken')
})

test.run()
