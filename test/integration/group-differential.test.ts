/**
 * Random commands on consumer groups: replies must be equal to those of valkey-server. Without it,
 * redis-server 7.0 is compared, except for the reports and consumers that later versions changed.
 */
import { suite } from 'uvu'
import { type Random, randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { pick } from '../support/pick.ts'
import type { Argument } from '../support/raw-resp.ts'
import { RedisTwin } from '../support/redis-twin.ts'
import { findProgram, missing, skipIf } from '../support/skip.ts'

const PROGRAM = findProgram('valkey-server') === null ? 'redis-server' : 'valkey-server'
const BATCHES = 300
/** The streams and their pending entries grow and shrink in turns of this length. */
const PHASE = 2500
/** Entries are idle for a moment or, after a claim with IDLE, for much longer than this. */
const LONG_MS = 1_000_000

class GroupCommands {
  readonly #random: Random
  #made = 0

  constructor(random: Random) {
    this.#random = random
  }

  next(): Argument[] {
    for (;;) {
      const words = this.#line().trim().split(/ +/)
      if (isCompared(words.join(' '))) return words
    }
  }

  #line(): string {
    const grows = Math.floor(this.#made++ / PHASE) % 2 === 0
    const one = (...choices: (string | number)[]): string => String(pick(this.#random, choices))
    const key = one('a', 'a', 'a', 'b')
    const group = one('g', 'g', 'g', 'h', 'long'.repeat(70))
    const consumer = one('c', 'd', 'e', 'long'.repeat(70))
    const count = one('', 'COUNT 1', 'COUNT 3', 'COUNT 40')
    const ids = (most: number): string => Array.from({ length: 1 + this.#below(most) }, () => this.#id()).join(' ')
    const position = `${one('$', '0', this.#id(), this.#id())} ${one('', '', `ENTRIESREAD ${this.#below(500)}`)}`
    const range = `${one('-', this.#id(), `(${this.#id()}`)} ${one('+', this.#id())} ${one(0, 2, 50)}`
    const idle = one(0, 0, LONG_MS)
    switch (this.#below(24)) {
      case 0:
      case 1:
      case 2:
        return `XREADGROUP GROUP ${group} ${consumer} ${count} ${one('', '', '', 'NOACK')} STREAMS ${key} >`
      case 3:
        return `XREADGROUP ${count} GROUP ${group} ${consumer} STREAMS a b ${one('>', 0)} ${one('>', this.#id())}`
      case 4:
      case 5:
        return `XACK ${key} ${group} ${ids(grows ? 3 : 100)}`
      case 6:
        return `XPENDING ${key} ${group} ${one('', range, `${range} ${consumer}`, `IDLE ${idle} ${range}`)}`
      case 7:
      case 8: {
        const option = (): string =>
          one('', 'FORCE', 'JUSTID', `IDLE ${5 * LONG_MS}`, 'TIME 5', 'RETRYCOUNT 7', `LASTID ${this.#id()}`)
        return `XCLAIM ${key} ${group} ${consumer} ${idle} ${ids(12)} ${option()} ${option()}`
      }
      case 9:
        return `XAUTOCLAIM ${key} ${group} ${consumer} ${idle} ${one('-', this.#id())} ${count} ${one('', 'JUSTID')}`
      case 10:
        return `XINFO ${one(`GROUPS ${key}`, `CONSUMERS ${key} ${group}`, `STREAM ${key} ${one('', `FULL ${count}`)}`)}`
      case 11:
        return `XGROUP ${one(`CREATE ${key} ${group} ${position} ${one('', 'MKSTREAM')}`, `CREATECONSUMER ${key} ${group} ${consumer}`)}`
      case 12:
        if (grows || this.#below(4) > 0) return `XREAD STREAMS ${key} ${this.#id()}`
        return one(
          `XGROUP SETID ${key} ${group} ${position}`,
          `XGROUP DELCONSUMER ${key} ${group} ${consumer}`,
          `XGROUP DESTROY ${key} ${group}`,
          `XSETID ${key} ${this.#id()} ${one('', `ENTRIESADDED ${this.#below(3000)}`, `MAXDELETEDID ${this.#id()}`)}`,
          one('DEL b', 'COPY b a REPLACE'),
        )
      case 13:
        return grows ? `XLEN ${key}` : one(`XDEL ${key} ${ids(8)}`, `XTRIM a MAXLEN ${this.#below(200)}`)
      default:
        return `XADD ${key} ${this.#nowMs}-* field ${'x'.repeat(1 + this.#below(60))}`
    }
  }

  get #nowMs(): number {
    return 1000 + (this.#made >> 2)
  }

  #id(): string {
    return `${this.#nowMs - this.#below(pick(this.#random, [10, 60, 700]))}-${this.#below(4) >> 1}`
  }

  #below(limit: number): number {
    return randomBelow(this.#random, limit)
  }
}

const EDGES = `XGROUP CREATE s g $
XGROUP DESTROY s g
XGROUP CREATE s g x MKSTREAM
XGROUP CREATE s g 0 MKSTREAM ENTRIESREAD -2
XGROUP CREATE s g 0 MKSTREAM
XGROUP CREATE s g 0
XGROUP CREATE s h 0 OTHER
XGROUP SETID s h 0
XGROUP SETID s g +
XGROUP SETID s g -
XGROUP SETID s g 0 MKSTREAM
XGROUP DELCONSUMER s h c
XGROUP DESTROY s h
XINFO STREAM s
XINFO STREAM s FULL COUNT
XINFO STREAM none
XINFO GROUPS none
XREAD STREAMS s +
XADD s 1 a b
XREADGROUP GROUP g c STREAMS s none > >
XREADGROUP GROUP g c STREAMS s $
XREADGROUP GROUP g c STREAMS s +
XREADGROUP GROUP g c STREAMS s x
XREADGROUP COUNT 1 BLOCK 1 STREAMS s >
XREADGROUP GROUP STREAMS STREAMS STREAMS s >
XREAD GROUP g c STREAMS s 0
XREAD NOACK STREAMS s 0
XREAD STREAMS s >
XREAD COUNT 5 STREAMS s none + +
XREAD BLOCK 0 STREAMS s +
XREADGROUP GROUP g c BLOCK 0 STREAMS s 0
XREADGROUP GROUP g c BLOCK 0 STREAMS s >
XREADGROUP GROUP g c BLOCK 1 STREAMS s >
COMMAND GETKEYS XREADGROUP GROUP STREAMS c NOACK COUNT 1 STREAMS a b 0 0
XACK s g 1 x
XACK s h 1
XACK none g 1
XPENDING s g -
XPENDING s g IDLE 1 - +
XPENDING s g - + x
XPENDING s g - + -1
XPENDING s g - + 1 nobody
XPENDING none g
XCLAIM s g d x 1
XCLAIM s g d 0 1 OTHER
XCLAIM s g d 0 1 IDLE x
XCLAIM s g d 0 1 TIME x
XCLAIM s g d 0 1 RETRYCOUNT x
XCLAIM s g d -1 1 1 1
XAUTOCLAIM s g c x 0
XAUTOCLAIM s g c 0 0 COUNT 0
XAUTOCLAIM s g c 0 0 COUNT 8000000000000000000
XAUTOCLAIM s g c 0 0 OTHER
XSETID s 0
XSETID s 5 ENTRIESADDED 0
XSETID s 5 ENTRIESADDED -1
XSETID s 5 MAXDELETEDID 6
XSETID s 5 OTHER 1
XSETID none 5
MULTI
XADD s 9 a b
XREADGROUP GROUP g c BLOCK 0 STREAMS s >
XREADGROUP GROUP g c BLOCK 0 STREAMS s >
EXEC
XDEL s 9
XREADGROUP GROUP g c STREAMS s 0
EVAL return(redis.call('xpending',KEYS[1],'g')) 1 s
SET string 1
XGROUP CREATE string g 0 MKSTREAM
XREADGROUP GROUP g c STREAMS string >
XACK string g 1
XINFO STREAM string`

function isCompared(line: string): boolean {
  return PROGRAM === 'valkey-server' || !/^(XINFO|XSETID|XGROUP CREATECONSUMER|XREAD.* \+$)/.test(line)
}

/**
 * Without times, and without the numbers that depend on the encoding. Valkey counts trimmed entries
 * as lag, so that is only compared for the stream that is never trimmed.
 */
function masked([name, , key]: readonly Argument[], reply: Buffer): string {
  const whole = reply.toString('latin1')
  const text = key === 'a' ? whole.replace(/lag\r\n.*/g, '') : whole
  if (name === 'XPENDING') return text.replace(/:\d+(\r\n:\d+)/g, ':time$1')
  return text.replace(/((idle|inactive|radix-tree-\w+)\r\n):\d+/g, '$1').replace(/:\d{13}/g, ':time')
}

const test = skipIf(missing(PROGRAM), suite(`consumer groups: differential with ${PROGRAM}`))

for (const protocol of [2, 3] as const) {
  test(`replies to random commands and to wrong ones match, in RESP${protocol}`, async () => {
    const commands = new GroupCommands(new SeededRandom(protocol))
    const twin = await RedisTwin.start(protocol, PROGRAM)
    try {
      await twin.runLines(EDGES.split('\n').filter(isCompared).join('\n'), alike)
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

function alike(command: readonly Argument[], wanted: Buffer, answered: Buffer): boolean {
  return masked(command, wanted) === masked(command, answered)
}

test.run()
