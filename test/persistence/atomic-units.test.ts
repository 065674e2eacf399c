/** Transactions on disk: a crash at any byte and at any time leaves all their writes or none. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Random, randomBelow, SeededRandom } from '../../src/lib/random.ts'
import type { SyncMode } from '../../src/persistence/disk-log.ts'
import { BATCH_BYTES, fileHeader, nextBatch } from '../../src/persistence/records.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { rounds } from '../support/rounds.ts'
import { FakeDisk } from './fake-disk.ts'
import { Process, storeOf } from './process.ts'

const test = suite('persistence: atomic units')

const MODES: readonly SyncMode[] = ['everysec', 'always', 'no']
const GROUPS = Array.from({ length: 4 }, (_, group) => Array.from({ length: 2 + group }, (_, i) => `${group}:${i}`))

function modeOf(seed: number): SyncMode {
  return MODES[seed % MODES.length] as SyncMode
}

/** Writes units that give all keys of a group the same version. */
class Writer {
  readonly process: Process
  readonly random: Random
  #ms = 0

  private constructor(process: Process, random: Random) {
    this.process = process
    this.random = random
  }

  static async start(seed: number): Promise<Writer> {
    const clock = new FakeClock()
    const process = await Process.start(clock, new FakeDisk(clock), modeOf(seed))
    clock.advance(1000)
    return new Writer(process, new SeededRandom(seed))
  }

  writeUnit(maxBytes: number, keys = GROUPS[randomBelow(this.random, GROUPS.length)] as string[]): void {
    const { process, random } = this
    const ms = ++this.#ms
    process.store.unit.run('undecided', () => {
      for (const key of keys)
        process.write(key, random.next() < 0.2 ? null : 'v'.repeat(randomBelow(random, maxBytes)), ms)
    })
  }
}

/** Starts from these files, and returns the highest version. */
async function expectWhole(files: FakeDisk['files'], what: string): Promise<number> {
  const clock = new FakeClock()
  const disk = new FakeDisk(clock, files)
  disk.readBytes = 2 ** 20
  const after = await Process.start(clock, disk, 'no', storeOf(16 * 2 ** 20))
  const versions = GROUPS.map((keys) => keys.map((key) => after.versionOf(key)))
  for (const group of versions) assert.is(new Set(group).size, 1, `${what}: a group has the versions ${group}`)
  return Math.max(...versions.flat())
}

/** Writes `units`, and recovers from the log cut at each of `cutsOf` it. */
async function cutLog(seed: number, units: number, maxBytes: number, cutsOf: (log: Buffer) => number[]): Promise<void> {
  const writer = await Writer.start(seed)
  const { clock, disk } = writer.process
  for (let i = 0; i < units; i++) {
    writer.writeUnit(maxBytes)
    clock.advance(randomBelow(writer.random, 100))
  }
  assert.ok(writer.process.stop())
  const log = disk.files.get('log-1')?.bytes as Buffer
  for (const cut of cutsOf(log)) {
    const files = new Map(disk.files).set('log-1', { bytes: log.subarray(0, cut), syncedBytes: cut })
    await expectWhole(files, `seed ${seed}, byte ${cut}`)
  }
  assert.is(await expectWhole(disk.files, `seed ${seed}`), units)
}

test('a log that is cut at every byte has whole units', async () => {
  for (let seed = 1; seed <= rounds(1, 6); seed++) await cutLog(seed, 4, 10, (log) => [...log.keys()])
})

test('so has a log with units that are larger than a batch, cut around the start of each batch', async () => {
  for (let seed = 1; seed <= rounds(3, 15); seed++)
    await cutLog(seed, 8, BATCH_BYTES, (log) => {
      const cuts: number[] = []
      for (let at = nextBatch(log, 0); at >= 0; at = nextBatch(log, at + 1)) cuts.push(at - 1, at, at + 100)
      return cuts
    })
})

test('a power cut at any time of a snapshot leaves whole units, also if the log fails meanwhile', async () => {
  for (let seed = 1; seed <= rounds(6, 60); seed++) {
    const writer = await Writer.start(seed)
    const { clock, disk, log, store } = writer.process
    for (let i = 0; i < 20; i++) writer.writeUnit(20_000)
    clock.advance(100)
    // Units are written between the steps of the snapshot.
    const scanSlot = store.scanSlot.bind(store)
    store.scanSlot = (slot, from, visit) => {
      if (slot === 0) for (const keys of GROUPS) clock.soon(() => writer.writeUnit(20_000, keys))
      return scanSlot(slot, from, visit)
    }
    disk.fault = (_, call) => {
      if (call === 'write log-2' && seed % 2 === 0) return new Error('EIO')
      return call === 'sync log-1' ? 100 : 0
    }
    assert.ok(log.rewrite())
    for (let ms = 0; ms < 500; ms += 25) {
      clock.advance(25)
      const files = new FakeDisk(clock)
      for (const [name, content] of disk.files) files.files.set(name, content)
      await expectWhole(files.afterPowerCut(clock, writer.random).files, `seed ${seed}, after ${ms} ms`)
      // A change of a large collection is logged without the value that it changes.
      const [old, next] = [disk.files.get('log-1'), disk.files.get('log-2')]
      if (
        modeOf(seed) !== 'no' &&
        old !== undefined &&
        (next?.bytes.length ?? 0) > fileHeader({ clusterId: 'c', name: 'm' }).length
      )
        assert.is(old.syncedBytes, old.bytes.length, `seed ${seed}: a log is used before the last one is synced`)
    }
  }
})

test.run()
