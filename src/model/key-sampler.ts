/**
 * Key sampler: picks a sample of the keys that a hot path handles. A key that is not picked costs
 * only the decrement of a counter.
 *
 * After `restart`, the first 32 keys are all picked. The mean gap between samples then doubles with
 * every 32 samples, so a million keys give about 480 samples. The gaps are random, because a fixed
 * gap could always hit the same key of a repeating sequence.
 */
import type { Random } from '../lib/random.ts'

/**
 * Receives a sampled key, which is valid only during the call. `count` is the weight of the sample:
 * the number of keys that have passed since the previous sample.
 */
type Listener = (key: Buffer, count: number) => void

const SAMPLES_PER_DOUBLING = 32
/**
 * While there is no listener, the sampler picks only one key in this many. The number is small
 * enough for V8 to store it without a heap allocation.
 */
const IDLE_GAP = 1_000_000_000

export class KeySampler {
  #target: { readonly random: Random; readonly listener: Listener } | null = null
  #gap = IDLE_GAP
  #left = IDLE_GAP
  #samples = 0

  listen(random: Random, listener: Listener): void {
    this.#target = { random, listener }
    this.restart()
  }

  note(key: Buffer, start: number, end: number): void {
    if (--this.#left === 0) this.#pick(key, start, end)
  }

  /**
   * Resets the sampling rate, so that every key is sampled again at first. Returns the number of
   * keys that have passed since the last sample.
   */
  restart(): number {
    const unreported = this.#gap - this.#left
    this.#samples = 0
    this.#gap = 1
    this.#left = 1
    return unreported
  }

  #pick(key: Buffer, start: number, end: number): void {
    const target = this.#target
    const count = this.#gap
    const meanGap = 2 ** Math.floor(++this.#samples / SAMPLES_PER_DOUBLING)
    this.#gap = target === null ? IDLE_GAP : 1 + Math.floor(target.random.next() * (2 * meanGap - 1))
    this.#left = this.#gap
    target?.listener(key.subarray(start, end), count)
  }
}
