/**
 * The router, its outboxes and connections with a misbehaving server: retries, and the order of
 * replies. Time is virtual, the sockets are real.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  AccessDeniedError,
  ClientClosedError,
  type ClientOptions,
  ConnectionLostError,
  JackdawClient,
  type JackdawError,
  NoReplicasError,
  NotConfirmedError,
  OutcomeUnknownError,
  ProtocolError,
  ServerError,
  TimeoutError,
  TooManyRequestsError,
  UnreachableError,
} from '../../packages/client/src/index.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { PATIENT_CLIENT, until } from '../support/until.ts'
import { passing } from './patience.ts'
import { bulk, deadAddress, memory, type Peer, type Script, ScriptedServer } from './scripted-server.ts'

const test = suite('client: router')

interface Scene {
  readonly client: JackdawClient
  readonly server: ScriptedServer
  readonly clock: FakeClock
}

/** Runs `body` with a client and its server, and closes both. */
async function scene(
  script: Script,
  body: (scene: Scene) => Promise<void>,
  options: ClientOptions = {},
  greet?: (peer: Peer) => void,
): Promise<void> {
  const server = await ScriptedServer.start(script, greet)
  const clock = new FakeClock()
  const client = new JackdawClient({ addresses: [server.address], clock, random: () => 0, ...options })
  try {
    await body({ client, server, clock })
  } finally {
    client.destroy()
    await server.close()
  }
}

async function errorOf(promise: Promise<unknown>): Promise<JackdawError> {
  return promise.then(
    (value) => {
      throw new Error(`resolved with ${String(value)}`)
    },
    (error: JackdawError) => error,
  )
}

/** Returns the key of GET. */
const echo: Script = ([name, key], peer) => peer.send(String(name) === 'GET' ? bulk(key as Buffer) : '+OK\r\n')

test('a response that arrives byte by byte is separated from the next one', () =>
  scene(
    ([, key], peer) => {
      peer.socket.setNoDelay(true)
      for (const byte of bulk(key as Buffer)) peer.send(Buffer.from([byte]))
    },
    async ({ client }) => {
      const values = await Promise.all(['first', 'second', ''].map((key) => client.getText(key)))
      assert.equal(values, ['first', 'second', ''])
    },
  ))

test('many calls share one connection, and each gets its own response', () =>
  scene(echo, async ({ client, server }) => {
    const keys = Array.from({ length: 3000 }, (_, i) => `key-${i}`)
    assert.equal(await Promise.all(keys.map((key) => client.getText(key))), keys)
    assert.is(server.peers.length, 1)
  }))

test('after a refused connection, the next address is used', async () => {
  const dead = await deadAddress()
  await scene(echo, async ({ server }) => {
    const client = new JackdawClient({ ...PATIENT_CLIENT, addresses: [dead, server.address], random: () => 0 })
    assert.is(await client.getText('k'), 'k')
    assert.equal(client.counters().retries, 0)
    await client.close()
  })
})

test('if all addresses refuse connections, the call fails soon and names them', async () => {
  const addresses = [await deadAddress(), await deadAddress()]
  const clock = new FakeClock()
  const client = new JackdawClient({ addresses, clock, random: () => 0 })
  const error = await errorOf(passing(clock, client.set('k', 'v')))
  assert.instance(error, UnreachableError)
  assert.is(error.touched, 'no')
  for (const address of addresses) assert.match(error.message, address)
  assert.ok(clock.now() >= 250, `after ${clock.now()} ms`)
  await client.close()
})

test('a call waits for a server that is restarting', async () => {
  const server = await ScriptedServer.start(echo)
  await server.close()
  const clock = new FakeClock()
  const client = new JackdawClient({ addresses: [server.address], clock, random: () => 0 })
  const waiting = client.getText('k')
  clock.advance(200)
  const back = await ScriptedServer.start(echo, () => {}, server.port)
  assert.is(await passing(clock, waiting), 'k')
  client.destroy()
  await back.close()
})

