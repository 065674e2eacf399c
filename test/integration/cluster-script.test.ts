/** `npm run cluster` on separate ports. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../support/free-ports.ts'
import { until } from '../support/until.ts'

const test = suite('npm run cluster')

/** The script uses so many ports, beginning with the base port. */
const PORTS = 160
const SCRIPT = fileURLToPath(new URL('../../scripts/cluster.ts', import.meta.url))

/** Runs the script until it ends by itself, and expects that it fails with advice. */
async function assertRefused(basePort: number | undefined): Promise<void> {
  const args = [SCRIPT, '--nodes=2', `--base-port=${basePort}`, '--data-dir=']
  const { code, stdout, stderr } = await promisify(execFile)(process.execPath, args).catch((error) => error)
  assert.is(code, 1)
  assert.not.match(stdout, 'are ready')
  assert.match(stderr.trim().split('\n').at(-1), '--base-port')
}

test('if the port of one member is taken, the script stops the others and names --base-port', async () => {
  const [basePort] = await freePorts(PORTS)
  const other = createServer().listen(basePort, '127.0.0.1')
  try {
    await assertRefused(basePort)
  } finally {
    other.close()
  }
})

test('a killed member can be started again, and closing the terminal ends all members', async () => {
  const [basePort] = await freePorts(PORTS)
  const child = spawn(
    process.execPath,
    [SCRIPT, '--nodes=2', `--base-port=${basePort}`, '--data-dir=', '--replicas', '0'],
    {
      stdio: ['ignore', 'pipe', 'pipe'],
    },
  )
  let said = ''
  for (const output of [child.stdout, child.stderr]) {
    output.on('data', (chunk) => {
      said += chunk
    })
  }
  const exit = once(child, 'exit')
  try {
    await until(() => said.includes('are ready'), 'the node to be ready')
    const url = /Metrics: (http:\S+)\./.exec(said)?.[1] as string
    const responds = (): Promise<boolean> =>
      fetch(url).then(
        () => true,
        () => false,
      )
    assert.ok((await fetch(url)).ok)
    await assertRefused(basePort)
    process.kill(Number(/jackdaw-0 (\d+),/.exec(said)?.[1]), 'SIGKILL')
    await until(() => said.includes(`kill -USR2 ${child.pid}`), 'the advice')
    child.kill('SIGUSR2')
    await until(responds, 'the node to be back')
    child.kill('SIGHUP')
    await exit
    assert.not.ok(await responds())
  } finally {
    child.kill('SIGTERM')
    await exit
  }
})

test.run()
