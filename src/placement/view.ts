/**
 * The cluster view is one member's picture of the hash ring and of the live members. It determines
 * where the copies of each slot belong. A view is immutable, so a new one is created after each
 * change.
 *
 * With R replicas configured, the first R+1 members in the preference order of a slot are assigned
 * to it, whether they are live or not. The primary streams to all assigned members that are live
 * and not leaving. If there are fewer than R, the next live members get temporary copies. A primary
 * that is leaving has at least one replica, which can take over.
 */
import { Ring } from './ring.ts'

export interface Presence {
  readonly name: string
  readonly generation: number
  /** Whether the member is stopping, so that it gets no new slots. */
  readonly leaving: boolean
}

export interface ViewInput {
  readonly ringNames: Iterable<string>
  /** Members in the states alive and suspect, including this one. */
  readonly present: Iterable<Presence>
  /**
   * The members that are known to have ended, because their pod was deleted or they have left the
   * cluster. They need not be on the hash ring any more.
   */
  readonly confirmedGone: Iterable<string>
  /**
   * The members that were removed from the hash ring after a long absence, and may be running on
   * the other side of a partition. Default: none.
   */
  readonly missing?: Iterable<string>
  /**
   * The members that were removed from the hash ring after a long absence, but are expected to
   * return. Default: none.
   */
  readonly overdue?: Iterable<string>
  /** The absent members that are expected back soon (`awaited-members.ts`). Default: none. */
  readonly awaited?: Iterable<string>
  /**
   * Further members that discovery expects and that may be running, even if this member has never
   * met them. Default: none.
   */
  readonly expected?: Iterable<string>
  /**
   * Whether Kubernetes has removed the member in a scale-down. Such a member does not count when
   * the majority is computed. Default: false for all members.
   */
  readonly isScaledDown?: (name: string) => boolean
  /** The number of copies of a slot in addition to its primary. */
  readonly replicas: number
  /** Returns the last known zone of a member, or an empty string. Default: no zones. */
  readonly zoneOf?: (name: string) => string
  /**
   * The number of members that are running according to discovery. It can be higher than the number
   * in gossip, for example if a deleted pod's replacement has started but has not joined yet.
   */
  readonly runningCount?: number
}

const NOBODY: ReadonlySet<string> = new Set()

/**
 * How much of the cluster the local member sees. With `most`, it sees more than half of the members
 * that should exist, so its failovers create terms of the high (quorum) rank. With `few`, it sees
 * less than half of the members that it has met, so it delays its failovers, because a majority may
 * exist elsewhere. `half` is anything in between.
 */
export type Quorum = 'most' | 'half' | 'few'

export class ClusterView {
  readonly ring: Ring
  /** The ring as it would be after the return of the awaited members. */
  readonly awaitedRing: Ring
  /** The ring as it would be after the return of all absent members. */
  readonly fullRing: Ring
  readonly replicas: number
  /** Number of members that may be running, including this one and those that it has never met. */
  readonly size: number
  /**
   * Whether this member sees less than half of the cluster. Only members that it has met, and that
   * may still be running, count towards the size of the cluster here.
   */
  readonly isMinority: boolean
  /** Whether all members that may be running are live. */
  readonly allPresent: boolean
  readonly #present = new Map<string, Presence>()
  readonly #confirmedGone: ReadonlySet<string>
  readonly #quorum: Quorum

  constructor(input: ViewInput) {
    this.ring = Ring.of(input.ringNames, input.zoneOf)
    this.awaitedRing = Ring.of([...this.ring.names, ...(input.awaited ?? [])], input.zoneOf)
    this.fullRing = Ring.of([...this.awaitedRing.names, ...(input.overdue ?? [])], input.zoneOf)
    this.replicas = input.replicas
    for (const member of input.present) this.#present.set(member.name, member)
    this.#confirmedGone = new Set(input.confirmedGone)
    // Members that have been missing for long still count towards the size of the cluster.
    // Otherwise the minority side of a partition would become a majority just by waiting.
    const met = new Set([...this.ring.names, ...(input.missing ?? [])].filter((name) => !input.isScaledDown?.(name)))
    const { counted, present } = this.#count(met)
    const all = this.#count(new Set([...met, ...(input.expected ?? [])]))
    this.size = Math.max(all.counted, input.runningCount ?? 0)
    this.isMinority = present * 2 < counted
    this.allPresent = all.present === all.counted
    this.#quorum = all.present * 2 > all.counted ? 'most' : this.isMinority ? 'few' : 'half'
  }

  present(): MapIterator<Presence> {
    return this.#present.values()
  }

  /** Whether the process with this member name and generation is live. */
  isPresent(name: string, generation: number): boolean {
    return this.#present.get(name)?.generation === generation
  }

  isAvailable(name: string): boolean {
    const member = this.#present.get(name)
    return member !== undefined && !member.leaving
  }

  /** Whether the member is known to be gone, not only declared dead. */
  isConfirmedGone(name: string): boolean {
    return !this.#present.has(name) && this.#confirmedGone.has(name)
  }

  get areAllLeaving(): boolean {
    return this.present().every(({ leaving }) => leaving)
  }

  isLeaving(name: string): boolean {
    return this.#present.get(name)?.leaving === true
  }

  generationOf(name: string): number | undefined {
    return this.#present.get(name)?.generation
  }

  get copyCount(): number {
    return Math.min(this.replicas + 1, this.ring.names.length)
  }

  isAssigned(slot: number, name: string, ring: Ring = this.ring): boolean {
    const copyCount = Math.min(this.replicas + 1, ring.names.length)
    return ring.rank(slot, name, copyCount) < copyCount
  }

  /**
   * Returns the members that should have a copy of the slot. `cutOff` lists the members that the
   * slot's primary cannot reach. They are skipped, and the next members in preference order take
   * their place.
   */
  assignedMembers(slot: number, cutOff: ReadonlySet<string> = NOBODY): string[] {
    const assigned: string[] = []
    for (let rank = 0; rank < this.ring.names.length && assigned.length < this.copyCount; rank++) {
      const name = this.ring.at(slot, rank)
      if (!cutOff.has(name)) assigned.push(name)
    }
    return assigned
  }

  replicaMembers(slot: number, primary: string, cutOff: ReadonlySet<string> = NOBODY): string[] {
    const replicas: string[] = []
    const names = this.ring.names.length
    const wanted = this.isLeaving(primary) ? Math.max(1, this.replicas) : this.replicas
    let assigned = this.replicas + 1
    for (let rank = 0; rank < names; rank++) {
      const name = this.ring.at(slot, rank)
      if (cutOff.has(name)) continue
      const isAssigned = assigned-- > 0
      if (!isAssigned && replicas.length >= wanted) break
      if (name !== primary && this.isAvailable(name)) replicas.push(name)
    }
    return replicas
  }

  /** The first member in preference order that is live, not leaving and accepted by `suits`. */
  firstAvailable(slot: number, suits: (name: string) => boolean): string | undefined {
    const names = this.ring.names.length
    for (let rank = 0; rank < names; rank++) {
      const name = this.ring.at(slot, rank)
      if (this.isAvailable(name) && suits(name)) return name
    }
    return undefined
  }

  quorum(): Quorum {
    return this.#quorum
  }

  #count(names: Iterable<string>): { readonly counted: number; readonly present: number } {
    let counted = 0
    let present = 0
    for (const name of names) {
      if (this.#present.has(name)) present++
      if (this.#present.has(name) || !this.#confirmedGone.has(name)) counted++
    }
    return { counted, present }
  }
}
