/** Persistence: each call of the disk fails or stalls in turn, and files are damaged anywhere. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { SlotSet } from '../../src/model/slot-set.ts'
import type { SyncMode } from '../../src/persistence/disk-log.ts'
import { Recovery } from '../../src/persistence/recovery.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { rounds } from '../support/rounds.ts'
import { FakeDisk } from './fake-disk.ts'
import { OWNER, Process, storeOf } from './process.ts'

const test = suite('persistence: faults')
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
const EIO = new Error('EIO: i/o error')

/** What happens from call `first` on. A full volume still takes empty files. */
const FAULTS: Record<string, (first: number) => FakeDisk['fault']> = {
  'one error': (first) => (number) => (number === first ? EIO : 0),
  'one stall': (first) => (number) => (number === first ? 15_000 : 0),
  'a full volume': (first) => (number, call) => (number >= first && /^(write|create [ls])/.test(call) ? EIO : 0),
  'a broken disk': (first) => (number) => (number >= first ? EIO : 0),
}

function start(files?: FakeDisk['files'], sync?: SyncMode, isDurable = false): Promise<Process> {
  const clock = new FakeClock()
  return Process.start(clock, new FakeDisk(clock, files), sync, storeOf(2 ** 23), isDurable)
}

function versions(process: Process): number[] {
  return KEYS.map((key) => process.versionOf(key))
}

/** Writes and deletes, with a snapshot in between. Returns the confirmed versions by key. */
function work(process: Process, seed: number, firstMs: number): number[] {
  const random = new SeededRandom(seed)
  const confirmed = versions(process)
  for (let ms = firstMs; ms < firstMs + 12; ms++) {
    const index = randomBelow(random, KEYS.length)
    process.write(KEYS[index] as string, random.next() < 0.3 ? null : `value ${ms}`, ms)
    if (process.log.syncsWrites)
      process.log.whenSynced(5000, (isSynced) => {
        if (isSynced) confirmed[index] = ms
      })
    if (ms === firstMs + 6) process.log.rewrite()
    process.clock.advance(randomBelow(random, 300))
  }
  return confirmed
}

/** The files of a process that has written every key and stopped. */
async function usedFiles(): Promise<FakeDisk['files']> {
  const process = await start()
  for (const key of KEYS) process.write(key, 'old', 1)
  process.clock.advance(1000)
  work(process, 1, 2)
  assert.ok(process.stop())
  return process.disk.files
}

/** Runs `check` for each fault at each call that follows a start. */
async function eachFault(
  sync: SyncMode,
  check: (process: Process, confirmed: number[], fault: string, label: string) => Promise<void>,
  isDurable = false,
): Promise<void> {
  const files = await usedFiles()
  for (let seed = 1; seed <= rounds(1, 5); seed++) {
    const clock = new FakeClock()
    const plain = await start(files, sync)
    const firstCall = plain.disk.callsTotal - 1
    work(plain, seed, 100)
    plain.stop()
    for (const [fault, faultAt] of Object.entries(FAULTS)) {
      for (let call = firstCall; call <= plain.disk.callsTotal; call++) {
        const disk = new FakeDisk(clock, files)
        disk.fault = faultAt(call)
        const process = await Process.start(clock, disk, sync, storeOf(2 ** 23), isDurable)
        await check(process, work(process, seed, 100), fault, `${sync}, seed ${seed}: ${fault} at call ${call}`)
      }
    }
  }
}

/** Each key has its last version, or is unknown. */
function assertNothingOutdated(after: Process, last: readonly number[], label: string): void {
  for (const [i, version] of versions(after).entries()) assert.ok(version === 0 || version === last[i], label)
}

test('a stop saves everything or says that it has not, and outdated files are not loaded', async () => {
  for (const sync of ['everysec', 'no'] as const) {
    await eachFault(sync, async (process, _confirmed, fault, label) => {
      const isComplete = process.stop()
      const after = await start(process.disk.files)
      if (fault.startsWith('one')) assert.ok(isComplete, `${label}: the disk works again`)
      if (isComplete) assert.equal(versions(after), versions(process), label)
      else if (fault === 'a full volume') assertNothingOutdated(after, versions(process), label)
    })
  }
})

