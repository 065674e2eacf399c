/**
 * Stop gate: makes deleted pods leave the cluster one at a time.
 *
 * A StatefulSet with `podManagementPolicy: Parallel` deletes its last pod as soon as it has a new
 * revision, even if another pod is away. If both left, the remaining pods might have no memory for
 * their entries, or no majority. So a deleted member keeps its slots and copies, and stays ready,
 * while another pod is absent, unready or leaving. Among deleted pods that have not begun to leave,
 * the lowest ordinal goes first, so two pods never wait for each other.
 *
 * The wait ends when the rest of the pod's grace period is just enough for a stop. A member does
 * not wait if it has no slots and no copies, if it was scaled down, or if all pods are deleted
 * and no update is replacing its pod.
 *
 * Members exchange no messages for this. Each one decides from the list of pods and from gossip.
 * `node.ts` begins to leave when the gate opens.
 */
import type { Candidate, DiscoverySnapshot } from '../discovery/index.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Member, Swim } from '../membership/index.ts'
import { isLive } from '../model/member-state.ts'
import { KILL_MARGIN_MS, STOP_CHECK_MS, STOP_NOTICE_MS } from './options.ts'

export interface StopGateOptions {
  readonly podUid: string
  /** The time that a stop may take once the gate has opened. */
  readonly stopTimeoutMs: number
}

export interface StopGateParts {
  readonly clock: Clock
  readonly logger: Logger
  readonly membership: Pick<Swim, 'self' | 'member'>
  /** Whether this member is the primary or an in-sync replica of any slot. */
  readonly holdsSlots: () => boolean
  /** Begins to leave the cluster. */
  readonly leave: () => void
}

/** A deleted pod that keeps its slots, and the pods for which it waits. */
export interface WaitingPod {
  readonly name: string
  readonly waitsFor: readonly string[]
}

export class StopGate {
  readonly #options: StopGateOptions
  readonly #parts: StopGateParts
  #snapshot: DiscoverySnapshot = { candidates: [], wanted: [], isLoaded: false }
  /** When discovery first reported the deletion of this pod, in monotonic ms. */
  #deletedMs: number | null = null
  /** Set while this member waits. */
  #timer: Timer | null = null
  readonly #callbacks: (() => void)[] = []
  #loggedPods = ''

  constructor(options: StopGateOptions, parts: StopGateParts) {
    this.#options = options
    this.#parts = parts
  }

  discovered(snapshot: DiscoverySnapshot): void {
    this.#snapshot = snapshot
    if (this.#deletedMs !== null || this.#ownPod()?.stopping !== true) return
    this.#deletedMs = this.#parts.clock.now()
    this.#check(this.#deletedMs)
  }

  /** Calls `done` when the wait has ended, or at once if this member does not wait. */
  afterWait(done: () => void): void {
    if (this.#timer === null) done()
    else this.#callbacks.push(done)
  }

  /** All pods that wait, as far as this member can tell. O(pods³) in the worst case. */
  waitingPods(): WaitingPod[] {
    return this.#snapshot.candidates
      .filter((pod) => pod.stopping && this.#stays(pod))
      .map((pod) => ({ name: pod.name as string, waitsFor: this.#podsAhead(pod) }))
      .filter(({ waitsFor }) => waitsFor.length > 0)
  }

  close(): void {
    this.#timer?.cancel()
  }

  #check(deletedMs: number): void {
    const { clock, logger, holdsSlots, leave } = this.#parts
    const own = this.#ownPod()
    const waitedMs = clock.now() - deletedMs
    const leftMs = (own?.graceMs ?? 0) - this.#options.stopTimeoutMs - KILL_MARGIN_MS - waitedMs
    const mayWait = own !== undefined && this.#isWanted(own) && this.#stays(own) && holdsSlots()
    const pods = mayWait ? this.#podsAhead(own) : []
    const isUndecided = mayWait && waitedMs < STOP_NOTICE_MS && this.#mayLackNews(own)
    if (leftMs > 0 && (pods.length > 0 || isUndecided)) {
      if (pods.length > 0 && pods.join() !== this.#loggedPods)
        logger.info({ pods, leftMs: Math.round(leftMs) }, 'deleted: serving until other pods are back')
      this.#loggedPods = pods.join()
      this.#timer = clock.after(Math.min(STOP_CHECK_MS, leftMs), () => this.#check(deletedMs))
      return
    }
    if (pods.length > 0) logger.warn({ pods }, 'the grace period is ending: stopping although other pods are down')
    this.#timer = null
    leave()
    for (const done of this.#callbacks.splice(0)) done()
  }

  /** The names of the pods for which the deleted pod `own` waits. */
  #podsAhead(own: Candidate): string[] {
    const { candidates, wanted, revision } = this.#snapshot
    if (!this.#isWanted(own)) return []
    // Updates and deletions that overlap can delete all pods. An outdated revision tells that case
    // apart from an uninstall, or from a deliberate deletion of all pods.
    const isUpdated = revision !== undefined && own.revision !== revision
    if (this.#areAllDeleted() && !isUpdated) return []
    const ordinal = wanted.indexOf(own.name as string)
    const away = wanted.filter((name, other) => {
      const pod = candidates.find((candidate) => candidate.name === name)
      if (pod === undefined || !this.#stays(pod)) return true
      return pod.stopping ? other < ordinal : pod.isReady !== true
    })
    const scaledDown = candidates.filter((pod) => !this.#isWanted(pod) && this.#memberIn(pod) !== undefined)
    return [...away, ...scaledDown.map(({ name }) => name as string)]
  }

  /**
   * Whether this member may have a reason to wait that it has not heard of yet. A pod that was
   * deleted a moment earlier has begun to leave, but gossip reports that later. And a StatefulSet
   * reports its new revision only after it has deleted the first pod.
   */
  #mayLackNews(own: Candidate): boolean {
    const { candidates, wanted } = this.#snapshot
    return this.#areAllDeleted() ? wanted.length === 2 : candidates.some((pod) => pod !== own && pod.stopping)
  }

  #areAllDeleted(): boolean {
    return this.#snapshot.candidates.every(({ stopping }) => stopping)
  }

  #isWanted({ name }: Candidate): boolean {
    return this.#snapshot.wanted.includes(name as string)
  }

  /** Whether a live member runs in this pod, and has not begun to leave. */
  #stays(pod: Candidate): boolean {
    return this.#memberIn(pod)?.meta.leaving === false
  }

  /** The live member that runs in this pod. */
  #memberIn({ name, uid }: Candidate): Member | undefined {
    const { membership } = this.#parts
    const member = uid === this.#options.podUid ? membership.self() : membership.member(name as string)
    return member?.meta.uid === uid && isLive(member) ? member : undefined
  }

  #ownPod(): Candidate | undefined {
    return this.#snapshot.candidates.find(({ uid }) => uid === this.#options.podUid)
  }
}
