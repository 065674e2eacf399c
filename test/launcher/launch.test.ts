/** Runs each command that starts a member, and reads the flags of the server's process. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempDisposableSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import packageJson from '../../package.json' with { type: 'json' }
import { NODE_FLAGS } from '../../src/launcher/node-flags.ts'

const test = suite('launcher')

const ROOT = new URL('../..', import.meta.url)
/** Every process prints its flags as its last line. */
const REPORT = 'process.on("exit", () => console.log(...process.execArgv))'

function assertFlags(...argv: readonly string[]): void {
  const { stdout, stderr } = spawnSync(process.execPath, [...argv, '--no-such-option'], {
    cwd: ROOT,
    env: { ...process.env, NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(REPORT)}` },
    encoding: 'utf8',
  })
  // The server refuses the option, so it is the first process that exits.
  assert.match(stderr, /^jackdaw: .*--no-such-option/m)
  const flags = stdout.split('\n')[0]?.split(' ')
  assert.equal(
    flags?.filter((flag) => !flag.startsWith('--env-file')),
    NODE_FLAGS,
  )
}

function argumentsOf(script: 'start' | 'cluster'): string[] {
  return packageJson.scripts[script].split(' ').slice(1)
}

test('npm start prints no flags, and runs the server with all of them', () => {
  assert.not.ok(NODE_FLAGS.some((flag) => argumentsOf('start').includes(flag)))
  assertFlags(...argumentsOf('start'))
})

test('npm start keeps the name of its member after the host name has changed', () => {
  using folder = mkdtempDisposableSync(`${tmpdir()}/jackdaw-start-`)
  const names = ['office', 'home'].map((host) => {
    const preload = `
      process.getBuiltinModule('os').hostname = () => '${host}'
      process.on('exit', () => console.log(process.env.JACKDAW_NAME))`
    const argv = argumentsOf('start').map((word) => word.replace('scripts/', `${fileURLToPath(ROOT)}scripts/`))
    const { stdout } = spawnSync(process.execPath, [...argv, '--no-such-option'], {
      cwd: folder.path,
      env: { ...process.env, NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(preload)}` },
      encoding: 'utf8',
    })
    return stdout.split('\n')[0]
  })
  assert.equal(names, ['office', 'office'])
})

test('npm run cluster runs its members with the flags', () => {
  assertFlags(...argumentsOf('cluster'), '--nodes=1', '--base-port=0', '--data-dir=')
})

test('jackdaw start runs the server with the flags', () => {
  assertFlags('bin/jackdaw.js', 'start')
})

test('jackdaw start runs the bundled server with the flags, through a link as in the image', () => {
  const folder = mkdtempSync(`${tmpdir()}/jackdaw-bundle-`)
  try {
    execFileSync(process.execPath, ['scripts/bundle.ts', folder], { cwd: ROOT, stdio: 'pipe' })
    symlinkSync(`${folder}/dist/jackdaw-cli.js`, `${folder}/jackdaw`)
    assertFlags(`${folder}/jackdaw`, 'start')
  } finally {
    rmSync(folder, { recursive: true })
  }
})

test.run()
