/**
 * Twins: four keys in different slots, which every request reads or changes together. The model
 * takes them for one string, so it refuses each reply that shows half of a write.
 */

const NAMES = ['a', 'b', 'c', 'd']
const SWAP = `local old = redis.call('MGET', unpack(ARGV, 2))
  for i = 2, #ARGV do if old[i - 1] then redis.call('SET', ARGV[i], ARGV[1]) end end
  return old`

/** The commands of the model that twins get, each as often as it should be sent. */
export const TWIN_COMMANDS = ['GET', 'GET', 'GET', 'SET', 'INCR', 'script']

/** The commands that execute one of `TWIN_COMMANDS`. The last reply counts. */
export function twinCalls(command: string, twins: string, argument: string): string[][] {
  const keys = NAMES.map((name) => `${twins}:${name}`)
  if (command === 'SET') return [['MSET', ...keys.flatMap((key) => [key, argument])]]
  if (command === 'script') return [['EVAL', SWAP, '0', argument, ...keys]]
  if (command === 'GET' && Math.random() < 0.5) return [['MGET', ...keys]]
  return [['MULTI'], ...keys.map((key) => [command, key]), ['EXEC']]
}

/** Returns the one value of a reply whose elements agree, and otherwise the whole reply. */
export function twinReply(reply: string): string {
  const values = new Set(reply.split(' '))
  return values.size === 1 ? ([...values][0] as string) : reply
}