test('after a crash while the disk fails, no outdated value is loaded, and the files are kept', async () => {
  await eachFault('everysec', async (process, _confirmed, fault, label) => {
    process.clock.advance(fault === 'one stall' ? 18_000 : 2100)
    const { files } = process.disk.afterPowerCut(process.clock, new SeededRandom(1))
    if (fault === 'a broken disk') return
    const after = await start(files)
    assertNothingOutdated(after, versions(process), label)
    if (!after.recovered.hadGap) assert.equal(versions(after), versions(process), label)
    after.clock.advance(1000)
    assert.is(
      [...after.disk.files.keys()].some((name) => name.endsWith('.kept')),
      after.recovered.hadGap,
      label,
    )
  })
})

test('with always, no fault loses a confirmed write', async () => {
  await eachFault('always', async (process, confirmed, _fault, label) => {
    const after = await start(process.disk.afterPowerCut(process.clock, new SeededRandom(1)).files)
    for (const [i, version] of versions(after).entries()) assert.ok(version >= (confirmed[i] as number), label)
  })
})

test('with always, writes are confirmed again when the disk works again', async () => {
  await eachFault('always', async (process, _confirmed, fault, label) => {
    if (!fault.startsWith('one')) return
    process.clock.advance(40_000)
    const answers: boolean[] = []
    process.log.whenSynced(20_000, (isSynced) => answers.push(isSynced))
    process.clock.advance(20_000)
    assert.equal(answers, [true], label)
  })
})

for (const sync of ['always', 'everysec', 'no'] as const) {
  test(`with ${sync}, a store refuses writes during any fault, and has all changes after it`, async () => {
    const check: Parameters<typeof eachFault>[1] = async (process, _confirmed, fault, label) => {
      process.write('a', 'last', 200)
      process.clock.advance(2000)
      if (!fault.startsWith('one') && process.log.admission !== 'refuse')
        assert.equal(versions(await start(process.disk.files, sync, true)), versions(process), label)
      process.disk.fault = () => 0
      process.clock.advance(30_000)
      assert.is(process.log.admission, 'accept', label)
      const after = await start(process.disk.files, sync, true)
      assert.equal([versions(after), after.recovered.isIntact], [versions(process), true], label)
    }
    await eachFault(sync, check, true)
  })

  test(`with ${sync}, a store that stops during any fault keeps its keys, and reports a loss`, async () => {
    const check: Parameters<typeof eachFault>[1] = async (process, confirmed, fault, label) => {
      const isComplete = process.stop()
      const after = await start(process.disk.files, sync, true)
      for (const [i, version] of versions(after).entries()) assert.ok(version >= (confirmed[i] as number), label)
      if (fault.startsWith('one')) assert.ok(isComplete, label)
      if (isComplete) assert.equal(versions(after), versions(process), label)
      else if (fault === 'a full volume' && sync !== 'always') assert.not(after.recovered.isIntact, label)
    }
    await eachFault(sync, check, true)
  })
}

test('a store writes a half-written batch again without a snapshot, and marks its files meanwhile', async () => {
  const process = await start(undefined, 'everysec', true)
  const { clock, disk } = process
  process.write('a', 'x'.repeat(500_000), 1)
  clock.advance(2500)
  disk.capacityBytes = disk.usedBytes + 100
  process.write('b', 'x'.repeat(1000), 2)
  clock.advance(30_000)
  process.write('c', 'from the primary', 3)
  assert.not((await start(disk.files)).recovered.isIntact)
  disk.capacityBytes += 100_000
  clock.advance(2000)
  const after = await start(disk.files)
  assert.equal([versions(after), after.recovered.isIntact], [versions(process), true])
  assert.equal([process.log.admission, process.log.stats().snapshotsTotal], ['accept', 1])
})

test('a store does not delete its outdated files to make space for a snapshot', async () => {
  const process = await start(undefined, 'everysec', true)
  for (let ms = 1; ms <= 10; ms++) process.write('a', 'x'.repeat(100_000), ms)
  process.disk.fault = (_, call) => (call.startsWith('sync') ? EIO : 0)
  process.clock.advance(200)
  process.disk.capacityBytes = process.disk.usedBytes
  process.clock.advance(30_000)
  assert.is((await start(process.disk.files, 'everysec', true)).versionOf('a'), 10)
})

