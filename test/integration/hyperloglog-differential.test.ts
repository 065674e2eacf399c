/** Random commands on HyperLogLogs: replies and values must be those of redis-server. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import type { Argument } from '../support/raw-resp.ts'
import { RedisTwin } from '../support/redis-twin.ts'
import { missing, skipIf } from '../support/skip.ts'

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
const ROUNDS = 60

const EDGES = `PFADD empty
PFADD empty
GET empty
PFCOUNT empty none
PFMERGE merged
PFCOUNT merged
PFADD h a b c
GET h
EXPIRE h 1000
PFADD h d
PFMERGE h empty
PERSIST h
SET text hello
PFADD text a
PFCOUNT h text
PFMERGE h text
RPUSH list a
PFADD list a
PFCOUNT list
COPY h damaged
APPEND damaged hello
PFCOUNT damaged
PFMERGE h damaged
SETRANGE damaged 4 x
PFCOUNT damaged
MULTI
PFADD t a b
PFCOUNT t h
EXEC
EVAL return({redis.call('pfadd',KEYS[1],'z'),redis.call('pfcount',KEYS[1])}) 1 t`

const test = skipIf(missing('redis-server'), suite('HyperLogLogs: differential'))

test('replies match Redis, and each server continues with the values of the other', async () => {
  const random = new SeededRandom(1)
  const below = (limit: number): number => randomBelow(random, limit)
  const key = (): string => KEYS[below(KEYS.length)] as string
  const element = (): string => `${below(100_000)}`.padEnd(below(30), 'é')
  const next = (): Argument[] => {
    const kind = below(40)
    if (kind < 2) return ['DEL', key()]
    if (kind < 3) return ['PFMERGE', key(), key(), key()]
    if (kind < 15) return ['PFCOUNT', ...Array.from({ length: 1 + below(3) }, key)]
    return ['PFADD', key(), ...Array.from({ length: below(kind < 20 ? 600 : 3) }, element)]
  }
  const twin = await RedisTwin.start()
  const encodings = new Set<number | undefined>()
  try {
    await twin.runLines(EDGES)
    for (let round = 0; round < ROUNDS; round++) {
      await twin.run(Array.from({ length: 50 }, next))
      const name = key()
      await twin.run([['PFADD', name]])
      const reply = await (round % 2 === 0 ? twin.ours : twin.theirs).ask('GET', name)
      const value = reply.subarray(reply.indexOf('\r\n') + 2, -2)
      encodings.add(value[4])
      await twin.run([
        ['SET', 'copy', value],
        ['PFCOUNT', 'copy'],
        ['PFCOUNT', 'copy', name],
        ['RENAME', 'copy', name],
      ])
    }
    assert.equal([...encodings].sort(), [0, 1], 'dense and sparse')
  } finally {
    await twin.close()
  }
})

test.run()
