/**
 * The calls to the Kubernetes API that a member needs: listing a page of objects, watching for
 * changes, and patching an object. Discovery needs permission to `list` and `watch`
 * pods and StatefulSets of one namespace. Only the Service label needs to `patch` pods.
 *
 * kubernetes.ts implements it. Timeouts are up to the callers. Callbacks come in a later turn of
 * the event loop, and never after `abort`.
 */

/** A collection of Kubernetes objects, such as the pods of a namespace, filtered by selectors. */
export interface ApiCollection {
  /** The path on the server, for example `/api/v1/namespaces/default/pods`. */
  readonly path: string
  readonly labelSelector?: string
  readonly fieldSelector?: string
}

/** Why a call has failed. */
export interface ApiFailure {
  /** The HTTP status. 0 without a valid response. */
  readonly status: number
  readonly message: string
  /** From the header `Retry-After`, which an overloaded server sends. */
  readonly retryAfterMs?: number
}

export interface ApiPage {
  /** The objects of the page, not yet validated. */
  readonly items: readonly unknown[]
  /**
   * The resource version of the list. A watch that starts from this version reports all changes
   * since the list was made. All pages of one list have the same version.
   */
  readonly resourceVersion: string
  /** The token for the next page. Empty on the last one. */
  readonly continueToken: string
}

export interface ApiEvent {
  /** `ADDED`, `MODIFIED`, `DELETED`, `BOOKMARK`, `ERROR`, or a type of a later version. */
  readonly type: string
  readonly object: unknown
}

export interface WatchHandlers {
  /** Called when the server has accepted the watch: at most once, and before any event. */
  opened(): void
  event(event: ApiEvent): void
  /** Called once when the watch has ended. `failure` is `null` if the server ended it normally. */
  ended(failure: ApiFailure | null): void
}

/** A request to the Kubernetes API that is in progress. */
export interface ApiCall {
  /** Ends the call and its connection. May be called twice, and after the end. */
  abort(): void
}

export interface ApiSource {
  /**
   * Requests one page of up to `limit` items. `continueToken` is empty for the first page, and
   * otherwise comes from the previous page. Calls `done` once.
   */
  list(
    collection: ApiCollection,
    limit: number,
    continueToken: string,
    done: (result: ApiPage | ApiFailure) => void,
  ): ApiCall
  /**
   * Watches the collection for changes after `resourceVersion`, including bookmark events. The
   * server ends the watch after `timeoutSeconds`.
   */
  watch(collection: ApiCollection, resourceVersion: string, timeoutSeconds: number, handlers: WatchHandlers): ApiCall
  /** Applies a JSON merge patch (RFC 7386) to the object at `path`. Calls `done` once. */
  patch(path: string, patch: object, done: (failure: ApiFailure | null) => void): ApiCall
}
