import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, HeldCache, type Running, serversOf } from '../../protocols/resp/harness.ts'
import { accessWith } from '../../support/access.ts'
import { localCache } from '../../support/local-cache.ts'
import { until } from '../../support/until.ts'

const test = suite('commands/tracking')

const start = serversOf(test)

async function resp3(server: Running): Promise<Client> {
  const client = await server.client()
  client.send('HELLO 3\r\n')
  await client.readTo('modules\r\n*0\r\n')
  return client
}

function invalidate(...keys: string[]): string {
  return `>2\r\n$10\r\ninvalidate\r\n*${keys.length}\r\n${keys.map((key) => `$${key.length}\r\n${key}\r\n`).join('')}`
}

const ALL = '>2\r\n$10\r\ninvalidate\r\n_\r\n'

test('a client is notified once when a key that it has read changes', async () => {
  const server = await start()
  const [reader, writer] = [await resp3(server), await server.client()]
  await reader.ask('CLIENT TRACKING ON\nGET a\nMGET b c', '+OK\r\n_\r\n*2\r\n_\r\n_\r\n')
  await writer.ask('SET a 1\nSET a 2\nSET x 1', '+OK\r\n+OK\r\n+OK\r\n')
  await reader.expect(invalidate('a'))
  await writer.ask('APPEND c 1', ':1\r\n')
  await reader.expect(invalidate('c'))
  await reader.ask('CLIENT TRACKING OFF\nPING', '+OK\r\n+PONG\r\n')
  await writer.ask('SET b 1', '+OK\r\n')
  await reader.ask('PING', '+PONG\r\n')
})

test('a change by the client itself is reported after its reply, and not at all with NOLOOP', async () => {
  const client = await resp3(await start())
  await client.ask('CLIENT TRACKING ON\nSET a 1\nGET a\nINCR a', `+OK\r\n+OK\r\n$1\r\n1\r\n:2\r\n${invalidate('a')}`)
  await client.ask(
    'CLIENT TRACKING ON NOLOOP\nGET a\nINCR a\nSET a 5\nPING',
    '+OK\r\n$1\r\n2\r\n:3\r\n+OK\r\n+PONG\r\n',
  )
  await client.ask('GET a\nMULTI\nINCR a\nEXEC\nPING', '$1\r\n5\r\n+OK\r\n+QUEUED\r\n*1\r\n:6\r\n+PONG\r\n')
})

test('a change that overtakes the reply of a read is reported again after the reply', async () => {
  const held = new HeldCache(localCache().cache, (key) => key === 'far')
  const server = await start({ cache: held.cache })
  const [reader, writer] = [await resp3(server), await server.client()]
  await reader.ask('CLIENT TRACKING ON', '+OK\r\n')
  // The reply for `near` waits for the one for `far`.
  reader.send('GET far\r\nGET near\r\n')
  await until(() => held.keys().length === 1, 'the read')
  await writer.ask('SET near new', '+OK\r\n')
  await reader.expect(invalidate('near'))
  held.release('far')
  await reader.expect(`_\r\n_\r\n${invalidate('near')}`)
  await writer.ask('SET near newer', '+OK\r\n')
  await reader.ask('PING', '+PONG\r\n')
})

test('with OPTIN, CLIENT CACHING YES is for the next command or transaction', async () => {
  const server = await start()
  const [reader, writer] = [await resp3(server), await server.client()]
  await reader.ask('CLIENT TRACKING ON OPTIN\nGET a\nCLIENT CACHING YES\nGET b\nGET c', '+OK\r\n_\r\n+OK\r\n_\r\n_\r\n')
  await writer.ask('MSET a 1 b 1 c 1', '+OK\r\n')
  await reader.expect(invalidate('b'))
  const transaction = 'CLIENT CACHING YES\nMULTI\nPTTL a\nGET a\nEXEC\nGET c'
  await reader.ask(transaction, '+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:-1\r\n$1\r\n1\r\n$1\r\n1\r\n')
  await writer.ask('MSET a 2 c 2', '+OK\r\n')
  await reader.expect(invalidate('a'))
  await reader.ask('PING', '+PONG\r\n')
})

test('in broadcast mode, a client hears of all keys with its prefixes', async () => {
  const server = await start()
  const [reader, writer] = [await resp3(server), await server.client()]
  await reader.ask('CLIENT TRACKING ON BCAST PREFIX a: PREFIX b:', '+OK\r\n')
  for (const key of ['a:1', 'c:1', 'b:1']) await writer.ask(`SET ${key} 1`, '+OK\r\n')
  await reader.expect(invalidate('a:1') + invalidate('b:1'))
  await writer.ask('FLUSHALL', '+OK\r\n')
  await reader.expect(ALL)
})

test('in broadcast mode, a client hears only of keys that it may read', async () => {
  const access = accessWith('user default on nopass ~* &* +@all\nuser web on nopass ~a* &* +@all')
  const server = await start({ access })
  const [reader, writer] = [await resp3(server), await server.client()]
  await reader.ask('AUTH web x\nCLIENT TRACKING ON BCAST', '+OK\r\n+OK\r\n')
  for (const key of ['a1', 'b1', 'a2', 'b2']) await writer.ask(`SET ${key} 1`, '+OK\r\n')
  await reader.expect(invalidate('a1') + invalidate('a2'))
  await reader.ask('PING', '+PONG\r\n')
})

test('over its limit, the table forgets the oldest keys, as if they had changed', async () => {
  const client = await resp3(await start())
  await client.ask('CONFIG SET tracking-table-max-keys 2\nCLIENT TRACKING ON\nGET a', '+OK\r\n+OK\r\n_\r\n')
  await client.ask('GET b', '_\r\n')
  await client.ask('GET c', `_\r\n${invalidate('a')}`)
  await client.ask('CONFIG SET tracking-table-max-keys 1', `+OK\r\n${invalidate('b')}`)
  await client.ask('CONFIG GET tracking-table-max-keys', '%1\r\n$23\r\ntracking-table-max-keys\r\n$1\r\n1\r\n')
})

test('keys that a script reads are tracked', async () => {
  const server = await start()
  const [reader, writer] = [await resp3(server), await server.client()]
  const script = "EVAL \"redis.call('SET', KEYS[2], 1) return redis.call('GET', KEYS[1])\" 2 a b"
  await reader.ask(`CLIENT TRACKING ON\n${script}`, '+OK\r\n_\r\n')
  await writer.ask('MSET a 1 b 1', '+OK\r\n')
  await reader.expect(invalidate('a'))
  await reader.ask('PING', '+PONG\r\n')
})

test('CLIENT LIST and INFO show the tracking clients', async () => {
  const server = await start()
  const client = await resp3(server)
  await client.ask('CLIENT TRACKING ON BCAST PREFIX a', '+OK\r\n')
  client.send('CLIENT INFO\r\n')
  const line = await client.readTo('tot-cmds')
  assert.match(line, / flags=tB /)
  assert.match(line, / redir=0 /)
  client.send('INFO\r\n')
  assert.match(await client.readTo('tracking_total_prefixes:1\r\n'), /tracking_clients:1\r\n/)
})

test.run()
