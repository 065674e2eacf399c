/** A data directory that cannot be used ends the start with a sentence. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'

const test = suite('integration: data directory')
const MAIN = fileURLToPath(new URL('../../src/main.ts', import.meta.url))

test('the log names the user, the directory and what to do', async () => {
  const ports = ['http', 'resp', 'cluster', 'text', 'grpc', 'gossip', 'peer', 'admin'].map((port) => `--${port}-port=0`)
  const child = spawn(process.execPath, [MAIN, ...ports, '--data-dir=/dev/null/data'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const [log, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')])
  const { error } = JSON.parse(log.trim().split('\n').at(-1) as string)
  assert.match(
    error,
    /^user \d+ cannot use the data directory \/dev\/null\/data: ENOTDIR.* set JACKDAW_DATA_DIR to nothing/,
  )
  assert.is(code, 1)
})

test.run()
