import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { Speaker } from '../commands/table/speaker.ts'
import { type Argument, elementsOf } from '../support/raw-resp.ts'
import { RedisTwin } from '../support/redis-twin.ts'
import { missing, skipIf } from '../support/skip.ts'

const test = suite('resp: sets')

/** The members in a reply with bulk strings. */
function membersOf(reply: Buffer): string[] {
  return (elementsOf(reply) as Buffer[]).map((element) => element.toString('latin1').replace(/^\$\d+\r\n|\r\n$/g, ''))
}

/** Returns the members of all pages of a scan, with repetitions. `between` runs after each page. */
function scanAll(speaker: Speaker, args: readonly string[], between: (page: number) => void): string[] {
  const found: string[] = []
  let cursor = '0'
  let page = 0
  do {
    const [next, members] = elementsOf(Buffer.from(speaker.say('SSCAN', 'k', cursor, ...args), 'latin1')) as [
      Buffer,
      Buffer,
    ]
    cursor = next.toString().split('\r\n')[1] as string
    found.push(...membersOf(members))
    between(page++)
  } while (cursor !== '0')
  return found
}

test('a scan returns each member that exists all the time, while the set grows and shrinks', () => {
  for (const [before, added, removed] of [
    [3000, 9000, 0],
    [9000, 0, 8990],
    [20, 5000, 0],
  ] as const) {
    const speaker = new Speaker()
    const members = Array.from({ length: before }, (_, i) => `member:${i}`)
    speaker.say('SADD', 'k', ...members)
    const lasting = members.slice(0, before - removed)
    const found = scanAll(speaker, ['COUNT', '100'], (page) => {
      const start = page * 100
      const more = Array.from({ length: 100 }, (_, i) => start + i)
      const fewer = removed === 0 ? [] : members.slice(lasting.length + 10 * start, lasting.length + 10 * start + 1000)
      if (start < added) speaker.say('SADD', 'k', ...more.map((i) => `new:${i}`))
      if (fewer.length > 0) speaker.say('SREM', 'k', ...fewer)
    })
    const missing = new Set(lasting).difference(new Set(found))
    assert.equal([...missing], [], `${before} + ${added} - ${removed}`)
  }
})

test('a scan with a pattern returns what matches, and its pages are small', () => {
  const speaker = new Speaker()
  const members = Array.from({ length: 5000 }, (_, i) => `m${i}`)
  speaker.say('SADD', 'k', ...members)
  let pages = 0
  const found = scanAll(speaker, ['MATCH', 'm*7'], () => pages++)
  assert.equal(found.sort(), members.filter((member) => member.endsWith('7')).sort())
  assert.ok(pages > 10, `${pages} pages`)
})

test('random members are all equally probable, and differ unless the count is negative', () => {
  for (const size of [10, 1000]) {
    const speaker = new Speaker()
    speaker.say('SADD', 'k', ...Array.from({ length: size }, (_, i) => i))
    const drawn = new Map<string, number>()
    for (let i = 0; i < 20 * size; i += 5) {
      const members = membersOf(Buffer.from(speaker.say('SRANDMEMBER', 'k', 5)))
      assert.is(new Set(members).size, 5)
      for (const member of members) drawn.set(member, (drawn.get(member) ?? 0) + 1)
    }
    assert.is(drawn.size, size)
    // 20 are expected. The probability of more than 60 is below 10^-11.
    assert.ok(Math.max(...drawn.values()) <= 60)
    assert.is(membersOf(Buffer.from(speaker.say('SRANDMEMBER', 'k', -3 * size))).length, 3 * size)
    assert.is(membersOf(Buffer.from(speaker.say('SRANDMEMBER', 'k', 3 * size))).length, size)
  }
})

test('repeated members cannot take more memory than the limit', () => {
  const speaker = new Speaker()
  speaker.say('SADD', 'k', 'x'.repeat(100_000))
  assert.match(speaker.say('SRANDMEMBER', 'k', -1_000_000), /^-OVERLIMIT .*too large/)
  assert.match(speaker.say('SRANDMEMBER', 'k', -1_000_001), /^-OVERLIMIT value is out of range/)
  assert.match(speaker.say('SRANDMEMBER', 'k', '-9223372036854775808'), /^-ERR value is out of range/)
})

