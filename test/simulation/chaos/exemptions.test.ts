/**
 * The simulation excuses nothing that the documentation does not allow. Each exemption has a
 * history that it excuses, and a near miss that nothing excuses. Times are in ms.
 */
import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { EXEMPTIONS, type Exemption, Exemptions, type Omission, type Settings } from './exemptions.ts'
import type { End, Span } from './timeline.ts'

const test = suite('simulation: exemptions')

const PAGES = ['reference/guarantees.md', 'reference/writes.md']
  .map((page) => readFileSync(new URL(`../../../docs/${page}`, import.meta.url), 'utf8'))
  .join()
const WRITER = {} as End['instance']
const LOST = { hasLostNode: true } as End['instance']
const OTHER = {} as End['instance']

/** What has happened around a write at 10 s that a read at 60 s has missed. */
interface History extends Partial<Settings>, Partial<Omission> {
  readonly evictedMs?: number
  /** A replica has given up the slot. */
  readonly givenUpMs?: number
  readonly flush?: Span
  /** One member is cut off, and the slot is divided. */
  readonly cut?: Span
  /** Each process that ends: when, which one, and how many ran until then. */
  readonly ends?: readonly (readonly [atMs: number, instance: End['instance'], members?: number])[]
  readonly clocksDifferMs?: number
}

const at = (ms: number): Span => ({ fromMs: ms, toMs: ms })
const during = (fromMs: number, toMs: number): Span => ({ fromMs, toMs })
const overlap = (one: Span, other: Span): boolean => one.fromMs <= other.toMs && other.fromMs <= one.toMs
/** The time in which the cluster replaces the copies of a process. */
const RECOVERY_MS = 5000

function exemptionsOf(history: History): Exemptions {
  const { cut, evictedMs, givenUpMs, flush, clocksDifferMs = 0 } = history
  const ends = (history.ends ?? []).map(([atMs, instance, members = 3]) => ({
    atMs,
    instance,
    members,
    copies: new Set([0]),
  }))
  const cuts = cut === undefined ? [] : [{ ...cut, kind: 'exile' as const, names: [], members: 3 }]
  const lackedCopies = (span: Span, except?: End | null): boolean =>
    ends.some((end) => end !== except && overlap(during(end.atMs, end.atMs + RECOVERY_MS), span))
  return new Exemptions(
    { kind: 'mixed', partition: 'serve', evictionPolicy: 'allkeys-lru', disks: false, ...history },
    {
      slotOf: () => 0,
      ends,
      flushes: flush === undefined ? [] : [flush],
      evictions: new Map(evictedMs === undefined ? [] : [['key', [evictedMs]]]),
      divisions: [cuts],
      givenUpMs: givenUpMs === undefined ? [] : [[givenUpMs]],
      hasLostVolume: false,
      disturbances: (span) => cuts.filter((one) => overlap(one, span)),
      lackedCopies,
      cutOffOnlyOne: (span) => !lackedCopies(span),
      clockDifferenceMs: () => clocksDifferMs,
    },
  )
}

function reasonFor(history: History): Exemption | null {
  const omission = { key: 'key', write: at(10_000), seen: at(60_000), missingMs: null, writer: WRITER }
  return exemptionsOf(history).reasonFor({ ...omission, fate: 'acknowledged', ...history })
}

const MISSING = { missingMs: 60_000 }
const CUT = { cut: during(5000, 20_000) }
const SAFEST = { partition: 'refuse', evictionPolicy: 'noeviction', fate: 'confirmed' } as const