test('during an outage, calls fail immediately, and one call per second tries to connect', async () => {
  const server = await ScriptedServer.start(echo)
  await server.close()
  const clock = new FakeClock()
  const client = new JackdawClient({ addresses: [server.address], clock, random: () => 0 })
  await errorOf(passing(clock, client.get('k')))
  const beganMs = clock.now()
  for (let i = 0; i < 100; i++) assert.instance(await errorOf(client.get('k')), UnreachableError)
  assert.is(clock.now(), beganMs)
  const back = await ScriptedServer.start(echo, () => {}, server.port)
  assert.instance(await errorOf(client.get('k')), UnreachableError)
  clock.advance(1000)
  assert.is(await client.getText('k'), 'k')
  client.destroy()
  await back.close()
})

test('while no address responds, only the call that checks for the end of the outage waits', async () => {
  const clock = new FakeClock()
  const server = await ScriptedServer.start(echo)
  const { info } = server
  server.info = null
  const client = new JackdawClient({ addresses: [server.address], clock })
  const connected = (count: number) => until(() => server.peers.length === count, 'the connection')
  const first = errorOf(client.get('k'))
  await connected(1)
  clock.advance(1000)
  await first
  clock.advance(1000)
  const [checking, early] = [errorOf(client.get('k')), errorOf(client.get('k'))]
  await connected(2)
  clock.advance(250)
  let failed = 0
  for (const call of [checking, early, errorOf(client.get('k'))]) void call.then(() => failed++)
  await until(() => failed === 2, 'two calls to fail')
  assert.instance(await early, UnreachableError)
  clock.advance(750)
  assert.instance(await checking, UnreachableError)
  server.info = info
  clock.advance(1000)
  assert.equal(await Promise.all([client.getText('a'), client.getText('b')]), ['a', 'b'])
  client.destroy()
  await server.close()
})

test('a read is retried if the connection closes within the response', () =>
  scene(
    ([, key], peer) => {
      if (peer.number === 1) peer.socket.end('$5\r\nva')
      else peer.send(bulk(key as Buffer))
    },
    async ({ client, server, clock }) => {
      assert.is(await passing(clock, client.getText('whole')), 'whole')
      assert.is(server.peers.length, 2)
      assert.is(client.counters().retries, 1)
    },
  ))

test('a repeatable write is retried, and another one fails with an unknown outcome', () =>
  scene(
    (_, peer) => {
      if (peer.number <= 2) peer.socket.destroy()
      else peer.send('+OK\r\n')
    },
    async ({ client, server, clock }) => {
      const error = await errorOf(passing(clock, client.increment('n')))
      assert.instance(error, OutcomeUnknownError)
      assert.is(error.touched, 'maybe')
      assert.instance(error.cause, ConnectionLostError)
      assert.is(await passing(clock, client.set('k', 'v')), true)
      assert.equal(server.heard, ['1 INCRBY n 1', '2 SET k v', '3 SET k v'])
    },
  ))

test('a write with a condition is not retried', () =>
  scene(
    (_, peer) => peer.socket.destroy(),
    async ({ client, server, clock }) => {
      assert.instance(await errorOf(passing(clock, client.set('k', 'v', { ifAbsent: true }))), OutcomeUnknownError)
      assert.is(server.heard.length, 1)
    },
  ))

test('after all retries, a repeatable write has an unknown outcome, and a read has not', () =>
  scene(
    (_, peer) => peer.socket.destroy(),
    async ({ client, server, clock }) => {
      assert.instance(await errorOf(passing(clock, client.set('k', 'v'))), OutcomeUnknownError)
      assert.is(server.heard.length, 6)
      const error = await errorOf(passing(clock, client.get('k')))
      assert.instance(error, ConnectionLostError)
      assert.is(error.touched, 'no')
    },
  ))

