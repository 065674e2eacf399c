/**
 * SORT: returns or stores the sorted elements of a list, set or sorted set.
 *
 * Patterns after BY and GET name further keys: `*` stands for the element. Such keys must be in the
 * slot of the sorted key, unless this member has all slots. Texts are compared by their bytes.
 */
import type { Execute } from '../../../cache/cache.ts'
import { Flag, Op, Operation } from '../../../cache/operation.ts'
import { Collection, HashCommand, ListCommand, MAX_RESULT_BYTES, writeString } from '../../../collections/index.ts'
import { ByteWriter } from '../../../lib/bytes.ts'
import { CacheError, ERRORS } from '../../../model/errors.ts'
import { ValueKind } from '../../../model/item.ts'
import { EventCode } from '../../../model/key-event.ts'
import { slotIn } from '../../../model/slot.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import { parseDouble } from '../arguments/double-argument.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { ONE_KEY, on, reads } from '../builders.ts'
import type { AtomicCommand, CommandRow } from '../command.ts'
import { prepareStrings, resultsOf, storeCollection } from './actions.ts'

const OTHER_SLOT =
  'ERR BY and GET options of SORT denied in cluster mode when keys formed by the pattern may be in different slots. ' +
  'The option unshardedDatabases allows them.'
const NOT_A_NUMBER = "ERR One or more scores can't be converted into double"

const SORTED_KINDS: readonly ValueKind[] = [ValueKind.List, ValueKind.Set, ValueKind.SortedSet]
const collection = new Collection()

interface Options {
  by: string | null
  readonly get: string[]
  /** The index of the argument with the destination of STORE, or 0 without that option. */
  storeAt: number
  isAlpha: boolean
  isDescending: boolean
  start: number
  /** The count of the option LIMIT. A negative count selects all elements. */
  count: number
}

function optionsOf(args: Arguments, mayStore: boolean): Options {
  const options: Options = { by: null, get: [], storeAt: 0, isAlpha: false, isDescending: false, start: 0, count: -1 }
  for (let i = 2; i < args.count; i++) {
    const following = args.count - i - 1
    if (args.is(i, 'ASC')) options.isDescending = false
    else if (args.is(i, 'DESC')) options.isDescending = true
    else if (args.is(i, 'ALPHA')) options.isAlpha = true
    else if (args.is(i, 'LIMIT') && following >= 2) {
      options.start = Number(integerArgument(args, ++i))
      options.count = Number(integerArgument(args, ++i))
    } else if (args.is(i, 'STORE') && following >= 1 && mayStore) options.storeAt = ++i
    else if (args.is(i, 'BY') && following >= 1) options.by = args.text(++i, 'latin1')
    else if (args.is(i, 'GET') && following >= 1) options.get.push(args.text(++i, 'latin1'))
    else throw new ReplyError(SYNTAX_ERROR)
  }
  return options
}

/** Returns the value that a BY or GET pattern yields for an element. The strings are latin1. */
type Lookup = (element: string) => string | null

/** Returns the lookup for a BY or GET pattern. It reads a key, or with `->` a field of a hash. */
function lookupOf(pattern: string, args: Arguments, execute: Execute, mayRead: (key: Buffer) => boolean): Lookup {
  if (pattern === '#') return (element) => element
  const star = pattern.indexOf('*')
  if (star < 0) return () => null
  const arrow = pattern.indexOf('->', star + 1)
  const field = arrow < 0 ? '' : pattern.slice(arrow + 2)
  const rest = pattern.slice(star + 1, field === '' ? undefined : arrow)
  return (element) => {
    const key = Buffer.from(pattern.slice(0, star) + element + rest, 'latin1')
    if (!mayRead(key)) throw new ReplyError(OTHER_SLOT)
    try {
      const operation = new Operation().reset(Op.Get).setKey(key)
      if (field === '') return execute(operation).entry?.valueBytes().toString('latin1') ?? null
      const outcome = execute(
        prepareStrings(args, operation, 1, HashCommand.Get, Buffer.from(field, 'latin1')).setKey(key),
      )
      const { isNull, buffer, start, end } = resultsOf(outcome).next()
      return isNull ? null : buffer.toString('latin1', start, end)
    } catch (error) {
      // As in Redis, a key with the wrong type for the pattern is treated as missing.
      if (error instanceof CacheError && error.code !== 'CROSS_SLOT') return null
      throw error
    }
  }
}

/** Opens the collection to sort. A missing key is an empty list. */
function sourceOf(args: Arguments, execute: Execute): Collection {
  const operation = on(new Operation(), Op.Get, args, 1)
  operation.flags = Flag.AnyType
  const { entry } = execute(operation)
  if (entry === null) return collection.create(ValueKind.List)
  if (!SORTED_KINDS.includes(entry.kind)) throw new CacheError('WRONG_TYPE', ERRORS.WRONG_TYPE.meaning)
  return collection.open(entry.value, entry.valueStart, entry.valueEnd)
}

