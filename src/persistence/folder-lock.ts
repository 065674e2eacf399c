/**
 * Folder lock: keeps a second process from using the same data.
 *
 * The file `lock` names the process that holds it. A new process checks whether the holder is still
 * running, and takes over the lock if it is not. That check is impossible if the holder is on
 * another machine or in another container. The holder therefore renews the file every second, and
 * the new process watches the file for some seconds to see whether it is still being renewed.
 *
 * A holder that was paused during those seconds can lose its lock. Each renewal checks whether that
 * has happened.
 */
import { type FileHandle, open, readFile, readlink, rm, stat } from 'node:fs/promises'
import { hostname } from 'node:os'
import { join } from 'node:path'
import type { Clock, Timer } from '../lib/clock.ts'
import { type FolderDisk, unlessMissing } from './disk.ts'

const RENEW_MS = 1000
/**
 * A lock that has not been renewed for this long counts as abandoned, and another process may take
 * it.
 */
const ABANDONED_MS = 6000

interface Owner {
  readonly host: string
  readonly pid: number
  /** The boot ID and PID namespace in which `pid` is valid. Empty except on Linux. */
  readonly scope: string
  /**
   * The start time of the process. It tells the lock's holder from a later process that has got the
   * same `pid`. Empty if the operating system does not report it.
   */
  readonly started: string
}

export class FolderLock {
  /** Called if another process has taken the folder. */
  onLost: () => void = () => {}
  readonly #disk: FolderDisk
  readonly #clock: Clock
  /** The lock file. It stays open, so that no other file can get its inode number. */
  #handle: FileHandle
  #timer: Timer | null = null
  #renewal: Promise<void> = Promise.resolve()
  #isReleased = false

  private constructor(disk: FolderDisk, clock: Clock, handle: FileHandle) {
    this.#disk = disk
    this.#clock = clock
    this.#handle = handle
    this.#renewLater()
  }

  /** Locks the folder. Rejects if another process holds the lock. */
  static async take(disk: FolderDisk, clock: Clock): Promise<FolderLock> {
    const file = fileOf(disk)
    const found = await stateOf(file)
    if (found !== null) {
      const owner = await readOwner(file)
      if ((await isRunning(owner)) ?? (await isRenewed(file, found, clock))) throw used(disk.path, owner)
      await rm(file, { force: true })
    }
    const handle = await create(file).catch(async (error: NodeJS.ErrnoException) => {
      throw error.code === 'EEXIST' ? used(disk.path, await readOwner(file)) : error
    })
    return new FolderLock(disk, clock, handle)
  }

  /**
   * Releases the lock. Errors are ignored, because the next process can take over a lock file that
   * was left behind.
   */
  async release(): Promise<void> {
    this.#isReleased = true
    this.#timer?.cancel()
    await this.#renewal
    const remove = async (): Promise<void> => {
      if ((await this.#holder()) === 'self') await rm(fileOf(this.#disk))
    }
    await this.#disk.use(() => remove().finally(() => this.#handle.close())).catch(() => {})
  }

  #renewLater(): void {
    if (this.#isReleased) return
    this.#timer = this.#clock.after(RENEW_MS, () => {
      this.#renewal = this.#disk
        .use(() => this.#renew())
        // If renewing the lock fails with a disk error, assume that the lock is still held. The
        // error is not reported here, because the disk log reports disk failures.
        .catch(() => true)
        .then((isHeld) => (isHeld ? this.#renewLater() : this.onLost()))
    })
  }

  /**
   * Updates the time of the lock file, and recreates the file if it was deleted. Returns false if
   * another process has the lock.
   */
  async #renew(): Promise<boolean> {
    const holder = await this.#holder()
    if (holder === 'other') return false
    if (holder === 'nobody') {
      const deleted = this.#handle
      this.#handle = await create(fileOf(this.#disk))
      await deleted.close()
    }
    const now = new Date(this.#clock.wallMs())
    await this.#handle.utimes(now, now)
    return true
  }

  async #holder(): Promise<'self' | 'other' | 'nobody'> {
    const found = await stat(fileOf(this.#disk), { bigint: true }).catch(unlessMissing)
    if (found === null) return 'nobody'
    const own = await this.#handle.stat({ bigint: true }).catch((error: NodeJS.ErrnoException) => {
      // On a network volume, ESTALE means that another machine has deleted our lock file.
      if (error.code === 'ESTALE') return null
      throw error
    })
    return found.ino === own?.ino ? 'self' : 'other'
  }
}

function fileOf({ path }: FolderDisk): string {
  return join(path, 'lock')
}

async function create(file: string): Promise<FileHandle> {
  const self: Owner = {
    host: hostname(),
    pid: process.pid,
    scope: await ownScope(),
    started: await startOf(process.pid),
  }
  const handle = await open(file, 'wx')
  try {
    await handle.writeFile(JSON.stringify(self))
  } catch {
    // Ignore a failed write, for example on a full volume, because the member can still serve from
    // memory. An empty lock file still works as a lock, as long as it is renewed.
  }
  return handle
}

function used(folder: string, owner: Owner | null): Error {
  const user = owner === null ? 'another process' : `process ${owner.pid} on ${owner.host}`
  return new Error(`the data directory ${folder} is used by ${user}`)
}

async function readOwner(file: string): Promise<Owner | null> {
  try {
    return JSON.parse(await readFile(file, 'utf8')) as Owner
  } catch {
    // The process that holds the lock has not written its identity into the lock file yet, or could
    // not write it.
    return null
  }
}

/**
 * Whether the owner of a lock is still running. Returns `null` if that is unknown, for example for
 * a process in another container.
 */
async function isRunning(owner: Owner | null): Promise<boolean | null> {
  if (owner === null || owner.host !== hostname() || owner.scope !== (await ownScope())) return null
  try {
    process.kill(owner.pid, 0)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EPERM') return false
  }
  return owner.started !== '' && (await startOf(owner.pid)) === owner.started ? true : null
}

/**
 * Returns a string that changes when the lock file is renewed or replaced, or `null` if there is no
 * file.
 */
async function stateOf(file: string): Promise<string | null> {
  const found = await stat(file).catch(unlessMissing)
  return found === null ? null : `${found.ino} ${found.mtimeMs}`
}

async function isRenewed(file: string, before: string, clock: Clock): Promise<boolean> {
  for (let ms = 0; ms < ABANDONED_MS; ms += RENEW_MS) {
    await new Promise<void>((resolve) => clock.after(RENEW_MS, resolve))
    const state = await stateOf(file)
    if (state !== before) return state !== null
  }
  return false
}

async function ownScope(): Promise<string> {
  try {
    return `${(await readFile('/proc/sys/kernel/random/boot_id', 'utf8')).trim()} ${await readlink('/proc/self/ns/pid')}`
  } catch {
    return ''
  }
}

/**
 * The start time of a running process on Linux, in ticks since the machine started. Empty for a
 * zombie, which has ended but keeps its `pid` until its parent reaps it.
 */
async function startOf(pid: number): Promise<string> {
  try {
    const status = await readFile(`/proc/${pid}/stat`, 'utf8')
    const fields = status.slice(status.lastIndexOf(')')).split(' ')
    return fields[1] === 'Z' ? '' : (fields[20] ?? '')
  } catch {
    return ''
  }
}
