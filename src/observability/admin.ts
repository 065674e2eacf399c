/**
 * Admin server: health checks and metrics, on a separate port, so that a network policy can treat
 * them differently from client ports.
 *
 * `/livez` returns 200 while the event loop runs. It checks nothing else, because a restart does
 * not help a member that waits for others. `/readyz` and `/startupz` return the state of the
 * member, 503 with a reason if it is not ready. `/metrics` has the Prometheus text format.
 */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Logger } from '../lib/logger.ts'
import type { Metrics } from './metric-registry.ts'

export interface ProbeResult {
  readonly ok: boolean
  /** One sentence for the response. */
  readonly reason: string
}

/** Called for every probe. The methods must be fast and must not throw. */
export interface Health {
  ready(): ProbeResult
  started(): ProbeResult
}

export interface AdminOptions {
  readonly metrics: Metrics
  readonly health: Health
  readonly logger: Logger
  /** Called once with the server before it listens. Applies the limits for clients. */
  readonly limitClients: (server: Server) => void
}

const TEXT = 'text/plain; charset=utf-8'
/** Probes and scrapes are small, so slow requests are aborted. */
const REQUEST_TIMEOUT_MS = 10_000

export class AdminServer {
  readonly #metrics: Metrics
  readonly #logger: Logger
  readonly #server: Server
  readonly #pages: ReadonlyMap<string, (response: ServerResponse) => void>
  /**
   * Shared by all requests in one turn of the event loop, because collecting metrics takes some
   * milliseconds.
   */
  #metricsText: Promise<string> | null = null

  constructor(options: AdminOptions) {
    const { health } = options
    this.#metrics = options.metrics
    this.#logger = options.logger
    this.#pages = new Map([
      ['/livez', (response: ServerResponse) => sendVerdict(response, { ok: true, reason: '' })],
      ['/readyz', (response: ServerResponse) => sendVerdict(response, health.ready())],
      ['/startupz', (response: ServerResponse) => sendVerdict(response, health.started())],
      ['/metrics', (response: ServerResponse) => this.#sendMetrics(response)],
    ])
    this.#server = createServer(
      { requestTimeout: REQUEST_TIMEOUT_MS, headersTimeout: REQUEST_TIMEOUT_MS },
      (request, response) => this.#respond(request, response),
    )
    options.limitClients(this.#server)
  }

  /** Returns the port. Port 0 selects a free one. Rejects if the port is taken. */
  async listen(host: string, port: number): Promise<number> {
    await once(this.#server.listen({ host, port }), 'listening')
    return (this.#server.address() as AddressInfo).port
  }

  /** Closes all connections. May be called twice. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#server.close(() => resolve())
      this.#server.closeAllConnections()
    })
  }

  #respond(request: IncomingMessage, response: ServerResponse): void {
    const page = this.#pages.get(request.url?.split('?', 1)[0] ?? '')
    if (page === undefined) {
      send(response, 404, TEXT, 'not found\n')
    } else if (request.method !== 'GET' && request.method !== 'HEAD') {
      response.setHeader('allow', 'GET, HEAD')
      send(response, 405, TEXT, 'only GET and HEAD\n')
    } else {
      page(response)
    }
  }

  #sendMetrics(response: ServerResponse): void {
    if (this.#metricsText === null) {
      this.#metricsText = this.#metrics.text()
      setImmediate(() => {
        this.#metricsText = null
      })
    }
    this.#metricsText.then(
      (text) => send(response, 200, this.#metrics.contentType, text),
      (error: unknown) => {
        this.#logger.error({ err: error }, 'metrics could not be collected')
        send(response, 500, TEXT, 'metrics could not be collected\n')
      },
    )
  }
}

function sendVerdict(response: ServerResponse, verdict: ProbeResult): void {
  send(response, verdict.ok ? 200 : 503, TEXT, `${verdict.ok ? 'ok' : verdict.reason}\n`)
}

function send(response: ServerResponse, status: number, type: string, body: string): void {
  response.writeHead(status, { 'content-type': type, 'content-length': Buffer.byteLength(body) })
  response.end(body)
}
