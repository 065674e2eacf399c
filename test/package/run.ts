/**
 * `npm run test:package`: installs the npm package into empty folders and uses it, without root.
 * npm 12 builds the tarball in a clone. It runs on the oldest and the newest Node.js, with npm 12,
 * and with pnpm. With `--full`, the tarball and the Git URL run on each supported version, and npm,
 * pnpm and Yarn each run the documented test under `node --test` and Vitest. The last line is
 * `N passed, N failed`.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, cpSync, mkdirSync, mkdtempDisposableSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join, relative } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import packageJson from '../../package.json' with { type: 'json' }
import { findProgram } from '../support/skip.ts'
import { until } from '../support/until.ts'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const IS_FULL = process.argv.includes('--full')
const VERSIONS = ['20', ...(IS_FULL ? ['22', '24'] : []), packageJson.devDependencies.node]
const NPM_12 = 'npm@12.2.3'
const PNPM_VERSION = '12.31.0'
const PNPM = `pnpm@${PNPM_VERSION}`
const YARN = '@yarnpkg/cli-dist@4.19.0'
const VITEST = 'vitest@5.1.2 vite@8.4.6'
const MAX_PACKAGE_KB = 25_000
const NOBODY = 65_534
const USER = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : {}
const TIMEOUT_MS = 600_000
const NOT_IN_GIT = /(^|\/)(node_modules|dist|\.git)$|^(data|coverage)$/
const EXAMPLE = /```js\n(.*?)```/s.exec(readFileSync(`${ROOT}docs/start/package.md`, 'utf8'))?.[1] ?? ''
const TYPED = `import { startCluster } from 'jackdaw'
import { JackdawClient } from 'jackdaw-client'
import { expect, test } from 'vitest'

test('a member restarts', { timeout: ${TIMEOUT_MS} }, async () => {
  await using cluster = await startCluster({ nodes: 2 })
  await using cache = new JackdawClient({ addresses: cluster.members.map(({ redisUrl }) => redisUrl) })
  await cache.set('greeting', 'hello')
  for (const member of cluster.members) await member.restart()
  expect(await cache.getText('greeting')).toBe('hello')
})`

/** A user with one version of Node.js. All users share one home, and so the downloads. */
class User {
  readonly env: NodeJS.ProcessEnv
  readonly #home: string

  /** `tools` are npm packages whose programs come first on the user's PATH. */
  constructor(home: string, version: string, tools: readonly string[] = []) {
    this.#home = home
    const inherited = Object.entries(process.env).filter(
      ([name]) => !/^(npm_(?!config_registry)|XDG_|NODE$|INIT_CWD)/i.test(name),
    )
    const own = join(home, ['node', version, ...tools].join('-').replaceAll('/', '-'))
    const path = [`${own}/bin`, `${own}/package/bin`, dirname(findProgram('npm') ?? ''), '/usr/bin', '/bin']
    const registry = execFileSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8', cwd: home }).trim()
    this.env = {
      ...Object.fromEntries(inherited),
      HOME: home,
      PATH: path.join(delimiter),
      npm_config_registry: registry,
      pnpm_config_registry: registry,
      YARN_NPM_REGISTRY_SERVER: registry,
      YARN_UNSAFE_HTTP_WHITELIST: new URL(registry).hostname,
    }
    const name = `node-${process.platform}-${process.arch}@${version}`
    this.run(home, `mkdir ${own} && cd ${own} && tar -xzf "$(npm pack --silent ${name})" package/bin/node`)
    if (tools.length > 0) this.run(home, `npm install --global --prefix ${own} ${tools.join(' ')}`)
  }

  run(cwd: string, commands: string, env: NodeJS.ProcessEnv = {}): string {
    const options = {
      cwd,
      env: { ...this.env, ...env },
      ...USER,
      encoding: 'utf8',
      timeout: TIMEOUT_MS,
      stdio: 'pipe',
    } as const
    return execFileSync('sh', ['-ec', commands], options).trim()
  }

