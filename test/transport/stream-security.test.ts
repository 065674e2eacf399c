/** Streams with member keys, and outsiders without them, over real sockets. */
import { spawn } from 'node:child_process'
import { hkdfSync } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseCertificate } from '../../src/lib/certificate.ts'
import { SystemClock } from '../../src/lib/clock.ts'
import { SecretKeys } from '../../src/lib/secret-keys.ts'
import { GrpcStreams } from '../../src/transport/grpc.ts'
import { StreamSecurity } from '../../src/transport/stream-security.ts'
import type { MessageStream } from '../../src/transport/transport.ts'
import { TestCa } from '../support/certificates.ts'
import { missingOpenssl, skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'

const test = suite('stream-security')

const OLD = Buffer.alloc(32, 1).toString('base64')
const NEW = Buffer.alloc(32, 2).toString('base64')

function security(keys: readonly string[], required: boolean = true): StreamSecurity {
  return new StreamSecurity(keys.length === 0 ? null : SecretKeys.parse(keys), required)
}

/** A listening member that echoes all messages. */
class Echo {
  readonly streams: GrpcStreams
  readonly heard: string[] = []
  port = 0

  constructor(own: StreamSecurity) {
    this.streams = new GrpcStreams(new SystemClock(), own)
    this.streams.onStream((stream, _channel, introduced) => ({
      message: (message) => {
        introduced()
        this.heard.push(message.toString('latin1', 0, 20))
        stream.send(message)
      },
      closed() {},
    }))
  }

  async listen(): Promise<this> {
    this.port = await this.streams.listen('127.0.0.1', 0)
    return this
  }
}

/** Sends one message and returns its echo, or the reason why the stream was closed. */
async function ask(from: GrpcStreams, port: number, message: Buffer = Buffer.from('hello')): Promise<string> {
  let stream: MessageStream | undefined
  const response = new Promise<string>((resolve) => {
    stream = from.dial(`127.0.0.1:${port}`, 'request', {
      message: (echo) => resolve(echo.equals(message) ? 'echo' : 'another message'),
      closed: (reason) => resolve(`closed: ${reason}`),
    })
  })
  stream?.send(message)
  const outcome = await response
  stream?.close()
  return outcome
}

/** Number of attempts until a member reaches another one, or 0 if it does not. */
async function attempts(from: StreamSecurity, to: StreamSecurity, most: number = 3): Promise<number> {
  const echo = await new Echo(to).listen()
  const dialler = new GrpcStreams(new SystemClock(), from)
  try {
    for (let attempt = 1; attempt <= most; attempt++) if ((await ask(dialler, echo.port)) === 'echo') return attempt
    assert.equal(echo.heard, [])
    return 0
  } finally {
    dialler.close()
    echo.streams.close()
  }
}

/** A proxy that keeps what the connecting side has sent. */
async function recorder(target: number): Promise<{ server: Server; port: number; sent: Buffer[] }> {
  const sent: Buffer[] = []
  const server = createServer((near) => {
    const far = connect(target, '127.0.0.1')
    near.on('data', (bytes: Buffer) => sent.push(bytes))
    near.pipe(far).pipe(near)
    near.on('error', () => far.destroy())
    far.on('error', () => near.destroy())
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  return { server, port: (server.address() as { port: number }).port, sent }
}

async function ended(socket: Socket): Promise<void> {
  socket.on('error', () => {}).resume()
  await until(() => socket.closed, 'the connection to be closed')
}

test('members with a common key exchange messages of any size, and the network carries no plaintext', async () => {
  const echo = await new Echo(security([OLD, NEW])).listen()
  const { server, port, sent } = await recorder(echo.port)
  const dialler = new GrpcStreams(new SystemClock(), security([NEW, OLD]))
  for (const length of [0, 5, 20_000, 3_000_000])
    assert.is(await ask(dialler, port, Buffer.alloc(length, 'secret')), 'echo')
  assert.is(echo.heard.length, 4)
  assert.ok(Buffer.concat(sent).length > 3_000_000)
  assert.not.ok(Buffer.concat(sent).includes('secret'))
  dialler.close()
  echo.streams.close()
  server.close()
})

for (const keys of [[], [OLD]]) {
  for (const side of ['dialler', 'acceptor'] as const) {
    test(`the ${side} ends a request stream with a reset, ${keys.length === 0 ? 'in plaintext' : 'with TLS'}`, async () => {
      const echo = await new Echo(security(keys)).listen()
      const dialler = new GrpcStreams(new SystemClock(), security(keys))
      const sockets: Socket[] = []
      let end: string | undefined
      const proxy = createServer((near) => {
        const far = connect(echo.port, '127.0.0.1')
        sockets.push(near, far)
        for (const socket of sockets) socket.on('error', () => {})
        near.pipe(far).pipe(near)
        const watched = side === 'dialler' ? near : far
        watched.on('error', ({ code }: NodeJS.ErrnoException) => {
          end ??= code
        })
        watched.on('end', () => {
          end ??= 'FIN'
        })
      }).listen(0, '127.0.0.1')
      try {
        await once(proxy, 'listening')
        let isEchoed = false
        const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`
        const message = (): void => {
          isEchoed = true
        }
        dialler.dial(address, 'request', { message, closed() {} }).send(Buffer.from('hello'))
        await until(() => isEchoed, 'the echo')
        if (side === 'dialler') dialler.close()
        else echo.streams.close()
        await until(() => end !== undefined, 'the connection to end')
        assert.is.not(end, 'FIN')
      } finally {
        dialler.close()
        echo.streams.close()
        for (const socket of sockets) socket.destroy()
        proxy.close()
      }
    })
  }
}

test('without a common key, no message arrives', async () => {
  assert.is(await attempts(security([OLD]), security([NEW])), 0, 'another key')
  assert.is(await attempts(security([]), security([NEW])), 0, 'plaintext')
  assert.is(await attempts(security([NEW]), security([])), 0, 'a member that requires TLS, to one without')
})

test('a key is replaced in three steps, and all members can connect in each of them', async () => {
  const steps = [[OLD], [OLD, NEW], [NEW, OLD], [NEW]]
  for (const [index, before] of steps.slice(0, -1).entries()) {
    const after = steps[index + 1] as string[]
    assert.is(await attempts(security(before), security(after)), 1)
    assert.is(await attempts(security(after), security(before)), 1)
  }
})

test('a running cluster gets its first key in two steps, and all members can connect in each of them', async () => {
  const [none, first, second] = [() => security([]), () => security([OLD], false), () => security([OLD])]
  assert.is(await attempts(none(), first()), 1)
  assert.is(await attempts(first(), none()), 2, 'plaintext after TLS has failed')
  assert.is(await attempts(first(), first()), 1)
  assert.is(await attempts(first(), second()), 1)
  assert.is(await attempts(second(), first()), 1)
})

test('a recorded connection that is repeated delivers nothing', async () => {
  const echo = await new Echo(security([OLD])).listen()
  const { server, port, sent } = await recorder(echo.port)
  const dialler = new GrpcStreams(new SystemClock(), security([OLD]))
  assert.is(await ask(dialler, port), 'echo')
  const replay = connect(echo.port, '127.0.0.1')
  replay.write(Buffer.concat(sent))
  await ended(replay)
  assert.equal(echo.heard, ['hello'])
  dialler.close()
  echo.streams.close()
  server.close()
})

const withOpenssl = skipIf(missingOpenssl(), test)

withOpenssl('a TLS session cannot be resumed, because it would outlive its key', async () => {
  const echo = await new Echo(security([OLD])).listen()
  const session = join(mkdtempSync(join(tmpdir(), 'jackdaw-session-')), 'session')
  const derived = (purpose: string, length: number): string =>
    Buffer.from(hkdfSync('sha256', Buffer.alloc(32, 1), '', `jackdaw stream ${purpose}`, length)).toString('hex')
  /** Returns what openssl prints until `done`, and ends it. */
  const output = async (done: (text: string) => boolean, options: readonly string[]): Promise<string> => {
    const client = spawn('openssl', ['s_client', '-connect', `127.0.0.1:${echo.port}`, '-alpn', 'h2', ...options])
    let text = ''
    for (const stream of [client.stdout, client.stderr]) stream.on('data', (bytes: Buffer) => (text += bytes))
    client.stdin.on('error', () => {})
    await until(() => done(text), 'openssl to connect')
    client.kill()
    return text
  }
  const ciphers = ['-ciphersuites', 'TLS_AES_128_GCM_SHA256']
  await output(
    () => existsSync(session),
    [...ciphers, '-psk_identity', derived('identity', 8), '-psk', derived('key', 32), '-sess_out', session],
  )
  assert.match(
    await output((text) => /Verify return code/.test(text), [...ciphers, '-sess_in', session]),
    /handshake failure/,
  )
  echo.streams.close()
  rmSync(dirname(session), { recursive: true })
})

withOpenssl('certificates of an own authority replace the keys, if they have the name of the members', async () => {
  const [authority, other] = [new TestCa(), new TestCa('other')]
  const own = (ca: TestCa, name: string, trusted: TestCa = authority, required: boolean = true): StreamSecurity => {
    const { cert, key } = ca.issue(name)
    const contents = [cert, key, trusted.file].map((file) => readFileSync(file, 'utf8'))
    const certificate = parseCertificate(contents, Date.now())
    return new StreamSecurity(SecretKeys.parse([OLD]), required, { certificate, name: 'members.flock' })
  }
  const member = own(authority, 'members.flock')
  assert.is(await attempts(own(authority, 'members.flock'), member), 1)
  const outsiders: readonly (readonly [string, StreamSecurity])[] = [
    ['another name', own(authority, 'web.flock')],
    ['another authority', own(other, 'members.flock')],
    ['a member key instead of a certificate', security([OLD])],
    ['plaintext', security([])],
  ]
  for (const [what, outsider] of outsiders) {
    assert.is(await attempts(outsider, member, 1), 0, `from ${what}`)
    assert.is(await attempts(member, outsider, 1), 0, `to ${what}`)
  }
  const introduced = own(authority, 'members.flock', authority, false)
  assert.is(await attempts(introduced, security([OLD], false)), 2, 'plaintext while certificates are introduced')
  assert.is(await attempts(security([OLD], false), introduced), 2)
  const renewed = own(other, 'members.flock', other)
  const echo = await new Echo(renewed).listen()
  const { cert, key } = authority.issue('members.flock')
  const contents = [cert, key, authority.file].map((file) => readFileSync(file, 'utf8'))
  renewed.renew({ certificate: parseCertificate(contents, Date.now()), name: 'members.flock' })
  const dialler = new GrpcStreams(new SystemClock(), member)
  assert.is(await ask(dialler, echo.port), 'echo', 'after the certificate was renewed')
  dialler.close()
  echo.streams.close()
})

test('an outsider cannot fill the memory or block members', async () => {
  const echo = await new Echo(security([OLD])).listen()
  const outsiders = Array.from({ length: 200 }, () => connect(echo.port, '127.0.0.1').on('error', () => {}))
  // The beginning of a TLS record of 16 KiB with a handshake message of 16 MiB.
  for (const outsider of outsiders)
    outsider.write(Buffer.concat([Buffer.from('160301400001ffffff', 'hex'), Buffer.alloc(50_000)]))
  const dialler = new GrpcStreams(new SystemClock(), security([OLD]))
  assert.is(await ask(dialler, echo.port), 'echo')
  for (const outsider of outsiders) await ended(outsider)
  dialler.close()
  echo.streams.close()
})

test.run()
