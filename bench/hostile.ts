/**
 * Checks the default size of the store: members have the options that a container limit gives them.
 * They are filled, and one of them is attacked. If it reaches the limit, with its socket buffers,
 * the benchmark fails. The members run the bundle, as the image does: the source needs more.
 */
import { setMaxListeners } from 'node:events'
import { readMachine } from '../src/config/machine.ts'
import { readOptions } from '../src/config/options.ts'
import { TestCa } from '../test/support/certificates.ts'
import { freePorts } from '../test/support/free-ports.ts'
import { RawClient } from '../test/support/raw-resp.ts'
import { limitMemory, memoryOf, peakOf, removeGroup } from './control-group.ts'
import { ATTACKS, type Target } from './hostile-clients.ts'
import { Loader, REDIS } from './loader.ts'
import { BOTH_CORES, HOST } from './machine.ts'
import type { Section } from './report.ts'
import type { Plan } from './rounds.ts'
import type { ServerProcess } from './server-process.ts'
import { type Flags, jackdawMembers } from './servers.ts'
import { PROTOCOLS, play, SCENES } from './socket-scenes.ts'

const MIB = 2 ** 20
const LIMITS_MIB = [512, 768, 4096]
/** As in `Dockerfile`. */
const HEAP_SHARE = 0.25
const VALUE = 'x'.repeat(8000)
const CHART_LIMIT_MIB = 768
const SAMPLE_MS = 20
/** With two copies, each of three members stores two thirds of the data. */
const FILL_SHARE = 1.6

/** Runs the attacks of `hostile-clients.ts`: first one after the other, then all at once. */
export async function measureHostile({ quick }: Plan): Promise<Section> {
  const ms = quick ? 6000 : 10_000
  const rows: string[][] = []
  for (const limitMib of quick ? LIMITS_MIB.slice(0, 1) : LIMITS_MIB) {
    await using pod = await fullPod(limitMib, 3, {})
    const { server, target, peakDuring } = pod
    const fullBytes = server.anonymousBytes()
    let singleBytes = 0
    for (const [name, run] of Object.entries(ATTACKS))
      singleBytes = Math.max(singleBytes, (await peakDuring(name, () => run(target, timeout(ms)))).bytes)
    const signal = timeout(3 * ms)
    const peak = await peakDuring('all at once', () =>
      Promise.all(Object.values(ATTACKS).map((run) => run(target, signal))),
    )
    await server.settledBytes(3000)
    const client = await RawClient.connect({ host: HOST, port: server.port })
    await client.ask('FLUSHALL')
    client.close()
    await server.settledBytes(15_000)
    rows.push(
      [limitMib * MIB, pod.maxMemoryBytes, fullBytes, singleBytes, peak.bytes, server.anonymousBytes()].map(mib),
    )
  }
  return {
    title: 'A full pod under hostile clients',
    text: `The memory of the attacked one of three members, in MiB, with its socket buffers. It was not killed. The attacks: ${Object.keys(ATTACKS).join('; ')}.`,
    head: ['container limit', 'for entries', 'full', 'one attack at a time', 'all at once', 'after `FLUSHALL`'],
    rows,
    notes: [],
  }
}

/** Plays each scene of `socket-scenes.ts` in each protocol. */
export async function measureSockets(only: RegExp, seconds: number): Promise<Section> {
  const { cert, key } = new TestCa().issue('cache')
  await using pod = await fullPod(CHART_LIMIT_MIB, 1, { tls: 'allow', 'tls-cert-file': cert, 'tls-key-file': key })
  const rows: string[][] = []
  for (const scene of SCENES) {
    const row = [scene.name]
    for (const protocol of PROTOCOLS) {
      const name = `${scene.name}, ${protocol.name}`
      if (!only.test(name)) continue
      const run = (): Promise<void> => play(scene, protocol, pod.target, seconds * 1000)
      const { bytes, socketBytes } = await pod.peakDuring(name, run)
      row.push(`${mib(bytes)} (${mib(socketBytes)})`)
      await pod.server.settledBytes(1000)
    }
    if (row.length > PROTOCOLS.length) rows.push(row)
  }
  return {
    title: 'Socket buffers of a full pod',
    text: `The most memory of one member with a limit of ${CHART_LIMIT_MIB} MiB, and in parentheses the most in its sockets, in MiB. With TLS, it accepts only about 850 connections.`,
    head: ['scene', ...PROTOCOLS.map(({ name }) => name)],
    rows,
    notes: [],
  }
}

/** Starts and fills `count` members. The first one gets the limit, and `flags`. */
async function fullPod(limitMib: number, count: number, flags: Flags) {
  console.error(`a pod of ${limitMib} MiB`)
  const limitBytes = limitMib * MIB
  const machine = { ...readMachine(), memoryLimitBytes: limitBytes }
  const { maxMemoryBytes, maxInputBytes, maxClients } = readOptions([], {}, machine)
  const [text, grpc] = (await freePorts(2)) as [number, number]
  const members = await jackdawMembers(
    count,
    { 'max-memory-bytes': maxMemoryBytes, 'max-input-bytes': maxInputBytes, 'max-clients': maxClients },
    {
      cores: BOTH_CORES,
      first: { 'text-port': text, 'grpc-port': grpc, ...flags },
      nodeFlags: [`--max-old-space-size=${limitMib * HEAP_SHARE}`],
    },
  )
  await using cleanup = new AsyncDisposableStack()
  for (const member of members) cleanup.defer(() => member.end())
  const server = members[0] as ServerProcess
  const startBytes = server.anonymousBytes()
  const group = cleanup.adopt(limitMemory(server, limitBytes), removeGroup)
  const loader = await Loader.connect(server.port, REDIS)
  await loader.set(Math.ceil((FILL_SHARE * maxMemoryBytes) / VALUE.length), (i) => `small-${i}`, VALUE)
  loader.close()
  const peakDuring = async (name: string, run: () => Promise<unknown>): Promise<ReturnType<typeof memoryOf>> => {
    const peak = { bytes: 0, socketBytes: 0 }
    const earlierBytes = peakOf(group)
    const sampler = setInterval(() => {
      const { bytes, socketBytes } = sampleOf(group)
      peak.bytes = Math.max(peak.bytes, startBytes + bytes)
      peak.socketBytes = Math.max(peak.socketBytes, socketBytes)
    }, SAMPLE_MS)
    await run().finally(() => clearInterval(sampler))
    // Samples can miss a short peak.
    if (peakOf(group) > earlierBytes) peak.bytes = Math.max(peak.bytes, startBytes + peakOf(group))
    console.error(`  ${name}: ${mib(peak.bytes)} MiB, ${mib(peak.socketBytes)} in sockets`)
    // Throws if the kernel has killed the member. Cgroup v1 does not kill it for its sockets.
    server.residentBytes()
    if (peak.bytes > limitBytes) {
      console.error('  that is above the limit')
      process.exitCode = 1
    }
    return peak
  }
  const target: Target = { resp: server.port, http: server.httpPort as number, text, grpc, maxClients }
  return Object.assign(cleanup.move(), { server, target, maxMemoryBytes, peakDuring })
}

/** Returns zeros while the clients of a scene have used up the file descriptors of this process. */
function sampleOf(group: string): ReturnType<typeof memoryOf> {
  try {
    return memoryOf(group)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EMFILE') throw error
    return { bytes: 0, socketBytes: 0 }
  }
}

function timeout(ms: number): AbortSignal {
  const signal = AbortSignal.timeout(ms)
  setMaxListeners(0, signal)
  return signal
}

function mib(bytes: number): string {
  return (bytes / MIB).toFixed(0)
}
