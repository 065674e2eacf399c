/** Scales of the charts: round limits with labelled ticks. */
import type { Scale } from './chart.tsx'
import type { Line } from './history.ts'

function highest(lines: readonly Line[]): number {
  return lines.reduce((most, line) => line.reduce<number>((max, value) => Math.max(max, value ?? 0), most), 0)
}

/** From 0 to a round number of `unit`, at or above all values and `least`. */
export function fromZero(lines: readonly Line[], least: number, unit = 1): Scale {
  const wanted = Math.max(least, highest(lines)) / unit
  const power = 10 ** Math.floor(Math.log10(wanted))
  const max = ([1, 2, 4, 6, 8, 10].find((factor) => factor * power >= wanted) ?? 10) * power * unit
  return { min: 0, max, ticks: [0, max / 2, max] }
}

/** Shares from 80 % on, or from 0 if a value is lower. */
export function ofShares(lines: readonly Line[]): Scale {
  const isLow = lines.some((line) => line.some((value) => value !== null && value < 0.8))
  return isLow ? { min: 0, max: 1, ticks: [0, 0.5, 1] } : { min: 0.8, max: 1, ticks: [0.8, 0.9, 1] }
}

/** Powers of ten from 0.01 on. */
export function logarithmic(lines: readonly Line[], least: number): Scale {
  const decades = Math.ceil(Math.log10(Math.max(least, highest(lines))))
  const max = 10 ** decades
  const middle = 10 ** Math.floor((decades - 2) / 2)
  return { min: 0.01, max, ticks: [0.01, middle, max], isLogarithmic: true }
}

/** The largest power of 1024 that is not above the values. */
export function binaryUnit(lines: readonly Line[]): number {
  return 1024 ** Math.max(0, Math.floor(Math.log2(Math.max(1, highest(lines))) / 10))
}
