/**
 * Discovery finds the addresses of possible members, and the names of the members that the cluster
 * should have (the expected members).
 *
 * Discovery only provides information: if its source is empty or unavailable, no member is removed
 * from the cluster. The sources are a static list (static.ts), a DNS name (dns.ts) and the
 * Kubernetes API (kubernetes.ts).
 */
import type { Address } from '../transport/transport.ts'
import type { ApiFailure } from './api-source.ts'

/** A possible member. */
export interface Candidate {
  /**
   * The candidate's member name, or `null` if it is unknown. DNS discovery finds only addresses, so
   * it knows no name except that of the local member.
   */
  readonly name: string | null
  /** The address for gossip, or `null` if there is none yet. */
  readonly address: Address | null
  /** The UID of the pod. Empty if the source has none. */
  readonly uid: string
  /** Whether the pod is known not to run: it is not scheduled, not started, or has failed. */
  readonly isStopped: boolean
  /** Whether the pod is being deleted, which its `deletionTimestamp` shows. */
  readonly stopping: boolean
  /** The time from the deletion of the pod until Kubernetes kills it. Set once it is deleted. */
  readonly graceMs?: number
  /** The revision of the StatefulSet from which the pod was created. */
  readonly revision?: string
  /** Set if the pod lacks the label that the client Services select. */
  readonly lacksLabel?: true
  /** Set if the pod lacks the label that the Service of the primary selects. */
  readonly lacksPrimaryLabel?: true
  /** Set if Kubernetes reports the pod as ready. */
  readonly isReady?: true
  /** The Kubernetes node of the pod, once it is scheduled. */
  readonly node?: string
  /** The memory limit in the spec of the pod. Set only for the pod of this process. */
  readonly memoryLimitBytes?: number
}

export interface DiscoverySnapshot {
  readonly candidates: readonly Candidate[]
  /**
   * The names of the members that the cluster should have. In Kubernetes, they come from the
   * StatefulSet's `spec.replicas`, so a scale-down can remove the local member. Otherwise they are
   * the local member and the static seeds, if there are any.
   */
  readonly wanted: readonly string[]
  /**
   * The members that have a volume, including those that were scaled down. `null` while they are
   * unknown. Set only for a store with volumes on Kubernetes.
   */
  readonly withVolume?: readonly string[] | null
  /** The revision to which the StatefulSet updates its pods. Not set once it is deleted. */
  readonly revision?: string
  /**
   * False until the source has given a response that can be trusted. Until then, `candidates` may
   * lack any member, and only serve as seeds.
   */
  readonly isLoaded: boolean
}

export interface DiscoveryEvents {
  /**
   * Called with the complete discovery state after each change. While the source, such as the
   * Kubernetes API, is unavailable, the last known candidates are kept.
   */
  changed(snapshot: DiscoverySnapshot): void
  /** Called when the pod with this UID was deleted. */
  gone(name: string, uid: string): void
}

/**
 * The two pod labels by which Kubernetes Services choose pods. Every Service for clients requires
 * the label `service`. The Service that routes only to the primary also requires the label
 * `primary`.
 */
export type PodLabel = 'service' | 'primary'

export interface PodLabels {
  readonly hasPrimary: boolean
  /**
   * Sets or removes a label of the pod with this name and UID. Calls `done` once, with the failure
   * or with `null` on success. If discovery is closed first, `done` is not called.
   */
  set(
    pod: { readonly name: string; readonly uid: string },
    label: PodLabel,
    isSet: boolean,
    done: (failure: ApiFailure | null) => void,
  ): void
}

export interface Discovery {
  /** Changes the labels of pods. Present only with Kubernetes, and if a label is configured. */
  readonly labels?: PodLabels | undefined
  /**
   * Starts discovery. The callbacks in `events` are called in later turns of the event loop. If a
   * callback throws, the exception is logged and discovery continues.
   */
  start(events: DiscoveryEvents): void
  /** Tells the source that gossip knows a live member with this address. */
  foundPeer?(address: Address): void
  /** Stops the source. No callback comes after this call. */
  close(): void
}
