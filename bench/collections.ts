/**
 * What collections and the change stream cost, apart from the rates of `--only resp`.
 *
 * `node bench/collections.ts [--only hashes,observer,pauses] [--rounds 5]`:
 *
 * - `hashes`: resident memory for a hash of 20 short fields, beside valkey-server.
 * - `observer`: CPU time of two members for a pipelined SET at the first one, with and without a
 *   client at the second one that tracks keys.
 * - `pauses`: the longest PING at the primary and at the replica of a set, while it grows to a
 *   million members and when it is deleted.
 *
 * The last two need network namespaces, like `--only cluster`.
 */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { OBSERVE_LINGER_MS } from '../src/replication/options.ts'
import type { NetworkedMembers } from '../test/support/networked-members.ts'
import { encodeCommand, RawClient } from '../test/support/raw-resp.ts'
import { keysOf, lineTo, withMembers } from './cluster/members.ts'
import { runPipelines } from './cluster/pipelines.ts'
import { HOST } from './machine.ts'
import { printTable, ratioText } from './report.ts'
import { median, spreadOf } from './rounds.ts'
import { cpuTicks, type Subject } from './server-process.ts'
import { jackdaw, valkeyServer } from './servers.ts'

const BATCH = 1000
const HASHES = 400_000
const WARM_HASHES = 100_000
const FIELDS = Array.from({ length: 20 }, (_, i) => [`field${i}`, `value${i}`]).flat()
const SETS = 800_000
const MEMBERS = 1_000_000
const TICK_MICROS = 10_000
const ERROR = 0x2d

const { values: options } = parseArgs({
  options: { only: { type: 'string', default: 'hashes,observer,pauses' }, rounds: { type: 'string', default: '5' } },
})

/** Sends the commands with the numbers `from` to `to` in pipelines. Rejects after an error. */
async function send(client: RawClient, from: number, to: number, commandOf: (i: number) => string[]): Promise<void> {
  for (let first = from; first < to; first += BATCH) {
    const commands = Array.from({ length: Math.min(BATCH, to - first) }, (_, i) => encodeCommand(commandOf(first + i)))
    const refused = (await client.exchange([Buffer.concat(commands)], commands.length)).find(
      (reply) => reply[0] === ERROR,
    )
    if (refused !== undefined) throw new Error(String(refused))
  }
}

async function bytesPerHash(subject: Subject): Promise<number> {
  const server = await subject.start()
  const client = await RawClient.connect({ host: HOST, port: server.port })
  const bytesAfter = async (from: number, to: number): Promise<number> => {
    await send(client, from, to, (i) => ['HSET', `session:${i}`, ...FIELDS])
    return server.settledBytes(1000)
  }
  try {
    const before = await bytesAfter(0, WARM_HASHES)
    return Math.round(((await bytesAfter(WARM_HASHES, HASHES)) - before) / (HASHES - WARM_HASHES))
  } finally {
    client.close()
    await server.end()
  }
}

async function hashes(): Promise<void> {
  const [own, rival] = [await bytesPerHash(jackdaw('resp')), await bytesPerHash(valkeyServer())]
  printTable({
    'bytes per hash': { Jackdaw: own, 'valkey-server': rival, ratio: (own / rival).toFixed(2) },
  })
}

async function observer(members: NetworkedMembers): Promise<void> {
  const keys = await keysOf(members, 0, 0, 50_000, 'key:')
  const load = {
    address: members.network.address(0),
    connections: 50,
    depth: 16,
    keys,
    value: 'x'.repeat(100),
    requests: SETS,
  }
  const cpuMicros = (host: number): number =>
    cpuTicks(readFileSync(`/proc/${members.pid(host)}/stat`, 'utf8')) * TICK_MICROS
  /** By member. */
  const microsPerSet = async (): Promise<[number, number]> => {
    const before = [cpuMicros(0), cpuMicros(1)] as const
    await runPipelines({ ...load, command: 'SET' })
    await sleep(200)
    return [(cpuMicros(0) - before[0]) / SETS, (cpuMicros(1) - before[1]) / SETS]
  }
  const rounds: { readonly plain: [number, number]; readonly observed: [number, number] }[] = []
  // Round 0 warms up.
  for (let round = 0; round <= Number(options.rounds); round++) {
    const plain = await microsPerSet()
    const tracker = await lineTo(members, 1)
    for (const command of ['HELLO 3', 'CLIENT TRACKING ON', 'GET other']) await tracker.ask(...command.split(' '))
    const observed = await microsPerSet()
    tracker.close()
    await sleep(OBSERVE_LINGER_MS + 500)
    if (round > 0) rounds.push({ plain, observed })
  }
  const row = (of: (micros: [number, number]) => number): object => ({
    'µs per SET': median(rounds.map(({ plain }) => of(plain))).toFixed(2),
    observed: median(rounds.map(({ observed }) => of(observed))).toFixed(2),
    ratio: ratioText(spreadOf(rounds.map(({ plain, observed }) => of(observed) / of(plain)))),
  })
  printTable({
    primary: row(([one]) => one),
    observer: row(([, other]) => other),
    both: row(([one, other]) => one + other),
  })
}

/** The longest PING at each member during `work`, and half a second after it. */
async function longestPings(members: NetworkedMembers, work: () => Promise<void>): Promise<object> {
  let isOver = false
  const probes = [0, 1].map(async (host) => {
    const client = await lineTo(members, host)
    let longestMs = 0
    for (; !isOver; await sleep(1)) {
      const sentMs = performance.now()
      await client.ask('PING')
      longestMs = Math.max(longestMs, performance.now() - sentMs)
    }
    client.close()
    return Math.round(longestMs)
  })
  await sleep(100)
  await work()
  await sleep(500)
  isOver = true
  const [primary, replica] = await Promise.all(probes)
  return { 'primary, ms': primary, 'replica, ms': replica }
}

async function pauses(members: NetworkedMembers): Promise<void> {
  const [key] = (await keysOf(members, 0, 0, 1, 'set:')) as [string]
  const client = await lineTo(members, 0)
  const add = (i: number): string[] => ['SADD', key, `member:${i}`]
  printTable({
    'SADD of a million members': await longestPings(members, () => send(client, 0, MEMBERS, add)),
    DEL: await longestPings(members, () => send(client, 0, 1, () => ['DEL', key])),
  })
  client.close()
}

const PARTS: Readonly<Record<string, () => Promise<void>>> = {
  hashes,
  observer: () => withMembers({ hosts: 2 }, observer),
  pauses: () => withMembers({ hosts: 2 }, pauses),
}
for (const name of options.only.split(',')) {
  const measure = PARTS[name]
  if (measure === undefined) throw new Error(`--only names some of ${Object.keys(PARTS).join(', ')}`)
  await measure()
}
