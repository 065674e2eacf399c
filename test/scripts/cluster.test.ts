/** `npm run cluster` on separate ports. */
// deadline: 90 s
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../support/processes.ts'

const test = suite('npm run cluster')

/** Determines all other ports. */
const BASE_PORT = 9000 + (process.pid % 1000)
const SCRIPT = new URL('../../scripts/cluster.ts', import.meta.url).pathname

test('closing the terminal ends all members', async () => {
  const child = spawn(process.execPath, [SCRIPT, '--nodes=1', `--base-port=${BASE_PORT}`, '--data-dir=', '--replicas', '0'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  let said = ''
  child.stdout.on('data', (chunk) => {
    said += chunk
  })
  const exit = once(child, 'exit')
  try {
    await until(async () => said.includes('are ready'), 40_000, 'the node to be ready')
    const url = /Metrics: (http:\S+)\./.exec(said)?.[1] as string
    assert.ok((await fetch(url)).ok)
    child.kill('SIGHUP')
    await exit
    await until(
      async () =>
        fetch(url).then(
          () => false,
          () => true,
        ),
      1_000,
      'the node to be gone',
    )
  } finally {
    child.kill('SIGTERM')
    await exit
  }
})

test.run()
