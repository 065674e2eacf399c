/** Validation of certificate files. */
import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { certificateParser, parseCertificate } from '../../src/lib/certificate.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { type CertificateFiles, TestCa } from '../support/certificates.ts'
import { EPOCH_MS, FakeClock } from '../support/fake-clock.ts'
import { missingOpenssl, skipIf } from '../support/skip.ts'

const test = skipIf(missingOpenssl(), suite('certificate'))

const DAY_MS = 86_400_000
const read = (path: string): string => readFileSync(path, 'utf8')
let ca: TestCa
let web: CertificateFiles
let other: CertificateFiles

test.before(() => {
  ca = new TestCa()
  const contentsOf = ({ cert, key }: CertificateFiles) => ({ cert: read(cert), key: read(key) })
  web = contentsOf(ca.issue('web'))
  other = contentsOf(ca.issue('other'))
})

function refusal(contents: readonly string[], afterDays: number = 0): string {
  try {
    return parseCertificate(contents, Date.now() + afterDays * DAY_MS).chainProblem ?? 'valid'
  } catch (error) {
    return (error as Error).message
  }
}

test('a certificate with its key is valid for its period', () => {
  const { cert, key, ca: issuers, expiresMs } = parseCertificate([web.cert, web.key, read(ca.file)], Date.now())
  assert.equal([cert, key, issuers], [web.cert, web.key, read(ca.file)])
  assert.ok(Math.abs(expiresMs - Date.now() - 30 * DAY_MS) < DAY_MS / 24)
  assert.match(refusal([web.cert, web.key], -1), /^the certificate is not valid before /)
  assert.match(refusal([web.cert, web.key], 31), /^the certificate expired on /)
})

test('files that do not fit together or are no PEM are rejected without their content', () => {
  assert.is(refusal([web.cert, other.key]), 'the key does not match the certificate')
  assert.is(refusal([web.key, web.key]), 'the certificate file has no certificate in PEM')
  assert.is(refusal([web.cert, 'hunter2']), 'the key file has no unencrypted PEM private key')
  assert.is(refusal([web.cert, web.key, '']), 'the CA file has no certificate in PEM')
})

test('a chain is valid as long as all its certificates, and a CA file as long as one of them', () => {
  const ofDays = new Map([3, 10, 20].map((days) => [days, read(ca.issue(`for-${days}`, days).cert)]))
  for (const [a, first] of ofDays) {
    for (const [b, second] of ofDays) {
      for (const [files, days, error] of [
        [[web.cert + first + second, web.key], Math.min(a, b), /^intermediate certificate \d expired on /],
        [[web.cert, web.key, first + second], Math.max(a, b), /^the CA file has no currently valid certificate/],
      ] as const) {
        assert.is(Math.round((parseCertificate(files, Date.now()).expiresMs - Date.now()) / DAY_MS), days)
        assert.is(refusal(files, days - 1), 'valid')
        assert.match(refusal(files, days + 1), error)
      }
    }
  }
})

test('a file that ends within a certificate is rejected', () => {
  const lines = other.cert.trim().split('\n')
  for (let count = 1; count < lines.length; count++) {
    const cut = `${web.cert}${lines.slice(0, count).join('\n')}\n`
    assert.is(refusal([cut, web.key]), 'certificate 2 of the certificate file is corrupt or incomplete')
    assert.is(refusal([web.cert, web.key, cut]), 'certificate 2 of the CA file is corrupt or incomplete')
  }
})

test('a chain with an expired extra certificate is used with a warning, but replaces no valid chain', () => {
  const extra = read(ca.issue('extra', 3).cert)
  const clock = new FakeClock()
  clock.advance(Date.now() - EPOCH_MS)
  const warnings: string[] = []
  const logger = { ...SILENT, warn: (fields: object): void => void warnings.push(JSON.stringify(fields)) }
  const running = certificateParser(clock, logger)
  running([web.cert + extra, web.key])
  assert.equal(warnings, [])
  clock.advance(4 * DAY_MS)
  const restarted = certificateParser(clock, logger)
  assert.is(restarted([web.cert + extra, web.key]).key, web.key)
  assert.match(warnings.join(), 'intermediate certificate 1 expired on')
  for (const parse of [running, restarted]) {
    assert.is(parse([other.cert + extra, other.key]).key, other.key, 'a renewal may keep the extra certificate')
    parse([web.cert, web.key])
    assert.throws(() => parse([other.cert + extra, other.key]), /^intermediate certificate 1 expired on/)
  }
  clock.advance(30 * DAY_MS)
  assert.throws(() => certificateParser(clock, logger)([web.cert, web.key]), /^the certificate expired on/)
})

test.run()
