/** Random commands on lists: replies must be equal to those of redis-server. */

import { suite } from 'uvu'
import { type Random, randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { pick } from '../support/pick.ts'
import type { Argument } from '../support/raw-resp.ts'
import { compareWithRedis } from '../support/redis-twin.ts'
import { missing, skipIf } from '../support/skip.ts'

const KEYS = ['a', 'b', 'c', 'd']
const COMMANDS = 30_000
/** The lists grow and shrink in turns of this length. */
const PHASE = 3000

class ListCommands {
  readonly #random: Random
  #made = 0

  constructor(random: Random) {
    this.#random = random
  }

  next(): Argument[] {
    const grows = Math.floor(this.#made++ / PHASE) % 2 === 0
    const key = pick(this.#random, KEYS)
    switch (this.#below(20)) {
      case 0:
      case 1:
      case 2:
      case 3:
        return grows
          ? [pick(this.#random, ['LPUSH', 'RPUSH']), key, ...this.#elements(30)]
          : [pick(this.#random, ['LPOP', 'RPOP']), key, this.#number(60)]
      case 4:
        return [pick(this.#random, ['LPUSH', 'RPUSH', 'LPUSHX', 'RPUSHX']), key, ...this.#elements(3)]
      case 5:
        return [pick(this.#random, ['LPOP', 'RPOP']), key]
      case 6:
        return [pick(this.#random, ['LPOP', 'RPOP']), key, this.#number(6)]
      case 7:
        return ['LLEN', key]
      case 8:
        return ['LINDEX', key, this.#position()]
      case 9:
      case 10:
        return ['LRANGE', key, this.#position(), this.#position()]
      case 11:
        return ['LSET', key, this.#position(), this.#element()]
      case 12:
      case 13:
        return ['LINSERT', key, pick(this.#random, ['BEFORE', 'after']), this.#element(), this.#element()]
      case 14:
        return ['LREM', key, String(this.#below(7) - 3), this.#element()]
      case 15:
        return grows
          ? ['LTRIM', key, this.#number(5), `-${this.#number(5)}`]
          : ['LTRIM', key, this.#position(), this.#position()]
      case 16:
        return ['LPOS', key, this.#element(), ...this.#options()]
      case 17:
        return this.#below(2) === 0
          ? ['RPOPLPUSH', key, pick(this.#random, KEYS)]
          : ['LMOVE', key, pick(this.#random, KEYS), this.#side(), this.#side()]
      case 18:
        return [
          'LMPOP',
          pick(this.#random, ['1', '2', '2', '3', '0']),
          key,
          pick(this.#random, KEYS),
          this.#side(),
          'COUNT',
          this.#number(8),
        ]
      default:
        return this.#below(50) === 0
          ? [pick(this.#random, ['DEL', 'SET']), key, ...this.#elements(1)]
          : ['LRANGE', key, '0', '-1']
    }
  }

  #side(): string {
    return pick(this.#random, ['LEFT', 'right'])
  }

  #options(): string[] {
    const options: string[] = []
    if (this.#below(2) === 0) options.push('RANK', String(this.#below(9) - 4))
    if (this.#below(2) === 0) options.push('COUNT', String(this.#below(5) - 1))
    if (this.#below(3) === 0) options.push('MAXLEN', pick(this.#random, ['0', '1', '10', '300', '-1', 'x']))
    return options
  }

  #elements(most: number): string[] {
    return Array.from({ length: 1 + this.#below(most) }, () => this.#element())
  }

  /** Often one of a few. */
  #element(): string {
    if (this.#below(3) > 0) return String(this.#below(20))
    const length = this.#below(100) === 0 ? this.#below(10_000) : this.#below(300)
    return String.fromCharCode(0x61 + this.#below(3)).repeat(length)
  }

  #position(): string {
    return String(pick(this.#random, [this.#below(10), this.#below(2000)]) * pick(this.#random, [1, -1]))
  }

  #number(limit: number): string {
    return String(this.#below(limit))
  }

  #below(limit: number): number {
    return randomBelow(this.#random, limit)
  }
}

const test = skipIf(missing('redis-server'), suite('lists: differential'))

for (const seed of [1, 2]) {
  test(`replies to random commands match Redis, with seed ${seed}`, async () => {
    const commands = new ListCommands(new SeededRandom(seed))
    await compareWithRedis(COMMANDS, () => commands.next())
  })
}

test.run()
