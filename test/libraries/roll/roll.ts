/**
 * Rolling updates of three members while Redis libraries send INCR through a Service.
 *
 * Each program in this folder runs four callers for each of its libraries, until its input ends. A
 * caller increments the key with the library's name every 40 ms, and prints that name followed by
 * `ok` or the error. The programs read `CACHE_URL`, `SSL_CERT_FILE` and `ENDPOINT_TYPE`.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { createInterface } from 'node:readline'
import { TestCa } from '../../support/certificates.ts'
import { getValue, type Process, Processes } from '../../support/processes.ts'
import { RawClient } from '../../support/raw-resp.ts'
import { until } from '../../support/until.ts'
import { openService } from '../service.ts'
import type { Command } from '../upstash/programs.ts'

export interface Callers {
  readonly command: Command
  readonly libraries: readonly string[]
}

interface Roll {
  /** The setting of the libraries. */
  readonly endpointType: 'none' | 'default'
  /** The host in `movingAddress`. The libraries first connect to 127.0.0.1. */
  readonly movingHost?: string
  readonly tls?: boolean
  /** The Service of a store leads to its primary. */
  readonly store?: boolean
}

interface Outcome {
  readonly library: string
  readonly errors: string[]
  acknowledged: number
  counter: number
}

export const ROLLS: Readonly<Record<string, Roll>> = {
  'rolls with the endpoint type none': { endpointType: 'none' },
  'rolls with movingAddress': { endpointType: 'default', movingHost: 'localhost' },
  'rolls of a store with movingAddress and TLS': {
    endpointType: 'default',
    movingHost: 'localhost',
    tls: true,
    store: true,
  },
}

const NAMES = ['jackdaw-2', 'jackdaw-1', 'jackdaw-0']
/** Calls of each library before the next member stops. */
const CALLS_BETWEEN_STOPS = 100

/** Replaces each member three times. The programs run in `folder`. */
export async function rollUnderCalls(roll: Roll, callers: readonly Callers[], folder: string): Promise<Outcome[]> {
  let endpoints: readonly Process[] = []
  const service = await openService(() => endpoints.map(({ respPort }) => respPort))
  const { port } = service.address() as AddressInfo
  const ca = new TestCa()
  const { cert, key } = ca.issue('jackdaw')
  const processes = new Processes(NAMES, {
    'drain-ms': 5000,
    ...(roll.movingHost && { 'moving-address': `${roll.movingHost}:${port}` }),
    ...(roll.tls && { tls: 'allow', 'tls-cert-file': cert, 'tls-key-file': key }),
    ...(roll.store && { profile: 'store', 'data-dir': `${ca.folder}/{name}` }),
  })
  const updateEndpoints = (stopping?: string) =>
    until(async () => {
      const ready = [...processes.members.values()].filter(({ name }) => name !== stopping)
      const selected = roll.store ? await primaryAmong(ready) : ready
      if (selected.length > 0) endpoints = selected
      return selected.length > 0
    }, 'endpoints of the Service')
  const env = {
    ...process.env,
    CACHE_URL: `${roll.tls ? 'rediss' : 'redis'}://127.0.0.1:${port}`,
    ENDPOINT_TYPE: roll.endpointType,
    SSL_CERT_FILE: ca.file,
    NODE_EXTRA_CA_CERTS: ca.file,
  }
  const outcomes = callers.flatMap(({ libraries }) =>
    libraries.map((library): Outcome => ({ library, errors: [], acknowledged: 0, counter: 0 })),
  )
  try {
    await processes.startAll()
    await updateEndpoints()
    const stops = callers.map(({ command }) => startCallers(command, { cwd: folder, env }, outcomes))
    await moreCalls(outcomes)
    for (const name of [...NAMES, ...NAMES, ...NAMES]) {
      const [code] = await Promise.all([processes.end(name, 'SIGTERM'), updateEndpoints(name)])
      assert.equal(code, 0)
      processes.start(name)
      await processes.ready(name)
      await updateEndpoints()
      await moreCalls(outcomes)
    }
    await Promise.all(stops.map((stop) => stop()))
    const { url } = endpoints[0] as Process
    for (const outcome of outcomes) outcome.counter = Number(await getValue(url, outcome.library))
    return outcomes
  } finally {
    service.close()
    await processes.close()
  }
}

/** Returns a function that stops the program, and rejects if a caller still waits for a reply. */
function startCallers(
  [program, ...args]: Command,
  options: { cwd: string; env: NodeJS.ProcessEnv },
  outcomes: readonly Outcome[],
): () => Promise<void> {
  const child = spawn(program, args, { ...options, stdio: ['pipe', 'pipe', 'inherit'] })
  const closed = once(child, 'close')
  createInterface(child.stdout).on('line', (line) => {
    const outcome = outcomes.find(({ library }) => line.startsWith(`${library} `))
    if (outcome === undefined) console.log(line)
    else if (line === `${outcome.library} ok`) outcome.acknowledged++
    else outcome.errors.push(line)
  })
  return async () => {
    child.stdin.end()
    await until(() => child.exitCode === 0, `${args.at(-1)} to end`).finally(() => child.kill())
    await closed
  }
}

async function moreCalls(outcomes: readonly Outcome[]): Promise<void> {
  await Promise.all(
    outcomes.map((outcome) => {
      const wanted = outcome.acknowledged + CALLS_BETWEEN_STOPS
      return until(() => outcome.acknowledged >= wanted, `calls of ${outcome.library}`)
    }),
  )
}

/** Returns the primary of the unsharded databases, if it is one of `members`. */
async function primaryAmong(members: readonly Process[]): Promise<Process[]> {
  const { host, respPort } = members[0] as Process
  const client = await RawClient.connect({ host, port: respPort })
  const explanation = String(await client.ask('EXPLAIN', 'k'))
  client.close()
  return members.filter(({ name }) => explanation.includes(`"primary":"${name}"`))
}
