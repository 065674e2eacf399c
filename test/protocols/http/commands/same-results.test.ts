/**
 * Random commands go to one member over RESP and to another over HTTP. Both members have the same
 * seeds and a clock that stands still, so all replies must be equal.
 */
import { deepStrictEqual } from 'node:assert'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SystemClock } from '../../../../src/lib/clock.ts'
import { type Random, randomBelow, SeededRandom } from '../../../../src/lib/random.ts'
import { COMMANDS } from '../../../../src/protocols/resp/index.ts'
import { accessWith } from '../../../support/access.ts'
import { CommandStream, StreamedRun } from '../../../support/command-stream.ts'
import { rounds } from '../../../support/rounds.ts'
import { type Command, errorOf, Member, type Value } from './both-protocols.ts'

const test = suite('commands over HTTP: same results')

const START_MS = 1_800_000_000_000
const REQUESTS = 600
const USERS = 'user all on >pw ~* &* +@all\nuser some on >pw ~a ~hash %R~list %W~set +@all -@string +get'

class StoppedClock extends SystemClock {
  override now(): number {
    return 0
  }

  override cachedNow(): number {
    return 0
  }

  override wallMs(): number {
    return START_MS
  }
}

const ON_KEYS = COMMANDS.filter(
  ({ action, flags }) => ['one', 'many', 'atomic'].includes(action.kind) && !flags.includes('blocking'),
)
const WORDS = ['0', '1', '2', '-1', '1.5', '', 'a', 'OK', 'é€😀', '"\\\n\0', '*', '-', '+', 'LEFT', 'WITHSCORES']
const OTHERS: readonly Command[] = [
  ['HSET', 'hash', 'a', '1', 'é€😀', '"\\\n\0'],
  ['RPUSH', 'list', 'OK', '', 'x'.repeat(40_000)],
  ['SADD', 'set', 'a', '1', '2'],
  ['ZADD', 'sortedset', '1.5', 'a', 'inf', 'OK'],
  ['XADD', 'stream', '*', 'a', '1'],
  ['XREAD', 'STREAMS', 'stream', '0'],
  ['XINFO', 'STREAM', 'stream', 'FULL'],
  ['EVAL', "return {1, {}, {{'OK'}, false}, {ok='OK'}, {err='ERR é'}, redis.call('TYPE', KEYS[1])}", '1', 'a'],
  ['EVAL', "return redis.call('INCR', KEYS[1])", '1', 'list'],
  ['EVAL', "return '\\255\\0'", '0'],
]
/** `CommandStream` also has commands for connections. */
const FOR_CONNECTIONS = /^(multi|exec|discard|(un)?watch|select|client|hello|reset|quit|auth|wait)$/i
const RANDOM_REPLY = /RAND|SPOP/

function commandsOf(random: Random): () => Command {
  const stream = new CommandStream(random, new StreamedRun(START_MS / 1000))
  const pick = <T>(items: readonly T[]): T => items[randomBelow(random, items.length)] as T
  const next = (): Command => {
    const kind = random.next()
    if (kind < 0.15) return pick(OTHERS)
    if (kind < 0.6) {
      const { name, arity, group } = pick(ON_KEYS)
      if (RANDOM_REPLY.test(name)) return next()
      const count = Math.abs(arity) - 2 + (arity < 0 ? randomBelow(random, 2) : 0)
      return [name, random.next() < 0.9 ? group : 'a', ...Array.from({ length: count }, () => pick(WORDS))]
    }
    const words = stream.next().args.map((word) => (typeof word === 'string' ? word : word.toString('latin1')))
    return FOR_CONNECTIONS.test(words[0] ?? '') ? next() : words
  }
  return next
}

/** What `/multi-exec` must return: the first error before EXEC, or the reply of EXEC. */
async function transactionOverResp(member: Member, commands: readonly Command[], user: string): Promise<Value> {
  const replies = await member.overResp([['MULTI'], ...commands, ['EXEC']], user)
  return replies.find((reply) => errorOf(reply) !== null) ?? (replies.at(-1) as Value)
}

for (let seed = 1; seed <= rounds(1, 10); seed++) {
  test(`random commands, pipelines and transactions have the results of RESP, seed ${seed}`, () => {
    const options = () => ({ clock: new StoppedClock(), access: accessWith(USERS) })
    return Member.during(options(), (resp) =>
      Member.during(options(), async (http) => {
        const random = new SeededRandom(seed)
        const next = commandsOf(random)
        let arrays = 0
        for (let i = 0; i < REQUESTS; i++) {
          const user = random.next() < 0.8 ? 'all' : 'some'
          const path = ['/', '/pipeline', '/multi-exec'][i % 3] as string
          const length = path === '/' ? 1 : randomBelow(random, path === '/pipeline' ? 40 : 6)
          const commands = Array.from({ length }, next)
          const got = await http.overHttp(path, path === '/' ? commands[0] : commands, user, random.next() < 0.5)
          const wanted = await (path === '/multi-exec'
            ? transactionOverResp(resp, commands, user)
            : resp.overResp(commands, user))
          try {
            deepStrictEqual(path === '/' ? [got] : got, wanted)
          } catch (error) {
            throw new Error(`${path} ${JSON.stringify(commands).slice(0, 2000)}\n${error}`)
          }
          if (Array.isArray(wanted)) arrays += wanted.filter((reply) => Array.isArray(reply) && reply.length > 0).length
        }
        assert.ok(arrays > 100, `only ${arrays} replies were arrays with elements`)
      }),
    )
  })
}

test.run()
