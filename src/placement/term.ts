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
 * A history is the sequence of writes to a slot that begins with a failover, like a replication ID
 * in Redis. A planned transfer of the slot continues the history. The stamp and `founder` are the
 * stamp and the owner of the history's first term.
 */
export interface History extends Stamp {
  readonly founder: string
  /** The primary whose copy the history began with. `null` if it began empty. */
  readonly source: Process | null
  /**
   * The replication position of the copy that the history began with. Writes that the former
   * primary (`source`) made after this position are not part of the history.
   */
  readonly fork: Stamp
  /**
   * The stamp time up to which this history includes the writes of earlier primaries. A copy with a
   * higher-ranked term replaces this history if it has writes from well after this time. It is the
   * time of the fork, or for a provisional history the position of the last complete copy.
   */
  readonly baseStampMs: number
  /** The `quorumStampMsOf` of the term whose copy the history began with. 0 if it began empty. */
  readonly inheritedStampMs: number
}

export interface Term extends Stamp {
  readonly name: string
  /**
   * The generation of the process that took the slot. A member gets a new generation when it
   * restarts, so it does not inherit the slots of its earlier process.
   */
  readonly generation: number
  /** Whether the member saw a majority of the expected members when it took the term. */
  readonly hasQuorum: boolean
  /**
   * Whether the term was taken while an absent member may have had a better copy of the slot, with
   * entries that the eviction policy protects. A provisional term loses against every term that is
   * not provisional.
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
 * Compares the ranks of two terms, and returns a positive number if `a` ranks higher. A provisional
 * term ranks below all others. Apart from that, a term taken with a quorum ranks above a term taken
 * in a minority.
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
 * Returns a positive number if the term `a` is later than `b`. The starts of their histories are
 * compared first. Otherwise a slot transfer on the smaller side of a partition would count as later
 * than the majority's failover.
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
 * Limits for the cache of recently used terms, which is keyed by the millisecond of a term's stamp.
 * Decoding returns the cached object, because thousands of slots share a term and identical objects
 * compare faster. A large cluster has thousands of terms.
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
  // Two members that transfer slots in the same millisecond can create terms that compare as equal.
  // So a cached term is reused only if it also has the same former owner and the same history.
  const hasSameSource = (other: Term): boolean =>
    other.from?.name === from?.name && other.from?.generation === from?.generation && sameHistory(other, term)
  const known = recent.get(ms)?.find((other) => sameTerm(other, term) && hasSameSource(other))
  if (known !== undefined) return known
  remember(term)
  return term
}
