/**
 * The cases of `largest-values.ts`: at least one for each command that has a key.
 *
 * In a case, `K` is the key with the measured value, `S` has one item of the same type, and `T` is
 * missing at first. `#` counts the repetitions.
 * Commands after a semicolon undo the change, and are measured with it.
 */
import type { CommandRow } from '../../src/commands/table/command.ts'
import { COMMANDS } from '../../src/commands/table/command-list.ts'

export interface ValueType {
  /** The commands that create `K` with the one item `m`. */
  readonly create: readonly string[]
  readonly cases: readonly string[]
}

/** Throws if a command of the table has a key and `needsCase`, but is in none of the cases. */
export function checkCoverage(cases: readonly string[], needsCase: (row: CommandRow) => boolean = () => true): void {
  const used = cases.flatMap((one) => one.split('; '))
  const missing = COMMANDS.flatMap((row) =>
    row.action.kind === 'container'
      ? row.action.subcommands.map((sub) => ({ ...sub, name: `${row.name} ${sub.name}` }))
      : [row],
  ).filter((row) => row.keys.some(Boolean) && needsCase(row) && !used.some((one) => one.startsWith(`${row.name} `)))
  if (missing.length > 0) throw new Error(`no case for ${missing.map(({ name }) => name).join(', ')}`)
}

export function list(text: string): string[] {
  return text.trim().split(/\s*[,\n]\s*/)
}

export const LUA = "return(redis.call('STRLEN',KEYS[1]))"

