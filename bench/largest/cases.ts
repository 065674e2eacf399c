/**
 * The cases of `largest-values.ts` that make the most work. They add to those of
 * `light-cases.ts`, whose notation they extend:
 *
 * - `L` is a second key with the value of `K`, and `DUMPED` is the largest dump of such a value.
 * - Words in parentheses are repeated as often as a request allows. In them, `#` counts from 1, `@`
 *   is an item of `K`, and `%` is a new item. Elsewhere, `@` is the first item.
 * - `N` is the number of repetitions. Without any, it is the length of `K`.
 * - A case that begins with `!` needs the most, and is sent in all ways.
 */
import { MAX_ARGUMENTS } from '../../src/commands/arguments.ts'
import { COMMANDS } from '../../src/commands/table/command-list.ts'
import { checkCoverage, list, TYPES } from './light-cases.ts'
import { type Item, REQUEST_BYTES, type Shape, shapesOf } from './values.ts'

/** The limit of `commands/execute/admission.ts`, for scripts and atomic commands. */
const MAX_DIRECT_ARGUMENTS = 16_384

const ANY_TYPE = 'DUMP K, RESTORE T 0 DUMPED, SEARCH SUFFIX }K VALUES'
const SORT = 'SORT K ALPHA STORE T, SORT_RO K ALPHA DESC, SORT_RO K BY {0}* GET {0}*->f'

const HEAVY: Readonly<Record<string, string>> = {
  string: `${ANY_TYPE}
    SET T @, SETJSON T @, MGET (K), !MGET K L, MSET (T# v), MSETNX (T# v), GETRANGE K 0 -1, SUBSTR K 0 -1
    BITCOUNT K 1 -2 BIT, BITPOS K 0, !BITOP XOR T (K), BITOP OR T (T#), LCS K L
    BITFIELD K (INCRBY i64 #00 -#), BITFIELD_RO K (GET i64 #), MEMORY USAGE K SAMPLES 0
    DEL (T#), UNLINK (T#), DELETE (T#), EXISTS (K), TOUCH (K), WATCH (T#); UNWATCH
    EVAL LUA N (K), EVAL_RO LUA 1 K (#), EVALSHA SHA N (K), EVALSHA_RO SHA 1 K (#)
    SUNION (T#), ZINTERSTORE T N (T#), LMPOP N (T#) LEFT, BLPOP (T#) 0.01, XREAD STREAMS (T#) (0)`,
  HyperLogLog: 'PFADD K (%), PFCOUNT (K), PFMERGE T (K)',
  list: `${ANY_TYPE}, ${SORT}, !SORT K, SORT_RO K BY nosort LIMIT 0 N GET K GET K
    LPUSH T (@), RPUSH T (@), LPUSHX K (@), RPUSHX K (@), !LRANGE K 0 N, LPOP K N, RPOP K N
    LREM K 0 @, LREM K -N @, LTRIM K 1 1, LPOS K @ RANK -1 COUNT N, LPOS K v RANK -1
    LMPOP 2 T K RIGHT COUNT N, BLMPOP 1 2 T K LEFT COUNT N, BRPOP T K 1`,
  set: `${ANY_TYPE}, ${SORT}
    SADD T (@), SADD K (%), SREM K (@), SMISMEMBER K (%), SPOP K N, SRANDMEMBER K N
    SRANDMEMBER K -1000000, SSCAN K 0 COUNT N MATCH *01x, SINTER K L, SINTERCARD 2 K L
    SINTERSTORE T K L, !SUNION K L, !SUNIONSTORE T K L, SDIFF K L, SDIFFSTORE T K S, ZUNIONSTORE T 1 K`,
  hash: `${ANY_TYPE}, !DUMP K, !COPY K T REPLACE, RENAME K T
    HSET T (@ 1), HSET K (% 1), HMSET K (@ 2), HMGET K (@), HDEL K (@), !HGETALL K
    HRANDFIELD K N WITHVALUES, HSCAN K 0 COUNT N MATCH *01x`,
  'long field': 'HMGET K (m), HRANDFIELD K -1000000 WITHVALUES, HINCRBYFLOAT K m 1',
  'sorted set': `${ANY_TYPE}, SORT K ALPHA STORE T
    ZADD T (1 @), ZADD K (1 %), ZADD K (-# @), ZREM K (@), ZMSCORE K (@), ZPOPMIN K N, ZPOPMAX K N
    ZRANDMEMBER K N WITHSCORES, ZSCAN K 0 COUNT N, ZRANGE K 0 N WITHSCORES, ZREVRANGE K 0 N WITHSCORES
    ZRANGEBYSCORE K 0 1, ZREVRANGEBYSCORE K 1 0, ZRANGEBYLEX K - +, ZREVRANGEBYLEX K + -
    ZCOUNT K -inf inf, ZLEXCOUNT K [0 +, ZREMRANGEBYRANK K 1 N, ZREMRANGEBYSCORE K 0 1
    ZREMRANGEBYLEX K [1 +, ZUNION 2 K L WEIGHTS 0.1 0.2 WITHSCORES, !ZUNIONSTORE T 2 K L, ZINTER 2 K L
    ZINTERSTORE T 2 K L, ZINTERCARD 2 K L, ZDIFF 2 K L, ZDIFFSTORE T 2 K S, ZRANGESTORE T K 0 N REV
    ZMPOP 2 T K MAX COUNT N, BZMPOP 1 2 T K MIN COUNT N, BZPOPMIN T K 1, BZPOPMAX T K 1`,
  stream: `${ANY_TYPE}
    XADD T * (f @), XTRIM K MINID 2, XDEL K (1-#), !XRANGE K - + COUNT N, XREVRANGE K + - COUNT N
    XREAD COUNT N STREAMS K L 0 0, XREADGROUP GROUP g m NOACK STREAMS (K) (>)
    XCLAIM K g v 0 (1-#) FORCE, XINFO STREAM K FULL COUNT N`,
  consumers: `${ANY_TYPE}
    XACK K g (1-#), XPENDING K g - + N, XPENDING K g IDLE 9999999 - + 1 m, XCLAIM K g v 0 (1-#) JUSTID
    XAUTOCLAIM K g v 0 0 COUNT N, XREADGROUP GROUP g m STREAMS (K) (0), XINFO STREAM K FULL COUNT 0
    XGROUP DELCONSUMER K g m, XGROUP DESTROY K g`,
}

