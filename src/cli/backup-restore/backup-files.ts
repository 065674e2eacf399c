/**
 * Backup files, and folders of them. In a folder, each backup is a file whose name has its time.
 *
 * A cache that has lost its entries needs its last backup most. So an export without entries never
 * takes the place of one with entries.
 */
import { createReadStream, createWriteStream } from 'node:fs'
import { open, readdir, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { UsageError } from '../exit-code.ts'
import { compressorsFor, decompressed, peek } from './compression.ts'
import { readEntries } from './dump-entries.ts'

const NAME = /^jackdaw-\d{8}T\d{6}Z\.jsonl\.zst$/
const PARTIAL = '.partial'
/** An export contains all cached values, so only the file's owner may read it. */
const FILE_MODE = 0o600
/** An export without entries is shorter than this, in every format. */
const EMPTY_EXPORT_BYTES = 256

export async function isFolder(path: string): Promise<boolean> {
  return (await stat(path).catch(() => null))?.isDirectory() === true
}

/**
 * Writes to a temporary file and renames it, so that `path` never contains a partial export. Throws
 * `UsageError` if the export has no entries, unlike the file `previous`.
 */
export async function writeWhole(path: string, lines: AsyncIterable<string>, previous: string = path): Promise<void> {
  const partial = path + PARTIAL
  try {
    // Remove a temporary file from an earlier run first. Opening an existing file would keep its
    // permissions, and would follow a symbolic link.
    await rm(partial, { force: true })
    const file = createWriteStream(partial, { flags: 'wx', mode: FILE_MODE, flush: true })
    // Buffer only one page of the export at a time, because a page may have many megabytes.
    await pipeline([Readable.from(lines, { highWaterMark: 1 }), ...compressorsFor(path), file])
    const hasPrevious = ((await stat(previous).catch(() => null))?.size ?? 0) > 0
    if (hasPrevious && (await isEmptyExport(partial)) && !(await isEmptyExport(previous)))
      throw new UsageError(`there are no entries, so nothing was written: ${previous} remains the latest backup`)
    await rename(partial, path)
  } catch (error) {
    await rm(partial, { force: true })
    throw error
  }
  // Otherwise a power cut could undo the rename, but not the deletion of older backups.
  await using folder = await open(dirname(path))
  await folder.sync().catch((error: NodeJS.ErrnoException) => {
    // Some network file systems cannot sync a folder.
    if (error.code !== 'EINVAL' && error.code !== 'ENOTSUP') throw error
  })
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
  await writeWhole(join(folder, name), lines, (await lastBackupIn(folder)).path)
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
  try {
    const { first, chunks } = await peek(decompressed(file), EMPTY_EXPORT_BYTES)
    return first.length < EMPTY_EXPORT_BYTES && (await readEntries(chunks, () => {}).next()).done === true
  } catch {
    return false
  } finally {
    file.destroy()
  }
}

/**
 * Returns the path of the newest backup that is not empty, and the number of empty ones after it.
 * A folder that an older release has written can have empty backups after good ones.
 */
async function lastBackupIn(folder: string): Promise<{ readonly path?: string; readonly empty: number }> {
  const paths = exportsIn(await readdir(folder)).map((name) => join(folder, name))
  for (const [empty, path] of paths.entries()) if (!(await isEmptyExport(path))) return { path, empty }
  return { empty: paths.length }
}

/**
 * Returns the file to restore from a folder: its newest backup that is not empty. Calls `say` if
 * there are newer ones. Throws `UsageError` if there is none.
 */
export async function backupToRestore(folder: string, say: (line: string) => void): Promise<string> {
  const { path, empty } = await lastBackupIn(folder)
  if (path === undefined) throw new UsageError(`the folder ${folder} has no backup${empty > 0 ? ' with entries' : ''}`)
  if (empty > 0) say(`restoring ${path}, because the newer backups have no entries`)
  return path
}
