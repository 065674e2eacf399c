/** Reads entries in any format that `import` accepts: an export, or an RDB file of Redis. */
import { crc32 } from 'node:zlib'
import { UsageError } from '../exit-code.ts'
import { boundedLines } from './bounded-lines.ts'
import { decompressed, peek } from './compression.ts'
import { type DumpEntry, readDumpLine } from './dump-line.ts'
import type { OnLoss } from './losses.ts'
import { isRdb, RDB_MAGIC_BYTES, readRdb } from './rdb-file.ts'

/**
 * Limit for one line of an export. The largest value has 48 MiB, and JSON escaping may need six
 * characters for each byte.
 */
const MAX_LINE_BYTES = 300 * 1024 * 1024
/** An append-only file without a base begins with a command, in the Redis protocol. */
const COMMANDS = /^\*\d+\r\n\$/

/**
 * Yields the entries of the input. At a malformed line, a missing end mark or a wrong checksum,
 * throws `UsageError` after yielding the earlier entries. An input without any line is an error
 * too. `onLoss` is called for data in an RDB file that is not an entry, such as functions.
 */
export async function* readEntries(
  input: AsyncIterable<Buffer>,
  onLoss: OnLoss,
): AsyncGenerator<DumpEntry, void, undefined> {
  const { first, chunks } = await peek(decompressed(input), RDB_MAGIC_BYTES)
  if (COMMANDS.test(first.toString('latin1', 0, RDB_MAGIC_BYTES)))
    throw new UsageError('this is an append-only file of Redis: run SAVE on the server, and import its dump.rdb')
  if (isRdb(first)) yield* readRdb(chunks, onLoss)
  else yield* readExport(chunks)
}

async function* readExport(chunks: AsyncIterable<Buffer>): AsyncGenerator<DumpEntry, void, undefined> {
  let entries = 0
  let hasBegun = false
  let isEmpty = true
  let needsSum = false
  let sum = 0
  for await (const { text, number } of boundedLines(chunks, MAX_LINE_BYTES)) {
    if (text.trim() === '') continue
    isEmpty = false
    const line = readDumpLine(text)
    if (typeof line === 'string') throw new UsageError(`line ${number}: ${line}`)
    if (!('export' in line)) {
      entries++
      sum = addLine(text, sum)
      yield line
      continue
    }
    const isBegin = line.export === 'begin'
    if (isBegin === hasBegun || (!isBegin && line.entries !== entries))
      throw new UsageError(`line ${number}: a part of the export is missing before it`)
    if (isBegin) {
      needsSum = line.checksum === 'crc32'
      sum = addLine(text, 0)
    } else if ((needsSum || line.crc32 !== undefined) && line.crc32 !== sum)
      throw new UsageError(`line ${number}: the checksum is wrong, so the export is damaged or was edited`)
    hasBegun = isBegin
    entries = 0
  }
  if (isEmpty) throw new UsageError('the input is empty: the export has failed, or `kubectl exec` lacks -i')
  if (hasBegun) throw new UsageError('the end of the export is missing: it was interrupted and is incomplete')
}

/** Adds a line to a checksum, without the white space that editors and Windows put around it. */
function addLine(text: string, sum: number): number {
  return crc32('\n', crc32(text.trim(), sum))
}
