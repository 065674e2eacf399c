/** Certificates from PEM files. */
import { createPrivateKey, X509Certificate } from 'node:crypto'

export interface Certificate {
  /** The certificate and the intermediate ones up to the CA, in PEM. */
  readonly cert: string
  readonly key: string
  /** The CAs that must have issued the certificates of the other side, in PEM. */
  readonly ca: string | undefined
  /**
   * When the certificate becomes unusable, in ms since 1970. That happens as soon as any
   * certificate of the chain has expired, or as soon as all CA certificates have expired.
   */
  readonly expiresMs: number
}

/**
 * Parses the contents of a certificate file, its key file and, optionally, a CA file. Throws if the
 * key does not belong to the certificate, if a certificate of the chain is not valid at the
 * wall-clock time `nowMs`, or if no CA is valid then. The error message never contains the key.
 */
export function parseCertificate([cert = '', key = '', ca]: readonly string[], nowMs: number): Certificate {
  const chain = certificatesIn(cert, 'the certificate file')
  const privateKey = parse('the key file has no unencrypted PEM private key', () => createPrivateKey(key))
  const issuers = ca === undefined ? null : certificatesIn(ca, 'the CA file')
  if (!chain[0]?.checkPrivateKey(privateKey)) throw new Error('the key does not match the certificate')
  for (const [index, certificate] of chain.entries()) {
    const problem = problemOf(certificate, nowMs)
    if (problem !== null)
      throw new Error(`${index === 0 ? 'the certificate' : `intermediate certificate ${index}`} ${problem}`)
  }
  // One valid CA is enough, because during a rotation the file has both the old and the new one.
  if (issuers?.every((issuer) => problemOf(issuer, nowMs) !== null))
    throw new Error('the CA file has no currently valid certificate')
  const expiryOf = ({ validToDate }: X509Certificate): number => validToDate.getTime()
  const issuersMs = issuers === null ? Infinity : Math.max(...issuers.map(expiryOf))
  return { cert, key, ca, expiresMs: Math.min(...chain.map(expiryOf), issuersMs) }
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
