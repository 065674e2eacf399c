/**
 * Exemptions: the only reasons for which a client may miss a write. They state the three sentences
 * at the top of docs/concepts/consistency.md, and each one quotes a line of the documentation.
 *
 * They follow from what has happened in the run (`timeline.ts`), and know nothing of the product:
 * all limits here are those of the page. `exemptions.test.ts` has two histories for each.
 */
import type { Plan } from './plan.ts'
import type { End, Span, Timeline } from './timeline.ts'

export const EXEMPTIONS = {
  // The key is missing.
  evicted: 'The primary has evicted the key.',
  flushed: 'The write arrived during a flush, or up to 200 ms after it.',
  conflict: 'The losing side of a partition wrote the key.',
  'lost copies': 'All up-to-date copies of the key were lost.',
  // The key is older.
  partition: 'During a partition, and for at most 15 s after it, each side of a cache serves its own copy.',
  'losing side':
    "After a partition, reads return the winning side's value if the eviction policy protects the key. " +
    'The same happens if the losing primary crashes before the partition ends.',
  'last moments':
    'A primary whose node is lost loses the unconfirmed writes of its last 100 ms. ' +
    'A killed primary can lose those that the network has not taken yet. ' +
    'If its replica was unreachable, or stalled for 180 ms or a tenth of the time, ' +
    'any crash loses the writes of the last 3 s.',
  'power cut':
    'If all members with a complete copy lose power, a cache can lose the writes of the last 2 s. ' +
    'A store loses only writes that got no reply.',
  clocks: 'If the clocks of members differ or jump, a key or a lease can expire early or late by that amount.',
  // The write fails.
  'no room': 'If keys may not be evicted, a replica without memory for a write does not confirm it.',
} as const

export type Exemption = keyof typeof EXEMPTIONS

/** A request has found a state of a key that does not account for a write. */
export interface Omission {
  readonly key: string
  /** When the write may have been executed. */
  readonly write: Span
  /** When the state may have been current. */
  readonly seen: Span
  /** When the key was missing after the write, if the state is that or was built from that. */
  readonly missingMs: number | null
  /** `confirmed`: by a replica. `failed`: other clients have only read it. */
  readonly fate: 'confirmed' | 'acknowledged' | 'failed'
  /** The process that executed the write, if it is known. */
  readonly writer?: End['instance'] | undefined
  /** That process was on the larger side of a partition. */
  readonly isOfMajority?: boolean
  /** The request was answered by a replica of the primary that executed the write. */
  readonly isSeenOnSameSide?: boolean
  /**
   * Whether a write of the key may have been acknowledged during a span. Writes of the larger side
   * do not count from `majorityMs` on. Default: true.
   */
  readonly wasWritten?: (span: Span, majorityMs: number) => boolean
}

export type Past = Pick<
  Timeline,
  | 'slotOf'
  | 'ends'
  | 'flushes'
  | 'evictions'
  | 'divisions'
  | 'givenUpMs'
  | 'hasLostVolume'
  | 'disturbances'
  | 'lackedCopies'
  | 'cutOffOnlyOne'
  | 'clockDifferenceMs'
>
export type Settings = Pick<Plan, 'kind' | 'partition' | 'evictionPolicy' | 'disks'>

const LAST_MOMENTS_MS = 100
const OUT_OF_REACH_MS = 3000
const SYNCED_MS = 2000
/** How far a volume may be behind if the volumes that are further do not return. */
const OLD_VOLUME_MS = 10_000
const FLUSH_MARGIN_MS = 200
/** Members notice within this time that they are cut off. */
const NOTICE_MS = 2000
/** The losing side also reports the keys that it has written so long before the partition. */
const BEFORE_PARTITION_MS = 5000
/** Clocks are read in whole ms. */
const ROUNDING_MS = 2

export class Exemptions {
  /** How often each one was needed. */
  readonly used: Partial<Record<Exemption, number>> = {}
  readonly #settings: Settings
  readonly #past: Past

