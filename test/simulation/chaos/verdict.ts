/** The verdict of a run: the invariants, and their violations. */

/** By name: what each run checks. */
export const INVARIANTS = {
  'members converge': 'after the last fault, all members agree in bounded time on membership and slot owners',
  'deposed primaries stop': 'no member executes requests under a term after it has seen a higher one',
  'transfers keep one primary': 'a slot that is transferred never has two primaries',
  'one primary per slot': 'a slot has one primary unless members are partitioned or paused',
  'minorities wait': 'a member in a minority takes over a slot no sooner than 5 s after it has lost its primary',
  'minority terms end': 'when all members see each other again, quorum terms replace the minority terms',
  'new members ask first': 'a new member does not take a slot that belongs to a member it has not met yet',
  'copies converge': 'after the last fault, all in-sync copies become equal in bounded time, including tombstones',
  'in-sync copies are current':
    'an in-sync copy has every entry that is older than the longest allowed silence of its stream',
  'ack=replica survives': 'a write that was acknowledged with ack=replica survives any single failure',
  'ack=replica survives partition and crash': 'the write also survives a failure during a partition or a failover',
  'deleted stays deleted': 'a key does not return after its deletion was acknowledged with ack=replica',
  'synced writes survive':
    'with volumes, a write or deletion that is two seconds old survives power cuts, also of all members',
  'foreign volumes are refused': 'no member reads the volume of another one',
  'abandoned writes lose': 'a write that its client has abandoned does not replace a later, acknowledged one',
  'expired stays expired': 'no read returns an expired value',
  'flushed stays flushed': 'no read returns a value that was acknowledged before a flush or an invalidation began',
  'deletions of missing keys are confirmed':
    'a deposed primary does not answer a deletion with ack=replica with "no such key"',
  'planned changes keep replicas': 'during planned changes, replicas acknowledge every write that asks for it',
  'planned changes lose nothing':
    'during planned changes, no request fails, no read is stale and no acknowledged write is lost',
  'no phantom writes':
    'every value was written by a client, a refused write has no effect, and no write is executed twice',
  'transactions are atomic': 'no request sees a part of a transaction over several slots, and no update is lost',
  'scripts are atomic': 'no script is executed twice or in part, and no request sees a part of one',
  'collections keep changes': 'no acknowledged change of a list or hash is lost or applied twice',
  'one lease at a time':
    'a key gets no second lease before the first has ended, except on the other side of a partition',
  'leases end': 'after its time, a lease accepts no value and keeps no other client from computing one',
  'fills are current': 'no value that was computed before a deletion or an invalidation is read after it',
  'near caches are current':
    'no client that tracks or watches its keys keeps an old value for much longer than a second',
  'copies are replaced first': 'a copy is deleted only after all assigned members have its entries',
  'eviction keeps copies in sync': 'a copy stays in sync when it evicts an entry, so that a full cache can be updated',
  'readiness is stable': 'a member that was ready stays ready until it stops',
  'queues are bounded': 'every queue stays below its limit, and is empty at the end',
} as const

export type Invariant = keyof typeof INVARIANTS

export interface Violation {
  readonly invariant: Invariant
  /** Virtual time. */
  readonly atMs: number
  readonly what: string
}

/** Later violations usually have the same cause. */
const MAX_KEPT = 50

export class Verdict {
  readonly violations: Violation[] = []
  readonly #now: () => number

  constructor(now: () => number) {
    this.#now = now
  }

  get failed(): boolean {
    return this.violations.length > 0
  }

  broken(invariant: Invariant, what: string): void {
    if (this.violations.length < MAX_KEPT) this.violations.push({ invariant, atMs: this.#now(), what })
  }

  describe(): string[] {
    return this.violations.map(({ invariant, atMs, what }) => `${(atMs / 1000).toFixed(3)} s ${invariant}: ${what}`)
  }
}
