/**
 * Starts real members on this machine and replaces each of them in turn, while clients increment
 * counters and write new keys. Fails if a request fails, or a write is lost or executed twice.
 *
 *     npm run test:roll -- [MEMBERS]
 */
import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import { JackdawClient } from '../../packages/client/src/index.ts'
import { getValue, type Process, Processes, setPairs } from '../support/processes.ts'
import { PATIENT_CLIENT } from '../support/until.ts'

const COUNTERS = 48
const WRITERS = 4
/** The pause of a client after a request, so that a small machine has CPU left for the members. */
const PAUSE_MS = 100

const names = Array.from({ length: Number(process.argv[2] ?? 12) }, (_, ordinal) => `jackdaw-${ordinal}`)
const processes = new Processes(names, { 'drain-ms': 3000, 'max-memory-bytes': '128MiB' })
/** The members that get requests over HTTP, like the endpoints of a Service. */
const serving = new Set(names)
const errors: string[] = []
let isRolling = true
let slowestMs = 0

async function repeat(request: (number: number) => Promise<void>): Promise<void> {
  for (let number = 1; isRolling; number++) {
    const beganMs = performance.now()
    await request(number).catch((error: Error) => errors.push(error.message))
    slowestMs = Math.max(slowestMs, performance.now() - beganMs)
    await pause(PAUSE_MS)
  }
}

function urlOf(number: number): string {
  return (processes.members.get([...serving][number % serving.size] as string) as Process).url
}

function secondsSince(beganMs: number): string {
  return `${((performance.now() - beganMs) / 1000).toFixed(1)} s`
}

let client: JackdawClient | null = null
try {
  const startedMs = performance.now()
  await processes.startAll()
  console.log(`${names.length} members are ready after ${secondsSince(startedMs)}`)
  const addresses = [...processes.members.values()].map(({ respPort }) => `127.0.0.1:${respPort}`)
  const counting = new JackdawClient({ ...PATIENT_CLIENT, addresses })
  client = counting
  const counts = new Map<string, number>()
  const written: string[] = []
  const loops = [
    ...Array.from({ length: COUNTERS }, (_, i) =>
      repeat(async (number) => {
        assert.equal(await counting.increment(`counter-${i}`), number)
        counts.set(`counter-${i}`, number)
      }),
    ),
    ...Array.from({ length: WRITERS }, (_, i) =>
      repeat(async (number) => {
        const key = `key-${i}-${number}`
        await setPairs(urlOf(number + i), { [key]: key })
        written.push(key)
      }),
    ),
  ]
  for (const name of names.toReversed()) {
    const beganMs = performance.now()
    serving.delete(name)
    assert.equal(await processes.end(name, 'SIGTERM'), 0)
    processes.start(name)
    await processes.ready(name)
    serving.add(name)
    console.log(`${name} was replaced in ${secondsSince(beganMs)}`)
  }
  isRolling = false
  await Promise.all(loops)
  assert.deepEqual(errors.slice(0, 10), [])
  for (const [key, count] of counts) assert.equal(await counting.increment(key), count + 1, key)
  for (const [i, key] of written.entries()) assert.equal(await getValue(urlOf(i), key), key)
  const increments = [...counts.values()].reduce((sum, count) => sum + count, 0)
  console.log(`${increments} increments and ${written.length} new keys: none failed, none is missing`)
  console.log(`the slowest request took ${slowestMs.toFixed(0)} ms`)
} finally {
  isRolling = false
  await client?.close()
  await processes.close()
}
