/**
 * Memory advice: estimates by how much the miss ratio of the cluster would fall if the cluster had
 * more memory.
 */
import { tenths } from '../lib/format.ts'
import { MEMORY_FACTORS, type MissProjection } from '../model/miss-projection.ts'

/**
 * No memory advice is given for fewer reads than this, because the miss ratio would be unreliable.
 */
const MIN_READS = 1000
/**
 * More memory is advised only if it would avoid enough misses: at least the fraction
 * `MIN_GAIN_OF_MISSES` of the current misses, and at least the fraction `MIN_GAIN_OF_READS` of all
 * reads. A smaller gain is within the error of the estimate.
 */
const MIN_GAIN_OF_MISSES = 0.05
const MIN_GAIN_OF_READS = 0.001

interface Size {
  readonly factor: number
  readonly missRatio: number
}

/** The present miss ratio and its projections for more memory. All ratios are from 0 to 1. */
export interface MemoryAdvice {
  readonly missRatio: number
  /**
   * The projected miss ratio for each candidate memory size. A size is given as a `factor` of each
   * member's current memory. Sizes for which no projection is available yet are left out.
   */
  readonly sizes: readonly Size[]
  readonly text: string
  /** The shell command that sets the advised memory size. `null` if more memory would not help. */
  readonly command: string | null
}

/** Returns the command that gives each member `factor` times its memory. */
export type ResizeCommand = (factor: number) => string

/**
 * Combines the miss projections of all members into advice on the memory size. Returns `null` if
 * there have been too few reads, or if no projection is available yet.
 */
export function memoryAdviceOf(members: readonly MissProjection[], commandFor?: ResizeCommand): MemoryAdvice | null {
  if (members.reduce((sum, { reads }) => sum + reads, 0) < MIN_READS) return null
  // Add up rates, not counts, because the members have measured over periods of different length.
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
  const advised = advisedSize(missRatio, sizes)
  const command = advised === undefined ? null : (commandFor?.(advised.factor) ?? null)
  return { missRatio, sizes, text: textOf(missRatio, sizes, advised), command }
}

/**
 * Chooses which of the candidate memory sizes to advise. Twice the current memory is preferred if
 * it avoids enough misses. Otherwise the smallest candidate that avoids enough misses is chosen.
 * `now` is the current miss ratio.
 */
function advisedSize(now: number, sizes: readonly Size[]): Size | undefined {
  const better = sizes.filter(
    ({ missRatio }) => now - missRatio >= Math.max(MIN_GAIN_OF_READS, MIN_GAIN_OF_MISSES * now),
  )
  return better.find(({ factor }) => factor === 2) ?? better[0]
}

function textOf(now: number, sizes: readonly Size[], advised: Size | undefined): string {
  if (advised !== undefined)
    return `With ${memoryOf(advised.factor)}, misses would fall from ${tenths(now)} to ${tenths(advised.missRatio)}.`
  const most = memoryOf(Math.max(...sizes.map(({ factor }) => factor)))
  return `More memory would not help: with ${most}, misses would stay at about ${tenths(now)}.`
}

function memoryOf(factor: number): string {
  return `${factor === 2 ? 'twice' : `${factor} times`} the memory`
}
