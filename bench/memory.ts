/**
 * Measures the bytes per entry: (resident memory when full - when empty) / entries. Before the
 * empty server is measured, it receives writes and a flush, so that compiled code and buffers do
 * not count. These writes use few keys, so that what remains of them is small.
 *
 * The keys are in random order, and the memory limit is not reached.
 */
import { type Dialect, Loader, mixedKey } from './loader.ts'
import { decimals, ratioText, type Section } from './report.ts'
import { measureInTurn, type Plan, Samples, spreadOf } from './rounds.ts'
import type { ServerProcess, Subject } from './server-process.ts'

const VALUE_BYTES = 100
const ENTRIES = 2_000_000
const QUICK_ENTRIES = 200_000
const WARM_WRITES = 100_000
const WARM_KEYS = 1_000
/** Allocators return freed memory after some seconds. */
const QUIET_MS = 5_000
const QUICK_QUIET_MS = 500
const MIB = 2 ** 20

export interface MemorySubject extends Subject {
  readonly dialect: Dialect
}

interface Held {
  readonly emptyBytes: number
  readonly fullBytes: number
  readonly bytesPerEntry: number
}

const WHAT = 'entries'

/** The first subject is compared with the best of the others. */
export async function measureMemory(
  plan: Plan,
  subjects: readonly [MemorySubject, ...MemorySubject[]],
  leftOut: readonly string[],
): Promise<Section> {
  const entries = plan.quick ? QUICK_ENTRIES : ENTRIES
  const samples = new Samples<Held>()
  await measureInTurn('memory', plan, subjects, async (server, { name, dialect }) => {
    samples.add(WHAT, name, await fill(server, dialect, entries, plan.quick ? QUICK_QUIET_MS : QUIET_MS))
  })
  const bytesOf = (sample: Held): number => sample.bytesPerEntry
  const [jackdaw, ...rivals] = subjects.map(({ name }) => name) as [string, ...string[]]
  const ratios = samples.of(WHAT, jackdaw).map((held, round) => {
    const best = Math.min(...rivals.map((rival) => bytesOf(samples.of(WHAT, rival)[round] as Held)))
    return held.bytesPerEntry / best
  })
  const row = (name: string): string[] => [
    name,
    decimals(samples.median(WHAT, name, bytesOf), 0),
    ratioText(name === jackdaw && rivals.length > 0 ? spreadOf(ratios) : null),
    decimals(
      samples.median(WHAT, name, ({ emptyBytes }) => emptyBytes / MIB),
      1,
    ),
    decimals(
      samples.median(WHAT, name, ({ fullBytes }) => fullBytes / MIB),
      1,
    ),
  ]
  return {
    title: 'One member: bytes per entry',
    text:
      `${entries.toLocaleString('en')} entries, keys of ${mixedKey(0).length} B, values of ${VALUE_BYTES} B: ` +
      '(resident memory when full - when empty after a warm-up) / entries. No search has built an index.',
    head: ['', 'bytes per entry', 'x the better of the others', 'empty, MiB', 'full, MiB'],
    rows: [...rivals, jackdaw].map(row),
    leftOut,
    notes: [],
  }
}

async function fill(server: ServerProcess, dialect: Dialect, entries: number, quietMs: number): Promise<Held> {
  const value = 'x'.repeat(VALUE_BYTES)
  const loader = await Loader.connect(server.port, dialect)
  try {
    await loader.set(WARM_WRITES, (i) => mixedKey(entries + (i % WARM_KEYS)), value)
    await loader.flush()
    const emptyBytes = await server.settledBytes(quietMs)
    await loader.set(entries, mixedKey, value)
    await loader.expect(entries)
    const fullBytes = await server.settledBytes(quietMs)
    return { emptyBytes, fullBytes, bytesPerEntry: (fullBytes - emptyBytes) / entries }
  } finally {
    loader.close()
  }
}
