/**
 * Detects the RDB and AOF files of Redis in a data directory. Jackdaw does not load them at its
 * start, so it warns about them.
 */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from '../lib/logger.ts'

/** Logs a warning for each RDB or AOF file in `folder`, which must exist. */
export async function warnOfRedisFiles(folder: string, logger: Logger): Promise<void> {
  for (const name of await readdir(folder)) {
    const file = join(folder, name)
    if (name.endsWith('.rdb'))
      logger.warn({ file }, `a Redis dump is not loaded: run "jackdaw import ${file}", and then remove the file`)
    else if (name === 'appendonlydir' || name.endsWith('.aof'))
      logger.warn(
        { file },
        'a Redis AOF is not loaded: let Redis write a dump.rdb with SAVE, and run "jackdaw import" with it',
      )
  }
}