test('a write that was sent only partly is retried, even if it is not repeatable', () =>
  scene(
    ([name], peer) => peer.send(String(name) === 'APPEND' ? ':1\r\n' : '+OK\r\n'),
    async ({ client, server, clock }) => {
      server.maxValueBytes = 100_000_000
      await client.ping()
      const [peer] = server.peers as [Peer]
      const { bytesRead } = peer.socket.pause()
      // More than the buffers of both sockets.
      const pending = client.command(['APPEND', 'k', Buffer.alloc(16_000_000)])
      await until(() => peer.socket.bytesRead > bytesRead, 'the first bytes')
      peer.socket.resetAndDestroy()
      assert.is(await passing(clock, pending), 1)
      assert.equal(server.heard, ['1 PING', '2 APPEND k ...'])
    },
    { requestTimeoutMs: 1_000_000 },
  ))

for (const [where, send] of Object.entries({
  'in the same turn': (client, large) => Promise.all([client.increment('n'), client.set('k', large)]),
  'in the same pipeline': (client, large) =>
    client.pipeline([
      ['INCRBY', 'n', 1],
      ['SET', 'k', large],
    ]),
} satisfies Record<string, (client: JackdawClient, large: Buffer) => Promise<unknown>>))
  test(`a write that has arrived is not repeated because a later one ${where} was sent only partly`, () =>
    scene(
      ([name], peer) => {
        if (String(name) === 'INCRBY' && peer.number === 1) peer.socket.resetAndDestroy()
        else peer.send(String(name) === 'INCRBY' ? ':1\r\n' : '+OK\r\n')
      },
      async ({ client, server, clock }) => {
        server.maxValueBytes = 100_000_000
        await client.ping()
        const outcome = send(client, Buffer.alloc(16_000_000)).catch((error: unknown) => error)
        assert.instance(await passing(clock, outcome), OutcomeUnknownError)
        assert.equal(
          server.heard.filter((line) => line.includes('INCRBY')),
          ['1 INCRBY n 1'],
        )
      },
      { requestTimeoutMs: 1_000_000 },
    ))

test('an idle connection that the server has closed is replaced without an error', () =>
  scene(echo, async ({ client, server }) => {
    await client.get('k')
    server.peers[0]?.socket.end()
    await until(() => client.counters().lost === 1, 'the loss to be seen')
    await client.increment('n').catch((error: Error) => assert.instance(error, ProtocolError))
    assert.is(server.heard.at(-1), '2 INCRBY n 1')
    assert.is(client.counters().retries, 0)
  }))

test('every command is retried after TRYAGAIN, with a delay', () =>
  scene(
    (_, peer) => peer.send(peer.server.heard.length <= 3 ? '-TRYAGAIN no member could answer\r\n' : ':8\r\n'),
    async ({ client, server, clock }) => {
      assert.is(await passing(clock, client.increment('n')), 8)
      assert.is(server.heard.length, 4)
      assert.ok(clock.now() >= 175, 'pauses of 50, 100 and 200 ms, halved by chance')
    },
  ))

test('a write that may have been executed is retried only if it is repeatable', () =>
  scene(
    ([name], peer) => {
      const doubtful = '-OUTCOMEUNKNOWN the outbox broke: the write may have been executed\r\n'
      peer.send(String(name) === 'SET' && peer.server.heard.length > 2 ? '+OK\r\n' : doubtful)
    },
    async ({ client, server, clock }) => {
      const error = await errorOf(passing(clock, client.increment('n')))
      assert.instance(error, OutcomeUnknownError)
      assert.instance(error.cause, ServerError)
      assert.is(await passing(clock, client.set('k', 'v')), true)
      assert.equal(server.heard, ['1 INCRBY n 1', '1 SET k v', '1 SET k v'])
    },
  ))

test('if TRYAGAIN persists, the error of the last attempt is returned', () =>
  scene(
    (_, peer) => peer.send('-TRYAGAIN not now\r\n'),
    async ({ client, server, clock }) => {
      const error = (await errorOf(passing(clock, client.set('k', 'v')))) as ServerError
      assert.instance(error, ServerError)
      assert.equal([error.replyCode, error.touched, server.heard.length], ['TRYAGAIN', 'no', 6])
    },
  ))

