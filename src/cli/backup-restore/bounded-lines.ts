/**
 * Splits a stream of bytes into lines of limited length, so that a file without line ends does not
 * fill the memory.
 */
import { isUtf8 } from 'node:buffer'
import { UsageError } from '../exit-code.ts'

export interface Line {
  /** Valid UTF-8, without the line feed. */
  readonly bytes: Buffer
  /** The line number, counted from 1. */
  readonly number: number
}

const LF = 0x0a
/** Some Windows tools write a byte order mark at the start of a file. */
const BYTE_ORDER_MARK = Buffer.from('\ufeff')

/**
 * Yields the lines of each chunk of a stream. The caller must read them before it asks for more.
 * Reading throws `UsageError` at a line that exceeds `maxBytes` or is not UTF-8. The last line
 * needs no line end.
 */
export async function* boundedLines(
  stream: AsyncIterable<Buffer>,
  maxBytes: number,
): AsyncGenerator<Iterable<Line>, void, undefined> {
  let pieces: Buffer[] = []
  let pending = 0
  let number = 0
  const finish = (): Line => {
    const bytes = pieces.length === 1 ? (pieces[0] as Buffer) : Buffer.concat(pieces)
    pieces = []
    pending = 0
    number++
    if (!isUtf8(bytes)) throw new UsageError(`line ${number}: not UTF-8`)
    const hasMark = number === 1 && BYTE_ORDER_MARK.equals(bytes.subarray(0, BYTE_ORDER_MARK.length))
    return { bytes: hasMark ? bytes.subarray(BYTE_ORDER_MARK.length) : bytes, number }
  }
  function* linesOf(chunk: Buffer): Generator<Line, void, undefined> {
    let at = 0
    while (at < chunk.length) {
      const end = chunk.indexOf(LF, at)
      const piece = chunk.subarray(at, end === -1 ? chunk.length : end)
      pending += piece.length
      if (pending > maxBytes) throw new UsageError(`line ${number + 1}: longer than ${maxBytes} bytes`)
      pieces.push(piece)
      if (end === -1) break
      yield finish()
      at = end + 1
    }
  }
  for await (const chunk of stream) yield linesOf(chunk)
  if (pending > 0) yield [finish()]
}