test('a store replaces its log before overwritten values fill a small volume', async () => {
  const process = await start(undefined, 'everysec', true)
  process.disk.capacityBytes = 8_000_000
  for (let ms = 1; ms <= 300; ms++) {
    process.write(`k${ms % 10}`, 'x'.repeat(100_000), ms)
    process.clock.advance(100)
    assert.is(process.log.admission, 'accept')
  }
})

test('the partial snapshot of an earlier process does not take the space for the next one', async () => {
  const clock = new FakeClock()
  const disk = new FakeDisk(clock, await usedFiles())
  disk.files.set('snapshot.part', { bytes: Buffer.alloc(4_000_000), syncedBytes: 0 })
  disk.capacityBytes = disk.usedBytes + 1000
  const { log } = await Process.start(clock, disk, 'everysec', storeOf(2 ** 23), true)
  clock.advance(3000)
  assert.equal([log.admission, log.stats().snapshotsTotal, log.stats().failuresTotal], ['accept', 1, 0])
})

test('a store begins a snapshot while a volume of less than three times its data has space for it', async () => {
  const process = await start(undefined, 'everysec', true)
  process.disk.capacityBytes = 11_000_000
  for (let ms = 1; ms <= 200; ms++) {
    process.write(`k${ms % 40}`, 'x'.repeat(100_000), ms)
    process.clock.advance(500)
    assert.is(process.log.admission, 'accept')
  }
})

test('a store postpones a snapshot that would not fit, and reports no failure', async () => {
  const process = await start(undefined, 'everysec', true)
  const { clock, disk, log } = process
  for (let ms = 1; ms <= 20; ms++) process.write(`k${ms}`, 'x'.repeat(100_000), ms)
  clock.advance(2000)
  const { snapshotsTotal } = log.stats()
  const writeWith = (freeBytes: number, ms: number): number[] => {
    disk.capacityBytes = disk.usedBytes + freeBytes
    clock.advance(2000)
    process.write('a', 'v', ms)
    clock.advance(2000)
    return [log.stats().snapshotsTotal - snapshotsTotal, log.stats().failuresTotal]
  }
  assert.equal(writeWith(1_000_000, 21), [0, 0])
  assert.equal(writeWith(3_000_000, 22), [1, 0])
})

for (const role of ['primary', 'replica']) {
  test(`the log of a store's ${role} does not take the space of a slow snapshot`, async () => {
    const process = await start(undefined, 'everysec', true)
    const { clock, disk, log, store } = process
    if (role === 'replica') store.ownSlots = new SlotSet()
    disk.capacityBytes = 16_000_000
    for (let ms = 1; ms <= 600; ms++) {
      if (ms === 50) disk.fault = (_, call) => (call === 'write snapshot.part' ? 4000 : 0)
      if (role === 'replica' || log.admission === 'accept') process.write(`k${ms % 40}`, 'x'.repeat(100_000), ms)
      clock.advance(50)
      if (role === 'primary') assert.not(log.hasGap)
    }
    disk.fault = () => 0
    clock.advance(30_000)
    assert.ok(log.rewrite())
    clock.advance(5000)
    assert.equal([log.admission, log.stats().changesSinceSnapshot], ['accept', 0])
  })
}

test('a tombstone that is collected on a full volume leaves the files complete', async () => {
  const process = await start(undefined, 'everysec', true)
  const { clock, disk, store } = process
  process.write('a', null, 1)
  clock.advance(2000)
  disk.capacityBytes = disk.usedBytes
  while (store.sweep(1_000_000, 1000, () => true));
  assert.is(store.stats().tombstones, 0)
  clock.advance(2000)
  assert.ok(process.stop())
  assert.ok((await start(disk.files)).recovered.isIntact)
})

