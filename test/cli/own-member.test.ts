/** What the command line takes from the member in whose pod it runs. */
import { once } from 'node:events'
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect, createServer } from 'node:tls'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ownLogin, ownTrust, passwordInAcl } from '../../src/cli/own-member.ts'
import { type CertificateFiles, TestCa } from '../support/certificates.ts'
import { missingOpenssl, skipIf } from '../support/skip.ts'

const test = suite('command line in a pod')

const LOGIN = { JACKDAW_PASSWORD_FILE: 'password', JACKDAW_ACL_FILE: 'acl', JACKDAW_CLI_USER: 'ops' }
const POD = {
  ...LOGIN,
  JACKDAW_POD_UID: 'uid',
  JACKDAW_NAME: 'web-2-cache-0',
  JACKDAW_KUBERNETES_NAMESPACE: 'shop',
  JACKDAW_ADVERTISE_HOST: '10.0.0.7',
}
const OWN = { user: 'ops', passwordFile: 'password', aclFile: 'acl' }

test('the login of a pod goes to its own release', () => {
  assert.equal(ownLogin([], POD), OWN)
  const pod = 'rediss://web-2-cache-12.web-2-cache-headless.shop.svc:6379'
  for (const address of [
    'localhost',
    '10.0.0.7:6380',
    'web-2-cache',
    'web-2-cache-primary.shop.svc.cluster.local',
    pod,
  ])
    assert.equal(ownLogin([address], POD), OWN, address)
})

test('it goes to no other server', () => {
  const others = ['redis-master', '10.0.0.8', 'web-2-cache.shop', 'web-2-cache.other.svc', 'web-2-cache-0']
  for (const address of [...others, 'web-2-cache.shop.svc.example.com', 'web-2-cache-old'])
    assert.equal(ownLogin(['localhost', address], POD), { user: '', passwordFile: '', aclFile: '' }, address)
})

test('outside a pod, the variables hold for any address', () => {
  assert.equal(ownLogin(['cache.example.com'], LOGIN), OWN)
})

test('an ACL file gives the first password of the named user, but no hash', () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'jackdaw-acl-'))
  const acl = join(folder.path, 'users.acl')
  writeFileSync(acl, `# user ops >comment\r\nuser web on #${'0'.repeat(64)} ~*\r\n  user ops on >new >old +@all\r\n`)
  assert.equal(
    ['ops', 'web', 'nobody'].map((user) => passwordInAcl(acl, user)),
    ['new', '', ''],
  )
})

skipIf(missingOpenssl(), test)('the certificate of the member is trusted under any name, without its CA', async () => {
  const ca = new TestCa()
  const own = ca.issue('own')
  const accepts = async ({ cert, key }: CertificateFiles): Promise<boolean> => {
    await using server = createServer({ cert: readFileSync(cert), key: readFileSync(key) }, (socket) => socket.end())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const { port } = server.address() as AddressInfo
    const trust = ownTrust({ JACKDAW_TLS_CERT_FILE: own.cert })
    const socket = connect({ host: '127.0.0.1', port, servername: 'jackdaw-0.jackdaw-headless', ...trust })
    return await once(socket, 'secureConnect')
      .then(
        () => true,
        () => false,
      )
      .finally(() => socket.destroy())
  }
  assert.is(await accepts(own), true)
  assert.is(await accepts(new TestCa('other').issue('jackdaw-0.jackdaw-headless')), false)
})

test.run()
