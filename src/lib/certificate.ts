/** Certificates from PEM files. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import type { Clock } from './clock.ts'
import type { Logger } from './logger.ts'

export interface Certificate {
  /** The certificate and the intermediate ones up to the CA, in PEM. */
  readonly cert: string
  readonly key: string
  /** The CAs that must have issued the certificates of the other side, in PEM. */
  readonly ca: string | undefined
  /**
   * When clients may begin to refuse the certificate, in ms since 1970. That happens as soon as any
   * certificate of the chain has expired, or as soon as all CA certificates have expired.
   */
  readonly expiresMs: number
  /** Why a further certificate of the chain is not valid, or `null` if all are valid. */
  readonly chainProblem: string | null
}

/**
 * Returns a parser for the successive versions of one certificate's files.
 *
 * Only a client knows which certificates of a chain it needs. For example, a client that trusts a
 * root ignores an expired cross-signed copy of that root. So an invalid certificate after the first
 * one causes only a warning. But such a chain never replaces a chain that is still valid.
 */
export function certificateParser(clock: Clock, logger: Logger): (contents: readonly string[]) => Certificate {
  let validUntilMs = 0
  return (contents) => {
    const certificate = parseCertificate(contents, clock.wallMs())
    const { chainProblem, expiresMs } = certificate
    if (chainProblem === null) validUntilMs = expiresMs
    else if (clock.wallMs() < validUntilMs) throw new Error(chainProblem)
    else logger.warn({ problem: chainProblem }, 'clients that need this certificate cannot connect: renew or remove it')
    return certificate
  }
}

/**
 * Parses the contents of a certificate file, its key file and, optionally, a CA file. Throws if the
 * key does not belong to the certificate, if that certificate is not valid at the wall-clock time
 * `nowMs`, or if no CA is valid then. The error message never contains the key.
 */
export function parseCertificate([cert = '', key = '', ca]: readonly string[], nowMs: number): Certificate {
  const chain = certificatesIn(cert, 'the certificate file')
  const privateKey = parse('the key file has no unencrypted PEM private key', () => createPrivateKey(key))
  const issuers = ca === undefined ? null : certificatesIn(ca, 'the CA file')
  if (!chain[0]?.checkPrivateKey(privateKey)) throw new Error('the key does not match the certificate')
  const problems = chain.map((certificate) => problemOf(certificate, nowMs))
  const index = problems.findIndex((problem) => problem !== null)
  if (index === 0) throw new Error(`the certificate ${problems[0]}`)
  const chainProblem = index < 0 ? null : `intermediate certificate ${index} ${problems[index]}`
  // One valid CA is enough, because during a rotation the file has both the old and the new one.
  if (issuers?.every((issuer) => problemOf(issuer, nowMs) !== null))
    throw new Error('the CA file has no currently valid certificate')
  const expiryOf = ({ validToDate }: X509Certificate): number => validToDate.getTime()
  const issuersMs = issuers === null ? Infinity : Math.max(...issuers.map(expiryOf))
  return { cert, key, ca, expiresMs: Math.min(...chain.map(expiryOf), issuersMs), chainProblem }
}

/**
 * Parses all certificates in a PEM text. Throws if there is none. `file` is the name to use for the
 * text in error messages.
 */
function certificatesIn(pem: string, file: string): X509Certificate[] {
  const blocks = pem.split(/(?=-----BEGIN )/).filter((block) => /^-----BEGIN [A-Z0-9 ]*CERTIFICATE-----/.test(block))
  if (blocks.length === 0) throw new Error(`${file} has no certificate in PEM`)
  return blocks.map((block, index) =>
    parse(`certificate ${index + 1} of ${file} is corrupt or incomplete`, () => new X509Certificate(block)),
  )
}

function problemOf({ validFrom, validFromDate, validTo, validToDate }: X509Certificate, nowMs: number): string | null {
  if (validFromDate.getTime() > nowMs) return `is not valid before ${validFrom}`
  return validToDate.getTime() <= nowMs ? `expired on ${validTo}` : null
}

function parse<T>(reason: string, read: () => T): T {
  try {
    return read()
  } catch {
    throw new Error(reason)
  }
}
