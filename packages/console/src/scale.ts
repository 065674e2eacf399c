/** Computes the vertical scales of the charts, with round limits and labelled ticks. */
import type { Scale } from './chart.tsx'
import type { Line } from './history.ts'

function highest(lines: readonly Line[]): number {
  return lines.reduce((most, line) => line.reduce<number>((max, value) => Math.max(max, value ?? 0), most), 0)
}

/**
 * Returns a chart scale that starts at 0. Its maximum is a round multiple of `unit`, and is no less
 * than the highest value and no less than `least`.
 */
export function fromZero(lines: readonly Line[], least: number, unit = 1): Scale {
  const wanted = Math.max(least, highest(lines)) / unit
  const power = 10 ** Math.floor(Math.log10(wanted))
  const max = ([1, 2, 4, 6, 8, 10].find((factor) => factor * power >= wanted) ?? 10) * power * unit
  return { min: 0, max, ticks: [0, max / 2, max] }
}

/**
 * Returns a chart scale for percentages: from 80 % to 100 %, or from 0 to 100 % if any value is
 * below 80 %.
 */
export function ofShares(lines: readonly Line[]): Scale {
  const isLow = lines.some((line) => line.some((value) => value !== null && value < 0.8))
  return isLow ? { min: 0, max: 1, ticks: [0, 0.5, 1] } : { min: 0.8, max: 1, ticks: [0.8, 0.9, 1] }
}

/**
 * Returns a logarithmic chart scale that starts at 0.01. Its maximum is the smallest power of ten
 * that is no less than the highest value and no less than `least`.
 */
export function logarithmic(lines: readonly Line[], least: number): Scale {
  const decades = Math.ceil(Math.log10(Math.max(least, highest(lines))))
  const max = 10 ** decades
  const middle = 10 ** Math.floor((decades - 2) / 2)
  return { min: 0.01, max, ticks: [0.01, middle, max], isLogarithmic: true }
}

/** Returns the largest power of 1024 that does not exceed the highest value, such as 1 MiB. */
export function binaryUnit(lines: readonly Line[]): number {
  return 1024 ** Math.max(0, Math.floor(Math.log2(Math.max(1, highest(lines))) / 10))
}
