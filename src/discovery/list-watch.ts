/**
 * List and watch: reports all objects of one collection of the Kubernetes API, and their changes.
 *
 * It follows the protocol of the API ("Efficient detection of changes"): list all pages, then watch
 * from the version of the list. A watch that ends is continued at its last version. A new list is
 * requested if the version is too old (410), if the watch is refused or reports an error, and every
 * five minutes, so that errors of a watch do not last.
 *
 * The informer of the client library is not used. Errors other than 410 end it, an exception of a
 * listener ends the process, and stopping it may leak a watch.
 *
 * List and watch never run at the same time. A list that is older than an event would miss a new
 * pod, which would then look deleted. The listener gets only complete lists.
 */
import type { Clock, Timer } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import { type Random, randomBelow } from '../lib/random.ts'
import type { ApiCall, ApiCollection, ApiEvent, ApiFailure, ApiPage, ApiSource } from './api-source.ts'

/** Number of items per page. A pod has 10 to 20 KiB of JSON, so a page has about 2 MiB. */
const PAGE_ITEMS = 100
/** Limit for the pages of a list. */
const MAX_PAGES = 100
/** Timeout for a page, and for the start of a watch. */
const RESPONSE_TIMEOUT_MS = 15_000
/**
 * Duration of a watch, plus up to `WATCH_JITTER_SECONDS`, so that members do not reconnect
 * together.
 */
const WATCH_SECONDS = 240
const WATCH_JITTER_SECONDS = 30
/**
 * If a watch is still open this long after the server should have ended it, its connection is
 * considered dead.
 */
const WATCH_GRACE_MS = 15_000
/**
 * Interval in which the whole collection is listed again, even if the watch works. It varies
 * randomly by up to 10 %.
 */
const RELIST_MS = 300_000
const MIN_BACKOFF_MS = 200
const MAX_BACKOFF_MS = 10_000
/**
 * A watch that has stayed open this long counts as successful, and resets the backoff between
 * retries.
 */
const GOOD_WATCH_MS = MAX_BACKOFF_MS
/** The HTTP status for a resource version that the API no longer has. */
const GONE = 410
/**
 * The HTTP status of an overloaded server. The watch is then retried without a new list, which
 * would cost the server more.
 */
const TOO_MANY_REQUESTS = 429

export interface ListWatchEvents {
  /** Called with all objects of the collection after each complete list. */
  listed(items: readonly unknown[]): void
  /** Called for each `ADDED`, `MODIFIED` or `DELETED` event, in the order of the server. */
  event(event: ApiEvent): void
}

export interface ListWatchOptions {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly source: ApiSource
  readonly collection: ApiCollection
  /**
   * The callbacks that receive the lists and events. If a callback throws, the exception is logged,
   * and the event is not delivered again.
   */
  readonly events: ListWatchEvents
}

export class ListWatch {
  readonly #clock: Clock
  readonly #random: Random
  readonly #logger: Logger
  readonly #source: ApiSource
  readonly #collection: ApiCollection
  readonly #events: ListWatchEvents
  #closed = false
  #call: ApiCall | null = null
  /**
   * The timer for the timeout of the running API request or, between requests, for the backoff
   * before the next request.
   */
  #timer: Timer | null = null
  #relistTimer: Timer | null = null
  /** The resource version from which the next watch starts, or `null` if a list is needed first. */
  #resourceVersion: string | null = null
  /** Failures since the last successful watch. */
  #failures = 0
  /** Whether a failure was logged and the API has not responded since. */
  #troubled = false

  constructor(options: ListWatchOptions) {
    this.#clock = options.clock
    this.#random = options.random
    this.#logger = options.logger
    this.#source = options.source
    this.#collection = options.collection
    this.#events = options.events
  }

  start(): void {
    this.#next()
  }

  /** Stops listing and watching. No event comes after this call, and no connection stays open. */
  close(): void {
    this.#closed = true
    this.#drop()
    this.#relistTimer?.cancel()
  }

