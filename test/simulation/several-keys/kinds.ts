/**
 * The kinds of requests, and the commands that each one stands for. Values are unique, so a reply
 * tells which write it has seen. Amounts are powers of two, so a sum tells which ones it contains.
 */
import { type Random, randomBelow, sample } from '../../../src/lib/random.ts'
import { pick } from '../../support/pick.ts'
import type { Command, ScriptName } from './server-model.ts'

/** How a request is sent. `watch` watches and reads the key of the first command before `MULTI`. */
export type Way = 'command' | 'multi' | 'watch' | '/set' | '/get' | '/multi-exec'

/** The keys of one history, and random commands for them. */
export class Commands {
  readonly #random: Random
  readonly #strings: readonly string[]
  readonly #lists: readonly [string, string]
  readonly #streams: readonly [string, string]
  readonly #counter: string
  #values = 0
  #amounts = 0
  /** The same pairs each time, as a load generator sends them. */
  readonly repeatedPairs: Command

  /** With a hash tag in `suffix`, all keys are in one slot. */
  constructor(random: Random, suffix: string) {
    this.#random = random
    this.#strings = ['a', 'b', 'c'].slice(0, 2 + randomBelow(random, 2)).map((name) => name + suffix)
    this.#lists = [`p${suffix}`, `q${suffix}`]
    this.#streams = [`x${suffix}`, `y${suffix}`]
    this.#counter = `n${suffix}`
    this.repeatedPairs = this.pairs('MSET')
  }