  constructor(settings: Settings, past: Past) {
    this.#settings = settings
    this.#past = past
  }

  /** The exemption that covers an omission, or `null`. */
  reasonFor(omission: Omission): Exemption | null {
    const { key, write, missingMs } = omission
    if (missingMs !== null && this.#wasEvicted(key, { fromMs: write.fromMs, toMs: missingMs })) return 'evicted'
    if (this.#settings.kind === 'planned') return null
    if (missingMs !== null && this.#wasFlushed({ fromMs: write.fromMs, toMs: missingMs })) return 'flushed'
    if (this.#isOfPowerCut(omission)) return 'power cut'
    const isSafe = this.#isStore && omission.fate === 'confirmed'
    if (!isSafe && this.#isOfLastMoments(omission)) return 'last moments'
    if (this.#isConflict(omission)) return 'conflict'
    if (!isSafe && this.#isOfLosingSide(omission)) return 'losing side'
    if (this.#hasLostCopies(omission)) return 'lost copies'
    return this.#isDuringPartition(omission) ? 'partition' : null
  }

  excuses(omission: Omission): boolean {
    return this.#use(this.reasonFor(omission))
  }

  /** Whether a request during `seen` may miss a confirmed write, in a value or with its key. */
  ofLoss(key: string, write: Span, seen: Span): boolean {
    return this.excuses({ key, write, seen, missingMs: seen.toMs, fate: 'confirmed' })
  }

  /** Whether a request during `seen` may find a value from before a confirmed write. */
  ofUndoing(key: string, write: Span, seen: Span): boolean {
    return this.excuses({ key, write, seen, missingMs: null, fate: 'confirmed' })
  }

  /** Whether the key may be missing because it was evicted during the span. */
  ofEviction(key: string, span: Span): boolean {
    return this.#use(this.#wasEvicted(key, span) ? 'evicted' : null)
  }

  /** Whether a write that ended `gapMs` before an invalidation on the other side may survive it. */
  ofOrder(key: string, gapMs: number, later: Span): boolean {
    const both = { fromMs: later.fromMs - gapMs, toMs: later.toMs }
    const isClose = gapMs <= this.#past.clockDifferenceMs('stamps', both) + ROUNDING_MS
    return this.#use(isClose && this.#divisions(key, both).length > 0 ? 'clocks' : null)
  }

  /** Whether a time to live that ran during the span may be wrong by `byMs`. */
  ofTiming(byMs: number, span: Span): boolean {
    if (byMs <= ROUNDING_MS) return true
    return this.#use(byMs <= this.#past.clockDifferenceMs('physical', span) + ROUNDING_MS ? 'clocks' : null)
  }

  /** Whether a write may be `NOT_CONFIRMED`, because a replica has had no memory for its slot. */
  ofConfirmation(key: string, write: Span): boolean {
    const span = { fromMs: write.fromMs - LAST_MOMENTS_MS, toMs: write.toMs }
    const hasGivenUp = (this.#past.givenUpMs[this.#past.slotOf(key)] ?? []).some((ms) => isWithin(ms, span))
    return this.#use(this.#protects && hasGivenUp ? 'no room' : null)
  }

  #use(exemption: Exemption | null): boolean {
    if (exemption !== null) this.used[exemption] = (this.used[exemption] ?? 0) + 1
    return exemption !== null
  }

  #wasEvicted(key: string, span: Span): boolean {
    return (this.#past.evictions.get(key) ?? []).some((atMs) => isWithin(atMs, span))
  }

  #wasFlushed({ fromMs, toMs }: Span): boolean {
    return this.#past.flushes.some((flush) => {
      const reachedMs = Math.max(flush.toMs, ...this.#past.disturbances(flush).map((one) => one.toMs + NOTICE_MS))
      const skewMs = this.#past.clockDifferenceMs('stamps', { fromMs: flush.fromMs, toMs: fromMs })
      return flush.fromMs <= toMs && fromMs <= reachedMs + FLUSH_MARGIN_MS + skewMs + ROUNDING_MS
    })
  }

  #isOfPowerCut({ write, seen, fate }: Omission): boolean {
    if (this.#isStore && fate !== 'failed') return false
    const span = { fromMs: write.fromMs, toMs: Math.min(seen.toMs, write.toMs + SYNCED_MS) }
    return this.#settings.disks && this.#past.ends.some(({ atMs, members }) => members === 1 && isWithin(atMs, span))
  }

  #isOfLastMoments(omission: Omission): boolean {
    const { write, fate } = omission
    return this.#endsOfWriter(omission).some((end) => {
      const ageMs = end.atMs - write.toMs
      const isAtRisk = fate === 'failed' || (fate === 'acknowledged' && end.instance.hasLostNode === true)
      if (ageMs <= LAST_MOMENTS_MS && isAtRisk) return true
      return ageMs <= OUT_OF_REACH_MS && this.#hadOtherFault({ fromMs: write.fromMs, toMs: end.atMs }, end)
    })
  }

  #isConflict({ key, write, missingMs, wasWritten = () => true }: Omission): boolean {
    if (missingMs === null || this.#settings.evictionPolicy === 'noeviction') return false
    return this.#divisions(key, { fromMs: write.fromMs, toMs: missingMs }).some((division) => {
      const majorityMs = this.#past.cutOffOnlyOne(division) ? division.fromMs + NOTICE_MS : Number.POSITIVE_INFINITY
      return wasWritten({ fromMs: division.fromMs - BEFORE_PARTITION_MS, toMs: division.toMs }, majorityMs)
    })
  }

  #isOfLosingSide(omission: Omission): boolean {
    const { key, write, fate, isOfMajority } = omission
    const inFlight = { fromMs: write.fromMs, toMs: write.toMs + LAST_MOMENTS_MS }
    // A member that ends while it is cut off may never have had a rival.
    const diedApart = this.#endsOfWriter(omission).some(({ atMs, members }) =>
      this.#past
        .disturbances(inFlight)
        .some(({ kind, toMs }) => atMs <= this.#healedMs(toMs) + NOTICE_MS && (members < 3 || kind !== 'pair')),
    )
    if (diedApart) return true
    return this.#divisions(key, inFlight).some((division) => {
      const hasWon = fate === 'confirmed' || (isOfMajority === true && write.fromMs > division.fromMs + NOTICE_MS)
      if (hasWon && this.#past.cutOffOnlyOne(division)) return false
      const hasDied = this.#endsOfWriter(omission).some(({ atMs }) => atMs <= division.toMs + NOTICE_MS)
      return hasDied || fate === 'failed' || this.#protects
    })
  }

  /**
   * A member with a copy has ended while the others were missing or out of reach, or all copies
   * were cut off. In a store, a key then has the value of the last complete copy.
   */
  #hasLostCopies({ key, write, seen, missingMs, fate }: Omission): boolean {
    const { disks, kind } = this.#settings
    const past = this.#past
    const since = { fromMs: write.fromMs, toMs: missingMs ?? seen.toMs }
    // A failover is not on all volumes yet if the power fails right after it.
    const precedesPowerCut = ({ atMs, members }: End): boolean =>
      members > 1 && past.ends.some((last) => last.members === 1 && last.atMs > atMs && last.atMs <= atMs + SYNCED_MS)
    const mayMiss = missingMs !== null && !this.#isStore && past.ends.some(precedesPowerCut)
    if (kind === 'blackout' && !past.hasLostVolume && !mayMiss) return false
    const slot = past.slotOf(key)
    // The replica never got the write, and the substitute ended before the failover.
    const leavesOldCopy = (end: End): boolean =>
      past.disturbances(write).some(({ toMs }) => toMs >= end.atMs) &&
      past.ends.some((other) => other !== end && isWithin(other.atMs, { fromMs: end.atMs, toMs: end.atMs + NOTICE_MS }))
    const mayBeOlder = (end: End): boolean =>
      this.#isStore || past.hasLostVolume || leavesOldCopy(end) || (disks && end.atMs - write.toMs <= OLD_VOLUME_MS)
    const wasLast = (end: End): boolean =>
      this.#hadOtherFault({ fromMs: end.atMs, toMs: end.atMs + NOTICE_MS }, end) ||
      (past.givenUpMs[slot] ?? []).some((ms) => ms <= end.atMs && past.lackedCopies({ fromMs: ms, toMs: ms }, end))
    const isLoss = (end: End): boolean =>
      isWithin(end.atMs, since) && end.copies.has(slot) && wasLast(end) && (missingMs !== null || mayBeOlder(end))
    // A store waits for volumes, so only a write that was not synced can be lost. A confirmed write
    // is synced or in two complete copies, so its loss takes two faults after it.
    const faults = past.ends.filter(({ atMs }) => isWithin(atMs, since)).length + past.disturbances(since).length
    const isSafe = fate === 'confirmed' && faults < 2
    const isOnVolume = (end: End): boolean =>
      this.#isStore && disks && !past.hasLostVolume && (isSafe || end.atMs - write.toMs > SYNCED_MS)
    if (past.ends.some((end) => isLoss(end) && !isOnVolume(end))) return true
    if (missingMs === null || this.#isStore) return false
    return this.#divisions(key, since).some((division) => !past.cutOffOnlyOne(division))
  }

  #isDuringPartition({ key, write, seen, fate, isSeenOnSameSide }: Omission): boolean {
    if (isSeenOnSameSide === true || (this.#isStore && fate === 'confirmed')) return false
    return this.#divisions(key, seen).some((division) => {
      const since = { fromMs: Math.min(write.fromMs, division.fromMs), toMs: seen.toMs }
      if (fate !== 'confirmed' || !this.#past.cutOffOnlyOne(since)) return true
      // A member that was paused, or has lost all streams, asks the others before it answers.
      const [cause] = this.#past.disturbances(since)
      return !((cause?.kind === 'pause' || cause?.kind === 'sidecar') && cause.members > 2)
    })
  }

  /** The end of the faults of the network that go on without a break from `ms`. */
  #healedMs(ms: number): number {
    const going = this.#past
      .disturbances({ fromMs: ms, toMs: ms })
      .find(({ fromMs, toMs }) => fromMs <= ms && toMs > ms)
    return going === undefined ? ms : this.#healedMs(going.toMs)
  }

  get #isStore(): boolean {
    return this.#settings.partition === 'refuse'
  }

  get #protects(): boolean {
    return !this.#settings.evictionPolicy.startsWith('allkeys')
  }

  #divisions(key: string, { fromMs, toMs }: Span): Span[] {
    return (this.#past.divisions[this.#past.slotOf(key)] ?? []).filter(
      (one) => one.fromMs <= toMs && fromMs <= one.toMs,
    )
  }

  /** The ends of the process that may have executed the write, before it was missed. */
  #endsOfWriter({ write, seen, writer }: Omission): End[] {
    const span = { fromMs: write.fromMs, toMs: seen.toMs }
    return this.#past.ends.filter(({ instance, atMs }) => isWithin(atMs, span) && instance === (writer ?? instance))
  }

  /** Whether replicas were out of reach during the span, or missing for a reason besides `end`. */
  #hadOtherFault(span: Span, end: End): boolean {
    return this.#past.disturbances(span).length > 0 || this.#past.lackedCopies(span, end)
  }
}

function isWithin(atMs: number, { fromMs, toMs }: Span): boolean {
  return atMs >= Math.floor(fromMs) && atMs <= toMs
}
