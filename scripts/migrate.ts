/**
 * `npm run migrate -- BACKUP DIRECTORY...`: converts the data directories of an old release into a
 * backup, which `jackdaw restore` loads. The release that wrote them starts on copies of them, one
 * member for each, and exports their entries. So the server needs no code for old formats.
 *
 * On a busy machine, the old members can lose slots while they start. They then start again on
 * fresh copies, and only the last attempt counts.
 */
import { existsSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { dirname, join, resolve, sep } from 'node:path'
import { dumpLines } from '../src/cli/backup-restore/backup.ts'
import { writeWhole } from '../src/cli/backup-restore/backup-files.ts'
import { Losses, type OnLoss } from '../src/cli/backup-restore/losses.ts'
import { type ExitCode, exitCodeOf, UsageError } from '../src/cli/exit-code.ts'
import { Terminal } from '../src/cli/terminal.ts'
import { OldCluster } from './migrate/old-cluster.ts'
import { readDirectories } from './migrate/old-directories.ts'
import { install, releaseOf } from './migrate/old-releases.ts'

const USAGE = `usage: npm run migrate -- BACKUP DIRECTORY...
Writes the entries of old data directories to the new file BACKUP. Name the directory of each member.`

const ATTEMPTS = 3

async function migrate(words: readonly string[], terminal: Terminal): Promise<ExitCode> {
  // npm runs scripts in the project's folder, and names the user's folder in this variable.
  const [backup, ...paths] = words.map((word) => resolve(process.env['INIT_CWD'] ?? '', word))
  if (backup === undefined || paths.length === 0 || words.some((word) => word.startsWith('-')))
    throw new UsageError(USAGE)
  if (existsSync(backup)) throw new UsageError(`${backup} exists: name a new file for the backup first`)
  if (paths.some((path) => (realpathSync(dirname(backup)) + sep).startsWith(realpathSync(path) + sep)))
    throw new UsageError('write the backup outside the data directories, which must stay unchanged')
  const { format, directories } = readDirectories(paths)
  const release = releaseOf(format)

  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-migrate-'))
  let cluster: OldCluster | undefined
  process.on('exit', () => {
    cluster?.kill()
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.on(signal, () => process.exit(128 + constants.signals[signal]))

  terminal.say(`installing Jackdaw ${release.name} from the Git history, with its packages from the npm registry`)
  await install(release, folder)
  const names = directories.map(({ name }) => name).join(', ')
  terminal.say(`loading the directories of ${names}. If the cluster had further members, keys can be missing`)
  for (let attempt = 1; ; attempt++) {
    const found: Parameters<OnLoss>[0][] = []
    cluster = new OldCluster(release, folder, (loss) => found.push(loss))
    await cluster.start(directories)
    const exported = await writeBackup(cluster, backup)
    await cluster.end()
    if (cluster.hasLostSlots && attempt < ATTEMPTS) {
      rmSync(backup)
      terminal.say('some slots have no complete copy: starting the old members again')
      continue
    }
    const losses = new Losses(terminal, false)
    for (const loss of found) losses.report(loss)
    terminal.say(`${exported} exported${losses.words}. Load them with: jackdaw restore ${backup}`)
    return losses.exitCode
  }
}

/** Returns the number of entries. */
async function writeBackup(cluster: OldCluster, path: string): Promise<number> {
  let exported = 0
  const lines = dumpLines(cluster.pages(), (entries) => {
    exported = entries
  })
  await writeWhole(path, lines)
  return exported
}

const terminal = new Terminal()
const code = await migrate(process.argv.slice(2), terminal).catch((error: Error) => {
  terminal.say(`ERROR: ${error.message}`)
  return exitCodeOf(error)
})
process.exit(code)
