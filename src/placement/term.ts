/**
 * A term says which member is primary of a slot, similar to the config epoch of Redis Cluster. It
 * has the member's identity, the timestamp at which the member took the slot, and a rank, which
 * depends mainly on whether the member saw a majority at that time.
 *
 * If two terms compete for a slot, the higher rank wins. Ties go to the term whose history began
 * later, then to the later timestamp, and then to the larger member name. All members therefore
 * prefer the same term.
 */

import * as proto from '../generated/peer.ts'
import type { ByteReader, ByteWriter } from '../lib/bytes.ts'
import { decode, encode, required, shortText } from '../lib/protobuf.ts'
import { processFromProto, stampFromProto } from '../model/proto-values.ts'
import { compareStamps, type Stamp } from '../model/version.ts'

interface Process {
  readonly name: string
  readonly generation: number
}

/**
 * A history is the sequence of writes to a slot that begins with a failover, like a replication ID
 * in Redis. A planned transfer of the slot continues the history. A history is identified by the
 * timestamp of its failover, and by the name of the member that became primary then (`founder`).
 */
export interface History extends Stamp {
  readonly founder: string
  /**
   * The slot's former primary. The failover that began this history used a copy of that primary's
   * data. `null` if the slot started empty.
   */
  readonly source: Process | null
  /**
   * The point at which this history split from the previous one: the replication position of the
   * copy that the failover used. Writes that the former primary made after this position are not
   * part of this history.
   */
  readonly fork: Stamp
  /**
   * The rank that this history inherits from the copy that it began with, as computed by
   * `quorumStampMsOf` for that copy's term. Terms taken without a quorum are ranked by this value.
   * 0 if the slot started empty.
   */
  readonly inheritedStampMs: number
  /**
   * The timestamp in ms of the last quorum term that this history's data comes from, or 0 if there
   * is none. See `quorumTermMsOf`.
   */
  readonly inheritedTermMs: number
}

export interface Term extends Stamp {
  readonly name: string
  /**
   * The generation of the process that took the slot. A member gets a new generation when it
   * restarts, so it does not inherit the slots of its earlier process.
   */
  readonly generation: number
  /**
   * Whether the term is backed by a majority of the members. The flag is set in a failover, or
   * later when the primary raises its rank (`stability.ts`). A planned transfer inherits it.
   */
  readonly hasQuorum: boolean
  readonly history: History
  /**
   * The former primary, which handed the slot over with all its entries in a planned transfer. If a
   * primary has raised its rank, this is the primary itself. If it has reverted a transfer, this is
   * the target of that transfer. Absent if the term began with a failover.
   */
  readonly from?: Process
}

/** The generation of a ballot. No process has it. */
export const NO_GENERATION = 0

/**
 * Returns the ballot for a term, as in the first phase of Paxos. A ballot ranks directly below its
 * term and names no process. So a member that adopts it follows no lower term any more, and the
 * slot has no primary.
 */
export function ballotOf(term: Term): Term {
  return { ...term, generation: NO_GENERATION }
}

export function isBallot({ generation }: Term): boolean {
  return generation === NO_GENERATION
}

/** Positive if the term `a` wins over `b`. `null` loses against any term. */
export function compareTerms(a: Term | null, b: Term | null): number {
  if (a === b) return 0
  if (a === null) return -1
  if (b === null) return 1
  return (
    compareRanks(a, b) ||
    compareAges(a, b) ||
    (a.name < b.name ? -1 : a.name > b.name ? 1 : a.generation - b.generation)
  )
}

/**
 * Compares the ranks of two terms, and returns a positive number if `a` ranks higher. A quorum term
 * ranks by the start of its history, and then by its own timestamp. A minority term ranks directly
 * below the last quorum term that its data comes from, and thus above all quorum terms before that
 * one.
 */
export function compareRanks(a: Term, b: Term): number {
  return (
    quorumStampMsOf(a) - quorumStampMsOf(b) ||
    quorumTermMsOf(a) - quorumTermMsOf(b) ||
    Number(a.hasQuorum) - Number(b.hasQuorum)
  )
}

/**
 * Returns the fields by which a new history inherits the rank of `term`. `null` stands for a slot
 * that starts empty.
 */
export function inheritRank(term: Term | null): Pick<History, 'inheritedStampMs' | 'inheritedTermMs'> {
  if (term === null) return { inheritedStampMs: 0, inheritedTermMs: 0 }
  return { inheritedStampMs: quorumStampMsOf(term), inheritedTermMs: quorumTermMsOf(term) }
}

/**
 * Returns the time by which terms are ranked, in ms of the hybrid logical clock. For a term that
 * was taken with a quorum, this is the time of the failover that began its history. A term without
 * a quorum inherits the value from the copy that its history began with.
 */
