/** Old copies: what a replica of a store can put back, from memory and from disk. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../../src/lib/logger.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { SLOT_ENTRIES_PER_TURN } from '../../../src/model/slot.ts'
import { sameTerm } from '../../../src/placement/index.ts'
import { Volume } from '../../../src/replication/core/volume.ts'
import { KEPT_PREFIX_RULES } from '../../../src/store/options.ts'
import { FakeDisk } from '../../persistence/fake-disk.ts'
import { Process, storeOf } from '../../persistence/process.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { entry } from '../fakes.ts'
import { EARLIER, KEY, LATER, Scene, SLOT } from '../replica-scene.ts'

const test = suite('old copies')

const MIB = 2 ** 20
const MANY = 3 * SLOT_ENTRIES_PER_TURN
const OLD_MS = 150
const keyOf = (i: number | string): string => `{${KEY}}${i}`

class Replica extends Scene {
  process: Process | null = null

  static async start(clock = new FakeClock(), disk = new FakeDisk(clock)): Promise<Replica> {
    disk.readBytes = MIB
    const process = await Process.start(clock, disk, 'everysec', storeOf(16 * MIB, 'noeviction'))
    const replica = new Replica({ clock, store: process.store, partition: 'refuse' })
    replica.process = process
    const sets = { of: () => null, since: () => 'running' as const, restored: () => {} }
    new Volume(replica.context, replica.streams, sets).restore()
    return replica
  }

  get disk(): FakeDisk {
    return (this.process as Process).disk
  }

  restarted(afterMs: number = 3000): Promise<Replica> {
    return Replica.start(this.clock, this.pass(afterMs).disk.afterPowerCut(this.clock, new SeededRandom(afterMs)))
  }

  /** Gets a complete copy with `count` entries. */
  old(count: number = 10): this {
    const entries = Array.from({ length: count - 1 }, (_, i) => entry(keyOf(i), 'old', OLD_MS))
    return this.streamed(EARLIER, 'old').copied(EARLIER, entries).filled(EARLIER, true)
  }

  /** Gets a part of a new copy, with two entries. */
  resyncing(): this {
    return this.streamed(LATER, 'new').copied(LATER, [entry(keyOf('copied'), 'new', this.clock.wallMs() + 100)])
  }

  shortOfMemory(): this {
    this.store.setMaxMemory(0)
    this.streams.old.tick()
    this.store.setMaxMemory(16 * MIB)
    return this
  }

  putBack(): this {
    this.clock.runUntilTrue(() => this.streams.old.putBack(SLOT), 10_000, 'the old copy', 10)
    return this
  }

  /** The current copy, and how many entries have each value. */
  get state(): string {
    const counts = new Map<string, number>()
    this.store.scanSlot(SLOT, null, (found) => {
      const value = String(found.valueBytes())
      counts.set(value, (counts.get(value) ?? 0) + 1)
      return true
    })
    const copy = this.streams.currentCopyOf(SLOT)
    return `${copy?.isComplete ? 'complete' : 'partial'} of ${copy?.term.name}: ${[...counts].flat().join(' ')}`
  }
}

const inMemory = (): Replica => new Replica({ partition: 'refuse' })

test('a cache keeps no old copy', () => {
  assert.is(new Replica().old().resyncing().putBack().state, 'partial of other: new 2')
})

test('the old copy is offered with its term and position, also after a failed snapshot', () => {
  const replica = inMemory().old()
  const before = replica.streams.copyOf(SLOT)
  assert.is(replica.resyncing().state, 'partial of other: new 2')
  assert.equal(replica.filled(LATER, false).streams.copyOf(SLOT), before)
  assert.is(replica.putBack().state, 'complete of one: old 10')
  assert.equal(replica.streams.copyOf(SLOT)?.position, before?.position)
})

test('writes that arrive while a large slot is emptied do not change the old copy, whatever their stamps', () => {
  const replica = inMemory().old(MANY)
  const sender = replica.of(LATER.name)
  sender.write((frames) => frames.follow(LATER, [{ slot: SLOT, digest: { high: 1, low: 2 } }], false))
  for (const [i, ms] of [OLD_MS - 2, OLD_MS - 1, OLD_MS + 1].entries())
    for (let key = 10 * i; key < 10 * i + 20; key++)
      for (const name of [key, `added-${key}`]) sender.writeEntry(entry(keyOf(name), 'new', ms))
  assert.is(replica.pass(100).putBack().state, `complete of one: old ${MANY}`)
})

for (const place of ['memory', 'disk', 'restart'] as const) {
  test(`an invalidation applies to the old copy, even if it is old enough to be forgotten (${place})`, async () => {
    const replica = (place === 'memory' ? inMemory() : await Replica.start()).old().resyncing()
    if (place === 'disk') replica.shortOfMemory()
    replica.store.invalidate({ scope: 'prefix', prefix: Buffer.from(keyOf(1)), ms: 300, counter: 0 }, 300)
    while (replica.store.sweep(300, 1000, () => false));
    replica.store.forgetRules(replica.clock.wallMs())
    assert.is((place === 'restart' ? await replica.restarted() : replica.putBack()).state, 'complete of one: old 9')
  })
}

