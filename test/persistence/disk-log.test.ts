/** Persistence: what is on disk after power cuts, damage and failures. */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Random, randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { Entry } from '../../src/model/entry.ts'
import { hashTag, tagList, tagNames } from '../../src/model/tags.ts'
import { Recovery } from '../../src/persistence/recovery.ts'
import { createStore } from '../../src/store/index.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { rounds } from '../support/rounds.ts'
import { FakeDisk } from './fake-disk.ts'
import { Process } from './process.ts'

const test = suite('persistence')

function key(random: Random): string {
  return `key:${randomBelow(random, 300)}`
}

test('everything that was synced survives power cuts at any time, and nothing older returns', async () => {
  for (let seed = 1; seed <= rounds(4, 40); seed++) {
    const random = new SeededRandom(seed)
    let clock = new FakeClock()
    let current = await Process.start(clock, new FakeDisk(clock))
    let ms = 0
    for (let cut = 0; cut < 3; cut++) {
      /** By key: the last version, and the last one that was written two seconds before the cut. */
      const written = new Map<string, number>()
      const synced = new Map<string, number>()
      for (let step = 0, steps = randomBelow(random, 600); step < steps; step++) {
        const name = key(random)
        current.write(name, random.next() < 0.3 ? null : 'x'.repeat(randomBelow(random, 300)), ++ms)
        written.set(name, ms)
        if (random.next() < 0.02) current.log.rewrite()
        clock.advance(randomBelow(random, 5))
      }
      if (random.next() < 0.5) {
        clock.advance(2100)
        for (const [name, version] of written) synced.set(name, version)
        for (let i = 0; i < 20; i++) {
          const name = key(random)
          current.write(name, 'later', ++ms)
          written.set(name, ms)
        }
      }
      const before = new Map([...Array(300).keys()].map((i) => [`key:${i}`, current.versionOf(`key:${i}`)]))
      clock = new FakeClock()
      current = await Process.start(clock, current.disk.afterPowerCut(clock, random))
      for (const [name, version] of before) {
        const found = current.versionOf(name)
        assert.ok(found <= version, `seed ${seed}: ${name} has a version from nowhere`)
        assert.ok(
          found >= (synced.get(name) ?? 0),
          `seed ${seed}, cut ${cut}: ${name} is back at ${found}, and ${synced.get(name)} was synced`,
        )
      }
    }
  }
})

test('invalidation rules survive, in the log and in a snapshot', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  for (const name of ['user:1', 'user:2', 'cart:1']) process.write(name, 'v', 5)
  process.store.invalidate({ scope: 'prefix', prefix: Buffer.from('user:'), ms: 9, counter: 1 }, 1)
  process.write('user:2', 'v', 10)
  for (const rewrites of [false, true]) {
    if (rewrites) process.log.rewrite()
    clock.advance(5000)
    const after = await Process.start(new FakeClock(), process.disk.afterPowerCut(new FakeClock(), new SeededRandom(1)))
    assert.equal(
      ['user:1', 'user:2', 'cart:1'].map((name) => after.versionOf(name)),
      [0, 10, 5],
    )
    assert.equal([...after.store.rules], [{ scope: 'prefix', prefix: Buffer.from('user:'), ms: 9, counter: 1 }])
  }
})

test('a snapshot reads hidden entries in many turns', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  const { store } = process
  for (let i = 0; i < 1000; i++) process.write(`user:${i}`, 'v', 5)
  store.invalidate({ scope: 'prefix', prefix: Buffer.from('user:'), ms: 9, counter: 1 }, 1)
  const scanSlot = store.scanSlot.bind(store)
  const slotsInTurn = [0]
  store.scanSlot = (slot, from, visit) => {
    slotsInTurn.push((slotsInTurn.pop() as number) + 1)
    return scanSlot(slot, from, visit)
  }
  clock.observer = () => slotsInTurn.push(0)
  process.log.rewrite()
  clock.advance(5000)
  assert.is(Math.max(...slotsInTurn), 64)
})

