/** The kernel's tables of connections, with a real socket. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SendQueues } from '../../src/connections/send-queues.ts'

const test = suite('send queues')

test('on Linux, unread output is in the queue of its sender', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [socket] = (await once(server, 'connection')) as [Socket]
  socket.write(Buffer.alloc(16 * 1024 * 1024))
  const queues = new SendQueues()
  await queues.refresh()
  const hasQueue = [socket, client].map((end) => queues.bytesOf(end) > 0)
  for (const end of [socket, client]) end.destroy()
  server.close()
  assert.equal(hasQueue, [process.platform === 'linux', false])
})

test.run()
