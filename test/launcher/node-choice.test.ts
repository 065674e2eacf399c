/**
 * Which Node.js the npm package runs on. The package is a copy of `bin` with a bundle that prints
 * its environment, `npm` is a script, and a preloaded module changes the version and the platform.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { cpSync, mkdirSync, mkdtempDisposableSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import packageJson from '../../package.json' with { type: 'json' }

const test = suite('launcher: choice of Node.js')

const ROOT = join(import.meta.dirname, '../..')
const PINNED = packageJson.devDependencies.node
const [MAJOR, MINOR, PATCH] = PINNED.split('.').map(Number) as [number, number, number]

interface Machine {
  readonly version: string
  readonly arch?: string
  readonly isMusl?: boolean
  readonly env?: NodeJS.ProcessEnv
}

class Package implements Disposable {
  readonly #folder = mkdtempDisposableSync(join(tmpdir(), 'jackdaw-'))
  readonly path = this.#folder.path

  /** Unless `isTampered`, the package has the hash of the archive that `npm` delivers. */
  constructor({ isTampered = false } = {}) {
    cpSync(join(ROOT, 'bin'), join(this.path, 'bin'), { recursive: true })
    this.write('package.json', '{"type":"module"}')
    this.write('dist/jackdaw-cli.js', `console.log(process.env.PROGRAM ?? 'running', process.env.JACKDAW_NODE ?? '')`)
    this.writeNode('package/bin/node', 'downloaded')
    execFileSync('tar', ['-czf', 'node.tgz', 'package'], { cwd: this.path })
    const copy = `cp ${this.path}/node.tgz "\${last#*=}/$(echo "$2" | tr @ -).tgz"`
    this.write('path/npm', `#!/bin/sh\nfor last; do :; done\n${copy}`)
    if (isTampered) return
    const hash = createHash('sha512').update(readFileSync(join(this.path, 'node.tgz')))
    const pins = readFileSync(join(this.path, 'bin/node-version.js'), 'utf8')
    this.write('bin/node-version.js', pins.replaceAll(/sha512-[^']+/g, `sha512-${hash.digest('base64')}`))
  }

  write(file: string, text: string): string {
    const path = join(this.path, file)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text, { mode: 0o755 })
    return path
  }

  /** Writes a Node.js program under which the bundle prints `name`. */
  writeNode(file: string, name: string, flags = ''): string {
    return this.write(file, `#!/bin/sh\nPROGRAM=${name} exec ${process.execPath} ${flags} "$@"`)
  }

  /** Returns the flag that makes a process look as if it ran on `machine`. */
  disguise({ version, arch = 'x64', isMusl = false }: Machine): string {
    const header = isMusl ? {} : { glibcVersionRuntime: '2.36' }
    const program = `
      Object.defineProperty(process.versions, 'node', { value: '${version}' })
      Object.defineProperties(process, { platform: { value: 'linux' }, arch: { value: '${arch}' } })
      process.report.getReport = () => (${JSON.stringify({ header })})`
    return `--import=${this.write(`disguise-${version}.js`, program)}`
  }

  run(machine: Machine): { status: number | null; program: string; stderr: string } {
    const { status, stdout, stderr } = spawnSync(process.execPath, [this.disguise(machine), 'bin/jackdaw.js'], {
      cwd: this.path,
      env: { PATH: `${this.path}/path:${process.env['PATH']}`, XDG_CACHE_HOME: `${this.path}/cache`, ...machine.env },
      encoding: 'utf8',
    })
    return { status, program: stdout.trim(), stderr }
  }

  [Symbol.dispose](): void {
    this.#folder.remove()
  }
}

test('the package and its downloads have the version of Node.js that the tests run on', () => {
  const versions = readFileSync(join(ROOT, 'bin/node-version.js'), 'utf8').match(/\d+\.\d+\.\d+/g)
  assert.equal([...new Set(versions)], [PINNED])
})

test('the pinned release and later ones of its major version run the package themselves', () => {
  using jackdaw = new Package()
  for (const version of [PINNED, `${MAJOR}.${MINOR}.${PATCH + 1}`, `${MAJOR}.${MINOR + 100}.0`])
    assert.equal(jackdaw.run({ version }), { status: 0, program: 'running', stderr: '' }, version)
})

test('earlier releases and other major versions use a download, which happens once', () => {
  using jackdaw = new Package()
  const justBefore = PATCH > 0 ? `${MAJOR}.${MINOR}.${PATCH - 1}` : `${MAJOR}.${MINOR - 1}.99`
  const versions = [justBefore, `${MAJOR}.${MINOR - 1}.99`, `${MAJOR - 2}.99.0`, `${MAJOR + 1}.99.0`]
  for (const [i, version] of versions.entries()) {
    const { program, stderr } = jackdaw.run({ version })
    assert.equal([program, stderr.includes('downloading')], ['downloaded', i === 0], version)
  }
})

test('a download with another hash is neither run nor kept', () => {
  using jackdaw = new Package({ isTampered: true })
  const { status, program, stderr } = jackdaw.run({ version: '20.0.0' })
  assert.equal([status, program, readdirSync(join(jackdaw.path, 'cache/jackdaw'))], [1, '', []])
  assert.match(stderr, /The download has the hash sha512-/)
})

test('a platform that is not listed gets advice instead of a download', () => {
  using jackdaw = new Package()
  for (const [machine, name] of [
    [{ arch: 's390x' }, 'linux-s390x'],
    [{ isMusl: true }, 'linux-x64-musl'],
  ] as const) {
    const { status, stderr } = jackdaw.run({ version: '20.0.0', ...machine })
    assert.is(status, 1)
    assert.match(stderr, new RegExp(`^jackdaw: there is no download of Node.js for ${name}\\. .*JACKDAW_NODE.*\n$`))
  }
})

test('the program that JACKDAW_NODE names runs whatever its version, and does not see the variable', () => {
  using jackdaw = new Package()
  const env = { JACKDAW_NODE: jackdaw.writeNode('own', 'named', jackdaw.disguise({ version: `${MAJOR}.0.0` })) }
  for (const version of ['20.0.0', PINNED])
    assert.equal(jackdaw.run({ version, isMusl: true, env }), { status: 0, program: 'named', stderr: '' })
})

test('a JACKDAW_NODE that names no program is an error', () => {
  using jackdaw = new Package()
  assert.equal(jackdaw.run({ version: PINNED, env: { JACKDAW_NODE: '/absent' } }), {
    status: 1,
    program: '',
    stderr: 'jackdaw: cannot run /absent, which JACKDAW_NODE names: ENOENT\n',
  })
})

test('a checkout uses its own Node.js instead of an earlier release, and asks for npm ci if that is missing or outdated', () => {
  using jackdaw = new Package()
  jackdaw.write('src/cli/main.ts', 'console.log(process.env.PROGRAM)')
  jackdaw.write('scripts/require-node.js', readFileSync(join(ROOT, 'scripts/require-node.js'), 'utf8'))
  const machine = { version: `${MAJOR}.0.0` }
  assert.match(jackdaw.run(machine).stderr, `needs Node.js ${PINNED} or a later ${MAJOR}, but found ${MAJOR}.0.0`)
  jackdaw.writeNode('node_modules/node/bin/node', 'outdated', jackdaw.disguise({ version: `${MAJOR}.1.0` }))
  assert.match(jackdaw.run(machine).stderr, `but found ${MAJOR}.1.0`)
  jackdaw.writeNode('node_modules/node/bin/node', 'own')
  assert.is(jackdaw.run(machine).program, 'own')
})

test.run()