test('tags and their rules survive, in the log and in a snapshot', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  const names = [Buffer.from('a'), Buffer.from('b')] as const
  for (const name of names)
    process.store.apply(
      new Entry()
        .setKey(name)
        .setTags(tagList([name]))
        .setVersion(5, 0, 'w'),
      5,
    )
  process.store.invalidateTags([{ hash: hashTag(0, names[0]), ms: 9, counter: 0 }], 9)
  for (const rewrites of [false, true]) {
    if (rewrites) process.log.rewrite()
    clock.advance(5000)
    const { store } = await Process.start(
      new FakeClock(),
      process.disk.afterPowerCut(new FakeClock(), new SeededRandom(1)),
    )
    const found = new Entry()
    assert.equal(
      names.map((name) => store.get(name, 0, 1, 10, found) && tagNames(found).join()),
      [false, 'b'],
    )
    assert.is(store.tagRules.after(0).length, 1)
  }
})

test('with always, the writes of a turn share one sync, and are on disk when they are confirmed', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock), 'always')
  clock.advance(1000)
  const { syncsTotal } = process.disk
  let confirmed = 0
  for (let i = 1; i <= 50; i++) {
    process.write(`k${i}`, 'v', i)
    process.log.whenSynced(1000, (isSynced) => {
      if (isSynced) confirmed++
    })
  }
  clock.runUntilTrue(() => confirmed === 50, 1000, 'all are confirmed', 1)
  assert.is(process.disk.syncsTotal, syncsTotal + 1)
  const after = await Process.start(clock, process.disk.afterPowerCut(clock, new SeededRandom(1)))
  for (let i = 1; i <= 50; i++) assert.is(after.versionOf(`k${i}`), i)
})

for (const sync of ['everysec', 'no'] as const)
  for (const [when, beforeMs] of [
    ['before', 0],
    ['after', 200],
  ] as const)
    test(`with ${sync}, a wait that begins ${when} the write to the file starts a sync`, async () => {
      const clock = new FakeClock()
      const process = await Process.start(clock, new FakeDisk(clock), sync)
      clock.advance(1100)
      process.write('k', 'v', 1)
      clock.advance(beforeMs)
      const answers: boolean[] = []
      process.log.whenSynced(100, (isSynced) => answers.push(isSynced))
      clock.advance(100)
      assert.equal(answers, [true])
      const after = await Process.start(clock, process.disk.afterPowerCut(clock, new SeededRandom(1)))
      assert.is(after.versionOf('k'), 1)
    })

test('with no, a wait for a sync ends although its write is in the previous log file', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock), 'no')
  clock.advance(1000)
  process.write('k', 'v', 1)
  clock.advance(1000)
  process.disk.fault = (_number, call) => (call.includes('snapshot') ? 10_000 : 0)
  assert.ok(process.log.rewrite())
  clock.advance(10)
  const answers: boolean[] = []
  process.log.whenSynced(100, (isSynced) => answers.push(isSynced))
  clock.advance(100)
  assert.equal(answers, [true])
})

test('entries that were dropped or evicted stay away', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  clock.advance(1000)
  process.write('dropped', 'v', 1)
  process.store.drop(Buffer.from('dropped'), 0, 7, { ms: 1, counter: 0, writer: 'm' })
  process.store.setMaxMemory(8 * 1024 * 1024)
  for (let i = 0; i < 1000; i++) {
    process.write(`k${i}`, 'x'.repeat(20_000), 2)
    clock.advance(20)
  }
  clock.advance(2000)
  const after = await Process.start(clock, process.disk.afterPowerCut(clock, new SeededRandom(1)))
  assert.ok(process.store.stats().evictedTotal > 0)
  assert.is(after.versionOf('dropped'), 0)
  assert.is(after.store.stats().entries, process.store.stats().entries)
})

