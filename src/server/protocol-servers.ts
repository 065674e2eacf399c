/**
 * The protocol servers of one member: HTTP, RESP, text and gRPC. They are opened and closed
 * together. Each of them uses the cache, and HTTP also the Redis commands of the RESP server.
 */

import { getHeapStatistics } from 'node:v8'
import type { AccessControl } from '../access/index.ts'
import type { Cache } from '../cache/index.ts'
import type { Options } from '../config/index.ts'
import { ClientMemory, type ClientMemoryLimits } from '../connections/client-memory.ts'
import { randomAgeMs } from '../connections/connection-age.ts'
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import { type Random, randomBelow } from '../lib/random.ts'
import type { ProtocolPorts } from '../model/client-ports.ts'
import type { Metrics } from '../observability/index.ts'
import type { RequestLog } from '../observability/request-log.ts'
import type { AskTop } from '../observability/top/top-report.ts'
import { GrpcServer, type GrpcServerOptions } from '../protocols/grpc/index.ts'
import { commandRoutes } from '../protocols/http/commands/command-routes.ts'
import { HttpServer, type HttpServerOptions } from '../protocols/http/index.ts'
import {
  type InfoSection,
  type RedisSettings,
  RespServer,
  type RespServerOptions,
  type Snapshots,
} from '../protocols/resp/index.ts'
import { TextServer, type TextServerOptions } from '../protocols/text/index.ts'
import { type OutputBytes, type ProtocolStats, registerProtocolMetrics } from './metrics/protocols.ts'
import type { ProtocolTls } from './protocol-tls.ts'

export interface ProtocolServersOptions {
  readonly access: AccessControl
  readonly cache: Cache
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly version: string
  readonly metrics: Metrics
  readonly requests: RequestLog
  readonly tls: ProtocolTls
  readonly ready: () => { readonly ok: boolean; readonly reason: string }
  /** Returns the sections of INFO that describe the member. */
  readonly info: (database: number) => readonly InfoSection[]
  readonly settings: RedisSettings
  readonly snapshots: Snapshots | null
  /** The state of the cluster, for the console. */
  readonly overview: HttpServerOptions['overview']
  readonly top: AskTop
}

/**
 * Idle timeout of HTTP connections unless `idleTimeoutMs` is set. It exceeds the time for which
 * proxies keep idle connections, up to 600 s at Google's load balancer, so that the server does not
 * close a connection that a proxy is about to reuse.
 */
const HTTP_IDLE_MS = 620_000

/**
 * Each member numbers its Redis clients from a random start below this limit. IDs must be unique in
 * the cluster, because commands such as CLIENT KILL can name a connection on any member. If two
 * members have had a million connections each, the chance of a shared ID is 1 in 35 million. The
 * limit is low enough that Lua and JavaScript print an ID with all its digits.
 */
const MAX_CLIENT_ID_BASE = 2 ** 46

/**
 * Connections and requests in progress consist of many small objects, and V8 ends the process if
 * its heap is full. So their limits are shares of the heap that the member does not need itself.
 * The shares exceed 1 together, because about half of a connection's memory is outside the heap.
 */
const OWN_HEAP_BYTES = 48 * 1024 * 1024
const MIN_SPARE_HEAP_BYTES = 16 * 1024 * 1024
const SOCKET_SHARE = 4 / 5
const EXECUTION_SHARE = 1 / 2

export class ProtocolServers {
  /** Number of requests by duration, for the buckets of `LATENCY_BOUNDS`. */
  readonly durations: () => number[]
  readonly #access: AccessControl
  readonly #options: Options
  readonly #clock: Clock
  readonly #tls: ProtocolTls
  readonly clientMemory: ClientMemory
  readonly #http: HttpServer
  readonly #resp: RespServer
  readonly #text: TextServer
  readonly #grpc: GrpcServer

