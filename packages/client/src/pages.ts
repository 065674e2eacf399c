/**
 * Iterates over the results of SEARCH and SCAN, one page per request, after validating the options.
 */

import { checkObject, checkWhole } from './options.ts'
import { pageOf } from './reply-shape.ts'
import type { Argument } from './resp.ts'
import { type CallOptions, READ, type Sender } from './sender.ts'

export interface WalkOptions extends CallOptions {
  /**
   * Number of keys per page. Default 1,000. A search uses at most 10,000. `timeoutMs` applies to
   * each page.
   */
  readonly pageSize?: number | undefined
}

export interface SearchOptions extends WalkOptions {
  readonly prefix?: string | Uint8Array | undefined
  readonly suffix?: string | Uint8Array | undefined
  /**
   * Returns only keys that sort after this key. To get the next page, pass the last key of the
   * previous result. An empty value starts at the first key, even if that is the empty key.
   */
  readonly after?: string | Uint8Array | undefined
  /** The maximum number of keys that the whole search returns. */
  readonly limit?: number | undefined
}

export interface KeysOptions extends WalkOptions {
  /** A glob pattern as in Redis (`user:*`, `h?llo`, `[ab]*`). Default: all keys. */
  readonly match?: string | Uint8Array | undefined
}

const PAGE_SIZE = 1000
const MAX_PAGE_SIZE = 100_000
/** Maximum page size of a search on the server. */
const MAX_SEARCH_PAGE = 10_000

/** Yields the keys of each page. With `values`, each key is followed by its value. */
export async function* search(
  sender: Sender,
  options: SearchOptions,
  values: boolean,
): AsyncGenerator<Buffer[], void, undefined> {
  const { prefix, suffix, after, limit = Number.MAX_SAFE_INTEGER, pageSize = PAGE_SIZE, ...call } = checkObject(options)
  let left = checkWhole('limit', limit, 0, Number.MAX_SAFE_INTEGER)
  const most = Math.min(checkWhole('pageSize', pageSize, 1, MAX_PAGE_SIZE), MAX_SEARCH_PAGE)
  const words: Argument[] = ['SEARCH']
  if (prefix !== undefined) words.push('PREFIX', prefix)
  if (suffix !== undefined) words.push('SUFFIX', suffix)
  if (values) words.push('VALUES')
  const itemsPerKey = values ? 2 : 1
  // The cursor of SEARCH is the key after which the page starts, encoded in base64url.
  let from: Argument[] = after === undefined ? [] : ['CURSOR', Buffer.from(after).toString('base64url')]
  while (left > 0) {
    const page = pageOf(await sender.one([...words, 'LIMIT', Math.min(left, most), ...from], READ, call))
    yield page.items.slice(0, left * itemsPerKey)
    left -= page.items.length / itemsPerKey
    if (page.cursor === '') return
    from = ['CURSOR', page.cursor]
  }
}

/** Yields the keys of each page. */
export async function* scan(sender: Sender, options: KeysOptions): AsyncGenerator<Buffer[], void, undefined> {
  const { match, pageSize = PAGE_SIZE, ...call } = checkObject(options)
  checkWhole('pageSize', pageSize, 1, MAX_PAGE_SIZE)
  const pattern: Argument[] = match === undefined ? [] : ['MATCH', match]
  let cursor = '0'
  do {
    const page = pageOf(await sender.one(['SCAN', cursor, ...pattern, 'COUNT', pageSize], READ, call))
    yield page.items
    cursor = page.cursor
  } while (cursor !== '0')
}
