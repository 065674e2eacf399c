/**
 * Sends the same commands to redis-server and to Jackdaw, in RESP2 and RESP3, and compares the
 * replies byte by byte.
 *
 * Random runs use commands from `CommandStream`. Two clients on each side send them in turns, in
 * random chunks. A failing run prints its seed, and `JACKDAW_SEED=n` repeats it. Without
 * redis-server, the tests are skipped.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Random, randomBelow, SeededRandom, SystemRandom } from '../../src/lib/random.ts'
import { COMMANDS } from '../../src/protocols/resp/index.ts'
import { CommandStream, type StreamedCommand, StreamedRun } from '../support/command-stream.ts'
import { type Argument, encodeCommand, RawClient } from '../support/raw-resp.ts'
import { RedisServer } from '../support/redis-server.ts'
import { type Server, startServer } from '../support/redis-twin.ts'
import { alike, likenessOf } from '../support/resp-likeness.ts'
import { missing, skipIf } from '../support/skip.ts'
import { CONVERSATIONS } from './resp-conversations.ts'

interface Context {
  redis: RedisServer
  server: Server
}

/** The same client on redis-server and on Jackdaw. */
interface Pair {
  readonly theirs: RawClient
  readonly ours: RawClient
}

const RANDOM_COMMANDS = 20_000
const MOST_AT_ONCE = 60
const MOST_BYTES_IN_A_PIECE = 700
/** Number of commands before a difference that are printed. */
const SHOWN = 12

/** Commands that Redis 7.0 does not have. */
const OWN_COMMANDS: ReadonlySet<string> = new Set([
  'BGETLEASE',
  'DELETE',
  'DELEX',
  'DELIFEQ',
  'DELIFVERSION',
  'DELLEASE',
  'EXPLAIN',
  'TOP',
  'EXPORT',
  'FLUSH',
  'GETENTRY',
  'GETLEASE',
  'INCREX',
  'INVALIDATE',
  'SEARCH',
  'SETJSON',
])
/** Redis 7.2 added the option WITHSCORE. */
const WITH_NEW_OPTION: ReadonlySet<string> = new Set(['ZRANK', 'ZREVRANK'])

const test = skipIf(missing('redis-server'), suite<Context>('resp: differential'))

test.before(async (context) => {
  context.redis = await RedisServer.start()
  context.server = await startServer()
})

test.after(async ({ redis, server }) => {
  await redis?.close()
  await server?.close()
})

for (const protocol of [2, 3]) {
  test(`replies to random commands match Redis in RESP${protocol}`, async (context) => {
    const given = process.env['JACKDAW_SEED']
    const seed = given === undefined ? randomBelow(new SystemRandom(), 2 ** 31) : Number(given)
    await randomRun(context, seed, protocol)
  })

  for (const [name, lines] of CONVERSATIONS) {
    // The patterns of SORT cannot name keys of other slots in a sharded cluster.
    if (name === 'SORT' && process.env['TWIN_CLUSTER'] === 'sharded') continue
    test(`${name}, in RESP${protocol}`, async (context) => {
      const pair = await connect(context, protocol)
      try {
        await bothSay(pair, [['FLUSHALL']])
        await bothSay(pair, lines)
      } finally {
        close(pair)
      }
    })
  }
}

test('arity, flags and keys of all commands match COMMAND INFO', async (context) => {
  const pair = await connect(context, 2)
  try {
    for (const row of COMMANDS) {
      if (OWN_COMMANDS.has(row.name)) continue
      const info = await pair.theirs.ask('COMMAND', 'INFO', row.name)
      const [, arity, flags, first, last, step] = splitInfo(info.toString('latin1'))
      if (!WITH_NEW_OPTION.has(row.name)) assert.is(`${row.arity}`, arity, `${row.name}: arity`)
      assert.is((row.routedBy ?? row.keys).slice(0, 3).join(' '), `${first} ${last} ${step}`, `${row.name}: keys`)
      if (['string', 'bitmap', 'generic'].includes(row.group))
        assert.is([...row.flags].sort().join(' '), flags, `${row.name}: flags`)
    }
  } finally {
    close(pair)
  }
})

