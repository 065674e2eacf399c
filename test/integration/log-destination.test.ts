/**
 * A member whose standard output and standard error cannot be written serves requests and stops
 * normally.
 */
import { closeSync, openSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FullPipe } from '../support/full-pipe.ts'
import { kill, type LoneMember, startLoneMember, stop } from '../support/lone-member.ts'
import { getValue, setPairs } from '../support/processes.ts'
import { NOT_LINUX, skipIf } from '../support/skip.ts'

const test = suite('log destination')

/** Also writes warnings to standard error, from the main thread and from workers. */
const TALKS = new URL('../support/fixtures/talks-to-stderr.fixture.ts', import.meta.url).href
const ENV = { NODE_OPTIONS: `--import ${TALKS}` }

async function servesAndStops(member: LoneMember): Promise<void> {
  const url = `http://127.0.0.1:${member.ports.http}`
  // Longer than the interval of the fixture, and than a closed terminal or pipe needs to have an
  // effect.
  for (let i = 0; i < 10; i++) {
    await setPairs(url, { key: i })
    assert.is(await getValue(url, 'key'), i)
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
  assert.equal(await stop(member), [0, null])
}

skipIf(NOT_LINUX, test)('a full disk', async () => {
  const full = openSync('/dev/full', 'w')
  const member = await startLoneMember({ stdio: ['ignore', full, full], env: ENV })
  try {
    await servesAndStops(member)
  } finally {
    closeSync(full)
    await kill(member)
  }
})

test('a pipe whose reader has exited', async () => {
  const member = await startLoneMember({ stdio: ['ignore', 'pipe', 'pipe'], env: ENV })
  try {
    member.child.stdout?.destroy()
    member.child.stderr?.destroy()
    await servesAndStops(member)
  } finally {
    await kill(member)
  }
})

test('a full pipe without a reader', async () => {
  const pipe = new FullPipe()
  const member = await startLoneMember({ stdio: ['ignore', pipe.fd, pipe.fd], env: ENV })
  try {
    await servesAndStops(member)
  } finally {
    await kill(member)
    pipe.close()
  }
})

test('the last log lines of a stopping member are written', async () => {
  const member = await startLoneMember({ stdio: ['ignore', 'pipe', 'inherit'] })
  try {
    let said = ''
    member.child.stdout?.on('data', (chunk) => {
      said += chunk
    })
    assert.equal(await stop(member), [0, null])
    assert.match(said, /"msg":"stopped"/)
  } finally {
    await kill(member)
  }
})

test.run()
