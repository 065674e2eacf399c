/** XREADGROUP on streams of several slots. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cache } from '../../../../src/cache/cache.ts'
import { type Client, serversOf, withCluster } from '../../../protocols/resp/harness.ts'
import { Speaker } from '../speaker.ts'

const test = suite('commands/table/streams/read')
const start = serversOf(test)

const MIB = 2 ** 20
const READ = 'XREADGROUP GROUP g c NOACK STREAMS a b > >'

/** The streams `a` and `b`, each with one entry that the group has not read. */
function streams(value: string): Speaker {
  const speaker = new Speaker({ maxMemoryBytes: 256 * MIB, limits: { maxKeyBytes: 1024, maxValueBytes: 32 * MIB } })
  for (const key of ['a', 'b']) {
    speaker.say('XADD', key, 1, 'f', value)
    speaker.say('XGROUP', 'CREATE', key, 'g', 0)
  }
  return speaker
}

async function clientOf(cache: Cache): Promise<Client> {
  return (await start({ cache: withCluster(cache, { alone: false }) })).client()
}

test('a stream that would take the reply over 48 MiB delivers nothing', async () => {
  const speaker = streams('x'.repeat(25 * MIB))
  const client = await clientOf(speaker.local.cache)
  await client.ask(READ, '*1\r\n')
  assert.match(speaker.say('XINFO', 'GROUPS', 'b'), 'last-delivered-id\r\n$3\r\n0-0')
})

test.run()
