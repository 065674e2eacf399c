/** `jackdaw dev` on separate ports. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Ready } from '../../src/cli/dev/dev-messages.ts'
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

const ON_FREE_PORTS = [SCRIPT, 'dev', '--base-port=0', '--data-dir=', '--json']

async function readyLine(stdout: Readable): Promise<Ready> {
  const { value } = await createInterface(stdout)[Symbol.asyncIterator]().next()
  assert.ok(value, 'the cluster did not start')
  return JSON.parse(value)
}

test('it says why it ends with the shell that started it, and outlives that shell with --keep-running', async () => {
  const step = (...flags: string[]) =>
    spawn('sh', ['-c', '"$@" & wait', 'sh', process.execPath, ...ON_FREE_PORTS, '--nodes=1', ...flags])
  const kept = step('--keep-running')
  const keptSaid = text(kept.stderr)
  const { pid, members } = await readyLine(kept.stdout)
  try {
    kept.kill('SIGKILL')
    process.kill(pid, 'SIGHUP')
    const usual = step()
    await readyLine(usual.stdout)
    const said = text(usual.stderr)
    usual.kill('SIGKILL')
    assert.match(await said, 'add --keep-running')
    assert.ok((await fetch(`http://127.0.0.1:${members[0]?.ports.admin}/readyz`)).ok)
  } finally {
    process.kill(pid)
  }
  assert.is(await keptSaid, '')
})

test('it does not ask a proxy whether its members are ready', async () => {
  const [port] = await freePorts(1)
  const env = { ...process.env, NODE_USE_ENV_PROXY: '1', http_proxy: `http://127.0.0.1:${port}`, no_proxy: 'localhost' }
  const proxy = createServer((socket) => {
    socket.destroy()
    child.kill()
  }).listen(port, '127.0.0.1')
  const child = spawn(process.execPath, [...ON_FREE_PORTS, '--nodes=2'], { env, stdio: ['ignore', 'pipe', 'ignore'] })
  try {
    await readyLine(child.stdout)
  } finally {
    child.kill()
    proxy.close()
  }
})

test('if another program takes a free port before its member, the cluster starts on other ports', async () => {
  using folder = mkdtempDisposableSync(`${tmpdir()}/jackdaw-dev-`)
  const [asked, taken] = [`${folder.path}/asked`, `${folder.path}/taken`]
  // Each member names its gossip port, and waits until the test has taken one.
  const preload = `
    import { existsSync, writeFileSync } from 'node:fs'
    const port = process.argv.find((word) => word.startsWith('--gossip-port='))?.split('=')[1]
    if (port) writeFileSync('${asked}', port)
    while (port && !existsSync('${taken}')) await new Promise((resolve) => setTimeout(resolve, 10))`
  const env = { ...process.env, NODE_OPTIONS: `--import="data:text/javascript,${encodeURIComponent(preload)}"` }
  const child = spawn(process.execPath, [...ON_FREE_PORTS, '--nodes=1'], { env, stdio: ['ignore', 'pipe', 'ignore'] })
  const other = createServer()
  try {
    await until(async () => readFileSync(asked, 'utf8') !== '', 'the port')
    await once(other.listen(Number(readFileSync(asked, 'utf8')), '127.0.0.1'), 'listening')
    writeFileSync(taken, '')
    await readyLine(child.stdout)
  } finally {
    child.kill()
    other.close()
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
