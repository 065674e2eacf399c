/** EXPORT, a command of Jackdaw for backups: the entries of all databases, page by page. */

import { forEachInSlices } from '../../../../lib/time-slice.ts'
import { type Entry, isCollection, NEVER, ValueKind } from '../../../../model/entry.ts'
import { clientKey, databaseOf } from '../../../../model/stored-key.ts'
import { tagNames } from '../../../../model/tags.ts'
import { ReplyError } from '../../wire/reply-error.ts'
import type { ReplyWriter } from '../../wire/reply-writer.ts'
import { cursorArgument } from '../arguments/scan-options.ts'
import { finishWithError, NO_KEY } from '../builders.ts'
import type { Call, CommandRow } from '../command.ts'
import { NO_PERMISSION } from '../permissions.ts'
import { dumpValue } from './rdb-value.ts'

/** As PTTL replies. */
const NO_EXPIRY = -1

function runExport(call: Call): void {
  const { session, cache } = call
  // A backup without the keys that the user may not read would look complete.
  if (session.user?.readsAllKeys !== true) throw new ReplyError(NO_PERMISSION.key(''))
  const cursor = cursorArgument(call.args, 1)
  const later = call.later()
  cache.exportSlots(cursor, (error, page) => {
    if (error !== null) return finishWithError(later, error)
    const { entries, cursor: next } = page
    later.reply.array(2)
    later.reply.text(String(next))
    later.reply.array(entries.length)
    const write = (entry: Entry): boolean => {
      writeEntry(later.reply, entry, cache.nowMs)
      return true
    }
    forEachInSlices(session.server.clock, entries, write, () => later.finish())
  })
}

function writeEntry(reply: ReplyWriter, entry: Entry, nowMs: number): void {
  const { kind, value, valueStart, valueEnd, expiresAtMs } = entry
  const key = entry.keyBytes()
  const tags = tagNames(entry)
  reply.array(5 + tags.length)
  reply.integer(databaseOf(key, 0))
  reply.bulk(clientKey(key))
  reply.text(isCollection(kind) ? 'dump' : kind === ValueKind.Json ? 'json' : 'string')
  if (isCollection(kind)) reply.bulk(dumpValue(entry))
  else reply.bulk(value, valueStart, valueEnd)
  reply.integer(expiresAtMs === NEVER ? NO_EXPIRY : Math.max(0, Math.ceil(expiresAtMs - nowMs)))
  for (const tag of tags) reply.bulk(tag)
}

export const EXPORT_COMMAND: CommandRow = {
  name: 'EXPORT',
  arity: 2,
  flags: ['readonly'],
  keys: NO_KEY,
  group: 'server',
  categories: ['keyspace', 'dangerous'],
  summary:
    'Returns the next cursor and a page of the entries of all databases: database, key, kind (`string`, `json` or `dump`), value (that of DUMP for collections), remaining TTL in ms (-1: no expiry), and any tags. The user must be allowed to read all keys.',
  since: '0.1.0',
  complexity: 'O(1) for a call, O(N) for all.',
  syntax: 'cursor',
  action: { kind: 'direct', run: runExport },
}
