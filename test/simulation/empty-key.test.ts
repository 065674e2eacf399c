/** Over RESP, the empty string is a key like any other. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { CommandRow } from '../../src/commands/table/command.ts'
import { COMMANDS } from '../../src/commands/table/command-list.ts'
import { SimulatedResp } from '../support/simulated-resp.ts'

const test = suite('simulation: the empty key')

const KEY = '<key>'
const CREATE: Readonly<Record<string, string>> = {
  hash: `HSET ${KEY} 1 1`,
  list: `RPUSH ${KEY} 1`,
  set: `SADD ${KEY} 1`,
  sortedset: `ZADD ${KEY} 1 1`,
  stream: `XADD ${KEY} 1 1 1`,
  hyperloglog: `PFADD ${KEY} 1`,
}
/** Replies with times, versions or the size of the key. */
const VARYING = /TTL|EXPIRETIME|ENTRY|LEASE|EXPLAIN|MEMORY/

/** The shortest call that the syntax allows, once for each of its keys as `KEY`. */
function callsOf(name: string, { syntax }: CommandRow): string[] {
  let required = syntax.replace(/<(\S+)[^>]*>/g, '$1')
  while (required.includes('[')) required = required.replace(/ ?\[[^[\]]*\]/g, '')
  const words = required.split(' ')
  const isKey = (word: string): boolean => /^(key\d?|source|destination|\w+key)$/.test(word)
  const wordAt = (keyAt: number) => (word: string, i: number) =>
    i === keyAt ? KEY : isKey(word) ? 'other' : /^[A-Z]/.test(word) ? word : '1'
  return words.flatMap((word, i) => (isKey(word) ? [`${name} ${words.map(wordAt(i)).join(' ')}`] : []))
}

for (const nodes of [1, 3]) {
  test(`every command treats it like another key, with ${nodes} members`, async () => {
    const scene = new SimulatedResp({ nodes, seed: 1 })
    const calls = COMMANDS.flatMap((row) => {
      const named = row.action.kind === 'container' ? row.action.subcommands : [row]
      const prefix = named.includes(row) ? '' : `${row.name} `
      return named.flatMap((one) => callsOf(prefix + one.name, one).map((call) => [call, one.group] as const))
    })
    calls.push(
      [`EVAL return(redis.call('get',KEYS[1])) 2 ${KEY} other`, 'string'],
      [`BITOP NOT ${KEY} other`, 'string'],
    )
    assert.ok(calls.length > 150)
    try {
      const say = await scene.connect('jackdaw-0')
      for (const [call, group] of calls) {
        if (call.startsWith('CLUSTER')) continue
        const create = CREATE[group] ?? `SET ${KEY} 1`
        const replies: string[] = []
        for (const key of ['', 'named']) {
          const run = async (line: string): Promise<string> =>
            (await say(line.replace(KEY, key))).replace('$5 named', '$0 ').replace("'named'", "''")
          await run(`DEL ${KEY} other`)
          await run(create)
          await run(create.replace(KEY, 'other'))
          const reply = await run(call)
          replies.push(`${VARYING.test(call) ? reply[0] : reply.trim()} ${await run(`TYPE ${KEY}`)}`)
        }
        assert.is(replies[0], replies[1], call)
      }
    } finally {
      await scene.close()
    }
  })
}

test.run()
