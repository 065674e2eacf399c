/**
 * Signals during the start and later. The kernel drops signals without a handler for process 1 of a
 * container. Here, such a signal ends the process, which the exit status shows.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { kill, startLoneMember, stop } from '../support/lone-member.ts'
import { until } from '../support/until.ts'

const test = suite('stop signals')

const MAIN = fileURLToPath(new URL('../../src/main.ts', import.meta.url))
const SIGNAL_WATCH = new URL('../support/fixtures/signal-watch.fixture.ts', import.meta.url).href

/** Starts a member on free ports that writes to its log before it starts. */
function startAlone(): { child: ChildProcess; said: () => string } {
  const ports = ['http', 'resp', 'cluster', 'text', 'grpc', 'gossip', 'peer', 'admin'].map((port) => `--${port}-port=0`)
  const child = spawn(
    process.execPath,
    ['--import', SIGNAL_WATCH, MAIN, '--name=alone', '--host=127.0.0.1', '--advertise-host=127.0.0.1', ...ports],
    {
      stdio: ['ignore', 'pipe', 'inherit'],
      env: { ...process.env, JACKDAW_NO_OPTION: '1' },
    },
  )
  let said = ''
  child.stdout.on('data', (chunk) => {
    said += chunk
  })
  return { child, said: () => said }
}

for (const [moment, saying, listens] of [
  ['while its modules are loaded', 'hears SIGTERM, packages loaded: 0', false],
  ['while it starts', 'JACKDAW_NO_OPTION', true],
] as const) {
  test(`a member that receives SIGTERM ${moment} exits with 0${listens ? '' : ' before it listens'}`, async () => {
    const { child, said } = startAlone()
    try {
      const exit = once(child, 'exit')
      await until(() => said().includes(saying), `a member ${moment}`)
      child.kill('SIGTERM')
      // Without a handler, the exit status contains the signal. Process 1 would continue to run.
      assert.equal(await exit, [0, null])
      if (!listens) assert.not.match(said(), /"listening"/)
    } finally {
      child.kill('SIGKILL')
    }
  })
}

test('SIGHUP and SIGUSR2 have no effect, and SIGQUIT stops a member like SIGTERM', async () => {
  const member = await startLoneMember()
  try {
    for (const signal of ['SIGHUP', 'SIGUSR2'] as const) {
      member.child.kill(signal)
      // The signal has been handled when two requests are answered.
      for (let i = 0; i < 2; i++) assert.ok((await fetch(`http://127.0.0.1:${member.ports.admin}/readyz`)).ok, signal)
    }
    assert.equal(await stop(member, 'SIGQUIT'), [0, null])
  } finally {
    await kill(member)
  }
})

test.run()
