/**
 * Discovery: the addresses of possible members, and which members are expected.
 *
 * It only informs: an empty or unavailable source removes nobody. The sources are a static list
 * (static.ts), a DNS name (dns.ts) and the Kubernetes API (kubernetes.ts).
 */
import type { Address } from '../transport/transport.ts'
import type { ApiFailure } from './api-source.ts'

/** A possible member. */
export interface Candidate {
  /** `null` if the source knows only addresses, except for this member. */
  readonly name: string | null
  /** The address for gossip, or `null` if there is none yet. */
  readonly address: Address | null
  /** The UID of the pod. Empty if the source has none. */
  readonly uid: string
  /** The pod is known not to run: it is not scheduled, not started, or has failed. */
  readonly isStopped: boolean
  /** The pod is being deleted (`deletionTimestamp`). */
  readonly stopping: boolean
  /** The pod lacks the label `service`. */
  readonly lacksLabel?: true
  /** Only if the label `primary` is configured: the pod lacks it, and the pod is not ready. */
  readonly lacksPrimaryLabel?: true
  readonly isUnready?: true
  /** The limit in the spec of the pod. Only for the pod of this process. */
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
  /** The pod with this UID was deleted. */
  gone(name: string, uid: string): void
}

/** `service`: all client Services select it. `primary`: the Service of the primary also does. */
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
  /** Only with Kubernetes, and if a label is configured. */
  readonly labels?: PodLabels | undefined
  /**
   * Starts the source. Callbacks come later. Their exceptions are logged and do not end the source.
   */
  start(events: DiscoveryEvents): void
  /** No callback comes after this call. */
  close(): void
}
