/**
 * Members as real processes over real sockets. The simulation does not cover signals, gRPC, UDP and
 * HTTP.
 */
import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { getValue, type Process, Processes, setPairs } from '../support/processes.ts'
import { until } from '../support/until.ts'
import { assertResting, RESTING } from './resting-keys.ts'

const test = suite('integration: processes')

const NAMES = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
const AFTER = Object.fromEntries(Array.from({ length: 200 }, (_, i) => [`after-${i}`, i]))
/** Without a pause, the clients would take the processors from a member that starts. */
const PAUSE_MS = 100

/** A client that writes and reads its own keys through any of `urls`. */
class Client {
  readonly problems: string[] = []
  checks = 0
  #stopped = false
  readonly #done: Promise<void>

  constructor(name: string, urls: readonly string[]) {
    this.#done = this.#run(name, urls)
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await this.#done
  }

  async #run(name: string, urls: readonly string[]): Promise<void> {
    for (let i = 0; !this.#stopped; i++) {
      const at = (shift: number): string => urls[(i + shift) % urls.length] as string
      const key = `${name}-${i % 50}`
      try {
        await setPairs(at(0), { [key]: i })
        const value = await getValue(at(1), key)
        if (value !== i) this.problems.push(`${key} is ${String(value)}, not ${i}`)
        this.checks++
      } catch (error) {
        this.problems.push(`${key}: ${(error as Error).message}`)
      }
      await sleep(PAUSE_MS)
    }
  }
}

/** Kills the last member, and starts it again when the others have taken over its slots. */
async function killAndRestart(processes: Processes, url: string): Promise<void> {
  await processes.replicated(Object.keys(RESTING).length)
  await processes.end('jackdaw-2', 'SIGKILL')
  await until(async () => {
    await setPairs(url, AFTER)
    return true
  }, 'every slot to accept a write')
  await assertResting(processes)
  const restarted = processes.start('jackdaw-2')
  await processes.ready('jackdaw-2')
  await assertResting(processes)
  for (const [key, value] of Object.entries(AFTER)) assert.is(await getValue(restarted.url, key), value)
}

/** Replaces each member in turn, while clients use the others. */
async function roll(processes: Processes): Promise<void> {
  for (const name of NAMES) {
    const others = [...processes.members.values()].filter((member) => member.name !== name).map(({ url }) => url)
    const clients = ['a', 'b', 'c'].map((client) => new Client(client, others))
    try {
      await until(() => clients.every(({ checks }) => checks > 2), 'the clients to run')
      assert.is(await processes.end(name, 'SIGTERM'), 0)
      await assertResting(processes)
      processes.start(name)
      await processes.ready(name)
    } finally {
      await Promise.all(clients.map((client) => client.stop()))
    }
    for (const { problems } of clients) assert.equal(problems, [])
    await assertResting(processes)
  }
}

test('three members lose no key when one is killed and all are rolled, and the roll fails no request', async () => {
  const processes = new Processes(NAMES)
  try {
    await processes.startAll()
    const { url } = processes.members.get('jackdaw-0') as Process
    await setPairs(url, RESTING)
    await assertResting(processes)
    await killAndRestart(processes, url)
    await roll(processes)
  } finally {
    await processes.close()
  }
})

test('invalid options exit with 2 and a message, and --help prints all options', async () => {
  const main = fileURLToPath(new URL('../../src/main.ts', import.meta.url))
  const run = promisify(execFile)
  const refused = await run(process.execPath, [main, '--max-key-bytes=0']).then(
    () => null,
    (error: { code: number; stderr: string }) => error,
  )
  assert.is(refused?.code, 2)
  assert.match(refused?.stderr ?? '', /max-key-bytes/)
  const { stdout } = await run(process.execPath, [main, '--help'])
  assert.match(stdout, /--http-port/)
  assert.match(stdout, /JACKDAW_HTTP_PORT/)
})

test.run()