  /** Returns a new project in which `source` is installed. */
  project(source: string): string {
    const folder = this.run(this.#home, 'mktemp -d -p "$PWD"')
    this.run(folder, `echo '{"scripts":{"which":"node --version"}}' >package.json && npm install --save-dev ${source}`)
    return folder
  }
}

/** Starts three members, uses them, and then kills the process that the user has started. */
async function useCluster(user: User, cwd: string, jackdaw: string): Promise<void> {
  const before = readdirSync(cwd)
  const command = `exec ${jackdaw} dev --base-port=0 --data-dir= --json`
  const dev = spawn('sh', ['-c', command], { cwd, env: user.env, ...USER, stdio: ['ignore', 'pipe', 'inherit'] })
  const lines = createInterface(dev.stdout)
  const closed = once(lines, 'close')
  try {
    const [line] = await Promise.race([once(lines, 'line'), closed])
    const [a, b, c] = JSON.parse(line).members.map(({ ports }: { ports: object }) => ports)
    user.run(cwd, `${jackdaw} set greeting hello -a 127.0.0.1:${a.resp}`)
    assert.equal(user.run(cwd, `${jackdaw} get greeting -a 127.0.0.1:${b.resp}`), 'hello')
    assert.equal(user.run(cwd, `${jackdaw} search --prefix greet -a 127.0.0.1:${c.resp}`), 'greeting')
    for (const path of ['console', 'docs', 'openapi.json'])
      assert.equal((await fetch(`http://127.0.0.1:${c.http}/${path}`)).status, 200, path)
    dev.kill('SIGKILL')
    const isGone = ({ admin }: { admin: number }) =>
      fetch(`http://127.0.0.1:${admin}/livez`).then(
        () => false,
        () => true,
      )
    await until(async () => (await Promise.all([a, b, c].map(isGone))).every(Boolean), 'the members to end')
    await closed
    assert.deepEqual(readdirSync(cwd), before)
  } finally {
    dev.kill()
  }
}

async function useProject(user: User, source: string): Promise<void> {
  const folder = user.project(source)
  assert.equal(user.run(folder, 'npm run --silent which'), user.run(folder, 'node --version'))
  const kilobytes = Number.parseInt(user.run(folder, 'du -sk node_modules'), 10)
  if (source === tarball) assert.ok(kilobytes * 1.024 <= MAX_PACKAGE_KB, `the installation has ${kilobytes} KiB`)
  await useCluster(user, folder, 'npx jackdaw')
  assert.match(user.run(folder, 'npx jackdaw start -h'), /--resp-port/)
  runExample(user, folder, 'node')
}

function runExample(user: User, folder: string, node: string): void {
  writeFileSync(join(folder, 'cache.test.mjs'), EXAMPLE)
  assert.match(user.run(folder, `${node} --test --test-reporter=tap`), /^# pass 1$/m)
}

/** Installs both packages with a package manager, and runs two test files at the same time. */
function useVitest(user: User, add: string, exec: string): void {
  const folder = user.run(home, 'mktemp -d -p "$PWD"')
  user.run(folder, `echo '{"type":"module"}' >package.json && ${add} ${tarball} ${clientTarball} ${VITEST}`)
  runExample(user, folder, `${exec} node`)
  const example = EXAMPLE.replace("{ after, test } from 'node:test'", "{ afterAll as after, test } from 'vitest'")
  writeFileSync(join(folder, 'cache.test.mjs'), example)
  writeFileSync(join(folder, 'typed.test.ts'), TYPED)
  for (const pool of ['forks', 'threads']) {
    const output = user.run(folder, `${exec} vitest run --pool=${pool} --maxWorkers=2`, { NO_COLOR: '1' })
    assert.match(output, /Tests +2 passed/)
  }
}

using work = mkdtempDisposableSync(join(tmpdir(), 'jackdaw-package-'))
const [home, source] = [join(work.path, 'home'), join(work.path, 'home/jackdaw')]
chmodSync(work.path, 0o755)
mkdirSync(home)
cpSync(ROOT, source, { recursive: true, filter: (path) => !NOT_IN_GIT.test(relative(ROOT, path)) })
if ('uid' in USER) execFileSync('chown', ['-R', `${NOBODY}:${NOBODY}`, home])
const tarball = join(source, `jackdaw-${packageJson.version}.tgz`)
const clientTarball = join(source, `jackdaw-client-${packageJson.version}.tgz`)
const users = VERSIONS.map((version) => new User(home, version))
const oldest = users[0] as User
oldest.run(source, 'git init -q && git add -A && git -c user.name=test -c user.email=test@example.com commit -qm test')
const modern = new User(home, '24', [NPM_12, PNPM, ...(IS_FULL ? [YARN] : [])])
modern.run(source, 'npm ci && npm run tarball')

const checks: Record<string, () => Promise<void>> = {
  'a failed download says what to do': async () => {
    const closed = {
      npm_config_registry: 'http://127.0.0.1:1',
      XDG_CACHE_HOME: join(home, 'empty'),
      npm_config_cache: join(home, 'empty'),
    }
    const output = oldest.run(
      oldest.project(tarball),
      'node_modules/.bin/jackdaw --help 2>&1 || echo "exit $?"',
      closed,
    )
    assert.match(output, /^jackdaw: downloading Node.js .*\n[\s\S]*set JACKDAW_NODE.*\nexit 1$/)
  },
  'the tarball runs with npm 12': async () => {
    assert.match(modern.run(home, 'npm --version'), /^12\./)
    await useProject(modern, tarball)
  },
  'the tarball downloads Node.js and runs in a new pnpm project': async () => {
    const folder = modern.run(home, 'mktemp -d -p "$PWD"')
    modern.run(folder, 'pnpm init')
    // The new project names the latest pnpm, which would replace the version under test.
    const manifest = join(folder, 'package.json')
    const text = readFileSync(manifest, 'utf8')
    writeFileSync(manifest, text.replaceAll(JSON.parse(text).devEngines.packageManager.version, PNPM_VERSION))
    modern.run(folder, `pnpm add --save-dev ${tarball}`)
    const output = modern.run(folder, 'pnpm exec jackdaw --version 2>&1', { XDG_CACHE_HOME: join(home, 'for-pnpm') })
    assert.match(output, /^jackdaw: downloading Node.js /m)
    await useCluster(modern, folder, 'node_modules/.bin/jackdaw')
  },
  'startCluster has types, and CommonJS can require it': async () => {
    const folder = modern.project(tarball)
    const typed = `import { type Cluster, startCluster } from 'jackdaw'
      await using cluster: Cluster = await startCluster({ profile: 'store' })
      export const urls: string[] = cluster.members.map(({ url }) => url)
      // @ts-expect-error
      await startCluster({ profile: 'shop' })`
    writeFileSync(join(folder, 'types.mts'), typed)
    modern.run(folder, `${source}/node_modules/.bin/tsc --noEmit --strict --module nodenext --target es2022 types.mts`)
    assert.equal(modern.run(folder, `node -p "typeof require('jackdaw').startCluster"`), 'function')
  },
  'a global installation runs': async () => {
    oldest.run(home, `npm install --global --prefix ${home}/global ${tarball}`)
    await useCluster(oldest, oldest.run(home, 'mktemp -d -p "$PWD"'), `${home}/global/bin/jackdaw`)
  },
}
for (const [index, user] of users.entries()) {
  checks[`the tarball runs on Node.js ${VERSIONS[index]}`] = () => useProject(user, tarball)
  if (IS_FULL) checks[`the Git URL runs on Node.js ${VERSIONS[index]}`] = () => useProject(user, `git+file://${source}`)
}
if (IS_FULL) {
  checks['tests run with npm'] = async () => useVitest(modern, 'npm install --save-dev', 'npx --no --')
  checks['tests run with pnpm'] = async () => useVitest(modern, 'pnpm add --save-dev', 'pnpm exec')
  checks['tests run with Yarn'] = async () => useVitest(modern, 'touch yarn.lock && yarn add --dev', 'yarn')
}
let failed = 0
for (const [name, check] of Object.entries(checks)) {
  const error = await check().then(
    () => null,
    (reason: Error) => reason,
  )
  console.log(error === null ? `ok    ${name}` : `FAIL  ${name}\n${error.stack}`)
  if (error !== null) failed++
}
console.log(`${Object.keys(checks).length - failed} passed, ${failed} failed`)
process.exitCode = failed === 0 ? 0 : 1