/** Returns the elements at the positions `[from, to)`. */
function elementsOf({ buffer, items }: Collection, from: number, to: number): string[] {
  const elements: string[] = []
  for (let more = from < to && items.seek(from); more && from + elements.length < to; more = items.next())
    elements.push(buffer.toString('latin1', items.keyStart, items.keyEnd))
  return elements
}

function compare<T extends string | number>(one: T, other: T): number {
  return one < other ? -1 : one > other ? 1 : 0
}

/**
 * Sorts the elements of SORT by their weights. `weightOf` returns the weight of an element as text.
 * Weights are compared as strings if `isAlpha` is true, and as numbers otherwise.
 */
function inOrder(elements: readonly string[], isAlpha: boolean, weightOf: Lookup): string[] {
  const weighed = elements.map((element) => {
    const text = weightOf(element)
    // Prefix each existing weight with `+`, so that a missing weight (the empty string) sorts
    // before all others, even before an empty value.
    return { element, weight: isAlpha ? (text === null ? '' : `+${text}`) : numberOf(text ?? '') }
  })
  weighed.sort((one, other) => compare(one.weight, other.weight) || (isAlpha ? 0 : compare(one.element, other.element)))
  return weighed.map(({ element }) => element)
}

function numberOf(text: string): number {
  const value = text === '' ? 0 : parseDouble(Buffer.from(text, 'latin1'), 0, text.length)
  if (value === null) throw new ReplyError(NOT_A_NUMBER)
  return value
}

function sorts(mayStore: boolean): AtomicCommand['run'] {
  return (args, execute, reply, cache) => {
    const { by, get, storeAt, isAlpha, isDescending, start, count } = optionsOf(args, mayStore)
    const slotOf = (key: Buffer): number => slotIn(cache.database, key)
    const slot = slotOf(args.bytes(1))
    const isOneSlot = storeAt === 0 || slotOf(args.bytes(storeAt)) === slot
    const mayRead = (key: Buffer): boolean => cache.cluster.alone || (isOneSlot && slotOf(key) === slot)
    let bytes = 0
    const lookup = (pattern: string): Lookup => {
      const find = lookupOf(pattern, args, execute, mayRead)
      return (element) => {
        const found = find(element)
        bytes += found?.length ?? 0
        if (bytes > MAX_RESULT_BYTES) throw new CacheError('MESSAGE_TOO_LARGE', ERRORS.MESSAGE_TOO_LARGE.meaning)
        return found
      }
    }
    const source = sourceOf(args, execute)
    const { length } = source
    const first = Math.min(length, Math.max(start, 0))
    const end = count < 0 ? length : Math.min(length, first + count)
    const [from, to] = isDescending ? [length - end, length - first] : [first, end]
    const isConstant = by !== null && !by.includes('*')
    const weightOf: Lookup = by === null || isConstant ? (element) => element : lookup(by)
    const chosen =
      isConstant && source.kind !== ValueKind.Set
        ? elementsOf(source, from, to)
        : inOrder(elementsOf(source, 0, length), isAlpha || isConstant, weightOf).slice(from, to)
    if (isDescending) chosen.reverse()
    const lookups = get.map(lookup)
    const values = lookups.length === 0 ? chosen : chosen.flatMap((element) => lookups.map((lookup) => lookup(element)))
    if (storeAt === 0) {
      reply.array(values.length)
      for (const value of values) {
        if (value === null) reply.nil()
        else reply.bulk(Buffer.from(value, 'latin1'))
      }
      return
    }
    const strings = new ByteWriter()
    for (const value of values) writeString(strings, Buffer.from(value ?? '', 'latin1'))
    reply.integer(storeCollection(execute, args, storeAt, ListCommand.PushRight, strings.view(), EventCode.SortStore))
  }
}

const SYNTAX = 'key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] [ALPHA]'

export const SORT_COMMANDS: readonly CommandRow[] = [
  {
    name: 'SORT',
    arity: -2,
    flags: ['write', 'denyoom', 'movablekeys'],
    keys: reads(ONE_KEY),
    sorts: true,
    group: 'generic',
    categories: ['set', 'sortedset', 'list', 'dangerous'],
    summary:
      'Returns or stores the elements of a list, set or sorted set in order: by their value, or by that of other keys.',
    since: '1.0.0',
    complexity: 'O(N log N) with the number of elements.',
    syntax: `${SYNTAX} [STORE destination]`,
    action: { kind: 'atomic', run: sorts(true) },
  },
  {
    name: 'SORT_RO',
    arity: -2,
    flags: ['readonly', 'movablekeys'],
    keys: reads(ONE_KEY),
    sorts: true,
    group: 'generic',
    categories: ['set', 'sortedset', 'list', 'dangerous'],
    summary: 'Same as `SORT`, without `STORE`.',
    since: '7.0.0',
    complexity: 'O(N log N) with the number of elements.',
    syntax: SYNTAX,
    action: { kind: 'atomic', run: sorts(false) },
  },
]
