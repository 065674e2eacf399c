/**
 * The input of an import. A checksum comes last, so a file is read twice: first to check it, and
 * then to store its entries. A pipe can be read only once, so its damage is found only after the
 * earlier entries were stored.
 */
import { createReadStream, fstatSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { UsageError } from '../exit-code.ts'
import { type Progress, startProgress } from '../progress.ts'
import type { Terminal } from '../terminal.ts'
import { readEntries } from './dump-entries.ts'
import type { DumpEntry } from './dump-line.ts'
import type { OnLoss } from './losses.ts'

const STDIN = 0
const CHUNK_BYTES = 1024 * 1024

/**
 * Yields the entries of the file at `path`, or else of stdin, in groups, and shows the progress.
 * Throws `UsageError` if the input is damaged: for a file before the first entry, even if it is
 * stdin.
 */
export async function* readSource(
  path: string | undefined,
  terminal: Terminal,
  onLoss: OnLoss,
): AsyncGenerator<readonly DumpEntry[], void, undefined> {
  // Both passes use one descriptor, because a new backup can replace the file meanwhile.
  await using file = path === undefined ? null : await open(path)
  const stats = fstatSync(file?.fd ?? STDIN)
  const options = { autoClose: false, highWaterMark: CHUNK_BYTES }
  let input: AsyncIterable<Buffer> = file?.createReadStream(options) ?? (terminal.input as AsyncIterable<Buffer>)
  if (stats.isFile()) {
    const bytes = await check(input, startProgress(terminal, stats.size, 'bytes checked'))
    // The check has begun in the middle of stdin if a password came first.
    const rest = { ...options, start: Math.max(0, stats.size - bytes) }
    input = file?.createReadStream(rest) ?? createReadStream('', { ...rest, fd: STDIN })
  }
  const progress = startProgress(terminal, stats.isFile() ? stats.size : null, 'bytes')
  let hasEntries = false
  try {
    for await (const entries of readEntries(counted(input, progress.update), onLoss)) {
      hasEntries = true
      yield entries
    }
  } catch (error) {
    throw hasEntries ? explained(error, 'The imported entries may be incomplete or wrong') : error
  } finally {
    progress.stop()
  }
}

/** Reads the whole input, and returns its size. Throws `UsageError` if it is damaged. */
async function check(input: AsyncIterable<Buffer>, progress: Progress): Promise<number> {
  let size = 0
  const chunks = counted(input, (bytes) => {
    size = bytes
    progress.update(bytes)
  })
  try {
    for await (const _ of readEntries(chunks, () => {}));
  } catch (error) {
    throw explained(error, 'Nothing was stored')
  } finally {
    progress.stop()
  }
  return size
}

async function* counted(
  input: AsyncIterable<Buffer>,
  onRead: (bytes: number) => void,
): AsyncGenerator<Buffer, void, undefined> {
  let bytes = 0
  for await (const chunk of input) {
    bytes += chunk.length
    onRead(bytes)
    yield chunk
  }
}

function explained(error: unknown, consequence: string): unknown {
  return error instanceof UsageError ? new UsageError(`${error.message}. ${consequence}`) : error
}
