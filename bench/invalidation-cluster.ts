/**
 * The effect of an invalidation on the clients of three members on this machine, in real time.
 *
 * `node bench/invalidation-cluster.ts [--entries 10000000] [--seconds 5]`: one of ten keys has the
 * tag that is invalidated, and another one the prefix. The pause is the longest PING at any member
 * until all copies are removed. At the end, 50 callers invalidate different tags for some seconds.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Processes } from '../test/support/processes.ts'
import { encodeCommand, RawClient } from '../test/support/raw-resp.ts'
import { until } from '../test/support/until.ts'
import { printTable } from './report.ts'

const BATCH = 1000
const CALLERS = 50
const VALUE = 'v'.repeat(20)
const OK = 0x2b

const { values: options } = parseArgs({
  options: { entries: { type: 'string', default: '10000000' }, seconds: { type: 'string', default: '5' } },
})
const entries = Math.ceil(Number(options.entries) / BATCH) * BATCH
const processes = new Processes(['a', 'b', 'c'], { 'max-memory-bytes': entries * 120 + 2 ** 27 })
const clients: RawClient[] = []

async function connect(member: number): Promise<RawClient> {
  const client = await RawClient.connect({
    host: '127.0.0.1',
    port: [...processes.members.values()][member % 3]?.respPort ?? 0,
  })
  clients.push(client)
  return client
}

/** Returns the time until the last reply in ms. Rejects after an error. */
async function send(client: RawClient, commands: readonly string[][]): Promise<number> {
  const begunMs = performance.now()
  const replies = await client.exchange([Buffer.concat(commands.map((words) => encodeCommand(words)))], commands.length)
  const refused = replies.find((reply) => reply[0] !== OK)
  if (refused !== undefined) throw new Error(String(refused))
  return performance.now() - begunMs
}

function setOf(i: number): string[] {
  return i % 10 === 0 ? ['SET', `page:${i}`, VALUE, 'TAGS', '1', 'product:881'] : ['SET', `user:${i % 10}:${i}`, VALUE]
}

/** The sum of a metric over all members. Entries and memory include those of replicas. */
async function total(metric: 'entries' | 'memory_bytes'): Promise<number> {
  const line = new RegExp(`^jackdaw_${metric}\\b\\S* (\\d+)`, 'm')
  let sum = 0
  for (const { adminUrl } of processes.members.values())
    sum += Number(line.exec(await (await fetch(`${adminUrl}/metrics`)).text())?.[1])
  return sum
}

async function measure(command: string[]): Promise<Record<string, number>> {
  const left = (await total('entries')) - (2 * entries) / 10
  const bytes = await total('memory_bytes')
  const caller = await connect(0)
  let longestMs = 0
  let isOver = false
  const probes = [0, 1, 2].map(async (member) => {
    for (const client = await connect(member); !isOver; await sleep(2)) {
      const ms = await send(client, [['PING']])
      longestMs = Math.max(longestMs, ms)
    }
  })
  // The command must not wait for the new connections.
  await sleep(500)
  const idlePauseMs = longestMs
  longestMs = 0
  const begunMs = performance.now()
  const answerMs = await send(caller, [command])
  while ((await total('entries')) > left) await sleep(250)
  const removalMs = performance.now() - begunMs
  isOver = true
  await Promise.all(probes)
  return {
    'invisible, ms': Math.round(answerMs),
    'removed, ms': Math.round(removalMs),
    'longest pause, ms': Math.round(longestMs),
    'longest pause before, ms': Math.round(idlePauseMs),
    'freed, MB': Math.round((bytes - (await total('memory_bytes'))) / 1e6),
  }
}

/** Only the invalidations that the members accept count. */
async function tagsPerSecond(seconds: number): Promise<number> {
  const endMs = performance.now() + 1000 * seconds
  let sent = 0
  let accepted = 0
  const invalidate = async (_: unknown, caller: number): Promise<void> => {
    for (const client = await connect(caller); performance.now() < endMs; ) {
      const [reply] = await client.exchange([encodeCommand(['INVALIDATE', 'TAG', `other:${sent++}`])], 1)
      if (reply?.[0] === OK) accepted++
    }
  }
  await Promise.all(Array.from({ length: CALLERS }, invalidate))
  return Math.round(accepted / seconds)
}

try {
  await processes.startAll()
  let next = 0
  const fill = async (member: number): Promise<void> => {
    const nextBatch = (): string[][] => Array.from({ length: BATCH }, () => setOf(next++))
    for (const client = await connect(member); next < entries; ) await send(client, nextBatch())
  }
  await Promise.all([0, 1, 2].map(fill))
  await until(async () => (await total('entries')) === 2 * entries, 'two copies of each entry', 120_000)
  const tag = await measure(['INVALIDATE', 'TAG', 'product:881'])
  const prefix = await measure(['INVALIDATE', 'PREFIX', 'user:1:'])
  printTable({ tag: { ...tag, 'different tags per second': await tagsPerSecond(Number(options.seconds)) }, prefix })
} finally {
  for (const client of clients) client.close()
  await processes.close()
}
