/** Clients of one member hear of changes that clients of others make, in a cluster of three. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../protocols/resp/harness.ts'
import { Processes } from '../support/processes.ts'

const test = suite('integration: changes of keys')

const members = new Processes(['jackdaw-0', 'jackdaw-1', 'jackdaw-2'])
/** By slot, so that each member is the primary of some. */
const KEYS = Array.from({ length: 12 }, (_, i) => `key-${i}`)

test.before(() => members.startAll())
test.after(() => members.close())

function connect(name: string): Promise<Client> {
  return Client.connect(members.members.get(name)?.respPort ?? 0)
}

test('CONFIG SET, a subscription and a change at three members lead to one notification', async () => {
  const [settings, subscriber, writer] = [
    await connect('jackdaw-0'),
    await connect('jackdaw-1'),
    await connect('jackdaw-2'),
  ]
  await settings.ask('CONFIG SET notify-keyspace-events KA', '+OK\r\n')
  await subscriber.ask('PSUBSCRIBE __keyspace@0__:*', '*3\r\n$10\r\npsubscribe\r\n$16\r\n__keyspace@0__:*\r\n:1\r\n')
  for (const key of KEYS) await writer.ask(`SET ${key} 1\nDEL ${key}`, '+OK\r\n:1\r\n')
  let text = ''
  while (text.split('\r\ndel\r\n').length <= KEYS.length) text += await subscriber.readTo('\r\ndel\r\n')
  for (const key of KEYS) assert.is(text.split(`__:${key}\r\n`).length - 1, 2, `two events of ${key}`)
  for (const client of [settings, subscriber, writer]) client.destroy()
})

test('the ID of a client names no client of another member, and REDIRECT finds it from there', async () => {
  const [here, there] = [await connect('jackdaw-0'), await connect('jackdaw-1')]
  const ids: number[] = []
  for (const client of [here, there]) {
    client.send('CLIENT ID\r\n')
    ids.push(Number((await client.readTo('\r\n')).slice(1)))
  }
  const [id, otherId] = ids as [number, number]
  assert.ok(Math.abs(id - otherId) > 100, `${ids}`)
  await there.ask(`CLIENT TRACKING ON REDIRECT ${id}`, '+OK\r\n')
  for (const client of [here, there]) client.destroy()
})

test('with NOLOOP, a client hears of the changes of others and not of its own, whichever member is the primary', async () => {
  const [tracker, writer] = [await connect('jackdaw-0'), await connect('jackdaw-1')]
  let seen = ''
  const ask = async (command: string, reply: string): Promise<void> => {
    tracker.send(`${command}\r\n`)
    seen += await tracker.readTo(reply)
  }
  await ask('HELLO 3', 'modules\r\n*0\r\n')
  await ask('CLIENT TRACKING ON NOLOOP', '+OK\r\n')
  for (const key of KEYS) {
    await ask(`SET ${key} own`, '+OK\r\n')
    await ask(`GET ${key}`, '$3\r\nown\r\n')
  }
  // Time for reports that must not come.
  await writer.ask('PUBLISH x y', ':0\r\n')
  await ask('PING', '+PONG\r\n')
  // After a pause of a member, any key may have changed: this is a message with null.
  assert.not.match(seen, /invalidate\r\n\*/)
  for (const key of KEYS) {
    await ask(`GET ${key}`, '$3\r\nown\r\n')
    await writer.ask(`SET ${key} other`, '+OK\r\n')
    await tracker.readTo('invalidate\r\n')
  }
  for (const client of [tracker, writer]) client.destroy()
})

test.run()