export function casesOf({ type, share }: Shape): string[] {
  const heavy = list(HEAVY[type] as string)
  if (share !== undefined) return heavy.filter((text) => /SORT K|UNION|INTERSTORE/.test(text))
  const light = TYPES[type]?.cases ?? []
  return [...light.filter((text) => !heavy.includes(`!${text}`)), ...heavy]
}

/** Throws unless each command has a case, and a heavy one if it takes a list, count or range. */
export function checkCases(): void {
  checkCoverage(shapesOf(1).flatMap(({ type }) => TYPES[type]?.cases ?? []))
  const heavy = list(Object.values(HEAVY).join().replaceAll('!', ''))
  checkCoverage(heavy, ({ syntax }) => /\.\.\.|count|start|min/i.test(syntax))
}

/** Returns how often a request can repeat the words in parentheses, or `null` without any. */
export function mostRepetitions(text: string, item: Item, scale: number): number | null {
  const words = text.match(/(?<=\()[^)]+/g)?.flatMap((group) => group.split(' '))
  if (words === undefined) return null
  const lengthOf = (word: string): number =>
    /^[@%]$/.test(word) ? item(0).length : word.replace('#', '1000000').replace(/^[KT]/, '{0}K').length
  const bytes = words.reduce((sum, word) => sum + lengthOf(word) + '$10\r\n\r\n'.length, 0)
  const { kind } = COMMANDS.find(({ name }) => text.replace('!', '').startsWith(`${name} `))?.action ?? {}
  const maxWords = kind === 'one' || kind === 'many' ? MAX_ARGUMENTS : MAX_DIRECT_ARGUMENTS
  return Math.max(1, Math.floor(scale * Math.min((maxWords - 16) / words.length, REQUEST_BYTES / bytes)))
}

/** Returns the words of a command with `count` repetitions. Items are numbered from `first` on. */
export function expand(
  command: string,
  item: Item,
  count: number,
  resolve: (word: string) => string,
  first: number = 0,
): string[] {
  const words: string[] = []
  for (const [part, group] of command.matchAll(/\(([^)]+)\)|\S+/g)) {
    const makers = (group ?? part).split(' ').map((word): Item => {
      if (word === '@') return item
      if (word === '%') return (i) => item(2 ** 24 - 1 - i)
      const text = /^-?N$/.test(word) ? word.replace('N', String(count)) : resolve(word)
      return word.includes('#') ? (i) => text.replace('#', String(i + 1)) : () => text
    })
    for (let i = 0; i < (group === undefined ? 1 : count); i++) for (const make of makers) words.push(make(first + i))
  }
  return words
}
