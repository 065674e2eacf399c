/** TLS in front of a protocol server: which clients are served, and with which certificate. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, connect as connectPlain, createServer, type Socket } from 'node:net'
import type { Writable } from 'node:stream'
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { AccessControl } from '../../src/access/index.ts'
import { ClientTls, type ClientTlsOptions, protectedBy } from '../../src/connections/client-tls.ts'
import { type Certificate, parseCertificate } from '../../src/lib/certificate.ts'
import { SystemClock } from '../../src/lib/clock.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { TextServer } from '../../src/protocols/text/index.ts'
import { GrpcClient } from '../protocols/grpc/grpc-client.ts'
import { CACHE, withServer as withGrpc } from '../protocols/grpc/running.ts'
import { accessWith } from '../support/access.ts'
import { TestCa } from '../support/certificates.ts'
import { clientMemory } from '../support/client-memory.ts'
import { FakeCache } from '../support/fake-cache.ts'
import { localCache } from '../support/local-cache.ts'
import { respClient } from '../support/resp-server.ts'
import { missingOpenssl, skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'

const test = skipIf(missingOpenssl(), suite('connections/client-tls'))

let ca: TestCa
let otherCa: TestCa
let trusted: Buffer

test.before(() => {
  ca = new TestCa()
  otherCa = new TestCa('other')
  trusted = readFileSync(ca.file)
})

function certificate(name: string): Certificate {
  const { cert, key } = ca.issue(name)
  return parseCertificate(
    [cert, key, ca.file].map((path) => readFileSync(path, 'utf8')),
    Date.now(),
  )
}

function keysOf(issuer: TestCa): { cert: Buffer; key: Buffer } {
  const { cert, key } = issuer.issue('client')
  return { cert: readFileSync(cert), key: readFileSync(key) }
}

function tlsWith(options: Partial<ClientTlsOptions>): ClientTls {
  return new ClientTls({
    clock: new SystemClock(),
    logger: SILENT,
    certificate: certificate('first'),
    allowsPlain: false,
    clientCertificates: 'none',
    protocol: undefined,
    maxConnections: 10,
    ...options,
  })
}

async function withPort(
  options: Partial<ClientTlsOptions>,
  use: (port: number, tls: ClientTls) => Promise<void>,
  access: AccessControl = accessWith(),
): Promise<void> {
  const tls = tlsWith(options)
  const common = { clock: new SystemClock(), logger: SILENT }
  const limits = { clientMemory: clientMemory(), maxClients: 10, idleTimeoutMs: 0 }
  const server = new TextServer({ access, ...common, ...limits, cache: new FakeCache(), observe: () => {}, tls })
  const port = await server.listen('127.0.0.1', 0)
  try {
    await use(port, tls)
  } finally {
    tls.destroy()
    await server.close(100)
  }
}

function secure(port: number, options: ConnectionOptions = {}): TLSSocket {
  return connect({ port, host: '127.0.0.1', ca: trusted, ...options })
}

/** Returns the response to `PING`, the code of an error, or `closed`. */
function ping(socket: Socket, request: string = 'PING\n'): Promise<string> {
  return new Promise((resolve) => {
    socket.once('data', (chunk: Buffer) => resolve(chunk.toString().trim()))
    socket.once('error', (error: NodeJS.ErrnoException) => resolve(String(error.code)))
    socket.once('close', () => resolve('closed'))
    socket.write(request)
  })
}

async function pingOnce(socket: Socket, request?: string): Promise<string> {
  const answer = await ping(socket, request)
  socket.destroy()
  return answer
}

test('a port that requires TLS serves clients that trust its CA', async () => {
  await withPort({}, async (port, tls) => {
    assert.is(await pingOnce(secure(port)), 'PONG')
    assert.is(await pingOnce(secure(port, { maxVersion: 'TLSv1.2' })), 'PONG')
    assert.match(await pingOnce(secure(port, { ca: readFileSync(otherCa.file) })), /UNABLE_TO_VERIFY|SELF_SIGNED/)
    assert.not.match(await pingOnce(connectPlain(port, '127.0.0.1')), /PONG/)
    assert.is(tls.plainConnectionsTotal, 0)
  })
})

