/**
 * `npm run migrate` converts the committed directories of old formats, and a member restores the
 * result. The migration needs the Git history and the npm registry.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, mkdtempDisposableSync, readdirSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { install, releaseOf } from '../../scripts/migrate/old-releases.ts'
import { checkContents, EARLY_LACKS } from '../formats/contents.ts'
import { digestsOf } from '../formats/digests.ts'
import { kill, startLoneMember } from '../support/lone-member.ts'
import { skipIf } from '../support/skip.ts'
import { jackdaw } from './cli/command-line.ts'

const test = suite('integration: migrate')

const ROOT = join(import.meta.dirname, '../..')
const HANG_MS = 300_000
const hasHistory = spawnSync('git', ['cat-file', '-e', releaseOf(1).commit], { cwd: ROOT }).status === 0
const withHistory = skipIf(hasHistory ? null : 'the Git history is missing', test)

/** Returns a user's folder with copies of fixtures, and with the migration's temporary folder. */
function folderWith(...fixtures: readonly string[]): ReturnType<typeof mkdtempDisposableSync> {
  const folder = mkdtempDisposableSync(join(tmpdir(), 'jackdaw-'))
  mkdirSync(join(folder.path, 'tmp'))
  for (const name of fixtures) cpSync(join(ROOT, 'test/formats', name), join(folder.path, name), { recursive: true })
  return folder
}

/** Runs the migration in `folder`, and checks that it leaves no copy of the data behind. */
function migrate(folder: string, words: readonly string[], env: NodeJS.ProcessEnv = {}): [number | null, string] {
  const { status, stderr } = spawnSync(process.execPath, [join(ROOT, 'scripts/migrate.ts'), ...words], {
    env: { ...process.env, INIT_CWD: folder, TMPDIR: join(folder, 'tmp'), ...env },
    encoding: 'utf8',
    timeout: HANG_MS,
  })
  assert.not.match(readdirSync(join(folder, 'tmp')).join(), 'jackdaw')
  return [status, stderr]
}

for (const [fixtures, lacks] of [
  [['0.1.0-early'], EARLY_LACKS],
  [['0.1.0'], ['groups']],
  [['0.2.0'], []],
  [['0.2.0-killed'], []],
  [['0.2.0-cluster/0', '0.2.0-cluster/1', '0.2.0-cluster/2'], []],
] as const) {
  withHistory(`every key of ${fixtures.join(', ')} comes back, and no file changes`, async () => {
    using folder = folderWith(...fixtures)
    const digests = (): unknown => fixtures.map((name) => digestsOf(join(folder.path, name)))
    const before = digests()
    const [status, said] = migrate(folder.path, ['backup.zst', ...fixtures], { JACKDAW_PROFILE: 'store' })
    assert.is(status, 0, said)
    assert.equal(digests(), before)
    const member = await startLoneMember()
    try {
      const words = ['restore', join(folder.path, 'backup.zst'), '--timeout=1m']
      assert.is((await jackdaw(words, { addresses: `127.0.0.1:${member.ports.resp}` })).code, 0)
      await checkContents(member, { lacks })
    } finally {
      await kill(member)
    }
  })
}

withHistory('a damaged file and a missing member are losses', () => {
  using folder = folderWith('0.2.0-cluster/0')
  truncateSync(join(folder.path, '0.2.0-cluster/0/log-2'), 9000)
  const [status, said] = migrate(folder.path, ['backup', '0.2.0-cluster/0'])
  assert.is(status, 6, said)
  assert.match(said, /LOSS: jackdaw-0: .*damaged/)
  assert.match(said, /LOSS: .*directory of a member missing/)
})

withHistory('slots that the old members lose in one attempt come back in the next', async () => {
  const fixtures = ['0.2.0-cluster/0', '0.2.0-cluster/1', '0.2.0-cluster/2']
  using folder = folderWith(...fixtures)
  // The first attempt gets little more than the headers of two directories.
  for (const path of fixtures.slice(1).map((name) => join(folder.path, name)))
    for (const file of readdirSync(path)) truncateSync(join(path, file), 100)
  const child = spawn(process.execPath, [join(ROOT, 'scripts/migrate.ts'), 'backup', ...fixtures], {
    env: { ...process.env, INIT_CWD: folder.path, TMPDIR: join(folder.path, 'tmp') },
    timeout: HANG_MS,
  })
  const closed = once(child, 'close')
  const said: string[] = []
  for await (const line of createInterface(child.stderr)) {
    said.push(line)
    if (!line.endsWith('starting the old members again')) continue
    child.kill('SIGSTOP')
    cpSync(join(ROOT, 'test/formats/0.2.0-cluster'), join(folder.path, '0.2.0-cluster'), { recursive: true })
    child.kill('SIGCONT')
  }
  assert.is((await closed)[0], 0, said.join('\n'))
  assert.match(said.join('\n'), /starting the old members again\n21 exported\. /)
})

withHistory('the members of no old release declare a slow member dead', async () => {
  for (const format of [1, 4, 7]) {
    using folder = folderWith()
    await install(releaseOf(format), folder.path)
    const options = await import(join(folder.path, 'src/membership/options.ts'))
    assert.ok(options.SUSPICION_MULTIPLIER * options.PROBE_INTERVAL_MS > 20 * 60_000, `format ${format}`)
  }
})

withHistory('without the registry, the migration says that it needs it', () => {
  using folder = folderWith('0.2.0')
  const env = { npm_config_offline: 'true', npm_config_cache: join(folder.path, 'empty') }
  const [status, said] = migrate(folder.path, ['backup', '0.2.0'], env)
  assert.equal([status, existsSync(join(folder.path, 'backup'))], [2, false])
  assert.match(said, 'needs npm and its registry')
})

test('a migration that cannot work says why, and writes nothing', () => {
  using folder = folderWith('0.1.0', '0.2.0', '0.2.0-killed', '0.7.0')
  writeFileSync(join(folder.path, 'taken'), '')
  for (const [words, cause] of [
    ['backup', 'usage:'],
    ['taken 0.2.0', 'taken exists'],
    ['0.2.0/backup 0.2.0', 'outside the data directories'],
    ['backup absent', 'no such file'],
    ['backup tmp', 'is not a data directory'],
    ['backup 0.7.0', 'needs no migration'],
    ['backup 0.1.0 0.2.0', 'different clusters or releases'],
    ['backup 0.2.0 0.2.0-killed', 'two directories belong to the member fixture'],
    ['backup 0.2.0', 'Run it in a full clone'],
  ] as const) {
    const [status, said] = migrate(folder.path, words.split(' '), { GIT_DIR: join(folder.path, 'absent') })
    assert.equal([status, existsSync(join(folder.path, 'backup'))], [2, false], said)
    assert.match(said, cause)
  }
})

test.run()
