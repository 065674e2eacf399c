/** The bundle has the licence and the manifest of everything that it contains. */
import { execFileSync } from 'node:child_process'
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { copyLicenses } from '../../scripts/licenses.ts'

const test = suite('licences')

const ROOT = join(import.meta.dirname, '../..')
const folder = mkdtempSync(`${tmpdir()}/jackdaw-licenses-`)
const read = (path: string): string => readFileSync(`${folder}/dist/${path}`, 'utf8')
const manifestOf = (home: string) => JSON.parse(read(`licenses/${home}/package.json`))

function assertListed(home: string): void {
  assert.match(manifestOf(home).version, /^\d+\./)
  const texts = globSync(`licenses/${home}/*[Ll][Ii][Cc]*`, { cwd: `${folder}/dist` }).map(read)
  assert.match(texts.join(), /permission|redistribution|public domain/i, home)
}

test.before(() => void execFileSync(process.execPath, ['scripts/bundle.ts', folder], { cwd: ROOT, stdio: 'pipe' }))
test.after(() => rmSync(folder, { recursive: true }))

test('each package whose code is in a program is listed with its licence', () => {
  const programs = globSync('*.js', { cwd: `${folder}/dist` }).map(read)
  // esbuild writes the path of each module above its code.
  const homes = new Set(programs.join('\n').match(/(?<=^\/\/ )\S*node_modules\/(?:@[^/]+\/)?[^/]+/gm))
  assert.ok(homes.has('node_modules/hashring'))
  for (const home of homes) assertListed(home)
})

test('the packages of the console are listed, and bring no further ones', () => {
  const { dependencies } = JSON.parse(readFileSync(`${ROOT}/packages/console/package.json`, 'utf8'))
  for (const name of Object.keys(dependencies)) {
    assertListed(`node_modules/${name}`)
    assert.equal(manifestOf(`node_modules/${name}`).dependencies ?? {}, {})
  }
})

test('Swagger UI has the notices of its version, also the file that its script refers to', () => {
  const [home, script] = ['node_modules/swagger-ui-dist', read('swagger-ui/swagger-ui-bundle.js')]
  assertListed(home)
  assert.is(manifestOf(home).version, /PACKAGE_VERSION:"(.*?)"/.exec(script)?.[1])
  assert.match(read(`swagger-ui/${/please see (\S+)/.exec(script)?.[1]}`), '@license')
})

test('Jackdaw and Lua have their licences', () => {
  assertListed('jackdaw')
  assert.match(read('lua/NOTICE'), 'Lua.org')
})

test('a package without a licence text fails the build', () => {
  mkdirSync(`${folder}/node_modules/bare`, { recursive: true })
  writeFileSync(`${folder}/node_modules/bare/package.json`, '{}')
  assert.throws(() => copyLicenses(folder, ['node_modules/bare/index.js'], `${folder}/out`), /bare has no licence/)
})

test.run()