const CONVERSATION = `SADD s a b c a
SADD s b d
SCARD s
SISMEMBER s a
SISMEMBER s x
SISMEMBER none x
SMISMEMBER s a x d
SMISMEMBER none a x
SREM s a x
SREM none x
SREM s b c d
EXISTS s
SPOP none
SPOP none 3
SPOP none -1
SPOP none x
SPOP none 1 1
SRANDMEMBER none
SRANDMEMBER none 3
SRANDMEMBER none x
SRANDMEMBER none 1 1
SSCAN none 0
SSCAN none x
SADD one 7
SRANDMEMBER one
SRANDMEMBER one -2
SRANDMEMBER one 0
SSCAN one 0
SSCAN one 0 MATCH 8
SSCAN one 0 COUNT 0
SSCAN one 0 COUNT x
SSCAN one 0 COUNT
SSCAN one 0 NOVALUES
SPOP one 0
SPOP one
EXISTS one
SADD one 7
SPOP one 5
EXISTS one
SET string x
SADD string a
SREM string a
SCARD string
SMEMBERS string
SPOP string
SSCAN string 0
SADD set a
GET set
HSET set a b
SADD
SADD set
SMEMBERS set set`

const OPERATIONS = `SADD a 1 2 3 4 x
SADD b 2 3 y x
SADD c 3 x z
SET str 1
SINTER a
SINTER a b
SINTER a b c
SINTER a b none
SINTER a none str
SINTER str
SUNION a b c
SUNION none
SUNION a str
SDIFF a b
SDIFF a b c
SDIFF none a
SDIFF none str
SDIFF a none
SINTERCARD 2 a b
SINTERCARD 3 a b c LIMIT 1
SINTERCARD 3 a b c LIMIT 0
SINTERCARD 3 a b c LIMIT -1
SINTERCARD 3 a b c LIMIT x
SINTERCARD 3 a b c LIMIT
SINTERCARD 3 a b
SINTERCARD 0 a b
SINTERCARD x a b
SINTERCARD 1 a b
SINTERCARD 1 none
SINTERSTORE d a b
SMEMBERS d
EXPIRE d 100
SUNIONSTORE d a b c
TTL d
SMEMBERS d
SDIFFSTORE d d a
SMEMBERS d
SDIFFSTORE d a a
EXISTS d
SINTERSTORE str a b
TYPE str
SET str 1
SINTERSTORE d str a
SINTERSTORE a none a
EXISTS a
SADD a 1 2
SMOVE a b 1
SMOVE a b 1
SMOVE a none 2
SMEMBERS none
EXISTS a
SMOVE a b 1
SMOVE a str 1
SMOVE b str 1
SMOVE str b 1
SMOVE b str nomember
SMOVE b b 1
SMOVE b b q
SMEMBERS b
MULTI
SMOVE b e 1
SINTER b e
EXEC
SMEMBERS e`

const withRedis = skipIf(missing('redis-server'), test)

for (const protocol of [2, 3] as const) {
  withRedis(`replies match those of Redis, in RESP${protocol}`, async () => {
    const twin = await RedisTwin.start(protocol)
    try {
      await twin.runLines(CONVERSATION)
      await twin.runLines(OPERATIONS)
      await randomRun(twin, protocol)
    } finally {
      await twin.close()
    }
  })
}

/** Sets that grow to several hundred KiB and shrink again. */
async function randomRun(twin: RedisTwin, seed: number): Promise<void> {
  const random = new SeededRandom(seed)
  const pick = <T>(items: readonly T[]): T => items[randomBelow(random, items.length)] as T
  const some = (most: number): string[] => Array.from({ length: 1 + randomBelow(random, most) }, member)
  /** The length follows from the number, so that members occur again. */
  function member(): string {
    const number = randomBelow(random, 4000)
    return number % 97 === 0
      ? `${number}${'x'.repeat(number * 2)}`
      : number % 3 === 0
        ? `${number}`
        : `member:${number}`
  }
  for (let round = 0; round < 120; round++) {
    const grows = round % 60 < 30
    const commands = Array.from({ length: 30 }, (): string[] => {
      const key = pick(['a', 'b'])
      switch (randomBelow(random, 8)) {
        case 0:
        case 1:
        case 2:
          return [grows ? 'SADD' : 'SREM', key, ...some(grows ? 30 : 300)]
        case 3:
          return [grows ? 'SREM' : 'SADD', key, ...some(5)]
        case 4:
          return ['SISMEMBER', key, member()]
        case 5:
          return ['SMISMEMBER', key, ...some(10)]
        default:
          return pick([
            ['SCARD', key],
            ['SINTERCARD', '2', 'a', 'b'],
          ])
      }
    })
    await twin.run(commands)
    const popped = membersOf(await twin.ours.ask('SPOP', 'a', String(randomBelow(random, grows ? 20 : 200))))
    const removed: Argument[] = ['SREM', 'a', '', ...popped]
    assert.is(String(await twin.theirs.ask(...removed)), `:${popped.length}\r\n`)
    if (round % 20 === 0)
      await twin.run([
        ['SMEMBERS', 'a'],
        ['SMEMBERS', 'b'],
        ['SUNION', 'a', 'b'],
        ['SINTERSTORE', 'c', 'a', 'b'],
        ['SMEMBERS', 'c'],
        ['SDIFFSTORE', 'c', 'a', 'b', 'c'],
        ['SMEMBERS', 'c'],
      ])
  }
}

test.run()