function quorumStampMsOf({ hasQuorum, history }: Term): number {
  return hasQuorum ? history.ms : history.inheritedStampMs
}

/**
 * Returns the timestamp in ms of the term itself if it has a quorum, and otherwise that of the last
 * quorum term that its data comes from. Earlier terms of that history were given up in planned
 * transfers. A member that has missed a transfer must not bring such a term back, because its
 * primary may no longer have the data.
 */
function quorumTermMsOf({ hasQuorum, history, ms }: Term): number {
  return hasQuorum ? ms : history.inheritedTermMs
}

/**
 * Returns a positive number if the term `a` is later than `b`. The times of the failovers that
 * began their histories are compared first, and the terms' own timestamps only after that.
 * Otherwise, a planned transfer on the minority side of a partition could count as later than the
 * failover on the majority side.
 */
export function compareAges(a: Term, b: Term): number {
  return compareHistories(a, b) || compareStamps(a, b)
}

/** Returns a positive number if the history of `a` began later than that of `b`. */
export function compareHistories({ history: a }: Term, { history: b }: Term): number {
  return compareStamps(a, b) || (a.founder < b.founder ? -1 : a.founder > b.founder ? 1 : 0)
}

export function sameHistory({ history: a }: Term, { history: b }: Term): boolean {
  return a === b || (compareStamps(a, b) === 0 && a.founder === b.founder)
}

export function sameTerm(a: Term | null, b: Term | null): boolean {
  return a === b || compareTerms(a, b) === 0
}

/**
 * Limits for the cache of recently used terms: the number of distinct timestamps (in ms), and the
 * number of terms for each timestamp. Decoding a term returns the cached object, because thousands
 * of slots share a term and identical objects compare faster. A large cluster has thousands of
 * terms.
 */
const MAX_RECENT_TIMES = 4096
const MAX_TERMS_OF_A_TIME = 64
const recent = new Map<number, Term[]>()

function remember(term: Term): void {
  const terms = recent.get(term.ms)
  if (terms === undefined) {
    if (recent.size >= MAX_RECENT_TIMES) recent.delete(recent.keys().next().value as number)
    recent.set(term.ms, [term])
  } else if (!terms.includes(term) && terms.push(term) > MAX_TERMS_OF_A_TIME) terms.shift()
}

/** Writes a term into a message that is encoded by hand: u32 length | `Term` of `peer.proto`. */
export function encodeTerm(writer: ByteWriter, term: Term): void {
  writer.block(encode(proto.Term, termToProto(term)))
}

/** Throws a `MalformedError` if the bytes are invalid. */
export function decodeTerm(reader: ByteReader): Term {
  return termFromProto(decode(proto.Term, reader.block()))
}

export function termToProto(term: Term): proto.Term {
  remember(term)
  const { hasQuorum, history, from } = term
  return { stamp: term, primary: term, hasQuorum, history: historyToProto(history), from }
}

function historyToProto(history: History): proto.History {
  const { founder, fork, inheritedStampMs, inheritedTermMs, source } = history
  return { stamp: history, founder, fork, inheritedStampMs, inheritedTermMs, source: source ?? undefined }
}

function historyFromProto(history: proto.History): History {
  const { ms, counter } = stampFromProto(history.stamp)
  return {
    ms,
    counter,
    founder: shortText(history.founder),
    fork: stampFromProto(history.fork),
    inheritedStampMs: history.inheritedStampMs,
    inheritedTermMs: history.inheritedTermMs,
    source: history.source === undefined ? null : processFromProto(history.source),
  }
}

/** Throws a `MalformedError` if the term is missing or invalid. */
export function termFromProto(field: proto.Term | undefined): Term {
  const message = required(field, 'a term')
  const { hasQuorum } = message
  const { ms, counter } = stampFromProto(message.stamp)
  const { name, generation } = processFromProto(message.primary)
  const history = historyFromProto(required(message.history, 'a history'))
  const from = message.from && processFromProto(message.from)
  const own = { ms, counter, generation, hasQuorum, name, history }
  const term: Term = from === undefined ? own : { ...own, from }
  // Two members that transfer slots to the same member in the same millisecond can create different
  // terms that compare as equal. So a cached term is reused only if it also has the same former
  // primary and the same history.
  const hasSameSource = (other: Term): boolean =>
    other.from?.name === from?.name &&
    other.from?.generation === from?.generation &&
    sameHistory(other, term) &&
    compareStamps(other.history.fork, history.fork) === 0
  const known = recent.get(ms)?.find((other) => sameTerm(other, term) && hasSameSource(other))
  if (known !== undefined) return known
  remember(term)
  return term
}
