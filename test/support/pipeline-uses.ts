/** What the callers who share a connection send, for the counts of round trips. */

export const CALLERS = 30
/** A script that increments the key which follows. */
export const COUNT = "EVAL return(redis.call('INCR',KEYS[1])) 1"

/** The commands of one caller. `#` stands for the caller's number. */
export const USES = {
  '`SET` and `GET`': ['SET a# 1 EX 60', 'GET a#'],
  '`MGET`': ['MGET a# b# c#'],
  '`MSET`, and `DEL` of two keys': ['MSET b# 1 c# 2', 'DEL gone# lost#'],
  'a script': [`${COUNT} n#`],
  'a script, all on one key': [`${COUNT} n`],
  '`MULTI` on one key': ['MULTI', 'HSET h# f 1', 'EXPIRE h# 60', 'EXEC'],
  '`MULTI` on two keys': ['MULTI', 'SADD queues q#', 'LPUSH q# job', 'EXEC'],
  '`SET`, `PUBLISH` and `PING`': ['SET a# 1', 'PUBLISH changes a#', 'PING'],
  '`LMOVE` and `RENAME` in one slot': ['LPUSH {l#}a 1', 'LMOVE {l#}a {l#}b RIGHT LEFT', 'RENAME {l#}b {l#}c'],
  '`XADD` and `XREAD`': ['XADD events * n #', 'XREAD COUNT 1 STREAMS events 0'],
  'a script, `MGET`, `SET` and `MULTI`': [`${COUNT} n#`, 'MGET a# b#', 'SET c# 1', 'MULTI', 'HSET h# f 1', 'EXEC'],
}

/** The commands of all callers. */
export function pipelineOf(use: readonly string[]): string[][] {
  return Array.from({ length: CALLERS }, (_, i) => use.map((line) => line.replaceAll('#', `${i}`).split(' '))).flat()
}
