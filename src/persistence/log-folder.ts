/**
 * Log folder: housekeeping in the data directory. It creates the marker files for lost changes
 * (gaps), removes files that a snapshot has replaced, and measures the free space. Its tasks run
 * one after the other. At most one task of each kind is queued, so a stalled disk cannot make the
 * queue grow.
 */
import { NO_BYTES } from '../lib/bytes.ts'
import type { Logger } from '../lib/logger.ts'
import { type Disk, type FileSizes, isExisting } from './disk.ts'
import { anyNumberOf, fileNumberOf, KEPT, numberOf, PART } from './file-names.ts'

type Task = (done: () => void) => void

export class LogFolder {
  /** The free space of the volume at the last measurement, less what was written since. */
  freeBytes = 0
  /** The size of the volume. 0: unknown, and so is the free space. */
  capacityBytes = 0
  /** The size of the files that a snapshot would have deleted at the last `prepareSnapshot`. */
  replacedBytes = 0
  readonly #disk: Disk
  readonly #logger: Logger
  readonly #kept: ReadonlySet<string>
  /** The queue of tasks, with at most one of each kind. The first task is in progress. */
  readonly #tasks = new Map<string, Task>()
  #markedGap = -1
  /** The last marker that this process has created, unless it has removed the marker again. */
  #ownGap = -1
  #isAbandoned = false
  #isClosed = false

  /**
   * When a snapshot replaces older files, they are normally deleted. The files that are listed in
   * `kept` are renamed instead.
   */
  constructor(disk: Disk, logger: Logger, kept: ReadonlySet<string>) {
    this.#disk = disk
    this.#logger = logger
    this.#kept = kept
  }

  measure(): void {
    this.#add('measure', (done) => this.#measure(done))
  }

  noteWritten(bytes: number): void {
    this.freeBytes = Math.max(0, this.freeBytes - bytes)
  }

  /**
   * Creates the file `gap-<number>`, which tells recovery that changes are missing after the log
   * with this number. The file is empty, so most full volumes still take it. If it cannot be
   * created and `mayDelete` is set, the outdated files are deleted instead.
   */
  markGap(number: number, mayDelete: boolean): void {
    if (this.#markedGap === number) return
    const isOutdated = (name: string): boolean =>
      numberOf(name, 'gap') < 0 && fileNumberOf(name) >= 0 && fileNumberOf(name) <= number
    const remove = (name: string, done: () => void): void => this.#disk.remove(name, done)
    this.#add(`gap ${number}`, (done) =>
      this.#disk.create(`gap-${number}`, NO_BYTES, (file) => {
        if (!(file instanceof Error)) {
          file.close()
          this.#ownGap = number
        }
        if (!(file instanceof Error) || isExisting(file)) this.#markedGap = number
        if (this.#markedGap === number || !mayDelete) done()
        else this.#list((sizes) => this.#each([...sizes.keys()].filter(isOutdated), remove, done))
      }),
    )
  }

  /** Removes the last marker of this process, because the files have its changes after all. */
  unmarkGap(): void {
    if (this.#ownGap < 0) return
    const number = this.#ownGap
    this.#markedGap = -1
    this.#add('unmark', (done) =>
      this.#disk.remove(`gap-${number}`, (error) => {
        if (error === null && this.#ownGap === number) this.#ownGap = -1
        done()
      }),
    )
  }

  /** Removes the files that the completed snapshot with this number replaces. */
  removeBelow(number: number): void {
    if (this.#ownGap < number) this.#ownGap = -1
    const isReplaced = (name: string): boolean => fileNumberOf(name) >= 0 && fileNumberOf(name) < number
    const remove = (name: string, done: () => void): void =>
      this.#kept.has(name) ? this.#disk.rename(name, name + KEPT, done) : this.#disk.remove(name, done)
    this.#add(`remove ${number}`, (done) =>
      this.#list((sizes) => this.#each([...sizes.keys()].filter(isReplaced), remove, done)),
    )
    this.measure()
  }

  /** Frees the space of a snapshot that was interrupted, measures, and then calls `then`. */
  prepareSnapshot(then: () => void): void {
    this.#add('prepare', (done) => {
      const listed = (sizes: FileSizes): void => {
        const replaced = [...sizes].filter(([name]) => fileNumberOf(name) >= 0 && !this.#kept.has(name))
        this.replacedBytes = replaced.reduce((sum, [, bytes]) => sum + bytes, 0)
        done()
        if (!this.#isAbandoned) then()
      }
      this.#disk.remove(PART, () => this.#measure(() => this.#list(listed)))
    })
  }

  /**
   * Frees disk space for a new snapshot of `bytes`, and then calls `then`. The existing logs and
   * snapshots are deleted, but only if the volume has too little space and deleting them frees
   * enough. Call this only if these files are outdated because later changes were lost. The `gap-`
   * files that mark them as outdated are kept, in case a deletion fails.
   */
  freeSpace(bytes: number, then: () => void): void {
    const remove = (sizes: FileSizes, done: () => void): void => {
      const files = [...sizes.keys()].filter((name) => anyNumberOf(name) >= 0 && numberOf(name, 'gap') < 0)
      const usedBytes = files.reduce((sum, name) => sum + (sizes.get(name) as number), 0)
      const missingBytes = bytes - this.freeBytes
      const helps = missingBytes > 0 && missingBytes <= usedBytes
      const message = 'the volume is full: deleting the outdated files to make space for a snapshot'
      if (helps) this.#logger.warn({ missingBytes, files }, message)
      this.#each(helps ? files : [], (name, removed) => this.#disk.remove(name, removed), done)
    }
    this.#add('space', (done) => {
      const finish = (): void => {
        done()
        if (!this.#isAbandoned) then()
      }
      this.#measure((isMeasured) => (isMeasured ? this.#list((sizes) => remove(sizes, finish)) : finish()))
    })
  }

  /** Runs a task that reads the files. No file is removed until the task is done. */
  read(task: Task): void {
    this.#add('read', task)
  }

  /** Stops changing files, because another process has taken the folder. */
  abandon(): void {
    this.#isAbandoned = true
  }

  /** Calls `closed` after the queued tasks, and accepts no further ones. */
  close(closed: () => void): void {
    this.#add('close', closed)
    this.#isClosed = true
  }

  #add(kind: string, task: Task): void {
    if (this.#isClosed || this.#tasks.has(kind) || (this.#isAbandoned && kind !== 'close')) return
    this.#tasks.set(kind, task)
    if (this.#tasks.size === 1) this.#runFirst()
  }

  #runFirst(): void {
    const [first] = this.#tasks
    first?.[1](() => {
      this.#tasks.delete(first[0])
      this.#runFirst()
    })
  }

  #measure(done: (isMeasured: boolean) => void): void {
    this.#disk.space((space) => {
      if (!(space instanceof Error)) {
        this.freeBytes = space.freeBytes
        this.capacityBytes = space.capacityBytes
      }
      done(!(space instanceof Error))
    })
  }

  /**
   * Lists the files. An error results in an empty list, so nothing is deleted, and old files stay
   * until the next snapshot.
   */
  #list(done: (sizes: FileSizes) => void): void {
    this.#disk.list((sizes) => done(sizes instanceof Error ? new Map() : sizes))
  }

  #each(names: readonly string[], act: (name: string, done: () => void) => void, done: () => void): void {
    const [name, ...others] = names
    if (name === undefined || this.#isAbandoned) done()
    else act(name, () => this.#each(others, act, done))
  }
}