/** Name, arity, sorted flags, first key, last key, step. */
function splitInfo(reply: string): string[] {
  const [, name, arity, flags, first, last, step] =
    /^\*1\r\n\*10\r\n\$\d+\r\n(.*)\r\n:(-?\d+)\r\n\*\d+\r\n((?:\+.*\r\n)*):(-?\d+)\r\n:(-?\d+)\r\n:(-?\d+)\r\n/.exec(
      reply,
    ) ?? []
  const sorted = (flags ?? '')
    .split('\r\n')
    .filter(Boolean)
    .map((flag) => flag.slice(1))
    .sort()
  return [name ?? '', arity ?? '', sorted.join(' '), first ?? '', last ?? '', step ?? '']
}

async function connect({ redis, server }: Context, protocol: number): Promise<Pair> {
  const pair = {
    theirs: await RawClient.connect({ path: redis.path }),
    ours: await RawClient.connect({ port: server.port, host: '127.0.0.1' }),
  }
  if (protocol === 3)
    for (const client of [pair.theirs, pair.ours]) assert.match((await client.ask('HELLO', '3')).toString(), /^%/)
  return pair
}

function close({ theirs, ours }: Pair): void {
  theirs.close()
  ours.close()
}

async function bothSay({ theirs, ours }: Pair, lines: readonly (readonly Argument[])[]): Promise<void> {
  for (const args of lines) {
    const wanted = await theirs.ask(...args)
    const answered = await ours.ask(...args)
    if (!alike(likenessOf(args[0] as Argument), [], wanted, answered)) {
      assert.is(shown(answered), shown(wanted), describe(args))
    }
  }
}

async function randomRun(context: Context, seed: number, protocol: number): Promise<void> {
  const random = new SeededRandom(seed)
  const run = new StreamedRun(Math.floor(Date.now() / 1000))
  const clients = [await connect(context, protocol), await connect(context, protocol)].map((pair) => {
    return { pair, stream: new CommandStream(random, run) }
  })
  const said: string[] = []
  try {
    await bothSay((clients[0] as { pair: Pair }).pair, [['FLUSHALL']])
    for (let count = 0; count < RANDOM_COMMANDS; ) {
      const clientIndex = randomBelow(random, clients.length)
      const { pair, stream } = clients[clientIndex] as (typeof clients)[number]
      const commands = Array.from({ length: 1 + randomBelow(random, MOST_AT_ONCE) }, () => stream.next())
      const input = Buffer.concat(commands.map(({ args }) => encodeCommand(args)))
      const pieces = cut(random, input)
      const wanted = await pair.theirs.exchange([input], commands.length)
      const answered = await pair.ours.exchange(pieces, commands.length)
      for (const [i, command] of commands.entries()) {
        said.push(`${clientIndex}: ${describe(command.args)}`)
        compare(
          command,
          wanted[i] as Buffer,
          answered[i] as Buffer,
          () => `JACKDAW_SEED=${seed}\n${said.slice(-SHOWN).join('\n')}`,
        )
      }
      count += commands.length
    }
  } catch (error) {
    console.log(`JACKDAW_SEED=${seed}`)
    throw error
  } finally {
    for (const { pair } of clients) close(pair)
  }
}

function compare(command: StreamedCommand, wanted: Buffer, answered: Buffer, story: () => string): void {
  if (alike(command.likeness, command.queued, wanted, answered)) return
  throw new Error(`${story()}\nredis-server: ${shown(wanted)}\njackdaw:      ${shown(answered)}`)
}

/** Splits the input at random positions. */
function cut(random: Random, input: Buffer): Buffer[] {
  const pieces: Buffer[] = []
  for (let at = 0; at < input.length; ) {
    const end = Math.min(input.length, at + 1 + randomBelow(random, MOST_BYTES_IN_A_PIECE))
    pieces.push(input.subarray(at, end))
    at = end
  }
  return pieces
}

function describe(args: readonly Argument[]): string {
  return args.map((arg) => JSON.stringify(Buffer.from(arg as string, 'latin1').toString('latin1'))).join(' ')
}

function shown(reply: Buffer): string {
  return JSON.stringify(reply.toString('latin1'))
}

test.run()
