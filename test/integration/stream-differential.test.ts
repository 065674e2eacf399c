/** Random commands on streams: replies must be equal to those of redis-server. */

import { suite } from 'uvu'
import { type Random, randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { pick } from '../support/pick.ts'
import type { Argument } from '../support/raw-resp.ts'
import { RedisTwin } from '../support/redis-twin.ts'
import { missing, skipIf } from '../support/skip.ts'

const KEYS = ['a', 'b', 'c']
const BATCHES = 200
/** The streams grow and shrink in turns of this length. */
const PHASE = 2500
const MAX = '18446744073709551615'
/** In the future, so that `*` continues the last ID at both servers. */
const FIRST_MS = 2 ** 50

class StreamCommands {
  readonly #random: Random
  #made = 0

  constructor(random: Random) {
    this.#random = random
  }

  next(): Argument[] {
    const grows = Math.floor(this.#made++ / PHASE) % 2 === 0
    const key = pick(this.#random, KEYS)
    const count = pick(this.#random, [[], ['COUNT', String(this.#below(6) - 1)], ['COUNT', '40']])
    switch (this.#below(16)) {
      case 0:
        return ['XLEN', key]
      case 1:
        return ['XRANGE', key, this.#bound(), this.#bound(), ...count]
      case 2:
        return ['XREVRANGE', key, this.#bound(), this.#bound(), ...count]
      case 3:
        return [
          'XREAD',
          ...count,
          'STREAMS',
          key,
          pick(this.#random, KEYS),
          this.#id(),
          pick(this.#random, ['$', this.#id()]),
        ]
      case 4:
      case 5:
        return ['XDEL', key, ...Array.from({ length: 1 + this.#below(grows ? 3 : 60) }, () => this.#id())]
      case 6:
        return grows ? ['XLEN', key] : ['XTRIM', key, ...this.#trim()]
      case 7:
        if (grows || this.#below(30) > 0) return ['TYPE', key]
        return pick(this.#random, [
          ['DEL', key],
          ['COPY', key, pick(this.#random, KEYS), 'REPLACE'],
        ])
      case 8:
        return ['XADD', key, 'NOMKSTREAM', '*', ...this.#fields()]
      default: {
        const ms = this.#nowMs - this.#below(2)
        const id = pick(this.#random, [`${ms}`, `${ms}-*`, `${ms}-*`, `${ms}-${this.#below(3)}`, `${ms}-${MAX}`])
        return ['XADD', key, ...(grows || this.#below(9) > 0 ? [] : this.#trim()), id, ...this.#fields()]
      }
    }
  }

  get #nowMs(): number {
    return FIRST_MS + (this.#made >> 2)
  }

  #trim(): string[] {
    const exact = pick(this.#random, [[], ['=']])
    return this.#below(2) === 0 ? ['MAXLEN', ...exact, String(this.#below(400))] : ['minid', ...exact, this.#id()]
  }

  #id(): string {
    const ms = this.#nowMs - this.#below(pick(this.#random, [10, 700]))
    return this.#below(50) === 0 ? '0' : pick(this.#random, [`${ms}`, `${ms}-${this.#below(2)}`, `${ms}-${MAX}`])
  }

  #bound(): string {
    return pick(this.#random, ['-', '+', this.#id(), this.#id(), `(${this.#id()}`])
  }

  #fields(): string[] {
    const word = (): string =>
      pick(this.#random, ['x', '7', '-0.19/']).repeat(this.#below(this.#below(100) === 0 ? 3000 : 20))
    // Most entries have the same names.
    if (this.#below(3) > 0) return ['first', word(), '2', word()]
    return Array.from({ length: 2 + 2 * this.#below(3) }, word)
  }

  #below(limit: number): number {
    return randomBelow(this.#random, limit)
  }
}

const EDGES = `XADD s 0-0 a b
XADD s 0-* a b
XADD s 0 a b
XADD s 1-1 a
XADD s 1-1 a b c
XADD s MAXLEN 1 1-1
XADD s NOMKSTREAM NOMKSTREAM NOMKSTREAM
XADD s - a b
XADD s 1- a b
XADD s 1-2-3 a b
XADD s ${MAX}0 a b
XADD s 007-01 a b
XADD s MAXLEN -1 8 a b
XADD s MAXLEN x 8 a b
XADD s MAXLEN 1 MINID 1 8 a b
XADD s MAXLEN 1 LIMIT 1 8 a b
XADD s LIMIT 1 8 a b
XADD s LIMIT 0 8 a b
XADD s MAXLEN ~ 9 LIMIT -1 8 a b
XADD s MAXLEN ~ 9 LIMIT 5 8 a b
XADD s MINID 1-* 9 a b
XADD s MAXLEN 0 9 a b
EXISTS s
OBJECT ENCODING s
XADD s 9 a b
XADD s ${MAX}-${MAX} a b
XADD s * a b
XADD s 1 a b
XTRIM s LIMIT 0
XTRIM s NOMKSTREAM 1
XTRIM s MAXLEN ~
XTRIM s MAXLEN 1 x
XTRIM none MAXLEN 0
XRANGE s (- +
XRANGE s (${MAX}-${MAX} +
XRANGE s - (0-0
XRANGE s - + COUNT
XRANGE s - + COUNT x
XRANGE s - + COUNT 0
XRANGE none - + COUNT 0
XREVRANGE s + - LIMIT 1
XDEL s 0-0 0
XREAD STREAMS s ${MAX}-${MAX}
XREAD STREAMS s -
XREAD STREAMS STREAMS s 0 0
XREAD COUNT 1 STREAMS
XREAD COUNT x STREAMS s 0
XREAD BLOCK -1 STREAMS s 0
XREAD BLOCK 0.5 STREAMS s 0
XREAD BLOCK 1 STREAMS s none $ $
XREAD BLOCK 0 COUNT 1 STREAMS none s $ 0
COMMAND GETKEYS XREAD COUNT 1 STREAMS a b 0 0
MULTI
XADD t 1 a b
XREAD BLOCK 0 STREAMS t 0
XREAD BLOCK 0 STREAMS t $
EXEC
EVAL return({redis.call('xadd',KEYS[1],'2','c','d'),redis.call('xread','streams',KEYS[1],0)}) 1 t
SET string 1
XADD string 1 a b
XREAD BLOCK 0 STREAMS string $
XREAD STREAMS string x
XLEN string
LLEN s
GET s
SORT s
EXISTS none`

/** For `ms-*` after the highest sequence number, Redis 7.0 says that the elements are too large. */
function alike(_: unknown, wanted: Buffer, answered: Buffer): boolean {
  return wanted.equals(answered) || (wanted.includes('too large') && answered.includes('equal or smaller'))
}

const test = skipIf(missing('redis-server'), suite('streams: differential'))

for (const protocol of [2, 3] as const) {
  test(`replies to random commands and to wrong ones match Redis, in RESP${protocol}`, async () => {
    const commands = new StreamCommands(new SeededRandom(protocol))
    const twin = await RedisTwin.start(protocol)
    try {
      await twin.runLines(EDGES)
      for (let i = 0; i < BATCHES; i++)
        await twin.run(
          Array.from({ length: 50 }, () => commands.next()),
          alike,
        )
    } finally {
      await twin.close()
    }
  })
}

test.run()
