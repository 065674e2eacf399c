/** Reads entries in any format that `import` accepts: an export, or an RDB file of Redis. */
import { crc32 } from 'node:zlib'
import { UsageError } from '../exit-code.ts'
import { boundedLines, type Line } from './bounded-lines.ts'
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
const LINE_END = Buffer.from('\n')
const SPACE = 0x20

/**
 * Yields the entries of the input in groups, because an `await` costs as much as reading a small
 * entry. No group is empty. At a malformed line, a missing end mark or a wrong checksum, throws
 * `UsageError` after yielding the earlier entries. An input without any line is an error too.
 * `onLoss` is called for data in an RDB file that is not an entry, such as functions.
 */
export async function* readEntries(
  input: AsyncIterable<Buffer>,
  onLoss: OnLoss,
): AsyncGenerator<readonly DumpEntry[], void, undefined> {
  const { first, chunks } = await peek(decompressed(input), RDB_MAGIC_BYTES)
  if (COMMANDS.test(first.toString('latin1', 0, RDB_MAGIC_BYTES)))
    throw new UsageError('this is an append-only file of Redis: run SAVE on the server, and import its dump.rdb')
  if (isRdb(first)) for await (const entry of readRdb(chunks, onLoss)) yield [entry]
  else yield* readExport(chunks)
}

async function* readExport(chunks: AsyncIterable<Buffer>): AsyncGenerator<readonly DumpEntry[], void, undefined> {
  let entries = 0
  let hasBegun = false
  let isEmpty = true
  let needsSum = false
  let sum = 0
  const read = ({ bytes, number }: Line, group: DumpEntry[]): void => {
    const line = readDumpLine(bytes)
    if (typeof line === 'string') {
      if (bytes.toString().trim() === '') return
      throw new UsageError(`line ${number}: ${line}`)
    }
    isEmpty = false
    if (!('export' in line)) {
      entries++
      sum = addLine(bytes, sum)
      group.push(line)
      return
    }
    const isBegin = line.export === 'begin'
    if (isBegin === hasBegun || (!isBegin && line.entries !== entries))
      throw new UsageError(`line ${number}: a part of the export is missing before it`)
    if (isBegin) {
      needsSum = line.checksum === 'crc32'
      sum = addLine(bytes, 0)
    } else if ((needsSum || line.crc32 !== undefined) && line.crc32 !== sum)
      throw new UsageError(`line ${number}: the checksum is wrong, so the export is damaged or was edited`)
    hasBegun = isBegin
    entries = 0
  }
  for await (const lines of boundedLines(chunks, MAX_LINE_BYTES)) {
    const group: DumpEntry[] = []
    try {
      for (const line of lines) read(line, group)
    } finally {
      if (group.length > 0) yield group
    }
  }
  if (isEmpty) throw new UsageError('the input is empty: the export has failed, or `kubectl exec` lacks -i')
  if (hasBegun) throw new UsageError('the end of the export is missing: it was interrupted and is incomplete')
}

/**
 * Adds a line of valid JSON to a checksum, without the white space that editors and Windows put
 * around it.
 */
function addLine(line: Buffer, sum: number): number {
  let [start, end] = [0, line.length]
  while ((line[start] as number) <= SPACE) start++
  while ((line[end - 1] as number) <= SPACE) end--
  return crc32(LINE_END, crc32(end - start === line.length ? line : line.subarray(start, end), sum))
}
