/**
 * Commit records: what this member keeps as a witness of other members' commits
 * (`holder/commit.ts`). A commit is decided once any witness has accepted its whole record.
 *
 * Before a member concludes that a commit was not decided, it seals the commit at every possible
 * witness. A sealed commit is never accepted, however late its record arrives.
 */
import type { CommitRecord, RecordedCall, RecoveredCall } from '../../../generated/peer.ts'
import { coalesced } from '../../../lib/clock.ts'
import type { Context } from '../../context.ts'
import { LOCK_MS, RECORD_MS } from '../../options.ts'
import { RECORD } from '../../remote/lock-calls.ts'
import type { OwnCalls } from '../own-calls.ts'
import { holderOf } from './lock-table.ts'

interface Kept {
  readonly calls: RecordedCall[]
  readonly sinceMs: number
  isDecided: boolean
}

/** Names the share of one primary in commit marks. */
export function shareName(primary: string, id: string): string {
  return `${primary} ${id}`
}

export class CommitRecords {
  readonly #context: Context
  readonly #records = new Map<string, Kept>()
  /** The IDs of sealed commits and the names of lost primaries, with the end of their seal. */
  readonly #sealedUntilMs = new Map<string, number>()
  readonly #expireLater: () => void

  constructor(context: Context, calls: OwnCalls) {
    this.#context = context
    this.#expireLater = coalesced(context.clock, RECORD_MS / 4, () => this.#expire())
    calls.handle(RECORD, (record, respond) => respond(this.#store(record) ? undefined : 'refused'))
  }

  /** Stores the encoded record that came with a share. Returns false if the commit is sealed. */
  accept(record: Buffer): boolean {
    return this.#store(RECORD.request.decode(record))
  }

  append(id: string, call: RecordedCall): void {
    this.#records.get(id)?.calls.push(call)
  }

  isDecided(id: string): boolean {
    return this.#records.get(id)?.isDecided === true
  }

  seal(id: string): void {
    this.#sealedUntilMs.set(id, this.#context.clock.now() + RECORD_MS)
    this.#expireLater()
  }

  /** Seals the commits that need a lost primary. Later, gossip tells this member of the loss. */
  sealPrimary(name: string): void {
    this.#sealedUntilMs.set(name, this.#context.clock.now() + LOCK_MS)
    for (const [id, { calls }] of this.#records) if (calls.some(({ primary }) => primary === name)) this.seal(id)
    this.#expireLater()
  }

  /** Returns the calls for a primary in the decided record `wanted`, or in all if that is empty. */
  callsFor(primary: string, wanted: string): RecoveredCall[] {
    const nowMs = this.#context.clock.now()
    return [...this.#records].flatMap(([id, { calls, sinceMs, isDecided }]) => {
      const ageMs = nowMs - sinceMs
      if (!isDecided || ageMs > RECORD_MS || (wanted !== '' && id !== wanted)) return []
      return calls.filter((call) => call.primary === primary).map((call) => ({ id, ageMs, call }))
    })
  }

  #store({ id, calls, decides, finished }: CommitRecord): boolean {
    for (const old of finished) this.#records.delete(old)
    if (id === '') return true
    if (this.#isSealed(id) || this.#isLost(holderOf(id)) || calls.some(({ primary }) => this.#isLost(primary)))
      return false
    const record = this.#records.getOrInsert(id, { calls: [], sinceMs: this.#context.clock.now(), isDecided: false })
    for (const call of calls) record.calls.push(call)
    record.isDecided = decides
    this.#expireLater()
    return true
  }

  #isSealed(name: string): boolean {
    return (this.#sealedUntilMs.get(name) ?? Number.NEGATIVE_INFINITY) > this.#context.clock.cachedNow()
  }

  #isLost(member: string): boolean {
    const { name, ownership } = this.#context
    return member !== name() && (this.#isSealed(member) || !ownership.otherMembers().includes(member))
  }

  #expire(): void {
    const nowMs = this.#context.clock.now()
    for (const [id, { sinceMs }] of this.#records) if (nowMs - sinceMs > RECORD_MS) this.#records.delete(id)
    for (const [name, untilMs] of this.#sealedUntilMs) if (nowMs > untilMs) this.#sealedUntilMs.delete(name)
    if (this.#records.size + this.#sealedUntilMs.size > 0) this.#expireLater()
  }
}
