/**
 * File watcher: reads configuration files every two seconds, so that a replaced Secret takes effect
 * without a restart. The files are read instead of watched, because the kubelet replaces a symbolic
 * link two folders above them.
 *
 * Files that cannot be read or are invalid have no effect: the earlier value stays in use.
 */
import { open } from 'node:fs/promises'
import type { Clock } from './clock.ts'
import type { Logger } from './logger.ts'

const CHECK_MS = 2_000
const MAX_FILE_BYTES = 1024 * 1024

export interface WatchedFiles<T> {
  /** For log messages, such as `member keys`. */
  readonly name: string
  /** One value is read from all files together, such as a certificate and its key. */
  readonly paths: readonly string[]
  /** A file that does not exist counts as an empty one, such as that of an optional Secret. */
  readonly isOptional?: boolean
  /**
   * Returns the value for the contents of the files, in the order of `paths`. Throws if they are
   * invalid. The message is logged, so it must not contain secrets.
   */
  readonly parse: (contents: readonly string[]) => T
  /** Called with the new value when the files have changed and are valid. */
  readonly changed: (value: T) => void
}

/**
 * Returns the value of the files, and follows their changes for the lifetime of the process.
 * Rejects if they cannot be read or are invalid now. A file may have up to 1 MiB.
 */
export async function watchFiles<T>(files: WatchedFiles<T>, clock: Clock, logger: Logger): Promise<T> {
  const { name, paths, isOptional = false, parse, changed } = files
  const read = (): Promise<string[]> => Promise.all(paths.map((path) => readFileBounded(path, isOptional)))
  let current = await read()
  const first = parse(current)
  let lastError = ''
  const check = async (): Promise<void> => {
    try {
      const contents = await read()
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

/** Rejects if the file has more than 1 MiB. */
export async function readFileBounded(path: string, isOptional: boolean = false): Promise<string> {
  const file = await open(path, 'r').catch((error: NodeJS.ErrnoException) => {
    if (isOptional && error.code === 'ENOENT') return null
    throw error
  })
  if (file === null) return ''
  try {
    const { size } = await file.stat()
    if (size > MAX_FILE_BYTES)
      throw new RangeError(`${path} has ${size} bytes, but must have at most ${MAX_FILE_BYTES}`)
    return await file.readFile('utf8')
  } finally {
    await file.close()
  }
}
