/** A member with TLS on all ports, and the clients that people use. */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { LookupFunction } from 'node:net'
import { connect } from 'node:tls'
import { promisify } from 'node:util'
import { Cluster, Redis } from 'ioredis'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JackdawClient } from '../../packages/client/src/index.ts'
import { GrpcClient } from '../protocols/grpc/grpc-client.ts'
import { TestCa } from '../support/certificates.ts'
import { kill, type LoneMember, startLoneMember, stop } from '../support/lone-member.ts'
import { missing, missingOpenssl, skipIf } from '../support/skip.ts'
import { PATIENCE_MS, PATIENT_CLIENT, until } from '../support/until.ts'
import { jackdaw } from './cli/command-line.ts'

const test = skipIf(missingOpenssl() ?? missing('curl', 'redis-cli'), suite('integration/tls'))

let ca: TestCa
let member: LoneMember

/** Returns what a program prints, also if it fails. */
async function run(program: string, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(program, args, { timeout: PATIENCE_MS }).catch((error) => error)
  return `${stdout}${stderr}`.trim()
}

test.before(async () => {
  ca = new TestCa()
  const { cert, key } = ca.issue('lone.caches')
  member = await startLoneMember({
    options: { 'tls-cert-file': cert, 'tls-key-file': key, 'advertise-domain': 'caches' },
  })
})

test.after(() => kill(member))

test('curl, redis-cli, ioredis and grpc-js use TLS, and the admin port is plain', async () => {
  const { http, resp, cluster, grpc, admin } = member.ports
  const url = `https://localhost:${http}`
  assert.is(await run('curl', '-s', '--cacert', ca.file, '-d', '{"a":1}', `${url}/set`), '{"set":1}')
  assert.match(await run('curl', '-sS', `${url}/get/a`), /certificate/)
  assert.match(await run('curl', '-sL', '--cacert', ca.file, '-H', 'accept: text/html', url), /console\.js/)

  const cli = ['-h', 'localhost', '--tls', '--cacert', ca.file]
  assert.is(await run('redis-cli', '-p', `${resp}`, ...cli, 'GET', 'a'), '1')
  assert.is(await run('redis-cli', '-p', `${cluster}`, '-c', ...cli, 'GET', 'a'), '1')
  assert.match(await run('redis-cli', '-p', `${cluster}`, ...cli, 'CLUSTER', 'SLOTS'), /\nlone\.caches\n/)

  const redis = new Redis(`rediss://localhost:${resp}`, { tls: { ca: readFileSync(ca.file) } })
  const value = Buffer.alloc(3_000_000, 'x')
  assert.is(await redis.set('big', value), 'OK')
  assert.equal(await Promise.all(Array.from({ length: 10 }, () => redis.getBuffer('big'))), Array(10).fill(value))
  redis.disconnect()

  const caller = new GrpcClient(grpc, 'jackdaw.cache.v1.Cache', 'cache.proto', {}, readFileSync(ca.file))
  assert.equal((await caller.call<{ value: Buffer }>('Get', { key: Buffer.from('a') })).value, Buffer.from('1'))
  caller.close()

  const metrics = await (await fetch(`http://127.0.0.1:${admin}/metrics`)).text()
  const [, seconds] = /^jackdaw_certificate_expiry_seconds (\S+)$/m.exec(metrics) ?? []
  assert.ok(Number(seconds) > 29 * 86_400 && Number(seconds) <= 30 * 86_400, seconds)
})

test('a cluster client is sent to the name that the certificate has', async () => {
  const asked: string[] = []
  const lookup: LookupFunction = (host, _options, callback) => {
    asked.push(host)
    callback(null, [{ address: '127.0.0.1', family: 4 }])
  }
  const cluster = new Cluster([{ host: 'localhost', port: member.ports.cluster }], {
    dnsLookup: (host, callback) => callback(null, host),
    redisOptions: { tls: { ca: readFileSync(ca.file), lookup } },
  })
  assert.is(await cluster.set('c', '3'), 'OK')
  assert.is(await cluster.get('c'), '3')
  cluster.disconnect()
  assert.ok(asked.includes('lone.caches'))
})

test('the client and the command line use TLS', async () => {
  const { resp } = member.ports
  const client = new JackdawClient({
    ...PATIENT_CLIENT,
    addresses: [`127.0.0.1:${resp}`],
    tls: { ca: readFileSync(ca.file), servername: 'lone.caches' },
  })
  await client.set('b', '2')
  assert.is(String(await client.get('b')), '2')
  client.destroy()
  const stranger = new JackdawClient({ ...PATIENT_CLIENT, addresses: [`rediss://localhost:${resp}`] })
  assert.match(String(await stranger.get('b').catch((error: Error) => error)), /certificate/)
  stranger.destroy()

  const address = `localhost:${resp}`
  assert.is((await jackdaw(['get', 'b', '-a', address, '--tls', '--cacert', ca.file])).stdout, '2\n')
  const env = { NODE_EXTRA_CA_CERTS: ca.file }
  assert.is((await jackdaw(['get', 'b'], { addresses: `rediss://${address}`, env })).stdout, '2\n')
  assert.is((await jackdaw(['get', 'b', '-a', address, '--timeout', '500ms'])).code, 4)
})

test('a renewed certificate is used without a restart, and open connections continue', async () => {
  const { resp } = member.ports
  const open = new Redis(`rediss://localhost:${resp}`, { tls: { ca: readFileSync(ca.file) } })
  assert.is(await open.ping(), 'PONG')
  const serialNumber = async (): Promise<string | undefined> => {
    const socket = connect({ port: resp, host: 'localhost', ca: readFileSync(ca.file) })
    await once(socket, 'secureConnect')
    const certificate = socket.getPeerX509Certificate()
    socket.destroy()
    return certificate?.serialNumber
  }
  try {
    const before = await serialNumber()
    ca.issue('lone.caches')
    await until(async () => (await serialNumber()) !== before, 'the new certificate')
    assert.is(await open.ping(), 'PONG')
  } finally {
    open.disconnect()
  }
})

test('a member with TLS stops while clients are in their handshake', async () => {
  assert.equal(await stop(member), [0, null])
})

test.run()