test('the old copy leaves memory if the store must forget rules', () => {
  const { store, streams } = inMemory().old().resyncing()
  for (let i = 0; i <= KEPT_PREFIX_RULES; i++)
    store.invalidate({ scope: 'prefix', prefix: Buffer.from(`${i}:`), ms: 300, counter: 0 }, 300)
  streams.old.tick()
  assert.equal([streams.old.of(SLOT), store.keepsRules], [undefined, false])
})

test('the old copy leaves memory with a warning before both copies exceed the limit', () => {
  let warnings = 0
  const warn = (fields: object): void => {
    if ('isOnDisk' in fields) warnings++
  }
  const [store, logger] = [storeOf(16 * MIB, 'noeviction'), { ...SILENT, warn }]
  const replica = new Replica({ partition: 'refuse', store, logger }).old()
  const large = (i: number) => entry(keyOf(`large-${i}`), 'x'.repeat(MIB / 128), OLD_MS)
  for (let i = 0; i < 4 * 128; i++) store.apply(large(i), 1)
  assert.ok(replica.resyncing().streams.old.of(SLOT))
  for (let i = 0; i < 13 * 128; i++) {
    replica.copied(LATER, [large(i)])
    assert.ok(replica.streams.old.of(SLOT) === undefined || store.stats().allocatedBytes <= 12 * MIB)
  }
  assert.equal([warnings, store.slotEntries(SLOT)], [1, 2 + 13 * 128])
})

test('a complete new copy releases the old one, and the waiting snapshot is written', async () => {
  const replica = (await (await Replica.start()).old().restarted()).pass(1000).resyncing()
  const { log } = replica.process as Process
  assert.ok(log.rewrite())
  replica.pass(3000)
  assert.ok(log.stats().isWritingSnapshot)
  assert.ok(sameTerm(replica.filled(LATER, true).pass(1000).streams.copyOf(SLOT)?.term ?? null, LATER))
  assert.not(log.stats().isWritingSnapshot)
  assert.is((await replica.restarted()).state, 'complete of other: new 2')
})

test('a discarded slot has no old copy', async () => {
  const replica = (await Replica.start()).old().resyncing()
  replica.streams.discard(SLOT)
  assert.is(replica.streams.copyOf(SLOT), null)
  assert.not((await replica.restarted()).hasCopy)
})

test('the old copy survives repeated restarts that complete no snapshot, and later changes count', async () => {
  let replica = (await Replica.start()).old(MANY)
  const position = replica.streams.copyOf(SLOT)?.position
  for (let i = 0; i < 3; i++) {
    replica = await replica.resyncing().restarted()
    replica.disk.fault = (_number, call) => (call.includes('snapshot.part') ? 1e6 : 0)
    assert.equal([replica.state, replica.streams.copyOf(SLOT)?.position], [`complete of one: old ${MANY}`, position])
  }
  replica.process?.write(keyOf('later'), 'old', 400)
  assert.is((await replica.restarted()).state, `complete of one: old ${MANY + 1}`)
})

test('a power cut at any time while the old copy is read from disk leaves the old copy', async () => {
  for (const afterMs of [0, 30, 60, 100, 150, 3000]) {
    const replica = (await Replica.start()).old(MANY).pass(3000).resyncing().shortOfMemory()
    const position = replica.streams.copyOf(SLOT)?.position
    replica.pass(2000).streams.old.putBack(SLOT)
    const { state, streams } = await replica.restarted(afterMs)
    assert.equal([state, streams.copyOf(SLOT)?.position], [`complete of one: old ${MANY}`, position])
  }
})

test('an old copy that cannot be read is no longer offered', async () => {
  const replica = (await Replica.start()).old().resyncing().shortOfMemory()
  replica.disk.fault = (_number, call) => (call.startsWith('read') ? new Error('EIO') : 0)
  assert.equal([replica.putBack().streams.copyOf(SLOT), replica.hasCopy], [null, false])
})

test('a failed disk gives up the old copy, and records the new one as partial', async () => {
  const replica = (await Replica.start()).old().pass(3000)
  replica.disk.fault = (_number, call) => (call.startsWith('write') ? new Error('EIO') : 0)
  replica.resyncing().pass(1000).streams.old.tick()
  replica.disk.fault = () => 0
  assert.ok(replica.streams.old.of(SLOT), 'it is still in memory')
  assert.is((await replica.restarted(15_000)).state, 'partial of other: new 2')
})

test('a large log gives up the old copy only if the disk is nearly full', async () => {
  const replica = (await Replica.start()).pass(1000).old().resyncing()
  const process = replica.process as Process
  for (let i = 0; i < 17; i++) {
    process.write('elsewhere', 'x'.repeat(4 * MIB), 500 + i)
    replica.pass(100)
  }
  assert.not(process.log.needsRelease)
  assert.ok(replica.disk.usedBytes > 64 * MIB)
  replica.disk.capacityBytes = 100 * MIB
  replica.pass(1000).streams.old.tick()
  assert.ok(replica.pass(3000).disk.usedBytes < 10 * MIB)
})

test.run()
