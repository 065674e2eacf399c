/** Reads files that redis-server has written, and stores their entries in Jackdaw. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Command } from '../../../packages/client/src/index.ts'
import { readEntries } from '../../../src/cli/backup-restore/dump-entries.ts'
import type { DumpEntry } from '../../../src/cli/backup-restore/dump-line.ts'
import { UsageError } from '../../../src/cli/exit-code.ts'
import { crc64 } from '../../../src/rdb/crc64.ts'
import { missing, skipIf } from '../../support/skip.ts'
import { Peer } from './peer.ts'

const test = suite('cli: RDB files')

const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i)
const LONG = 'compressed '.repeat(2000)

/** Redis has up to three encodings for each type, by size and content. */
const VALUES: readonly Command[] = [
  ['SET', 'string', 'text'],
  ['SET', LONG.slice(0, 900), LONG],
  ...[0, -1, 200, -70_000, 2 ** 40].map((number) => ['SET', `number ${number}`, number]),
  ['SET', '123', 'a key that is a number'],
  ['RPUSH', 'short list', 'a', 'b', 7, -300_000],
  ['RPUSH', 'long list', ...numbers(3000), LONG, 'x'.repeat(9000)],
  // Larger than an argument may be, also when it is compressed.
  [
    'RPUSH',
    'huge list',
    ...numbers(400).map((item) =>
      numbers(250)
        .map((i) => Math.sqrt(250 * item + i + 0.5))
        .join(''),
    ),
  ],
  ['SADD', 'numbers', 1, 2, 3],
  ['SADD', 'large numbers', ...numbers(600).map((number) => number * 2 ** 40)],
  ['SADD', 'short set', 'a', 'b'],
  ['SADD', 'long set', ...numbers(1000).map((number) => `member ${number}`)],
  ['HSET', 'short hash', 'a', 1, 'b', 'two'],
  ['HSET', 'long hash', ...numbers(2000).map((number) => `${number} field or value`)],
  ['ZADD', 'short sorted set', 1.5, 'a', '-inf', 'b', 3, 'c'],
  ['ZADD', 'long sorted set', ...numbers(2000).flatMap((number) => [number / 7, `member ${number}`])],
  ['ZADD', 'infinite', 'inf', 'a', ...numbers(500).flatMap((number) => [number, `member ${number}`])],
  ['PEXPIRE', 'string', 500_000],
  ['PEXPIRE', 'long list', 600_000],
]

async function* chunksOf(bytes: Buffer, size: number): AsyncGenerator<Buffer> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
}

async function read(bytes: Buffer, { size = 65_536 } = {}): Promise<DumpEntry[] | string> {
  const entries: DumpEntry[] = []
  try {
    for await (const some of readEntries(chunksOf(bytes, size), () => {})) entries.push(...some)
  } catch (error) {
    assert.instance(error, UsageError)
    return (error as Error).message
  }
  return entries
}

function contentOf(lines: string): string[] {
  return lines.split('\n').sort()
}

const withRedis = skipIf(missing('redis-server'), test)

