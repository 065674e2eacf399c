/**
 * Service label: takes the pod of a dead member out of the client Services, long before Kubernetes
 * notices that its node is lost. The Services select a label that every pod has when it is created.
 *
 * - A member removes the label of a pod if more than half of the expected members, itself included,
 *   have just confirmed that they do not see the member in that pod alive. The label is removed
 *   only once for each death. So if the member was merely cut off and restores its own label, the
 *   label stays.
 * - A member sets the label of its own pod, and of each pod whose member it sees alive, whenever
 *   the API reports that the label is missing. So a removal that arrives late does no lasting harm.
 *
 * Members attempt a change one after the other in the order of their names, so that one request is
 * usually enough. A pod with the label is in the Services only while it is ready.
 *
 * A second label, which every new pod has too, lets another Service select the primary of the
 * unsharded databases. Only that primary changes this label: it sets the label of its own pod, and
 * once that pod serves, removes the label of the others. A removal never leaves the Service empty.
 */
import type { Candidate, DiscoverySnapshot, PodLabel, PodLabels } from '../discovery/index.ts'
import * as proto from '../generated/peer.ts'
import { CallKind } from '../generated/peer.ts'
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import { decode, encode } from '../lib/protobuf.ts'
import type { Member, Swim } from '../membership/index.ts'
import type { Relay } from '../transport/relay.ts'
import { CONFIRM_DEATH_MS, LABEL_RETRY_MS, LABEL_TIMEOUT_MS } from './options.ts'

export interface ServiceLabelParts {
  readonly clock: Clock
  readonly logger: Logger
  readonly membership: Pick<Swim, 'self' | 'member' | 'members'>
  readonly calls: Pick<Relay, 'call' | 'handle'>
  /**
   * The Kubernetes API for changing pod labels. If it is `undefined`, this member changes no
   * labels, but still tells other members whether it considers a member dead.
   */
  readonly labels: PodLabels | undefined
  /** The number of members that may be running, including this one. */
  readonly size: () => number
  /** Whether this member is the primary of the unsharded databases. */
  readonly isPrimary: () => boolean
}

/** A change of the label of one pod. */
interface Task {
  readonly pod: Pod
  readonly label: PodLabel
  readonly isSet: boolean
  /**
   * The dead member whose pod this task takes out of the client Services. `null` if the task
   * changes a label for any other reason.
   */
  readonly death: Member | null
  readonly sinceMs: number
  /**
   * The earliest time for the next attempt to change the label, in monotonic ms. It is infinite
   * while an attempt is running. It also becomes infinite when the label of a dead member's pod has
   * been removed, so that the removal is not repeated.
   */
  notBeforeMs: number
  hasFailed: boolean
}

type Pod = Candidate & { readonly name: string }

const CHANGED: Readonly<Record<PodLabel, readonly [removed: string, set: string]>> = {
  service: ['pod removed from the Service', 'pod restored to the Service'],
  primary: ['pod removed from the primary Service', 'pod added to the primary Service'],
}

export class ServiceLabel {
  readonly #parts: ServiceLabelParts
  #pods: readonly Pod[] = []
  /**
   * The pending label changes, by pod name. The first map is for the label `service`, and the
   * second for the label `primary`.
   */
  readonly #tasks = new Map<string, Task>()
  readonly #primaryTasks = new Map<string, Task>()

  constructor(parts: ServiceLabelParts) {
    this.#parts = parts
    parts.calls.handle(CallKind.IS_MISSING, (_from, body, respond) => {
      const { name, generation } = decode(proto.Process, body)
      const member = parts.membership.member(name)
      const isMissing = member?.generation === generation && member.state !== 'alive'
      respond?.(encode(proto.IsMissingResponse, { isMissing }))
    })
  }