/** By exemption: a history that it excuses, then what turns that into near misses. */
const HISTORIES: Record<Exclude<Exemption, 'clocks' | 'no room'>, readonly [History, Record<string, History>]> = {
  evicted: [
    { ...MISSING, evictedMs: 11_000 },
    { 'the eviction was before the write': { evictedMs: 9000 }, 'the key is older': { missingMs: null } },
  ],
  flushed: [
    { ...MISSING, flush: during(9000, 9900) },
    { 'the flush ended 300 ms before': { flush: during(9000, 9700) }, 'the key is older': { missingMs: null } },
  ],
  conflict: [
    { ...MISSING, ...CUT, write: at(4000) },
    {
      'nobody has written the key on the other side': { wasWritten: () => false },
      'the write came after the partition': { write: at(21_000) },
      'the key may not be evicted': { evictionPolicy: 'noeviction' },
      'the key is older': { missingMs: null },
    },
  ],
  'lost copies': [
    {
      ...MISSING,
      ends: [
        [20_000, WRITER],
        [22_000, OTHER],
      ],
    },
    {
      'the copies were replaced between the ends': {
        ends: [
          [20_000, WRITER],
          [26_000, OTHER],
        ],
      },
      'the key of a cache is older': { missingMs: null, evictionPolicy: 'noeviction' },
      'a store has volumes': { ...SAFEST, disks: true },
      'a store has confirmed the write while its copies were replaced': {
        ...SAFEST,
        disks: true,
        ends: [
          [9000, OTHER],
          [11_000, WRITER],
        ],
      },
    },
  ],
  partition: [
    { cut: during(20_000, 70_000), fate: 'confirmed' },
    {
      'the partition has ended': { cut: during(20_000, 59_000) },
      'a store has confirmed the write': SAFEST,
    },
  ],
  'losing side': [
    { ...CUT, evictionPolicy: 'noeviction' },
    {
      'the key may be evicted, and its writer lives': { evictionPolicy: 'allkeys-lru' },
      'a replica has confirmed the write': SAFEST,
      'the majority has written it': { isOfMajority: true },
      'the write was a second before the partition': { write: at(4000) },
    },
  ],
  'last moments': [
    { writer: LOST, ends: [[10_090, LOST]] },
    {
      'the crash was 110 ms later': { ends: [[10_110, LOST]] },
      'only the process was killed': { writer: WRITER, ends: [[10_090, WRITER]] },
      'a replica has confirmed the write': { fate: 'confirmed' },
      'another member has crashed': { ends: [[10_090, OTHER]] },
    },
  ],
  'power cut': [
    { disks: true, kind: 'blackout', ends: [[11_900, WRITER, 1]] },
    {
      'the write was 2.1 s old': { ends: [[12_100, WRITER, 1]] },
      'a store has acknowledged the write': { partition: 'refuse' },
    },
  ],
}

for (const [name, [excused, nearMisses]] of Object.entries(HISTORIES)) {
  test(`"${name}" excuses its history`, () => assert.is(reasonFor(excused), name))
  for (const [what, change] of Object.entries(nearMisses))
    test(`"${name}" does not apply if ${what}`, () => assert.is(reasonFor({ ...excused, ...change }), null))
}

test('"last moments" excuses a write of a killed process that was read, but got no reply', () => {
  assert.is(reasonFor({ fate: 'failed', ends: [[10_090, WRITER]] }), 'last moments')
})

test('"clocks" excuses a time to live that is wrong by the difference of the clocks, and no more', () => {
  const exemptions = exemptionsOf({ clocksDifferMs: 400 })
  assert.ok(exemptions.ofTiming(400, during(0, 1000)))
  assert.not.ok(exemptions.ofTiming(410, during(0, 1000)))
})

test('"no room" excuses a write that a replica had no memory for, and no later one', () => {
  const exemptions = exemptionsOf({ evictionPolicy: 'noeviction', givenUpMs: 1000 })
  assert.ok(exemptions.ofConfirmation('key', during(990, 1010)))
  assert.not.ok(exemptions.ofConfirmation('key', during(1110, 1130)))
})

for (const [name, sentence] of Object.entries(EXEMPTIONS)) {
  test(`the documentation has the sentence of the exemption "${name}"`, () => {
    assert.ok(PAGES.replace(/\s+/g, ' ').includes(sentence), sentence)
  })
}

test.run()
