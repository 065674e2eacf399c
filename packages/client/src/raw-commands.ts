/**
 * Validates and classifies the raw commands that an application passes to `command` or `pipeline`.
 * All calls share the client's connections, so a raw command must not change the state of its
 * connection, and must have exactly one reply.
 *
 * The commands in `READS_ONE_KEY` and `WRITES_ONE_KEY` are routed by their key, so that they do not
 * wait for other members. Those that only read are retried after a lost connection.
 */

import type { Argument } from './resp.ts'
import type { Nature } from './sender.ts'

const READS_ONE_KEY = new Set(
  (
    'BITCOUNT BITPOS EXPIRETIME GET GETBIT GETENTRY GETRANGE HEXISTS HGET HGETALL HKEYS HLEN HMGET HRANDFIELD HSCAN HSTRLEN HVALS ' +
    'LINDEX LLEN LPOS LRANGE PEXPIRETIME PTTL SCARD SISMEMBER SMEMBERS SMISMEMBER SRANDMEMBER SSCAN STRLEN TTL TYPE ' +
    'ZCARD ZCOUNT ZLEXCOUNT ZMSCORE ZRANDMEMBER ZRANGE ZRANGEBYLEX ZRANGEBYSCORE ZRANK ZREVRANGE ZREVRANGEBYLEX ' +
    'ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE'
  ).split(' '),
)
const WRITES_ONE_KEY = new Set(
  (
    'APPEND DECR DECRBY DELEX DELIFEQ DELIFVERSION EXPIRE EXPIREAT GETDEL GETEX GETSET HDEL HINCRBY HINCRBYFLOAT HMSET HSET HSETNX INCR INCRBY ' +
    'INCRBYFLOAT INCREX LINSERT LPOP LPUSH LPUSHX LREM LSET LTRIM PERSIST PEXPIRE PEXPIREAT RPOP RPUSH RPUSHX SADD SET SETBIT SETJSON ' +
    'SETRANGE SPOP SREM ZADD ZINCRBY ZPOPMAX ZPOPMIN ZREM ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE'
  ).split(' '),
)

const NOT_SHARED = new Set(
  (
    'ASKING AUTH DISCARD EXEC HELLO MONITOR MULTI PSUBSCRIBE PSYNC PUNSUBSCRIBE QUIT READONLY READWRITE ' +
    'RESET SELECT SSUBSCRIBE SUBSCRIBE SUNSUBSCRIBE SYNC UNSUBSCRIBE UNWATCH WATCH'
  ).split(' '),
)
const NOT_SHARED_OF_CLIENT = new Set(['ACK', 'CACHING', 'MAXSTALE', 'NO-TOUCH', 'REPLY', 'TRACKING'])

/** Throws `TypeError` for a command that does not work on a shared connection. */
export function refuseUnshareable(command: readonly Argument[]): void {
  if (!Array.isArray(command)) throw new TypeError("a command is an array, such as ['GET', 'key']")
  const name = upper(command[0])
  const refused = name === 'CLIENT' ? NOT_SHARED_OF_CLIENT.has(upper(command[1])) : NOT_SHARED.has(name)
  if (refused) throw new TypeError(`${name} is not supported: it changes the connection, which all calls share`)
}

/**
 * Tells the router how to treat raw commands: whether they may be retried, and which key to route
 * them by if they all use the same key. If `idempotent` is true, the application has declared that
 * a second execution is harmless.
 */
export function natureOf(commands: readonly (readonly Argument[])[], idempotent: boolean): Nature {
  const names = commands.map(([name]) => upper(name))
  const reads = names.every((name) => READS_ONE_KEY.has(name))
  const effect = reads ? 'read' : idempotent ? 'repeatable' : 'once'
  const [key, ...others] = commands.map((words) => Buffer.from(textOf(words[1])))
  const isOneKey =
    names.every((name) => READS_ONE_KEY.has(name) || WRITES_ONE_KEY.has(name)) &&
    others.every((other) => key?.equals(other))
  return key !== undefined && isOneKey ? { effect, key } : { effect }
}

/**
 * Returns the keys that the commands may change. These are all their arguments, because the client
 * does not know which arguments are keys. Returns `null` for FLUSH and INVALIDATE commands, which
 * may change any key.
 */
export function keysOf(commands: readonly (readonly Argument[])[]): (string | Uint8Array)[] | null {
  if (commands.some(([name]) => /^(FLUSH|INVALIDATE)/.test(upper(name)))) return null
  return commands.flatMap((words) => words.slice(1).map(textOf))
}

function textOf(word: Argument | undefined): string | Uint8Array {
  return word instanceof Uint8Array ? word : String(word)
}

function upper(word: Argument | undefined): string {
  return (word instanceof Uint8Array ? Buffer.from(word).toString('latin1') : String(word)).toUpperCase()
}