test('other errors of the server are returned immediately, and the connection stays open', () =>
  scene(
    ([name], peer) => peer.send(String(name) === 'GET' ? '-WRONGTYPE not that kind\r\n' : '+PONG\r\n'),
    async ({ client, server }) => {
      const error = (await errorOf(client.get('k'))) as ServerError
      assert.equal([error.code, error.replyCode, error.message], ['REFUSED', 'WRONGTYPE', 'WRONGTYPE not that kind'])
      await client.ping()
      assert.equal(server.heard, ['1 GET k', '1 PING'])
    },
  ))

/** Does not answer. The test does. */
const mute: Script = () => {}

test('a call that times out keeps its place in the order of responses', () =>
  scene(mute, async ({ client, server, clock }) => {
    const answered = client.getText('answered')
    const slow = errorOf(client.get('slow', { timeoutMs: 100 }))
    await until(() => server.heard.length === 2, 'both to arrive')
    const [peer] = server.peers as [Peer]
    clock.advance(10)
    peer.send(bulk('answered'))
    assert.is(await answered, 'answered')
    clock.advance(90)
    const error = await slow
    assert.instance(error, TimeoutError)
    assert.is(error.touched, 'no')
    const next = client.getText('next')
    await until(() => server.heard.length === 3, 'the next to arrive')
    peer.send(Buffer.concat([bulk('too late'), bulk('next')]))
    assert.is(await next, 'next')
    assert.is(server.peers.length, 1)
  }))

test('an aborted call keeps its place in the order of responses', () =>
  scene(mute, async ({ client, server }) => {
    const controller = new AbortController()
    const aborted = errorOf(client.set('aborted', 'v', { signal: controller.signal }))
    await until(() => server.heard.length === 1, 'it to arrive')
    controller.abort(new Error('enough'))
    const error = await aborted
    assert.equal([error.name, error.code, error.touched], ['AbortError', 'ABORT_ERR', 'maybe'])
    assert.is((error.cause as Error).message, 'enough')
    const next = client.getText('next')
    await until(() => server.heard.length === 2, 'the next to arrive')
    server.peers[0]?.send(Buffer.concat([Buffer.from('+OK\r\n'), bulk('next')]))
    assert.is(await next, 'next')
    assert.is(server.peers.length, 1)
  }))

test('a call with an aborted signal is not sent', () =>
  scene(echo, async ({ client, server }) => {
    const error = await errorOf(client.set('k', 'v', { signal: AbortSignal.abort() }))
    assert.equal([error.name, error.touched], ['AbortError', 'no'])
    await client.get('k')
    assert.equal(server.heard, ['1 GET k'])
  }))

test('a connection without responses gets no new calls, and still delivers the responses of others', () =>
  scene(
    (words, peer) => {
      if (peer.number > 1) echo(words, peer)
    },
    async ({ client, server, clock }) => {
      const patient = client.getText('patient', { timeoutMs: 10_000 })
      const hasty = errorOf(client.get('hasty', { timeoutMs: 100 }))
      await until(() => server.heard.length === 2, 'both to arrive')
      clock.advance(100)
      assert.instance(await hasty, TimeoutError)
      clock.advance(1400)
      assert.is(await client.getText('elsewhere'), 'elsewhere')
      server.peers[0]?.send(Buffer.concat([bulk('patient'), bulk('hasty')]))
      assert.is(await patient, 'patient')
      await until(() => server.peers[0]?.socket.readableEnded === true, 'the silent one to be closed')
    },
    { requestTimeoutMs: 1000 },
  ))

test('a silent connection without waiting calls is closed', () =>
  scene(
    mute,
    async ({ client, server, clock }) => {
      const error = errorOf(client.increment('n'))
      await until(() => server.heard.length === 1, 'it to arrive')
      clock.advance(1000)
      assert.equal([(await error).name, (await error).touched], ['TimeoutError', 'maybe'])
      clock.advance(500)
      await until(() => server.peers[0]?.socket.readableEnded === true, 'it to be closed')
    },
    { requestTimeoutMs: 1000 },
  ))

