/**
 * Stream security: TLS 1.3 with pre-shared keys (RFC 8446, section 2.2) for streams between
 * members.
 *
 * Both sides prove within the TLS handshake that they have a member key, so no certificates are
 * needed. The proof covers random numbers and an ephemeral key exchange of both sides: a recorded
 * handshake is worthless, and a man in the middle is rejected. Names are not proven. The handshake
 * of links.ts names both members, so a connection that was redirected to another member, or back to
 * its sender, is rejected there (RFC 9257, section 4.1).
 *
 * Certificates of a company's own authority can take the place of the pre-shared keys. They must
 * contain the DNS name of the members, because the same authority may also issue certificates for
 * other purposes.
 *
 * As in gossip, a member authenticates itself with the first key, and accepts all keys. To
 * introduce TLS in a running cluster, `required` is false at first. Members then use TLS with the
 * peers that support it, and plaintext with the others.
 */
import { constants, hkdfSync } from 'node:crypto'
import type { Socket } from 'node:net'
import {
  type ConnectionOptions,
  checkServerIdentity,
  connect,
  createServer,
  type Server,
  type TLSSocket,
} from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import { NO_BYTES } from '../lib/bytes.ts'
import type { Certificate } from '../lib/certificate.ts'
import type { SecretKeys } from '../lib/secret-keys.ts'

const TLS = {
  minVersion: 'TLSv1.3',
  // Pre-shared keys need a cipher suite with SHA-256. Without this setting, TLS would choose
  // ChaCha20, which is slower than AES.
  ciphers: 'TLS_AES_128_GCM_SHA256',
  ALPNProtocols: ['h2'],
  // Session tickets are disabled, because a peer could use a ticket to resume its session after its
  // key has been removed.
  secureOptions: constants.SSL_OP_NO_TICKET,
  // TLS calls this only if the server presents a certificate. That is an error, because the server
  // must prove that it has the member key.
  checkServerIdentity: () => new Error('the other side has no member key'),
} satisfies ConnectionOptions

interface PreSharedKey {
  /**
   * The TLS identity of the pre-shared key. It tells the peer which key is used, without revealing
   * anything about the key.
   */
  readonly identity: string
  readonly psk: Buffer
}

/** A certificate of this member, for use instead of the pre-shared keys. */
export interface MemberCertificate {
  readonly certificate: Certificate
  /** The DNS name that the certificates of all members have. */
  readonly name: string
}

export class StreamSecurity {
  /** Whether all connections must use TLS. False while members without keys must be accepted. */
  required: boolean
  #keys: readonly PreSharedKey[] = []
  #own: MemberCertificate | null
  #server: Server | null = null

  /** If `keys` is `null`, all connections use plaintext. */
  constructor(keys: SecretKeys | null, required: boolean, own: MemberCertificate | null = null) {
    if (keys !== null) this.replace(keys)
    this.required = required
    this.#own = own
  }

  /** Replaces this member's certificate for new connections. */
  renew(own: MemberCertificate): void {
    this.#own = own
    this.#server?.setSecureContext({ ...TLS, ...filesOf(own) })
  }

  /** Replaces the member keys for new connections. Open connections are not affected. */
  replace(keys: SecretKeys): void {
    this.#keys = keys.bytes().map((key) => ({
      identity: derive(key, 'identity', 8).toString('hex'),
      psk: derive(key, 'key', 32),
    }))
  }

  get hasKeys(): boolean {
    return this.#keys.length > 0
  }

  /**
   * Creates a TLS server that calls `accepted` for connections with a known key or a valid
   * certificate, and closes the others.
   */
  server(timeoutMs: number, accepted: (socket: TLSSocket) => void): Server {
    const pskCallback = (_socket: TLSSocket, identity: string): Buffer | null =>
      this.#keys.find((key) => key.identity === identity)?.psk ?? null
    const proof = this.#own === null ? { pskCallback } : { ...filesOf(this.#own), requestCert: true }
    this.#server = createServer({ ...TLS, handshakeTimeout: timeoutMs, ...proof }, (socket) => {
      if (this.#own === null || checkServerIdentity(this.#own.name, socket.getPeerCertificate()) === undefined)
        accepted(socket)
      else socket.destroy()
    })
    return this.#server.on('tlsClientError', (_error, socket) => socket.destroy())
  }

  /** Credentials for one outgoing connection. Must not be called without keys. */
  credentials(): grpc.ChannelCredentials {
    const own = this.#own
    if (own === null) return new MemberCredentials({ ...TLS, pskCallback: () => this.#keys[0] as PreSharedKey })
    return new MemberCredentials({
      ...TLS,
      ...filesOf(own),
      checkServerIdentity: (_host, peer) => checkServerIdentity(own.name, peer),
    })
  }
}

function filesOf({
  certificate: { cert, key, ca },
}: MemberCertificate): Pick<ConnectionOptions, 'cert' | 'key' | 'ca'> {
  // If no certificate authority is configured, an empty list is passed. Without a list, Node.js
  // would trust the public certificate authorities.
  return { cert, key, ca: ca ?? [] }
}

/**
 * gRPC credentials with arbitrary TLS options, because the built-in ones do not support pre-shared
 * keys.
 */
class MemberCredentials extends grpc.ChannelCredentials {
  readonly #options: ConnectionOptions

  constructor(options: ConnectionOptions) {
    super()
    this.#options = options
  }

  _isSecure(): boolean {
    return true
  }

  _equals(other: grpc.ChannelCredentials): boolean {
    return other === this
  }

  _createSecureConnector(): ReturnType<grpc.ChannelCredentials['_createSecureConnector']> {
    return {
      connect: (socket) => this.#connect(socket),
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => grpc.CallCredentials.createEmpty(),
      destroy: () => {},
    }
  }

  #connect(socket: Socket): Promise<{ socket: Socket; secure: boolean }> {
    return new Promise((resolve, reject) => {
      const secure = connect({ ...this.#options, socket }, () => resolve({ socket: secure, secure: true }))
      secure.on('error', reject)
      secure.on('close', () => reject(new Error('the other side closed the connection during the TLS handshake')))
    })
  }
}

function derive(key: Buffer, purpose: string, length: number): Buffer {
  return Buffer.from(hkdfSync('sha256', key, NO_BYTES, `jackdaw stream ${purpose}`, length))
}
