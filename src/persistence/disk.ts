/**
 * Disk: asynchronous access to the files of one folder. Tests replace it with a disk in memory.
 *
 * All calls run in Node's pool of four threads, so a volume that stalls does not stop the event
 * loop. Ordinary calls take at most two of the threads, and an urgent write takes a third. The last
 * thread stays free for DNS lookups and log output.
 */
import { type FileHandle, open, readdir, rename, rm, stat, statfs, writeFile } from 'node:fs/promises'
import { constants } from 'node:os'
import { join } from 'node:path'

export type DiskDone = (error: Error | null) => void
export type DiskResult<T> = (result: T | Error) => void
/** The sizes of files in bytes, by file name. */
export type FileSizes = ReadonlyMap<string, number>

/** The space of a volume that this process can use. Some file systems report 0 for both. */
export interface Space {
  readonly freeBytes: number
  readonly capacityBytes: number
}

export interface DiskFile {
  /**
   * Appends the buffers in `parts` to the file. They must not change until `done` is called. A file
   * may have only one write in progress at a time. An urgent write bypasses the queue of other disk
   * calls. Only one urgent write may be in progress on the whole disk.
   *
   * A write that fails may leave its first bytes in the file. Only the same write may follow, and
   * it overwrites them.
   */
  write(parts: readonly Buffer[], done: DiskDone, isUrgent?: boolean): void
  /** Makes sure that all written bytes survive a power cut. */
  sync(done: DiskDone): void
  /** Closes the file after the operations in progress have ended. */
  close(): void
}

export interface Disk {
  list(done: DiskResult<FileSizes>): void
  /**
   * Creates a file with a header, and syncs the folder so that the name survives a power cut.
   * Leaves no file if the header cannot be written.
   */
  create(name: string, header: Buffer, done: DiskResult<DiskFile>): void
  /**
   * Reads from a file into `into`, starting at `position`. The result is the number of bytes read,
   * which is 0 at the end of the file.
   */
  read(name: string, position: number, into: Buffer, done: DiskResult<number>): void
  /** Renames a file, and syncs the folder so that the new name survives a power cut. */
  rename(from: string, to: string, done: DiskDone): void
  /** Deletes a file. A missing file is no error. */
  remove(name: string, done: DiskDone): void
  space(done: DiskResult<Space>): void
}

const MAX_THREADS = 2
const PROBE = '.jackdaw-probe'

export class FolderDisk implements Disk {
  readonly path: string
  #running = 0
  readonly #waiting: (() => void)[] = []

  constructor(path: string) {
    this.path = path
  }

  /**
   * Runs the function `calls`, which accesses the file system. At most `MAX_THREADS` such functions
   * run at once, and the others wait, so that disk access does not occupy all threads of Node's
   * pool. The function must make only one file system call at a time.
   */
  async use<T>(calls: () => Promise<T>): Promise<T> {
    if (this.#running < MAX_THREADS) this.#running++
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      return await calls()
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#running--
      else next()
    }
  }

  /**
   * Rejects unless a file can be written and synced here. A full volume passes, because only a
   * running member can make space, by replacing its logs with a snapshot.
   */
  async checkWritable(): Promise<void> {
    const path = join(this.path, PROBE)
    try {
      await writeFile(path, PROBE, { flush: true })
      await this.#syncNames()
    } catch (error) {
      const { errno = 0 } = error as NodeJS.ErrnoException
      if (-errno !== constants.errno.ENOSPC && -errno !== constants.errno.EDQUOT) throw error
    } finally {
      await rm(path, { force: true })
    }
  }

  list(done: DiskResult<FileSizes>): void {
    this.#run(done, async () => {
      const sizes = new Map<string, number>()
      for (const name of await readdir(this.path)) {
        const found = await stat(join(this.path, name)).catch(unlessMissing)
        // `found` is null for a broken symbolic link. List such a link too, so that the folder is
        // not mistaken for an empty one.
        sizes.set(name, found?.size ?? 0)
      }
      return sizes
    })
  }

  create(name: string, header: Buffer, done: DiskResult<DiskFile>): void {
    const path = join(this.path, name)
    this.#run(done, async () => {
      const handle = await open(path, 'wx', 0o600)
      try {
        await writeAt(handle, [header], 0)
        await this.#syncNames()
      } catch (error) {
        await handle.close()
        await rm(path)
        throw error
      }
      return this.#fileOf(handle, header.length)
    })
  }

  read(name: string, position: number, into: Buffer, done: DiskResult<number>): void {
    this.#run(done, async () => {
      const handle = await open(join(this.path, name))
      const { bytesRead } = await handle.read(into, 0, into.length, position).finally(() => handle.close())
      return bytesRead
    })
  }

  rename(from: string, to: string, done: DiskDone): void {
    this.#act(done, () => rename(join(this.path, from), join(this.path, to)).then(() => this.#syncNames()))
  }

  remove(name: string, done: DiskDone): void {
    this.#act(done, () => rm(join(this.path, name), { force: true }))
  }

  space(done: DiskResult<Space>): void {
    this.#run(done, async () => {
      const { bavail, bfree, blocks, frsize } = await statfs(this.path)
      return { freeBytes: bavail * frsize, capacityBytes: (blocks - bfree + bavail) * frsize }
    })
  }

  /**
   * Wraps a file handle as a `DiskFile`. The file may be closed at any time, because the close is
   * queued behind the earlier calls, and Node waits for calls in progress before it closes a
   * handle.
   */
  #fileOf(handle: FileHandle, headerBytes: number): DiskFile {
    let end = headerBytes
    const append = async (parts: readonly Buffer[]): Promise<void> => {
      end = await writeAt(handle, parts, end)
    }
    return {
      write: (parts, done, isUrgent = false) => {
        if (isUrgent) append(parts).then(() => done(null), done)
        else this.#act(done, () => append(parts))
      },
      sync: (done) => this.#act(done, () => handle.datasync()),
      close: () => void this.use(() => handle.close()).catch(() => {}),
    }
  }

  async #syncNames(): Promise<void> {
    const folder = await open(this.path)
    await folder.datasync().finally(() => folder.close())
  }

  #run<T>(done: DiskResult<T>, calls: () => Promise<T>): void {
    this.use(calls).then(done, done)
  }

  #act(done: DiskDone, calls: () => Promise<void>): void {
    this.use(calls).then(() => done(null), done)
  }
}

/** Whether `Disk.create` has failed because the file exists. */
export function isExisting(error: NodeJS.ErrnoException): boolean {
  return error.code === 'EEXIST'
}

/** A `catch` handler that returns `null` for a missing file, and rethrows other errors. */
export function unlessMissing(error: NodeJS.ErrnoException): null {
  if (error.code === 'ENOENT') return null
  throw error
}

/**
 * Writes all parts to the file, repeating the write until nothing is left. On a full volume, for
 * example, a write first succeeds in part, and only the next write throws the error. Returns the
 * position after the last part.
 */
async function writeAt(handle: FileHandle, parts: readonly Buffer[], start: number): Promise<number> {
  let position = start
  for (let rest = parts; rest.length > 0; ) {
    const { bytesWritten } = await handle.writev(rest, position)
    position += bytesWritten
    rest = withoutFirst(rest, bytesWritten)
  }
  return position
}

function withoutFirst(parts: readonly Buffer[], bytes: number): Buffer[] {
  let skipped = 0
  return parts.flatMap((part) => {
    const start = Math.max(0, bytes - skipped)
    skipped += part.length
    return start < part.length ? [part.subarray(start)] : []
  })
}
