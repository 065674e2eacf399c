/** Replication info: read-only view of replication for reports about the cluster. */
import type { Context } from './core/context.ts'
import { Role } from './core/slot-table.ts'
import type { RoutingTableBroadcast } from './ownership/routing-table.ts'
import type { Replicas } from './replicas/replicas.ts'
import { ReplicaState } from './stream/sender.ts'

export interface ReplicaCopy {
  readonly name: string
  readonly complete: boolean
}

/**
 * Describes one member's copies of slots, for reports about the cluster. A copy is either complete
 * or partial, so two shared objects describe all of them, which saves allocations. The function
 * `isInSync` tells which of the two objects applies to a slot.
 */
interface MemberCopies {
  readonly isInSync: (slot: number, own: boolean) => boolean
  readonly complete: ReplicaCopy
  readonly partial: ReplicaCopy
}

/** The state of the replication stream from this member to one replica. */
export interface ReplicaInfo {
  readonly name: string
  /** Time since the replica's last acknowledgement, or 0 if it has no backlog. */
  readonly lagMs: number
  readonly backlogBytes: number
  readonly outOfSyncSlots: number
}

export class ReplicationInfo {
  readonly #context: Context
  readonly #replicas: Replicas
  readonly #routingTables: RoutingTableBroadcast

  constructor(context: Context, replicas: Replicas, routingTables: RoutingTableBroadcast) {
    this.#context = context
    this.#replicas = replicas
    this.#routingTables = routingTables
  }

  /**
   * A string that changes whenever the result of `copies` may have changed, so that callers can
   * cache that result.
   */
  get version(): string {
    let incomplete = 0
    for (const sender of this.#replicas.all()) incomplete += sender.incompleteSlots.size
    return `${this.#routingTables.version} ${incomplete}`
  }

  /**
   * Returns a function that lists the replicas of a slot in preference order, and says whether each
   * is in sync. For slots that this member is primary of, the sync state comes from the replicas'
   * acknowledgements. For other slots, it comes from the routing tables that the replicas publish.
   * The function is valid only in the current turn of the event loop. Equal list elements are the
   * same object, so callers can compare them by identity.
   */
  copies(): (slot: number) => ReplicaCopy[] {
    const { table } = this.#context
    const view = this.#context.view()
    const self = this.#context.self().name
    const members = new Map([...view.present()].map(({ name, generation }) => [name, this.#copiesOf(name, generation)]))
    return (slot) => {
      const own = table.isPrimary(slot)
      const owner = own ? self : table.term(slot)?.name
      const copies: ReplicaCopy[] = []
      const add = (name: string): void => {
        const member = name === owner ? undefined : members.get(name)
        if (member !== undefined) copies.push(member.isInSync(slot, own) ? member.complete : member.partial)
      }
      for (let rank = 0; rank < view.copyCount; rank++) add(view.ring.at(slot, rank))
      // Add the temporary replicas, such as substitutes. The primary knows all of them. The other
      // members learn of one when it publishes that its copy is in sync.
      if (own) {
        for (const { peer } of this.#replicas.of(slot)) if (!view.isAssigned(slot, peer.name)) add(peer.name)
      } else if (owner !== undefined && view.copyCount > 1 && !copies.some(({ complete }) => complete)) {
        for (const [name, member] of members) if (member.isInSync(slot, own)) add(name)
      }
      return copies
    }
  }

  /** Whether this member has transferred the slot, and its new owner has not confirmed that yet. */
  isMigrating(slot: number): boolean {
    return this.#context.table.role(slot) === Role.Migrating
  }

  replicas(): ReplicaInfo[] {
    const nowMs = this.#context.clock.now()
    return Array.from(this.#replicas.all(), (sender) => ({
      name: sender.peer.name,
      lagMs: sender.lagMs(nowMs),
      backlogBytes: sender.backlogBytes,
      outOfSyncSlots: sender.incompleteSlots.size,
    }))
  }

  /** The sums and maxima of all streams from this member, for metrics. */
  streamStats() {
    let backlogBytes = 0
    let lagMs = 0
    let sinceComparedMs = 0
    let replicaSlotsOutOfSync = 0
    const nowMs = this.#context.clock.now()
    for (const sender of this.#replicas.all()) {
      backlogBytes += sender.backlogBytes
      replicaSlotsOutOfSync += sender.incompleteSlots.size
      lagMs = Math.max(lagMs, sender.lagMs(nowMs))
      sinceComparedMs = Math.max(sinceComparedMs, nowMs - sender.comparedMs)
    }
    return {
      backlogBytes,
      /**
       * The longest time for which any replica with unacknowledged messages has acknowledged
       * nothing, in seconds.
       */
      lagSeconds: lagMs / 1000,
      replicaSlotsOutOfSync,
      /**
       * The longest time since anti-entropy last completed a comparison of all in-sync slots with a
       * replica, in ms. The maximum is taken over all replicas.
       */
      sinceComparedMs,
    }
  }

  #copiesOf(name: string, generation: number): MemberCopies {
    const { self, table } = this.#context
    const sender = this.#replicas.sender({ name, generation })
    const published = this.#routingTables.of(name, generation)?.complete
    const isInSync =
      name === self().name
        ? (slot: number): boolean => table.isInSync(slot)
        : (slot: number, own: boolean): boolean =>
            own ? sender?.state(slot) === ReplicaState.InSync : published?.has(slot) === true
    return { isInSync, complete: { name, complete: true }, partial: { name, complete: false } }
  }
}
