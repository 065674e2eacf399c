/**
 * More connections than the limit of open files allows must not affect health checks and metrics.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { kill, startLoneMember } from '../support/lone-member.ts'
import { PATIENCE_MS, until } from '../support/until.ts'

const test = suite('integration: open files')

const LIMIT = 300
const CLIENTS = 500

test('clients leave file descriptors for health checks and metrics, and further ones receive an error', async () => {
  const member = await startLoneMember({ before: `ulimit -n ${LIMIT}`, options: { 'log-level': 'error' } })
  const { http, resp, admin } = member.ports
  const clients: { readonly socket: Socket; said: string }[] = []
  try {
    for (let i = 0; i < CLIENTS; i++) {
      const client = { socket: connect(resp, '127.0.0.1'), said: '' }
      client.socket.on('error', () => {}).on('data', (chunk) => (client.said += String(chunk)))
      clients.push(client)
      await once(client.socket, 'connect')
    }
    for (const url of [`${http}/live`, `${http}/ready`, `${admin}/livez`, `${admin}/metrics`]) {
      assert.is((await fetch(`http://127.0.0.1:${url}`, { signal: AbortSignal.timeout(PATIENCE_MS) })).status, 200, url)
    }
    const refused = (): number => clients.filter(({ said }) => said === '-ERR max number of clients reached\r\n').length
    const figure = async (name: string): Promise<number> => {
      const metrics = await (await fetch(`http://127.0.0.1:${admin}/metrics`)).text()
      return Number(new RegExp(`^${name}{protocol="resp"} (\\d+)$`, 'm').exec(metrics)?.[1])
    }
    const allCounted = async (): Promise<boolean> =>
      (await figure('jackdaw_connections')) + (await figure('jackdaw_connections_refused_total')) === CLIENTS
    await until(allCounted, 'all clients to be open or refused')
    assert.ok((await figure('jackdaw_connections')) > 0)
    const counted = await figure('jackdaw_connections_refused_total')
    await until(() => refused() === counted, 'all clients that are too many to be told')
  } finally {
    for (const { socket } of clients) socket.destroy()
    await kill(member)
  }
})

test.run()
