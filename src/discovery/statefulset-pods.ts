/**
 * Keeps what the Kubernetes API has reported about one StatefulSet: its pods, the names of the pods
 * that it should have, and which pods were deleted.
 *
 * The class gets complete lists and single events, and returns what has changed. The last state
 * stays valid while the API is unavailable.
 *
 * A pod counts as deleted (`DeletedPod`) only with proof:
 *
 * - The API reports that the pod with this UID was deleted.
 * - The API reports another UID with the same name.
 * - A complete list lacks the UID. The list counts as proof only if it contains the pod of this
 *   process. A list without that pod means that the API server has lost its state, or that the
 *   selector is wrong.
 *
 * The same deletion may be reported twice.
 *
 * A pod whose label no longer matches the selector looks deleted, so removing the label removes the
 * member from the cluster. A pod without an owner reference (a StatefulSet deleted with
 * `--cascade=orphan`) stays a member.
 */
import { isIP } from 'node:net'
import { formatAddress } from '../lib/address.ts'
import type { Address } from '../transport/transport.ts'
import type { Candidate, DiscoverySnapshot } from './discovery.ts'
import { memoryLimitOf } from './memory-limit.ts'

/**
 * Limit for the `spec.replicas` that is accepted from the StatefulSet. It bounds memory, because a
 * list with the names of all its pods is built.
 */
const MAX_REPLICAS = 4096

export interface StatefulSetPodsOptions {
  /** The name of the StatefulSet. Other pods that match the selector are ignored. */
  readonly statefulSet: string
  /** The UID of this pod. A list of pods from the API is trusted only if it contains this UID. */
  readonly selfUid: string
  /** The gossip port of all pods. */
  readonly gossipPort: number
  /** The label that the client Services select, with the value `true`. */
  readonly serviceLabel?: string | undefined
  /** The label that the Service of the primary selects, with the value `true`. */
  readonly primaryLabel?: string | undefined
}

/** A pod that is proven to be deleted. */
export interface DeletedPod {
  readonly name: string
  readonly uid: string
}

export interface StateChange {
  /** Whether the result of `snapshot` has changed. */
  readonly changed: boolean
  readonly gone: readonly DeletedPod[]
}

export interface ListChange extends StateChange {
  /**
   * Whether the list of pods can be trusted: it contained the pod of this process, and every item
   * had a UID. Only a trusted list proves that a pod that is missing from it was deleted.
   */
  readonly isValid: boolean
}

/** A candidate from Kubernetes, which always has a name. */
interface Pod extends Candidate {
  readonly name: string
}

export const UNCHANGED: StateChange = { changed: false, gone: [] }

/** The fields of a pod that are used. All may be missing. */
interface PodObject {
  readonly metadata?: {
    readonly name?: unknown
    readonly uid?: unknown
    readonly labels?: Readonly<Record<string, unknown>>
    readonly deletionTimestamp?: unknown
    readonly deletionGracePeriodSeconds?: unknown
    readonly ownerReferences?: readonly { readonly kind?: unknown; readonly name?: unknown }[]
  }
  readonly spec?: { readonly containers?: unknown; readonly nodeName?: unknown }
  readonly status?: {
    readonly phase?: unknown
    readonly podIP?: unknown
    readonly conditions?: unknown
    readonly containerStatuses?: readonly ContainerStatus[]
  }
}

interface ContainerStatus {
  readonly restartCount?: unknown
  readonly state?: { readonly running?: unknown; readonly terminated?: unknown }
  readonly lastState?: { readonly terminated?: unknown }
}

interface StatefulSetObject {
  readonly metadata?: { readonly name?: unknown; readonly deletionTimestamp?: unknown }
  readonly spec?: { readonly replicas?: unknown; readonly ordinals?: { readonly start?: unknown } }
  readonly status?: { readonly updateRevision?: unknown }
}

export class StatefulSetPods {
  readonly #statefulSet: string
  readonly #selfUid: string
  readonly #gossipPort: number
  readonly #serviceLabel: string | undefined
  readonly #primaryLabel: string | undefined
  /** The pods of the StatefulSet by name, which is unique in a namespace. */
  readonly #pods = new Map<string, Pod>()
  /** Whether a valid list of pods was received. */
  #podsListed = false
  /** The names of the pods that the StatefulSet should have. `null` until it was received. */
  #wanted: readonly string[] | null = null
  #revision: string | null = null

