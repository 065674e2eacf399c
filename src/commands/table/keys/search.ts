/**
 * SEARCH: keys by prefix and suffix, in byte order, in pages. A command of Jackdaw with the
 * semantics and cursors of `GET /search`.
 */
import { type Bytes, NO_BYTES } from '../../../lib/bytes.ts'
import { cursorAfter, keyOfCursor } from '../../../requests/search-cursor.ts'
import type { Arguments } from '../../arguments.ts'
import { INVALID_CURSOR, ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { finishWithError, NO_KEY } from '../builders.ts'
import type { Call, CommandRow } from '../command.ts'
import { NO_PERMISSION } from '../permissions.ts'
import { listKeys } from './key-listing.ts'

const DEFAULT_LIMIT = 1000
const MAX_LIMIT = 10_000
/** A page of SEARCH ends when it has this many bytes, even if it has fewer keys than LIMIT. */
const MAX_PAGE_BYTES = 4 * 1024 * 1024

interface Search {
  readonly prefix: Bytes
  readonly suffix: Bytes
  readonly limit: number
  readonly after: Bytes | null
  readonly values: boolean
}

function searchOf(args: Arguments, maxKeyBytes: number): Search {
  let prefix: Bytes = NO_BYTES
  let suffix: Bytes = NO_BYTES
  let limit = DEFAULT_LIMIT
  let after: Bytes | null = null
  let values = false
  for (let i = 1; i < args.count; i += 2) {
    if (args.is(i, 'VALUES')) {
      values = true
      i--
      continue
    }
    if (i + 1 === args.count) throw new ReplyError(SYNTAX_ERROR)
    if (args.is(i, 'PREFIX')) prefix = args.bytes(i + 1)
    else if (args.is(i, 'SUFFIX')) suffix = args.bytes(i + 1)
    else if (args.is(i, 'LIMIT')) limit = limitArgument(args, i + 1)
    else if (args.is(i, 'CURSOR')) after = cursorArgument(args, i + 1, maxKeyBytes)
    else throw new ReplyError(SYNTAX_ERROR)
  }
  return { prefix, suffix, limit, after, values }
}

function limitArgument(args: Arguments, i: number): number {
  const limit = integerArgument(args, i)
  if (limit < 1 || limit > MAX_LIMIT) throw new ReplyError(`ERR LIMIT must be between 1 and ${MAX_LIMIT}`)
  return Number(limit)
}

/**
 * Parses the cursor of SEARCH. An empty cursor starts at the first key. The last page returns an
 * empty cursor too, so a client's loop can start and end with the same value.
 */
function cursorArgument(args: Arguments, i: number, maxKeyBytes: number): Buffer | null {
  if (args.length(i) === 0) return null
  if (args.length(i) > Math.ceil((maxKeyBytes * 4) / 3)) throw new ReplyError(INVALID_CURSOR)
  const key = keyOfCursor(args.text(i, 'latin1'))
  if (key === null) throw new ReplyError(INVALID_CURSOR)
  return key
}

function runSearch(call: Call): void {
  const { maxKeyBytes } = call.cache.limits
  if (searchOf(call.args, maxKeyBytes).values && !call.session.user?.mayRun('get'))
    throw new ReplyError(NO_PERMISSION.command('get'))
  const later = call.later()
  const { prefix, suffix, limit, after, values } = searchOf(later.args, maxKeyBytes)
  listKeys(
    call,
    { query: { prefix, suffix, after, values, limit }, matches: () => true, maxKeys: limit, maxBytes: MAX_PAGE_BYTES },
    (error, keys) => {
      if (error !== null) return finishWithError(later, error)
      later.reply.array(2)
      later.reply.text(keys.more && keys.last !== null ? cursorAfter(keys.last) : '')
      keys.write(later.reply)
      later.finish()
    },
  )
}

export const SEARCH: CommandRow = {
  name: 'SEARCH',
  arity: -1,
  flags: ['readonly'],
  keys: NO_KEY,
  group: 'search',
  summary:
    'Returns a cursor for the next page (empty at the end) and the keys with a prefix and a suffix, in byte order. With VALUES, each key is followed by its value.',
  since: '0.1.0',
  complexity:
    'O(N) in the number of keys that have the prefix or, if they are fewer, the suffix. Does not block other clients.',
  syntax: '[PREFIX prefix] [SUFFIX suffix] [LIMIT count] [CURSOR cursor] [VALUES]',
  action: { kind: 'direct', run: runSearch },
}
