/**
 * Term: the ownership of a slot, similar to the config epoch of Redis Cluster. A term has the stamp
 * at which a member took the slot, the member's identity, and a rank. The higher rank wins, then
 * the later history, the later stamp and the larger name. All members therefore prefer the same
 * term.
 */
import type { ByteReader, ByteWriter } from '../lib/bytes.ts'
import { decodeStamp, encodeStamp } from '../model/stamp-codec.ts'
import { compareStamps, type Stamp } from '../model/version.ts'

interface Process {
  readonly name: string
  readonly generation: number
}

/**
 * The sequence of writes that a failover begins, like the replication ID of Redis. A transfer
 * continues it. The stamp and `founder` are those of its first term.
 */
export interface History extends Stamp {
  readonly founder: string
  /** The primary whose copy the history began with. `null` if it began empty. */
  readonly source: Process | null
  /**
   * The position of the copy that the history began with. Later writes of `source` are not part of
   * this history.
   */
  readonly fork: Stamp
  /**
   * A copy with a term of a higher rank replaces this history if its position is well beyond this
   * stamp time. This is the time of the fork, or for a provisional history that of its last
   * complete copy.
   */
  readonly baseStampMs: number
  /** The `quorumStampMsOf` of the term whose copy the history began with. 0 if it began empty. */
  readonly inheritedStampMs: number
}

export interface Term extends Stamp {
  readonly name: string
  /**
   * The generation of the process that took the slot. A restarted member has a new one, so it owns
   * nothing.
   */
  readonly generation: number
  /** Whether the member saw a majority of the expected members when it took the term. */
  readonly hasQuorum: boolean
  /**
   * Whether the term was taken while an absent member may have had a better copy of entries that
   * may not be evicted. Such a term loses against all others.
   */
  readonly isProvisional: boolean
  readonly history: History
  /** The process that transferred the slot with all its entries. Absent after a failover. */
  readonly from?: Process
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
 * A provisional term ranks below all others. Then the term that goes back to the later failover by
 * a majority ranks higher: if a majority shrinks to a minority, it must still beat the primary that
 * it has replaced. Then a quorum term ranks above a minority term.
 */
export function compareRanks(a: Term, b: Term): number {
  return (
    Number(b.isProvisional) - Number(a.isProvisional) ||
    quorumStampMsOf(a) - quorumStampMsOf(b) ||
    Number(a.hasQuorum) - Number(b.hasQuorum)
  )
}

/** When the latest history with a quorum term began that `term` goes back to, in stamp time. */
export function quorumStampMsOf({ hasQuorum, history }: Term): number {
  return hasQuorum ? history.ms : history.inheritedStampMs
}

/**
 * Positive if `a` is later than `b`. The start of the history is compared first, because a transfer
 * on the smaller side of a partition must not overtake the failover of the majority.
 */
export function compareAges(a: Term, b: Term): number {
  const [one, other] = [a.history.founder, b.history.founder]
  return compareStamps(a.history, b.history) || (one < other ? -1 : one > other ? 1 : compareStamps(a, b))
}

export function sameHistory({ history: a }: Term, { history: b }: Term): boolean {
  return a === b || (compareStamps(a, b) === 0 && a.founder === b.founder)
}

export function sameTerm(a: Term | null, b: Term | null): boolean {
  return a === b || compareTerms(a, b) === 0
}

/**
 * Limits for the cache of recently used terms, by the ms of their stamp. Decoding returns the
 * cached object, because thousands of slots share a term and identical objects compare faster. A
 * large cluster has thousands of terms.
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

const HAS_QUORUM = 1
const IS_PROVISIONAL = 2

export function encodeTerm(writer: ByteWriter, term: Term): void {
  remember(term)
  const { history } = term
  const flags = (term.hasQuorum ? HAS_QUORUM : 0) | (term.isProvisional ? IS_PROVISIONAL : 0)
  encodeStamp(writer, term).u48(term.generation).u8(flags).text(term.name)
  encodeProcess(writer, term.from ?? null)
  encodeStamp(encodeStamp(writer, history).text(history.founder), history.fork).u48(history.baseStampMs)
  encodeProcess(writer.u48(history.inheritedStampMs), history.source)
}

function encodeProcess(writer: ByteWriter, process: Process | null): void {
  writer.text(process?.name ?? '')
  if (process !== null) writer.u48(process.generation)
}

function decodeProcess(reader: ByteReader): Process | null {
  const name = reader.text()
  return name === '' ? null : { name, generation: reader.u48() }
}

/** Throws a `MalformedError` if the bytes are invalid. */
export function decodeTerm(reader: ByteReader): Term {
  const { ms, counter } = decodeStamp(reader)
  const [generation, flags, name, from] = [reader.u48(), reader.u8(), reader.text(), decodeProcess(reader)]
  const [began, founder, fork] = [decodeStamp(reader), reader.text(), decodeStamp(reader)]
  const [baseStampMs, inheritedStampMs] = [reader.u48(), reader.u48()]
  const history = { ...began, founder, fork, baseStampMs, inheritedStampMs, source: decodeProcess(reader) }
  const [hasQuorum, isProvisional] = [(flags & HAS_QUORUM) !== 0, (flags & IS_PROVISIONAL) !== 0]
  const own = { ms, counter, generation, hasQuorum, isProvisional, name, history }
  const term: Term = from === null ? own : { ...own, from }
  // Two members that transfer slots in the same millisecond can create equal terms, so a cached
  // term must also have the same origin.
  const hasSameSource = (other: Term): boolean =>
    other.from?.name === from?.name && other.from?.generation === from?.generation && sameHistory(other, term)
  const known = recent.get(ms)?.find((other) => sameTerm(other, term) && hasSameSource(other))
  if (known !== undefined) return known
  remember(term)
  return term
}
