/**
 * Admin server: health checks and metrics, on a separate port, so that a network policy can treat
 * them differently from client ports.
 *
 * `/livez` returns 200 while the event loop runs. It checks nothing else, because a restart does
 * not help a member that waits for other members. `/readyz` and `/startupz` return the state of the
 * member, 503 with a reason if it is not ready. `/metrics` has the Prometheus text format.
 */

import type { ClientMemory } from '../../connections/client-memory.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Logger } from '../../lib/logger.ts'
import type { Metrics } from '../../observability/index.ts'
import type { HttpConnection } from './connection.ts'
import { HttpListener } from './listener.ts'
import { TEXT_TYPE } from './request/media-type.ts'
import { RequestGuard } from './request/request-guard.ts'
import { pathOf } from './request/request-target.ts'

export interface ProbeResult {
  readonly ok: boolean
  /** Why the probe fails, as one sentence for the body of the response. */
  readonly reason: string
}

/** The state of the member for probes. Both methods must be fast and must not throw. */
export interface Health {
  ready(): ProbeResult
  started(): ProbeResult
}

export interface AdminOptions {
  readonly metrics: Metrics
  readonly health: Health
  readonly logger: Logger
  readonly clock: Clock
  readonly clientMemory: ClientMemory
}

/** Probes and metric scrapes are small, so a short timeout is enough for their connections. */
const IDLE_TIMEOUT_MS = 10_000
const MAX_HEAD_BYTES = 16 * 1024

export class AdminServer {
  readonly #options: AdminOptions
  readonly #listener: HttpListener
  readonly #guard = new RequestGuard()
  readonly #pages: ReadonlyMap<string, (connection: HttpConnection) => void>
  /**
   * The metrics text of the current event-loop turn. All requests in that turn share it, because
   * collecting the metrics takes several milliseconds.
   */
  #metricsText: Promise<string> | null = null

  constructor(options: AdminOptions) {
    const { health } = options
    this.#options = options
    this.#pages = new Map<string, (connection: HttpConnection) => void>([
      ['/livez', (connection) => sendVerdict(connection, { ok: true, reason: '' })],
      ['/readyz', (connection) => sendVerdict(connection, health.ready())],
      ['/startupz', (connection) => sendVerdict(connection, health.started())],
      ['/metrics', (connection) => void this.#sendMetrics(connection)],
    ])
    this.#listener = new HttpListener({
      ...options,
      // Do not limit the number of connections: if the liveness probe were refused, Kubernetes
      // would restart the pod.
      maxClients: null,
      maxHeadBytes: MAX_HEAD_BYTES,
      idleTimeoutMs: IDLE_TIMEOUT_MS,
      handlerOf: (connection) => () => this.#respond(connection),
    })
  }

  /**
   * Starts listening and returns the port. Port 0 selects a free one. Rejects if the port is taken.
   */
  listen(host: string, port: number): Promise<number> {
    return this.#listener.listen(host, port)
  }

  /** Closes all connections. May be called twice. */
  close(): Promise<void> {
    return this.#listener.close(0)
  }

  #respond(connection: HttpConnection): void {
    const { request } = connection
    const { method, target } = request
    const refusal = this.#guard.refusalOf(request)
    const page = this.#pages.get(pathOf(target))
    if (refusal !== null) {
      request.keepAlive = false
      sendLine(connection, refusal.row.http, refusal.message)
    } else if (page === undefined) {
      sendLine(connection, 404, 'not found')
    } else if (method !== 'GET' && method !== 'HEAD') {
      connection.header('allow', 'GET, HEAD')
      sendLine(connection, 405, 'only GET and HEAD')
    } else {
      page(connection)
    }
  }

  async #sendMetrics(connection: HttpConnection): Promise<void> {
    const { metrics, clock, logger } = this.#options
    if (this.#metricsText === null) {
      this.#metricsText = metrics.text()
      clock.soon(() => {
        this.#metricsText = null
      })
    }
    try {
      connection.respond(200, metrics.contentType, Buffer.from(await this.#metricsText))
    } catch (error) {
      logger.error({ err: error }, 'metrics could not be collected')
      sendLine(connection, 500, 'metrics could not be collected')
    }
  }
}

function sendVerdict(connection: HttpConnection, { ok, reason }: ProbeResult): void {
  sendLine(connection, ok ? 200 : 503, ok ? 'ok' : reason)
}

function sendLine(connection: HttpConnection, status: number, text: string): void {
  connection.respond(status, TEXT_TYPE, Buffer.from(`${text}\n`))
}
