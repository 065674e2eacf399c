import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ClientTls } from '../../../src/connections/client-tls.ts'
import { parseCertificate } from '../../../src/lib/certificate.ts'
import { SystemClock } from '../../../src/lib/clock.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { movingAddressFor } from '../../../src/protocols/resp/moving-address.ts'
import { TestCa } from '../../support/certificates.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { RawClient } from '../../support/raw-resp.ts'
import { missingOpenssl, skipIf } from '../../support/skip.ts'
import { until } from '../../support/until.ts'
import { serversOf } from './harness.ts'

const test = suite('protocols/resp/moving-address')
const tlsTest = skipIf(missingOpenssl(), test)
const start = serversOf(test)

const ASK = 'CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type'
const REFUSAL = '-ERR the only supported MOVING-ENDPOINT-TYPE is NONE\r\n'

test('the address is sent once, after half of drainMs, to clients that want it and have no subscription', async () => {
  const clock = new FakeClock()
  const turns = setInterval(() => clock.advance(0), 1).unref()
  const server = await start({ clock, movingAddress: 'localhost:7000' })
  const [asking, other, subscriber] = [await server.client(), await server.client(), await server.client()]
  await asking.ask(`${ASK} nearby\n${ASK} external-ip`, '-ERR syntax error\r\n+OK\r\n')
  await other.ask(`${ASK} none`, '+OK\r\n')
  await subscriber.ask(`${ASK} internal-ip\nSUBSCRIBE a`, '+OK\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n')
  server.resp.drain(6000)
  await other.expect('>4\r\n$6\r\nMOVING\r\n:1\r\n:6\r\n$-1\r\n')
  clock.advance(2999)
  await asking.ask('PING', '+PONG\r\n')
  clock.advance(1)
  await asking.expect('>4\r\n$6\r\nMOVING\r\n:1\r\n:3\r\n$14\r\nlocalhost:7000\r\n')
  await subscriber.ask('PING', '*2\r\n$4\r\npong\r\n$0\r\n\r\n')
  await other.ask(`${ASK} internal-fqdn\nPING`, '+OK\r\n+PONG\r\n')
  for (const client of [asking, other, subscriber]) client.destroy()
  await until(() => server.resp.stats().connections === 0, 'the connections to close')
  clearInterval(turns)
})

test('a client behind a tunnel gets no address', () => {
  const addresses = ['10.0.0.7', '127.0.0.1', '::ffff:127.0.0.1', '::1']
  const results = addresses.map((localAddress) => movingAddressFor({ localAddress }, 'jackdaw:6379'))
  assert.equal(results, ['jackdaw:6379', null, null, null])
})

test('a cluster client gets no address', async () => {
  const { resp } = await start({ movingAddress: 'localhost:7000' })
  const client = await RawClient.connect({
    host: '127.0.0.1',
    port: await resp.listenForClusterClients('127.0.0.1', 0),
  })
  const reply = await client.ask(...ASK.split(' '), 'internal-ip')
  client.close()
  assert.is(String(reply), REFUSAL)
})

for (const [host, reply] of Object.entries({ localhost: '+OK\r\n', '127.0.0.1': '+OK\r\n', '127.0.0.2': '-ERR ' })) {
  tlsTest(`a client gets the address only if the certificate is valid for it: ${host}`, async () => {
    const ca = new TestCa()
    const { cert, key } = ca.issue('jackdaw')
    const files = [cert, key].map((file) => readFileSync(file, 'utf8'))
    const tls = new ClientTls({
      clock: new SystemClock(),
      logger: SILENT,
      certificate: parseCertificate(files, Date.now()),
      allowsPlain: false,
      clientCertificates: 'none',
      protocol: undefined,
      maxConnections: 1,
    })
    const server = await start({ tls, movingAddress: `${host}:7000` })
    await (await server.client(readFileSync(ca.file))).ask(`${ASK} internal-fqdn`, reply)
  })
}

test.run()
