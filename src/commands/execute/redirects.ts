/**
 * ClusterRedirects: decides which commands of cluster clients are redirected to another member.
 *
 * A cluster client keeps a map of the slots and connects to the primary of each key's slot. If its
 * map is outdated, the reply is MOVED, as in the Redis Cluster specification. While a slot is being
 * transferred to a new primary that has not confirmed the transfer yet, the reply is ASK. The
 * client then sends ASKING and the command to the new primary, which executes the command, or
 * queues it until the transfer is complete. If the primary of a slot is unknown, the command waits
 * at this member, as it does for a standalone client.
 */
import type { Topology } from '../../cache/cache.ts'
import { slotIn, slotOfClientKey } from '../../model/slot.ts'
import type { Arguments } from '../arguments.ts'
import type { Session } from '../session/session.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { keyAfter } from '../table/key-positions.ts'
import { CROSS_SLOT } from '../table/outcome-reply.ts'

export class ClusterRedirects {
  readonly #topology: Topology
  #redirectsTotal = 0

  constructor(topology: Topology) {
    this.#topology = topology
  }

  get redirectsTotal(): number {
    return this.#redirectsTotal
  }

  /**
   * Whether this member can execute the command without a redirect, because the command has no keys
   * or all its keys are in one slot that this member serves.
   */
  isHere(command: ResolvedCommand, args: Arguments): boolean {
    const slot = slotOfKeys(command, args)
    return slot === NO_KEYS || (slot >= 0 && this.#topology.ownerFor(slot) === 'here')
  }

  /**
   * Returns the error reply that redirects the client or refuses keys in several slots, or `null`
   * if this member executes the command.
   */
  redirectFor(command: ResolvedCommand, args: Arguments, session: Session): string | null {
    const slot = slotOfKeys(command, args)
    if (slot === NO_KEYS) return null
    if (slot === SEVERAL_SLOTS) return CROSS_SLOT
    const owner = this.#topology.ownerFor(slot)
    if (owner === 'here' || session.asking) return null
    if (owner === null) {
      const target = this.#topology.migrationTarget(slot)
      return target === null ? null : this.#sendTo(target, 'ASK', command, args)
    }
    // Do not redirect a read if the client accepts stale data and this member has a replica of the
    // slot. If the replica lags too much, the cache forwards the read to the primary.
    if (session.readStaleMs > 0 && !command.writes && this.#topology.hasCopy(slot)) return null
    return this.#sendTo(owner, 'MOVED', command, args)
  }

  /**
   * Returns the MOVED or ASK error that redirects the client to the member `name`. Returns `null`
   * if that member's port for cluster clients is unknown.
   */
  #sendTo(name: string, word: 'MOVED' | 'ASK', { row }: ResolvedCommand, args: Arguments): string | null {
    const member = this.#topology.member(name)
    if (member === undefined || member.ports.cluster === 0) return null
    this.#redirectsTotal++
    // The redirect must name the slot that the client computes from the key, because the client
    // updates that entry of its slot map. In an unsharded database, the key is stored in a
    // different slot.
    const first = keyAfter(row, args, 0)
    const slot = slotOfClientKey(args.buffer, args.start(first), args.end(first))
    return `${word} ${slot} ${member.host}:${member.ports.cluster}`
  }
}

const NO_KEYS = -1
const SEVERAL_SLOTS = -2

function slotOfKeys(command: ResolvedCommand, args: Arguments): number {
  let slot = NO_KEYS
  for (let i = keyAfter(command.row, args, 0); i > 0; i = keyAfter(command.row, args, i)) {
    const own = slotIn(0, args.buffer, args.start(i), args.end(i))
    if (slot !== NO_KEYS && own !== slot) return SEVERAL_SLOTS
    slot = own
  }
  return slot
}
