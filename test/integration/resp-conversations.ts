/**
 * Fixed sequences of commands for the comparison with redis-server, for cases that random commands
 * rarely reach. One command per line, with arguments separated by spaces. `''` is an empty
 * argument, and `\xff` a byte.
 */
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import type { Argument } from '../support/raw-resp.ts'

function lines(text: string): Argument[][] {
  return text
    .trim()
    .split('\n')
    .map((line) => line.trim().split(' ').map(word))
}

function word(text: string): string {
  if (text === "''") return ''
  return text.replace(/\\x([0-9a-f]{2})/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
}

/** Random accesses to the bits of three values. */
function bitCommands(): Argument[][] {
  const random = new SeededRandom(1)
  const pick = (text: string): string => {
    const words = text.split(' ')
    return words[randomBelow(random, words.length)] as string
  }
  const below = (end: number): string => String(randomBelow(random, end))
  const position = (): string => String(randomBelow(random, 60) - 30)
  const field = (): string[] => {
    const type = pick('u1 i1 u2 u7 u8 i5 i8 i16 u31 u32 i33 u63 i64 u64 i0 i65 x')
    const where = [type, pick(`${below(150)} ${below(150)} #${below(4)} -1 4294967296`)]
    // SAT of Redis 7.0 chooses the wrong limit for smaller values.
    const value = pick('0 1 -1 5 -7 100 255 -129 65535 9223372036854775807 -922337203685477580 x')
    if (randomBelow(random, 3) === 0) return ['GET', ...where]
    return [
      ...(randomBelow(random, 2) === 0 ? ['OVERFLOW', pick('WRAP SAT FAIL')] : []),
      pick('SET INCRBY'),
      ...where,
      value,
    ]
  }
  const command = (): string[] => {
    const key = pick('a b 12')
    switch (randomBelow(random, 9)) {
      case 0:
      case 1:
        return ['SETBIT', key, pick(`${below(200)} ${below(200)} -1 x 4294967296`), pick('0 1 1 2')]
      case 2:
        return ['GETBIT', key, below(250)]
      case 3:
        return randomBelow(random, 3) === 0
          ? ['BITCOUNT', key]
          : ['BITCOUNT', key, position(), position(), pick('BIT BYTE')]
      case 4:
        return ['BITPOS', key, below(2), position(), position(), pick('BIT BYTE')].slice(0, 3 + randomBelow(random, 4))
      case 5:
        return ['BITFIELD', key, ...field(), ...field()]
      case 6:
        return ['BITFIELD_RO', key, 'GET', pick('u8 i7 u33'), below(150)]
      case 7:
        return ['BITOP', pick('AND OR XOR NOT X'), pick('a b 12 c'), key, pick('a b 12 c'), pick('a b 12')].slice(
          0,
          4 + randomBelow(random, 3),
        )
      default:
        return pick('GET,SET').startsWith('G')
          ? ['GET', key]
          : ['SET', key, pick('abc 12 \xff\xff \x00\x00 \xff\xf0\x00')]
    }
  }
  return Array.from({ length: 1500 }, command)
}

export const CONVERSATIONS: readonly (readonly [name: string, lines: readonly (readonly Argument[])[]])[] = [
  [
    'sums of integers end where 64 bits do',
    lines(`
      SET k 9223372036854775806
      INCR k
      INCR k
      GET k
      DECRBY k -1
      SET k -9223372036854775808
      DECR k
      INCRBY k 9223372036854775807
      GET k
      SET k 9223372036854775808
      INCR k
      SET k ''
      INCR k
      SET k 01
      INCR k
      SET k -0
      INCR k
      INCRBY n 9223372036854775808
      INCRBY n -9223372036854775809
      DECRBY n -9223372036854775808
      DECRBY n 9223372036854775807
      EXISTS n
      GET n
    `),
  ],
  [
    'sums of fractions print as Redis prints them',
    lines(`
      INCRBYFLOAT f 0.1
      INCRBYFLOAT f 0.2
      INCRBYFLOAT f -0.3
      SET f 5.0e3
      INCRBYFLOAT f 2.0e2
      SET f 3.0
      INCRBYFLOAT f 1.000000000000000005
      INCRBYFLOAT f 1e17
      INCRBYFLOAT f -1e17
      SET f abc
      INCRBYFLOAT f 1
      SET f 1
      INCRBYFLOAT f abc
      INCRBYFLOAT f inf
      INCRBYFLOAT f nan
      INCRBYFLOAT f 1e5000
      GET f
      INCR f
      INCRBYFLOAT f 0.5
      INCR f
      STRLEN f
    `),
  ],
  [
    'a sum keeps the expiry, a new value does not',
    lines(`
      SET k 1 PXAT 4102444800000
      INCR k
      PEXPIRETIME k
      INCRBYFLOAT k 0.5
      PEXPIRETIME k
      APPEND k x
      PEXPIRETIME k
      SETRANGE k 0 y
      PEXPIRETIME k
      GETSET k z
      PEXPIRETIME k
      PEXPIREAT k 4102444800000
      SET k v KEEPTTL
      PEXPIRETIME k
      EXPIRETIME k
      COPY k j
      PEXPIRETIME j
      RENAME j i
      PEXPIRETIME i
      MSET k v
      PEXPIRETIME k
      EXPIRETIME none
    `),
  ],
  [
    'RENAME and COPY of a key to itself, of no key, and onto another',
    lines(`
      RENAME none none
      RENAME none k
      RENAMENX none k
      COPY none k
      COPY none none
      SET k v
      RENAME k k
      RENAMENX k k
      COPY k k
      COPY k k REPLACE
      SET j w
      RENAMENX k j
      COPY k j
      COPY k j DB 0
      COPY k j replace db 0
      GET j
      COPY k j DB 1
      COPY k j DB x
      COPY k j DB
      COPY k j DB 99999999999
      RENAME k j
      EXISTS k
      GET j
    `),
  ],
  [
    'a transaction is given up when what was watched has changed, and only then',
    lines(`
      WATCH k
      SET k 1
      MULTI
      GET k
      EXEC
      WATCH k
      MULTI
      INCR k
      EXEC
      WATCH k
      DEL none
      EXPIRE none 100
      SETNX k 5
      PERSIST k
      RENAME k k
      MULTI
      INCR k
      EXEC
      WATCH none
      SET none 1
      DEL none
      MULTI
      PING
      EXEC
      WATCH k
      UNWATCH
      SET k 7
      MULTI
      INCR k
      APPEND k x
      INCR k
      GET k
      EXEC
      WATCH k
      MULTI
      WATCH k
      MULTI
      NOSUCHCOMMAND
      EXEC
      EXEC
      DISCARD
      MULTI
      SET k
      DISCARD
      WATCH k
      FLUSHALL
      MULTI
      PING
      EXEC
      WATCH k
      FLUSHALL
      MULTI
      PING
      EXEC
    `),
  ],
  [
    'commands on all keys keep their place in a transaction',
    lines(`
      MULTI
      SET a 1
      DBSIZE
      SET b 2
      DBSIZE
      KEYS a
      SCAN 0 COUNT 100 MATCH b
      SCAN x
      FLUSHALL
      DBSIZE
      MGET a b
      MSET a 1 b
      EXEC
      MULTI
      MSET a 1 b 2
      MSETNX b 1 c 2
      MSETNX c 1 d 2
      EXISTS a b c d e
      LCS a b LEN
      DEL a b none
      EXEC
      DBSIZE
    `),
  ],
  [
    'patterns match as they do in Redis',
    lines(`
      MSET a 1 b 1 ab 1 abc 1 [a] 1 a* 1 \\x5c 1 -x 1 \\xff\\x00 1
      KEYS a
      KEYS [a
      KEYS [a]
      KEYS \\x5c[a]
      KEYS a\\x5c*
      KEYS a\\x5c
      KEYS \\x5c\\x5c
      KEYS \\x5c
      KEYS [^a-z]*x
      KEYS [x-]*x
      KEYS \\xff?
      KEYS [\\xfe-\\xff]*
      KEYS ''
      KEYS ab?
      KEYS ?b
      KEYS a*c
      KEYS [^a]
      KEYS []
      KEYS [a-
    `),
  ],
  [
    'a moment in the past takes a key away, and a number that is none does not',
    lines(`
      SET k v EXAT 1
      GET k
      SET k v NX PXAT 1
      EXISTS k
      SET k v
      SET k w XX GET EXAT 1
      GETDEL k
      SET k v
      GETEX k PXAT 1
      GET k
      SET k v
      EXPIRE k -1
      GET k
      SET k v
      PEXPIREAT k 1 GT
      PEXPIREAT k 1 XX
      PEXPIREAT k 1 LT
      TTL k
      SET k v
      EXPIRE k -9223372036854775808
      EXPIRE k -9223372036854775
      GETEX none EX 0
      SETEX k 0 v
      SETEX k -1 v
      PSETEX k 0 v
      SET k v EX 0
      SET k v PXAT -1
      SET k v EX 9223372036854775807
      SET k v EX 1.5
      GETEX k EX 0
      GETEX k PERSIST EX 1
      PEXPIRE k 9223372036854775807
      EXPIREAT k 9223372036854775807
      SET k v
      EXPIRE k 9223372036854775
      PEXPIREAT k 9223372036854775807
      EXPIREAT k 9223372036854775
      PEXPIRE k 9223300000000000000
      SET k v PXAT 9223372036854775807
      SET k v PX 9223372036854775807
      GETEX k PXAT 9223372036854770000
      GET k
      EXISTS k
    `),
  ],
  [
    'wrong numbers of arguments are told by name',
    lines(`
      GET
      GET a b
      SET k
      MSET a
      MSET a 1 b
      MSETNX a 1 b
      SETEX k 1
      LCS a
      OBJECT
      OBJECT ENCODING
      MEMORY USAGE
      CLIENT SETNAME
      DBSIZE 1
      RANDOMKEY 1
      KEYS
      COPY a
      SUBSTR a 1
      GetEx
    `),
  ],
  [
    'words in any case, and such that are none',
    lines(`
      set K v ex 100 nX gEt
      sEt K w xX KeEpTtL
      get K
      get k
      copy K k RePlAcE
      scan 0 count 10 type STRING match K
      scan 0 type hash
      scan 0 type nosuchtype
      scan 0 count
      scan 0 count 0
      scan 0 count x
      scan 0 nonsense 1
      scan ''
      scan 99999999999999999999999
      scan 1x
      flushall now
      flushall sync async
      flushdb async
      expire k 100 soon
      getex K keepttl
      getex K nx
    `),
  ],
  [
    'what is asked of the server with a word too many or none that it knows',
    lines(`
      client list id 0
      client list id -1
      client list id x
      client list id 0 x
      pubsub channels x y
      Pubsub Channels x y z
      pubsub channels x
      lolwut version x
      lolwut version ''
    `),
  ],
  [
    'SORT',
    lines(`
      SELECT 3
      RPUSH l 3 1 2 10 2
      ZADD z 3 x 1 y 2 w
      MSET w1 9 w2 5 w3 1 w10 7 g1 one g2 two g3 three
      HSET h1 f 1 g x
      HSET h2 f 0
      SORT l
      SORT l DESC
      SORT l ALPHA
      SORT l LIMIT 1 2
      SORT l LIMIT 3 -1
      SORT l LIMIT 10 2
      SORT l BY w*
      SORT l BY w* GET g* GET # GET h*->f
      SORT l BY h*->f DESC
      SORT l BY nosort
      SORT l BY nosort DESC LIMIT 1 2
      SORT l BY nosort GET g*
      SADD s b c a
      SORT s ALPHA
      SORT s ALPHA DESC LIMIT 1 5
      SORT s
      SORT z BY nosort
      SORT z BY nosort DESC
      SORT z ALPHA
      SORT z
      SORT none
      SORT w1
      SORT l STORE out
      LRANGE out 0 -1
      SORT l BY w* GET h*->f STORE out
      LRANGE out 0 -1
      SORT none STORE out
      EXISTS out
      SORT l STORE
      SORT_RO l STORE out
      SORT_RO l DESC
      SORT l BY w* ALPHA
      SORT l GET
      SORT l LIMIT 1
      SORT l LIMIT a b
      COMMAND GETKEYS SORT abc BY x* STORE def
      COMMAND GETKEYS SORT abc
      SORT l FOO
    `),
  ],
  ['random accesses to bits match Redis', bitCommands()],
]
