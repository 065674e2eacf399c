/** Command batches: pipelined commands have the same replies as commands that are sent alone. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/random.ts'
import { accessWith } from '../../support/access.ts'
import { bulks, serversOf, startServer } from './harness.ts'

const test = suite('protocols/resp parsed batch')
const start = serversOf(test)

const KEYS = ['a', 'b', 'c', '{a}d', 'missing']
const WORDS = ['1', '2', '-3', 'x', 'longer than the others', '', 'v'.repeat(300)]

/** Commands that batches contain, and others between them. */
const COMMANDS: readonly string[] = [
  ...[
    'GET k',
    'SET k w',
    'SET k w XX GET',
    'SETEX k 77999 w',
    'SETRANGE k w w',
    'GETRANGE k w w',
    'SETBIT k w 1',
    'BITFIELD k INCRBY u8 8 w',
    'INCR k',
    'APPEND k w',
    'STRLEN k',
    'EXISTS k',
    'DEL k',
    'SETNX k w',
    'EXPIRE k 77999',
    'TTL k',
    'PERSIST k',
  ],
  ...[
    'HSET k w w',
    'HSET k w w w w',
    'HSET k w',
    'HGET k w',
    'HDEL k w',
    'HLEN k',
    'HINCRBY k w w',
    'HGETALL k',
    'HEXISTS k w',
  ],
  ...['SADD k w', 'SADD k w w w', 'SREM k w', 'SISMEMBER k w', 'SCARD k'],
  ...[
    'ZADD k 1 w',
    'ZADD k w w',
    'ZADD k NX 2 w',
    'ZADD k INCR 2 w',
    'ZSCORE k w',
    'ZINCRBY k 3 w',
    'ZREM k w',
    'ZRANK k w',
    'ZCARD k',
  ],
  ...[
    'LPUSH k w',
    'RPUSH k w w',
    'LPUSHX k w',
    'LPOP k',
    'RPOP k 2',
    'LLEN k',
    'LRANGE k 0 -1',
    'TYPE k',
    'PING',
    'NOCOMMAND k',
  ],
]

test('pipelined commands have the same results as commands without batches', async () => {
  const batched = await start()
  const single = await startServer()
  const clients = [await batched.client(), await single.client()] as const
  // Commands of such a client are executed one by one.
  await clients[1].ask('CLIENT NO-TOUCH ON', '+OK\r\n')
  const random = new SeededRandom(5)
  const pick = (list: readonly string[]): string => list[Math.floor(random.next() * list.length)] as string
  for (let round = 0; round < 150; round++) {
    const commands = Array.from({ length: 40 }, () =>
      pick(COMMANDS)
        .split(' ')
        .map((word) => (word === 'k' ? pick(KEYS) : word === 'w' ? pick(WORDS) : word)),
    )
    const replies = []
    for (const client of clients) {
      client.send([...commands, ['ECHO', 'the end']].map((words) => bulks(...words)).join(''))
      // The two servers answer at different times, so their TTLs can differ.
      replies.push((await client.readTo('$7\r\nthe end\r\n')).replace(/:77\d{3}\r/g, ':TTL\r'))
    }
    assert.is(replies[0], replies[1], `round ${round}: ${JSON.stringify(commands)}`)
  }
  const { 'client|no-touch': _, ...commandsTotal } = single.resp.stats().commandsTotal
  assert.equal(batched.resp.stats().commandsTotal, commandsTotal)
  await single.close()
})

test('a key of another database is not taken for one of database 0', async () => {
  const client = await (await start()).client()
  await client.ask(
    'HSET k f 0\nSELECT 1\nHSET k f 1\nHGET k f\nSELECT 0\nHGET k f',
    ':1\r\n+OK\r\n:1\r\n$1\r\n1\r\n+OK\r\n$1\r\n0\r\n',
  )
  client.send(`${bulks('SELECT', '1')}${bulks('HGET', 'k', 'f')}${bulks('SELECT', '0')}${bulks('HGET', 'k', 'f')}`)
  await client.expect('+OK\r\n$1\r\n1\r\n+OK\r\n$1\r\n0\r\n')
})

test('a batch ends before a command that the user may not execute', async () => {
  const { client } = await start({ access: accessWith('user default on nopass ~a* +@all -sadd') })
  const one = await client()
  one.send(
    [bulks('HSET', 'a', 'f', '1'), bulks('HSET', 'b', 'f', '1'), bulks('SADD', 'as', '1'), bulks('HLEN', 'a')].join(''),
  )
  await one.expect(
    [
      ':1',
      '-NOPERM this user has no permissions to access one of the keys used as arguments',
      "-NOPERM this user has no permissions to run the 'sadd' command",
      ':1\r\n',
    ].join('\r\n'),
  )
})

test('a count whose second character is no digit is a protocol error', async () => {
  const client = await (await start()).client()
  const increment = bulks('INCR', 'a')
  // "(" is 8 below "0", so the count would be 2.
  client.send(`${increment}${increment.replace('*2', '*1(')}${increment}`)
  await client.expect(':1\r\n-ERR')
})

test.run()
