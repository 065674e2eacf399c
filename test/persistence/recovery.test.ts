/** Recovery: random stores are loaded with random memory limits. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { buildCollection, writeString } from '../../src/collections/index.ts'
import { ByteWriter, NO_BYTES } from '../../src/lib/bytes.ts'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { Delta, MIN_DELTA_BYTES } from '../../src/model/delta.ts'
import { Entry, ValueKind } from '../../src/model/entry.ts'
import { BatchWriter } from '../../src/persistence/records.ts'
import type { EvictionPolicy } from '../../src/store/store.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { freeDiscardedBuffers, isFreed } from '../support/freed-buffers.ts'
import { rounds } from '../support/rounds.ts'
import { FakeDisk } from './fake-disk.ts'
import { Process, storeOf } from './process.ts'

const test = suite('persistence: recovery and the memory limit')
const MIB = 2 ** 20

/**
 * Fills a store that may not evict. Then it works as a queue, also during a snapshot. A last
 * transaction overdraws it.
 */
async function fullQueue(seed: number, maxBytes: number): Promise<Process> {
  const random = new SeededRandom(seed)
  const clock = new FakeClock()
  const process = await Process.start(clock, new FakeDisk(clock), 'no', storeOf(maxBytes, 'noeviction'))
  const valueBytes = [30_000, 400, 3000][seed % 3] as number
  let [first, next, ms] = [0, 0, 0]
  const fill = (): void => {
    while (process.tryWrite(`job:${next}`, 'x'.repeat(randomBelow(random, valueBytes)), ++ms)) next++
  }
  fill()
  clock.advance(5000)
  process.log.rewrite()
  for (let step = 0, jobs = Math.ceil(next / 100); step < 150; step++) {
    for (let i = 0; i < jobs; i++) process.write(`job:${first++}`, null, ++ms)
    fill()
    clock.advance(2)
  }
  process.store.unit.run('admitted', () => {
    for (let i = 0, count = randomBelow(random, 60); i < count; i++)
      process.write(`over:${i}`, 'x'.repeat(100_000), ++ms)
  })
  clock.advance(5000)
  assert.ok(process.stop())
  return process
}

/** Returns the process or its error, and the most memory that its store has had. */
async function restart({ disk }: Process, maxBytes: number, policy: EvictionPolicy) {
  const clock = new FakeClock()
  const store = storeOf(maxBytes, policy)
  const copy = new FakeDisk(clock, disk.files)
  let mostBytes = 0
  copy.readBytes = 256 * 1024
  copy.fault = () => {
    mostBytes = Math.max(mostBytes, store.stats().allocatedBytes)
    return 0
  }
  const after = await Process.start(clock, copy, 'no', store).catch((error: Error) => error)
  clock.advance(5000)
  return { after, mostBytes, files: [...copy.files.keys()] }
}

test('a full store that may not evict is loaded with its own limit, and refused with a much lower one', async () => {
  for (let seed = 1; seed <= rounds(3, 12); seed++) {
    const maxBytes = (8 + randomBelow(new SeededRandom(seed), 6)) * MIB
    const before = await fullQueue(seed, maxBytes)
    const same = await restart(before, maxBytes, 'noeviction')
    if (same.after instanceof Error) throw same.after
    assert.is(same.after.store.stats().entries, before.store.stats().entries, `seed ${seed}`)
    const lower = await restart(before, maxBytes / 2, 'noeviction')
    assert.match((lower.after as Error).message, /The files are unchanged: raise maxMemoryBytes/)
    assert.ok(lower.mostBytes <= maxBytes / 2 + MIB, `seed ${seed}: ${lower.mostBytes} bytes`)
    assert.equal(lower.files, [...before.disk.files.keys()])
  }
})

test('a store that may evict never exceeds its limit, and counts what it has left out', async () => {
  for (let seed = 1; seed <= rounds(3, 12); seed++) {
    const before = await fullQueue(seed, 12 * MIB)
    const maxBytes = (5 + randomBelow(new SeededRandom(seed), 6)) * MIB
    const { after, mostBytes } = await restart(before, maxBytes, 'allkeys-lru')
    if (after instanceof Error) throw after
    assert.ok(mostBytes <= maxBytes, `seed ${seed}: ${mostBytes} bytes`)
    assert.ok(after.recovered.evicted >= before.store.stats().entries - after.store.stats().entries)
  }
})

