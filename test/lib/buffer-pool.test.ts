/** The buffer pool hands out a buffer again only after its release, and keeps little memory. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { BufferPool, MIN_POOLED_BYTES } from '../../src/lib/buffer-pool.ts'
import { areFreed, freeDiscardedBuffers } from '../support/freed-buffers.ts'

const test = suite('buffer pool')

const MIB = 1024 * 1024

test('a buffer has the requested size, and at most an eighth more', () => {
  const pool = new BufferPool()
  for (const bytes of [0, 1, MIN_POOLED_BYTES - 1, MIN_POOLED_BYTES, MIN_POOLED_BYTES + 1, 1_000_000, MIB, MIB + 1]) {
    const buffer = pool.take(bytes)
    assert.ok(buffer.length >= bytes && buffer.length <= bytes * 1.125, `${buffer.length} for ${bytes}`)
    pool.release(buffer)
  }
})

test('a released buffer is reused once, for a similar size', () => {
  const pool = new BufferPool()
  const first = pool.take(1_000_000)
  assert.ok(pool.take(1_000_000) !== first, 'reused before its release')
  pool.release(first)
  assert.ok(pool.take(100_000) !== first, 'reused for a much smaller size')
  assert.ok(pool.take(1_000_100) === first, 'not reused')
  assert.ok(pool.take(1_000_100) !== first, 'reused twice')
})

test('unused buffers keep at most 16 MiB, and the oldest go first', () => {
  const pool = new BufferPool()
  const released = Array.from({ length: 20 }, () => pool.take(MIB))
  for (const buffer of released) pool.release(buffer)
  const taken = new Set(released.map(() => pool.take(MIB)))
  assert.equal(
    released.map((buffer) => taken.has(buffer)),
    released.map((_, i) => i >= 4),
  )
})

test('a buffer over that limit does not displace the others', () => {
  const pool = new BufferPool()
  const kept = pool.take(MIB)
  pool.release(kept)
  pool.release(pool.take(17 * MIB))
  assert.ok(pool.take(MIB) === kept)
})

test('a buffer that the pool gives up is freed without a collection', async () => {
  freeDiscardedBuffers()
  const pool = new BufferPool()
  const released = Array.from({ length: 20 }, () => pool.take(MIB))
  for (const buffer of released) pool.release(buffer)
  assert.equal(
    await areFreed(released),
    released.map((_, i) => i < 4),
  )
})

test.run()
