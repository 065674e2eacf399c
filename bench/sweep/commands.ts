/** The commands of the sweep, and the keys on which they run. */

import { askAll } from '../production/clients.ts'
import type { ServerProcess } from '../server-process.ts'

/** The keys of each kind. redis-benchmark replaces `ANY` by one of their numbers. */
export const KEYS = 200
const ANY = '__rand_int__'
const SMALL = 'x'.repeat(100)
const LARGE = 'x'.repeat(50_000)
const RATE_LIMIT = "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 60) end return n"
const RECODE = 'return cjson.encode(cjson.decode(ARGV[1]))'

/** In a line, `#` stands for a random number. `fillForSweep` says what the keys hold. */
const LINES: Readonly<Record<string, string | readonly string[]>> = {
  GET: 'GET s:#',
  SET: `SET s:# ${SMALL}`,
  'GET, miss': 'GET none:#',
  'SET NX EX': 'SET s:# v NX EX 600',
  'GET of 50 kB': 'GET big:#',
  'SET of 50 kB': `SET big:# ${LARGE}`,
  'GETRANGE of 50 kB': 'GETRANGE big:# 100 200',
  'SETRANGE of 50 kB': 'SETRANGE big:# 100 abc',
  'SETBIT of 50 kB': 'SETBIT big:# 7777 1',
  'BITCOUNT of 50 kB': 'BITCOUNT big:#',
  BITFIELD: 'BITFIELD bits:# INCRBY u8 16 1',
  INCR: 'INCR n:#',
  INCRBYFLOAT: 'INCRBYFLOAT f:# 0.5',
  GETEX: 'GETEX s:# EX 600',
  EXPIRE: 'EXPIRE s:# 600',
  'EXPIRE of a large hash': 'EXPIRE H:# 6000',
  TTL: 'TTL s:#',
  'EXISTS of 3': 'EXISTS s:# s:# s:#',
  'MGET of 20': `MGET${' s:#'.repeat(20)}`,
  'MSET of 20': `MSET${` s:# ${SMALL}`.repeat(20)}`,
  'DEL of 5, misses': `DEL${' none:#'.repeat(5)}`,
  COPY: 'COPY s:# copy:# REPLACE',
  SCAN: 'SCAN 0 COUNT 100',
  'SCAN with MATCH': 'SCAN 0 MATCH h:* COUNT 100',
  DBSIZE: 'DBSIZE',
  PING: 'PING',
  HGET: 'HGET h:# m3',
  HSET: 'HSET h:# m3 value',
  HINCRBY: 'HINCRBY h:# count 1',
  'HGETALL of 10': 'HGETALL h:#',
  'HMGET in 1,000': 'HMGET H:# m1 m500 m900',
  'HSET in 1,000': 'HSET H:# m500 value',
  'HGETALL of 1,000': 'HGETALL H:#',
  HSCAN: 'HSCAN H:# 0 COUNT 50',
  'LRANGE of 10': 'LRANGE l:# 0 -1',
  'LRANGE 100 of 1,000': 'LRANGE L:# 400 499',
  'LMOVE, one list': 'LMOVE L:000000000001 L:000000000001 LEFT RIGHT',
  'LPOS in 1,000': 'LPOS L:# m900',
  'LREM in 1,000, miss': 'LREM L:# 1 none',
  SISMEMBER: 'SISMEMBER T:# m500',
  'SADD in 1,000': 'SADD T:# m500',
  'SMEMBERS of 1,000': 'SMEMBERS T:#',
  'SRANDMEMBER 10': 'SRANDMEMBER T:# 10',
  'SINTER of 10 and 1,000': 'SINTER t:# T:#',
  'SUNION of 10 and 10': 'SUNION t:# t:#',
  ZSCORE: 'ZSCORE Z:# m500',
  'ZINCRBY in 1,000': 'ZINCRBY Z:# 1 m500',
  ZREVRANK: 'ZREVRANK Z:# m300',
  ZCOUNT: 'ZCOUNT Z:# 100 800',
  'ZREVRANGE 10, scores': 'ZREVRANGE Z:# 0 9 WITHSCORES',
  'ZRANGEBYSCORE 100': 'ZRANGEBYSCORE Z:# 200 299',
  'ZREMRANGEBYSCORE, miss': 'ZREMRANGEBYSCORE Z:# -9 -1',
  'XADD with MAXLEN': `XADD x:# MAXLEN ~ 1000 * field ${SMALL}`,
  'XRANGE 10': 'XRANGE x:# - + COUNT 10',
  XLEN: 'XLEN x:#',
  PFADD: 'PFADD p:# #',
  'PFCOUNT of 1,000': 'PFCOUNT P:#',
  'PFCOUNT of two': 'PFCOUNT P:# P:#',
  'PUBLISH, no subscriber': `PUBLISH channel ${SMALL}`,
  'EVAL, rate limit': ['EVAL', RATE_LIMIT, '1', 'r:#'],
  'EVAL, JSON': ['EVAL', RECODE, '1', 'r:#', '{"id":7,"tags":["a","b"],"name":"Ada"}'],
}

export const COMMANDS: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries(LINES).map(([name, line]) => [
    name,
    (typeof line === 'string' ? line.split(' ') : line).map((word) => word.replace('#', ANY)),
  ]),
)

/**
 * Stores strings (`s`, `big`) and streams (`x`), and hashes, lists, sets, sorted sets and
 * HyperLogLogs with 10 items (`h`, `l`, `t`, `z`, `p`) and with 1,000 (`H`, `L`, `T`, `Z`, `P`).
 */
export async function fillForSweep(server: ServerProcess): Promise<void> {
  for (let i = 0; i < KEYS; i++) {
    const number = String(i).padStart(12, '0')
    await askAll(server, [
      ['SET', `s:${number}`, SMALL],
      ['SET', `big:${number}`, LARGE],
      ...collections(10, (letter) => `${letter}:${number}`),
      ...collections(1000, (letter) => `${letter.toUpperCase()}:${number}`),
      ...Array.from({ length: 10 }, () => ['XADD', `x:${number}`, '*', 'field', SMALL]),
    ])
  }
}

function collections(length: number, keyOf: (letter: string) => string): string[][] {
  const items = Array.from({ length }, (_, i) => `m${i}`)
  return [
    ['HSET', keyOf('h'), ...items.flatMap((item) => [item, 'value'])],
    ['RPUSH', keyOf('l'), ...items],
    ['SADD', keyOf('t'), ...items],
    ['ZADD', keyOf('z'), ...items.flatMap((item, i) => [String(i), item])],
    ['PFADD', keyOf('p'), ...items],
  ]
}
