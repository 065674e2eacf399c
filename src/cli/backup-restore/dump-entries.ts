/** Reads entries in any format that `import` accepts: an export, or an RDB file of Redis. */

import { UsageError } from '../exit-code.ts'
import { decompressed, peek } from './backup-files.ts'
import { boundedLines } from './bounded-lines.ts'
import { type DumpEntry, readDumpLine } from './dump-line.ts'
import type { OnLoss } from './losses.ts'
import { isRdb, RDB_MAGIC_BYTES, readRdb } from './rdb-file.ts'

/**
 * Limit for one line of an export. The largest value has 48 MiB, and JSON escaping may need six
 * characters for each byte.
 */
const MAX_LINE_BYTES = 300 * 1024 * 1024

/**
 * Yields the entries of the input. At a malformed line or a missing end mark, throws `UsageError`
 * after yielding the earlier entries. An input without any line is an error too. `onLoss` is called
 * for data in an RDB file that is not an entry, such as functions.
 */
export async function* readEntries(
  input: AsyncIterable<Buffer>,
  onLoss: OnLoss,
): AsyncGenerator<DumpEntry, void, undefined> {
  const { first, chunks } = await peek(decompressed(input), RDB_MAGIC_BYTES)
  if (isRdb(first)) yield* readRdb(chunks, onLoss)
  else yield* readExport(chunks)
}

async function* readExport(chunks: AsyncIterable<Buffer>): AsyncGenerator<DumpEntry, void, undefined> {
  let entries = 0
  let hasBegun = false
  let isEmpty = true
  for await (const { text, number } of boundedLines(chunks, MAX_LINE_BYTES)) {
    if (text.trim() === '') continue
    isEmpty = false
    const line = readDumpLine(text)
    if (typeof line === 'string') throw new UsageError(`line ${number}: ${line}`)
    if (!('export' in line)) {
      entries++
      yield line
      continue
    }
    const isBegin = line.export === 'begin'
    if (isBegin === hasBegun || (!isBegin && line.entries !== entries))
      throw new UsageError(`line ${number}: a part of the export is missing before it`)
    hasBegun = isBegin
    entries = 0
  }
  if (isEmpty) throw new UsageError('the input is empty: the export has failed, or `kubectl exec` lacks -i')
  if (hasBegun) throw new UsageError('the end of the export is missing: it was interrupted and is incomplete')
}
