/** The same commands on sorted sets: replies must be equal to those of redis-server. */
import { suite } from 'uvu'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import type { Argument } from '../support/raw-resp.ts'
import { compareWithRedis } from '../support/redis-twin.ts'
import { missing, skipIf } from '../support/skip.ts'

const RANDOM_COMMANDS = 8000
/** The sorted sets grow to several hundred KiB and shrink again in turns of this length. */
const PHASE = 2000

const CONVERSATION = `ZADD z 1 a 2 b 3 c
ZADD z 2 a 2 b 4 d
ZADD z CH 1 a 2 b 5 e
ZADD z NX 9 a 6 f
ZADD z XX 9 a 6 g
ZADD z GT CH 1 a 10 b 0 x
ZADD z LT CH 1 a 10 b 1 y
ZADD z XX GT CH 100 a 100 new
ZADD z INCR 5 a
ZADD z NX INCR 5 a
ZADD infinite inf a
ZADD infinite NX INCR -inf a
ZADD z XX INCR 5 none
ZADD z GT INCR -5 a
ZADD none XX 1 a
EXISTS none
ZADD none INCR XX 1 a
ZADD z
ZADD z 1
ZADD z NX
ZADD z NX 1
ZADD z 1 a 2
ZADD z XX NX 1 a
ZADD z GT LT 1 a
ZADD z NX GT 1 a
ZADD z INCR 1 a 2 b
ZADD z x a
ZADD z nan a
ZADD z 1 a 1e400 b
ZADD z 1e3 exponent .5 fraction 5. point +7 plus
ZADD z inf i -inf j +inf k 0 zero Infinity l
ZRANGE z 0 -1 WITHSCORES
ZINCRBY z -inf i
ZINCRBY z 2.5 a
ZINCRBY z 1 new
ZINCRBY z 0 new
ZINCRBY z x a
ZINCRBY new 1.5 a
ZSCORE z a
ZSCORE z missing
ZSCORE missing a
ZMSCORE z a missing b
ZMSCORE missing a b
ZRANK z a
ZREVRANK z a
ZRANK z missing
ZRANK missing a
ZCARD z
ZCARD missing
ZCOUNT z -inf +inf
ZCOUNT z (1 5
ZCOUNT z 1 (5
ZCOUNT z (inf inf
ZCOUNT z 5 1
ZCOUNT z x 1
ZCOUNT z 1 (x
ZCOUNT missing 1 2
ZRANGE z 0 1
ZRANGE z -2 -1
ZRANGE z 5 2
ZRANGE z 100 200
ZRANGE z -100 100
ZRANGE z 0 -100
ZRANGE z 0 1 REV
ZRANGE z 0 1 REV REV
ZRANGE z 0 1 REV WITHSCORES
ZRANGE z x 1
ZRANGE z 0 1.5
ZRANGE z 0 1 LIMIT 0 1
ZRANGE z 0 1 LIMIT 0 -1
ZRANGE z 0 1 LIMIT 0
ZRANGE z 1 6 BYSCORE
ZRANGE z (1 (6 BYSCORE WITHSCORES
ZRANGE z 6 1 BYSCORE REV WITHSCORES
ZRANGE z -inf +inf BYSCORE LIMIT 1 2
ZRANGE z -inf +inf BYSCORE LIMIT -1 2
ZRANGE z -inf +inf BYSCORE LIMIT 1 -2
ZRANGE z -inf +inf BYSCORE LIMIT 1 0
ZRANGE z +inf -inf BYSCORE REV LIMIT 1 2 WITHSCORES
ZRANGE z 1 6 BYSCORE BYLEX
ZRANGE z x 6 BYSCORE
ZRANGE z 1 6 BYLEX
ZRANGE z [a [b BYLEX WITHSCORES
ZRANGE z 1 6 BYRANK
ZRANGE missing 0 1
ZREVRANGE z 0 2
ZREVRANGE z 0 2 WITHSCORES
ZREVRANGE z 0 2 REV
ZREVRANGE z 0 2 LIMIT 1 1
ZRANGEBYSCORE z 1 6 WITHSCORES LIMIT 1 2
ZRANGEBYSCORE z 1 6 BYSCORE
ZREVRANGEBYSCORE z 6 1 LIMIT 1 2
ZREVRANGEBYSCORE z 1 6
ZADD lex 0 a 0 b 0 c 0 cc 0 d
ZRANGEBYLEX lex - +
ZRANGEBYLEX lex + -
ZRANGEBYLEX lex [b (d
ZRANGEBYLEX lex (b [d
ZRANGEBYLEX lex (b [d LIMIT 1 1
ZRANGEBYLEX lex b d
ZRANGEBYLEX lex -x +
ZRANGEBYLEX lex - + WITHSCORES
ZREVRANGEBYLEX lex + -
ZREVRANGEBYLEX lex (d [b
ZREVRANGEBYLEX lex + - LIMIT 1 2
ZRANGE lex [c [a BYLEX REV
ZLEXCOUNT lex - +
ZLEXCOUNT lex (a (d
ZLEXCOUNT lex a b
ZLEXCOUNT missing - +
ZREMRANGEBYLEX lex [a (b
ZREMRANGEBYLEX lex a (b
ZREMRANGEBYLEX lex - +
EXISTS lex
ZREMRANGEBYRANK z 0 1
ZREMRANGEBYRANK z 5 1
ZREMRANGEBYRANK z x 1
ZREMRANGEBYSCORE z 1 (3
ZREMRANGEBYSCORE z x 3
ZREMRANGEBYSCORE missing 1 3
ZPOPMIN z
ZPOPMAX z
ZPOPMIN z 2
ZPOPMAX z 2
ZPOPMIN z 0
ZPOPMIN z -1
ZPOPMIN z x
ZPOPMIN z 1 1
ZPOPMIN missing
ZPOPMIN missing 2
ZREM z a missing
ZPOPMAX z 100
EXISTS z
ZADD one 7 m
ZREM one m m
EXISTS one
ZADD one 7 m
ZRANDMEMBER one
ZRANDMEMBER one 5
ZRANDMEMBER one -2 WITHSCORES
ZRANDMEMBER one 2 WITHSCORES
ZRANDMEMBER one 0
ZRANDMEMBER one x
ZRANDMEMBER one 1 SCORES
ZRANDMEMBER missing
ZRANDMEMBER missing 5
ZSCAN one 0
ZSCAN one 0 MATCH x* COUNT 5
ZSCAN one 0 NOVALUES
ZSCAN one x
ZSCAN missing 0
SET string x
ZADD string 1 a
ZADD string x a
ZADD string XX 1 a
ZINCRBY string 1 a
ZREM string a
ZSCORE string a
ZRANK string a
ZCARD string
ZRANGE string 0 1
ZPOPMIN string
ZPOPMIN string 0
ZADD z 1 a
GET z
HSET z a b
DEL z
ZADD x 1 a 2 b 3 c
ZADD y 10 b 20 c 30 d
ZUNION 2 x y
ZUNION 2 x y WITHSCORES
ZUNION 2 x y WEIGHTS 2 0.5 AGGREGATE MAX WITHSCORES
ZUNION 2 x y WEIGHTS 2
ZUNION 2 x y WEIGHTS 2 x
ZUNION 2 x y AGGREGATE
ZUNION 2 x y AGGREGATE avg
ZUNION 2 x missing
SADD set a c e
ZUNION 2 x set WITHSCORES
ZUNION 2 x set WEIGHTS 1 5 WITHSCORES
ZINTER 2 set x WITHSCORES AGGREGATE MAX
ZINTER 1 set
ZDIFF 2 set x WITHSCORES
ZDIFF 2 x set WITHSCORES
ZINTERCARD 2 set x
ZUNIONSTORE set 2 set x
TYPE set
ZUNION 2 x string
ZUNION 0 x
ZUNION 3 x y
ZUNION x y
ZUNION 1 x LIMIT 1
ZINTER 2 x y WITHSCORES AGGREGATE MIN
ZINTER 2 x x WITHSCORES
ZINTER 2 x missing
ZINTERCARD 2 x y
ZINTERCARD 2 x y LIMIT 1
ZINTERCARD 2 x y LIMIT 0
ZINTERCARD 2 x y LIMIT -1
ZINTERCARD 2 x y LIMIT
ZINTERCARD 2 x y WITHSCORES
ZDIFF 2 x y WITHSCORES
ZDIFF 2 x x
ZDIFF 1 x
ZDIFF 2 x y WEIGHTS 1 2
ZADD infinite inf a -inf b
ZADD negative -inf a inf b
ZUNION 2 infinite negative WITHSCORES
ZINTER 2 infinite negative WITHSCORES
ZUNION 1 infinite WEIGHTS 0 WITHSCORES
SET target x EX 1000
ZUNIONSTORE target 2 x y
TTL target
ZRANGE target 0 -1 WITHSCORES
ZINTERSTORE target 2 target x WEIGHTS 1 -1
ZRANGE target 0 -1 WITHSCORES
ZDIFFSTORE target 2 target y
ZRANGE target 0 -1 WITHSCORES
ZDIFFSTORE target 2 x x
EXISTS target
ZUNIONSTORE target 1 x WITHSCORES
ZUNIONSTORE target 1 string
ZUNIONSTORE target 0 x
ZRANGESTORE target x 0 1
ZRANGE target 0 -1 WITHSCORES
ZRANGESTORE target x 2 3 BYSCORE LIMIT 1 1
ZRANGESTORE x x (a [c BYLEX
ZRANGESTORE target x 5 6
EXISTS target
ZRANGESTORE target string 5 6
ZRANGESTORE target missing 0 -1
ZRANGESTORE target x 0 -1 WITHSCORES
ZMPOP 3 missing x y MIN
ZMPOP 3 missing x y MAX COUNT 5
ZMPOP 3 missing x y MIN COUNT 2
ZMPOP 1 missing MIN
ZMPOP 2 missing string MIN
ZMPOP 1 y
ZMPOP 1 y MEAN
ZMPOP 1 y MIN COUNT 0
ZMPOP 1 y MIN COUNT
ZMPOP 1 y MIN MAX
ZMPOP 0 y MIN
ZMPOP x y MIN`