withRedis('a dump.rdb has the same entries as the server that wrote it', async () => {
  const [redis, copied, imported] = [await Peer.redis(), await Peer.jackdaw(), await Peer.jackdaw()]
  try {
    for (const database of [0, 9]) await redis.client(database).pipeline(VALUES)
    await redis.client().pipeline([
      ['XADD', 'stream', '*', 'a', 'b'],
      ['XGROUP', 'CREATE', 'stream', 'group', 0],
      ['XREADGROUP', 'GROUP', 'group', 'consumer', 'STREAMS', 'stream', '>'],
      ['SET', 'gone', 'x', 'PX', 1],
      ['FUNCTION', 'LOAD', "#!lua name=f\nredis.register_function('f', function() return 1 end)"],
    ])
    const file = await redis.dump()
    const keys = 2 * (VALUES.length - 2) + 1
    assert.equal(await imported.load(file, Date.now() + 1), [keys, ['the function library f is not imported']])
    await copied.load(await redis.lines())
    assert.equal(contentOf(await imported.lines()), contentOf(await copied.lines()))
    const ttlMs = await imported.client(9).ttl('long list')
    assert.ok(ttlMs !== null && ttlMs > 500_000 && ttlMs <= 600_000, `${ttlMs}`)

    const entries = await read(file)
    assert.equal(await read(file, { size: 7 }), entries, 'in any chunks')
    const mark = '0123456789abcdef0123456789abcdef01234567'
    assert.equal(await read(Buffer.concat([file, Buffer.from(mark)])), entries, 'as a server sends it without a disk')
    for (let length = 9; length < file.length; length += 4999)
      assert.match(String(await read(file.subarray(0, length))), /^the RDB file is damaged/)
    const damaged = Buffer.from(file)
    damaged[file.indexOf('text')] = 0
    assert.match(String(await read(damaged)), 'its checksum is wrong')
    for (const rest of ['*1', mark.slice(1), `${mark}0`])
      assert.match(String(await read(Buffer.concat([file, Buffer.from(rest)]))), 'there is more data after its end')
  } finally {
    for (const peer of [redis, copied, imported]) await peer.close()
  }
})

/** A file with one key and a value in hexadecimal digits. */
function fileOf(magic: string, value: string): Buffer {
  const bytes = Buffer.concat([Buffer.from(magic), Buffer.from(`${value.slice(0, 2)}016b${value.slice(2)}ff`, 'hex')])
  return Buffer.concat([bytes, crc64(bytes)])
}

test('a compressed string that declares a terabyte is damaged, and no memory is allocated for it', async () => {
  assert.is(
    await read(fileOf('REDIS0011', '00c302810000010000000000' + '0041')),
    'the RDB file is damaged: it has a value of more than 512 MiB',
  )
})

test('a string that declares an exabyte is damaged, and the file is not read any further', async () => {
  assert.is(
    await read(fileOf('REDIS0011', '00811000000000000000')),
    'the RDB file is damaged: it has a value of more than 512 MiB',
  )
})

test('streams of Redis 8.8 are stored, with IDs of producers and with a consumer group', async () => {
  const peer = await Peer.jackdaw()
  try {
    for (const [value, length, losses] of [
      [
        '1b0110000001a2a69c566c0000000000000000c3293311330000001400030100010101816102000102200a05000181620204600a2015c00a0002600a0101ff0381000001a2a69c566c0281000001a2a69c566c0000000300406440640202703201046969643381000001a2a69c566c020870726f647563657202046969643181000001a2a69c566c00046969643281000001a2a69c566c010300',
        3,
        [],
      ],
      [
        '1b01100000000000000001000000000000000128280000000f00020100010101816102000102010001000181620204010201010100018162020401ff020201010100000201016702010202000000000000000100000000000000016c569ca6a201000001000000000000000200000000000000016c569ca6a2010000010101636c569ca6a20100006c569ca6a20100000200000000000000010000000000000001000000000000000200000000000000010040644064000000',
        2,
        [],
      ],
    ] as const) {
      assert.equal(await peer.load(fileOf('REDIS0014', value)), [1, losses])
      assert.is(await peer.client().command(['XLEN', 'k']), length)
    }
  } finally {
    await peer.close()
  }
})

/** A file with the parts in hexadecimal digits, between the strings `a` and `z`. */
function fileAround(magic: string, parts: string): Buffer {
  const bytes = Buffer.concat([Buffer.from(magic), Buffer.from(`0001610131${parts}00017a0131ff`, 'hex')])
  return Buffer.concat([bytes, crc64(bytes)])
}

/** Redis 8.8 wrote this array, with all types of elements, a cursor and an index of 64 bits. */
const ARRAY =
  '1c016b0501000003017801010c000000000000000202000000000000f83f03001461206c6f6e67657220737472696e67206865726581' +
  '000000012a05f2000303666172'
