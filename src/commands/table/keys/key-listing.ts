/**
 * KeyList: collects keys in byte order for KEYS and SEARCH, with their values if they are wanted.
 *
 * The keys are stored as encoded bulk strings to save memory, and the size of the list is limited.
 * Other clients are served between two pages and, if the filter is slow, within a page. The listing
 * ends if the connection breaks, or if it takes long and the client has closed its side.
 */
import type { User } from '../../../access/index.ts'
import type { ScanQuery } from '../../../cache/cache.ts'
import { ABANDONED, isAbandoned } from '../../../cache/requester.ts'
import { showAsJson } from '../../../collections/index.ts'
import { type Bytes, ByteWriter } from '../../../lib/bytes.ts'
import { forEachInSlices } from '../../../lib/time-slice.ts'
import type { Entry } from '../../../model/entry.ts'
import type { CacheError, Done } from '../../../model/errors.ts'
import { scanWithRoom } from '../../../requests/scan-with-room.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import type { Call } from '../command.ts'

const LINE_END = Buffer.from('\r\n', 'latin1')

interface KeyWalkOptions {
  readonly query: ScanQuery
  /** Returns `null` if a pattern is too costly to decide. That ends the listing. */
  readonly matches: (entry: Entry) => boolean | null
  readonly maxKeys: number
  readonly maxBytes: number
}

class KeyList {
  readonly #values: boolean
  readonly #bulks = new ByteWriter()
  /** The last key in the list. It is the cursor from which the next page continues. */
  last: Buffer | null = null
  count = 0
  /** True if the listing stopped at a limit, and more keys match. */
  more = false
  /** True if the listing stopped because `matches` returned `null`. */
  isUndecided = false
  /** Set if the listing stopped at a collection that is too large to show. */
  refusal: CacheError | null = null

  /** If `values` is true, each key in the list is followed by its value. */
  constructor(values: boolean) {
    this.#values = values
  }

  get bytes(): number {
    return this.#bulks.length
  }

  add(entry: Entry): void {
    this.#bulk(entry.key, entry.keyStart, entry.keyEnd)
    if (this.#values) {
      this.refusal = showAsJson(entry)
      if (this.refusal === null) this.#bulk(entry.value, entry.valueStart, entry.valueEnd)
    }
    this.last = entry.keyBytes()
    this.count++
  }

  write(reply: ReplyWriter): void {
    reply.array(this.#values ? this.count * 2 : this.count)
    reply.raw(this.#bulks.view())
  }

  #bulk(bytes: Bytes, start: number, end: number): void {
    this.#bulks
      .raw(Buffer.from(`$${end - start}\r\n`, 'latin1'))
      .raw(bytes, start, end)
      .raw(LINE_END)
  }
}

/**
 * Returns a filter that accepts only the keys that the user may read. Commands that list keys use
 * it to hide all other keys, which Redis does not do.
 */
export function readableBy(user: User | null): (entry: Pick<Entry, 'key' | 'keyStart' | 'keyEnd'>) => boolean {
  if (user?.readsAllKeys === true) return () => true
  return ({ key, keyStart, keyEnd }) => user?.mayRead(key, keyStart, keyEnd) === true
}

/**
 * Returns a visitor that adds an entry to `keys` if it matches and the user may read it. The
 * visitor returns false to stop the listing when `maxKeys` or `maxBytes` is reached.
 */
function gatherer(
  keys: KeyList,
  user: User | null,
  { matches, maxKeys, maxBytes }: Omit<KeyWalkOptions, 'query'>,
): (entry: Entry) => boolean {
  const mayRead = readableBy(user)
  return (entry) => {
    const isMatch = matches(entry)
    if (isMatch === false || !mayRead(entry)) return true
    keys.isUndecided = isMatch === null
    if (keys.isUndecided) return false
    keys.more = keys.count >= maxKeys || keys.bytes >= maxBytes
    if (!keys.more) keys.add(entry)
    return !keys.more && keys.refusal === null
  }
}

/**
 * Lists the matching keys among those that this member stores (`Cache.local`), without yielding to
 * the event loop. The list is valid until the next write.
 */
export function listLocalKeys(
  { cache, session }: Pick<Call, 'cache' | 'session'>,
  prefix: Buffer,
  options: Omit<KeyWalkOptions, 'query'>,
): KeyList {
  const keys = new KeyList(false)
  cache.local.visit(prefix, gatherer(keys, session.user, options))
  return keys
}

/**
 * Lists the matching keys of the cluster, and passes them to `done` when the listing is complete or
 * has reached a limit. `done` is not called if the connection breaks.
 */
export function listKeys(
  { cache, session }: Pick<Call, 'cache' | 'session'>,
  options: KeyWalkOptions,
  done: Done<KeyList>,
): void {
  const { clock } = session
  const startMs = clock.now()
  const keys = new KeyList(options.query.values)
  const scan = scanWithRoom(cache, options.query, session.room, session.timing, () => keys.bytes)
  const gather = gatherer(keys, session.user, options)

  function end(error: CacheError | null): void {
    scan.close()
    if (error === null) done(null, keys)
    else done(error, null)
  }

  function next(): void {
    if (session.control.ended && !session.mustFinish) {
      scan.close()
      return
    }
    scan.next((error, page) => {
      if (error !== null) {
        end(error)
        return
      }
      forEachInSlices(clock, page.entries, gather, () => {
        if (keys.more || keys.isUndecided || keys.refusal !== null || page.done) end(keys.refusal)
        else if (isAbandoned({ requester: session }, clock.now() - startMs)) end(ABANDONED)
        else clock.soon(next)
      })
    })
  }

  next()
}