/** Returns random commands on a few keys. */
function randomCommands(seed: number): () => Argument[] {
  const random = new SeededRandom(seed)
  const below = (end: number): number => randomBelow(random, end)
  const pick = <T>(items: readonly T[]): T => items[below(items.length)] as T
  /** The length follows from the number, so that members occur again. */
  const member = (): string => {
    const number = below(4000)
    return number % 97 === 0
      ? `${number}${'x'.repeat(number * 2)}`
      : number % 3 === 0
        ? `${number}`
        : `member:${number}`
  }
  /** With few digits, because Redis 7.0 prints 17 digits. Redis forgets the sign of -0. */
  const score = (): string =>
    pick([String(below(100)), String(below(8000) / 8 - 500), String(below(1e9)), pick(['inf', '-inf'])])
  const scoreLimit = (): string => pick(['', '', '(']) + score()
  const lexLimit = (): string => pick(['-', '+', `(${member()}`, `[${member()}`, `[${member()}`])
  const some = (most: number, make: () => string[]): string[] => Array.from({ length: 1 + below(most) }, make).flat()
  const range = (): Argument[] => {
    const limit = pick([[], ['LIMIT', `${below(20)}`, `${below(50) - 1}`]])
    const scores = pick([[], ['WITHSCORES']])
    const key = pick(['a', 'b'])
    return pick<() => Argument[]>([
      () => ['ZRANGE', key, below(4000) - 2000, below(4000) - 2000, ...scores].map(String),
      () => ['ZREVRANGE', key, below(20) - 10, below(20) - 10, ...scores].map(String),
      () => ['ZRANGEBYSCORE', key, scoreLimit(), scoreLimit(), ...limit, ...scores],
      () => ['ZREVRANGEBYSCORE', key, scoreLimit(), scoreLimit(), ...limit, ...scores],
      () => ['ZRANGEBYLEX', 'lex', lexLimit(), lexLimit(), ...limit],
      () => ['ZREVRANGEBYLEX', 'lex', lexLimit(), lexLimit(), ...limit],
      () => ['ZCOUNT', key, scoreLimit(), scoreLimit()],
      () => ['ZLEXCOUNT', 'lex', lexLimit(), lexLimit()],
    ])()
  }
  let made = 0
  return () => {
    const key = pick(['a', 'b'])
    const grows = Math.floor(made++ / PHASE) % 2 === 0
    if (made % 500 === 0) return ['ZRANGE', pick(['a', 'b', 'lex']), '0', '-1', 'WITHSCORES']
    switch (below(16)) {
      case 0:
      case 1:
        return grows
          ? ['ZADD', key, ...some(30, () => [score(), member()])]
          : ['ZREM', key, ...some(200, () => [member()])]
      case 2:
        return [grows ? 'ZADD' : 'ZREM', 'lex', ...some(30, () => (grows ? ['0', member()] : [member()]))]
      case 3:
        return [
          'ZADD',
          key,
          ...pick([['NX'], ['XX'], ['GT', 'CH'], ['XX', 'LT', 'CH']]),
          ...some(5, () => [score(), member()]),
        ]
      case 4:
        return ['ZADD', key, 'INCR', ...pick([[], ['XX'], ['GT']]), score(), member()]
      case 5:
        return ['ZREM', key, ...some(5, () => [member()])]
      case 6:
        return [pick(['ZRANK', 'ZREVRANK', 'ZSCORE', 'ZMSCORE']), key, member()]
      case 7:
        return [pick(['ZPOPMIN', 'ZPOPMAX']), key, String(below(grows ? 5 : 100))]
      case 8: {
        const sources = some(3, () => [pick(['a', 'b', 'c', 'lex'])])
        const options = pick([[], ['AGGREGATE', 'MAX'], ['WEIGHTS', ...sources.map(() => String(1 + below(3)))]])
        const operation = pick(['UNION', 'INTER'])
        return pick([
          [`Z${operation}`, String(sources.length), ...sources, 'WITHSCORES', ...options],
          [`Z${operation}STORE`, 'c', String(sources.length), ...sources, ...options],
          ['ZDIFF', String(sources.length), ...sources],
          ['ZDIFFSTORE', 'c', String(sources.length), ...sources],
          ['ZINTERCARD', String(sources.length), ...sources, 'LIMIT', String(below(100))],
        ])
      }
      case 9:
        return pick([
          ['ZRANGESTORE', 'c', key, scoreLimit(), scoreLimit(), 'BYSCORE'],
          ['ZMPOP', '2', 'c', key, pick(['MIN', 'MAX']), 'COUNT', String(1 + below(5))],
        ])
      case 10:
        if (grows) return ['ZCARD', key]
        return pick([
          ['ZREMRANGEBYRANK', key, ...[below(2000), below(2000)].sort((a, b) => a - b).map(String)],
          ['ZREMRANGEBYSCORE', key, `(${below(100)}`, score()],
          ['ZREMRANGEBYLEX', 'lex', lexLimit(), lexLimit()],
        ])
      default:
        return range()
    }
  }
}

const test = skipIf(missing('redis-server'), suite('sorted sets: differential'))

for (const protocol of ['2', '3']) {
  test(`replies match Redis, in RESP${protocol}`, async () => {
    const first = [`HELLO ${protocol}`, ...CONVERSATION.split('\n')].map((line) => line.split(' '))
    const random = randomCommands(Number(protocol))
    await compareWithRedis(
      RANDOM_COMMANDS,
      () => first.shift() ?? random(),
      ([name], wanted, answered) => name === 'HELLO' || wanted.equals(answered),
    )
  })
}

test.run()
