/** The releases whose data directories the server no longer reads, and their installation. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { UsageError } from '../../src/cli/exit-code.ts'

export interface Release {
  readonly name: string
  readonly commit: string
  /** True if its exports have remaining times instead of expiry times. */
  readonly exportsTtls?: true
}

/** By the format in the headers of their files. The formats between these were never released. */
const RELEASES: Readonly<Record<number, Release>> = {
  1: { name: '0.1.0 (early)', commit: '50c26900191ed47507c6d532fc9330b78e3f43a6', exportsTtls: true },
  4: { name: '0.1.0', commit: 'a620f5cd9902746326490b83217f127629aa6769' },
  7: { name: '0.2.0', commit: '42cfa15cd9aada88b91af83e257ecf66472e22dd' },
}
/**
 * The constants after which an old member gives up on a slow one, and takes over its slots. No
 * option sets them. All members are on this machine, and the end of one ends the migration, so such
 * a failover is always false.
 */
const PATIENCE = /^(export const (?:SUSPICION_MULTIPLIER|MAX_ROUND_MS|CANDIDATE_TIMEOUT_MS|UNKNOWN_PROCESS_MS)) = /gm
const PATIENCE_FILES = ['src/membership/options.ts', 'src/replication/options.ts', 'src/node/options.ts']
const PATIENCE_FACTOR = 1000
const FIRST_FORMAT_OF_THE_SERVER = 8
const PROJECT = join(import.meta.dirname, '../..')

export function releaseOf(format: number): Release {
  const release = RELEASES[format]
  if (release !== undefined) return release
  throw new UsageError(
    format >= FIRST_FORMAT_OF_THE_SERVER
      ? `the format ${format} needs no migration: start the server with these directories`
      : `no release has the format ${format}: start the commit that wrote it, and run its \`jackdaw export\``,
  )
}

/** Puts the source of a release and the packages of its lock file into an empty folder. */
export async function install({ commit }: Release, folder: string): Promise<void> {
  const archive = join(folder, 'source.tar')
  await run(
    ['git', 'archive', `--output=${archive}`, commit],
    PROJECT,
    `the migration needs Git and the commit ${commit}. Run it in a full clone, or run \`git fetch --unshallow\``,
  )
  await run(['tar', '-xf', archive], folder, 'the old release cannot be unpacked')
  for (const path of PATIENCE_FILES.map((file) => join(folder, file)).filter(existsSync))
    await writeFile(path, (await readFile(path, 'utf8')).replace(PATIENCE, `$1 = ${PATIENCE_FACTOR} * `))
  await run(
    ['npm', 'ci', '--omit=dev', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'],
    folder,
    'the packages of the old release cannot be installed. The migration needs npm and its registry',
  )
}

async function run([program, ...words]: readonly [string, ...string[]], cwd: string, failure: string): Promise<void> {
  await promisify(execFile)(program, words, { cwd }).catch((error: Error) => {
    throw new UsageError(`${failure}.\n${error.message.trim()}`)
  })
}
