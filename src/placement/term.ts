/**
 * Term: the ownership of a slot, similar to the config epoch of Redis Cluster. A term has the stamp
 * at which a member took the slot, the member's identity, and whether it saw a majority then. A
 * quorum term wins over a minority term, then the later stamp wins, then the larger name. All
 * members therefore prefer the same term.
 */
import type { ByteReader, ByteWriter } from '../lib/bytes.ts'
import { decodeStamp } from '../model/stamp-codec.ts'
import { compareStamps, type Stamp } from '../model/version.ts'

export interface Term extends Stamp {
  readonly name: string
  /** The process that took the slot. A restarted member owns nothing. */
  readonly generation: number
  readonly hasQuorum: boolean
  /** The process that passed the slot on with all its entries. Absent after a failover. */
  readonly from?: { readonly name: string; readonly generation: number }
}

/** Positive if `a` wins. `null` loses against any term. */
export function compareTerms(a: Term | null, b: Term | null): number {
  if (a === b) return 0
  if (a === null) return -1
  if (b === null) return 1
  if (a.hasQuorum !== b.hasQuorum) return a.hasQuorum ? 1 : -1
  return compareStamps(a, b) || (a.name < b.name ? -1 : a.name > b.name ? 1 : a.generation - b.generation)
}

export function sameTerm(a: Term | null, b: Term | null): boolean {
  return a === b || compareTerms(a, b) === 0
}

/**
 * Recently decoded terms by their time, oldest first. Thousands of slots share a term, and equal
 * objects are compared faster. A large cluster has thousands of terms.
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

export function encodeTerm(writer: ByteWriter, term: Term): void {
  remember(term)
  writer
    .u48(term.ms)
    .u16(term.counter)
    .u48(term.generation)
    .u8(term.hasQuorum ? 1 : 0)
    .text(term.name)
    .text(term.from?.name ?? '')
  if (term.from !== undefined) writer.u48(term.from.generation)
}

/** Throws a `MalformedError`. */
export function decodeTerm(reader: ByteReader): Term {
  const { ms, counter } = decodeStamp(reader)
  const generation = reader.u48()
  const hasQuorum = reader.u8() === 1
  const own = { ms, counter, generation, hasQuorum, name: reader.text() }
  const name = reader.text()
  const term: Term = name === '' ? own : { ...own, from: { name, generation: reader.u48() } }
  // Two members that transfer slots in the same millisecond can create equal terms.
  const hasSameSource = ({ from }: Term): boolean =>
    from?.name === term.from?.name && from?.generation === term.from?.generation
  const known = recent.get(ms)?.find((other) => sameTerm(other, term) && hasSameSource(other))
  if (known !== undefined) return known
  remember(term)
  return term
}
