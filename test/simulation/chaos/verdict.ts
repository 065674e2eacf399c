/** The verdict of a run: the invariants, and their violations. */

/** By name: what each run checks. */
export const INVARIANTS = {
  'members converge': 'after the last fault, all members agree in bounded time on membership and slot owners',
  'deposed primaries stop': 'no member executes requests under a term after it has seen a higher one',
  'transfers keep one primary': 'a slot that is transferred never has two primaries',
  'one primary per slot': 'a slot has one primary unless members are partitioned or paused',
  'minorities wait': 'a member in a minority takes over a slot no sooner than 5 s after it has lost its primary',
  'minority terms end': 'when all members see each other again, quorum terms replace the minority terms',
  'refuse leaves one writer': 'with partition=refuse, two members never accept writes for one slot at the same time',
  'minorities refuse writes': 'with partition=refuse, a minority of the expected members accepts no write after 1 s',
  'stores outlive a member':
    'if one of three running members with complete copies is lost for good, and nothing else happens, a store accepts writes again without an operator',
  'new members ask first': 'a new member does not take a slot that belongs to a member it has not met yet',
  'minorities remove no pod': 'a member in a minority takes no pod out of the Service',
  'running pods are in the Service': 'a pod whose member runs has its label again in seconds, if the API is available',
  'copies converge': 'after the last fault, all in-sync copies become equal in bounded time, including tombstones',
  'in-sync copies are equal':
    'an in-sync copy has exactly the entries that its primary had at that position of the stream, unless they expired or were invalidated',
  'in-sync copies are current':
    'an in-sync copy has every entry that is older than the longest allowed silence of its stream',
  'histories are linearizable': 'while no fault touches a slot, the requests for its keys take effect one at a time',
  'ack=replica survives': 'a write that was acknowledged with ack=replica, or confirmed by WAIT, survives any crash',
  'deleted stays deleted': 'a value that was deleted or replaced does not return, nor does anything derived from it',
  'values stay whole': 'after a partition, a value has all acknowledged changes or is missing, unless it is protected',
  'crashes undo little': 'a kill undoes no acknowledged write, a lost node the last moments, and a broken link 3 s',
  'stale reads keep their limit': 'a read with max-stale has every write that is older than its limit',
  'clients read their own writes': 'a read with max-stale has every write that its member had acknowledged before',
  'elements are popped once': 'no two clients pop the same element, unless a partition or a crash undid the first pop',
  'synced writes survive':
    'with volumes, a write or deletion that is two seconds old survives power cuts, also of all members',
  'restarts lose no key':
    'with volumes, planned stops and starts in any order lose no key, and bring no old value back',
  'foreign volumes are refused': 'no member reads the volume of another one',
  'expired stays expired': 'no read returns an expired value',
  'flushed stays flushed': 'no read returns a value that was acknowledged before a flush or an invalidation began',
  'planned changes keep replicas': 'during planned changes, replicas acknowledge every write that asks for it',
  'planned changes lose nothing':
    'during planned changes, no request fails, no read is stale and no write is lost unless its primary evicts it',
  'overlaps lose nothing':
    'if updates, drains and deletions overlap, no key is lost, and with three pods or more no request fails',
  'stops end in time': 'no deleted pod is still running at the end of its grace period',
  'no phantom writes':
    'every value was written by a client, a refused write has no effect, and no write is executed twice',
  'transactions are atomic': 'no request sees a part of a transaction over several slots, and no update is lost',
  'copies have whole transactions': 'no copy that may answer a request has a part of a transaction in one slot',
  'requests take one instant': 'with --several-keys: without a fault, one server could have given the same replies',
  'interrupted requests end whole':
    'with --several-keys: after a kill or a pause, a request is whole or absent, runs once and replaces no newer write',
  'requests succeed': 'with --several-keys: each request gets a reply, and an error only after a kill or a pause',
  'scripts are atomic': 'no script is executed twice or in part, and no request sees a part of one',
  'pipelines keep their order': 'the commands of a connection on one slot, and its messages, take effect in order',
  'collections keep changes': 'no acknowledged change of a list, hash or string is lost or applied twice',
  'one lease at a time':
    'a key gets no second lease before the first has ended, except on the other side of a partition',
  'leases end': 'after its time, a lease accepts no value and keeps no other client from computing one',
  'fills are current': 'no value that was computed before a deletion or an invalidation is read after it',
  'near caches are current':
    'no client that tracks or watches its keys keeps an old value for much longer than a second',
  'copies are replaced first': 'a copy is deleted only after all assigned members are in sync',
  'surplus replicas are released': 'after all faults, no slot keeps more replicas than configured',
  'only primaries evict': 'no member evicts an entry or a tombstone of a slot that it is not the primary of',
  'policies protect entries': 'noeviction evicts no entry, and a volatile policy none without an expiry',
  'stores become full': 'in a full plan, every member evicts before the first fault, or noeviction refuses a write',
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

export interface Outcome {
  readonly seed: number
  readonly violations: readonly Violation[]
  readonly failed: boolean
  /** The violations in words, a line each. */
  readonly story: readonly string[]
  readonly plan: string
  /** The same for each run of the seed with the same code. */
  readonly trace: string
  readonly events: number
  readonly virtualMs: number
  /** How requests ended. */
  readonly answers: Readonly<Record<string, number>>
  /** How often each exemption was needed. */
  readonly exemptions: Readonly<Partial<Record<string, number>>>
}

/** For each invariant. Later violations usually have the same cause. */
const MAX_KEPT = 10

export class Verdict {
  readonly violations: Violation[] = []
  readonly #counts = new Map<Invariant, number>()
  readonly #now: () => number
  readonly #open: (Violation & { readonly isExempt: () => boolean })[] = []

  constructor(now: () => number) {
    this.#now = now
  }

  get failed(): boolean {
    return this.violations.length > 0
  }

  broken(invariant: Invariant, what: string, atMs: number = this.#now()): void {
    const count = this.#counts.get(invariant) ?? 0
    this.#counts.set(invariant, count + 1)
    if (count < MAX_KEPT) this.violations.push({ invariant, atMs, what })
  }

  /** A violation, unless an exemption covers it. That is known only at the end of the run. */
  brokenUnless(isExempt: () => boolean, invariant: Invariant, what: string): void {
    this.#open.push({ invariant, atMs: this.#now(), what, isExempt })
  }

  /** The run has ended. */
  close(): void {
    for (const { invariant, atMs, what, isExempt } of this.#open.splice(0))
      if (!isExempt()) this.broken(invariant, what, atMs)
    this.violations.sort((a, b) => a.atMs - b.atMs)
  }

  describe(): string[] {
    return this.violations.map(({ invariant, atMs, what }) => `${(atMs / 1000).toFixed(3)} s ${invariant}: ${what}`)
  }
}
