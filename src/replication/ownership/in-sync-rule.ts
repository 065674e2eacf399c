/**
 * The in-sync rule: decides from recorded facts whether a failover has heard enough members to lose
 * no write, and for whom it must wait otherwise. It reads no clock. All functions are pure, and
 * `test/model-check` explores them exhaustively for three members.
 *
 * The facts are the in-sync sets that primaries record (`replicas/in-sync-sets.ts`), as with the
 * in-sync replicas of Kafka. Every confirmed write is in two copies of the set, or in its only one.
 * A failover needs two proofs:
 *
 * 1. The copies that have answered have all these writes. So at most one of the set may be missing.
 * 2. No later set exists. A set is recorded either by a majority, or by a lone writer: a member
 *    that continues without a majority, because it knows that all others have stopped. The answers
 *    must rule out both.
 *
 * If all members have answered and a proof is still lacking, a store with volumes waits for an
 * operator's takeover, as Kafka does without unclean leader elections.
 */
import { compareStamps } from '../../model/version.ts'
import { compareHistories, compareTerms, sameHistory, type Term } from '../../placement/index.ts'
import type { Copy, InSyncSet, Since, SlotStatus } from '../core/messages.ts'
import { CURRENT_ON_DISK_MS } from '../options.ts'
import type { Offer } from './copy-choice.ts'

/** What one member has said about the slot. */
export interface Answer extends SlotStatus {
  readonly name: string
}

/** The facts of a failover that are the same for all slots. */
export interface Attendance {
  /** The members that should exist, or may be running, and have not answered. */
  readonly absent: readonly string[]
  /**
   * The absent members that Kubernetes reports as running. A static seed may never have started.
   */
  readonly running: readonly string[]
  /** The members of a store that have a volume and have not answered, even if scaled down. */
  readonly withVolume: readonly string[]
  /** Whether the member has not answered, and its memory or its volume may still have copies. */
  readonly mayReturn: (name: string) => boolean
  /** `partition=refuse`: the history with the higher term is the later one, whatever its time. */
  readonly refuses: boolean
  readonly hasVolumes: boolean
  /** Whether a crash must not lose a write, which only the primary syncs before it responds. */
  readonly syncsWrites: boolean
}

export interface Verdict {
  /** The latest in-sync set among the answers. `null` if none of them has one. */
  readonly set: InSyncSet | null
  /** The members that may have writes that the answers lack. Empty if waiting gains nothing. */
  readonly awaited: readonly string[]
  /** Whether the furthest copy among the answers has every write that was made under `set`. */
  readonly isWhole: boolean
  /**
   * Whether the awaited members have answered, but their volumes have lost their copies. Only an
   * operator can end that wait.
   */
  readonly needsTakeover: boolean
}

/** `answers` may omit the members that know nothing about the slot. */
export function judge(answers: readonly Answer[], attendance: Attendance): Verdict {
  const { absent, hasVolumes, refuses, mayReturn, running, syncsWrites } = attendance
  const order = refuses ? compareTerms : compareHistories
  // A member with a new volume has no set, so its answer says nothing about later sets.
  const withSet = answers.filter(({ inSync }) => inSync !== null)
  const set = withSet.reduce<InSyncSet | null>(
    (latest, { inSync }) => laterSet(latest, inSync as InSyncSet, order),
    null,
  )
  // New volumes and new processes look like a new cluster, however many of them have answered.
  if (set === null) {
    // An empty store would later replace the data on the volumes of pods that were scaled down.
    const unread = answers.some(({ copy }) => copy?.isComplete) ? [] : attendance.withVolume
    const awaited = hasVolumes ? [...new Set([...absent, ...unread])] : refuses ? running : []
    return { set, awaited, isWhole: false, needsTakeover: false }
  }

  // The members of the set that have answered, and still have the copy that the set lists.
  const listedCopies = answers.filter(
    ({ name, copy }) => set.members.includes(name) && copy !== null && holds(copy, set, order),
  )
  // A replica confirms writes before they are on its volume. After a crash, its restored copy can
  // therefore lack any number of confirmed writes.
  const mayLag = (since: Since): boolean => syncsWrites || (refuses && since === 'crashed')
  const durable = listedCopies.filter(
    ({ name, copy, since }) => !mayLag(since) || !copy?.isRestored || copy.term.name === name,
  )
  const areAllHere = listedCopies.length === set.members.length
  const hasAllWrites = areAllHere || durable.length >= Math.max(1, set.members.length - 1)

  // Rule out that a majority has recorded a later set. Without volumes, a restart forgets the sets,
  // so the caller's quorum must suffice. A store also counts its current members, because it may
  // have grown since this set, and a failing volume would not have recorded that.
  const hasGrown = refuses && withSet.length + absent.length > set.voters
  const rulesOutMajority = !hasVolumes || (hasGrown ? withSet.length > absent.length : 2 * withSet.length >= set.voters)
  // An absent member of the set may have accepted writes alone, if it knew that all others had
  // stopped. If the rest of the set stopped gracefully, it certainly did so for a moment.
  const isAnyRunning = withSet.some(({ since }) => since === 'running')
  const crashed = withSet.filter(({ since }) => since === 'crashed').length
  // No stop was announced by a member that still runs, or by a majority that crashed.
  const someDidNotLeave = isAnyRunning || 2 * crashed > set.voters
  const rulesOutLoneWriter =
    areAllHere || (someDidNotLeave && listedCopies.some(({ since }) => since === 'running' || since === 'crashed'))

  // A cache waits neither for ever nor for scaled-down pods. So after a stop of all members, any
  // absent one may have started earlier and accepted writes alone. Only a power cut of a majority
  // is exempt.
  const rulesOutEarlyStart = refuses || isAnyRunning || 2 * crashed > withSet.length + absent.length

  const isProven = hasAllWrites && rulesOutMajority && rulesOutLoneWriter && rulesOutEarlyStart
  const awaited = isProven ? [] : [...new Set([...set.members, ...absent])].filter(mayReturn)
  const isWhole = hasAllWrites && rulesOutLoneWriter
  const needsTakeover =
    refuses && hasVolumes && !isWhole && awaited.length === 0 && !fitsPowerCut(answers, listedCopies, set, syncsWrites)
  if (needsTakeover) awaited.push(...set.members.filter((name) => !listedCopies.some((listed) => listed.name === name)))
  return { set, awaited, isWhole, needsTakeover }
}

