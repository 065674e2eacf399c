/**
 * Creation stamps: decide which of two entries of a key wins.
 * docs/decisions/0043-creation-stamps.md has the reasons.
 *
 * The last writer may win only if it has not read what it replaces. So an entry has the stamp of
 * the write that created its value, and a change of the value keeps that stamp. The later creation
 * wins, and only then the later version. A SET or DELETE therefore beats everything that was
 * derived from the value that it replaced.
 *
 * A primary that may lack writes of its slot can only guess that a key is absent. The milliseconds
 * of such a creation are negative. A guess therefore loses against every other entry, and against
 * an earlier guess. Its change of a value that it has counts as old as that value, its *base*, and
 * loses against the changes that it has missed. Both sides of a partition can be behind, so each
 * change outside a minority advances the base a little.
 */
import { AT_VERSION, type Entry } from './entry.ts'
import { compareVersions } from './version.ts'

/** The milliseconds of the creation stamp. Negative for a guess. */
export function creationMs({ createdMs, ms }: Entry): number {
  return createdMs === AT_VERSION ? ms : createdMs
}

export function creationCounter({ createdMs, createdCounter, counter }: Entry): number {
  return createdMs === AT_VERSION ? counter : createdCounter
}

export function baseMsOf({ baseMs, ms }: Entry): number {
  return baseMs === AT_VERSION ? ms : baseMs
}

export function baseCounterOf({ baseMs, baseCounter, counter }: Entry): number {
  return baseMs === AT_VERSION ? counter : baseCounter
}

/** Gives `entry` the creation stamp of `source`, which may be the same object. */
export function keepCreation(entry: Entry, source: Entry): void {
  entry.createdCounter = creationCounter(source)
  entry.createdMs = creationMs(source)
}

/** Above 0 if `a` wins against `b`. 0 only for the same write. */
export function compareEntries(a: Entry, b: Entry): number {
  return (
    creationMs(a) - creationMs(b) ||
    creationCounter(a) - creationCounter(b) ||
    baseMsOf(a) - baseMsOf(b) ||
    baseCounterOf(a) - baseCounterOf(b) ||
    compareVersions(a, b)
  )
}
