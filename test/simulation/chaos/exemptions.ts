/**
 * Exemptions: the only reasons for which a client may miss a write. Each one covers one key or slot
 * for one span of time, and quotes the sentence of docs/concepts/consistency.md that allows it.
 * They follow from what has happened (`timeline.ts`), never from the plan of a run. If all changes
 * are planned, a write may only be missed because its primary has evicted the key.
 */
import { AckMode } from '../../../src/cache/operation.ts'
import { MAX_LEAD_MS } from '../../../src/model/hybrid-clock.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { compareStamps, compareVersions } from '../../../src/model/version.ts'
import { sameTerm } from '../../../src/placement/index.ts'
import { HOLD_CHECKPOINT_MS, REVIEW_MS, SILENT_MS, VERSION_LAG_MS } from '../../../src/replication/options.ts'
import { type Change, type Changes, isConfirmed, isDeletion, isFromMissing, type State } from './history/changes.ts'
import type { KeyHistory, Request, Write } from './history/history.ts'
import type { Plan } from './plan.ts'
import type { End, Span, Timeline } from './timeline.ts'

export const EXEMPTIONS = {
  divided: 'While a slot is divided, each side serves its own copy, until the copies are merged.',
  repeated: 'A repeated `SET` or `DELETE` can take effect once on each side.',
  'two sides': 'If both sides have changed the same value, the changes of one side are lost.',
  'left alone':
    'If a partition begins before a lost copy is replaced, that includes the changes that only one side has.',
  'created later': 'A value that one side creates for a missing key can replace an earlier write of the other side.',
  guessed:
    'A value that a member without a current copy builds from a missing key loses against any entry or tombstone.',
  'close writes':
    'Writes on two sides are unordered if they are closer in time than the clocks of their members differ.',
  'last moments': 'A crash can undo the writes of its last moments that no replica has confirmed.',
  'broken link': 'With three or more members, one broken link and one crash undo at most 3 s of such writes.',
  'only copy': 'After further faults, or with two members, a crash undoes the writes that only this member had.',
  'two failures':
    'If a second member ends before the lost copies are replaced, writes that only these two had are lost.',
  'no room': 'Entries can still lack a replica if the copies of an absent member do not fit',
  'power cut': 'If all members lose power, the writes of the last 2 s can be lost.',
  'old volume': 'A write that returns with a volume can replace the changes that were made without it.',
  purged:
    'A member that returns from a partition discards the entries that a purged tombstone or an evicted entry may have replaced.',
  evicted: 'A key that its primary has evicted is missing.',
  protected: 'If the policy protects such a key, it keeps the value of the other side instead.',
  flushed: 'A flush also deletes what is written while it runs, and up to 200 ms later.',
  clocks: 'An entry or a lease can end earlier or later by as much as the clocks of members differ or step.',
} as const

export type Exemption = keyof typeof EXEMPTIONS

/** A request has found a state that does not account for a change. */
export interface Lack {
  readonly history: KeyHistory
  readonly changes: Changes
  readonly change: Change
  readonly request: Request
  readonly state: State
  /** When the state may have been current. */
  readonly seen: Span
}

/** More than a message takes if no fault delays it. */
const LAST_MOMENTS_MS = 100
const BROKEN_LINK_MS = 3000
/** A change is on disk after a second, and the time that a write and a sync take. */
const SYNCED_MS = 2000
const FLUSH_MARGIN_MS = 200
/** Clocks are read in whole ms. */
const ROUNDING_MS = 2

export class Exemptions {
  /** How often each one was needed. */
  readonly used: Partial<Record<Exemption, number>> = {}
  readonly #plan: Plan
  readonly #timeline: Timeline

  constructor(plan: Plan, timeline: Timeline) {
    this.#plan = plan
    this.#timeline = timeline
  }

  /** Whether a request may miss a change of a key that has a history. */
  ofLack(lack: Lack): boolean {
    if (this.#plan.strict.flawless) return this.#use(this.#evicted(lack))
    return this.#use(
      this.#evicted(lack) ??
        this.#removed(lack) ??
        this.#overruled(lack, lack.state) ??
        this.#undone(lack) ??
        this.#destroyed(lack) ??
        this.#purged(lack) ??
        this.#protected(lack) ??
        this.#elsewhere(lack),
    )
  }

