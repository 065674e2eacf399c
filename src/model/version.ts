/**
 * A version identifies a write, and orders the writes to one key. A version is a hybrid logical
 * clock stamp (Kulkarni et al., 2014) with 48 bits of milliseconds since 1970 and a 16-bit counter,
 * followed by the name of the writing member as a tie-break.
 */
export interface Stamp {
  readonly ms: number
  readonly counter: number
}

export interface Version extends Stamp {
  /** The member that created the version. */
  readonly writer: string
}

export const ZERO_STAMP: Stamp = { ms: 0, counter: 0 }

export const MAX_COUNTER = 0xffff

/**
 * The latest timestamp that is accepted in a received stamp (year 6429). It is half of the 48-bit
 * range, so later stamps can always be created without overflow.
 */
export const MAX_STAMP_MS = 2 ** 47

export function compareStamps(a: Stamp, b: Stamp): number {
  return a.ms - b.ms || a.counter - b.counter
}

export function laterStamp(a: Stamp, b: Stamp): Stamp {
  return compareStamps(a, b) < 0 ? b : a
}

export function compareVersions(a: Version, b: Version): number {
  return a.ms - b.ms || a.counter - b.counter || (a.writer < b.writer ? -1 : a.writer > b.writer ? 1 : 0)
}

/** Formats a stamp as `ms-counter`, which is the first part of a formatted version. */
export function formatStamp(stamp: Stamp): string {
  return `${stamp.ms}-${stamp.counter}`
}

/** Returns `ms-counter-writer`, the version that clients see. */
export function formatVersion(version: Version): string {
  return `${formatStamp(version)}-${version.writer}`
}

/** The limit for the name of a member in messages. */
export const MAX_WRITER_BYTES = 255
const VERSION = /^(\d{1,15})-(\d{1,5})-(.+)$/s

/**
 * Parses a version in the format `ms-counter-writer`. Returns `null` if the text is not a valid
 * version.
 */
export function parseVersion(text: string): Version | null {
  const [, ms, counter, writer] = VERSION.exec(text) ?? []
  if (writer === undefined || Number(ms) >= MAX_STAMP_MS || Number(counter) > MAX_COUNTER) return null
  if (Buffer.byteLength(writer) > MAX_WRITER_BYTES) return null
  return { ms: Number(ms), counter: Number(counter), writer }
}
