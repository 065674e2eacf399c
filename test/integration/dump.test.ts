import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { crc64 } from '../../src/rdb/crc64.ts'
import { Speaker } from '../commands/table/speaker.ts'
import { type Argument, elementsOf } from '../support/raw-resp.ts'
import { RedisTwin } from '../support/redis-twin.ts'
import { missing, skipIf } from '../support/skip.ts'

const test = suite('resp: DUMP and RESTORE')

/** Values that Redis 2.4 to 5 have written, without version and checksum. */
const OLD_VALUES = {
  'compressed string': '00c3094089016161e07c00016161',
  integer: '00c00a',
  list: '0118c001c002c003016101620163c2a08601000a36303030303030303030c001c002c003016101620163c2a08601000a36303030303030303030c001c002c003016101620163c2a08601000a36303030303030303030',
  set: '02080a36303030303030303030c2a08601000161c0010162c0020163c003',
  'sorted set':
    '030c026262023230026363023330036262620332303004626262620a353030303030303030300363636303333030046363636309313233343536373839016101310261610231300162013203616161033130300163013304616161610431303030',
  hash: '040b0162c002026161c00a0163c00303616161c064026262c014026363c01e03626262c1c80003636363c12c0103646464c19001036565650a353030303030303030300161c001',
  'ziplist of a list':
    '0a303000000025000000080000c0010004c0020004c0030004016103016203016303d0a086010006e000bca06501000000ff',
  'intset of 16 bits': '0b1002000000040000000100020003000400',
  'intset of 32 bits': '0b180400000004000000a0860100400d0300e0930400801a0600',
  'intset of 64 bits':
    '0b38080000000600000000ca9a3b000000000094357700000000005ed0b20000000000286bee0000000000f2052a0100000000bca06501000000',
  'ziplist of a sorted set': '0c191900000016000000040000036f6e6505f2020374776f05f3ff',
  'ziplist of a hash': '0d20200000001b000000060000016103c0010004016203c0020004016303c00300ff',
  stream:
    '0f01100000000000000001000000000000000128280000000f00020100010101816102000102010001000181620204010201010100018162020401ff02020100',
  'quicklist of ziplists': '0e010d0d0000000a000000010000f8ff',
} as const

function payloadOf(hex: string): Buffer {
  const value = Buffer.from(`${hex}0800`, 'hex')
  return Buffer.concat([value, crc64(value)])
}

test('the checksum is that of the specification', () => {
  assert.is(crc64(Buffer.from('123456789')).readBigUInt64LE(), 0xe9c6d914c4b8d9can)
})

test('RESTORE refuses damaged values', () => {
  const speaker = new Speaker()
  const payload = payloadOf(OLD_VALUES.hash).toString('latin1')
  assert.is(
    speaker.say('RESTORE', 'k', 0, `${payload.slice(0, 9)}x${payload.slice(10)}`),
    '-ERR DUMP payload version or checksum are wrong\r\n',
  )
  for (const hex of Object.values(OLD_VALUES)) {
    for (let length = 2; length < hex.length; length += 2) {
      assert.is(
        speaker.say('RESTORE', 'k', 0, payloadOf(hex.slice(0, length)).toString('latin1')),
        '-ERR Bad data format\r\n',
        hex.slice(0, length),
      )
      // A wrong byte may also give another valid value.
      const wrong = `${hex.slice(0, length)}ff${hex.slice(length + 2)}`
      assert.match(
        speaker.say('RESTORE', 'k', 0, payloadOf(wrong).toString('latin1'), 'REPLACE'),
        /^(\+OK|-ERR Bad data format|-OVERLIMIT .*)\r\n$/,
      )
      speaker.say('DEL', 'k')
    }
  }
})

test('compressed strings cannot take more memory than the limit', () => {
  const speaker = new Speaker()
  assert.match(speaker.say('RESTORE', 'k', 0, payloadOf('00c30380ffffffff000000').toString('latin1')), /^-OVERLIMIT /)
})

