/**
 * Kubernetes discovery: the pods of one StatefulSet, and its number of replicas.
 *
 * list-watch.ts keeps two collections up to date: the pods with a label, and the StatefulSet.
 * statefulset-pods.ts evaluates them. This file connects both to the listener and to the API.
 * A store with volumes also watches the claims (volume-claims.ts), but is loaded without them.
 *
 * Only `KubeConfig` of the client library is used. It finds the API server, its certificates, and
 * the token of the service account, which it reads again every minute. Requests use `node:https`
 * with a new connection each. That is cheap because there are few requests, and it makes a rotated
 * certificate authority take effect at once.
 *
 * Only this file imports the client. Import it lazily, because it needs memory and time at the
 * start.
 */
import http from 'node:http'
import https from 'node:https'
import { isDeepStrictEqual } from 'node:util'
import { KubeConfig } from '@kubernetes/client-node'
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Random } from '../lib/random.ts'
import type { ApiCall, ApiCollection, ApiEvent, ApiFailure, ApiPage, ApiSource, WatchHandlers } from './api-source.ts'
import type { Discovery, DiscoveryEvents, PodLabels } from './discovery.ts'
import { ListWatch } from './list-watch.ts'
import { type StateChange, StatefulSetPods, UNCHANGED } from './statefulset-pods.ts'
import { VolumeClaims } from './volume-claims.ts'

/** Limit for the response with one page of a list, which has up to a hundred pods. */
const MAX_PAGE_BYTES = 32 * 1024 * 1024
/** Limit for one event of a watch, which contains one object. */
const MAX_EVENT_BYTES = 4 * 1024 * 1024
/** Limit for the message of an error response. */
const MAX_REFUSAL_BYTES = 16 * 1024
/**
 * TCP keepalive probes start after a connection has been idle for this time, to detect an API
 * server that has disappeared.
 */
const KEEP_ALIVE_MS = 30_000
const PATCH_TIMEOUT_MS = 3_000
const NEWLINE = 0x0a

export interface KubernetesDiscoveryOptions {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly source: ApiSource
  readonly namespace: string
  /** The label selector for the pods, including this one. */
  readonly selector: string
  /** The name of the StatefulSet that the pods belong to. */
  readonly statefulSet: string
  /** The UID of this pod. */
  readonly selfUid: string
  /** The gossip port of all pods. */
  readonly gossipPort: number
  /** The label that the client Services select. Default: no label is read or changed. */
  readonly serviceLabel?: string | undefined
  /**
   * The pod label that selects the primary for its own Kubernetes Service. This option has an
   * effect only if `serviceLabel` is set too.
   */
  readonly primaryLabel?: string | undefined
  /** Whether to report which pods have a volume. */
  readonly watchesVolumes?: boolean
}

export class KubernetesDiscovery implements Discovery {
  readonly labels: PodLabels | undefined
  readonly #logger: Logger
  readonly #state: StatefulSetPods
  readonly #pods: ListWatch
  readonly #statefulSet: ListWatch
  readonly #claims: VolumeClaims | undefined
  readonly #claimWatch: ListWatch | undefined
  #toldWithVolume: readonly string[] | null | undefined
  #events: DiscoveryEvents | null = null
  #heard = false

