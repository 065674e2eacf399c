/** The garbage limit starts a collection when buffers have grown, and the cheap kind first. */
import { constants, PerformanceObserver } from 'node:perf_hooks'
import { setTimeout } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { GarbageLimit, type Heap, processHeap } from '../../src/lib/garbage.ts'
import { areFreed, freeDiscardedBuffers } from '../support/freed-buffers.ts'

const test = suite('garbage limit')

const MIB = 1024 * 1024

class FakeHeap implements Heap {
  heapBytes = 20 * MIB
  youngBytes = 0
  oldBytes = 0
  /** Garbage that no collection has freed yet, at its highest. */
  peakBytes = 0
  readonly collections = { minor: 0, major: 0 }
  readonly #limit = new GarbageLimit()

  constructor() {
    this.#limit.watch(this)
  }

  measure(): ReturnType<Heap['measure']> {
    return { heapBytes: this.heapBytes, bufferBytes: this.youngBytes + this.oldBytes }
  }

  collect(type: 'minor' | 'major'): void {
    this.collections[type]++
    this.youngBytes = 0
    if (type === 'major') this.oldBytes = 0
  }

  gradualCollections = 0

  collectGradually(): void {
    this.gradualCollections++
    this.oldBytes = 0
  }

  defer(): void {}

  /** Reports 1000 messages of 1 MiB, each of which leaves this garbage. */
  run(youngBytes: number, oldBytes: number): this {
    for (let i = 0; i < 1000; i++) {
      this.youngBytes += youngBytes
      this.oldBytes += oldBytes
      this.peakBytes = Math.max(this.peakBytes, this.youngBytes + this.oldBytes)
      this.#limit.report(MIB)
    }
    return this
  }
}

test('survivors that grow slowly are collected in small steps, and others at once', () => {
  const [slow, fast] = [new FakeHeap().run(MIB, MIB / 50), new FakeHeap().run(0, MIB)]
  assert.equal([slow.collections.major, slow.gradualCollections, fast.gradualCollections], [0, 2, 0])
  assert.ok(fast.collections.major > 50)
})

test('a gradual collection of the real heap marks it in steps', async () => {
  const heap = processHeap(() => 0)
  heap.collect('major')
  await setTimeout(10)
  const kinds: number[] = []
  const observer = new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) kinds.push((entry as unknown as { detail: { kind: number } }).detail.kind)
  })
  observer.observe({ entryTypes: ['gc'] })
  heap.collectGradually()
  for (let i = 0; i < 500 && !kinds.includes(constants.NODE_PERFORMANCE_GC_MAJOR); i++) await setTimeout(10)
  observer.disconnect()
  assert.ok(kinds.includes(constants.NODE_PERFORMANCE_GC_INCREMENTAL), String(kinds))
  assert.ok(kinds.includes(constants.NODE_PERFORMANCE_GC_MAJOR), String(kinds))
})

test('traffic that leaves no garbage causes no collection', () => {
  assert.equal(new FakeHeap().run(0, 0).collections, { minor: 0, major: 0 })
})

test('short-lived buffers are freed without a major collection', () => {
  const { peakBytes, collections } = new FakeHeap().run(MIB, 0)
  assert.ok(peakBytes <= 8 * MIB, `${peakBytes} bytes`)
  assert.is(collections.major, 0)
})

test('buffers that survive minor collections are limited too', () => {
  const { peakBytes, collections } = new FakeHeap().run(MIB / 2, MIB / 2)
  assert.ok(peakBytes <= 24 * MIB, `${peakBytes} bytes`)
  assert.ok(collections.major < collections.minor / 2, JSON.stringify(collections))
})

test('a large heap is collected less often', () => {
  const large = Object.assign(new FakeHeap(), { heapBytes: 200 * MIB })
  assert.ok(large.run(0, MIB).collections.major < new FakeHeap().run(0, MIB).collections.major / 4)
})

test('the memory of the store does not count as growth', () => {
  const segments: ArrayBuffer[] = []
  const heap = processHeap(() => segments.reduce((sum, { byteLength }) => sum + byteLength, 0))
  const before = heap.measure().bufferBytes
  segments.push(new ArrayBuffer(256 * MIB))
  assert.ok(Math.abs(heap.measure().bufferBytes - before) < 64 * MIB)
})

test('a discarded buffer is freed after the running code, unless Node shares it', async () => {
  const limit = new GarbageLimit()
  limit.watch(processHeap(() => 0))
  const [own, shared] = [Buffer.alloc(MIB), Buffer.allocUnsafe(10)]
  for (const { buffer } of [own, own, shared]) limit.discard(buffer)
  assert.is(own.length, MIB)
  assert.equal(await areFreed([own, shared]), [true, false])
})

test('a scratch writer gives up a large buffer after the running code, and another writer keeps it', async () => {
  freeDiscardedBuffers()
  const writers = [ByteWriter.scratch(), new ByteWriter()]
  const views = writers.map((writer) => writer.raw(Buffer.alloc(20 * MIB)).view())
  assert.is(views[0]?.length, 20 * MIB)
  assert.equal(await areFreed(views), [true, false])
  assert.is(writers[0]?.u8(7).view()[0], 7)
})

test.run()
