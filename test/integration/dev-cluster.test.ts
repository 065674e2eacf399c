/** `jackdaw dev` on separate ports. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../support/free-ports.ts'
import { until } from '../support/until.ts'

const test = suite('jackdaw dev')

/** The script uses so many ports, beginning with the base port. */
const PORTS = 160
const SCRIPT = fileURLToPath(new URL('../../bin/jackdaw.js', import.meta.url))

/** Runs the script until it ends by itself, and expects that it fails with advice. */
async function assertRefused(basePort: number | undefined): Promise<void> {
  const args = [SCRIPT, 'dev', '--nodes=2', `--base-port=${basePort}`, '--data-dir=']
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
    [SCRIPT, 'dev', '--nodes=2', `--base-port=${basePort}`, '--data-dir=', '--replicas', '0'],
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

test('it reports free ports in one line, and its members end after it is killed', async () => {
  const args = [SCRIPT, 'dev', '--nodes=2', '--base-port=0', '--data-dir=', '--json', '--log-level=info']
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'ignore'] })
  try {
    const [line] = await once(createInterface(child.stdout), 'line')
    const urls: string[] = JSON.parse(line).members.map(
      ({ ports }: { ports: { admin: number } }) => `http://127.0.0.1:${ports.admin}/readyz`,
    )
    const statuses = () =>
      Promise.all(
        urls.map((url) =>
          fetch(url).then(
            ({ status }) => status,
            () => 0,
          ),
        ),
      )
    assert.equal(await statuses(), [200, 200])
    child.kill('SIGKILL')
    await until(async () => `${await statuses()}` === '0,0', 'the members to end')
  } finally {
    child.kill()
  }
})

test('a Ctrl-C that arrives twice is a planned stop of a member', async () => {
  const ports = ['http', 'resp', 'cluster', 'text', 'grpc', 'gossip', 'peer', 'admin'].map((name) => `--${name}-port=0`)
  const child = spawn(process.execPath, [SCRIPT, 'start', ...ports, '--drain-ms=300'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exit = once(child, 'exit')
  for await (const line of createInterface(child.stdout)) {
    if (!line.includes('"msg":"listening"')) continue
    child.kill('SIGINT')
    // The kernel would merge two pending signals of one kind.
    child.kill('SIGQUIT')
  }
  assert.equal(await exit, [0, null])
})

test.run()
