/** Background work of the store in a real process. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Processes } from '../support/processes.ts'
import { encodeCommand, RawClient } from '../support/raw-resp.ts'
import { until } from '../support/until.ts'

const test = suite('integration: eviction')

const NAME = 'jackdaw-0'
const PIPELINE = 1_000

async function withMember(run: (client: RawClient, connect: () => Promise<RawClient>) => Promise<void>): Promise<void> {
  const processes = new Processes([NAME])
  try {
    await processes.startAll()
    const port = processes.members.get(NAME)?.respPort as number
    const connect = (): Promise<RawClient> => RawClient.connect({ port, host: '127.0.0.1' })
    const client = await connect()
    await run(client, connect)
    client.close()
  } finally {
    await processes.close()
  }
}

test('a hundred thousand expired keys are removed, and a random live key is always found', async () => {
  await withMember(async (client) => {
    const count = 100_000
    await client.ask('SET', 'live', '1')
    for (let i = 0; i < count; i += PIPELINE) {
      const commands = Array.from({ length: PIPELINE }, (_, j) =>
        encodeCommand(['SET', `session:${i + j}`, 'x', 'PX', '1']),
      )
      await client.exchange([Buffer.concat(commands)], PIPELINE)
    }
    assert.is(String(await client.ask('RANDOMKEY')), '$4\r\nlive\r\n')
    const left = async (): Promise<string> => String(await client.ask('INFO', 'keyspace'))
    await until(async () => (await left()).includes('keys=1,'), 'all expired keys to be removed')
    assert.is(String(await client.ask('DBSIZE')), ':1\r\n')
  })
})

test.run()
