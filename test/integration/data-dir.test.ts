/**
 * A data directory that cannot be used ends the start with a sentence. After a stop, the exit code
 * says whether the directory has all changes.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { kill, type LoneMember, startLoneMember, stop } from '../support/lone-member.ts'
import { setPairs } from '../support/processes.ts'
import { PATIENCE_MS, until } from '../support/until.ts'

const test = suite('integration: data directory')
const MAIN = fileURLToPath(new URL('../../src/main.ts', import.meta.url))
const FULL_VOLUME = new URL('../support/fixtures/full-volume.fixture.ts', import.meta.url)
const KEYS = 2000

/** Starts a member after the shell command `before`, and returns the error with which it ends. */
async function errorOfStart(folder: string, before: string = ':'): Promise<string> {
  const ports = ['http', 'resp', 'cluster', 'text', 'grpc', 'gossip', 'peer', 'admin'].map((port) => `--${port}-port=0`)
  const child = spawn(
    'sh',
    ['-c', `${before}; exec "$@"`, 'sh', process.execPath, MAIN, ...ports, `--data-dir=${folder}`],
    {
      stdio: ['ignore', 'pipe', 'inherit'],
      timeout: PATIENCE_MS,
    },
  )
  const [log, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')])
  assert.is(code, 1)
  return JSON.parse(log.trim().split('\n').at(-1) as string).error
}

test('the log names the user, the directory and what to do', async () => {
  assert.match(
    await errorOfStart('/dev/null/data'),
    /^user \d+ cannot use the data directory \/dev\/null\/data: ENOTDIR.* set JACKDAW_DATA_DIR to an empty string/,
  )
})

test('a member does not start if it can create files, but not write them', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-data-'))
  try {
    assert.match(await errorOfStart(folder, 'ulimit -f 0'), `cannot use the data directory ${folder}: EFBIG`)
    assert.equal(readdirSync(folder), [])
  } finally {
    rmSync(folder, { recursive: true })
  }
})

/**
 * Writes `KEYS` keys while the volume is full, and stops the member. Returns the exit code, and the
 * number of keys after a restart.
 */
async function stopAfterFullVolume({ freesSpace }: { freesSpace: boolean }): Promise<[number | null, number]> {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-data-'))
  const fullFile = join(folder, 'full')
  const settings = {
    options: { 'data-dir': join(folder, 'data') },
    env: { NODE_OPTIONS: `--import=${FULL_VOLUME}`, FULL_VOLUME_FILE: fullFile },
  }
  let member: LoneMember | undefined
  try {
    member = await startLoneMember({ ...settings, stdio: ['ignore', 'pipe', 'inherit'] })
    let log = ''
    member.child.stdout?.on('data', (chunk) => (log += chunk))
    writeFileSync(fullFile, '')
    const pairs = Object.fromEntries(Array.from({ length: KEYS }, (_, i) => [`key-${i}`, 'v'.repeat(500)]))
    await setPairs(`http://127.0.0.1:${member.ports.http}`, pairs)
    await until(() => log.includes('ENOSPC'), 'a write to fail')
    if (freesSpace) rmSync(fullFile)
    const [code] = await stop(member)
    rmSync(fullFile, { force: true })
    member = await startLoneMember(settings)
    const response = await fetch(`http://127.0.0.1:${member.ports.http}/`)
    return [code, Object.keys((await response.json()) as object).length]
  } finally {
    if (member !== undefined) await kill(member)
    rmSync(folder, { recursive: true })
  }
}

test('a stop completes its last snapshot, although the ports are closed by then', async () => {
  assert.equal(await stopAfterFullVolume({ freesSpace: true }), [0, KEYS])
})

test('a stop that cannot write its last snapshot exits with 1', async () => {
  assert.equal(await stopAfterFullVolume({ freesSpace: false }), [1, 0])
})

test.run()
