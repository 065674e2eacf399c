/**
 * The names of the files in a data directory.
 *
 *     log-12         the changes since snapshot 12 was begun
 *     snapshot-12    all entries. Replaces the files with lower numbers
 *     gap-12         empty. Changes are missing after log 12, so the files up to 12 are outdated
 *     log-12.kept    was outdated or damaged at a start. Not read again
 */

export type FileKind = 'snapshot' | 'log' | 'gap'

export const KEPT = '.kept'

/** The number of a file of this kind, or -1. */
export function numberOf(file: string, kind: FileKind): number {
  const [, number] = new RegExp(`^${kind}-(\\d+)$`).exec(file) ?? []
  return number === undefined ? -1 : Number(number)
}

/** The number of a file of any kind, or -1. */
export function fileNumberOf(file: string): number {
  return Math.max(numberOf(file, 'log'), numberOf(file, 'snapshot'), numberOf(file, 'gap'))
}

/** The number of a file, kept or not, or -1. */
export function anyNumberOf(file: string): number {
  return fileNumberOf(file.endsWith(KEPT) ? file.slice(0, -KEPT.length) : file)
}
