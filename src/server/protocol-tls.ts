/**
 * TLS of the protocol servers: one `ClientTls` for each port that uses it, with the certificate of
 * the options. A renewed certificate is used for new connections.
 */
import type { Options } from '../config/index.ts'
import { ClientTls } from '../connections/client-tls.ts'
import { type Certificate, certificateParser } from '../lib/certificate.ts'
import type { Clock } from '../lib/clock.ts'
import { watchFiles } from '../lib/file-watcher.ts'
import type { Logger } from '../lib/logger.ts'
import type { ProtocolPorts } from '../model/client-ports.ts'

/**
 * Each TLS port accepts this many connections in addition to `maxClients`. The extra connections
 * complete the TLS handshake only so that the server can send them an error that says why they are
 * refused.
 */
const REFUSED_CONNECTIONS = 32
/** The ALPN protocol names by port. RESP and the text protocol have none. */
const PROTOCOLS: Partial<Record<keyof ProtocolPorts, 'h2' | 'http/1.1'>> = { http: 'http/1.1', grpc: 'h2' }

export interface TlsStats {
  /** Open connections without TLS, by port. Ports with `tls=off` are missing. */
  readonly plainConnections: Readonly<Record<string, number>>
  readonly plainConnectionsTotal: Readonly<Record<string, number>>
  /** Time until the certificate expires, or `null` if there is no certificate. */
  readonly certificateExpiresInMs: number | null
}

export class ProtocolTls {
  /** The TLS layer of each port. A port without TLS has no entry. */
  readonly ports: Readonly<Partial<Record<keyof ProtocolPorts, ClientTls>>>
  readonly #clock: Clock
  #certificate: Certificate | null

  private constructor(ports: ProtocolTls['ports'], certificate: Certificate | null, clock: Clock) {
    this.ports = ports
    this.#certificate = certificate
    this.#clock = clock
  }

  /** Rejects if the files of the certificate cannot be read or are invalid. */
  static async open(options: Options, clock: Clock, logger: Logger): Promise<ProtocolTls> {
    const { tlsCertFile, tlsKeyFile, tlsCaFile, tlsClients, maxClients } = options
    if (tlsCertFile === null || tlsKeyFile === null) return new ProtocolTls({}, null, clock)
    const certificate = await watchFiles(
      {
        name: 'the certificate for clients',
        paths: [tlsCertFile, tlsKeyFile, ...(tlsCaFile === null ? [] : [tlsCaFile])],
        parse: certificateParser(clock, logger),
        changed: (renewed) => tls.#replace(renewed),
      },
      clock,
      logger,
    )
    const { httpTls: http, respTls: resp, clusterTls: cluster, textTls: text, grpcTls: grpc } = options
    const ports: Partial<Record<keyof ProtocolPorts, ClientTls>> = {}
    for (const [port, mode] of Object.entries({ http, resp, cluster, text, grpc }) as [
      keyof ProtocolPorts,
      Options['tls'],
    ][]) {
      if (mode === 'off') continue
      ports[port] = new ClientTls({
        clock,
        logger,
        certificate,
        allowsPlain: mode === 'allow',
        clientCertificates: tlsClients,
        protocol: PROTOCOLS[port],
        maxConnections: maxClients + REFUSED_CONNECTIONS,
      })
    }
    const tls = new ProtocolTls(ports, certificate, clock)
    return tls
  }

  stats(): TlsStats {
    const ports = Object.entries(this.ports)
    return {
      plainConnections: Object.fromEntries(ports.map(([port, tls]) => [port, tls.plainConnections])),
      plainConnectionsTotal: Object.fromEntries(ports.map(([port, tls]) => [port, tls.plainConnectionsTotal])),
      certificateExpiresInMs: this.#certificate === null ? null : this.#certificate.expiresMs - this.#clock.wallMs(),
    }
  }

  /** Closes all connections, also those that have not completed their handshake. */
  destroy(): void {
    for (const tls of Object.values(this.ports)) tls.destroy()
  }

  #replace(certificate: Certificate): void {
    for (const tls of Object.values(this.ports)) tls.replace(certificate)
    this.#certificate = certificate
  }
}