test('calls over maxPending fail immediately', () =>
  scene(
    mute,
    async ({ client, server }) => {
      const calls = [client.getText('a'), client.getText('b')]
      const error = await errorOf(client.get('too many'))
      assert.instance(error, TooManyRequestsError)
      await until(() => server.heard.length === 2, 'the others to arrive')
      server.peers[0]?.send(Buffer.concat([bulk('1'), bulk('2')]))
      assert.equal(await Promise.all(calls), ['1', '2'])
      assert.equal(server.heard, ['1 GET a', '1 GET b'])
    },
    { maxPending: 2 },
  ))

test('a response that is too large fails and is not retried, but the calls behind it are', () =>
  scene(
    ([, key], peer) => peer.send(String(key) === 'huge' ? '$999999999\r\n' : bulk(key as Buffer)),
    async ({ client, server, clock }) => {
      const [huge, behind] = [errorOf(client.get('huge')), client.getText('behind')]
      assert.instance(await huge, ProtocolError)
      assert.is(await passing(clock, behind), 'behind')
      assert.is(server.heard.filter((line) => line.endsWith('huge')).length, 1)
    },
  ))

test('an unexpected reply closes the connection, and the client continues', () =>
  scene(echo, async ({ client, server }) => {
    assert.is(await client.getText('k'), 'k')
    server.peers[0]?.send('+surprise\r\n')
    await until(() => client.counters().lost === 1, 'the connection to end')
    assert.is(await client.getText('again'), 'again')
  }))

test('the password is sent first on every connection', () =>
  scene(
    echo,
    async ({ client, server }) => {
      await client.get('k')
      server.peers[0]?.socket.end()
      await until(() => client.counters().lost === 1, 'the loss to be seen')
      await client.get('k')
      assert.equal(server.heard, ['1 AUTH me secret', '1 GET k', '2 AUTH me secret', '2 GET k'])
    },
    { auth: { username: 'me', password: 'secret' } },
  ))

test('a rejected password is an immediate error and is not retried', () =>
  scene(
    (_, peer) => peer.send('-WRONGPASS invalid\r\n'),
    async ({ client, server }) => {
      for (let i = 0; i < 3; i++) {
        const error = (await errorOf(client.get('k'))) as ServerError
        assert.instance(error, AccessDeniedError)
        assert.equal(
          [error.name, error.code, error.replyCode, error.touched],
          ['AccessDeniedError', 'ACCESS_DENIED', 'WRONGPASS', 'no'],
        )
      }
      assert.equal(server.heard, ['1 AUTH wrong'])
    },
    { auth: { password: 'wrong' } },
  ))

test('a missing login or permission is an error of its own and is not retried', async () => {
  for (const reply of [
    'NOAUTH Authentication required.',
    "NOPERM User web has no permissions to run the 'get' command",
  ]) {
    await scene(
      (_, peer) => peer.send(`-${reply}\r\n`),
      async ({ client, server }) => {
        const error = (await errorOf(client.get('k'))) as ServerError
        assert.instance(error, AccessDeniedError)
        assert.equal([error.message, error.transient], [reply, false])
        assert.equal(server.heard, ['1 GET k'])
      },
    )
  }
})

test('the error of a server in protected mode reaches the caller', () =>
  scene(
    () => {},
    async ({ client }) => assert.instance(await errorOf(client.get('k')), AccessDeniedError),
    {},
    ({ server, socket }) => {
      server.info = null
      socket.end('-DENIED protected mode\r\n')
    },
  ))