const TEMPLATE = 'f2070201660167'
const EXPIRED = 'fc0100000000000000'
const lacks = (type: string): string => `k: not stored, because it is ${type}`

for (const [what, magic, parts, stored, loss] of [
  ['a module value', 'REDIS0011', '07016b810102030405060708020505017804000000000000000000', 2, lacks('a module value')],
  ['an array', 'REDIS0014', ARRAY, 2, lacks('an array')],
  ['key metadata', 'REDIS0013', 'f3016e616d6502070000016b0131', 3, 'k: the metadata of modules is not imported'],
  ['a hash with a template', 'REDIS0015', `${TEMPLATE}${EXPIRED}20016b0701310132`, 2, lacks('a hash with a template')],
  ['a listpack with a template', 'REDIS0015', `${TEMPLATE}1e016b03616263`, 2, lacks('a hash with a template')],
  ['a path hash', 'VALKEY081', '17016b0101700101660176', 2, lacks('a path hash')],
  ['the type 24 of Valkey', 'VALKEY082', '18016b01016dffffffffffffffff', 2, lacks('a set with expiring members')],
  ['a migration of slots', 'VALKEY080', 'f3036a6f620100407f', 2, 'slots were moving to this server'],
  ['the mark of an append-only file', 'REDIS0014', 'fa08616f662d62617365c001', 2, 'base of an append-only file'],
] as const) {
  test(`an import reports ${what} as a loss, and goes on`, async () => {
    const peer = await Peer.jackdaw()
    try {
      const [count, losses] = await peer.load(fileAround(magic, parts))
      assert.equal([count, losses.length, await peer.client().command(['EXISTS', 'a', 'z'])], [stored, 1, 2])
      assert.match(losses.join(), loss)
    } finally {
      await peer.close()
    }
  })
}

test('a type that the server of this magic does not write is unknown', async () => {
  assert.match(String(await read(fileOf('REDIS0099', '63'))), 'has version 99 and a section of unknown type 99')
  assert.match(String(await read(fileAround('VALKEY080', ARRAY))), 'a section of unknown type 28')
  assert.match(String(await read(fileAround('REDIS0015', '20016b07'))), 'a hash has an unknown template')
})

test('the commands after the base of an old append-only file are no damage', async () => {
  const base = fileAround('REDIS0009', `fa0c${Buffer.from('aof-preamble').toString('hex')}c001`)
  assert.equal(
    await read(Buffer.concat([base, Buffer.from('*1\r\n$5\r\nMULTI\r\n')])),
    await read(fileAround('REDIS0009', '')),
  )
})

test('hashes that RESTORE refuses are stored without their expiring fields, and damage is named', async () => {
  const peer = await Peer.jackdaw()
  const partly = ['k: stored without the fields that expire: 1 of 2']
  try {
    for (const [magic, value, losses] of [
      ['REDIS0002', '0907' + '010161010062ff', []],
      ['REDIS0012', '1800000000000000010200016101620501630164', partly],
      ['REDIS0012', '19000000000000000117' + '170000000600' + '8161028162020001' + '8163028164020501' + 'ff', partly],
      ['VALKEY080', '1602' + '01610162ffffffffffffffff' + '016301640000000000010000', partly],
    ] as const) {
      await peer.client().delete('k')
      const file = fileOf(magic, value)
      assert.equal(await peer.load(magic === 'REDIS0002' ? file.subarray(0, -8) : file), [1, losses], value)
      assert.is(String(await peer.client().command(['HGETALL', 'k'])), 'a,b', value)
    }
    const [stored, losses] = await peer.load(fileOf('REDIS0011', '1003616263'))
    assert.is(stored, 0)
    assert.match(losses.join(), 'k: not stored, because the value is damaged')
    assert.is(String(await peer.client().command(['HGETALL', 'k'])), 'a,b')
  } finally {
    await peer.close()
  }
})

test.run()