test('one large unit makes no gap, and neither do the changes behind it', async () => {
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock))
  clock.advance(1000)
  process.store.unit.run('admitted', () => {
    for (let ms = 1; ms <= 140; ms++) process.write('a', 'x'.repeat(1_000_000), ms)
  })
  process.write('b', 'x'.repeat(1_000_000), 141)
  assert.not(process.log.hasGap)
  process.disk.fault = (_, call) => (call.includes('snapshot') ? EIO : 0)
  clock.advance(1000)
  assert.equal(versions(await start(process.disk.files)), versions(process))
})

test('a cache that cannot mark its outdated files deletes them', async () => {
  const process = await start(await usedFiles())
  process.clock.advance(1000)
  process.disk.fault = (_, call) => (/^(write|create)/.test(call) ? EIO : 0)
  work(process, 1, 100)
  assertNothingOutdated(await start(process.disk.files), versions(process), 'an outdated value')
})

test('a directory that lacks a file is not intact, but a failed creation of a log leaves no hole', async () => {
  const process = await start(await usedFiles())
  for (const [i, failing] of [/snapshot/, /create/, /snapshot/].entries()) {
    process.disk.fault = (_, call) => (failing.test(call) ? EIO : 0)
    work(process, i + 1, 100 * (i + 1))
  }
  assert.ok(process.stop())
  assert.ok((await start(process.disk.files)).recovered.isIntact)
  for (const name of ['snapshot-2', 'log-2', 'log-3']) {
    const files = new Map(process.disk.files)
    assert.ok(files.delete(name))
    const after = await start(files)
    assert.equal([after.recovered.missing, after.recovered.isIntact], [name, false])
    assertNothingOutdated(after, versions(process), name)
  }
})

test('a start that cannot read a file fails, and changes nothing', async () => {
  const files = await usedFiles()
  const { callsTotal } = (await start(files)).disk
  for (let call = 1; call <= callsTotal - 2; call++) {
    const clock = new FakeClock()
    const disk = new FakeDisk(clock, files)
    disk.fault = (number) => (number === call ? EIO : 0)
    assert.is(await Process.start(clock, disk, 'everysec', storeOf(2 ** 23)).catch((error: Error) => error), EIO)
    clock.advance(5000)
    assert.equal([...disk.files.keys()], [...files.keys()])
  }
})

test('a changed byte anywhere brings no outdated value back, and the damaged file is kept', async () => {
  const files = await usedFiles()
  const last = versions(await start(files))
  for (const [name, { bytes }] of files) {
    for (let at = 0; at < bytes.length; at += rounds(3, 1)) {
      const damaged = Buffer.from(bytes)
      damaged[at] = (damaged[at] as number) ^ 0x10
      const label = `${name} at ${at}`
      const after = await start(new Map(files).set(name, { bytes: damaged, syncedBytes: 0 })).catch(() => null)
      // A start may refuse a changed header. A longer last batch looks like one that was cut.
      const lengthAt = at - bytes.lastIndexOf('JDKB') - 4
      if (after === null || (lengthAt >= 0 && lengthAt < 4)) continue
      assertNothingOutdated(after, last, label)
      after.clock.advance(1000)
      assert.equal(after.disk.files.get(`${name}.kept`)?.bytes, damaged, label)
    }
  }
})

test('a store loads the entries from before a damaged batch, and knows that some are missing', async () => {
  const process = await start()
  for (const [i, key] of KEYS.entries()) {
    process.write(key, `value of ${key}`, i + 1)
    process.clock.advance(2000)
  }
  const { files } = process.disk
  for (const { bytes } of files.values())
    if (bytes.includes('value of c')) bytes.write('?', bytes.indexOf('value of c'))
  for (const [loadsOutdated, entries] of [
    [false, 3],
    [true, 5],
  ] as const) {
    const [clock, store] = [new FakeClock(), storeOf(2 ** 23)]
    const { isIntact } = await new Recovery(store, clock, loadsOutdated).run(new FakeDisk(clock, files), OWNER)
    assert.equal([store.stats().entries, isIntact], [entries, false])
  }
})