  /** Gives most keys a value, so that a lost write differs from an evicted one. */
  first(): Command[] {
    const strings = this.#strings.filter(() => this.#random.next() < 0.85)
    return [
      ...strings.map((key): Command => ['SET', key, this.#value()]),
      ...[0, 0, 1].map((i): Command => ['RPUSH', this.#lists[i] as string, this.#value()]),
    ]
  }

  /** Reads each key. */
  last(): Command[] {
    return [
      ...[...this.#strings, this.#counter].map((key): Command => ['GET', key]),
      ...this.#lists.map((key): Command => ['LRANGE', key, '0', '-1']),
      ...this.#streams.map((key): Command => ['XREAD', 'STREAMS', key, '0']),
    ]
  }

  /** At least two, in random order. */
  strings(): string[] {
    return sample(this.#random, this.#strings, 2 + randomBelow(this.#random, this.#strings.length - 1))
  }

  get(): Command {
    return ['GET', pick(this.#random, this.#strings)]
  }

  set(): Command {
    return ['SET', pick(this.#random, this.#strings), this.#value()]
  }

  del(): Command {
    return ['DEL', pick(this.#random, this.#strings)]
  }

  pairs(name: 'MSET' | 'MSETNX'): Command {
    const value = this.#value()
    return [name, ...this.strings().flatMap((key) => [key, value])]
  }

  rename(): Command {
    return ['RENAME', ...this.strings().slice(0, 2)]
  }

  move(): Command {
    return ['LMOVE', ...sample(this.#random, this.#lists, 2), 'LEFT', 'RIGHT']
  }

  /** A write for one key that must not run twice. */
  change(): Command {
    const list = pick(this.#random, this.#lists)
    return pick<() => Command>(this.#random, [
      () => ['INCR', this.#counter],
      () => ['INCRBY', this.#counter, this.#amount()],
      () => ['RPUSH', list, this.#value()],
      () => ['LPOP', list],
      () => [...this.set(), 'GET'],
    ])()
  }

  read(): Command {
    return pick(this.#random, this.last())
  }

  add(): Command[] {
    const value = this.#value()
    return sample(this.#random, this.#streams, 2).map((key) => ['XADD', key, '*', 'field', value])
  }

  readStreams(): Command {
    return ['XREAD', 'STREAMS', ...sample(this.#random, this.#streams, 2), '0', '0']
  }

  /** The script declares at most this many of its keys. */
  script(declared: number, name = pick<ScriptName>(this.#random, ['read', 'shift', 'take'])): Command {
    const words =
      name === 'take'
        ? [...sample(this.#random, this.#lists, 2), this.#counter, this.#amount()]
        : [...this.strings().slice(0, 2), this.#value()]
    return ['EVAL', name, String(Math.min(declared, words.length - 1)), ...words]
  }

  /** A script that writes, and is then stopped at its memory limit. */
  stoppedScript(): Command {
    return this.script(randomBelow(this.#random, 3), 'stopped')
  }

  /** Two to four commands, of which at least two write. */
  transaction(): Command[] {
    const write = (): Command => (this.#random.next() < 0.3 ? this.set() : this.change())
    const others = [() => this.read(), () => this.pairs('MSET'), () => this.move(), () => this.del(), write]
    const more = Array.from({ length: randomBelow(this.#random, 3) }, () => pick(this.#random, others)())
    return [write(), ...more, write()]
  }

  #value(): string {
    return `v${++this.#values}`
  }

  /** Leaves the low bits to `INCR`. */
  #amount(): string {
    return String(2 ** (5 + (this.#amounts++ % 40)))
  }
}

const gets = (of: Commands): Command[] => of.strings().map((key) => ['GET', key])

export const KINDS = {
  get: ['command', (of) => [of.read()]],
  'get-string': ['command', (of) => [of.get()]],
  set: ['command', (of) => [of.set()]],
  del: ['command', (of) => [of.del()]],
  change: ['command', (of) => [of.change()]],
  xadd: ['command', (of) => of.add().slice(1)],
  mget: ['command', (of) => [['MGET', ...of.strings()]]],
  exists: ['command', (of) => [['EXISTS', ...of.strings()]]],
  mset: ['command', (of) => [of.pairs('MSET')]],
  msetnx: ['command', (of) => [of.pairs('MSETNX')]],
  rename: ['command', (of) => [of.rename()]],
  lmove: ['command', (of) => [of.move()]],
  xread: ['command', (of) => [of.readStreams()]],
  script: ['command', (of) => [of.script(3)]],
  'finding-script': ['command', (of) => [of.script(1)]],
  'stopped-script': ['command', (of) => [of.stoppedScript()]],
  'keyless-script': ['command', (of) => [of.script(0)]],
  'exec-get': ['multi', gets],
  'exec-read': ['multi', (of) => [of.read(), of.read(), of.read()]],
  'exec-write': ['multi', (of) => of.transaction()],
  'exec-xadd': ['multi', (of) => of.add()],
  'exec-script': ['multi', (of) => [of.change(), of.script(3), of.set()]],
  'exec-finding-script': ['multi', (of) => [of.change(), of.script(1), of.set()]],
  'exec-stopped-script': ['multi', (of) => [of.change(), of.stoppedScript(), of.set()]],
  'exec-keyless-script': ['multi', (of) => [of.change(), of.script(0), of.set()]],
  watch: ['watch', (of) => [of.get(), ...of.transaction()]],
  'post-set': ['/set', (of) => [of.pairs('MSET')]],
  'post-same': ['/set', (of) => [of.repeatedPairs]],
  'post-get': ['/get', (of) => [['MGET', ...of.strings()]]],
  'post-exec-get': ['/multi-exec', gets],
  'post-exec-write': ['/multi-exec', (of) => of.transaction()],
} as const satisfies Record<string, readonly [Way, (of: Commands) => Command[]]>
export type Kind = keyof typeof KINDS

/** Kinds that use the same keys. A history takes a few kinds of one mix, so that they meet. */
export const MIXES: readonly (readonly Kind[])[] = [
  ['get-string', 'set', 'del', 'mset', 'rename', 'finding-script', 'exec-write', 'mget'],
  ['set', 'mget', 'exec-get', 'post-get', 'post-exec-get'],
  ['set', 'mset', 'post-set', 'post-same', 'mget', 'post-get', 'exec-get'],
  ['set', 'del', 'exists', 'msetnx', 'rename', 'mset'],
  ['xadd', 'exec-xadd', 'xread'],
  ['change', 'lmove', 'exec-write', 'post-exec-write', 'exec-read', 'watch', 'get'],
  ['change', 'set', 'script', 'keyless-script', 'exec-script', 'exec-keyless-script', 'exec-read', 'exec-get'],
  ['change', 'mset', 'finding-script', 'exec-finding-script', 'stopped-script', 'exec-stopped-script', 'exec-read'],
  Object.keys(KINDS) as Kind[],
]
