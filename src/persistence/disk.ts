/** The files of one folder. Tests use a disk in memory. */
import {
  closeSync,
  fdatasync,
  fdatasyncSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  rmSync,
  statfsSync,
  statSync,
  unlink,
  write,
  writeSync,
} from 'node:fs'
import { open, rename } from 'node:fs/promises'
import { join } from 'node:path'

export type DiskDone = (error: Error | null) => void

export interface DiskFile {
  /** Appends the bytes, which must not change before `done`. One write at a time. */
  write(bytes: Buffer, done: DiskDone): void
  /** Makes sure that all written bytes survive a power cut. */
  sync(done: DiskDone): void
  /** Blocking forms of `write` and `sync`. They throw on failure. */
  writeNow(bytes: Buffer): void
  syncNow(): void
  /** After the operations in progress. */
  close(): void
}

export interface Disk {
  list(): readonly string[]
  /** Throws, and leaves no file, if the header cannot be written. */
  create(name: string, header: Buffer): DiskFile
  /** The content of a file, in parts of up to 4 MiB. */
  readParts(name: string): Iterable<Buffer>
  /** The new name survives a power cut. */
  rename(from: string, to: string, done: DiskDone): void
  remove(name: string): void
  /** In the background, because a large file takes long. Errors are ignored. */
  removeSoon(name: string): void
  /** Free space in bytes. */
  readonly freeBytes: number
  /** Size of all logs and snapshots. */
  readonly usedBytes: number
}

const PART_BYTES = 4 * 1024 * 1024

export class FolderDisk implements Disk {
  readonly #path: string

  constructor(path: string) {
    this.#path = path
    mkdirSync(path, { recursive: true })
  }

  list(): readonly string[] {
    return readdirSync(this.#path)
  }

  create(name: string, header: Buffer): DiskFile {
    const file = new OpenFile(openSync(join(this.#path, name), 'wx', 0o600))
    try {
      file.writeNow(header)
      return file
    } catch (error) {
      file.close()
      this.remove(name)
      throw error
    }
  }

  *readParts(name: string): Iterable<Buffer> {
    const file = openSync(join(this.#path, name), 'r')
    try {
      for (;;) {
        const part = Buffer.allocUnsafe(PART_BYTES)
        const length = readSync(file, part)
        if (length === 0) return
        yield part.subarray(0, length)
      }
    } finally {
      closeSync(file)
    }
  }

  rename(from: string, to: string, done: DiskDone): void {
    rename(join(this.#path, from), join(this.#path, to))
      .then(async () => {
        const folder = await open(this.#path)
        await folder.datasync().finally(() => folder.close())
      })
      .then(() => done(null), done)
  }

  remove(name: string): void {
    rmSync(join(this.#path, name), { force: true })
  }

  removeSoon(name: string): void {
    unlink(join(this.#path, name), () => {})
  }

  get freeBytes(): number {
    const { bavail, bsize } = statfsSync(this.#path)
    return bavail * bsize
  }

  get usedBytes(): number {
    const files = this.list().filter((name) => /^(log|snapshot)\b/.test(name))
    return files.reduce(
      (sum, name) => sum + (statSync(join(this.#path, name), { throwIfNoEntry: false })?.size ?? 0),
      0,
    )
  }
}

class OpenFile implements DiskFile {
  readonly #file: number
  /** Operations in progress. The number of a closed file can be used again at once. */
  #open = 0
  #isClosed = false

  constructor(file: number) {
    this.#file = file
  }

  write(bytes: Buffer, done: DiskDone): void {
    this.#open++
    write(this.#file, bytes, (error, written) => {
      if (error === null && written < bytes.length) this.write(bytes.subarray(written), done)
      else done(error)
      this.#ended()
    })
  }

  sync(done: DiskDone): void {
    this.#open++
    fdatasync(this.#file, (error) => {
      done(error)
      this.#ended()
    })
  }

  writeNow(bytes: Buffer): void {
    for (let at = 0; at < bytes.length; ) at += writeSync(this.#file, bytes, at)
  }

  syncNow(): void {
    fdatasyncSync(this.#file)
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    if (this.#open === 0) closeSync(this.#file)
  }

  #ended(): void {
    this.#open--
    if (this.#open === 0 && this.#isClosed) closeSync(this.#file)
  }
}