  /** Throws a `RangeError` if `selfUid` is empty. */
  constructor(options: KubernetesDiscoveryOptions) {
    const { clock, random, logger, source, namespace, selector, statefulSet, selfUid, gossipPort } = options
    const { serviceLabel, primaryLabel } = options
    this.#logger = logger
    this.#state = new StatefulSetPods({ statefulSet, selfUid, gossipPort, serviceLabel, primaryLabel })
    const shared = { clock, random, logger, source }
    const space = encodeURIComponent(namespace)
    if (serviceLabel !== undefined) {
      this.labels = {
        hasPrimary: primaryLabel !== undefined,
        set: ({ name, uid }, label, isSet, done) => {
          const key = label === 'primary' ? (primaryLabel as string) : serviceLabel
          // The patch includes the UID, so that the API refuses to change a later pod with the same
          // name.
          const patch = { metadata: { uid, labels: { [key]: isSet ? 'true' : null } } }
          const end = (failure: ApiFailure | null): void => {
            timer.cancel()
            call.abort()
            if (this.#events !== null) done(failure)
          }
          const timer = clock.after(PATCH_TIMEOUT_MS, () => end({ status: 0, message: 'no response in time' }))
          const call = source.patch(`/api/v1/namespaces/${space}/pods/${encodeURIComponent(name)}`, patch, end)
        },
      }
    }
    this.#pods = new ListWatch({
      ...shared,
      collection: { path: `/api/v1/namespaces/${space}/pods`, labelSelector: selector },
      events: { listed: (items) => this.#podsListed(items, selector), event: (event) => this.#podEvent(event) },
    })
    this.#statefulSet = new ListWatch({
      ...shared,
      collection: {
        path: `/apis/apps/v1/namespaces/${space}/statefulsets`,
        fieldSelector: `metadata.name=${statefulSet}`,
      },
      events: {
        listed: (items) => this.#statefulSetListed(items, statefulSet),
        event: (event) => this.#statefulSetEvent(event),
      },
    })
    if (options.watchesVolumes !== true) return
    const claims = new VolumeClaims(statefulSet)
    this.#claims = claims
    this.#claimWatch = new ListWatch({
      ...shared,
      collection: { path: `/api/v1/namespaces/${space}/persistentvolumeclaims` },
      events: {
        listed: (items) => {
          claims.listed(items)
          this.#tell(UNCHANGED)
        },
        event: ({ type, object }) => {
          claims.claimSeen(object, type !== 'DELETED')
          this.#tell(UNCHANGED)
        },
      },
    })
  }

  start(events: DiscoveryEvents): void {
    this.#events = events
    this.#claimWatch?.start()
    this.#pods.start()
    this.#statefulSet.start()
  }

  close(): void {
    this.#events = null
    this.#pods.close()
    this.#statefulSet.close()
    this.#claimWatch?.close()
  }

  #podsListed(items: readonly unknown[], selector: string): void {
    const change = this.#state.podsListed(items)
    if (!change.isValid)
      this.#logger.warn({ selector, pods: items.length }, 'ignoring a list of pods that does not contain this pod')
    this.#tell(change)
  }

  #podEvent(event: ApiEvent): void {
    this.#tell(event.type === 'DELETED' ? this.#state.podDeleted(event.object) : this.#state.podSeen(event.object))
  }

  #statefulSetEvent({ type, object }: ApiEvent): void {
    if (type === 'DELETED') this.#tell(this.#state.statefulSetDeleted())
    else this.#statefulSetSeen(object)
  }

  #statefulSetSeen(object: unknown): void {
    this.#claims?.statefulSetSeen(object)
    this.#tell(this.#state.statefulSetSeen(object))
  }

  #statefulSetListed(items: readonly unknown[], name: string): void {
    if (items.length === 0) {
      this.#logger.warn({ statefulSet: name }, 'StatefulSet not found, keeping its last known size')
      this.#tell(this.#state.statefulSetDeleted())
    }
    for (const item of items) this.#statefulSetSeen(item)
  }

  /**
   * Reports a change of the pods or their volumes. Deleted pods are reported first, so that the
   * listener learns of a deletion before it sees a new pod with the same name.
   */
  #tell(change: StateChange): void {
    for (const { name, uid } of change.gone) this.#call((events) => events.gone(name, uid))
    const withVolume = this.#claims?.pods
    if (!change.changed && isDeepStrictEqual(withVolume, this.#toldWithVolume)) return
    this.#toldWithVolume = withVolume
    const snapshot = { ...this.#state.snapshot(), ...(withVolume === undefined ? {} : { withVolume }) }
    if (!snapshot.isLoaded) return
    if (!this.#heard)
      this.#logger.info({ pods: snapshot.candidates.length, wanted: snapshot.wanted.length }, 'Kubernetes state loaded')
    this.#heard = true
    this.#call((events) => events.changed(snapshot))
  }

  /** Calls the listener, and logs its exception so that later events are not affected. */
  #call(tell: (events: DiscoveryEvents) => void): void {
    if (this.#events === null) return
    try {
      tell(this.#events)
    } catch (error) {
      this.#logger.error({ err: error }, 'internal error in a discovery listener')
    }
  }
}

/**
 * Accesses the API server with the service account of this pod, which needs `list` and `watch` on
 * the collections above. Throws if the process does not run in a pod.
 */
export function inClusterSource(): ApiSource {
  const config = new KubeConfig()
  config.loadFromCluster()
  return kubernetesSource(config)
}

/**
 * Accesses the API server of the current context of `config`. Throws if there is none, or if its
 * address is invalid.
 */
export function kubernetesSource(config: KubeConfig): ApiSource {
  const server = config.getCurrentCluster()?.server
  if (server === undefined || !URL.canParse(server))
    throw new Error('the Kubernetes API address is unknown: is this a pod?')
  return new ClientSource(config, server)
}

class ClientSource implements ApiSource {
  readonly #config: KubeConfig
  readonly #server: string

  constructor(config: KubeConfig, server: string) {
    this.#config = config
    this.#server = server
  }

  list(
    collection: ApiCollection,
    limit: number,
    continueToken: string,
    done: (result: ApiPage | ApiFailure) => void,
  ): ApiCall {
    const url = this.#url(collection)
    url.searchParams.set('limit', String(limit))
    if (continueToken !== '') url.searchParams.set('continue', continueToken)
    const call = new Call(done)
    void this.#send(url, call, (response) => {
      readBody(response, MAX_PAGE_BYTES, call, (body) => call.end(readPage(body)))
    })
    return call
  }

  watch(collection: ApiCollection, resourceVersion: string, timeoutSeconds: number, handlers: WatchHandlers): ApiCall {
    const url = this.#url(collection)
    url.searchParams.set('watch', 'true')
    url.searchParams.set('allowWatchBookmarks', 'true')
    url.searchParams.set('resourceVersion', resourceVersion)
    url.searchParams.set('timeoutSeconds', String(timeoutSeconds))
    const call = new Call<ApiFailure | null>(handlers.ended)
    void this.#send(url, call, (response) => {
      handlers.opened()
      readEvents(response, call, handlers.event)
    })
    return call
  }

  patch(path: string, patch: object, done: (failure: ApiFailure | null) => void): ApiCall {
    const call = new Call(done)
    void this.#send(this.#url({ path }), call, () => call.end(null), patch)
    return call
  }

  #url(collection: ApiCollection): URL {
    const url = new URL(this.#server.replace(/\/$/, '') + collection.path)
    if (collection.labelSelector !== undefined) url.searchParams.set('labelSelector', collection.labelSelector)
    if (collection.fieldSelector !== undefined) url.searchParams.set('fieldSelector', collection.fieldSelector)
    return url
  }

  /**
   * Sends a GET, or a PATCH if there is a `patch`. Calls `accept` for a response with status 200,
   * and ends the call otherwise.
   */
  async #send(
    url: URL,
    call: Call<ApiFailure>,
    accept: (response: http.IncomingMessage) => void,
    patch?: object,
  ): Promise<void> {
    const headers = { accept: 'application/json' }
    const options: https.RequestOptions =
      patch === undefined
        ? { headers }
        : { method: 'PATCH', headers: { ...headers, 'content-type': 'application/merge-patch+json' } }
    try {
      await this.#config.applyToHTTPSOptions(options)
      if (call.over) return
      // No shared HTTP agent is used, because it would keep trusting the old certificate authority
      // after the cluster has rotated it.
      options.agent = false
      const request = (url.protocol === 'https:' ? https : http).request(url, options)
      request.end(JSON.stringify(patch))
      call.request = request
      request.on('error', (error) => call.end({ status: 0, message: error.message }))
      request.on('socket', (socket) => socket.setKeepAlive(true, KEEP_ALIVE_MS))
      request.on('response', (response) => {
        if (call.over) return
        if (response.statusCode === 200) accept(response)
        else readBody(response, MAX_REFUSAL_BYTES, call, (body) => call.end(readRefusal(response, body)))
      })
    } catch (error) {
      // This is reached if the token or the certificate cannot be read or used.
      call.end({ status: 0, message: error instanceof Error ? error.message : String(error) })
    }
  }
}

