/** Certificates from PEM files. */
import { createPrivateKey, X509Certificate } from 'node:crypto'

export interface Certificate {
  /** The certificate and the intermediate ones up to the CA, in PEM. */
  readonly cert: string
  readonly key: string
  /** The CAs that must have issued the certificates of the other side, in PEM. */
  readonly ca: string | undefined
  /** By the wall clock. */
  readonly expiresMs: number
}

/**
 * Parses the contents of a certificate file, its key file and, optionally, a CA file. Throws if the
 * key does not belong to the certificate, or if the certificate is not valid at `nowMs` of the wall
 * clock. The message does not contain the key.
 */
export function parseCertificate([cert = '', key = '', ca]: readonly string[], nowMs: number): Certificate {
  const certificate = parse('the certificate file has no certificate in PEM', () => new X509Certificate(cert))
  const privateKey = parse('the key file has no private key in PEM, or one with a passphrase', () =>
    createPrivateKey(key),
  )
  if (ca !== undefined) parse('the CA file has no certificate in PEM', () => new X509Certificate(ca))
  if (!certificate.checkPrivateKey(privateKey)) throw new Error('the key does not belong to the certificate')
  if (certificate.validFromDate.getTime() > nowMs)
    throw new Error(`the certificate is not valid before ${certificate.validFrom}`)
  const expiresMs = certificate.validToDate.getTime()
  if (expiresMs <= nowMs) throw new Error(`the certificate expired on ${certificate.validTo}`)
  return { cert, key, ca, expiresMs }
}

function parse<T>(reason: string, read: () => T): T {
  try {
    return read()
  } catch {
    throw new Error(reason)
  }
}
