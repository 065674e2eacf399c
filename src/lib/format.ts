/** Numbers, sizes and times for the console and the command line, always with their unit. */

const KIB = 1024
const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'] as const

export function whole(value: number): string {
  return Math.round(value).toLocaleString('en-US')
}

/** Formats a size, for example `1.96 GiB` or `512 B`. */
export function bytes(value: number): string {
  let unit = 0
  let size = value
  while (size >= KIB && unit < UNITS.length - 1) {
    size /= KIB
    unit++
  }
  return `${unit === 0 ? size : threeDigits(size)} ${UNITS[unit]}`
}

/** Formats a short duration, for example `0.21 ms`, `38 ms` or `1.9 s`. */
export function milliseconds(value: number): string {
  return value >= 1000 ? `${threeDigits(value / 1000)} s` : `${threeDigits(value)} ms`
}

/** Formats a rate per second, for example `2,210/s` or `0.07/s`. */
export function rate(value: number): string {
  return `${value >= 10 ? whole(value) : Number(value.toPrecision(2))}/s`
}

export function percent(share: number): string {
  const value = share * 100
  return `${value > 0 && value < 10 ? value.toFixed(1) : Math.round(value)} %`
}

/** A share as a percentage with one decimal, for example `17.7 %`. */
export function tenths(share: number): string {
  return `${(share * 100).toFixed(1)} %`
}

/** Formats a number for the axis of a chart, for example `12k` or `1.5M`. */
export function short(value: number): string {
  if (value >= 1e6) return `${Number((value / 1e6).toPrecision(3))}M`
  return value >= 1000 ? `${Number((value / 1000).toPrecision(3))}k` : String(Number(value.toPrecision(3)))
}

/** The time in UTC, for example `03:12:40`. */
export function clock(ms: number, withSeconds = true): string {
  return new Date(ms).toISOString().slice(11, withSeconds ? 19 : 16)
}

/** Formats a long duration, for example `59 min`, `1 h 33 min` or `3 days`. */
export function span(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000))
  if (seconds < 120) return `${seconds} s`
  const minutes = Math.floor(seconds / 60)
  if (minutes < 60) return `${minutes} min`
  if (minutes < 48 * 60) return `${Math.floor(minutes / 60)} h ${minutes % 60} min`
  return `${Math.floor(minutes / 1440)} days`
}

/** Formats an age, for example `6 min ago`. */
export function ago(ms: number): string {
  const minutes = Math.floor(ms / 60_000)
  if (minutes < 1) return `${Math.max(0, Math.floor(ms / 1000))} s ago`
  if (minutes < 60) return `${minutes} min ago`
  return minutes < 48 * 60 ? `${Math.floor(minutes / 60)} h ago` : `${Math.floor(minutes / 1440)} days ago`
}

function threeDigits(value: number): string {
  return value >= 100 ? String(Math.round(value)) : String(Number(value.toPrecision(3)))
}