test('entries that were deleted before the stop need no space', async () => {
  const clock = new FakeClock()
  const before = await Process.start(clock, new FakeDisk(clock), 'no', storeOf(64 * MIB, 'noeviction'))
  clock.advance(1000)
  for (let i = 0; i < 3000; i++) before.write(`k${i}`, 'x'.repeat(10_000), 1)
  for (let i = 100; i < 3000; i++) before.write(`k${i}`, null, 2)
  assert.ok(before.stop())
  const { after } = await restart(before, 8 * MIB, 'noeviction')
  assert.is((after as Process).store.stats().entries, 100)
})

test('collections whose expiry was extended are loaded, also if expired entries have to make space', async () => {
  const clock = new FakeClock()
  const before = await Process.start(clock, new FakeDisk(clock), 'no', storeOf(8 * MIB, 'noeviction'))
  const write = (entry: Entry, lifeMs: number, delta?: Delta): void => {
    clock.advance(5)
    const nowMs = clock.wallMs()
    before.store.sweep(nowMs, 1000, () => true)
    entry.setVersion(nowMs, 0, 'm').expiresAtMs = nowMs + lifeMs
    assert.is(before.store.apply(entry, nowMs, undefined, undefined, delta), 'applied')
  }
  const items = new ByteWriter(512)
  writeString(items, Buffer.alloc(2 * MIN_DELTA_BYTES))
  const { kind, buffer, start, end } = buildCollection(ValueKind.Set, items.toBuffer())
  const value = Buffer.from(buffer.subarray(start, end))
  const sessions = Array.from({ length: 300 }, (_, i) => new Entry().setKey(Buffer.from(`s${i}`)).setValue(value))
  clock.advance(1000)
  for (const [i, session] of sessions.entries()) {
    if (i === 20) before.log.rewrite()
    session.kind = kind
    write(session, 10_000)
    write(new Entry().setKey(Buffer.from(`k${i}`)).setValue(Buffer.alloc(50_000)), 200)
  }
  for (const session of sessions) write(session, 3_600_000, new Delta().set(session, NO_BYTES, 0, 0))
  assert.ok(before.stop())
  clock.advance(60_000)
  const after = await Process.start(clock, new FakeDisk(clock, before.disk.files), 'no', storeOf(8 * MIB, 'noeviction'))
  assert.is(sessions.filter(({ ms }, i) => after.versionOf(`s${i}`) !== ms).length, 0)
})

test('a value that looks like a batch is not taken for one when a crash cuts its own batch', async () => {
  const entryOf = (key: string, value: Buffer): Entry =>
    new Entry().setKey(Buffer.from(key)).setValue(value).setVersion(1, 0, 'm')
  const forged = new BatchWriter()
  forged.entry(entryOf('forged', Buffer.from('v')))
  const clock = new FakeClock()
  const before = await Process.start(clock, new FakeDisk(clock))
  clock.advance(1000)
  before.write('kept', 'v', 1)
  clock.advance(1000)
  before.store.apply(entryOf('cut', Buffer.concat([...forged.finish(), Buffer.alloc(100, 1)])), 0)
  clock.advance(1000)
  const log = before.disk.files.get('log-1') as { bytes: Buffer }
  log.bytes = log.bytes.subarray(0, -50)
  const { store } = (await restart(before, 8 * MIB, 'noeviction')).after as Process
  const has = (key: string): boolean => store.peek(Buffer.from(key), 0, key.length, new Entry())
  assert.equal(['kept', 'forged', 'cut'].filter(has), ['kept'])
})

test('the memory of a replaced value is freed before the next record is loaded', async () => {
  const clock = new FakeClock()
  const before = await Process.start(clock, new FakeDisk(clock), 'no')
  for (const [i, value] of ['x'.repeat(5 * MIB), 'v', 'w'].entries()) before.write('k', value, i + 1)
  assert.ok(before.stop())
  freeDiscardedBuffers()
  const store = storeOf()
  const apply = store.apply.bind(store)
  const large = new Entry()
  const freed: boolean[] = []
  store.apply = (...args) => {
    const outcome = apply(...args)
    if (freed.length === 0) store.peek(Buffer.from('k'), 0, 1, large)
    freed.push(isFreed(large.value))
    return outcome
  }
  await Process.start(clock, new FakeDisk(clock, before.disk.files), 'no', store)
  assert.equal(freed, [false, false, true])
})

test.run()
