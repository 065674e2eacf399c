/** How long a `GET /get` waits while other clients saturate three members with long requests. */
import { Agent } from 'node:http'
import { setTimeout as pause } from 'node:timers/promises'
import { call } from '../../test/support/http-client.ts'
import { DEFAULT_STORE_MIB, Pods } from '../production/pods.ts'
import type { Section } from '../report.ts'
import { median, type Plan } from '../rounds.ts'
import { fill, keyOf, pairsOf, portOf, setOf, Traffic } from './traffic.ts'

const KEYS = 100_000
const CONNECTIONS = 16
const PROBE_PAUSE_MS = 10
const LOADS = {
  'small reads (control)': `/get/${keyOf(1)}`,
  '`/`': '/',
  'searches for 10,000 keys': '/search?prefix=key:00000001',
  'searches by suffix': '/search?suffix=7',
  'imports of 2,000 pairs': setOf(pairsOf(2000)),
  'imports of 300 pairs': setOf(pairsOf(300)),
  'pipelines of 900 commands': `/pipeline\t${JSON.stringify(Array.from({ length: 900 }, (_, i) => ['GET', keyOf(i)]))}`,
}

export async function measureNeighbours({ quick }: Plan): Promise<Section> {
  const seconds = quick ? 4 : 12
  await using pods = await Pods.start(3, DEFAULT_STORE_MIB)
  await fill(pods.at(0), KEYS)
  const warmUp = Array.from({ length: 1000 }, (_, i) => (i % 10 === 0 ? setOf(pairsOf(1, i)) : `/get/${keyOf(i)}`))
  await new Traffic(warmUp).run(pods.all, CONNECTIONS, seconds)
  const rows: string[][] = []
  let controlMs: number | undefined
  for (const [name, request] of Object.entries(LOADS)) {
    const load = new Traffic([request]).run(pods.all, CONNECTIONS, seconds)
    const [{ requests, bytes }, timesMs] = await Promise.all([load, probe(pods, seconds)])
    const rate = request === '/' ? `${(bytes / seconds / 1e6).toFixed(0)} MB/s` : `${(requests / seconds).toFixed(0)}/s`
    const medianMs = median(timesMs)
    controlMs ??= medianMs
    rows.push([name, medianMs.toFixed(1), (medianMs / controlMs).toFixed(1), Math.max(...timesMs).toFixed(0), rate])
    await pause(2000)
  }
  return {
    title: 'A read beside long requests',
    text:
      `Three members have 100,000 keys of 100 B. ${3 * CONNECTIONS} connections repeat one request, and one more client ` +
      'reads single keys through all members. Members and load share two cores.',
    head: ['beside', 'median of a read, ms', 'divided by the control', 'longest, ms', 'rate of the load'],
    rows,
    notes: [],
  }
}

/** Returns response times from the middle of a load that lasts `seconds`. */
async function probe(pods: Pods, seconds: number): Promise<number[]> {
  const endMs = performance.now() + 1000 * (seconds - 1)
  const agent = new Agent({ keepAlive: true })
  const timesMs: number[] = []
  await pause(2000)
  for (let i = 0; performance.now() < endMs; i++) {
    const beganMs = performance.now()
    const { status } = await call(portOf(pods.at(i % 3)), `/get/${keyOf((i * 7919) % KEYS)}`, { agent })
    if (status !== 200) throw new Error(`a read has returned ${status}`)
    timesMs.push(performance.now() - beganMs)
    await pause(PROBE_PAUSE_MS)
  }
  agent.destroy()
  return timesMs
}
