/** Random stores come out equal after a backup and restore, and after a move to Redis and back. */

import { createHash } from 'node:crypto'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Argument, JackdawClient } from '../../../packages/client/src/index.ts'
import { type Random, randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import { pick } from '../../support/pick.ts'
import { rounds } from '../../support/rounds.ts'
import { missing, skipIf } from '../../support/skip.ts'
import { Peer } from './peer.ts'

const test = suite('cli: transfers of random stores')

const KIB = 1024
/** Low limits, so that small collections are larger than an argument and than a reply. */
const LIMITS = { maxValueBytes: 64 * KIB, connectionBytes: 384 * KIB }
const DATABASES = [0, 1, 15]
const SCORES = [0, 1.5, -1e-7, 1e300, 2 ** 53, 'inf', '-inf']
const EXPIRIES = [null, null, 4_000_000_000_123, '9000000000000000000']

/** Numbers, text or any bytes, of lengths around the limits of the encodings. */
function randomBytes(random: Random, maxBytes: number): Buffer {
  if (random.next() < 0.2) return Buffer.from(String(randomBelow(random, 70_000) - 300))
  const length = Math.min(maxBytes, pick(random, [0, 1, 63, 64, 253, 254, 16_383, 16_384, 16_385, maxBytes]))
  const bytes = createHash('shake128', { outputLength: length }).update(String(random.next())).digest()
  return random.next() < 0.5 ? bytes : Buffer.from(bytes.toString('hex').slice(0, length))
}

/** Returns the number of keys. `hasExtras`: also JSON and tags, which Redis does not have. */
async function fill(peer: Peer, random: Random, hasExtras: boolean): Promise<number> {
  const names = ['SET', 'RPUSH', 'SADD', 'HSET', 'ZADD', ...(hasExtras ? ['SETJSON'] : [])]
  const shapes = [
    [1, 8],
    [20, 300],
    [3000, 8],
    [80, LIMITS.maxValueBytes / 2 - 16],
  ] as const
  for (const name of names) {
    for (const [count, maxBytes] of shapes) {
      const client = peer.client(pick(random, DATABASES))
      const key = Buffer.concat([Buffer.from(`${pick(random, ['', '{a}'])}${name}${count}`), randomBytes(random, 300)])
      const bytes = (): Buffer => randomBytes(random, maxBytes)
      const tags = hasExtras && random.next() < 0.5 ? ['TAGS', 2, 'a', `b${count}`] : []
      if (name === 'SET') await client.command([name, key, bytes(), ...tags])
      else if (name === 'SETJSON')
        await client.command([name, key, `[${random.next()}, 12345678901234567890]`, ...tags])
      else {
        const item = (): Argument[] => [
          ...(name === 'HSET' ? [bytes()] : name === 'ZADD' ? [pick(random, SCORES)] : []),
          bytes(),
        ]
        const atATime = maxBytes > KIB ? 1 : Math.min(count, 100)
        for (let left = count; left > 0; left -= atATime)
          await client.command([name, key, ...Array.from({ length: atATime }, item).flat()])
      }
      const expiry = pick(random, EXPIRIES)
      if (expiry !== null) await client.command(['PEXPIREAT', key, expiry])
    }
  }
  return names.length * shapes.length
}

function digest(...values: unknown[]): string {
  const hash = createHash('md5')
  for (const value of values) hash.update(Buffer.isBuffer(value) ? value : String(value)).update('|')
  return hash.digest('hex')
}

/** Reads a value with the commands of its type, in replies below the limit. */
async function itemsOf(client: JackdawClient, key: Buffer, type: string): Promise<string[]> {
  if (type === 'string') {
    const [kind, value] = (await client.command(['GETENTRY', key])) as Buffer[]
    return [digest(kind, value)]
  }
  const items: string[] = []
  if (type === 'list') {
    const length = Number(await client.command(['LLEN', key]))
    const step = length > 80 ? length : 2
    for (let at = 0; at < length; at += step)
      items.push(digest(...((await client.command(['LRANGE', key, at, at + step - 1])) as Buffer[])))
    return items
  }
  const width = type === 'set' ? 1 : 2
  let cursor = '0'
  do {
    const scan = `${type[0]}SCAN`
    const [next, found] = (await client.command([scan, key, cursor, 'COUNT', 1])) as [Buffer, Buffer[]]
    for (let at = 0; at < found.length; at += width) items.push(digest(...found.slice(at, at + width)))
    cursor = String(next)
  } while (cursor !== '0')
  return items.sort()
}

async function contentOf(peer: Peer): Promise<string[]> {
  const content: string[] = []
  for (const database of DATABASES) {
    const client = peer.client(database)
    for await (const key of client.keysBytes()) {
      const [type, expiry] = await client.pipeline([
        ['TYPE', key],
        ['PEXPIRETIME', key],
      ])
      content.push(`${database} ${digest(key)} ${type} ${expiry} ${digest(await itemsOf(client, key, String(type)))}`)
    }
  }
  return content.sort()
}

test('a restored backup has the same types, values, expiries and tags', async () => {
  for (let seed = 1; seed <= rounds(1, 3); seed++) {
    const [from, to] = [await Peer.jackdaw(LIMITS), await Peer.jackdaw(LIMITS)]
    try {
      const keys = await fill(from, new SeededRandom(seed), true)
      assert.equal(await to.load(await from.lines()), [keys, []], `seed ${seed}`)
      assert.equal(await contentOf(to), await contentOf(from), `seed ${seed}`)
      for (const peer of [from, to])
        for (const database of DATABASES) await peer.client(database).command(['INVALIDATE', 'TAG', 'a'])
      const untagged = await contentOf(from)
      assert.ok(untagged.length < keys)
      assert.equal(await contentOf(to), untagged, `seed ${seed}`)
    } finally {
      for (const peer of [from, to]) await peer.close()
    }
  }
})

skipIf(missing('redis-server'), test)('a store is the same after its way to Redis and back', async () => {
  for (let seed = 1; seed <= rounds(1, 3); seed++) {
    const [first, redis] = [await Peer.jackdaw(LIMITS), await Peer.redis()]
    try {
      const keys = await fill(first, new SeededRandom(seed), false)
      const content = await contentOf(first)
      assert.equal(await redis.load(await first.lines()), [keys, []], `seed ${seed}`)
      for (const file of [await redis.lines(), await redis.dump()]) {
        await first.client().command(['FLUSHALL'])
        assert.equal(await first.load(file), [keys, []], `seed ${seed}`)
        assert.equal(await contentOf(first), content, `seed ${seed}`)
      }
    } finally {
      for (const peer of [first, redis]) await peer.close()
    }
  }
})

test.run()
