/**
 * The clients of the Kubernetes test with a real member, so that their own errors are not blamed on
 * the cache.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type CountingClient, grpcClient, respClient, textClient } from '../e2e/clients/clients.ts'
import { type Process, Processes } from '../support/processes.ts'

const HOST = '127.0.0.1'
const test = suite('clients of all protocols')
const processes = new Processes(['alone'])
const clients: Record<string, CountingClient> = {}

test.before(async () => {
  await processes.startAll()
  const { respPort, textPort, grpcPort } = processes.members.get('alone') as Process
  clients['resp'] = respClient({ host: HOST, port: respPort })
  clients['text'] = textClient({ host: HOST, port: textPort })
  clients['grpc'] = grpcClient({ host: HOST, port: grpcPort })
})

test.after(async () => {
  for (const client of Object.values(clients)) client.close()
  await processes.close()
})

test('every protocol reads what the others have written, on one connection', async () => {
  for (const [writer, client] of Object.entries(clients)) {
    for (const length of [1, 127, 128, 300, 20_000]) {
      const [key, value] = [`by-${writer}-${length}`, 'v'.repeat(length)]
      await client.write(key, value)
      for (const [reader, other] of Object.entries(clients))
        assert.is(await other.read(key), value, `${reader} reads what ${writer} wrote`)
    }
  }
  for (const [name, client] of Object.entries(clients)) assert.is(client.connections(), 1, name)
})

test('a missing key is null and not a failure', async () => {
  for (const client of Object.values(clients)) assert.is(await client.read('nobody-wrote-this'), null)
})

test.run()
