/** Clients that wait at one member for elements that others add elsewhere. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Processes } from '../support/processes.ts'
import { RawClient } from '../support/raw-resp.ts'

const test = suite('integration: blocking commands')

const NAMES = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
const QUEUES = Array.from({ length: 12 }, (_, i) => `queue-${i}`)

test('elements reach clients that wait at other members, also after the primary of the list has stopped', async () => {
  const processes = new Processes(NAMES)
  const clients: RawClient[] = []
  const connect = async (name: string): Promise<RawClient> => {
    const client = await RawClient.connect({ host: '127.0.0.1', port: Number(processes.members.get(name)?.respPort) })
    clients.push(client)
    return client
  }
  try {
    await processes.startAll()
    const workers = await Promise.all(QUEUES.map((_, i) => connect(NAMES[i % 2] as string)))
    const producer = await connect('jackdaw-1')
    for (const stops of [false, true]) {
      const taken = workers.map((worker, i) => worker.ask('BLPOP', QUEUES[i] as string, 'other', '0'))
      if (stops) await processes.end('jackdaw-2', 'SIGTERM')
      for (const queue of QUEUES) await producer.ask('RPUSH', queue, `for ${queue}`)
      const replies = (await Promise.all(taken)).map((reply) => reply.toString())
      assert.equal(
        replies,
        QUEUES.map((queue) => `*2\r\n$${queue.length}\r\n${queue}\r\n$${queue.length + 4}\r\nfor ${queue}\r\n`),
      )
    }
  } finally {
    for (const client of clients) client.close()
    await processes.close()
  }
})

test.run()
