/**
 * Glob patterns of Redis (`stringmatchlen`) over bytes: `*`, `?`, `[abc]`, `[^a-z]`, and `\` before
 * a literal byte.
 *
 * Backtracking returns only to the last `*`, because making an earlier `*` match more text never
 * helps. So a match takes at most O(pattern x text) steps, whereas the recursive matcher of Redis
 * can take exponentially many (`a*a*a*a*b`).
 *
 * That is still too much for the patterns of clients. A caller that can fail in the middle of its
 * work limits the steps with `tryGlob`. Any other caller checks `backtrackBytes` beforehand.
 */
import type { Bytes } from './bytes.ts'

/** The number of pattern bytes that `tryGlob` may examine, including repeats after backtracking. */
const MAX_STEPS = 64 * 1024

const STAR = 0x2a
const QUESTION = 0x3f
const OPEN = 0x5b
const CLOSE = 0x5d
const CARET = 0x5e
const BACKSLASH = 0x5c
const DASH = 0x2d

/** Whether the pattern matches all of `text[start, end)`. O(pattern x text). Allocates nothing. */
export function matchesGlob(pattern: Bytes, text: Bytes, start?: number, end?: number, ignoreCase?: boolean): boolean {
  return tryGlob(pattern, text, start, end, ignoreCase, Number.POSITIVE_INFINITY) === true
}

/**
 * The length of the longest part of a pattern that follows a `*`, up to the next one. A match takes
 * about that many steps for each byte of the text at most.
 */
export function backtrackBytes(pattern: Bytes): number {
  let longest = 0
  let partAt = pattern.length
  for (let p = 0; p < pattern.length; ) {
    const next = nextElement(pattern, p)
    if (pattern[p] === STAR) partAt = next
    longest = Math.max(longest, next - partAt)
    p = next
  }
  return longest
}

/**
 * Like `matchesGlob`, but returns `null` after `MAX_STEPS` + `extraSteps`. Each byte that a `*`
 * consumes costs a step, unless the `*` ends the pattern.
 */
export function tryGlob(
  pattern: Bytes,
  text: Bytes,
  start: number = 0,
  end: number = text.length,
  ignoreCase: boolean = false,
  extraSteps: number = 0,
): boolean | null {
  let p = 0
  let t = start
  let starAt = -1
  let retryAt = 0
  for (let steps = 0; steps < MAX_STEPS + extraSteps; ) {
    const from = p
    if (p < pattern.length && pattern[p] === STAR) {
      starAt = p++
      if (p === pattern.length) return true
      retryAt = t
      continue
    }
    if (t < end && p < pattern.length && matchesOne(pattern, p, text[t] as number, ignoreCase)) {
      p = nextElement(pattern, p)
      steps += p - from
      t++
      continue
    }
    if (t === end && p >= pattern.length) return true
    if (starAt < 0 || retryAt >= end) return false
    // A character class costs one step for each of its bytes, even if it did not match.
    steps += pattern[from] === OPEN ? nextElement(pattern, from) - from : 1
    p = starAt + 1
    t = ++retryAt
  }
  return null
}

/** Whether the element at `p` matches `byte`. The element must not be `*`. */
function matchesOne(pattern: Bytes, p: number, byte: number, ignoreCase: boolean): boolean {
  const element = pattern[p] as number
  if (element === QUESTION) return true
  if (element === OPEN) return inClass(pattern, p + 1, byte, ignoreCase)
  // A backslash at the end of the pattern matches itself.
  const literal = element === BACKSLASH && p + 1 < pattern.length ? (pattern[p + 1] as number) : element
  return ignoreCase ? lower(literal) === lower(byte) : literal === byte
}

function inClass(pattern: Bytes, p: number, byte: number, ignoreCase: boolean): boolean {
  const wanted = ignoreCase ? lower(byte) : byte
  const negated = pattern[p] === CARET
  if (negated) p++
  let found = false
  for (; p < pattern.length; p++) {
    const first = pattern[p] as number
    if (first === BACKSLASH && p + 1 < pattern.length) {
      p++
      if (pattern[p] === byte) found = true
    } else if (first === CLOSE) {
      break
    } else if (p + 2 < pattern.length && pattern[p + 1] === DASH) {
      const from = ignoreCase ? lower(first) : first
      const to = ignoreCase ? lower(pattern[p + 2] as number) : (pattern[p + 2] as number)
      if (wanted >= Math.min(from, to) && wanted <= Math.max(from, to)) found = true
      p += 2
    } else if ((ignoreCase ? lower(first) : first) === wanted) {
      found = true
    }
  }
  return found !== negated
}

/**
 * Returns the start of the next element of the pattern. An unclosed `[` extends to the end of the
 * pattern, as in Redis.
 */
function nextElement(pattern: Bytes, p: number): number {
  const element = pattern[p] as number
  if (element === BACKSLASH && p + 1 < pattern.length) return p + 2
  if (element !== OPEN) return p + 1
  p++
  if (pattern[p] === CARET) p++
  for (; p < pattern.length; p++) {
    const byte = pattern[p] as number
    if (byte === BACKSLASH && p + 1 < pattern.length) p++
    else if (byte === CLOSE) return p + 1
    else if (p + 2 < pattern.length && pattern[p + 1] === DASH) p += 2
  }
  return pattern.length
}

function lower(byte: number): number {
  return byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte
}