/** Commands that create values of all types and of all encodings. */
function* values(): Generator<Argument[]> {
  yield ['SET', 'string', 'text']
  yield ['SET', 'empty', '']
  yield ['SET', 'number', '-12345']
  yield ['SET', 'long', 'abc'.repeat(10_000)]
  // The length of this item is where listpacks need a further byte for it.
  yield ['RPUSH', 'edge', 'x'.repeat(16_378), 'after']
  yield ['XADD', 'no entries', 'MAXLEN', '0', '5-5', 'a', 'b']
  for (const size of [1, 100, 3000]) {
    const numbers = Array.from({ length: size }, (_, i) => i)
    const texts = [
      -70_000,
      -1,
      127,
      5000,
      2 ** 40,
      'x'.repeat(70),
      'y'.repeat(5000),
      '',
      ...numbers.map((i) => `item:${i}`),
    ].map(String)
    yield ['RPUSH', `list:${size}`, ...texts]
    yield ['XADD', 'stream', `${2 ** 40 + size}-${10n ** 19n - BigInt(size)}`, ...texts.flatMap((text) => [text, text])]
    yield ['XADD', 'stream', `${2 ** 40 + size + 1}-0`, 'a', 'b']
    yield ['XDEL', 'stream', `${2 ** 40 + size + 1}-0`]
    yield ['SADD', `set:${size}`, ...texts]
    yield ['SADD', `integers:${size}`, ...numbers.map((i) => String(i * size))]
    yield ['HSET', `hash:${size}`, ...texts.flatMap((text, i) => [text, String(i)])]
    yield ['HSET', `numbers:${size}`, ...numbers.slice(0, 400).flatMap((i) => [`f${i}`, String(i ** 5 - 10_000)])]
    yield [
      'ZADD',
      `sorted:${size}`,
      'inf',
      'i',
      '-inf',
      'j',
      String(2 ** 70),
      'k',
      ...texts.flatMap((text, i) => [String(i / 8 - 3), text]),
    ]
    yield ['ZADD', `scores:${size}`, ...numbers.slice(0, 100).flatMap((i) => [String(i / 4), `m${i}`])]
  }
}

const READS = {
  SET: ['GET'],
  RPUSH: ['LRANGE', '0', '-1'],
  XADD: ['XRANGE', '-', '+'],
  XDEL: ['XRANGE', '-', '+'],
  SADD: ['SMEMBERS'],
  HSET: ['HGETALL'],
  ZADD: ['ZRANGE', '0', '-1', 'WITHSCORES'],
}

const withRedis = skipIf(missing('redis-server'), test)

withRedis('Redis restores what Jackdaw dumps, and the other way round', async () => {
  const twin = await RedisTwin.start()
  const bulk = async (client: 'ours' | 'theirs', key: string): Promise<Buffer> => {
    const reply = await twin[client].ask('DUMP', key)
    return reply.subarray(reply.indexOf('\r\n') + 2, -2)
  }
  try {
    for (const command of values()) {
      const key = String(command[1])
      await twin.run([command])
      const theirs = await bulk('theirs', key)
      const ours = await bulk('ours', key)
      const [read, ...range] = READS[command[0] as keyof typeof READS] as [string, ...string[]]
      await twin.run([
        ['RESTORE', 'from-theirs', '0', theirs],
        [read, 'from-theirs', ...range],
        ['RESTORE', 'from-ours', '0', ours],
        [read, 'from-ours', ...range],
        ...['from-theirs', 'from-ours'].map((copy) => ['XADD', copy, '5-5', 'a', 'b']),
        ['DEL', 'from-theirs', 'from-ours'],
      ])
    }
    for (const hex of Object.values(OLD_VALUES)) {
      await twin.run([
        ['RESTORE', 'old', '0', payloadOf(hex), 'REPLACE'],
        ['TYPE', 'old'],
      ])
      const restored = await bulk('theirs', 'old')
      const read = Object.values(READS).map(([name, ...range]) => [name as string, 'old', ...range])
      await twin.run([...read, ['RESTORE', 'old', '0', restored, 'REPLACE'], ...read])
    }
  } finally {
    await twin.close()
  }
})

withRedis('options and errors are those of Redis', async () => {
  const twin = await RedisTwin.start()
  try {
    const payload = payloadOf(OLD_VALUES.set)
    await twin.run([
      ['DUMP', 'none'],
      ['RESTORE', 'k', '100000', payload],
      ['RESTORE', 'k', '0', payload],
      ['RESTORE', 'k', '0', payload, 'REPLACE'],
      ['TTL', 'k'],
      ['RESTORE', 'k', '2000000000000', payload, 'ABSTTL', 'replace', 'IDLETIME', '5'],
      ['PEXPIRETIME', 'k'],
      ['RESTORE', 'k', '1', payload, 'ABSTTL', 'REPLACE'],
      ['EXISTS', 'k'],
      ['RESTORE', 'k', '-1', payload],
      ['RESTORE', 'k', 'x', payload],
      ['RESTORE', 'k', '0', 'payload'],
      ['RESTORE', 'k', '0', payload, 'FREQ', '256'],
      ['RESTORE', 'k', '0', payload, 'FREQ'],
      ['RESTORE', 'k', '0', payload, 'IDLETIME', '-1'],
      ['RESTORE', 'k', '0', payload, 'NX'],
      ['MULTI'],
      ['RESTORE', 'a', '0', payload],
      ['RESTORE', 'b', '0', payloadOf(OLD_VALUES.hash)],
      ['EXEC'],
      ['HGETALL', 'b'],
    ])
    assert.is(elementsOf(await twin.ours.ask('SMEMBERS', 'a'))?.length, 8)
  } finally {
    await twin.close()
  }
})

test.run()