/** One request to the API. It reports its result once, and never after `abort`. */
class Call<Result> implements ApiCall {
  request: http.ClientRequest | null = null
  over = false
  readonly #ended: (result: Result) => void

  constructor(ended: (result: Result) => void) {
    this.#ended = ended
  }

  end(result: Result): void {
    if (this.over) return
    this.abort()
    this.#ended(result)
  }

  abort(): void {
    this.over = true
    this.request?.destroy()
  }
}

/**
 * Reads the whole body of a response. An incomplete or oversized body ends the call with a failure.
 */
function readBody(
  response: http.IncomingMessage,
  maxBytes: number,
  call: Call<ApiFailure>,
  done: (body: string) => void,
): void {
  const chunks: Buffer[] = []
  let bytes = 0
  response.on('data', (chunk: Buffer) => {
    bytes += chunk.length
    if (bytes > maxBytes)
      call.end({ status: response.statusCode ?? 0, message: `the response is longer than ${maxBytes} bytes` })
    else chunks.push(chunk)
  })
  response.on('error', (error) => call.end({ status: 0, message: error.message }))
  response.on('end', () => {
    if (!call.over) done(Buffer.concat(chunks).toString())
  })
}

/** Reads the events of a watch, which are one JSON object per line. */
function readEvents(
  response: http.IncomingMessage,
  call: Call<ApiFailure | null>,
  tell: (event: ApiEvent) => void,
): void {
  let parts: Buffer[] = []
  let bytes = 0
  response.on('data', (chunk: Buffer) => {
    let from = 0
    while (!call.over) {
      const newline = chunk.indexOf(NEWLINE, from)
      const part = chunk.subarray(from, newline === -1 ? chunk.length : newline)
      bytes += part.length
      if (bytes > MAX_EVENT_BYTES) {
        call.end({ status: 200, message: `an event is longer than ${MAX_EVENT_BYTES} bytes` })
        return
      }
      parts.push(part)
      if (newline === -1) return
      const line = Buffer.concat(parts, bytes).toString()
      parts = []
      bytes = 0
      from = newline + 1
      const event = readEvent(line)
      if (event === null) call.end({ status: 200, message: 'an event is not valid JSON' })
      else tell(event)
    }
  })
  response.on('error', (error) => call.end({ status: 0, message: error.message }))
  response.on('end', () => call.end(null))
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return null
  }
}

function readEvent(line: string): ApiEvent | null {
  const event = parse(line) as { type?: unknown; object?: unknown } | null
  return typeof event?.type === 'string' ? { type: event.type, object: event.object } : null
}

function readPage(body: string): ApiPage | ApiFailure {
  const list = parse(body) as { items?: unknown; metadata?: { resourceVersion?: unknown; continue?: unknown } } | null
  const resourceVersion = list?.metadata?.resourceVersion
  const next = list?.metadata?.continue ?? ''
  if (
    !Array.isArray(list?.items) ||
    typeof resourceVersion !== 'string' ||
    resourceVersion === '' ||
    typeof next !== 'string'
  ) {
    return { status: 200, message: 'the response is no list' }
  }
  return { items: list.items, resourceVersion, continueToken: next }
}

function readRefusal(response: http.IncomingMessage, body: string): ApiFailure {
  const status = response.statusCode ?? 0
  const message = (parse(body) as { message?: unknown } | null)?.message
  const retryAfterMs = 1000 * Number(response.headers['retry-after'])
  const failure = { status, message: typeof message === 'string' ? message : (response.statusMessage ?? '') }
  return retryAfterMs > 0 ? { ...failure, retryAfterMs } : failure
}
