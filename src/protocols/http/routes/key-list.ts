/**
 * Key list for the console: the first keys with a prefix and a suffix, with their types and times
 * to live, and how many there are. The search ends after `MAX_COUNTED_KEYS` keys, so that its cost
 * has a limit.
 */

import { isUtf8 } from 'node:buffer'
import { WRITES } from '../../../access/index.ts'
import type { ScanPage, ScanQuery } from '../../../cache/cache.ts'
import { promised } from '../../../cache/promises.ts'
import { type Entry, NEVER } from '../../../model/entry.ts'
import { shownType } from '../../../requests/explain-key.ts'
import type { KeyList, ListedKey } from '../../../requests/key-facts.ts'
import { cursorAfter } from '../../../requests/search-cursor.ts'
import type { Exchange } from '../exchange.ts'
import { JSON_TYPE } from '../request/media-type.ts'

const MAX_COUNTED_KEYS = 10_000

/**
 * Responds with the first `limit` keys that match `query`, and with the number of matches. `nowMs`
 * is the cluster time, from which the remaining TTLs are computed.
 */
export async function sendKeyList(
  exchange: Exchange,
  query: Omit<ScanQuery, 'values'>,
  limit: number,
  nowMs: number,
): Promise<void> {
  const scan = exchange.cache.scan({ ...query, values: false })
  const shown: ListedKey[] = []
  let count = 0
  const add = (entry: Entry): void => {
    count++
    if (shown.length === limit) return
    const key = entry.keyBytes()
    // A key that is not UTF-8 is counted but not listed, because a JSON string cannot hold it.
    if (!isUtf8(key)) return
    const { kind, expiresAtMs } = entry
    shown.push({
      key: key.toString(),
      type: shownType(kind),
      expiresInMs: expiresAtMs === NEVER ? null : expiresAtMs - nowMs,
    })
  }
  let isComplete = false
  try {
    for (;;) {
      const page = await promised<ScanPage>((done) => scan.next(done))
      for (const entry of page.entries) add(entry)
      isComplete = page.done
      if (isComplete || count >= MAX_COUNTED_KEYS || exchange.gone) break
      await new Promise<void>((resolve) => exchange.context.clock.soon(resolve))
    }
  } finally {
    scan.close()
  }
  const last = shown.at(-1)
  const hasMore = count > shown.length || !isComplete
  const { user } = exchange.cache
  const list: KeyList = {
    keys: shown,
    count,
    isComplete,
    cursor: hasMore && last !== undefined ? cursorAfter(Buffer.from(last.key)) : null,
    mayWrite: user.mayRun('set') && (user.writesAllKeys || shown.some(({ key }) => user.mayWrite(Buffer.from(key)))),
    mayCreate: user.mayRun('set') && user.rules.keys.some(({ access }) => (access & WRITES) !== 0),
    databases: query.after == null ? await exchange.cache.sizes() : [],
  }
  exchange.send(200, JSON_TYPE, JSON.stringify(list))
}
