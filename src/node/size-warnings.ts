/**
 * Warns once about each number of members that is a risk with `partition=refuse`. The options do
 * not tell the number of members, so `config/warnings.ts` cannot do this.
 */
import type { Logger } from '../lib/logger.ts'
import { isSlotInUse, UNSHARDED_SLOT } from '../model/slot.ts'
import type { ClusterMembers } from './cluster-members.ts'
import { SIZE_WARNING_MS } from './options.ts'

const PAIR =
  'partition is refuse with two members: if one crashes or is cut off, the other refuses requests until it returns or its pod is deleted. Run three members'
const TOO_MANY =
  'a store that is not sharded has more than three members: they add no capacity, and while some are pending, one failure can stop all writes until an operator takes over. Run three members'

export class SizeWarnings {
  readonly #members: ClusterMembers
  readonly #logger: Logger
  readonly #logged = new Set<string>()
  /** The warning that applied at the last check, and since when it has, in monotonic ms. */
  #warning: string | null = null
  #sinceMs = 0

  constructor(members: ClusterMembers, logger: Logger) {
    this.#members = members
    this.#logger = logger
  }

  check(nowMs: number): void {
    const warning = this.#find()
    if (warning !== this.#warning) this.#sinceMs = nowMs
    this.#warning = warning
    if (warning === null || this.#logged.has(warning)) return
    // Warn of too many members at once only on Kubernetes. Other kinds of discovery can briefly
    // list a member twice, by name and by address.
    const isCertain = warning === TOO_MANY && this.#members.usesKubernetes
    if (!isCertain && nowMs - this.#sinceMs < SIZE_WARNING_MS) return
    this.#logged.add(warning)
    this.#logger.warn({}, warning)
  }

  #find(): string | null {
    const voters = [...this.#members.voters().mayRun.keys()]
    const isSharded = isSlotInUse(UNSHARDED_SLOT + 1)
    if (voters.length > 3 && !isSharded) return TOO_MANY
    return voters.length === 2 && voters.every((name) => this.#members.view.isAvailable(name)) ? PAIR : null
  }
}
