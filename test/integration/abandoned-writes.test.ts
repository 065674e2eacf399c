/**
 * Writes whose clients closed their connections while a member was dead or suspended. They must not
 * replace newer writes. Uses real processes.
 */
import { request } from 'node:http'
import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { call } from '../support/http-client.ts'
import { type Process, Processes } from '../support/processes.ts'
import { encodeCommand } from '../support/raw-resp.ts'
import { until } from '../support/until.ts'

const test = suite('integration: abandoned writes')

const NAMES = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2'] as const
const LOST = 'jackdaw-2'
const GIVE_UP_MS = 600
const KEYS = 150
/** Longer than a request may wait for a new primary. */
const SETTLED_MS = 5500
/** During a failover, a write is refused (503) or its outcome is unknown (504). */
const FAILOVER_STATUSES = [503, 504]

const WAYS = ['HTTP', 'RESP'] as const

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))
const portOf = ({ url }: Process): number => Number(new URL(url).port)

/**
 * Waits until the member has read everything that was sent to it before. The member accepts
 * connections in order, but may read them in any order within one turn of its event loop.
 */
async function caughtUp(port: number): Promise<void> {
  for (let turn = 0; turn < 2; turn++) await call(port, '/live')
}

/** Waits until the member has read a request that was sent, and then for `GIVE_UP_MS`. */
async function patience(port: number): Promise<void> {
  await caughtUp(port)
  await pause(GIVE_UP_MS)
}

/** Sends a PUT, and closes the connection if there is no response in time. */
async function putAndGiveUp(port: number, key: string): Promise<void> {
  const outgoing = request({ host: '127.0.0.1', port, path: `/v1/${key}`, method: 'PUT', agent: false })
  const answered = new Promise<void>((resolve) => {
    outgoing.on('response', (incoming) => incoming.resume().on('end', resolve))
    outgoing.on('error', () => resolve())
  })
  await new Promise<void>((resolve) => outgoing.end('first', resolve))
  await Promise.race([answered, patience(port)])
  outgoing.destroy()
}

async function setAndGiveUp(member: Process, key: string): Promise<void> {
  const socket = connect(member.respPort, '127.0.0.1').on('error', () => {})
  await new Promise((resolve) => socket.write(encodeCommand(['SET', key, 'first']), resolve))
  await patience(portOf(member))
  socket.destroy()
}

/**
 * Returns the keys that do not have the last acknowledged value after their primary failed and
 * clients gave up writes.
 */
async function staleKeys(signal: 'SIGKILL' | 'SIGSTOP'): Promise<string[]> {
  const processes = new Processes(NAMES)
  const stale: string[] = []
  try {
    await processes.startAll()
    const [first, second, lost] = NAMES.map((name) => processes.members.get(name)) as [Process, Process, Process]
    const keys: string[] = []
    for (let i = 0; i < KEYS; i++) {
      const { headers } = await call(portOf(second), `/v1/key-${i}`, { method: 'PUT', body: 'before' })
      if (headers.etag?.includes(LOST)) keys.push(`key-${i}`)
    }
    assert.ok(keys.length > 20, `${keys.length} keys are served by ${LOST}`)
    await processes.replicated(KEYS)
    lost.child.kill(signal)
    const expected = new Map<string, string | undefined>()
    await Promise.all(
      keys.map(async (key, i) => {
        if (WAYS[i % WAYS.length] === 'RESP') await setAndGiveUp(first, key)
        else await putAndGiveUp(portOf(first), key)
        // A member that has not seen the connection close still takes the client for present, and
        // forwards its write if the failover ends at that moment.
        await caughtUp(portOf(first))
        const deletes = i % 4 >= 2
        expected.set(key, deletes ? undefined : 'second')
        const write = () =>
          call(portOf(second), `/v1/${key}`, deletes ? { method: 'DELETE' } : { method: 'PUT', body: 'second' })
        let answer = await write()
        // On a slow machine, the failover takes longer than a request may wait.
        if (FAILOVER_STATUSES.includes(answer.status)) {
          await until(async () => {
            answer = await write()
            return !FAILOVER_STATUSES.includes(answer.status)
          }, 'the failover')
        }
        assert.is(answer.status, deletes ? 204 : 200, answer.text)
      }),
    )
    if (signal === 'SIGSTOP') lost.child.kill('SIGCONT')
    await pause(SETTLED_MS)
    for (const [i, key] of keys.entries()) {
      const { status, text } = await call(portOf(second), `/v1/${key}`)
      const value = status === 404 ? undefined : text
      if (value !== expected.get(key))
        stale.push(`${key} (${WAYS[i % WAYS.length]}): ${value}, not ${expected.get(key)}`)
    }
  } finally {
    await processes.close()
  }
  return stale
}

test('a write that was given up while the primary was dead does not replace a newer one', async () => {
  assert.equal(await staleKeys('SIGKILL'), [])
})

test('a write that was given up while the primary was suspended does not replace a newer one', async () => {
  assert.equal(await staleKeys('SIGSTOP'), [])
})

test.run()