/**
 * Whether a power cut alone can explain what is missing from the members' answers. If power was
 * lost just after the in-sync set or the primary changed, even healthy volumes can lack the copies
 * that the set lists.
 */
function fitsPowerCut(
  answers: readonly Answer[],
  listedCopies: readonly Answer[],
  set: InSyncSet,
  syncsWrites: boolean,
): boolean {
  const hasNewVolume = set.members.some((member) => !answers.find(({ name }) => name === member)?.inSync)
  // After one member of the set left, another may have become primary without a majority. Only that
  // primary's volume would record this, and it may be the volume that was replaced.
  if (hasNewVolume && listedCopies.some(({ since }) => since === 'left')) return false
  let last = set.term
  for (const { copy } of answers) if (copy !== null && compareTerms(copy.term, last) > 0) last = copy.term
  const isRecent = (copy: Copy | null): boolean =>
    copy?.isComplete === true && lagMs(copy, last, set) <= CURRENT_ON_DISK_MS
  const ofPrimary = answers.find(({ name }) => name === last.name)?.copy ?? null
  if (isRecent(ofPrimary)) return true
  // A primary delays writes while its volume is behind. So if the volume has not even recorded the
  // primary's term, that term had only just begun. In the first seconds of a store, that volume
  // may have recorded nothing at all, and so look new, unless it syncs every write.
  const { source, ms: foundedMs } = last.history
  const knownMs = Math.max(set.ms, ...answers.map(({ copy }) => copy?.position.ms ?? 0))
  const isNewCluster = !syncsWrites && source === null && knownMs - foundedMs <= CURRENT_ON_DISK_MS
  const hasJustBegun = (isNewCluster || !hasNewVolume) && ofPrimary?.term.name !== last.name
  return hasJustBegun && answers.some(({ copy, since }) => since === 'crashed' && isRecent(copy))
}

/** How far the copy is behind the set. The time without a primary before `last` does not count. */
function lagMs({ position, term }: Copy, last: Term, set: InSyncSet): number {
  const { fork, ms: failoverMs } = last.history
  return sameHistory(term, last) ? set.ms - position.ms : Math.max(fork.ms - position.ms, set.ms - failoverMs)
}

/**
 * Returns the copies from which an operator's takeover chooses. The copies of the in-sync set's
 * members qualify even if their files have a gap. A complete copy that predates the set qualifies
 * too, unless a member of the set is more than `CURRENT_ON_DISK_MS` ahead of it. A smaller lead is
 * not worth a copy that can lack keys of any age.
 */
export function takeoverCandidates(offers: readonly Offer[], set: InSyncSet | null): readonly Offer[] {
  const listed = offers.filter(({ name }) => set?.members.includes(name))
  if (set === null || listed.length === 0) return offers
  const isOvertaken = (copy: Copy): boolean => {
    const position = { ...copy.position, ms: copy.position.ms + CURRENT_ON_DISK_MS }
    return listed.some((other) => compareCopies({ ...other.copy, isComplete: true }, { ...copy, position }) > 0)
  }
  return offers.filter(({ name, copy }) =>
    copy.isComplete ? holds(copy, set, compareTerms) || !isOvertaken(copy) : set.members.includes(name),
  )
}

/**
 * Orders the copies of a store. The result is positive if a failover should prefer `a` to `b`.
 * Each history of a store begins with all confirmed writes of the earlier ones.
 */
export function compareCopies(a: Copy, b: Copy): number {
  return (
    Number(a.isComplete) - Number(b.isComplete) ||
    (sameHistory(a.term, b.term) ? compareStamps(a.position, b.position) : compareTerms(a.term, b.term))
  )
}

/**
 * Whether a primary may confirm a write to its client under this set. `replicas` are the in-sync
 * replicas that have acknowledged the write.
 */
export function mayConfirm({ members }: InSyncSet, replicas: readonly string[]): boolean {
  return members.length === 1 || replicas.some((name) => members.includes(name))
}

/**
 * Whether the primary must sync a write to its volume before it confirms the write under this set.
 * If the set lists no replica, a failover relies on that volume alone, and discards partial copies.
 */
export function mustSync({ members }: InSyncSet): boolean {
  return members.length < 2
}

/** Whether the copy is still the one that the set lists, and not an emptied or an outdated one. */
function holds({ isComplete, position, term }: Copy, set: InSyncSet, order: typeof compareHistories): boolean {
  return isComplete && (sameHistory(term, set.term) ? compareStamps(position, set) : order(term, set.term)) >= 0
}

function laterSet(a: InSyncSet | null, b: InSyncSet, order: typeof compareHistories): InSyncSet {
  return a !== null && (sameHistory(a.term, b.term) ? compareStamps(a, b) : order(a.term, b.term)) >= 0 ? a : b
}