  constructor(options: Options, parts: ProtocolServersOptions) {
    const {
      access,
      cache,
      clock,
      random,
      logger,
      version,
      metrics,
      requests,
      tls,
      ready,
      info,
      settings,
      snapshots,
      overview,
    } = parts
    const { maxClients, maxInputBytes, outputBufferLimitBytes, idleTimeoutMs, maxBodyBytes } = options
    const observe = registerProtocolMetrics(
      metrics,
      () => this.stats(),
      () => this.#outputBytes(),
      () => requests.refusals.totals,
    )
    const spareBytes = Math.max(MIN_SPARE_HEAP_BYTES, getHeapStatistics().heap_size_limit - OWN_HEAP_BYTES)
    const clientMemory = new ClientMemory(
      {
        connectionBytes: outputBufferLimitBytes,
        totalBytes: maxInputBytes,
        socketBytes: spareBytes * SOCKET_SHARE,
        executionBytes: Math.min(2 * maxInputBytes, spareBytes * EXECUTION_SHARE),
        hasCaughtUp: (sinceMs) => cache.hasCaughtUp(sinceMs),
        runsLateDeletions: options.partition === 'serve',
      } satisfies Required<ClientMemoryLimits>,
      clock,
      logger,
    )
    const common = {
      access,
      cache,
      clock,
      logger,
      requests,
      clientMemory,
      maxClients,
      outputBufferLimitBytes,
      idleTimeoutMs,
    }
    this.durations = observe.durations
    this.#access = access
    this.#options = options
    this.#clock = clock
    this.#tls = tls
    this.clientMemory = clientMemory
    this.#resp = new RespServer({
      ...common,
      random,
      version,
      clientIdBase: randomBelow(random, MAX_CLIENT_ID_BASE),
      maxRequestBytes: maxBodyBytes,
      movingAddress: options.movingAddress,
      debugCommands: options.debugCommands === 'on',
      notifyKeyspaceEvents: options.notifyKeyspaceEvents,
      info,
      settings,
      snapshots,
      top: parts.top,
      tls: tls.ports.resp,
      clusterTls: tls.ports.cluster,
      observe: observe.resp,
    } satisfies Required<RespServerOptions>)
    this.#http = new HttpServer({
      ...common,
      idleTimeoutMs: idleTimeoutMs === 0 ? HTTP_IDLE_MS : idleTimeoutMs,
      connectionAgeMs: () => randomAgeMs(random),
      commandRoutes: commandRoutes(this.#resp.commands),
      version,
      ready,
      overview,
      top: parts.top,
      adminPort: options.adminPort,
      maxBodyBytes,
      tls: tls.ports.http,
      observe: observe.http,
    } satisfies Required<HttpServerOptions>)
    this.#text = new TextServer({
      ...common,
      tls: tls.ports.text,
      observe: observe.text,
    } satisfies Required<TextServerOptions>)
    this.#grpc = new GrpcServer({
      ...common,
      tls: tls.ports.grpc,
      ready: () => ready().ok,
      observe: observe.grpc,
    } satisfies Required<GrpcServerOptions>)
  }

  /**
   * Opens the ports of the protocols that are on, and resolves with their numbers, or 0 for the
   * others. Rejects if a port is already in use.
   */
  async listen(): Promise<ProtocolPorts> {
    const { host, httpPort, respPort, clusterPort, textPort, grpcPort } = this.#options
    const on = new Set(this.#options.protocols.split(','))
    return {
      http: on.has('http') ? await this.#http.listen(host, httpPort) : 0,
      resp: on.has('resp') ? await this.#resp.listen(host, respPort) : 0,
      cluster: on.has('cluster') ? await this.#resp.listenForClusterClients(host, clusterPort) : 0,
      text: on.has('text') ? await this.#text.listen(host, textPort) : 0,
      grpc: on.has('grpc') ? await this.#grpc.listen(host, grpcPort) : 0,
    }
  }

  /** Asks clients to reconnect elsewhere. All requests are still served. */
  drain(): void {
    for (const server of this.#all()) server.drain(this.#options.drainMs)
  }

  /**
   * Accepts no more connections, finishes current requests, and aborts the rest after `graceMs`.
   */
  async close(graceMs: number): Promise<void> {
    const deadline = this.#clock.after(graceMs, () => this.#tls.destroy())
    await Promise.all(this.#all().map((server) => server.close(graceMs)))
    deadline.cancel()
  }

  stats(): ProtocolStats {
    const { inputBytes, evictedTotal, rooms, work } = this.clientMemory
    return {
      clients: { inputBytes, waiting: rooms.length, evictedTotal },
      work,
      http: this.#http.stats(),
      resp: this.#resp.stats(),
      text: this.#text.stats(),
      grpc: this.#grpc.stats(),
      tls: this.#tls.stats(),
      access: this.#access.log.counters,
    }
  }

  #outputBytes(): OutputBytes {
    return {
      http: this.#http.outputBytes,
      resp: this.#resp.outputBytes,
      text: this.#text.outputBytes,
      grpc: this.#grpc.outputBytes,
    }
  }

  #all(): readonly { drain(drainMs: number): void; close(graceMs: number): Promise<void> }[] {
    return [this.#http, this.#resp, this.#text, this.#grpc]
  }
}
