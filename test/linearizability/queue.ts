/**
 * A job queue in three keys with one hash tag: a waiting list, an active list, and a hash with the
 * state of each job. Lua scripts change them together, and `main.go` models them as one object.
 *
 * Each script returns its job and all three keys, as in `7/8 9/7/7:active 8:waiting 9:waiting`. So
 * the next reply shows a half-applied script, and the search soon abandons a wrong order.
 */

/** By the name in the model: how often it is sent, and its code. The weights keep a queue short. */
export const SCRIPTS: Record<string, readonly [weight: number, code: string]> = {
  add: [
    2,
    `local job = ARGV[1]
    redis.call('RPUSH', waiting, job)
    redis.call('HSET', jobs, job, 'waiting')`,
  ],
  claim: [
    3,
    `local job = redis.call('LPOP', waiting)
    if job then
      redis.call('RPUSH', active, job)
      redis.call('HSET', jobs, job, 'active')
    end`,
  ],
  finish: [
    3,
    `local job = redis.call('LPOP', active)
    if job then redis.call('HDEL', jobs, job) end`,
  ],
  inspect: [1, 'local job = false'],
}

const REPLY = `local fields, states = redis.call('HGETALL', jobs), {}
  for i = 1, #fields, 2 do states[#states + 1] = fields[i] .. ':' .. fields[i + 1] end
  table.sort(states)
  local function items(list) return table.concat(redis.call('LRANGE', list, 0, -1), ' ') end
  return table.concat({job or '', items(waiting), items(active), table.concat(states, ' ')}, '/')`

/** The words of the command that runs a script for a queue. */
export function scriptCall(name: string, queue: string, argument: string): string[] {
  const code = `local waiting, active, jobs = unpack(KEYS)\n${SCRIPTS[name]?.[1]}\n${REPLY}`
  const keys = ['waiting', 'active', 'jobs'].map((part) => `{${queue}}:${part}`)
  return [name === 'inspect' ? 'EVAL_RO' : 'EVAL', code, '3', ...keys, argument]
}
