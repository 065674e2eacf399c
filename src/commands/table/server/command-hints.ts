/**
 * Command hints: the tips and key flags that COMMAND reports to cluster clients and proxies.
 * Jackdaw itself uses neither.
 *
 * Commands that cover the whole cluster at any member, such as DBSIZE, KEYS and FLUSHALL, have no
 * request policy, unlike in Redis: a client that added up all replies would count each key again
 * for every member.
 */
import { READS, WRITES } from '../../../access/index.ts'
import { READS_BY_OPTION } from '../command.ts'

const names = (list: string): ReadonlySet<string> => new Set(list.split(/\s+/))

const TIPS = Object.entries({
  'request_policy:multi_shard': names('del delete exists mget mset touch unlink'),
  'request_policy:all_shards': names('info memory|doctor memory|malloc-stats memory|purge memory|stats ping wait'),
  'request_policy:all_nodes': names(`client|setinfo client|setname config|resetstat config|set latency|histogram
    latency|history latency|latest latency|reset slowlog|get slowlog|len slowlog|reset`),
  'response_policy:agg_min': names('wait'),
  'response_policy:agg_sum': names('del delete exists latency|reset slowlog|len touch unlink'),
  'response_policy:all_succeeded': names(`client|setinfo client|setname config|resetstat config|set memory|purge mset
    ping slowlog|reset`),
  'response_policy:special': names(`info latency|histogram latency|history latency|latest memory|doctor
    memory|malloc-stats memory|stats`),
  nondeterministic_output: names(`client|info client|list cluster|getkeysinslot cluster|info cluster|nodes
    cluster|shards cluster|slots dump hrandfield hscan info lastsave latency|histogram latency|history latency|latest
    memory|doctor memory|malloc-stats memory|stats object|encoding object|freq object|idletime object|refcount pttl
    randomkey scan slowlog|get slowlog|len spop srandmember sscan time ttl xadd xautoclaim xclaim xinfo|consumers
    xpending xtrim zrandmember zscan`),
  nondeterministic_output_order: names(`command command|docs command|info command|list hgetall hkeys hvals keys sdiff
    sinter smembers sunion`),
})

/** Commands that replace a key that they do not read, and those that remove the key. */
const OVERWRITING = names(`bitop copy mset msetnx psetex rename renamenx restore sdiffstore set setex setnx sinterstore
  sort sunionstore zdiffstore zinterstore zrangestore zunionstore`)
const REMOVING = names('del delete delex delifeq unlink')
/** Commands that only add data, and those that only delete data. A move deletes at its source. */
const INSERTING = names(`append hsetnx linsert lpush lpushx msetnx pfadd pfmerge rpush rpushx sadd setnx xgroup|create
  xgroup|createconsumer blmove brpoplpush lmove renamenx rpoplpush smove`)
const DELETING = names(`blmpop blpop brpop bzmpop bzpopmax bzpopmin getdel hdel lmpop lpop lrem ltrim rpop spop srem
  xautoclaim xdel xgroup|delconsumer xgroup|destroy xtrim zmpop zpopmax zpopmin zrem zremrangebylex zremrangebyrank
  zremrangebyscore`)
const MOVING = names('blmove brpoplpush lmove rename renamenx rpoplpush smove')

/** Returns the tips of a command. `name` is in lower case, such as `get` or `client|list`. */
export function tipsOf(name: string): string[] {
  return TIPS.filter(([, commands]) => commands.has(name)).map(([tip]) => tip)
}

/** Returns the flags of a key of a command. `use` is as `access` in a `KeySpec`. */
export function keyFlagsOf(name: string, use: number): string[] {
  const reads = (use & (READS | READS_BY_OPTION)) !== 0
  if ((use & WRITES) === 0) return reads ? ['RO', 'access'] : ['RO']
  if (REMOVING.has(name)) return ['RM', 'delete']
  const deletes = DELETING.has(name) || (reads && MOVING.has(name))
  const change = deletes ? 'delete' : INSERTING.has(name) ? 'insert' : 'update'
  if ((use & READS_BY_OPTION) !== 0) return ['RW', 'access', change, 'variable_flags']
  return reads ? ['RW', 'access', change] : [OVERWRITING.has(name) ? 'OW' : 'RW', change]
}
