/**
 * Warns once if a cluster with `partition=refuse` has two members, because neither is a majority.
 * The options do not tell the number of members, so `config/warnings.ts` cannot do this.
 */
import type { Logger } from '../lib/logger.ts'
import type { ClusterMembers } from './cluster-members.ts'
import { PAIR_WARNING_MS } from './options.ts'

export class PairWarning {
  readonly #members: ClusterMembers
  readonly #logger: Logger
  /** Since when the cluster has had two members, in monotonic ms. */
  #sinceMs: number | null = null
  #isLogged = false

  constructor(members: ClusterMembers, logger: Logger) {
    this.#members = members
    this.#logger = logger
  }

  check(nowMs: number): void {
    if (this.#isLogged) return
    const voters = [...this.#members.voters().mayRun.keys()]
    const isPair = voters.length === 2 && voters.every((name) => this.#members.view.isAvailable(name))
    this.#sinceMs = isPair ? (this.#sinceMs ?? nowMs) : null
    if (this.#sinceMs === null || nowMs - this.#sinceMs < PAIR_WARNING_MS) return
    this.#isLogged = true
    this.#logger.warn(
      {},
      'partition is refuse with two members: if one crashes or is cut off, the other refuses writes until it returns or its pod is deleted. Run three members',
    )
  }
}
