/** A real member with only some of its protocols. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { kill, startLoneMember, stop } from '../support/lone-member.ts'

const test = suite('protocols that are off')

async function isOpen(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1')
  return once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy())
}

for (const protocols of ['resp', 'http,grpc'])
  test(`a member with ${protocols} opens no other port for clients, and stops in order`, async () => {
    const member = await startLoneMember({ options: { protocols } })
    try {
      for (const name of ['http', 'resp', 'cluster', 'text', 'grpc'] as const)
        assert.is(await isOpen(member.ports[name]), protocols.includes(name), name)
      assert.equal(await stop(member), [0, null])
    } finally {
      await kill(member)
    }
  })

test.run()
