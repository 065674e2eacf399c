/** The identity of a client, with and without configured users. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AccessControl, isSameMachine, parseUsers } from '../../src/access/index.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { accessWith, INDEX } from '../support/access.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('access/access-control')

const SECRET = Buffer.from('secret')

test('without configuration: any client may use all keys, and only clients on this machine may administrate', () => {
  const access = accessWith()
  assert.ok(access.anonymous(true)?.mayRun('config|set'))
  const remote = access.anonymous(false)
  for (const command of ['get', 'set', 'flushall', 'config|get', 'client|list', 'eval'])
    assert.ok(remote?.mayRun(command), command)
  for (const command of ['config|resetstat', 'client|kill', 'client|pause', 'cluster|join', 'debug'])
    assert.not(remote?.mayRun(command), command)
  assert.ok(remote?.readsAllKeys && remote.writesAllKeys)
})

test('in protected mode, clients of other machines need a login, and hear how to get in', () => {
  const access = new AccessControl({ commands: INDEX, clock: new FakeClock(), logger: SILENT, protectedMode: true })
  assert.ok(access.anonymous(true)?.mayRun('config|set'))
  assert.is(access.anonymous(false), null)
  assert.is(access.login('default', SECRET), null)
  assert.match(access.whyLoginIsRequired, '--password-file')
  access.replace(parseUsers('user default on nopass ~* +@all', INDEX))
  assert.ok(access.anonymous(false))
  assert.not.match(access.whyLoginIsRequired, 'protected')
})

test('without configuration: AUTH with any password gives no further rights', () => {
  const access = accessWith()
  assert.is(access.login('default', SECRET), access.anonymous(false))
  assert.is(access.login('default', SECRET, true), access.anonymous(true))
  assert.is(access.login('other', SECRET), null)
})

test('a login needs an enabled user and one of its passwords', () => {
  const access = accessWith('user web on >secret >other\nuser gone off >secret\nuser none on')
  assert.is(access.login('web', SECRET)?.name, 'web')
  assert.is(access.login('web', Buffer.from('other'))?.name, 'web')
  assert.is(access.login('web', Buffer.from('Secret')), null)
  assert.is(access.login('gone', SECRET), null)
  assert.is(access.login('none', Buffer.of()), null)
  assert.is(access.login('unknown', SECRET), null)
})

test('a password alone finds its user if no other user has it', () => {
  const access = accessWith('user a on >secret >shared\nuser b on >shared\nuser c on nopass')
  assert.is(access.loginWithPassword(SECRET)?.name, 'a')
  assert.is(access.loginWithPassword(Buffer.from('shared')), null)
  assert.is(access.loginWithPassword(Buffer.from('wrong')), null)
})

test('with configured users, only `default on nopass` serves clients without a login', () => {
  assert.is(accessWith('user web on >secret').anonymous(true), null)
  assert.is(accessWith('user default on >secret ~* +@all').anonymous(true), null)
  assert.is(accessWith('user default off nopass').anonymous(true), null)
  assert.ok(accessWith('user default on nopass +@all').anonymous(false)?.mayRun('config|set'))
})

test('new users take effect at once, raise the version and are announced', () => {
  const access = accessWith('user a on nopass')
  let changes = 0
  access.onChange(() => changes++)
  const { version } = access
  access.replace(parseUsers('user b on nopass', INDEX))
  assert.is(access.user('a'), null)
  assert.is(access.user('b')?.name, 'b')
  assert.ok(access.version > version)
  assert.is(changes, 1)
})

test('a client is on this machine if it uses loopback, or if both ends have one address', () => {
  for (const address of ['127.0.0.1', '127.8.8.8', '::1', '::ffff:127.0.0.1'])
    assert.ok(isSameMachine(address, '0.0.0.0'), address)
  assert.ok(isSameMachine('10.0.0.1', '10.0.0.1'))
  assert.not(isSameMachine('10.0.0.2', '10.0.0.1'))
  assert.not(isSameMachine('::ffff:10.127.0.1', '::1'))
  assert.not(isSameMachine(undefined, undefined))
})

test.run()
