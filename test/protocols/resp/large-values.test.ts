/**
 * Large values reuse their buffers, and no buffer is released while something refers to it. Each
 * released buffer is overwritten at once here, so a premature release changes a value.
 */
import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ClientTls } from '../../../src/connections/client-tls.ts'
import { buffers } from '../../../src/lib/buffer-pool.ts'
import { parseCertificate } from '../../../src/lib/certificate.ts'
import { SystemClock } from '../../../src/lib/clock.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { TestCa } from '../../support/certificates.ts'
import { localCache } from '../../support/local-cache.ts'
import { missingOpenssl, skipIf } from '../../support/skip.ts'
import { until } from '../../support/until.ts'
import { bulks, type Client, HeldCache, type Running, serversOf } from './harness.ts'

const test = suite('RESP: large values')
const start = serversOf(test)

const OK = '+OK\r\n'
const QUEUED = '+QUEUED\r\n'
/** Below, around and above the sizes of a read and of a reply buffer. */
const SIZES = [1_000_000, 40_000, 65_530, 300_000, 70_000, 999_000]

const released = new Set<Buffer>()
let releases = 0

test.before(() => {
  const release = buffers.release.bind(buffers)
  buffers.release = (buffer) => {
    released.add(buffer)
    releases++
    release(buffer.fill('!'))
  }
})

test.after(() => {
  Reflect.deleteProperty(buffers, 'release')
})

/** A value that differs from those of other names throughout. */
function largeValue(name: string, bytes: number = 1_000_000): string {
  return ''.padEnd(bytes, `<${name}>`)
}

function bulk(value: string): string {
  return `$${value.length}\r\n${value}\r\n`
}

async function withClients(server: Running, run: (client: Client, name: string) => Promise<void>): Promise<void> {
  await Promise.all(['a', 'b', 'c', 'd'].map(async (name) => run(await server.client(), name)))
}

test('SET and GET use the same few buffers again', async () => {
  const client = await (await start()).client()
  released.clear()
  releases = 0
  for (let i = 0; i < 20; i++) {
    const value = largeValue(`${i}`)
    client.send(bulks('SET', 'key', value))
    await client.expect(OK)
    await client.ask('GET key', bulk(value))
  }
  assert.ok(releases >= 40 && released.size < 20, `${releases} releases of ${released.size} buffers`)
})

test('pipelines and transactions of several clients keep their values', async () => {
  await withClients(await start(), async (client, name) => {
    for (const [i, bytes] of SIZES.entries()) {
      const [one, two, three] = [1, 2, 3].map((n) => largeValue(`${name}${i}.${n}`, bytes)) as [string, string, string]
      client.send(bulks('SET', name, one) + bulks('GET', name) + bulks('ECHO', two))
      client.send(bulks('MULTI') + bulks('SET', name, two) + bulks('SET', name, three, 'GET') + bulks('EXEC'))
      client.send(bulks('GET', name))
      await client.expect(OK + bulk(one) + bulk(two))
      await client.expect(`${OK}${QUEUED}${QUEUED}*2\r\n${OK}${bulk(two)}${bulk(three)}`)
    }
  })
})

test('commands that wait for another member keep their arguments and replies', async () => {
  const slow = new HeldCache(localCache().cache, (key) => key.startsWith('far'))
  await withClients(await start({ cache: slow.cache }), async (client, name) => {
    const far = `far-${name}`
    const answer = async (): Promise<void> => {
      await until(() => slow.keys().includes(far), `a request for ${far}`)
      slow.release(far)
    }
    const [one, two, three] = [1, 2, 3].map((n) => largeValue(`${name}${n}`)) as [string, string, string]
    client.send(bulks('SET', far, one))
    await answer()
    await client.expect(OK)
    // The reply depends on the option, which is read when the answer arrives.
    client.send(bulks('SET', far, two, 'GET'))
    await answer()
    await client.expect(bulk(one))
    // The reply to the second GET is held, and ECHO waits for all earlier commands.
    client.send(bulks('GET', far) + bulks('SET', name, three) + bulks('GET', name) + bulks('ECHO', one))
    await answer()
    await client.expect(bulk(two) + OK + bulk(three) + bulk(one))
  })
})

test('a blocked command keeps its arguments', async () => {
  const server = await start()
  const [blocked, other] = [await server.client(), await server.client()]
  const value = largeValue('behind')
  // BLPOP is in the buffer of the large value before it.
  blocked.send(bulks('SET', 'key', value) + bulks('BLPOP', 'list', '0'))
  await blocked.expect(OK)
  await other.ask('GET key\nRPUSH list item', `${bulk(value)}:1\r\n`)
  await blocked.expect(bulks('list', 'item'))
})

async function readSlowly(server: Running, ca?: Buffer): Promise<void> {
  const [reader, subscriber, writer] = [await server.client(ca), await server.client(ca), await server.client(ca)]
  const values = Array.from({ length: 12 }, (_, i) => largeValue(`${i}`))
  await subscriber.ask('SUBSCRIBE news', '*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n')
  reader.socket.pause()
  subscriber.socket.pause()
  for (const [i, value] of values.entries()) {
    writer.send(bulks('SET', `${i}`, value) + bulks('PUBLISH', 'news', value))
    await writer.expect(`${OK}:1\r\n`)
    reader.send(bulks('GET', `${i}`))
  }
  reader.socket.resume()
  subscriber.socket.resume()
  for (const value of values) {
    await reader.expect(bulk(value))
    await subscriber.expect(bulks('message', 'news', value))
  }
}

test('replies and messages stay intact until a slow client has read them', async () => {
  await readSlowly(await start())
})

skipIf(missingOpenssl(), test)('replies and messages stay intact over TLS', async () => {
  const ca = new TestCa()
  const { cert, key } = ca.issue('member')
  const texts = [cert, key, ca.file].map((path) => readFileSync(path, 'utf8'))
  const tls = new ClientTls({
    clock: new SystemClock(),
    logger: SILENT,
    certificate: parseCertificate(texts, Date.now()),
    allowsPlain: false,
    clientCertificates: 'none',
    protocol: undefined,
    maxConnections: 10,
  })
  await readSlowly(await start({ tls }), readFileSync(ca.file))
})

test.run()
