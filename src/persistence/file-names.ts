/**
 * The names of the files in a data directory.
 *
 *     log-12         the changes since snapshot 12 was begun
 *     snapshot-12    all entries. Replaces the files with lower numbers
 *     snapshot.part  a snapshot that is being written
 *     gap-12         empty. Changes are missing after log 12, so the files up to 12 are outdated
 *     log-12.kept    was outdated or damaged at a start. Not read again
 */

export type FileKind = 'snapshot' | 'log' | 'gap'

export const KEPT = '.kept'
export const PART = 'snapshot.part'

/** Returns the number in a file name such as `log-12`, or -1 if the file is not of this kind. */
export function numberOf(file: string, kind: FileKind): number {
  const [, number] = new RegExp(`^${kind}-(\\d+)$`).exec(file) ?? []
  return number === undefined ? -1 : Number(number)
}

/** Returns the number in the name of a log, snapshot or gap file, or -1 for any other name. */
export function fileNumberOf(file: string): number {
  return Math.max(numberOf(file, 'log'), numberOf(file, 'snapshot'), numberOf(file, 'gap'))
}

/** Like `fileNumberOf`, but also accepts names with the ending `.kept`. */
export function anyNumberOf(file: string): number {
  return fileNumberOf(file.endsWith(KEPT) ? file.slice(0, -KEPT.length) : file)
}

/** Whether the name begins like that of a log, snapshot or gap file, whatever follows. */
export function resemblesData(file: string): boolean {
  return /^(log|snapshot|gap)-/.test(file)
}
