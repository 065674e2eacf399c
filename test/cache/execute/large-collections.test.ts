/** Changes of a large collection neither copy it nor evict many entries at once. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ExpiryMode, Op } from '../../../src/cache/operation.ts'
import { CommandRunner, ListCommand, writeString } from '../../../src/collections/index.ts'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import { Entry } from '../../../src/model/entry.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { areFreed, freeDiscardedBuffers, isFreed } from '../../support/freed-buffers.ts'
import { type LocalCache, localCache } from '../../support/local-cache.ts'
import { ask, operationOf, setOf } from '../../support/operations.ts'

const test = suite('large collections')

const MIB = 1024 * 1024

/** Appends 10 kB to the list, and returns the size of its value. */
function push({ cache }: LocalCache, key: string): number {
  const command = new ByteWriter().u8(ListCommand.PushRight)
  for (let i = 0; i < 100; i++) writeString(command, Buffer.alloc(100, `${i}`))
  const asked = ask(cache, operationOf(Op.WriteCollection, key, command.toBuffer()))
  assert.is(asked.state, 'done')
  return asked.told?.length ?? 0
}

function stored({ store }: LocalCache, key: string): Entry {
  const found = new Entry()
  assert.ok(store.peek(Buffer.from(key), 0, key.length, found))
  return found
}

function fill({ cache, store }: LocalCache): void {
  for (let i = 0; store.stats().evictedTotal === 0; i++) ask(cache, setOf(`filler:${i}`, 'f'.repeat(300)))
}

/** The bytes that `run` has copied from one buffer to another one, except in short pieces. */
function copiedBytes(run: () => void): number {
  const { copy } = Buffer.prototype as Buffer
  const { from } = Buffer
  let bytes = 0
  Buffer.prototype.copy = function (this: Buffer, ...args: Parameters<Buffer['copy']>) {
    const copied = copy.apply(this, args)
    bytes += copied
    return copied
  }
  Buffer.from = ((source: Buffer, ...rest: never[]) => {
    if (Buffer.isBuffer(source)) bytes += source.length
    return from(source, ...(rest as []))
  }) as typeof from
  try {
    run()
  } finally {
    Buffer.prototype.copy = copy
    Buffer.from = from
  }
  return bytes
}

function withList(bytes: number): LocalCache {
  const local = localCache({ maxMemoryBytes: 32 * MIB, clock: new FakeClock() })
  while (push(local, 'list') < bytes);
  return local
}

test('a collection that grows is copied once, and the store keeps this copy', () => {
  const local = withList(5 * MIB)
  const before = stored(local, 'list').bytes
  let copied = 0
  while (stored(local, 'list').bytes === before) copied = copiedBytes(() => push(local, 'list'))
  assert.ok(copied < 1.1 * before, `${copied} of ${before} bytes`)
  const runner = new CommandRunner()
  assert.is(runner.run(Buffer.of(ListCommand.Length), 0, 1, stored(local, 'list')), null)
  assert.ok(runner.count * 100 > 0.8 * before)
})

test('EXPIRE, PERSIST and RENAME copy nothing, and evict next to nothing from a full store', () => {
  const local = withList(5 * MIB)
  fill(local)
  const value = Buffer.from(stored(local, 'list').valueBytes())
  const steps = [
    ['list', operationOf(Op.Expire, 'list').setExpiry(ExpiryMode.In, 10_000)],
    ['a longer name', operationOf(Op.Rename, 'list', 'a longer name')],
    ['a longer name', operationOf(Op.Expire, 'a longer name')],
    ['l', operationOf(Op.Rename, 'a longer name', 'l')],
  ] as const
  for (const [key, operation] of steps) {
    const { evictedTotal } = local.store.stats()
    const copied = copiedBytes(() => assert.is(ask(local.cache, operation).state, 'done'))
    const evicted = local.store.stats().evictedTotal - evictedTotal
    assert.ok(copied < 10_000 && evicted < 100, `${key}: ${copied} bytes copied, ${evicted} entries evicted`)
    assert.ok(stored(local, key).valueBytes().equals(value))
  }
  assert.ok(stored(local, 'list').tombstone)
})

test('the memory that RENAME passes on is freed with the new key, not with the old one', async () => {
  freeDiscardedBuffers()
  const local = withList(5 * MIB)
  const value = Buffer.from(stored(local, 'list').valueBytes())
  ask(local.cache, operationOf(Op.Rename, 'list', 'a'))
  ask(local.cache, operationOf(Op.Rename, 'a', 'b'))
  const memory = stored(local, 'b').value
  assert.equal(await areFreed([memory]), [false])
  assert.ok(stored(local, 'b').valueBytes().equals(value))
  ask(local.cache, operationOf(Op.Rename, 'b', 'c'))
  ask(local.cache, operationOf(Op.Delete, 'c'))
  assert.equal(await areFreed([memory]), [true])
})

test('the memory of a deleted value is freed before the next write of the same callback', () => {
  freeDiscardedBuffers()
  const local = withList(5 * MIB)
  const copies = Array.from({ length: 3 }, () => {
    ask(local.cache, operationOf(Op.Copy, 'list', 'copy'))
    const { value } = stored(local, 'copy')
    ask(local.cache, operationOf(Op.Delete, 'copy'))
    return value
  })
  assert.equal(copies.map(isFreed), [true, true, false])
})

test('a value that takes the place of an equally large one frees its memory', async () => {
  freeDiscardedBuffers()
  const local = withList(5 * MIB)
  ask(local.cache, operationOf(Op.Copy, 'list', 'copy'))
  const memories = [stored(local, 'list').value, stored(local, 'copy').value]
  ask(local.cache, operationOf(Op.Rename, 'list', 'copy'))
  assert.equal(await areFreed(memories), [false, true])
})

test('COPY copies a collection once, and both stay independent', () => {
  const local = withList(5 * MIB)
  const value = Buffer.from(stored(local, 'list').valueBytes())
  const copied = copiedBytes(() => ask(local.cache, operationOf(Op.Copy, 'list', 'copy')))
  assert.ok(copied < 1.1 * value.length, `${copied} of ${value.length} bytes`)
  push(local, 'list')
  assert.ok(stored(local, 'copy').valueBytes().equals(value))
})

test('a collection that grows faster than the store is swept evicts a few entries with each command', () => {
  const local = withList(3 * MIB)
  fill(local)
  let most = 0
  for (let bytes = 0; bytes < 12 * MIB; ) {
    const { evictedTotal } = local.store.stats()
    bytes = push(local, 'list')
    most = Math.max(most, local.store.stats().evictedTotal - evictedTotal)
  }
  assert.ok(most < 1000, `${most} entries were evicted at once`)
})

for (const full of ['store', 'replica']) {
  test(`a push that does not fit into the ${full} is refused without a copy`, () => {
    const copiesHaveSpace = (_slot: number, bytes = 0): boolean => full === 'store' || bytes < MIB / 4
    const local = localCache({ maxMemoryBytes: 8 * MIB, clock: new FakeClock(), copiesHaveSpace })
    const command = new ByteWriter().u8(ListCommand.PushRight)
    writeString(command, Buffer.alloc(50_000))
    const isPushed = (): boolean =>
      ask(local.cache, operationOf(Op.WriteCollection, 'list', command.toBuffer())).state === 'done'
    while (isPushed());
    assert.ok(stored(local, 'list').bytes < (full === 'store' ? 8 : 3) * MIB)
    assert.ok(copiedBytes(() => assert.not(isPushed())) < 200_000)
  })
}

test.run()