test('the acknowledgement mode is sent on each connection, after the password and before the first command', () =>
  scene(
    ([name], peer) => peer.send(String(name) === 'GET' ? '$-1\r\n' : '+OK\r\n'),
    async ({ client, server }) => {
      await client.get('k')
      server.peers[0]?.socket.end()
      await until(() => client.counters().lost === 1, 'the loss to be seen')
      await client.set('k', 'v')
      assert.equal(server.heard, [
        '1 AUTH secret',
        '1 CLIENT ACK replica',
        '1 GET k',
        '2 AUTH secret',
        '2 CLIENT ACK replica',
        '2 SET k v',
      ])
    },
    { auth: { password: 'secret' }, ack: 'replica' },
  ))

test('the database is selected on each connection', () =>
  scene(
    ([name], peer) => peer.send(String(name) === 'GET' ? '$-1\r\n' : '+OK\r\n'),
    async ({ client, server }) => {
      await client.get('k')
      assert.equal(server.heard, ['1 SELECT 3', '1 GET k'])
    },
    { database: 3 },
  ))

test('without an acknowledgement mode, nothing is sent, and a server that does not support it is an error', async () => {
  await scene(
    (_, peer) => peer.send('$-1\r\n'),
    async ({ client, server }) => {
      await client.get('k')
      assert.equal(server.heard, ['1 GET k'])
    },
    {},
  )
  await scene(
    (_, peer) => peer.send("-ERR unknown subcommand 'ACK'. Try CLIENT HELP.\r\n"),
    async ({ client, server }) => {
      assert.instance(await errorOf(client.set('k', 'v')), ServerError)
      assert.equal(server.heard, ['1 CLIENT ACK all'])
    },
    { ack: 'all' },
  )
})

test('a write without replicas or acknowledgement has its own error and is not retried', async () => {
  for (const [reply, type, code, touched] of [
    ['-NOREPLICAS Not enough good replicas to write.', NoReplicasError, 'NO_REPLICAS', 'no'],
    [
      '-NOTCONFIRMED written, but the replicas did not acknowledge it in time',
      NotConfirmedError,
      'NOT_CONFIRMED',
      'yes',
    ],
  ] as const) {
    await scene(
      ([name], peer) => peer.send(String(name) === 'CLIENT' ? '+OK\r\n' : `${reply}\r\n`),
      async ({ client, server }) => {
        const calls = [
          () => client.set('k', 'v'),
          () => client.increment('k'),
          () => client.setMany([['k', 'v']], { ttlMs: 5 }),
        ]
        for (const call of calls) {
          const error = (await errorOf(call())) as ServerError
          assert.instance(error, type)
          assert.instance(error, ServerError)
          assert.equal([error.name, error.code, error.touched, error.transient], [type.name, code, touched, false])
          assert.is(error.replyCode, reply.slice(1).split(' ')[0])
        }
        assert.equal(server.heard.slice(1), ['1 SET k v', '1 INCRBY k 1', '1 SET k v PX 5'])
      },
      { ack: 'replica' },
    )
  }
})

test('errors tell whether the write may have been executed', async () => {
  for (const [reply, name] of [
    ['-NOREPLICAS Not enough good replicas to write.', 'OutcomeUnknownError'],
    ['-NOTCONFIRMED written, but the replicas did not acknowledge it in time', 'NotConfirmedError'],
  ] as const) {
    await scene(
      ([command], peer) => {
        if (String(command) === 'CLIENT') peer.send('+OK\r\n')
        else if (peer.number === 1) peer.socket.destroy()
        else peer.send(`${reply}\r\n`)
      },
      async ({ client, server, clock }) => {
        assert.is((await errorOf(passing(clock, client.set('k', 'v')))).name, name)
        assert.is(server.peers.length, 2)
      },
      { ack: 'replica' },
    )
  }
})

test('a server that closes the connection during the greeting counts as unreachable', () =>
  scene(
    (_, peer) => peer.socket.destroy(),
    async ({ client, server, clock }) => {
      assert.instance(await errorOf(passing(clock, client.set('k', 'v'))), UnreachableError)
      assert.ok(server.heard.every((line) => line.endsWith('AUTH secret')))
    },
    { auth: { password: 'secret' } },
  ))

