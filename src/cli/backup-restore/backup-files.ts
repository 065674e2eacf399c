/**
 * Backup files. The extension of a file selects its compression: `.zst` or `.gz`. Reading
 * recognises both by their first bytes. In a folder, each backup is a file whose name has its time.
 *
 * A cache that has lost its entries needs its last backup most. So an export without entries never
 * takes the place of one with entries.
 */
import { createReadStream, createWriteStream } from 'node:fs'
import { readdir, rename, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { type Duplex, Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createGunzip, createGzip, createZstdCompress, createZstdDecompress } from 'node:zlib'
import { UsageError } from '../exit-code.ts'
import { writeDumpMark } from './dump-line.ts'

const NAME = /^jackdaw-\d{8}T\d{6}Z\.jsonl\.zst$/
const PARTIAL = '.partial'
/** An export contains all cached values, so only the file's owner may read it. */
const FILE_MODE = 0o600
const GZIP = Buffer.of(0x1f, 0x8b)
const ZSTD = Buffer.of(0x28, 0xb5, 0x2f, 0xfd)
const EMPTY_EXPORT = Buffer.from(writeDumpMark({ export: 'begin' }) + writeDumpMark({ export: 'end', entries: 0 }))

export async function isFolder(path: string): Promise<boolean> {
  return (await stat(path).catch(() => null))?.isDirectory() === true
}

/**
 * Writes to a temporary file and renames it, so that `path` never contains a partial export. Throws
 * `UsageError` if the export has no entries, unlike the file `previous`.
 */
export async function writeWhole(path: string, lines: AsyncIterable<string>, previous: string = path): Promise<void> {
  const partial = path + PARTIAL
  const compressor = path.endsWith('.zst') ? [createZstdCompress()] : path.endsWith('.gz') ? [createGzip()] : []
  try {
    // Remove a temporary file from an earlier run first. Opening an existing file would keep its
    // permissions, and would follow a symbolic link.
    await rm(partial, { force: true })
    const file = createWriteStream(partial, { flags: 'wx', mode: FILE_MODE, flush: true })
    // Buffer only one page of the export at a time, because a page may have many megabytes.
    await pipeline([Readable.from(lines, { highWaterMark: 1 }), ...compressor, file])
    const hasPrevious = ((await stat(previous).catch(() => null))?.size ?? 0) > 0
    if (hasPrevious && (await isEmptyExport(partial)) && !(await isEmptyExport(previous)))
      throw new UsageError(`there are no entries, so nothing was written: ${previous} remains the latest backup`)
    await rename(partial, path)
  } catch (error) {
    await rm(partial, { force: true })
    throw error
  }
}

/**
 * Writes a new backup file to the folder. Then deletes the folder's older backups, so that only the
 * newest `keep()` remain.
 */
export async function writeToFolder(
  folder: string,
  keep: () => number,
  nowMs: number,
  lines: AsyncIterable<string>,
): Promise<void> {
  const time = new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, '')
  const name = `jackdaw-${time}.jsonl.zst`
  await writeWhole(join(folder, name), lines, await lastBackupIn(folder))
  const names = await readdir(folder)
  // Also delete the partial files that earlier exports have left behind when they were killed.
  const interrupted = names.filter(
    (each) => each.endsWith(PARTIAL) && NAME.test(each.slice(0, -PARTIAL.length)) && each < name,
  )
  for (const each of [...exportsIn(names).slice(keep()), ...interrupted]) await rm(join(folder, each))
}

/** Returns the file names among `names` that are names of backups, newest first. */
function exportsIn(names: readonly string[]): string[] {
  return names
    .filter((name) => NAME.test(name))
    .sort()
    .reverse()
}

/** Whether the file is an intact export without entries. */
async function isEmptyExport(path: string): Promise<boolean> {
  const file = createReadStream(path)
  const start = await peek(decompressed(file), EMPTY_EXPORT.length + 1).catch(() => null)
  file.destroy()
  return start?.first.equals(EMPTY_EXPORT) === true
}

/** Returns the path of the newest backup. */
async function lastBackupIn(folder: string): Promise<string | undefined> {
  const [name] = exportsIn(await readdir(folder))
  return name && join(folder, name)
}

/** Opens a backup file. If `path` is a folder, opens its newest backup. */
export async function openFile(
  path: string,
): Promise<{ readonly file: Readable & { readonly bytesRead: number }; readonly bytes: number }> {
  const name = (await isFolder(path)) ? await lastBackupIn(path) : path
  if (name === undefined) throw new UsageError(`the folder ${path} has no backup`)
  const { size } = await stat(name)
  return { file: createReadStream(name, { highWaterMark: 1024 * 1024 }), bytes: size }
}

/**
 * Yields the input, decompressed if it is gzip or zstd. Throws `UsageError` if the compressed data
 * are damaged.
 */
export async function* decompressed(input: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void, undefined> {
  const { first, chunks } = await peek(input, ZSTD.length)
  const startsWith = (magic: Buffer): boolean => first.subarray(0, magic.length).equals(magic)
  if (startsWith(GZIP)) yield* through(chunks, createGunzip())
  else if (startsWith(ZSTD)) yield* through(chunks, createZstdDecompress())
  else yield* chunks
}

/**
 * Returns at least the first `bytes` bytes of the input as `first`, or the whole input if it is
 * shorter. These bytes are not consumed: `chunks` still yields the whole input.
 */
export async function peek(
  input: AsyncIterable<Buffer>,
  bytes: number,
): Promise<{ readonly first: Buffer; readonly chunks: AsyncIterable<Buffer> }> {
  const iterator = input[Symbol.asyncIterator]()
  let first = Buffer.alloc(0)
  while (first.length < bytes) {
    const { value, done } = await iterator.next()
    if (done === true) break
    first = Buffer.concat([first, value])
  }
  const all = async function* (): AsyncGenerator<Buffer, void, undefined> {
    yield first
    yield* { [Symbol.asyncIterator]: () => iterator }
  }
  return { first, chunks: all() }
}

async function* through(chunks: AsyncIterable<Buffer>, decompressor: Duplex): AsyncGenerator<Buffer, void, undefined> {
  const done = pipeline(Readable.from(chunks), decompressor)
  // Ignore a rejection of the pipeline here, because reading from the decompressor below throws the
  // same error.
  done.catch(() => {})
  try {
    yield* decompressor
  } catch (error) {
    if (error instanceof Error && 'errno' in error && !('syscall' in error))
      throw new UsageError(`the file is corrupt or truncated: ${error.message}`)
    throw error
  }
}