  #next(): void {
    if (this.#closed) return
    if (this.#resourceVersion === null) this.#list('', [], 0)
    else this.#watch(this.#resourceVersion)
  }

  #list(continueToken: string, items: unknown[], pages: number): void {
    this.#expect(RESPONSE_TIMEOUT_MS, 'the list got no response')
    this.#call = this.#source.list(this.#collection, PAGE_ITEMS, continueToken, (result) => {
      this.#drop()
      if ('status' in result) this.#retry(result)
      else if (result.continueToken === '') this.#complete(items.concat(result.items), result)
      else if (pages + 1 === MAX_PAGES) this.#retry({ status: 0, message: `the list has more than ${MAX_PAGES} pages` })
      // If the request for the next page fails, the whole listing is abandoned, and the retry
      // starts at the first page.
      else this.#list(result.continueToken, items.concat(result.items), pages + 1)
    })
  }

  #complete(items: readonly unknown[], last: ApiPage): void {
    this.#resourceVersion = last.resourceVersion
    this.#relistTimer?.cancel()
    this.#relistTimer = this.#clock.after(RELIST_MS * (0.9 + 0.2 * this.#random.next()), () => this.#relist())
    this.#tell(() => this.#events.listed(items))
    this.#next()
  }

  /**
   * Lists the whole collection again, which is done periodically. Any running API request or
   * backoff timer is cancelled first.
   */
  #relist(): void {
    this.#drop()
    this.#resourceVersion = null
    this.#next()
  }

  #watch(resourceVersion: string): void {
    const timeoutSeconds = WATCH_SECONDS + randomBelow(this.#random, WATCH_JITTER_SECONDS + 1)
    const startedAt = this.#clock.now()
    this.#expect(RESPONSE_TIMEOUT_MS, 'the watch got no response')
    this.#call = this.#source.watch(this.#collection, resourceVersion, timeoutSeconds, {
      opened: () => {
        this.#recovered()
        // The server ends every watch after its timeout, so one that stays open longer has a dead
        // connection.
        this.#expect(timeoutSeconds * 1000 + WATCH_GRACE_MS, 'the watch did not end in time')
      },
      event: (event) => this.#apply(event),
      ended: (failure) => {
        this.#drop()
        if (this.#clock.now() - startedAt >= GOOD_WATCH_MS) this.#failures = 0
        if (failure !== null && failure.status !== 0 && failure.status !== TOO_MANY_REQUESTS)
          this.#resourceVersion = null
        this.#retry(failure)
      },
    })
  }

  #apply(event: ApiEvent): void {
    if (event.type === 'ERROR') {
      this.#restart(readStatus(event.object))
      return
    }
    const resourceVersion = readResourceVersion(event.object)
    if (resourceVersion === null) {
      this.#restart({ status: 0, message: 'an event without a resourceVersion' })
      return
    }
    // The resource version is stored before the listener is called, so that the event is not
    // delivered again if the listener throws.
    this.#resourceVersion = resourceVersion
    if (event.type === 'ADDED' || event.type === 'MODIFIED' || event.type === 'DELETED')
      this.#tell(() => this.#events.event(event))
  }

  /** Ends the watch after a failure, and lists the whole collection again after a backoff. */
  #restart(failure: ApiFailure): void {
    this.#drop()
    this.#resourceVersion = null
    this.#retry(failure)
  }

  /**
   * Schedules the next list or watch request, with exponential backoff and jitter, after the
   * time that the server has asked for. `failure` is `null` if the last watch ended normally.
   */
  #retry(failure: ApiFailure | null): void {
    const backoffMs =
      Math.min(MAX_BACKOFF_MS, MIN_BACKOFF_MS * 2 ** Math.min(this.#failures, 16)) * (0.5 + 0.5 * this.#random.next())
    const waitMs = backoffMs + Math.min(MAX_BACKOFF_MS, failure?.retryAfterMs ?? 0)
    this.#failures++
    if (failure !== null) this.#failed(failure, waitMs)
    this.#timer = this.#clock.after(waitMs, () => {
      this.#timer = null
      this.#next()
    })
  }

  /** Sets the timeout of the running call. */
  #expect(ms: number, otherwise: string): void {
    this.#timer?.cancel()
    this.#timer = this.#clock.after(ms, () => {
      this.#drop()
      this.#retry({ status: 0, message: `${otherwise} (${Math.round(ms / 1000)} s)` })
    })
  }

  /** Aborts the current call and cancels its timeout, or cancels the wait before the next call. */
  #drop(): void {
    this.#call?.abort()
    this.#call = null
    this.#timer?.cancel()
    this.#timer = null
  }

  #tell(call: () => void): void {
    if (this.#closed) return
    try {
      call()
    } catch (error) {
      this.#logger.error({ err: error, path: this.#collection.path }, 'internal error in a discovery listener')
    }
  }

  /** Logs a failed request: the first one as a warning, and repetitions at debug level. */
  #failed(failure: ApiFailure, waitMs: number): void {
    const fields = {
      path: this.#collection.path,
      status: failure.status,
      reason: failure.message,
      waitMs: Math.round(waitMs),
    }
    if (this.#troubled || failure.status === GONE) this.#logger.debug(fields, 'Kubernetes API request failed')
    else this.#logger.warn(fields, 'Kubernetes API request failed, keeping the last known state')
    this.#troubled ||= failure.status !== GONE
  }

  #recovered(): void {
    if (this.#troubled) this.#logger.info({ path: this.#collection.path }, 'Kubernetes API reachable again')
    this.#troubled = false
  }
}

function readStatus(object: unknown): ApiFailure {
  const { code, message } = (object ?? {}) as { code?: unknown; message?: unknown }
  return {
    status: typeof code === 'number' ? code : 0,
    message: typeof message === 'string' ? message : 'an error without a message',
  }
}

function readResourceVersion(object: unknown): string | null {
  const version = (object as { metadata?: { resourceVersion?: unknown } } | null | undefined)?.metadata?.resourceVersion
  return typeof version === 'string' && version !== '' ? version : null
}