test('after a timeout of the greeting, the next address is used', async () => {
  const clock = new FakeClock()
  const [silent, other] = [await ScriptedServer.start(echo), await ScriptedServer.start(echo)]
  silent.info = null
  const client = new JackdawClient({
    addresses: [silent.address, other.address],
    clock,
    random: () => 0,
    connectTimeoutMs: 200,
  })
  const found = client.getText('k')
  await until(() => silent.peers.length === 1, 'the connection')
  clock.advance(200)
  assert.is(await found, 'k')
  assert.equal(silent.heard, [])
  client.destroy()
  await Promise.all([silent.close(), other.close()])
})

test('a server that announces its stop finishes its requests, and gets no new ones after half of the time', async () => {
  let release = (): void => {}
  await scene(
    ([name], peer) => {
      if (String(name) === 'GET') release = () => peer.send('$1\r\nv\r\n')
      else peer.send(':1\r\n')
    },
    async ({ client, server, clock }) => {
      const read = client.getText('k')
      await until(() => server.heard.length === 1, 'the read')
      server.peers[0]?.send('>4\r\n$6\r\nMOVING\r\n:1\r\n:2\r\n$-1\r\n')
      // The message was read before the reply behind it.
      release()
      assert.is(await read, 'v')
      await client.increment('n')
      clock.advance(1000)
      await client.increment('n')
      assert.equal(server.heard, ['1 GET k', '1 INCRBY n 1', '2 INCRBY n 1'])
      assert.is(client.counters().lost, 0)
    },
  )
})

test('close waits for current calls, rejects new ones, and closes all connections', () =>
  scene(mute, async ({ client, server }) => {
    const pending = client.getText('pending')
    await until(() => server.heard.length === 1, 'it to arrive')
    const closed = Promise.all([client.close(), client.close()])
    assert.instance(await errorOf(client.get('late')), ClientClosedError)
    server.peers[0]?.send(bulk('here'))
    assert.is(await pending, 'here')
    await closed
    await until(() => server.peers[0]?.socket.readableEnded === true, 'the connection to be closed')
    assert.is(client.counters().lost, 0)
  }))

test('destroy fails current calls and tells whether a write may have been executed', () =>
  scene(mute, async ({ client, server }) => {
    const sent = errorOf(client.increment('n'))
    await until(() => server.heard.length === 1, 'it to arrive')
    client.destroy()
    assert.equal([(await sent).code, (await sent).touched], ['CLOSED', 'maybe'])
    const unsent = new JackdawClient({ ...PATIENT_CLIENT, addresses: [server.address] })
    const waiting = errorOf(unsent.increment('n'))
    unsent.destroy()
    assert.equal([(await waiting).code, (await waiting).touched], ['CLOSED', 'no'])
  }))

test('a pipeline has a reply for each command, and is one request if its connection breaks', () =>
  scene(
    (words, peer) => {
      if (String(words[0]) === 'INCRBY' && peer.number === 1) peer.socket.destroy()
      else memory(new Map())(words, peer)
    },
    async ({ client, server, clock }) => {
      const commands = [['SET', 'a', 'text'], ['INCRBY', 'n', 1], ['NONSENSE']]
      assert.instance(await errorOf(passing(clock, client.pipeline(commands))), OutcomeUnknownError)
      const [ok, one, error] = await client.pipeline(commands)
      assert.equal([ok, one, (error as ServerError).replyCode], ['OK', 1, 'ERR'])
      assert.equal(server.heard.slice(3), ['2 SET a text', '2 INCRBY n 1', '2 NONSENSE'])
    },
  ))

test('an idempotent pipeline is retried', () =>
  scene(
    ([key], peer) => {
      if (peer.number === 1) peer.socket.end(bulk('half'))
      else peer.send(bulk(key as Buffer))
    },
    async ({ client, clock }) => {
      const replies = await passing(clock, client.pipeline([['A'], ['B']], { idempotent: true }))
      assert.equal(replies.map(String), ['A', 'B'])
    },
  ))

test.run()