test('a log that is cut at any byte loses only its end', async () => {
  const files = await usedFiles()
  const name = [...files.keys()].find((file) => file.startsWith('log')) as string
  const bytes = files.get(name)?.bytes as Buffer
  for (let length = 0; length < bytes.length; length++) {
    for (const zeros of [0, 4096]) {
      const cut = Buffer.concat([bytes.subarray(0, length), Buffer.alloc(zeros)])
      const after = await start(new Map(files).set(name, { bytes: cut, syncedBytes: 0 })).catch(() => null)
      // Zeros in a header name another format or member.
      if (after === null && zeros > 0 && length < bytes.indexOf('JDKB')) continue
      assert.equal([after?.recovered.hadGap, after && versions(after).includes(0)], [false, false], `${length} bytes`)
    }
  }
})

test('a stalled disk lets a limited amount of changes and calls wait', async () => {
  const process = await start()
  process.clock.advance(1000)
  const { callsTotal } = process.disk
  process.disk.fault = () => 3_600_000
  for (let ms = 1; ms <= 200; ms++) {
    process.write('hot', 'x'.repeat(500_000), ms)
    process.clock.advance(1000)
    assert.ok(process.log.stats().behindBytes < 66 * 2 ** 20)
  }
  assert.ok(process.disk.callsTotal - callsTotal <= 4)
})

test('the batch that a slow disk is writing counts for that limit', async () => {
  const process = await start()
  process.clock.advance(1000)
  process.disk.fault = (_, call) => (call === 'write log-1' ? 6000 : 0)
  for (let ms = 1; ms <= 240; ms++) {
    for (let i = 0; i < 25; i++) process.write(`k${i}`, 'x'.repeat(20_000), ms)
    process.clock.advance(50)
    assert.ok(process.log.stats().behindBytes < 66 * 2 ** 20)
  }
})

test('large values wait in 32 MiB and the free memory of the store, a unit in 128 MiB, and all else in 64 MiB', async () => {
  const mibAtFailure = async (storeMib: number, valueBytes: number, sync?: SyncMode, isUnit = false) => {
    const clock = new FakeClock()
    const process = await Process.start(clock, new FakeDisk(clock), sync, storeOf(storeMib * 2 ** 20))
    clock.advance(1000)
    const value = 'x'.repeat(valueBytes)
    let writes = 0
    const write = (): void => {
      while (!process.log.stats().hasFailed) process.write(`k${writes % 6}`, value, ++writes)
    }
    if (isUnit) process.store.unit.run('admitted', write)
    else write()
    return Math.round((writes * valueBytes) / 2 ** 24) * 16
  }
  assert.is(await mibAtFailure(8, 1_000_000), 32)
  assert.is(await mibAtFailure(24, 1_000_000), 48)
  assert.is(await mibAtFailure(256, 1_000_000), 64)
  assert.is(await mibAtFailure(8, 20_000), 64)
  assert.is(await mibAtFailure(8, 1_000_000, 'always'), 64)
  assert.is(await mibAtFailure(8, 1_000_000, 'everysec', true), 128)
})

test('a log that has lost its folder changes no file any more', async () => {
  const files = await usedFiles()
  for (let ms = 0; ms < 200; ms += 5) {
    const process = await start(files)
    process.write('a', 'v', 100)
    process.clock.advance(ms)
    process.log.abandon()
    const { callsTotal } = process.disk
    work(process, 1, 200)
    process.clock.advance(30_000)
    assert.equal([process.stop(), process.log.stats().hasFailed, process.disk.callsTotal], [false, true, callsTotal])
  }
})

test('a snapshot copies a very large value only when the previous one is written', async () => {
  const clock = new FakeClock()
  const store = storeOf(2 ** 27)
  const process = await Process.start(clock, new FakeDisk(clock), 'everysec', store)
  for (const key of ['a', 'b']) process.write(key, 'x'.repeat(17 * 2 ** 20), 1)
  clock.advance(5000)
  let copied = 0
  const scanSlot = store.scanSlot.bind(store)
  store.scanSlot = (slot, position, add, limit) =>
    scanSlot(slot, position, (...found) => ++copied > 0 && add(...found), limit)
  process.disk.fault = (_, call) => (call.startsWith('write snapshot') ? 5000 : 0)
  process.log.rewrite()
  clock.advance(4000)
  assert.is(copied, 1)
  clock.advance(20_000)
  assert.equal([copied, process.log.stats().isWritingSnapshot], [2, false])
})

test.run()
