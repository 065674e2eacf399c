/**
 * Measures the data on disk without network: pauses of the event loop while entries are overwritten
 * at full speed, disk space, and recovery.
 *
 * `node bench/disk.ts [--entries 10000000]`: keys of 24 bytes, values of 100. All entries are
 * written and then overwritten three times in random order, 100 in each turn of the event loop, in
 * memory and with a data directory. The last process recovers the entries. Each step has its own
 * process. On Linux, times do not include the time in which other processes used the CPU.
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createHistogram } from 'node:perf_hooks'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Background } from '../src/lib/background.ts'
import { SystemClock } from '../src/lib/clock.ts'
import { SILENT } from '../src/lib/logger.ts'
import { randomBelow, SeededRandom } from '../src/lib/random.ts'
import { Entry } from '../src/model/entry.ts'
import { Persistence } from '../src/persistence/index.ts'
import { createStore, type Store } from '../src/store/index.ts'
import { elapsedMs } from './elapsed.ts'
import { mixedKey } from './loader.ts'

const VALUE = Buffer.alloc(100, 'v')
const TURN_ENTRIES = 100
const OVERWRITES = 3
const MEMORY_BYTES = 8 * 2 ** 30
const OWNER = { clusterId: 'bench', name: '' }

const { values: options } = parseArgs({
  options: {
    entries: { type: 'string', default: '10000000' },
    /** Set for child processes: the step, and the data directory. */
    step: { type: 'string' },
    folder: { type: 'string', default: '' },
  },
})
const entries = Number(options.entries)
const random = new SeededRandom(7)
const clock = new SystemClock()

let writes = 0

function newStore(): Store {
  return createStore({ maxMemoryBytes: MEMORY_BYTES, evictionPolicy: 'allkeys-lru', tombstoneMs: 900_000 }, random)
}

function open(store: Store): Promise<Persistence> {
  const background = new Background(clock, () => writes)
  return Persistence.open(options.folder, OWNER, 'everysec', {
    background,
    checkCopies: () => {},
    clock,
    logger: SILENT,
    store,
  })
}

function usedBytes(): number {
  return readdirSync(options.folder).reduce(
    (sum, file) => sum + (statSync(join(options.folder, file), { throwIfNoEntry: false })?.size ?? 0),
    0,
  )
}

async function write(
  store: Store,
  count: number,
  keyOf: (i: number) => string,
  turned: (ms: number) => void,
): Promise<void> {
  const entry = new Entry().setValue(VALUE)
  let begun = elapsedMs()
  for (let i = 0; i < count; i++) {
    const ms = Date.now()
    writes++
    store.apply(entry.setKey(Buffer.from(keyOf(i))).setVersion(ms, i & 0xffff, 'bench'), ms)
    if (i % TURN_ENTRIES > 0) continue
    await nextTurn()
    const now = elapsedMs()
    turned(now - begun)
    begun = now
  }
}

/** Returns the rows of the table for one process. */
async function overwrite(isOnDisk: boolean): Promise<string[][]> {
  const store = newStore()
  const persistence = isOnDisk ? await open(store) : null
  await write(store, entries, mixedKey, () => {})
  const turns = createHistogram()
  let totalMs = 0
  let mostBytes = 0
  await write(
    store,
    OVERWRITES * entries,
    () => mixedKey(randomBelow(random, entries)),
    (ms) => {
      turns.record(Math.max(1, Math.round(ms * 1000)))
      totalMs += ms
      if (isOnDisk && turns.count % 100 === 0) mostBytes = Math.max(mostBytes, usedBytes())
    },
  )
  await persistence?.close()
  const where = isOnDisk ? 'on disk' : 'in memory'
  const rows = [
    [`overwrites, ${where}, k/s`, ((OVERWRITES * entries) / totalMs).toFixed(0)],
    [`turn of the event loop, ${where}, median, ms`, (turns.percentile(50) / 1000).toFixed(2)],
    [`turn of the event loop, ${where}, p99.9, ms`, (turns.percentile(99.9) / 1000).toFixed(2)],
    [`turn of the event loop, ${where}, worst, ms`, (turns.max / 1000).toFixed(2)],
  ]
  if (persistence === null) return rows
  const { snapshotBytes } = persistence.stats()
  return [
    ...rows,
    ['disk space at the end, x the data', (usedBytes() / snapshotBytes).toFixed(2)],
    ['disk space, most, x the data', (mostBytes / snapshotBytes).toFixed(2)],
  ]
}

async function recover(): Promise<string[][]> {
  const store = newStore()
  const begun = elapsedMs()
  await open(store)
  const ms = elapsedMs() - begun
  const { entries: found } = store.stats()
  if (found !== entries) throw new Error(`${found} entries were recovered`)
  return [['recovery, k entries/s', (found / ms).toFixed(0)]]
}

const STEPS: Readonly<Record<string, () => Promise<string[][]>>> = {
  memory: () => overwrite(false),
  disk: () => overwrite(true),
  recovery: recover,
}

function runSteps(): void {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-disk-'))
  try {
    console.log(`| ${entries.toLocaleString('en')} entries | measured |\n|---|---|`)
    for (const step of Object.keys(STEPS)) {
      const args = [import.meta.filename, '--entries', String(entries), '--step', step, '--folder', folder]
      const { status, signal } = spawnSync(process.execPath, args, { stdio: ['ignore', 'inherit', 'inherit'] })
      if (status !== 0) throw new Error(`the step ${step} ended with ${status ?? signal}`)
    }
  } finally {
    rmSync(folder, { recursive: true })
  }
}

if (options.step === undefined) runSteps()
else {
  for (const row of await (STEPS[options.step] as () => Promise<string[][]>)()) console.log(`| ${row.join(' | ')} |`)
  process.exit()
}