  discovered({ candidates }: DiscoverySnapshot): void {
    this.#pods = candidates.filter((pod): pod is Pod => pod.name !== null)
    for (const tasks of [this.#tasks, this.#primaryTasks])
      for (const name of tasks.keys()) if (!this.#pods.some((pod) => pod.name === name)) tasks.delete(name)
  }

  /**
   * Starts the label changes that are due. Must be called after changes of pods and members, and
   * once a second. O(members).
   */
  review(): void {
    if (this.#parts.labels === undefined) return
    const nowMs = this.#parts.clock.now()
    for (const pod of this.#pods) {
      const task = pod.stopping ? null : this.#taskFor(pod, nowMs)
      if (task === null) this.#tasks.delete(pod.name)
      else {
        this.#tasks.set(pod.name, task)
        // Another member has already removed the label of the dead member's pod.
        if (task.death !== null && pod.lacksLabel) task.notBeforeMs = Number.POSITIVE_INFINITY
        if (nowMs >= task.notBeforeMs && nowMs >= task.sinceMs + this.#waitMs(task)) this.#attempt(task)
      }
    }
    this.reviewPrimary()
  }

  /**
   * Moves the label `primary` to this pod if this member is the primary of the unsharded databases.
   * Must be called when routes have changed. O(members).
   */
  reviewPrimary(): void {
    const { clock, isPrimary, labels, membership } = this.#parts
    if (labels?.hasPrimary !== true) return
    const own = isPrimary() ? this.#pods.find(({ uid }) => uid === membership.self().meta.uid) : undefined
    // A deleted pod can become the primary while it waits for other pods (`stop-gate.ts`). It sets
    // its own label, but removes none, because it will soon leave the Service.
    const serves = own?.stopping === false && !own.lacksPrimaryLabel && !own.lacksLabel && own.isReady
    for (const pod of this.#pods) {
      const member = membership.member(pod.name)
      // The pod of an unreachable member keeps the label `primary`, because that member may be the
      // primary on the other side of a partition.
      const isOutOfReach = member?.meta.uid === pod.uid && member.state !== 'alive'
      const keepsLabel = isOutOfReach || pod.stopping
      const isWrong = pod === own ? pod.lacksPrimaryLabel : serves && !pod.lacksPrimaryLabel && !keepsLabel
      if (!isWrong) {
        this.#primaryTasks.delete(pod.name)
        continue
      }
      const known = this.#primaryTasks.get(pod.name)
      const task = known?.pod.uid === pod.uid ? known : newTask(pod, 'primary', pod === own, null, clock.now())
      this.#primaryTasks.set(pod.name, task)
      if (clock.now() >= task.notBeforeMs) this.#attempt(task)
    }
  }

  #taskFor(pod: Pod, nowMs: number): Task | null {
    const { membership } = this.#parts
    const member = pod.name === membership.self().name ? membership.self() : membership.member(pod.name)
    if (member?.meta.uid !== pod.uid) return null
    if (member.state !== 'dead' && !(member.state === 'alive' && pod.lacksLabel)) return null
    const death = member.state === 'dead' ? member : null
    const known = this.#tasks.get(pod.name)
    const isSame =
      known?.pod.uid === pod.uid &&
      known.death?.generation === death?.generation &&
      known.death?.incarnation === death?.incarnation
    return isSame ? known : newTask(pod, 'service', death === null, death, nowMs)
  }

  /**
   * Returns how long this member waits before it attempts a label change, so that the members with
   * earlier names can try first. A member sets the label of its own pod without waiting.
   */
  #waitMs({ pod, death }: Task): number {
    const self = this.#parts.membership.self().name
    if (pod.name === self) return 0
    const earlier = this.#alive().filter(({ name }) => name < self).length
    return (earlier + (death === null ? 2 : 0)) * LABEL_TIMEOUT_MS
  }

  #attempt(task: Task): void {
    task.notBeforeMs = Number.POSITIVE_INFINITY
    if (task.death === null) this.#change(task)
    else
      this.#confirm(task.death, (isConfirmed) => {
        if (isConfirmed && this.#tasks.get(task.pod.name) === task) this.#change(task)
        else task.notBeforeMs = this.#parts.clock.now() + CONFIRM_DEATH_MS
      })
  }

  /**
   * Asks the other members whether they also miss the dead member `death`, and calls `done` with
   * true if a majority does. This member's own view is not enough, because if this member is
   * isolated, all others look dead to it.
   */
  #confirm(death: Member, done: (isConfirmed: boolean) => void): void {
    const others = this.#alive()
    let missing = Math.floor(this.#parts.size() / 2)
    let open = others.length
    if (open === 0) done(false)
    const request = encode(proto.Process, death)
    for (const { name } of others) {
      this.#parts.calls.call(name, CallKind.IS_MISSING, request, CONFIRM_DEATH_MS, (_failure, body) => {
        if (body !== null && decode(proto.IsMissingResponse, body).isMissing && --missing === 0) done(true)
        if (--open === 0 && missing > 0) done(false)
      })
    }
  }

  #change(task: Task): void {
    const { clock, labels, logger } = this.#parts
    const { pod, label, isSet, death } = task
    labels?.set(pod, label, isSet, (failure) => {
      // The label change is repeated after a delay, until Kubernetes reports the pod with the
      // changed label. The exception is the removal of a dead member's label, which is not repeated
      // once it has succeeded.
      if (failure !== null || death === null) task.notBeforeMs = clock.now() + LABEL_RETRY_MS
      if (failure === null) logger.info({ pod: pod.name }, CHANGED[label][isSet ? 1 : 0])
      else if (!task.hasFailed) logger.warn({ pod: pod.name, ...failure }, "cannot change a pod's Service label")
      task.hasFailed ||= failure !== null
    })
  }

  #alive(): Member[] {
    return this.#parts.membership.members().filter(({ state }) => state === 'alive')
  }
}

function newTask(pod: Pod, label: PodLabel, isSet: boolean, death: Member | null, sinceMs: number): Task {
  return { pod, label, isSet, death, sinceMs, notBeforeMs: 0, hasFailed: false }
}
