import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { Speaker } from '../commands/table/speaker.ts'
import { RedisTwin } from '../support/redis-twin.ts'
import { missing, skipIf } from '../support/skip.ts'

const test = suite('resp: hashes')

test('HSCAN returns fields without values on request, and HRANDFIELD returns pairs', () => {
  const speaker = new Speaker()
  speaker.say('HSET', 'h', 'field', 'value')
  assert.is(speaker.say('HSCAN', 'h', 0, 'NOVALUES', 'COUNT', 5), '*2\r\n$1\r\n0\r\n*1\r\n$5\r\nfield\r\n')
  assert.is(speaker.say('HSCAN', 'h', 0, 'MATCH', 'value'), '*2\r\n$1\r\n0\r\n*0\r\n')
  assert.is(speaker.say('HRANDFIELD', 'h', 2, 'WITHVALUES'), '*2\r\n$5\r\nfield\r\n$5\r\nvalue\r\n')
  speaker.protocol = 3
  assert.is(speaker.say('HRANDFIELD', 'h', 2, 'WITHVALUES'), '*1\r\n*2\r\n$5\r\nfield\r\n$5\r\nvalue\r\n')
})

const CONVERSATION = `HSET h a 1 b 2 a 3
HSET h a
HMSET h a 4
HMSET h a 4 c 5.5
HSETNX h a 9
HSETNX h d x
HGET h a
HGET h none
HMGET h a none d
HMGET none a b
HEXISTS h a
HEXISTS h none
HSTRLEN h c
HSTRLEN h none
HSTRLEN none a
HINCRBY h a 5
HINCRBY h d 5
HINCRBY h a x
HINCRBY h a 9223372036854775807
HINCRBYFLOAT h c 0.1
HINCRBYFLOAT h d 1
HINCRBYFLOAT h c x
HINCRBYFLOAT h c -inf
HDEL h a b c none
HGETALL h
HKEYS h
HVALS h
HGETALL none
HKEYS none
HRANDFIELD h
HRANDFIELD h 5
HRANDFIELD h 5 WITHVALUES
HRANDFIELD h -2 WITHVALUES
HRANDFIELD h 0
HRANDFIELD h x
HRANDFIELD h 1 x
HRANDFIELD none
HRANDFIELD none 1 WITHVALUES
HSCAN h 0
HSCAN h 0 MATCH x*
HSCAN h x
HSCAN none 0
HDEL h d
EXISTS h
SET string x
HSET string a b
HGET string a
HSCAN string 0
HSET h a b
GET h
SADD h a`

const withRedis = skipIf(missing('redis-server'), test)

for (const protocol of [2, 3] as const) {
  withRedis(`replies match those of Redis, in RESP${protocol}`, async () => {
    const twin = await RedisTwin.start(protocol)
    try {
      await twin.runLines(CONVERSATION)
      await randomRun(twin, protocol)
    } finally {
      await twin.close()
    }
  })
}

/** Hashes that grow to several hundred KiB and shrink again. */
async function randomRun(twin: RedisTwin, seed: number): Promise<void> {
  const random = new SeededRandom(seed)
  const pick = <T>(items: readonly T[]): T => items[randomBelow(random, items.length)] as T
  const field = (): string => `field:${randomBelow(random, 2000)}`
  const value = (): string => 'v'.repeat(randomBelow(random, pick([2, 20, 20, 20, 300, 300, 10_000])))
  const many = (most: number, make: () => readonly string[]): string[] =>
    Array.from({ length: 1 + randomBelow(random, most) }, make).flat()
  for (let round = 0; round < 120; round++) {
    const grows = round % 60 < 40
    const commands = Array.from({ length: 30 }, (): string[] => {
      const key = pick(['a', 'b'])
      switch (randomBelow(random, 9)) {
        case 0:
        case 1:
        case 2:
          return grows
            ? ['HSET', key, ...many(10, () => [field(), value()])]
            : ['HDEL', key, ...many(200, () => [field()])]
        case 3:
          return ['HSETNX', key, field(), value()]
        case 4:
          return ['HDEL', key, ...many(3, () => [field()])]
        case 5:
          return ['HMGET', key, ...many(5, () => [field()])]
        case 6:
          return ['HINCRBY', key, `n:${randomBelow(random, 20)}`, `${randomBelow(random, 1000) - 500}`]
        case 7:
          return ['HSTRLEN', key, field()]
        default:
          return ['HLEN', key]
      }
    })
    await twin.run(commands)
    if (round % 20 === 0)
      await twin.run([
        ['HGETALL', 'a'],
        ['HKEYS', 'b'],
        ['HVALS', 'b'],
      ])
  }
}

test.run()
