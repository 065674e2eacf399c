/** What `commands.txt` leaves in a cache, and so what each fixture of stored data has. */
import { Redis } from 'ioredis'
import * as assert from 'uvu/assert'
import type { LoneMember } from '../support/lone-member.ts'
import { getValue } from '../support/processes.ts'

export interface Expectation {
  /** The keys, or `groups` of consumers, whose commands the fixture's release did not have. */
  readonly lacks?: readonly string[]
  /** Whether the fixture has remaining times, which count from the restore. */
  readonly hasTtls?: boolean
  /** Unless this is false, the check ends with an invalidation, which removes a key. */
  readonly isLast?: boolean
}

export const EARLY_LACKS: readonly string[] = ['hyperloglog', 'stream', 'large-stream', 'groups']

const EXPIRY_MS = 7_258_118_400_000

/** The numbers of the items in the large collections that the log has not changed. */
const NUMBERS = Array.from({ length: 399 }, (_, i) => i + 2)
const ITEMS = NUMBERS.map((i) => `item-${i}`)
const PAIRS = NUMBERS.map((i) => [`item-${i}`, String(i)])

const VALUES = {
  json: '{"a":[1,2]}',
  string: 'hello',
  binary: '\x00\xff\x01',
  expiring: 'later',
  tagged: 'kept',
  replaced: 'new',
  counter: '42',
  logged: 'after the snapshot',
  bitmap: `${'\x00'.repeat(12)}\x08`,
  hyperloglog: 3,
  list: ['a', 'b', '3'],
  set: ['3', 'a', 'b'],
  hash: { name: 'jackdaw', legs: '2' },
  'sorted-set': ['b', '-2', 'a', '1.5'],
  stream: [
    ['1-1', ['event', 'first']],
    ['2-1', ['event', 'second']],
  ],
  'large-list': ITEMS,
  'large-set': ITEMS.toSorted(),
  'large-hash': { 'item-1': 'changed', ...Object.fromEntries(PAIRS) },
  'large-sorted-set': [...PAIRS.flat(), 'item-1', '1001'],
  'large-stream': ['item-1', ...ITEMS, 'last'].map((item, i) => [`${i + 1}-1`, ['item', item]]),
}

async function read(redis: Redis, key: string): Promise<unknown> {
  switch (await redis.type(key)) {
    case 'list':
      return redis.lrange(key, 0, -1)
    case 'set':
      return (await redis.smembers(key)).sort()
    case 'hash':
      return redis.hgetall(key)
    case 'zset':
      return (await redis.zrangebyscore(key, '-inf', '+inf', 'WITHSCORES')).flat().map(String)
    case 'stream':
      return redis.xrange(key, '-', '+')
    default:
      return key === 'hyperloglog' ? redis.pfcount(key) : (await redis.getBuffer(key))?.toString('latin1')
  }
}

export async function checkContents(
  { ports }: LoneMember,
  { lacks = [], hasTtls = false, isLast = true }: Expectation = {},
): Promise<void> {
  const values = Object.entries(VALUES).filter(([key]) => !lacks.includes(key))
  const redis = new Redis(ports.resp, '127.0.0.1')
  try {
    // Whether `expired` has expired depends on the clock of this machine.
    const keys = (await redis.keys('*')).filter((key) => key !== 'expired')
    assert.equal(keys.sort(), values.map(([key]) => key).sort())
    for (const [key, value] of values) {
      assert.equal(await read(redis, key), value, key)
      const expiryMs = await redis.pexpiretime(key)
      if (key === 'expiring' && hasTtls) assert.ok(expiryMs > Date.now() + 1e12, key)
      else assert.is(expiryMs, key === 'expiring' ? EXPIRY_MS : -1, key)
    }
    assert.equal(await getValue(`http://127.0.0.1:${ports.http}`, 'json'), { a: [1, 2] })
    if (!lacks.includes('groups'))
      assert.equal(await redis.xpending('stream', 'workers'), [1, '1-1', '1-1', [['alice', '1']]])
    if (isLast) {
      await redis.call('INVALIDATE', 'TAG', 'green')
      assert.is(await redis.get('tagged'), null, 'the key still had its tags')
    }
    await redis.select(1)
    assert.equal([await redis.keys('*'), await redis.get('string')], [['string'], 'in database 1'])
  } finally {
    redis.disconnect()
  }
}