test('the records of copies are loaded from the last whole one on, and a damaged log is not intact', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  for (const ms of [100, 200]) {
    clock.advance(2000)
    process.write('a', `before ${ms}`, ms)
    clock.advance(2000)
    process.log.writeCopies(Buffer.from(`all ${ms}`), true)
    process.log.writeCopies(Buffer.from(`some ${ms}`), false)
  }
  clock.advance(2000)
  const restart = async (): Promise<Process['log']> =>
    (await Process.start(clock, process.disk.afterPowerCut(clock, new SeededRandom(1)))).log
  const { copies, wasIntact } = await restart()
  assert.equal([copies.map(String), wasIntact], [['all 200', 'some 200'], true])
  const bytes = process.disk.files.get('log-1')?.bytes as Buffer
  bytes.write('?', bytes.indexOf('before 200'))
  assert.not((await restart()).wasIntact)
})

test('close syncs the last change, also while an earlier sync is in progress', async () => {
  for (let ms = 940; ms <= 1040; ms += 20) {
    const clock = new FakeClock()
    const process = await Process.start(clock, new FakeDisk(clock))
    clock.advance(ms)
    process.write('a', 'v', 1)
    clock.advance(25)
    let isClosed = false
    process.log.close(() => {
      isClosed = true
    })
    clock.runUntilTrue(() => isClosed, 1000, 'the log is closed', 1)
    for (const { bytes, syncedBytes } of process.disk.files.values())
      assert.is(syncedBytes, bytes.length, `after ${ms} ms`)
  }
})

test('a damaged header of the only log loses no entries', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  clock.advance(1000)
  for (let i = 1; i <= 50; i++) process.write(`k${i}`, 'some value', i)
  clock.advance(1000)
  for (const [name, { bytes }] of process.disk.files) if (name.startsWith('log-')) bytes.fill(0, 0, 4)
  const after = await Process.start(clock, new FakeDisk(clock, process.disk.files))
  for (let i = 1; i <= 50; i++) assert.is(after.versionOf(`k${i}`), i)
})

test('the last change is on disk without another one after it', async () => {
  for (let offset = 0; offset < 100; offset += 5) {
    const clock = new FakeClock()
    const process = await Process.start(clock, new FakeDisk(clock))
    process.write('a', 'v', 1)
    clock.advance(930 + offset)
    process.write('b', 'v', 2)
    clock.advance(2100)
    const after = await Process.start(clock, process.disk.afterPowerCut(clock, new SeededRandom(1)))
    assert.is(after.versionOf('b'), 2, `written after ${930 + offset} ms`)
  }
})

test('after a full disk, a snapshot has what was not written', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  clock.advance(100)
  process.disk.capacityBytes = process.disk.usedBytes
  process.write('a', 'v', 1)
  clock.advance(9000)
  assert.is(process.log.stats().failuresTotal, 2, 'the write and one retry')
  process.write('b', 'v', 2)
  process.disk.capacityBytes = 2 ** 40
  clock.advance(12_000)
  const after = await Process.start(clock, process.disk.afterPowerCut(clock, new SeededRandom(1)))
  assert.is(after.versionOf('a'), 1)
  assert.is(after.versionOf('b'), 2)
})

test('a volume that is full of outdated changes gets space for a snapshot', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  process.disk.capacityBytes = 10_000_000
  for (let ms = 1; ms <= 101; ms++) {
    process.write(`k${ms % 10}`, 'x'.repeat(100_000), ms)
    clock.advance(100)
  }
  assert.ok(process.log.stats().hasFailed)
  clock.advance(15_000)
  assert.not(process.log.stats().hasFailed)
  const after = await Process.start(clock, process.disk.afterPowerCut(clock, new SeededRandom(1)))
  assert.is(after.versionOf('k1'), 101)
})

test('the files stay if a snapshot would not fit without them either', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  process.write('a', 'v', 1)
  clock.advance(2000)
  process.disk.capacityBytes = process.disk.usedBytes
  process.write('b', 'x'.repeat(100_000), 2)
  clock.advance(60_000)
  assert.ok(process.disk.files.has('snapshot-1') && process.disk.files.has('log-1'))
})

