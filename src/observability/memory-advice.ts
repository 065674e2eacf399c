/** Memory advice: what more memory would bring the whole cluster, in figures and in a sentence. */
import { tenths } from '../lib/format.ts'
import { MEMORY_FACTORS, type MissProjection } from '../model/miss-projection.ts'

/** With fewer reads, a miss ratio says little. */
const MIN_READS = 1000
/** A smaller gain is within the error of the estimate: a share of the misses, and of the reads. */
const MIN_GAIN_OF_MISSES = 0.05
const MIN_GAIN_OF_READS = 0.001

/** Miss ratios are 0 to 1. */
export interface MemoryAdvice {
  readonly missRatio: number
  /** With `factor` times the memory in each member. Larger sizes are added as they become known. */
  readonly sizes: readonly { readonly factor: number; readonly missRatio: number }[]
  readonly text: string
}

/** Takes the projection of each member. Returns `null` while too little is known. */
export function memoryAdviceOf(members: readonly MissProjection[]): MemoryAdvice | null {
  if (members.reduce((sum, { reads }) => sum + reads, 0) < MIN_READS) return null
  // The windows of the members differ in length.
  const rate = (count: (member: MissProjection) => number): number =>
    members.reduce((sum, member) => sum + count(member) / Math.max(1, member.forMs), 0)
  const ratio = (misses: (member: MissProjection) => number): number => rate(misses) / rate(({ reads }) => reads)
  const sizes = MEMORY_FACTORS.flatMap((factor, i) =>
    members.some(({ projected, misses }) => projected[i] === null && misses > 0)
      ? []
      : { factor, missRatio: ratio(({ projected }) => projected[i] ?? 0) },
  )
  if (sizes.length === 0) return null
  const missRatio = ratio(({ misses }) => misses)
  return { missRatio, sizes, text: textOf(missRatio, sizes) }
}

function textOf(now: number, sizes: MemoryAdvice['sizes']): string {
  const better = sizes.filter(
    ({ missRatio }) => now - missRatio >= Math.max(MIN_GAIN_OF_READS, MIN_GAIN_OF_MISSES * now),
  )
  const shown = better.find(({ factor }) => factor === 2) ?? better[0]
  if (shown !== undefined)
    return `With ${memoryOf(shown.factor)}, misses would fall from ${tenths(now)} to ${tenths(shown.missRatio)}.`
  const most = memoryOf(Math.max(...sizes.map(({ factor }) => factor)))
  return `More memory would not help: with ${most}, misses would stay at about ${tenths(now)}.`
}

function memoryOf(factor: number): string {
  return `${factor === 2 ? 'twice' : `${factor} times`} the memory`
}