  /**
   * Throws a `RangeError` if the UID of this pod is empty, because a list of pods is trusted only
   * if it contains that UID.
   */
  constructor(options: StatefulSetPodsOptions) {
    if (options.selfUid === '') throw new RangeError('the UID of the own pod must be known')
    this.#statefulSet = options.statefulSet
    this.#selfUid = options.selfUid
    this.#gossipPort = options.gossipPort
    this.#serviceLabel = options.serviceLabel
    this.#primaryLabel = options.primaryLabel
  }

  /**
   * Returns the known pods and the names of the pods that the StatefulSet should have. The result
   * counts as loaded only when the API has delivered both the list of pods and the StatefulSet.
   */
  snapshot(): DiscoverySnapshot {
    if (!this.#podsListed || this.#wanted === null) return { candidates: [], wanted: [], isLoaded: false }
    const revision = this.#revision === null ? {} : { revision: this.#revision }
    return { candidates: [...this.#pods.values()], wanted: this.#wanted, ...revision, isLoaded: true }
  }

  /**
   * Applies a complete list of the pods that match the selector, which may include pods of other
   * owners. O(items + known pods).
   */
  podsListed(items: readonly unknown[]): ListChange {
    const uids = items.map(readUid)
    const present = new Set(uids)
    const isValid = present.has(this.#selfUid) && !present.has(null)
    let changed = isValid && !this.#podsListed
    this.#podsListed ||= isValid
    const gone: DeletedPod[] = []
    if (isValid) {
      for (const { name, uid } of [...this.#pods.values()]) {
        if (present.has(uid)) continue
        this.#pods.delete(name)
        gone.push({ name, uid })
        changed = true
      }
    }
    for (const item of items) {
      const pod = this.#read(item)
      if (pod === null) continue
      // If a pod with this name but another UID is already known, the known pod is kept. This case
      // arises only if the list is not trusted, because for a trusted list the loop above has
      // removed the old pod.
      const known = this.#pods.get(pod.name)
      if (known !== undefined && (known.uid !== pod.uid || isSame(known, pod))) continue
      this.#pods.set(pod.name, pod)
      changed = true
    }
    return { changed, gone, isValid }
  }

  /** Applies an `ADDED` or `MODIFIED` event of a pod. */
  podSeen(object: unknown): StateChange {
    const pod = this.#read(object)
    if (pod === null) return UNCHANGED
    const known = this.#pods.get(pod.name)
    if (known !== undefined && isSame(known, pod)) return UNCHANGED
    this.#pods.set(pod.name, pod)
    return {
      changed: true,
      gone: known === undefined || known.uid === pod.uid ? [] : [{ name: known.name, uid: known.uid }],
    }
  }

  /** Applies a `DELETED` event of a pod. */
  podDeleted(object: unknown): StateChange {
    const pod = this.#read(object)
    if (pod === null) return UNCHANGED
    // The UID is compared, because the name may already belong to a new pod.
    const changed = this.#pods.get(pod.name)?.uid === pod.uid
    if (changed) this.#pods.delete(pod.name)
    return { changed, gone: [{ name: pod.name, uid: pod.uid }] }
  }

  /** Applies an `ADDED` or `MODIFIED` event of the StatefulSet. */
  statefulSetSeen(object: unknown): StateChange {
    const { metadata, spec, status } = (object ?? {}) as StatefulSetObject
    if (metadata?.name !== this.#statefulSet) return UNCHANGED
    // The API server fills in the default of `replicas`, so an object without it is invalid.
    const replicas = spec?.replicas
    const first = spec?.ordinals?.start ?? 0
    if (!isCount(replicas) || !isCount(first) || replicas > MAX_REPLICAS) return UNCHANGED
    const wanted = Array.from({ length: replicas }, (_, index) => `${this.#statefulSet}-${first + index}`)
    const isDeleted = typeof metadata.deletionTimestamp === 'string'
    const revision = typeof status?.updateRevision === 'string' && !isDeleted ? status.updateRevision : null
    if (this.#wanted?.length === wanted.length && this.#wanted[0] === wanted[0] && this.#revision === revision)
      return UNCHANGED
    this.#wanted = wanted
    this.#revision = revision
    return { changed: true, gone: [] }
  }

  /**
   * Records that the StatefulSet no longer exists. Its last number of replicas stays in effect,
   * because its pods may continue to run.
   */
  statefulSetDeleted(): StateChange {
    const changed = this.#revision !== null
    this.#revision = null
    return { changed, gone: [] }
  }

  /**
   * Converts a pod object of the API. Returns `null` for invalid objects and for pods of other
   * owners.
   */
  #read(object: unknown): Pod | null {
    const { metadata, spec, status } = (object ?? {}) as PodObject
    const name = metadata?.name
    const uid = readUid(object)
    if (typeof name !== 'string' || name === '' || uid === null) return null
    if (this.#pods.get(name)?.uid !== uid && !this.#owns(metadata?.ownerReferences)) return null
    const finished = status?.phase === 'Succeeded' || status?.phase === 'Failed'
    const lacks = (label: string | undefined): boolean => label !== undefined && metadata?.labels?.[label] !== 'true'
    const memoryLimitBytes = uid === this.#selfUid ? memoryLimitOf(spec?.containers) : null
    const graceSeconds = metadata?.deletionGracePeriodSeconds
    const revision = metadata?.labels?.['controller-revision-hash']
    return {
      name,
      // A finished pod gets no address, because its IP may already belong to another pod.
      address: finished ? null : this.#address(status?.podIP),
      uid,
      isStopped: finished || (status?.phase === 'Pending' && !hasRun(status.containerStatuses)),
      stopping: typeof metadata?.deletionTimestamp === 'string',
      ...(isCount(graceSeconds) ? { graceMs: 1000 * graceSeconds } : {}),
      ...(typeof revision === 'string' ? { revision } : {}),
      ...(lacks(this.#serviceLabel) ? { lacksLabel: true } : {}),
      ...(lacks(this.#primaryLabel) ? { lacksPrimaryLabel: true } : {}),
      ...(isReady(status?.conditions) ? { isReady: true } : {}),
      ...(typeof spec?.nodeName === 'string' ? { node: spec.nodeName } : {}),
      ...(memoryLimitBytes === null ? {} : { memoryLimitBytes }),
    }
  }

  #owns(references: unknown): boolean {
    if (!Array.isArray(references)) return false
    return references.some((reference) => reference?.kind === 'StatefulSet' && reference.name === this.#statefulSet)
  }

  #address(ip: unknown): Address | null {
    if (typeof ip !== 'string') return null
    return isIP(ip) === 0 ? null : formatAddress(ip, this.#gossipPort)
  }
}

function readUid(object: unknown): string | null {
  const uid = (object as PodObject | null | undefined)?.metadata?.uid
  return typeof uid === 'string' && uid !== '' ? uid : null
}

/**
 * Whether any container of the pod has run. A pod is `Pending` until its last container has
 * started, so the server may already run in a pending pod.
 */
function hasRun(containers: unknown): boolean {
  if (!Array.isArray(containers)) return false
  return containers.some(
    (container: ContainerStatus | null) =>
      container?.state?.running !== undefined ||
      container?.state?.terminated !== undefined ||
      container?.lastState?.terminated !== undefined ||
      (container?.restartCount ?? 0) !== 0,
  )
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

function isSame(a: Candidate, b: Candidate): boolean {
  return (
    a.uid === b.uid &&
    a.address === b.address &&
    a.isStopped === b.isStopped &&
    a.stopping === b.stopping &&
    a.graceMs === b.graceMs &&
    a.revision === b.revision &&
    a.lacksLabel === b.lacksLabel &&
    a.lacksPrimaryLabel === b.lacksPrimaryLabel &&
    a.isReady === b.isReady &&
    a.node === b.node &&
    a.memoryLimitBytes === b.memoryLimitBytes
  )
}

function isReady(conditions: unknown): boolean {
  return Array.isArray(conditions) && conditions.some((one) => one?.type === 'Ready' && one.status === 'True')
}