test('a port that allows TLS serves both kinds and counts the plain ones', async () => {
  await withPort({ allowsPlain: true }, async (port, tls) => {
    const plain = connectPlain(port, '127.0.0.1')
    assert.is(await ping(plain), 'PONG')
    assert.is(await pingOnce(secure(port)), 'PONG')
    assert.is(await ping(plain), 'PONG', 'also later')
    assert.equal([tls.plainConnections, tls.plainConnectionsTotal], [1, 1])
    plain.destroy()
    await until(() => tls.plainConnections === 0, 'the connection to end')
  })
})

test('a client that sends nothing at first is a plain one, or is closed if TLS is required', async () => {
  /** The time limit is over at once. */
  class FastClock extends SystemClock {
    override after(_ms: number, fn: () => void): ReturnType<SystemClock['after']> {
      return super.after(0, fn)
    }
  }
  await withPort({ allowsPlain: true, clock: new FastClock() }, async (port, tls) => {
    const quiet = connectPlain(port, '127.0.0.1')
    await until(() => tls.plainConnections === 1, 'the client to be accepted')
    assert.is(await pingOnce(quiet), 'PONG')
  })
  await withPort({ clock: new FastClock() }, async (port) => {
    const quiet = connectPlain(port, '127.0.0.1').on('error', () => {})
    await until(() => quiet.closed, 'the client to be closed')
  })
})

test('a new certificate is for new connections, and open ones continue', async () => {
  await withPort({}, async (port, tls) => {
    const names = (socket: TLSSocket): string | undefined => socket.getPeerX509Certificate()?.subject
    const before = secure(port)
    assert.is(await ping(before), 'PONG')
    tls.replace(certificate('second'))
    const after = secure(port)
    assert.equal([await ping(before), await ping(after)], ['PONG', 'PONG'])
    assert.equal([names(before), names(after)], ['CN=first', 'CN=second'])
    before.destroy()
    after.destroy()
  })
})

test('client certificates are checked if there are any, and may be required', async () => {
  const [known, unknown] = [keysOf(ca), keysOf(otherCa)]
  await withPort({ clientCertificates: 'optional' }, async (port) => {
    assert.is(await pingOnce(secure(port)), 'PONG')
    assert.is(await pingOnce(secure(port, known)), 'PONG')
    assert.not.match(await pingOnce(secure(port, unknown)), /PONG/)
  })
  await withPort({ clientCertificates: 'require' }, async (port) => {
    assert.is(await pingOnce(secure(port, known)), 'PONG')
    assert.not.match(await pingOnce(secure(port)), /PONG/)
    assert.not.match(await pingOnce(secure(port, unknown)), /PONG/)
  })
})

test('the name in a client certificate is the user', async () => {
  const use = async (port: number): Promise<void> => {
    assert.match(await pingOnce(secure(port, keysOf(ca)), 'GET none\n'), /not found/i)
    assert.match(await pingOnce(secure(port), 'GET none\n'), /login/)
  }
  await withPort({ clientCertificates: 'optional' }, use, accessWith('user client on ~* +get'))
})

test('the name in a client certificate is the Redis user', async () => {
  const access = accessWith('user default on nopass +acl|whoami\nuser client on +acl|whoami')
  const tls = tlsWith({ clientCertificates: 'optional' })
  const server = respClient({ cache: localCache().cache, access, tls })
  const port = await server.listen('127.0.0.1', 0)
  const userOf = (options: ConnectionOptions): Promise<string> => pingOnce(secure(port, options), 'ACL WHOAMI\r\n')
  try {
    assert.is(await userOf({}), '$7\r\ndefault')
    assert.is(await userOf(keysOf(ca)), '$6\r\nclient')
    access.replace([])
    assert.match(await userOf(keysOf(ca)), /^-NOAUTH/)
  } finally {
    tls.destroy()
    await server.close(100)
  }
})

