/**
 * Replica assignment: computes which members should replicate each of the slots that this member is
 * primary of.
 *
 * All slots of one range on the hash ring have the same preference order, and so the same replicas.
 * The result is therefore cached for each range (`Ring.rangeIndex`). The cache is cleared when the
 * cluster view or the connections change, and when a replica stops or resumes responding.
 */
import type { ClusterView } from '../../placement/index.ts'
import type { Context } from '../core/context.ts'
import type { ReplicationSender } from '../stream/sender.ts'

export interface Assignment {
  /**
   * The replicas that receive the writes. For each replica that does not respond, the list also has
   * a temporary substitute.
   */
  readonly replicas: readonly ReplicationSender[]
  /** Replicas that are assigned to the slot, connected and not leaving. */
  readonly assignedReplicas: readonly ReplicationSender[]
  /** Whether the slot has as many assigned replicas as configured, and all of them respond. */
  readonly isFullyAssigned: boolean
  /**
   * The member that should own the slot: the first available one in the slot's preference order. It
   * may be the local member.
   */
  readonly preferredOwner: string | undefined
}

export class AssignmentCache {
  readonly #context: Pick<Context, 'self' | 'view'>
  readonly #senders: ReadonlyMap<string, ReplicationSender>
  #view: ClusterView | null = null
  #unreachable: ReadonlySet<string> = new Set()
  /**
   * The names of the members that do not respond to this member's replication streams, whether
   * briefly or for long. The set is computed on demand, and is `null` until then.
   */
  #cutOff: ReadonlySet<string> | null = null
  /** The computed assignments, by `Ring.rangeIndex`. */
  readonly #assignments = new Map<number, Assignment>()

  constructor(context: Pick<Context, 'self' | 'view'>, senders: ReadonlyMap<string, ReplicationSender>) {
    this.#context = context
    this.#senders = senders
  }

  /**
   * Sets the members that are unreachable. From now on, other members are assigned as replicas in
   * their place.
   */
  excludeUnreachable(names: ReadonlySet<string>): void {
    this.#unreachable = names
    this.sendersChanged()
  }

  /**
   * Clears the cached assignments. Called when a replication stream was added or removed, or when a
   * replica has stopped or resumed responding.
   */
  sendersChanged(): void {
    this.#cutOff = null
    this.#assignments.clear()
  }

  /**
   * Returns which members should replicate the slot. The result is cached for each range of slots
   * on the hash ring, so all but the first call for a range are O(1).
   */
  of(slot: number): Assignment {
    const view = this.#context.view()
    if (view !== this.#view) {
      this.#view = view
      this.#assignments.clear()
    }
    const rangeIndex = view.ring.rangeIndex(slot)
    return this.#assignments.get(rangeIndex) ?? this.#find(view, slot, rangeIndex)
  }

  #find(view: ClusterView, slot: number, rangeIndex: number): Assignment {
    const self = this.#context.self().name
    const assigned = view.assignedMembers(slot, this.#unreachable)
    const others = assigned.filter((name) => name !== self)
    const assignedReplicas = this.#sendersTo(others.filter((name) => view.isAvailable(name)))
    this.#cutOff ??= new Set([
      ...this.#unreachable,
      ...[...this.#senders.values()].filter(({ isSilent }) => isSilent).map(({ peer }) => peer.name),
    ])
    const usual = view.replicaMembers(slot, self, this.#unreachable)
    const reached = view.replicaMembers(slot, self, this.#cutOff)
    const substitutes = usual.length > 0 && reached.length === 0 ? this.#leaving(view, this.#cutOff) : reached
    const replicas = new Set([...usual, ...substitutes])
    const heard = assignedReplicas.filter(({ isSilent }) => !isSilent)
    const assignment = {
      replicas: this.#sendersTo([...replicas]),
      assignedReplicas,
      isFullyAssigned: assigned.length >= view.copyCount && heard.length === others.length,
      preferredOwner: view.firstAvailable(slot, () => true),
    }
    this.#assignments.set(rangeIndex, assignment)
    return assignment
  }

  /**
   * Chooses a member that is shutting down as a temporary replica, for a slot that has no other
   * reachable replica. That member can acknowledge writes until it exits.
   */
  #leaving(view: ClusterView, cutOff: ReadonlySet<string>): string[] {
    return [...this.#senders.keys()].filter((name) => view.isLeaving(name) && !cutOff.has(name)).slice(0, 1)
  }

  #sendersTo(names: readonly string[]): ReplicationSender[] {
    return names.map((name) => this.#senders.get(name)).filter((sender) => sender !== undefined)
  }
}
