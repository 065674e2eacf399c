/** Certificates for tests, made by `openssl`. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export interface CertificateFiles {
  readonly cert: string
  readonly key: string
}

/** A CA with its own folder, which is deleted at the end of the process. */
export class TestCa {
  readonly folder = mkdtempSync(join(tmpdir(), 'jackdaw-ca-'))
  /** The file with its certificate. */
  readonly file = join(this.folder, 'ca.pem')
  readonly #key = join(this.folder, 'ca.key')

  constructor(name: string = 'test') {
    this.#request(this.file, this.#key, name, ['-addext', 'basicConstraints=critical,CA:TRUE'])
    process.once('exit', () => rmSync(this.folder, { recursive: true }))
  }

  /**
   * Issues a certificate for a name and this machine, valid for some days. The files are called
   * `NAME.pem` and `NAME.key`.
   */
  issue(name: string, days: number = 30): CertificateFiles {
    const [cert, key] = [join(this.folder, `${name}.pem`), join(this.folder, `${name}.key`)]
    const altNames = `subjectAltName=DNS:${name},DNS:localhost,IP:127.0.0.1`
    this.#request(cert, key, name, ['-CA', this.file, '-CAkey', this.#key, '-addext', altNames], days)
    return { cert, key }
  }

  #request(cert: string, key: string, name: string, options: readonly string[], days: number = 30): void {
    const algorithm = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', String(days)]
    execFileSync(
      'openssl',
      ['req', '-x509', ...algorithm, '-subj', `/CN=${name}`, '-out', cert, '-keyout', key, ...options],
      {
        stdio: 'pipe',
      },
    )
  }
}
