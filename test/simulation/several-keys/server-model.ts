/**
 * One server, as a model of the commands that the clients send. Each command for several keys is
 * made of commands for one key, so the model can tell which keys a request writes, and how.
 *
 * Streams are lists without IDs. `UNCHANGED key value` stands for a `WATCH` and the read after it.
 */

export type Command = readonly [name: string, ...words: string[]]
/** An error is a string that begins with `-`. */
export type Reply = string | number | null | readonly Reply[]
export type Values = ReadonlyMap<string, string | readonly string[]>

type Call = (...command: Command) => Reply

interface Script {
  readonly lua: string
  readonly run: (call: Call, keys: readonly [string, string, string], argument: string) => Reply
}

/** A script has one argument. The names of the keys that it does not declare come before it. */
const PROLOGUE = `local K, A, call = {unpack(KEYS)}, ARGV[#ARGV], redis.call
  for i = 1, #ARGV - 1 do K[#K + 1] = ARGV[i] end `

export const SCRIPTS = {
  read: {
    lua: `${PROLOGUE}return {call('GET', K[1]), call('GET', K[2])}`,
    run: (call, [a, b]) => [call('GET', a), call('GET', b)],
  },
  shift: {
    lua: `${PROLOGUE}local old = call('GET', K[1]) call('SET', K[1], A) call('SET', K[2], old or A) return old`,
    run: (call, [a, b], value) => {
      const old = call('GET', a)
      call('SET', a, value)
      call('SET', b, String(old ?? value))
      return old
    },
  },
  take: {
    lua: `${PROLOGUE}local item = call('LPOP', K[1]) if item then call('RPUSH', K[2], item) end return {item, call('INCRBY', K[3], A)}`,
    run: (call, [from, to, counter], amount) => {
      const item = call('LPOP', from)
      if (item !== null) call('RPUSH', to, String(item))
      return [item, call('INCRBY', counter, amount)]
    },
  },
  stopped: {
    lua: `${PROLOGUE}call('SET', K[1], A) call('DEL', K[2]) return string.rep('x', 2^30)`,
    run: () => null,
  },
} as const satisfies Record<string, Script>
export type ScriptName = keyof typeof SCRIPTS

const READS: ReadonlySet<string> = new Set(['GET', 'MGET', 'EXISTS', 'LRANGE', 'XREAD', 'UNCHANGED'])
export const NO_SUCH_KEY = '-ERR no such key'

export function isRead([name, script]: Command): boolean {
  return READS.has(name) || (name === 'EVAL' && script === 'read')
}

/** Whether a write for one key replaces the whole value. */
export function replaces([name]: Command): boolean {
  return name === 'SET' || name === 'DEL'
}

export function keysOf([name, ...words]: Command): string[] {
  if (name === 'MGET' || name === 'EXISTS') return words
  if (name === 'MSET' || name === 'MSETNX') return words.filter((_, i) => i % 2 === 0)
  if (name === 'XREAD') return words.slice(1, (words.length + 1) / 2)
  if (name === 'EVAL') return words.slice(2, -1)
  return words.slice(0, name === 'RENAME' || name === 'LMOVE' ? 2 : 1)
}

/** The keys whose whole value a command may replace by another one. */
export function keysSetBy(command: Command): string[] {
  const [name, script] = command
  if (name === 'RENAME') return keysOf(command).slice(1)
  return name.includes('SET') || (name === 'EVAL' && script === 'shift') ? keysOf(command) : []
}

export class ServerModel {
  readonly values: Map<string, string | readonly string[]>
  /** The writes so far, each for one key. An `LPOP` has the item that it took. */
  readonly writes: { readonly command: Command; readonly popped: string | undefined }[] = []

  constructor(values: Values) {
    this.values = new Map(values)
  }

  /** `EVAL` has the name of a script in place of its text. */
  readonly call: Call = (...command) => {
    const { call, values } = this
    const [name, first = '', second = ''] = command
    const keys = keysOf(command)
    switch (name) {
      case 'GET':
        return values.get(first) ?? null
      case 'LRANGE':
        return this.#items(first)
      case 'UNCHANGED':
        return (values.get(first) ?? '') === second ? 'OK' : 'changed'
      case 'MGET':
        return keys.map((key) => call('GET', key))
      case 'EXISTS':
        return keys.filter((key) => values.has(key)).length
      case 'XREAD': {
        const found = keys.filter((key) => values.has(key))
        return found.length === 0 ? null : found.map((key) => [key, this.#items(key)])
      }
      case 'MSET':
        for (const [i, key] of keys.entries()) call('SET', key, command[2 * i + 2] as string)
        return 'OK'
      case 'MSETNX':
        if (keys.some((key) => values.has(key))) return 0
        call('MSET', ...command.slice(1))
        return 1
      case 'RENAME':
        if (!values.has(first)) return NO_SUCH_KEY
        call('SET', second, values.get(first) as string)
        call('DEL', first)
        return 'OK'
      case 'LMOVE': {
        const item = call('LPOP', first)
        if (item !== null) call('RPUSH', second, String(item))
        return item
      }
      case 'EVAL':
        return (SCRIPTS[first as ScriptName] as Script).run(call, keys as never, command.at(-1) as string)
      default:
        return this.#write(command)
    }
  }

  #write(command: Command): Reply {
    const { values } = this
    const [name, key = '', word = '', option] = command
    const old = values.get(key) ?? null
    if (old === null && name === 'LPOP') return null
    this.writes.push({ command, popped: name === 'LPOP' ? old?.[0] : undefined })
    switch (name) {
      case 'SET':
        values.set(key, word)
        return option === 'GET' ? old : 'OK'
      case 'DEL':
        return Number(values.delete(key))
      case 'INCR':
      case 'INCRBY': {
        const sum = Number(old) + Number(word || 1)
        values.set(key, String(sum))
        return sum
      }
      case 'RPUSH':
      case 'XADD': {
        const items = [...this.#items(key), command.at(-1) as string]
        values.set(key, items)
        return name === 'XADD' ? 'ID' : items.length
      }
      case 'LPOP': {
        const [item = null, ...rest] = this.#items(key)
        if (rest.length === 0) values.delete(key)
        else values.set(key, rest)
        return item
      }
      default:
        throw new Error(`the model has no command ${name}`)
    }
  }

  #items(key: string): readonly string[] {
    return (this.values.get(key) ?? []) as readonly string[]
  }
}
