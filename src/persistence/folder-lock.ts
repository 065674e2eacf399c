/**
 * Folder lock: keeps a second process from using the same data.
 *
 * The file `lock` names the process. On the same machine, the lock counts while this process runs.
 * Another machine or container can share the volume. Its lock counts while it is renewed, which
 * takes some seconds to find out.
 */
import { existsSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import type { Clock, Timer } from '../lib/clock.ts'

const RENEW_MS = 3000

interface Owner {
  readonly host: string
  readonly pid: number
  /** In the format of the operating system. Empty if it does not tell. */
  readonly started: string
}

export class FolderLock {
  readonly #file: string
  readonly #clock: Clock
  #timer: Timer | null = null

  private constructor(file: string, clock: Clock) {
    this.#file = file
    this.#clock = clock
    this.#renew()
  }

  /** Rejects if another process holds the lock. */
  static async take(folder: string, clock: Clock): Promise<FolderLock> {
    const file = join(folder, 'lock')
    if (existsSync(file)) {
      const owner = readOwner(file)
      if ((owner === null ? null : isRunning(owner)) ?? (await isRenewed(file, clock))) throw used(folder, owner)
      rmSync(file, { force: true })
    }
    const self: Owner = { host: hostname(), pid: process.pid, started: startOf(process.pid) }
    try {
      writeFileSync(file, JSON.stringify(self), { flag: 'wx' })
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'EEXIST') throw used(folder, readOwner(file))
      // On a full volume, the member serves from memory. The file is empty, and still renewed.
      if (code !== 'ENOSPC' && code !== 'EDQUOT') throw error
    }
    return new FolderLock(file, clock)
  }

  release(): void {
    this.#timer?.cancel()
    rmSync(this.#file, { force: true })
  }

  #renew(): void {
    this.#timer = this.#clock.after(RENEW_MS, () => {
      const now = new Date(this.#clock.wallMs())
      try {
        utimesSync(this.#file, now, now)
      } catch {
        // The disk fails, which the log reports.
      }
      this.#renew()
    })
  }
}

function used(folder: string, owner: Owner | null): Error {
  const user = owner === null ? 'another process' : `process ${owner.pid} on ${owner.host}`
  return new Error(`the data directory ${folder} is used by ${user}`)
}

function readOwner(file: string): Owner | null {
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as Owner
  } catch {
    // Its process has not written it yet, or could not.
    return null
  }
}

/** `null` if it cannot be told, because the process is on another machine, for example. */
function isRunning({ host, pid, started }: Owner): boolean | null {
  if (host !== hostname()) return null
  // In a container, the new process often has the number of the old one.
  if (pid === process.pid) return false
  try {
    process.kill(pid, 0)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EPERM') return false
  }
  return started === '' ? null : startOf(pid) === started
}

async function isRenewed(file: string, clock: Clock): Promise<boolean> {
  const { mtimeMs } = statSync(file)
  await new Promise<void>((resolve) => clock.after(2 * RENEW_MS, resolve))
  return (statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? mtimeMs) !== mtimeMs
}

/** The start time of a process on Linux, in ticks since the machine started. */
function startOf(pid: number): string {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    return stat.slice(stat.lastIndexOf(')')).split(' ')[20] ?? ''
  } catch {
    return ''
  }
}
