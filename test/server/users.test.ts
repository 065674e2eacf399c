/** Users from files: changes take effect without a restart, and a bad line changes nothing. */
import { rejects } from 'node:assert/strict'
import { hash } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Logger } from '../../src/lib/logger.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { Password } from '../../src/lib/secret-keys.ts'
import { openAccess } from '../../src/server/users.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { until } from '../support/until.ts'

const test = suite('users')

const NOTHING = {
  allowedHosts: '',
  aclFile: null,
  passwordFile: null,
  otherPasswordFile: null,
  password: null,
  protectedMode: 'off',
  discovery: 'none',
  kubernetesNamespace: null,
  kubernetesStatefulSet: null,
} as const
const SECRET = Buffer.from('secret')

const folder = mkdtempSync(join(tmpdir(), 'jackdaw-'))
const path = join(folder, 'users')
test.after(() => rmSync(folder, { recursive: true }))

/** Lets the watcher read the file again. */
async function passTime(clock: FakeClock, done: () => boolean): Promise<void> {
  const step = async (): Promise<boolean> => {
    clock.advance(2000)
    return done()
  }
  await until(step, 'the file to be read')
}

test('an ACL file is followed, and a bad line keeps the users and is logged with its number', async () => {
  const warnings: string[] = []
  const logger: Logger = { ...SILENT, warn: (fields) => warnings.push(JSON.stringify(fields)) }
  const clock = new FakeClock()
  writeFileSync(path, 'user web on >secret\n')
  const access = await openAccess({ ...NOTHING, aclFile: path }, clock, logger)
  assert.is(access.login('web', SECRET)?.name, 'web')
  writeFileSync(path, 'user ops on >secret\nuser other on +nothing\n')
  await passTime(clock, () => warnings.length > 0)
  assert.match(warnings.join(), "line 2: rule 2 of user 'other'")
  assert.is(access.login('web', SECRET)?.name, 'web')
  writeFileSync(path, 'user ops on >secret\n')
  await passTime(clock, () => access.user('ops') !== null)
  assert.is(access.login('ops', SECRET)?.name, 'ops')
  assert.is(access.login('web', SECRET), null)
})

test('`reload` reads the file at once', async () => {
  writeFileSync(path, 'user web on >secret\n')
  const access = await openAccess({ ...NOTHING, aclFile: path }, new FakeClock(), SILENT)
  writeFileSync(path, 'user ops on >secret\n')
  await access.reload()
  assert.ok(access.user('ops'))
})

test('a single password is that of the user `default`', async () => {
  writeFileSync(path, 'secret\n')
  for (const given of [{ passwordFile: path }, { password: new Password('secret') }]) {
    const access = await openAccess({ ...NOTHING, ...given }, new FakeClock(), SILENT)
    assert.is(access.anonymous(true), null)
    assert.ok(access.login('default', SECRET)?.mayRun('config|set'))
  }
})

test('each line of the password file is a password, unless it is empty', async () => {
  writeFileSync(path, '\nnew\r\n \nold\n\n')
  const access = await openAccess({ ...NOTHING, passwordFile: path }, new FakeClock(), SILENT)
  const valid = ['new', 'old', '', ' '].filter((password) => access.login('default', Buffer.from(password)) !== null)
  assert.equal(valid, ['new', 'old'])
})

test('the other password is valid while its file exists, and does not replace the first', async () => {
  const options = { ...NOTHING, passwordFile: path, otherPasswordFile: join(folder, 'other') }
  const clock = new FakeClock()
  writeFileSync(path, 'old\n')
  const access = await openAccess(options, clock, SILENT)
  const valid = (): string[] => ['old', 'new'].filter((password) => access.login('default', Buffer.from(password)))
  const validLater = async (): Promise<string[]> => {
    const { pending } = clock
    clock.advance(2_000)
    await until(() => clock.pending >= pending, 'the files to be read')
    return valid()
  }
  assert.equal(valid(), ['old'])
  writeFileSync(options.otherPasswordFile, 'new')
  assert.equal(await validLater(), ['old', 'new'])
  await access.reload()
  assert.equal(valid(), ['old', 'new'], 'ACL LOAD')
  writeFileSync(path, '\n')
  await rejects(openAccess(options, new FakeClock(), SILENT), /the password is empty/)
  writeFileSync(path, 'new\n')
  writeFileSync(options.otherPasswordFile, 'old\n\nnew\n')
  assert.equal(await validLater(), ['old', 'new'])
  rmSync(options.otherPasswordFile)
  assert.equal(await validLater(), ['new'])
})

test('an ACL file with an error, or a file without a password, prevents the start', async () => {
  for (const [given, text, error] of [
    [{ aclFile: path }, 'user web on\nuser web', 'line 2'],
    [{ passwordFile: path }, '\n', 'the password is empty'],
    [{ passwordFile: path }, 'new\nold nopass\n', 'whitespace'],
  ] as const) {
    writeFileSync(path, text)
    const thrown = await openAccess({ ...NOTHING, ...given }, new FakeClock(), SILENT).catch((reason: Error) => reason)
    assert.ok(thrown instanceof Error)
    assert.match(thrown.message, error)
  }
})

test('a client can send the exact content of a password file', async () => {
  for (const content of ['secret\n', 'secret\r\n', '\ufeffsecret', '\ufeffsecret\r\n']) {
    writeFileSync(path, content)
    const access = await openAccess({ ...NOTHING, passwordFile: path }, new FakeClock(), SILENT)
    const sent = [content, 'secret', 'secret ', 'secret\nx', '\nsecret', '\n'].map((text) => Buffer.from(text))
    assert.equal(sent.filter((password) => access.login('default', password)).map(String), [content, 'secret'])
    assert.equal(sent.filter((password) => access.loginWithPassword(password)).map(String), [content, 'secret'])
  }
})

test('an ACL file can have a byte order mark, and the hash of a password with a line end', async () => {
  writeFileSync(path, `\ufeffuser web on #${hash('sha256', 'secret\n')}\r\n`)
  const access = await openAccess({ ...NOTHING, aclFile: path }, new FakeClock(), SILENT)
  await access.reload()
  assert.is(access.login('web', Buffer.from('secret\n'))?.name, 'web')
  assert.is(access.login('web', SECRET), null)
})

test('a file in another encoding prevents the start, with its path and the cause', async () => {
  for (const [given, text] of [
    [{ aclFile: path }, 'user web on >secret'],
    [{ passwordFile: path }, 'secret'],
  ] as const) {
    for (const [content, cause] of [
      [Buffer.from(`\ufeff${text}`, 'utf16le'), 'is not UTF-8'],
      [Buffer.from(`${text}\xe4`, 'latin1'), 'is not UTF-8'],
      [Buffer.from(text, 'utf16le'), 'control character'],
      [Buffer.from(text, 'utf16le').swap16(), 'control character'],
      [Buffer.from(`${text}\x1a`), 'control character'],
    ] as const) {
      writeFileSync(path, content)
      const message = String(await openAccess({ ...NOTHING, ...given }, new FakeClock(), SILENT).catch(String))
      assert.ok(message.includes(path) && message.includes(cause) && !message.includes('secret'), message)
    }
  }
})

test.run()