test('a short reply over TLS uses no memory after it was sent', async () => {
  const memory = clientMemory()
  const tls = tlsWith({})
  const server = respClient({ cache: localCache().cache, clientMemory: memory, tls })
  const client = secure(await server.listen('127.0.0.1', 0))
  try {
    assert.match(await ping(client, `ECHO ${'x'.repeat(5000)}\r\n`), /^\$5000/)
    assert.equal([memory.inputBytes, memory.outputBytes], [0, 0])
  } finally {
    client.destroy()
    await server.close(100)
  }
})

test('large writes arrive intact, and are encrypted piece by piece', async () => {
  const parts = ['é'.repeat(100_000), Buffer.alloc(8_000_000, 'abc'), 'end']
  let firstBytes = 0
  const send = (socket: Socket): void => {
    socket.write(parts[0] as string)
    firstBytes = (socket as unknown as { _handle: { bytesWritten: number } })._handle.bytesWritten
    for (const part of parts.slice(1)) socket.write(part)
    socket.end()
  }
  await using server = createServer(protectedBy(tlsWith({}), send)).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const received = Buffer.concat(await secure((server.address() as AddressInfo).port).toArray())
  assert.ok(received.toString() === parts.join(''))
  assert.is(firstBytes, 64 * 1024)
})

/** Returns the size of the largest write to an HTTP/2 stream of a server during `run`. */
async function largestStreamWrite(run: () => Promise<void>): Promise<number> {
  let largest = 0
  const watch = (message: unknown): void => {
    const { stream } = message as { stream: Writable }
    const { _write: write, _writev: writev } = stream
    stream._write = (chunk: Buffer, encoding, done) => {
      largest = Math.max(largest, chunk.length)
      write.call(stream, chunk, encoding, done)
    }
    stream._writev = (chunks, done) => {
      largest = Math.max(largest, Buffer.concat(chunks.map(({ chunk }) => chunk)).length)
      writev?.call(stream, chunks, done)
    }
  }
  subscribe('http2.server.stream.created', watch)
  try {
    await run()
  } finally {
    unsubscribe('http2.server.stream.created', watch)
  }
  return largest
}

test('large gRPC responses, single or streamed, are written piece by piece only over TLS', async () => {
  const [key, value] = [Buffer.from('k'), Buffer.alloc(300_000, 'abc')]
  const tls = tlsWith({ protocol: 'h2', allowsPlain: true })
  await withGrpc({ tls }, async ({ port, client: plain }) => {
    const encrypted = new GrpcClient(port, CACHE, 'cache.proto', {}, trusted)
    try {
      await plain.call('Set', { key, value })
      for (const client of [encrypted, plain]) {
        const get = async () => assert.ok((await client.call<{ value: Buffer }>('Get', { key })).value.equals(value))
        const search = async () => assert.is((await client.collect('Search', { values: true })).failure, null)
        for (const call of [get, search]) {
          const bytes = await largestStreamWrite(call)
          assert.ok(client === plain ? bytes > value.length : bytes === 64 * 1024, `${call.name}: ${bytes} bytes`)
        }
      }
    } finally {
      encrypted.close()
      tls.destroy()
    }
  })
})

test('a protocol server can abort a connection', async () => {
  const server = createServer(protectedBy(tlsWith({}), (socket) => socket.resetAndDestroy())).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = secure((server.address() as AddressInfo).port).on('error', () => {})
  await until(() => client.closed, 'the connection to end')
  server.close()
  if (process.platform === 'linux') assert.match(String(client.errored), /ECONNRESET|EPIPE/)
})

test('connections over the limit are closed before their handshake', async () => {
  await withPort({ maxConnections: 1 }, async (port) => {
    const first = secure(port)
    assert.is(await ping(first), 'PONG')
    assert.not.match(await pingOnce(secure(port)), /PONG/)
    assert.is(await ping(first), 'PONG')
    first.destroy()
  })
})

test.run()