test('a disk that stays slower than the changes still completes snapshots', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  const value = 'x'.repeat(1_000_000)
  for (let ms = 1; ms <= 10; ms++) process.write(`k${ms}`, value, ms)
  clock.advance(2000)
  process.disk.bytesPerMs = 1000
  process.log.rewrite()
  for (let ms = 11; ms <= 210; ms++) {
    process.write('hot', value, ms)
    clock.advance(75)
  }
  const { failuresTotal, snapshotsTotal } = process.log.stats()
  assert.equal({ failuresTotal, snapshotsTotal }, { failuresTotal: 1, snapshotsTotal: 2 })
})

test('while the same keys are overwritten, the files have at most three times the size of the data', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  const keys = 1000
  const value = 'x'.repeat(100_000)
  let most = 0
  for (let ms = 1; ms <= 7 * keys; ms++) {
    process.write(`k${ms % keys}`, value, ms)
    clock.advance(7)
    if (ms > keys) most = Math.max(most, process.disk.usedBytes)
  }
  assert.ok(process.log.stats().snapshotsTotal >= 4)
  assert.ok(most < 3 * keys * value.length * 1.01, `${most} bytes`)
})

for (const [format, release, advice] of [
  [7, 'an earlier', 'convert the directory to a backup with `npm run migrate`'],
  [9, 'a later', 'start that release again, and move the entries with backup and restore'],
] as const) {
  test(`files of ${release} format are refused with advice, and stay as they are`, async () => {
    const clock = new FakeClock()
    const { disk } = await Process.start(clock, new FakeDisk(clock))
    clock.advance(1000)
    disk.files.get('snapshot-1')?.bytes.writeUInt8(format, 'JDKDATA'.length)
    const other = new FakeDisk(clock, disk.files)
    const refusal = await Process.start(clock, other).catch((error: Error) => error.message)
    assert.is(
      refusal,
      `snapshot-1 was written by ${release} release of Jackdaw (format ${format}, not 8): ` +
        `${advice} (docs/guides/upgrade.md)`,
    )
    assert.equal([[...other.files.keys()], other.usedBytes], [[...disk.files.keys()], disk.usedBytes])
  })
}

test('data of another member is refused', async () => {
  const clock = new FakeClock()
  const { disk } = await Process.start(clock, new FakeDisk(clock))
  clock.advance(100)
  const store = createStore(
    { maxMemoryBytes: 2 ** 26, evictionPolicy: 'allkeys-lru', tombstoneMs: 1 },
    new SeededRandom(1),
  )
  try {
    await new Recovery(store, clock).run(disk, { clusterId: 'c', name: 'other' })
    assert.unreachable('it was read')
  } catch (error) {
    assert.is(
      (error as Error).message,
      "the data belongs to the member 'm', not to 'other': set the name, or use another directory",
    )
  }
  const unsharded = new Recovery(store, clock).run(disk, { clusterId: 'c', name: 'm', unshardedDatabases: 1 })
  assert.match(await unsharded.then(String, String), 'the data was written with unshardedDatabases=none: keep')
})

test('changes are written to the old log while the next one is created', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  clock.advance(1000)
  process.disk.fault = (_, call) => (call === 'create log-2' ? 1500 : 0)
  process.log.rewrite()
  for (let ms = 1; ms <= 20; ms++) {
    process.write(`k${ms}`, 'x'.repeat(1_000_000), ms)
    clock.advance(100)
    assert.ok(process.log.stats().behindBytes < 2_000_000, `after ${ms} writes`)
  }
  assert.ok(process.stop())
  const after = await Process.start(clock, new FakeDisk(clock, process.disk.files))
  assert.is(after.store.stats().entries, 20)
})

test('changes that wait for the first log are limited too', async () => {
  const clock = new FakeClock()
  const disk = new FakeDisk(clock)
  disk.fault = (_, call) => (call === 'create log-1' ? 60_000 : 0)
  const process = await Process.start(clock, disk)
  for (let ms = 1; ms <= 70; ms++) process.write('hot', 'x'.repeat(1_000_000), ms)
  assert.ok(process.log.stats().hasFailed)
})

test('writes of the log are urgent, and those of a snapshot are not', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  process.write('k', 'v', 1)
  clock.advance(1000)
  assert.equal([process.log.stats().snapshotsTotal, [...process.disk.urgentFiles]], [1, ['log-1']])
})

test.run()
