/**
 * Discovery: the addresses of possible members, and which members are expected.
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
   * The name of the member. `null` if the source knows only addresses and the candidate is not this
   * member.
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
  /** Set if the pod lacks the label that the client Services select. */
  readonly lacksLabel?: true
  /**
   * `lacksPrimaryLabel` is set if the pod lacks the label that the primary's Service selects.
   * `isUnready` is set if the pod is not ready. Neither is set unless that label is configured.
   */
  readonly lacksPrimaryLabel?: true
  readonly isUnready?: true
  /** The memory limit in the spec of the pod. Set only for the pod of this process. */
  readonly memoryLimitBytes?: number
}

export interface DiscoverySnapshot {
  readonly candidates: readonly Candidate[]
  /**
   * The names of expected members, including this one: the ordinals below `spec.replicas`, or the
   * static list.
   */
  readonly wanted: readonly string[]
  /**
   * False until the source has responded. `candidates` and `wanted` are empty then and mean
   * nothing.
   */
  readonly isLoaded: boolean
}

export interface DiscoveryEvents {
  /**
   * Called with the whole state after each change. Candidates stay while the source is unavailable.
   */
  changed(snapshot: DiscoverySnapshot): void
  /** Called when the pod with this UID was deleted. */
  gone(name: string, uid: string): void
}

/**
 * The labels that route clients to a pod. All client Services select `service`, and the Service of
 * the primary also selects `primary`.
 */
export type PodLabel = 'service' | 'primary'

export interface PodLabels {
  readonly hasPrimary: boolean
  /**
   * Sets or removes the label of the pod with this name and UID. Calls `done` once, with `null` on
   * success, unless the source is closed before.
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
  /** Stops the source. No callback comes after this call. */
  close(): void
}
