/** Folder lock: one process at a time uses a data directory. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FolderDisk } from '../../src/persistence/disk.ts'
import { FolderLock } from '../../src/persistence/folder-lock.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { NOT_LINUX, skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'

const test = suite('persistence: folder lock')
const ELSEWHERE = JSON.stringify({ host: 'elsewhere', pid: 7, started: '1' })
let [folder, file] = ['', '']

test.before.each(() => {
  folder = mkdtempSync(join(tmpdir(), 'jackdaw-lock-'))
  file = join(folder, 'lock')
})
test.after.each(() => rmSync(folder, { recursive: true }))

/** Takes a lock that has this content and changes meanwhile. Returns the error, or `taken`. */
async function take(content: string, meanwhile: () => void): Promise<string> {
  const clock = new FakeClock()
  const after = clock.after.bind(clock)
  let isWaiting = true
  clock.after = (ms, then) => {
    if (!isWaiting) return after(ms, then)
    meanwhile()
    const timer = after(ms, then)
    setImmediate(() => isWaiting && clock.advance(ms))
    return timer
  }
  writeFileSync(file, content)
  try {
    const lock = await FolderLock.take(new FolderDisk(folder), clock)
    isWaiting = false
    await lock.release()
    assert.equal(readdirSync(folder), [])
    return 'taken'
  } catch (error) {
    return (error as Error).message.replace(folder, 'DIR')
  }
}

function renew(): void {
  utimesSync(file, 1, 1)
}

async function ownContent(): Promise<object> {
  const lock = await FolderLock.take(new FolderDisk(folder), new FakeClock())
  const content = JSON.parse(readFileSync(file, 'utf8'))
  await lock.release()
  return content
}

test('the lock of another machine counts while it is renewed', async () => {
  assert.is(await take(ELSEWHERE, renew), 'the data directory DIR is used by process 7 on elsewhere')
  assert.is(await take(ELSEWHERE, () => {}), 'taken')
})

test('the lock of another container with the same name and process number counts while it is renewed', async () => {
  const twin = JSON.stringify({ ...(await ownContent()), scope: 'another namespace', started: '1' })
  assert.match(await take(twin, renew), 'is used by process')
  assert.is(await take(twin, () => {}), 'taken')
})

skipIf(NOT_LINUX, test)('the lock of a killed process is taken, even if its parent does not reap it', async () => {
  const parent = spawn('sh', ['-c', 'sleep 60 & echo $!; exec sleep 60'])
  const statOf = (pid?: number): string[] => readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ')
  try {
    const pid = Number(String(await once(parent.stdout, 'data')))
    const content = JSON.stringify({ ...(await ownContent()), pid, started: statOf(pid)[21] })
    assert.match(await take(content, () => {}), `is used by process ${pid}`)
    await until(() => statOf(parent.pid)[1] === '(sleep)')
    process.kill(pid, 'SIGKILL')
    await until(() => statOf(pid)[2] === 'Z')
    assert.is(await take(content, () => {}), 'taken')
  } finally {
    parent.kill()
  }
})

test('a lock that is released meanwhile is taken', async () => {
  let calls = 0
  assert.is(await take(ELSEWHERE, () => ++calls === 1 && rmSync(file)), 'taken')
})

test('an empty lock on a full volume counts while it is renewed', async () => {
  assert.is(await take('', renew), 'the data directory DIR is used by another process')
  assert.is(await take('', () => {}), 'taken')
})

test('a deleted lock is created again, and a replaced one is lost and left alone', async () => {
  const clock = new FakeClock()
  const lock = await FolderLock.take(new FolderDisk(folder), clock)
  const renewing = (isDone: () => boolean) => (): boolean => {
    clock.advance(1000)
    return isDone()
  }
  let isLost = false
  lock.onLost = () => {
    isLost = true
  }
  rmSync(file)
  await until(renewing(() => existsSync(file)))
  assert.not(isLost)
  rmSync(file)
  writeFileSync(file, ELSEWHERE)
  await until(renewing(() => isLost))
  await lock.release()
  assert.is(readFileSync(file, 'utf8'), ELSEWHERE)
})

test.run()
