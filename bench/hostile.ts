/**
 * Checks the default size of the store: three members have the options that a container limit gives
 * them. They are filled, and one of them is attacked in all ways of `hostile-clients.ts`: first one
 * after the other, then all at once. If it reaches the limit, the kernel kills it and the benchmark
 * fails. The members run the bundle, as the image does: the source needs more.
 */
import { setMaxListeners } from 'node:events'
import { readFileSync } from 'node:fs'
import { readMachine } from '../src/config/machine.ts'
import { readOptions } from '../src/config/options.ts'
import { freePorts } from '../test/support/free-ports.ts'
import { RawClient } from '../test/support/raw-resp.ts'
import { joinGroup, removeGroup } from './control-group.ts'
import { ATTACKS, type Attack } from './hostile-clients.ts'
import { bundledMain } from './image.ts'
import { Loader, REDIS } from './loader.ts'
import { BOTH_CORES, HOST } from './machine.ts'
import type { Section } from './report.ts'
import type { Plan } from './rounds.ts'
import type { ServerProcess } from './server-process.ts'
import { jackdawMembers } from './servers.ts'

const MIB = 2 ** 20
const LIMITS_MIB = [512, 768, 4096]
/** As in `Dockerfile`. */
const HEAP_SHARE = 0.25
const VALUE = 'x'.repeat(8000)
/** With two copies, each of three members stores two thirds of the data. */
const FILL_SHARE = 1.6

export async function measureHostile({ quick }: Plan): Promise<Section> {
  const main = await bundledMain()
  const rows: string[][] = []
  for (const limitMib of quick ? LIMITS_MIB.slice(0, 1) : LIMITS_MIB)
    rows.push(await attack(main, limitMib, quick ? 6 : 10))
  return {
    title: 'A full pod under hostile clients',
    text: `The memory of the attacked one of three members, in MiB, as the kernel counts it for the limit. It was not killed. The attacks: ${Object.keys(ATTACKS).join('; ')}.`,
    head: ['container limit', 'for entries', 'full', 'one attack at a time', 'all at once', 'after `FLUSHALL`'],
    rows,
    notes: [],
  }
}

async function attack(main: string, limitMib: number, seconds: number): Promise<string[]> {
  console.error(`hostile: ${limitMib} MiB`)
  const { maxMemoryBytes, maxClients } = readOptions([], {}, { ...readMachine(), memoryLimitBytes: limitMib * MIB })
  const [text, grpc] = (await freePorts(2)) as [number, number]
  const members = await jackdawMembers(
    3,
    { 'max-memory-bytes': maxMemoryBytes, 'max-clients': maxClients },
    {
      main,
      cores: BOTH_CORES,
      first: { 'text-port': text, 'grpc-port': grpc },
      nodeFlags: [`--max-old-space-size=${limitMib * HEAP_SHARE}`],
    },
  )
  const victim = members[0] as ServerProcess
  // What the process has allocated so far is not counted in its new group.
  const startBytes = victim.anonymousBytes()
  const group = joinGroup('memory', victim.pid, { 'memory.limit_in_bytes': limitMib * MIB - startBytes })
  try {
    if (group === null) throw new Error('needs root, and control groups of version 1')
    const loader = await Loader.connect(victim.port, REDIS)
    await loader.set(Math.ceil((FILL_SHARE * maxMemoryBytes) / VALUE.length), (i) => `small-${i}`, VALUE)
    loader.close()
    const fullBytes = victim.anonymousBytes()
    const target = { resp: victim.port, http: victim.httpPort as number, text, grpc, maxClients }
    const during = async (attacks: readonly Attack[], ms: number): Promise<number> => {
      const signal = AbortSignal.timeout(ms)
      setMaxListeners(0, signal)
      await Promise.all(attacks.map((run) => run(target, signal)))
      // Throws if the member has ended.
      victim.residentBytes()
      return startBytes + Number(readFileSync(`${group}/memory.max_usage_in_bytes`, 'latin1'))
    }
    let singleBytes = 0
    for (const [name, run] of Object.entries(ATTACKS)) {
      singleBytes = await during([run], seconds * 1000)
      console.error(`  ${name}: ${mib(singleBytes)} MiB`)
    }
    const peakBytes = await during(Object.values(ATTACKS), 3 * seconds * 1000)
    console.error(`  all at once: ${mib(peakBytes)} MiB`)
    await victim.settledBytes(3000)
    const client = await RawClient.connect({ host: HOST, port: victim.port })
    await client.ask('FLUSHALL')
    client.close()
    await victim.settledBytes(15_000)
    return [limitMib * MIB, maxMemoryBytes, fullBytes, singleBytes, peakBytes, victim.anonymousBytes()].map(mib)
  } finally {
    for (const member of members) await member.end()
    if (group !== null) removeGroup(group)
  }
}

function mib(bytes: number): string {
  return (bytes / MIB).toFixed(0)
}
