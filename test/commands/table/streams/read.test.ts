/** XREADGROUP on streams of several slots, which a member of a cluster reads without locks. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cache } from '../../../../src/cache/cache.ts'
import { Op } from '../../../../src/cache/operation.ts'
import { CacheError, type ErrorCode } from '../../../../src/model/errors.ts'
import { bulks, type Client, serversOf, withCluster, withMethod } from '../../../protocols/resp/harness.ts'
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

/** The first delivery from `b` fails. */
function failingOnce(code: ErrorCode): Promise<Client> {
  const { cache } = streams('v').local
  const errors = [new CacheError(code, 'the link broke')]
  return clientOf(
    withMethod(cache, 'execute', (operation, done) => {
      const error = operation.code === Op.WriteCollection && String(operation.keyBytes()) === 'b' && errors.pop()
      if (error) done(error, null)
      else cache.execute(operation, done)
    }),
  )
}

const only = (key: string): string => `*1\r\n*2\r\n$1\r\n${key}\r\n*1\r\n*2\r\n$3\r\n1-0\r\n${bulks('f', 'v')}`

test('if the outcome of one stream is unknown, the others are returned, and the next read reports it', async () => {
  const client = await failingOnce('OUTCOME_UNKNOWN')
  await client.ask(READ, only('a'))
  await client.ask('XREAD STREAMS a b 0 1', only('a'))
  await client.ask(READ, '-OUTCOMEUNKNOWN the last XREADGROUP')
  await client.readTo('the link broke\r\n')
  await client.ask(READ, only('b'))
})

test('a stream that has failed without a change is left to the next read', async () => {
  const client = await failingOnce('TRY_AGAIN')
  await client.ask(`${READ}\n${READ}`, only('a') + only('b'))
})

test('a stream that would take the reply over 48 MiB delivers nothing', async () => {
  const speaker = streams('x'.repeat(25 * MIB))
  const client = await clientOf(speaker.local.cache)
  await client.ask(READ, '*1\r\n')
  assert.match(speaker.say('XINFO', 'GROUPS', 'b'), 'last-delivered-id\r\n$3\r\n0-0')
})

test.run()
