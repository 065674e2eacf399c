/**
 * File watcher: reads configuration files every two seconds, so that a replaced Secret takes effect
 * without a restart. The files are polled instead of watched for events, because the kubelet
 * updates them by replacing a symbolic link two folders above them.
 *
 * Files that cannot be read or are invalid have no effect: the earlier value stays in use.
 *
 * A half-written file is often valid too, but may give a user more rights or a shorter password. So
 * a file that was overwritten in place has no effect until it ends with a newline. A file that was
 * renamed into place is complete, and needs no newline.
 */
import { open, realpath } from 'node:fs/promises'
import type { Clock } from './clock.ts'
import { decodeConfig } from './config-text.ts'
import type { Logger } from './logger.ts'

const CHECK_MS = 2_000
const MAX_FILE_BYTES = 1024 * 1024
const MAX_PASSES = 10
const LINE_FEED = 0x0a

export interface WatchedFiles<T> {
  /** The name of the files in log messages, such as `member keys`. */
  readonly name: string
  /** The files from which one value is parsed together, such as a certificate and its key. */
  readonly paths: readonly string[]
  /** The paths whose missing file counts as an empty one, as for an optional key of a Secret. */
  readonly optional?: readonly string[]
  /**
   * Parses the contents of the files, which are given in the order of `paths`. Throws if they are
   * invalid. The error message is logged, so it must not contain secrets.
   */
  readonly parse: (contents: readonly string[]) => T
  /** Called with the new value when the files have changed and are valid. */
  readonly changed: (value: T) => void
}

interface FileState {
  readonly path: string
  readonly content: Buffer
  /**
   * The inode and real path. They change when the file is replaced, but not when it is overwritten
   * in place.
   */
  readonly identity: string
}

/**
 * Reads and parses the files, and returns the parsed value. Then keeps checking the files for
 * changes, for the lifetime of the process. Rejects if the files cannot be read or are invalid at
 * the first reading. A file may have up to 1 MiB of UTF-8.
 */
export async function watchFiles<T>(files: WatchedFiles<T>, clock: Clock, logger: Logger): Promise<T> {
  const { name, paths, optional = [], parse, changed } = files
  const read = (): Promise<FileState[]> => readStates(paths, optional)
  /**
   * The state of each file when it was last seen fully written, as opposed to half written. Its
   * content may still be invalid.
   */
  const complete = await read()
  let current = complete.map(textOf)
  const first = parse(current)
  let lastError = ''
  const check = async (): Promise<void> => {
    try {
      const states = await read()
      for (const [index, state] of states.entries())
        if (!isHalfWritten(state, complete[index] as FileState)) complete[index] = state
      const half = states.find((state, index) => state !== complete[index])
      if (half !== undefined) throw new Error(`${half.path} may be half written: it must end with a newline`)
      const contents = states.map(textOf)
      if (contents.some((content, index) => content !== current[index])) {
        changed(parse(contents))
        current = contents
        logger.info({}, `${name} reloaded`)
      }
      lastError = ''
    } catch (error) {
      const { message } = error as Error
      if (message !== lastError) logger.warn({ error: message }, `cannot reload ${name}, keeping the old ones`)
      lastError = message
    }
    later()
  }
  const later = (): void => {
    clock.after(CHECK_MS, () => void check())
  }
  later()
  return first
}

function isHalfWritten({ content, identity }: FileState, before: FileState): boolean {
  return identity === before.identity && !content.equals(before.content) && content.at(-1) !== LINE_FEED
}

function textOf({ path, content }: FileState): string {
  return decodeConfig(content, path)
}

/** Reads the files once. Rejects if one has more than 1 MiB, or is not UTF-8. */
export async function readFiles(paths: readonly string[], optional: readonly string[]): Promise<string[]> {
  return (await readStates(paths, optional)).map(textOf)
}

/**
 * The kubelet replaces all files of a volume at once, but can do so between two reads. So several
 * files are read until two passes find the same versions.
 */
async function readStates(paths: readonly string[], optional: readonly string[]): Promise<FileState[]> {
  let before: FileState[] = []
  for (let pass = 1; ; pass++) {
    const states = await Promise.all(paths.map((path) => readState(path, optional.includes(path))))
    if (paths.length === 1 || states.every(({ identity }, i) => identity === before[i]?.identity)) return states
    if (pass === MAX_PASSES) throw new Error(`${paths.join(' and ')} keep changing`)
    before = states
  }
}

async function readState(path: string, isOptional: boolean): Promise<FileState> {
  // A replaced file is recognized by its inode number and its real path, so resolve that path. The
  // inode number alone is not enough, because inode numbers are reused. The real path changes,
  // because the kubelet creates a new folder for each version of a file.
  const target = await realpath(path).catch(() => path)
  const file = await open(target, 'r').catch((error: NodeJS.ErrnoException) => {
    if (isOptional && error.code === 'ENOENT') return null
    throw error
  })
  if (file === null) return { path, content: Buffer.alloc(0), identity: '' }
  try {
    const { size, ino } = await file.stat()
    if (size > MAX_FILE_BYTES)
      throw new RangeError(`${path} has ${size} bytes, but must have at most ${MAX_FILE_BYTES}`)
    return { path, content: await file.readFile(), identity: `${ino} ${target}` }
  } finally {
    await file.close()
  }
}
