/** The refusal log gets the errors of all protocols, and no misses. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { accessWith } from '../support/access.ts'
import { localCache } from '../support/local-cache.ts'
import { startAllServers } from './all-servers.ts'

const test = suite('refusals of all protocols')

test('a denied write is reported with its command and client, and a miss is not', async () => {
  const servers = await startAllServers(localCache().cache, accessWith('user web on >pw ~* +get'))
  try {
    await servers.ask(['resp', 'GET k\nSET k v'], 'web')
    await servers.ask(['text', 'GET k\nSET k v'], 'web')
    for (const line of ['GET /v1/k', 'PUT /v1/k']) await servers.ask(['http', line], 'web')
    for (const method of ['Get', 'Set']) await servers.ask(['grpc', method, { key: Buffer.from('k') }], 'web')
    const rows = servers.requests.refusals.rows()
    assert.equal(
      rows.map(({ protocol, command, code, clients }) => `${protocol} ${command} ${code} ${clients[0]?.host}`).sort(),
      [
        'grpc set permission_denied 127.0.0.1',
        'http PUT /v1/{key} permission_denied 127.0.0.1',
        'resp set NOPERM 127.0.0.1',
        'text set permission_denied 127.0.0.1',
      ],
    )
  } finally {
    await servers.close()
  }
})

test('the reason of an HTTP error has no text of the client, and keeps its own quotes', async () => {
  const servers = await startAllServers(localCache().cache, accessWith('user web on >pw ~* +@all'))
  try {
    for (const line of ['GET /v1/k?secret=1', 'PUT /v1/k?keep=secret']) await servers.ask(['http', line], 'web')
    const reasons = servers.requests.refusals.rows().map(({ reason }) => reason.split(':')[0])
    assert.equal(reasons.sort(), ['keep must be "ttl", "tags" or "ttl,tags"', 'there is no parameter "…"'])
  } finally {
    await servers.close()
  }
})

test.run()
