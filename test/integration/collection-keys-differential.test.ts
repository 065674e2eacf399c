/** Commands of all types, on collections. */
import { suite } from 'uvu'
import { RedisTwin } from '../support/redis-twin.ts'
import { missing, skipIf } from '../support/skip.ts'

const test = suite('resp: collections and other commands')

const CONVERSATION = `RPUSH l a b c
SADD s a b c
SADD i 1 2 3
HSET h a 1 b 2
ZADD z 1 a 2 b
TYPE l
TYPE s
TYPE h
TYPE z
OBJECT ENCODING l
OBJECT ENCODING s
OBJECT ENCODING i
OBJECT ENCODING h
OBJECT ENCODING z
OBJECT REFCOUNT l
SCAN 0 TYPE set COUNT 100
SCAN 0 TYPE hash COUNT 100
SCAN 0 TYPE zset COUNT 100
SCAN 0 TYPE list COUNT 100
SCAN 0 TYPE string COUNT 100
SCAN 0 TYPE stream COUNT 100
SCAN 0 TYPE nothing COUNT 100
COPY s s2
SMEMBERS s2
COPY h s2
COPY h s2 REPLACE
HGETALL s2
RENAME s2 h2
HGETALL h2
EXISTS s2
RENAMENX h2 h
RENAMENX h2 h3
MOVE h3 1
EXISTS h3
SELECT 1
HGETALL h3
MOVE h3 0
SELECT 0
HGETALL h3
COPY h3 h3 DB 2
SELECT 2
HGETALL h3
SELECT 0
EXPIRE h3 1000
TTL h3
HSET h3 x y
TTL h3
PERSIST h3
PERSIST h3
TTL h3
PEXPIRE h3 100000000
HDEL h3 x
EXPIRE h3 5000 GT
PERSIST h3
EXPIRE h3 -1
EXISTS h3
TOUCH l s h z none
EXISTS l s h z none
DEL l none
UNLINK s h
DBSIZE
DEL i z
RPUSH l a b c
SADD s a b c
HSET h a 1 b 2
ZADD z 1 a 2 b
SET str 1
GET l
GETDEL s
GETEX h
GETEX h EX 10
GETSET z x
SET l x GET
SET l x NX GET
SET l x NX
SET none2 x XX GET
SETNX l x
APPEND l x
STRLEN s
INCR h
DECR h
INCRBY h 4
DECRBY h 5
INCRBYFLOAT z 5
SETRANGE l 0 x
SETRANGE l 0 ''
GETRANGE l 0 1
SUBSTR l 0 1
SETBIT l 0 1
GETBIT l 0
BITCOUNT s
BITCOUNT s 0 1
BITPOS s 1
BITFIELD h GET u8 0
BITFIELD h SET u8 0 1
BITFIELD_RO h GET u8 0
BITOP AND dest str l
BITOP NOT dest l
BITOP AND dest none l
BITOP AND l str str
TYPE l
DEL l
RPUSH l a b c
LCS l str
LCS str l
MGET l str s none
MSETNX l x y z
MSETNX q1 x q2 z
MSET l x
TYPE l
SETEX s 100 x
TYPE s
PSETEX h 10000 x
TYPE h
SET z x
TYPE z
HSET str a b
LPUSH str a
SADD str a
ZADD str 1 a
LPUSH li a
HGET li a
SISMEMBER li a
ZSCORE li a
HSET ha a b
LLEN ha
SCARD ha
ZCARD ha
SMEMBERS ha
SADD se a
HLEN se
LRANGE se 0 -1
ZRANGE se 0 -1
ZADD zs 1 a
HGETALL zs
SMISMEMBER zs a
LPOP zs
SRANDMEMBER zs
HRANDFIELD zs
HSCAN zs 0
SSCAN zs 0
DEL ha
HSET ha f 1
HDEL ha f
EXISTS ha
SREM se a
EXISTS se
SETRANGE li 5 ''
GETDEL none3
OBJECT ENCODING none3`

const withRedis = skipIf(missing('redis-server'), test)

withRedis('other commands treat collections as Redis does', async () => {
  const twin = await RedisTwin.start()
  try {
    await twin.runLines(CONVERSATION)
  } finally {
    await twin.close()
  }
})

test.run()
