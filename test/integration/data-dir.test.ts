/** A data directory that cannot be used ends the start with a sentence. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PATIENCE_MS } from '../support/until.ts'

const test = suite('integration: data directory')
const MAIN = fileURLToPath(new URL('../../src/main.ts', import.meta.url))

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
    /^user \d+ cannot use the data directory \/dev\/null\/data: ENOTDIR.* set JACKDAW_DATA_DIR to nothing/,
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

test.run()