export const TYPES: Readonly<Record<string, ValueType>> = {
  string: {
    create: ['SET K x'],
    cases: list(`
      GET K, MGET K, GETEX K EX 999, GETSET K v, GETDEL K, DUMP K, LCS K S LEN
      SET K v, SETEX K 999 v, PSETEX K 999999 v, MSET K v, SETNX K v, MSETNX K v, DELIFEQ K v
      DELEX K IFEQ v
      STRLEN K, APPEND K abcdefgh, SETRANGE K 500 #, GETRANGE K 500 510, SUBSTR K 500 510
      SETBIT K 500 1; SETBIT K 500 0, GETBIT K 500, BITCOUNT K 500 510, BITCOUNT K, BITPOS K 1
      BITFIELD K INCRBY u16 500 1, BITFIELD_RO K GET u16 500, BITOP OR T K S
      INCR T, DECR T, INCRBY T 2, DECRBY T 2, INCRBYFLOAT T 0.5, INCREX T
      DEL K, UNLINK K, DELETE K, EXISTS K, TOUCH K, TYPE K, WATCH K; UNWATCH
      RENAME K T; RENAME T K, RENAMENX K T; RENAMENX T K, COPY K T REPLACE
      MOVE K 1; SELECT 1; MOVE K 0; SELECT 0, RESTORE K 0 PAYLOAD REPLACE
      EXPIRE K 999, PEXPIRE K 999999, EXPIREAT K 9999999999, PEXPIREAT K 9999999999999
      PERSIST K; EXPIRE K 999, TTL K, PTTL K, EXPIRETIME K, PEXPIRETIME K
      OBJECT ENCODING K, OBJECT FREQ K, OBJECT IDLETIME K, OBJECT REFCOUNT K, MEMORY USAGE K
      EVAL LUA 1 K, EVAL_RO LUA 1 K, EVALSHA SHA 1 K, EVALSHA_RO SHA 1 K
      MULTI; SETRANGE K 500 #; EXEC, GETENTRY K, SETJSON K 1, DELIFVERSION K VERSION, EXPLAIN K
      GETLEASE K 1000, BGETLEASE K 1000 1, DELLEASE K VERSION`),
  },
  HyperLogLog: {
    create: ['PFADD K m 0'],
    cases: list('PFADD K m, PFADD K new#, PFCOUNT K, PFMERGE K S'),
  },
  hash: {
    create: ['HSET K m 1'],
    cases: list(`
      HSET K m #, HMSET K m #, HSETNX K m 1, HGET K m, HMGET K m, HDEL K m; HSET K m 1, HLEN K
      HGETALL K, HKEYS K, HVALS K, HRANDFIELD K, HSCAN K 0, HINCRBY K m 1, HINCRBYFLOAT K m 0.5
      PERSIST K; EXPIRE K 999, OBJECT ENCODING K`),
  },
  'long field': {
    create: ['HSET K m x'],
    cases: list('HEXISTS K m, HSTRLEN K m, HINCRBY K n 1'),
  },
  list: {
    create: ['RPUSH K m'],
    cases: list(`
      LPUSH K v; LPOP K, RPUSH K v; RPOP K, LPUSHX K v; LTRIM K 1 -1, RPUSHX K v; BRPOP K 1
      LLEN K, LINDEX K -2, LRANGE K 0 2, LSET K -2 v, LINSERT K BEFORE m v; LREM K 1 v, LPOS K m
      LMOVE K K LEFT RIGHT, RPOPLPUSH K K, BLMOVE K K LEFT RIGHT 1, BRPOPLPUSH K K 1
      LMPOP 1 K LEFT; LPUSH K m, BLPOP K 1; LPUSH K m, BLMPOP 1 1 K LEFT; LPUSH K m
      SORT K ALPHA LIMIT 0 1, SORT_RO K BY nosort LIMIT 0 1`),
  },
  set: {
    create: ['SADD K m'],
    cases: list(`
      SADD K v; SREM K v, SISMEMBER K m, SMISMEMBER K m, SMEMBERS K, SCARD K, SPOP K; SADD K v#
      SRANDMEMBER K, SSCAN K 0, SINTER K S, SINTERCARD 2 K S, SINTERSTORE T K S, SUNION K S
      SUNIONSTORE T K S, SDIFF S K, SDIFFSTORE T S K, SMOVE K T m; SMOVE T K m`),
  },
  'sorted set': {
    create: ['ZADD K 0 m'],
    cases: list(`
      ZADD K 1 v; ZREM K v, ZINCRBY K 1 m, ZSCORE K m, ZMSCORE K m, ZRANK K m, ZREVRANK K m
      ZCARD K, ZPOPMIN K; ZADD K 0 m, ZPOPMAX K; ZADD K 2 v, ZRANDMEMBER K, ZSCAN K 0
      ZRANGE K 0 2, ZREVRANGE K 0 2, ZRANGEBYSCORE K 0 1 LIMIT 0 3, ZCOUNT K 0 1, ZLEXCOUNT K - +
      ZREVRANGEBYSCORE K 1 0 LIMIT 0 3, ZRANGEBYLEX K - + LIMIT 0 3, ZREVRANGEBYLEX K + - LIMIT 0 3
      ZREMRANGEBYRANK K 0 0; ZADD K 0 m, ZREMRANGEBYSCORE K 0 0; ZADD K 0 m
      ZREMRANGEBYLEX K - [m; ZADD K 0 m, ZUNION 2 K S, ZUNIONSTORE T 2 K S, ZINTER 2 K S
      ZINTERSTORE T 2 K S, ZINTERCARD 2 K S, ZDIFF 2 S K, ZDIFFSTORE T 2 S K, ZRANGESTORE T K 0 2
      ZMPOP 1 K MIN; ZADD K 0 m, BZPOPMIN K 1; ZADD K 0 m, BZPOPMAX K 1; ZADD K 2 v
      BZMPOP 1 1 K MIN; ZADD K 0 m`),
  },
  stream: {
    create: ['XADD K 1-0 f m', 'XGROUP CREATE K g 0', 'XREADGROUP GROUP g m STREAMS K >'],
    cases: list(`
      XADD K 2-# f v; XDEL K 2-#, XTRIM K MINID 1, XLEN K, XRANGE K - + COUNT 3, XSETID K 2-#
      XREVRANGE K + - COUNT 3, XREAD COUNT 3 STREAMS K 0, XGROUP CREATE K h 0; XGROUP DESTROY K h
      XREADGROUP GROUP g m COUNT 1 STREAMS K >; XACK K g 1-5; XGROUP SETID K g 1-4
      XCLAIM K g m 0 1-0, XAUTOCLAIM K g m 0 0 COUNT 1, XPENDING K g - + 3, XINFO STREAM K`),
  },
  consumers: {
    create: ['XADD K 1-0 f v', 'XGROUP CREATE K g 0', 'XREADGROUP GROUP g m STREAMS K >'],
    cases: list(`
      XINFO GROUPS K, XINFO CONSUMERS K g, XPENDING K g
      XGROUP CREATECONSUMER K g v; XGROUP DELCONSUMER K g v`),
  },
}
