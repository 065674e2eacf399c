/**
 * The commands that clients send, and a model of them: what each one returns and leaves behind.
 *
 * Values name their origin. Request n sets a counter to n million, and increments add 1. It pushes
 * the element `en`, or sets the field `fn`.
 */
import { Condition, ExpiryMode, Op, type Operation, type Outcome } from '../../../../src/cache/operation.ts'
import {
  HashCommand,
  ListCommand,
  putString,
  StringReader,
  showAsJson,
  stringBytes,
} from '../../../../src/collections/index.ts'
import { type Entry, isCollection, ValueKind } from '../../../../src/model/entry.ts'
import { operationOf } from '../../../support/operations.ts'

export type KeyType = 'counter' | 'list' | 'hash'

/** The number of a counter, the elements of a list, or the sorted fields of a hash. */
export type Content = readonly string[]

export interface Command {
  readonly name: string
  /** `replace`: the result does not depend on the old value. `derive`: it does. */
  readonly effect: 'read' | 'replace' | 'derive'
  /** The element or field that the command removes. */
  readonly item?: string
  operation(key: string, n: number): Operation
  /** The content afterwards: `null` for a missing key, `undefined` if nothing is written. */
  apply(before: Content | null, n: number): Content | null | undefined
  /** The strings of the response. Default: none. */
  reply?(before: Content | null): Content
}

const SET_FACTOR = 1_000_000
/** Longer than any run and any step of a clock. */
const TTL_MS = 86_400_000
/** So large that replicas soon get changes instead of whole values. */
const FIELD_VALUE = 'v'.repeat(100)

const whole = (before: Content | null): Content => before ?? []
const unchanged = (): undefined => undefined
const incremented = (before: Content | null): Content => [String(Number(before?.[0] ?? 0) + 1)]

const GET: Command = {
  name: 'GET',
  effect: 'read',
  operation: (key) => operationOf(Op.Get, key),
  apply: unchanged,
  reply: whole,
}
export const SET: Command = {
  name: 'SET',
  effect: 'replace',
  operation: (key, n) => operationOf(Op.Set, key, String(n * SET_FACTOR)),
  apply: (_, n) => [String(n * SET_FACTOR)],
}
const SET_NX: Command = {
  name: 'SET NX',
  effect: 'derive',
  operation: (key, n) => operationOf(Op.Set, key, String(n * SET_FACTOR), { condition: Condition.IfAbsent }),
  apply: (before, n) => (before === null ? [String(n * SET_FACTOR)] : undefined),
}
const INCR: Command = {
  name: 'INCR',
  effect: 'derive',
  operation: (key) => operationOf(Op.Increment, key, '1'),
  apply: incremented,
  reply: incremented,
}
export const DEL: Command = {
  name: 'DEL',
  effect: 'replace',
  operation: (key) => operationOf(Op.Delete, key),
  apply: () => null,
}
const EXPIRE: Command = {
  name: 'EXPIRE',
  effect: 'derive',
  operation: (key) => operationOf(Op.Expire, key, '', { expiry: ExpiryMode.In, expiryMs: TTL_MS }),
  apply: (before) => before ?? undefined,
}
const LRANGE: Command = {
  name: 'LRANGE',
  effect: 'read',
  operation: (key) => operationOf(Op.ReadCollection, key, encode(ListCommand.Range, '0', '-1')),
  apply: unchanged,
  reply: whole,
}
const RPUSH: Command = {
  name: 'RPUSH',
  effect: 'derive',
  operation: (key, n) => operationOf(Op.WriteCollection, key, encode(ListCommand.PushRight, `e${n}`)),
  apply: (before, n) => [...whole(before), `e${n}`],
}
export const LPOP: Command = {
  name: 'LPOP',
  effect: 'derive',
  operation: (key) => operationOf(Op.WriteCollection, key, encode(ListCommand.PopLeft)),
  apply: (before) => (before === null ? undefined : before.length === 1 ? null : before.slice(1)),
  reply: (before) => whole(before).slice(0, 1),
}
const HGETALL: Command = {
  name: 'HGETALL',
  effect: 'read',
  operation: (key) => operationOf(Op.ReadCollection, key, encode(HashCommand.All)),
  apply: unchanged,
  reply: whole,
}
const HSET: Command = {
  name: 'HSET',
  effect: 'derive',
  operation: (key, n) => operationOf(Op.WriteCollection, key, encode(HashCommand.Set, `f${n}`, FIELD_VALUE)),
  apply: (before, n) => [...whole(before), `f${n}`].sort(),
}

/** LREM or HDEL of one item. The item or the whole key may be missing. */
export function removalOf(type: 'list' | 'hash', item: string): Command {
  const command = type === 'list' ? encode(ListCommand.Remove, '0', item) : encode(HashCommand.Delete, item)
  return {
    name: `${type === 'list' ? 'LREM' : 'HDEL'} ${item}`,
    effect: 'derive',
    item,
    operation: (key) => operationOf(Op.WriteCollection, key, command),
    apply: (before) => {
      if (before === null || !before.includes(item)) return undefined
      return before.length === 1 ? null : before.filter((other) => other !== item)
    },
  }
}

/** By type: its read, its first write, and all commands as often as clients send them. */
export const COMMANDS: Readonly<Record<KeyType, { read: Command; first: Command; mix: readonly Command[] }>> = {
  counter: { read: GET, first: SET, mix: [GET, GET, GET, SET, SET, DEL, DEL, INCR, INCR, INCR, EXPIRE, SET_NX] },
  list: { read: LRANGE, first: RPUSH, mix: [LRANGE, LRANGE, RPUSH, RPUSH, RPUSH, RPUSH, LPOP, LPOP, DEL, EXPIRE] },
  hash: { read: HGETALL, first: HSET, mix: [HGETALL, HGETALL, HSET, HSET, HSET, HSET, DEL, EXPIRE] },
}

/** The number of the SET that has written this content. */
export function originOf(content: Content | null): number {
  return Number(content?.[0]) / SET_FACTOR
}

export function contentOf(entry: Entry): Content | null {
  if (entry.tombstone) return null
  if (!isCollection(entry.kind)) return [entry.valueBytes().toString()]
  const shown = entry.copy()
  showAsJson(shown)
  const json = JSON.parse(shown.valueBytes().toString()) as string[]
  return entry.kind === ValueKind.Hash ? Object.keys(json).sort() : json
}

/** The strings of a response, in the form of `Command.reply`. */
export function replyOf(type: KeyType, { entry }: Outcome): Content {
  if (entry === null) return []
  if (type === 'counter') return [entry.valueBytes().toString()]
  const reader = new StringReader(entry.value, entry.valueStart, entry.valueEnd)
  const strings: string[] = []
  while (reader.hasMore) {
    const { buffer, isNull, start, end } = reader.next()
    if (!isNull) strings.push(buffer.toString('latin1', start, end))
  }
  return type === 'hash' ? strings.filter((one) => one !== FIELD_VALUE).sort() : strings
}

/** A command of a collection. Each character of the strings is one byte. */
function encode(code: number, ...strings: readonly string[]): Buffer {
  const command = Buffer.alloc(1 + strings.reduce((sum, { length }) => sum + stringBytes(length), 0), code)
  let at = 1
  for (const string of strings) at = putString(command, at, Buffer.from(string, 'latin1'), 0, string.length)
  return command
}
