/**
 * Changes: the writes of one key in the order of their execution, and which of them each state of
 * the key accounts for.
 *
 * A SET or DEL accounts for all earlier changes, because it has replaced them. Any other write
 * accounts for itself and for what the state that it found accounts for. A missing key accounts for
 * what the deletions so far account for. Sets of changes are the bits of a `bigint`.
 */
import { formatVersion } from '../../../../src/model/version.ts'
import { DEL } from './commands.ts'
import type { KeyHistory, Request, Write } from './history.ts'

export interface Change {
  readonly request: Request
  /** `null` for a SET or DEL that was acknowledged and stored nothing. */
  readonly write: Write | null
  /** Without a write: when the request was sent. */
  readonly atMs: number
  readonly bit: bigint
  /** This is the execution that the client got the response of. */
  readonly isAcknowledged: boolean
  /** The change that created the value: a SET, a DEL, or a write that found the key missing. */
  base: Change
  /** This change, and those from which it derives. */
  lineage: bigint
  accounts: bigint
  /** When a client first knew of it. */
  knownMs: number
}

/** What a request has found. */
export interface State {
  /** `null`: the key was missing. */
  readonly value: Change | null
  /** The latest time at which the request can have found it. */
  readonly atMs: number
}

export class Changes {
  readonly all: readonly Change[]

  constructor({ requests, writes }: KeyHistory) {
    const answered = (write: Write): boolean => write.request.response?.version === formatVersion(write.version)
    const idle = requests.filter(
      (request) =>
        request.command.effect === 'replace' &&
        request.fate === 'acknowledged' &&
        !writes.some((write) => write.request === request && answered(write)),
    )
    this.all = [
      ...writes.map((write) => ({ request: write.request, write, atMs: write.atMs, isAcknowledged: answered(write) })),
      ...idle.map((request) => ({ request, write: null, atMs: request.fromMs, isAcknowledged: true })),
    ]
      .sort((a, b) => a.atMs - b.atMs)
      .map((part, i) => {
        const bit = 1n << BigInt(i)
        const knownMs = part.isAcknowledged ? part.request.toMs : Number.POSITIVE_INFINITY
        const change = { ...part, bit, lineage: bit, accounts: bit, knownMs } as Change
        change.base = change
        return change
      })
    for (const change of this.all) this.#link(change)
  }

  of(write: Write): Change {
    return this.all.find((change) => change.write === write) as Change
  }

  /** The state that a write has found. */
  before({ found, atMs }: Write): State {
    return { value: found === null ? null : this.of(found), atMs }
  }

  accountsOf({ value, atMs }: State): bigint {
    return value?.accounts ?? this.deletionsUntil(atMs).reduce((bits, { accounts }) => bits | accounts, 0n)
  }

  deletionsUntil(atMs: number): Change[] {
    return this.all.filter((change) => change.atMs < atMs && isDeletion(change))
  }

  among(bits: bigint): Change[] {
    return this.all.filter(({ bit }) => (bits & bit) !== 0n)
  }

  #link(change: Change): void {
    const { write, bit, request } = change
    if (write === null) return
    if (request.command.effect === 'replace') {
      change.accounts |= bit - 1n
      return
    }
    const before = this.before(write)
    change.accounts |= this.accountsOf(before)
    change.lineage |= before.value?.lineage ?? 0n
    change.base = before.value?.base ?? change
  }
}

function isDeletion({ request, write }: Change): boolean {
  return write === null ? request.command === DEL : write.content === null
}

/** Whether the value was built from a missing key. */
export function isFromMissing({ base }: Change): boolean {
  return base.request.command.effect === 'derive'
}

export function isConfirmed({ isAcknowledged, request }: Change): boolean {
  return isAcknowledged && request.isConfirmed
}
