/** Random commands on channels, patterns and shard channels: the same replies as redis-server. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { encodeCommand, type RawClient } from '../support/raw-resp.ts'
import { RedisTwin } from '../support/redis-twin.ts'
import { missing, skipIf } from '../support/skip.ts'

const COMMANDS = [
  ...['SUBSCRIBE', 'UNSUBSCRIBE', 'PSUBSCRIBE', 'PUNSUBSCRIBE', 'SSUBSCRIBE', 'SUNSUBSCRIBE'].map(
    (name) => `${name} @`,
  ),
  ...['CHANNELS', 'SHARDCHANNELS'].map((name) => `PUBSUB ${name} a`),
  ...['NUMSUB', 'SHARDNUMSUB'].map((name) => `PUBSUB ${name} @ @`),
  'SSUBSCRIBE @ @',
  'PUBLISH @ message',
  'SPUBLISH @ message',
]
const NAMES = ['a', 'b', '*']

/** Replies and messages up to the reply to ECHO. Their order depends on the version of Redis. */
async function answersOf(client: RawClient, command: readonly string[]): Promise<string[]> {
  const answers = await client.exchange([encodeCommand(command), encodeCommand(['ECHO', 'end'])], 1)
  while (!answers.at(-1)?.includes('end')) answers.push(...(await client.exchange([], 1)))
  return answers.map(String).sort()
}

const test = skipIf(missing('redis-server'), suite('Pub/Sub: differential'))

test('replies and messages match Redis', async () => {
  const random = new SeededRandom(1)
  const pick = (list: readonly string[]): string => list[randomBelow(random, list.length)] as string
  const twin = await RedisTwin.start(3)
  try {
    for (let i = 0; i < 600; i++) {
      const command = pick(COMMANDS)
        .replaceAll('@', () => pick(NAMES))
        .split(' ')
      assert.equal(await answersOf(twin.ours, command), await answersOf(twin.theirs, command), command.join(' '))
    }
  } finally {
    await twin.close()
  }
})

test.run()