  /** Whether a request during `seen` may miss a confirmed change of a value. For other keys. */
  ofLoss(key: string, write: Span, seen: Span): boolean {
    return this.ofEviction(key, { fromMs: write.fromMs, toMs: seen.toMs }) || this.ofUndoing(key, write, seen)
  }

  /** Whether the key may be missing because it was evicted during the span. */
  ofEviction(key: string, span: Span): boolean {
    return this.#use(this.#wasEvicted(key, span) ? 'evicted' : null)
  }

  /** Whether an item may be back after `removal` was acknowledged without finding it. */
  ofReturn({ slot }: KeyHistory, removal: Request, seen: Span): boolean {
    if (this.#plan.strict.flawless) return false
    const since = { fromMs: removal.fromMs, toMs: seen.toMs }
    if (this.#timeline.isDivided(slot, since)) return this.#use('divided')
    const ends = this.#timeline.ends.filter(({ atMs }) => atMs <= seen.toMs)
    if (this.#plan.disks && ends.length > 0) return this.#use('old volume')
    if (this.#lostCopies(slot, since)) return this.#use('two failures')
    // The eviction or removal that the request has relied on ended with its primary.
    const isUndone = ends.some(({ atMs, soleCopies }) => atMs >= since.fromMs && soleCopies.has(slot))
    return this.#use(isUndone && !removal.isConfirmed ? 'only copy' : null)
  }

  /** Like `ofLoss`, for an old state that no eviction explains. */
  ofUndoing(key: string, write: Span, seen: Span): boolean {
    if (this.#plan.strict.flawless) return false
    const slot = slotOf(Buffer.from(key))
    if (this.#timeline.isDivided(slot, write)) return this.#use('two sides')
    // The value was built from a missing key, and the real one can return.
    if (this.#plan.disks && this.#lostCopies(slot, { fromMs: 0, toMs: write.toMs })) return this.#use('old volume')
    return this.ofReplacement(key, write, seen)
  }

  /** Like `ofUndoing`, for a write that does not depend on the old value. */
  ofReplacement(key: string, write: Span, seen: Span): boolean {
    if (this.#plan.strict.flawless) return false
    const slot = slotOf(Buffer.from(key))
    const since = { fromMs: write.fromMs, toMs: seen.toMs }
    if (this.#wasFlushed(since)) return this.#use('flushed')
    if (this.#lostCopies(slot, since)) return this.#use('two failures')
    if (this.#hadNoRoom(slot, since)) return this.#use('no room')
    if (this.#mayBeDiscarded(slot, since)) return this.#use('purged')
    return this.#use(this.#timeline.isDivided(slot, seen) ? 'divided' : null)
  }

  /** Whether a request during `seen` may miss a write that no replica has to confirm: a lease. */
  ofUnconfirmed(key: string, write: Span, seen: Span): boolean {
    const slot = slotOf(Buffer.from(key))
    const isLost = this.#timeline.ends.some(
      (end) =>
        end.atMs >= write.fromMs &&
        end.atMs <= seen.toMs &&
        end.soleCopies.has(slot) &&
        this.#faultsBefore(end, write.fromMs) === 'more',
    )
    return !this.#plan.strict.flawless && this.#use(isLost ? 'only copy' : null)
  }

  /** Whether a write that ended `gapMs` before `later` was sent may count as the newer one. */
  ofOrder(key: string, gapMs: number, later: Span): boolean {
    const both = { fromMs: later.fromMs - gapMs, toMs: later.toMs }
    if (!this.#timeline.isDivided(slotOf(Buffer.from(key)), both)) return false
    return this.#use(gapMs <= this.#timeline.clockDifferenceMs('stamps', both) + ROUNDING_MS ? 'close writes' : null)
  }

  /** Whether a time to live that ran during the span may be wrong by `byMs`. */
  ofTiming(byMs: number, span: Span): boolean {
    return (
      byMs <= ROUNDING_MS ||
      this.#use(byMs <= this.#timeline.clockDifferenceMs('physical', span) + ROUNDING_MS ? 'clocks' : null)
    )
  }

  /** Whether a repeated write went to a primary that could not know of its first execution. */
  ofSecondExecution(slot: number, first: Write, second: Write): boolean {
    const isDivided = this.#timeline.isDivided(slot, { fromMs: second.atMs, toMs: second.atMs })
    const hasSeenLater = second.found !== null && second.found.atMs > first.atMs
    return this.#use(first.instance !== second.instance && isDivided && !hasSeenLater ? 'repeated' : null)
  }

  /** Whether a crash may have undone a deletion before a repeated write found no trace of it. */
  ofLostDeletion(lack: Lack): boolean {
    return this.#use(this.#undone(lack) ?? this.#destroyed(lack))
  }

  #use(exemption: Exemption | null): boolean {
    if (exemption !== null) this.used[exemption] = (this.used[exemption] ?? 0) + 1
    return exemption !== null
  }

  /** The change is on the other side. */
  #elsewhere({ history, change, request, seen }: Lack): Exemption | null {
    // A replica is on the side of the primary that it follows, even if it cannot reach it.
    if (request.replicaTerm !== null && sameTerm(request.replicaTerm, change.write?.term ?? null)) return null
    if (request.ack !== AckMode.Local && this.#hasOneWriter(history.slot, change, seen)) return null
    // A member that was only paused asks the others before it answers, and a majority deposes it.
    const since = { fromMs: change.request.fromMs, toMs: seen.toMs }
    const [first, second] = this.#timeline.disturbances(since)
    const isOnePause = first?.kind === 'pause' && second === undefined && !this.#timeline.lackedCopies(since)
    // A crashed member still counts, so the others may have been no majority.
    const hadMajority = change.write?.term?.hasQuorum !== false
    if (isOnePause && first.members > 2 && hadMajority && isConfirmed(change)) return null
    return this.#timeline.isDivided(history.slot, seen) ? 'divided' : null
  }

  /** Whether the side that may write has had a copy of the change until the end of `seen`. */
  #hasOneWriter(slot: number, change: Change, seen: Span): boolean {
    if (this.#plan.partition !== 'refuse' || !isConfirmed(change)) return false
    const { fromMs } = change.request
    // An earlier part of the division decides which side keeps the slot.
    const division = this.#timeline.divisions[slot]?.find((span) => span.fromMs <= fromMs && fromMs <= span.toMs)
    return this.#timeline.keptAllButOne({ fromMs: division?.fromMs ?? fromMs, toMs: seen.toMs })
  }

  /** The key was missing after the change, because it was evicted. */
  #evicted({ history, change, state }: Lack): Exemption | null {
    const toMs = missingMsOf(state)
    return toMs !== null && this.#wasEvicted(history.key, { fromMs: change.base.atMs, toMs }) ? 'evicted' : null
  }

  /** A merge of full members or a flush has removed the value. */
  #removed({ history, change, state, seen }: Lack): Exemption | null {
    const missingMs = missingMsOf(state)
    if (missingMs !== null && this.#mayBeDiscarded(history.slot, { fromMs: change.atMs, toMs: missingMs }))
      return 'purged'
    // A member that has not heard of the flush may go on changing a value that it has deleted. What
    // it builds from a missing key counts as created when the slot was divided.
    const { atMs, request } = change.base
    const division = isFromMissing(change) ? this.#timeline.divisionAt(history.slot, atMs) : undefined
    return this.#wasFlushed({ fromMs: Math.min(request.fromMs, division?.fromMs ?? atMs), toMs: seen.toMs })
      ? 'flushed'
      : null
  }

  /** The change has lost a merge against a write that the state comes from. */
  #overruled(lack: Lack, { value, atMs }: State): Exemption | null {
    const missingMs = value === null ? atMs : isFromMissing(value) ? value.base.atMs : 0
    for (const rival of [...(value === null ? [] : [value]), ...lack.changes.deletionsUntil(missingMs)]) {
      if (rival.write === null || (lack.change.lineage & rival.bit) !== 0n) continue
      const exemption =
        lack.change.request.command.effect === 'derive'
          ? this.#beatsChange(lack, rival)
          : this.#beatsReplacement(lack, rival)
      if (exemption !== null) return exemption
    }
    return null
  }

  #beatsChange({ history, changes, change, seen }: Lack, rival: Change): Exemption | null {
    if (isGuessed(rival) && !isFromMissing(change)) return null
    if (change.base.write?.isGuess && rival.base.atMs < change.base.atMs && this.#mayHaveGuessed(change))
      return 'guessed'
    // A member that is cut off can still replace the value without a confirmation, for a second.
    const isReplaced = rival.base !== change.base && !isConfirmed(rival.base)
    const rivals = changes.among(rival.lineage & ~change.accounts)
    const [unseen] = rivals
    // The rival may continue a write that has returned with a volume. The faults since then count.
    const rivalMs = (this.#plan.disks ? (unseen ?? rival) : rival).atMs
    const since = { fromMs: Math.min(rivalMs, change.atMs), toMs: seen.toMs }
    if (!isReplaced && this.#hasOneWriter(history.slot, change, seen) && this.#timeline.keptAllButOne(since))
      return rival.atMs < change.atMs ? this.#close(rival.write as Write, change) : null
    // A change that is in flight when a partition begins reaches only one side.
    const isDivided = this.#timeline.isDivided(history.slot, {
      fromMs: change.atMs,
      toMs: change.atMs + LAST_MOMENTS_MS,
    })
    if (isDivided && !mustWin(change, rivals)) return 'two sides'
    if (rivals.some((one) => this.#wasLeftAlone(history, change, one))) return 'left alone'
    if (unseen === undefined || !this.#plan.disks) return null
    return this.#timeline.ends.some(({ atMs }) => atMs >= unseen.atMs && atMs <= change.atMs) ? 'old volume' : null
  }

  /** Whether the end of a replica had left the change on one side of the division of the rival. */
  #wasLeftAlone({ slot }: KeyHistory, change: Change, rival: Change): boolean {
    const timeline = this.#timeline
    const dividedMs = timeline.divisionAt(slot, rival.atMs)?.fromMs
    if (dividedMs === undefined) return false
    // A division counts from the earliest recent fault, but a reset separates nobody.
    const cut = timeline
      .disturbances({ fromMs: dividedMs, toMs: rival.atMs })
      .find(({ kind, toMs }) => kind !== 'reset' && toMs >= dividedMs)
    const cutMs = Math.max(dividedMs, cut?.fromMs ?? 0)
    // A primary streams to a crashed replica alone until it has noticed the silence.
    const isUnnoticed = !isConfirmed(change) && change.atMs <= cutMs
    const fromMs = isUnnoticed ? change.atMs - SILENT_MS : change.atMs
    const hasEnd = timeline.ends.some(({ atMs, copies }) => copies.has(slot) && atMs >= fromMs && atMs <= cutMs)
    return hasEnd && timeline.lackedCopies({ fromMs: cutMs, toMs: cutMs })
  }

  /** Whether copies had been missing or cut off before the value was created. */
  #mayHaveGuessed({ base }: Change): boolean {
    const before = { fromMs: base.atMs - HOLD_CHECKPOINT_MS - REVIEW_MS, toMs: base.atMs }
    const { ends } = this.#timeline
    return this.#timeline.disturbances(before).length > 0 || (ends.length > 0 && this.#timeline.lackedCopies(before))
  }

  #beatsReplacement({ history, change }: Lack, rival: Change): Exemption | null {
    const [own, other] = [change.write, rival.base.write as Write]
    if (own === null || isGuessed(rival) || own.instance === other.instance) return null
    // A creation stamp has no writer. If two are equal, the value that was changed since wins.
    const compare = rival === rival.base ? compareVersions : compareStamps
    if (compare(other.version, own.version) < 0) return null
    const both = { fromMs: Math.min(own.atMs, other.atMs), toMs: Math.max(own.atMs, other.atMs) }
    if (!this.#timeline.isDivided(history.slot, both) && !(this.#plan.disks && this.#timeline.lackedCopies(both)))
      return null
    return other.atMs > own.atMs ? 'created later' : this.#close(other, change)
  }

  /** An earlier write has a version that the clock of the later one had not reached. */
  #close(earlier: Write, { request, write }: Change): Exemption | null {
    if (write === null || write.instance === earlier.instance) return null
    if (earlier.version.ms + ROUNDING_MS < request.fromMs + write.clockMs) return null
    // A version can follow a stamp of the fastest clock.
    const span = { fromMs: earlier.atMs - MAX_LEAD_MS, toMs: write.atMs }
    const differenceMs = this.#timeline.clockDifferenceMs('stamps', span)
    return request.fromMs - earlier.atMs <= differenceMs + ROUNDING_MS ? 'close writes' : null
  }

  /** The primary has ended soon after the change. */
  #undone({ change, seen }: Lack): Exemption | null {
    const { write, request, atMs } = change
    const latestMs = write === null ? request.toMs : atMs
    for (const end of this.#timeline.ends) {
      if (end.atMs < Math.floor(atMs) || end.atMs > seen.toMs) continue
      const ageMs = end.atMs - latestMs
      if (end.members === 1 && this.#plan.kind === 'blackout' && ageMs <= SYNCED_MS) return 'power cut'
      // One copy was not synced when its member crashed, and the other one was on that volume.
      if (this.#plan.kind === 'blackout' && ageMs <= SYNCED_MS && this.#timeline.hasLostVolume) return 'two failures'
      if (isConfirmed(change) || (write !== null && write.instance !== end.instance)) continue
      if (ageMs <= LAST_MOMENTS_MS) return 'last moments'
      if (ageMs <= BROKEN_LINK_MS && this.#faultsBefore(end, atMs) === 'one link') return 'broken link'
    }
    return null
  }

  /** A process has ended that had the only copy of the change. */
  #destroyed(lack: Lack): Exemption | null {
    const { history, changes, change, seen } = lack
    // An older tombstone loses against the deleted value, which a volume can bring back.
    const isAsGood = (write: Write): boolean => !this.#plan.disks || write.atMs >= change.base.atMs
    const keeps = (write: Write): boolean =>
      (changes.of(write).accounts & change.bit) !== 0n ||
      (write.content === null && isDeletion(change) && isAsGood(write))
    for (const { end, ended, others } of history.holders) {
      // A former replica can have a tombstone from before the value that the current one has.
      const isReplaced = (write: Write): boolean =>
        write.atMs < change.atMs && others.some(({ atMs }) => atMs > write.atMs)
      const hasCopy = others.some((write) => keeps(write) && !isReplaced(write))
      if (end.atMs < change.atMs || end.atMs > seen.toMs || hasCopy) continue
      if (!keeps(ended) && this.#overruled(lack, { value: changes.of(ended), atMs: end.atMs }) === null) continue
      if (!isConfirmed(change) && this.#faultsBefore(end, change.atMs) === 'more') return 'only copy'
      // In a blackout, the volumes keep the copies.
      if (end.unrecoveredMs >= change.request.fromMs && this.#plan.kind !== 'blackout') return 'two failures'
    }
    return this.#hadNoRoom(history.slot, { fromMs: change.atMs, toMs: seen.toMs })
      ? 'no room'
      : this.#lostEviction(lack)
  }

  /**
   * The change was evicted, and all records of that have ended with their processes. A member keeps
   * its record in memory, or on its volume.
   */
  #lostEviction({ history, change, seen }: Lack): Exemption | null {
    const { evictions, hasLostVolume } = this.#timeline
    if (this.#plan.disks && !hasLostVolume) return null
    const ends = this.#timeline.ends.filter(({ atMs }) => atMs <= seen.toMs)
    const [first] = (evictions.get(history.key) ?? []).filter(({ atMs }) => atMs >= Math.floor(change.atMs))
    const ownEnd = ends.find(({ instance }) => instance === first?.instance)
    if (ownEnd === undefined) return null
    const mergedMs = this.#timeline.divisionAt(history.slot, change.atMs)?.toMs ?? 0
    const wasAlone =
      first?.wasIsolated &&
      change.write?.instance === ownEnd.instance &&
      !isConfirmed(change) &&
      ownEnd.atMs <= mergedMs
    if (wasAlone && this.#faultsBefore(ownEnd, change.atMs) === 'more') return 'only copy'
    const isPair = (end: End): boolean =>
      end.unrecoveredMs >= change.request.fromMs && (end === ownEnd || end.unrecoveredMs === ownEnd.atMs)
    return ends.some(isPair) ? 'two failures' : null
  }

  /** The key is missing, because the change, or a write that has beaten it, was discarded. */
  #purged(lack: Lack): Exemption | null {
    const { history, changes, change, seen } = lack
    const { value, atMs } = lack.state
    if (value !== null && !isFromMissing(value)) return null
    const missingMs = value?.base.atMs ?? atMs
    const beats = (other: Change): boolean =>
      other.atMs > change.atMs || this.#overruled(lack, { value: other, atMs: other.atMs }) !== null
    const isDiscarded = (other: Change): boolean =>
      this.#isDiscarded(history, other, seen) && (other === change || (other.atMs < missingMs && beats(other)))
    if (changes.all.some(isDiscarded)) return 'purged'
    // The tombstone of a discarded entry beats a guess, as the entry would have.
    const purges = (this.#timeline.purges[history.slot] ?? []).filter((purge) => purge.atMs <= missingMs)
    const beatsGuess = (other: Change): boolean =>
      purges.some(({ stampMs }) => stampMs >= (other.base.write?.version.ms ?? Number.POSITIVE_INFINITY)) &&
      this.#overruled(lack, { value: other, atMs: other.atMs }) === 'guessed'
    return changes.all.some(beatsGuess) ? 'guessed' : null
  }

  /** A full side has evicted the change or a later write, and the other side may not evict. */
  #protected({ history, change, seen }: Lack): Exemption | null {
    if (!this.#plan.full || this.#plan.evictionPolicy.startsWith('allkeys')) return null
    const timeline = this.#timeline
    const wasEvictedApart = ({ atMs, version }: Write): boolean =>
      atMs >= change.atMs &&
      timeline.isDivided(history.slot, { fromMs: atMs, toMs: atMs + LAST_MOMENTS_MS }) &&
      (timeline.purges[history.slot] ?? []).some((purge) => purge.stampMs === version.ms && purge.atMs <= seen.toMs)
    return history.writes.some(wasEvictedApart) ? 'protected' : null
  }

  /** Whether the change was on the other side while a tombstone that is not older was purged. */
  #isDiscarded({ slot, writes }: KeyHistory, change: Change, seen: Span): boolean {
    const timeline = this.#timeline
    const { write, atMs, base } = change
    // A tombstone is not discarded, but a value that has replaced it is.
    const isLast = !writes.some((other) => other.instance === write?.instance && other.atMs > atMs)
    if (write === null || (isDeletion(change) && isLast)) return false
    const isAlone = (untilMs: number): boolean =>
      timeline.isDivided(slot, { fromMs: atMs, toMs: atMs + LAST_MOMENTS_MS }) ||
      timeline.ends.some((end) => end.atMs >= atMs && end.atMs <= untilMs)
    const createdMs = isFromMissing(change) ? 0 : (base.write as Write).version.ms
    const purges = (timeline.purges[slot] ?? []).filter(
      ({ stampMs, atMs }) => stampMs >= createdMs && atMs <= seen.toMs,
    )
    if (purges.every(({ instance }) => instance === write.instance)) return false
    return isAlone(seen.toMs) && timeline.isDivided(slot, { fromMs: atMs, toMs: seen.toMs })
  }

  /** Whether a process with this name has ended during the span. */
  hasEnded(name: string, { fromMs, toMs }: Span): boolean {
    return this.#timeline.ends.some(({ instance, atMs }) => instance.name === name && atMs >= fromMs && atMs <= toMs)
  }

  /** What else has kept a write of `atMs` from its replicas before the end of a process. */
  #faultsBefore(end: End, atMs: number): 'none' | 'one link' | 'more' {
    const span = { fromMs: atMs, toMs: end.atMs }
    const [first, second] = this.#timeline.disturbances(span)
    if (second !== undefined || this.#timeline.lackedCopies(span, end)) return 'more'
    if (first === undefined) return 'none'
    // Between the only two members, a broken link is a partition.
    const members = Math.min(first.members, end.members)
    return (first.kind === 'pair' || first.kind === 'reset') && members >= 3 ? 'one link' : 'more'
  }

  /**
   * Whether a full member has purged entries of the slot while it was divided, or just before. A
   * broken link counts as a division if a member with a copy of the slot has ended meanwhile.
   */
  #mayBeDiscarded(slot: number, { fromMs, toMs }: Span): boolean {
    const timeline = this.#timeline
    if (!this.#plan.full) return false
    const hasEnd = (span: Span): boolean =>
      timeline.ends.some(({ atMs, copies }) => copies.has(slot) && atMs >= span.fromMs && atMs <= span.toMs)
    const links = timeline.disturbances({ fromMs, toMs }).filter((link) => link.kind === 'pair' && hasEnd(link))
    return [...(timeline.divisions[slot] ?? []), ...links].some(
      (division) =>
        division.toMs >= fromMs &&
        division.fromMs <= toMs &&
        timeline.purges[slot]?.some(({ atMs }) => atMs >= division.fromMs - VERSION_LAG_MS && atMs <= division.toMs),
    )
  }

  #wasEvicted(key: string, { fromMs, toMs }: Span): boolean {
    return (this.#timeline.evictions.get(key) ?? []).some(
      ({ atMs, wasPrimary }) =>
        (wasPrimary || !this.#plan.strict.flawless) && atMs >= Math.floor(fromMs) && atMs <= toMs,
    )
  }

  /** Whether a flush ran at some time from the sending of a write until a later request. */
  #wasFlushed({ fromMs, toMs }: Span): boolean {
    return this.#timeline.flushes.some((flush) => {
      const lateMs = fromMs - flush.toMs - FLUSH_MARGIN_MS - ROUNDING_MS
      if (flush.fromMs > toMs) return false
      return lateMs <= 0 || lateMs <= this.#timeline.clockDifferenceMs('stamps', { fromMs: flush.fromMs, toMs: fromMs })
    })
  }

  /**
   * Whether a member with a copy of the slot ended during the span, and a replica gave up the slot
   * while it stood in for another member.
   */
  #hadNoRoom(slot: number, { fromMs, toMs }: Span): boolean {
    const timeline = this.#timeline
    const isWithin = (atMs: number): boolean => atMs >= Math.floor(fromMs) && atMs <= toMs
    const end = timeline.ends.findLast(({ atMs, copies }) => isWithin(atMs) && copies.has(slot))
    if (end === undefined || this.#plan.evictionPolicy.startsWith('allkeys')) return false
    const hadOtherFault = (span: Span): boolean =>
      timeline.lackedCopies(span, end) || timeline.disturbances(span).length > 0
    return (timeline.givenUpMs[slot] ?? []).some((ms) => isWithin(ms) && hadOtherFault({ fromMs: ms, toMs: ms }))
  }

  /** Whether two processes ended during the span, the second one with the only copy of the slot. */
  #lostCopies(slot: number, { fromMs, toMs }: Span): boolean {
    return this.#timeline.ends.some(
      ({ atMs, unrecoveredMs, soleCopies }) => unrecoveredMs >= fromMs && atMs <= toMs && soleCopies.has(slot),
    )
  }
}

/** When the key was missing, if the state is that or was built from that. */
function missingMsOf({ value, atMs }: State): number | null {
  return value === null ? atMs : isFromMissing(value) ? value.base.atMs : null
}

/** Whether the majority has made a change, and a minority has derived all its rivals. */
function mustWin({ write }: Change, rivals: readonly Change[]): boolean {
  const isOfMinority = ({ write, request }: Change): boolean =>
    write?.isInMinority === true && request.command.effect === 'derive'
  return write?.term?.hasQuorum === true && write.isInMajority && rivals.length > 0 && rivals.every(isOfMinority)
}

/** Whether a member built the value from a missing key although it could not know that. */
function isGuessed(change: Change): boolean {
  return isFromMissing(change) && change.base.write?.isInMinority === true
}
