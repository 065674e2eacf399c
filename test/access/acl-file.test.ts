/** ACL rules, as Redis defines them. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseUsers } from '../../src/access/index.ts'
import { INDEX, userWith } from '../support/access.ts'

const test = suite('access/acl-file')

const key = (text: string): Buffer => Buffer.from(text)

test('a user without rules may do nothing but log in', () => {
  const user = userWith('')
  assert.not(user.rules.enabled)
  assert.not(user.mayRun('get'))
  assert.not(user.mayRead(key('a')))
  assert.not(user.mayUseChannel(key('a')))
  for (const command of ['auth', 'hello', 'quit', 'reset']) assert.ok(user.mayRun(command), command)
})

test('rules for commands apply from left to right', () => {
  const user = userWith('+@read -mget +config -config|set')
  assert.ok(user.mayRun('get'))
  assert.not(user.mayRun('mget'))
  assert.not(user.mayRun('set'))
  assert.ok(user.mayRun('config|get'))
  assert.not(user.mayRun('config|set'))
  assert.ok(userWith('-mget +@read').mayRun('mget'))
  assert.not(userWith('+@all -@all').mayRun('get'))
  assert.not(userWith('+@all').mayRun('no-such-command'))
})

test('the category admin covers the administration of clients, parameters and members, but no flush', () => {
  const user = userWith('+@all -@admin')
  for (const command of ['config|set', 'client|kill', 'client|pause', 'cluster|join', 'cluster|retire']) {
    assert.not(user.mayRun(command), command)
  }
  assert.ok(user.mayRun('flushall'))
  assert.not(userWith('+@all -@dangerous').mayRun('flushall'))
})

test('a pattern allows reads, writes, or both', () => {
  const user = userWith('%R~read:* %W~write:* ~both:*')
  assert.ok(user.mayRead(key('read:1')))
  assert.not(user.mayWrite(key('read:1')))
  assert.ok(user.mayWrite(key('write:1')))
  assert.not(user.mayRead(key('write:1')))
  assert.ok(user.mayRead(key('both:1')) && user.mayWrite(key('both:1')))
  assert.not(user.mayRead(key('other')))
  assert.ok(user.mayRead(key('xread:1x'), 1, 7))
  assert.ok(user.mayWritePrefix(key('both:1')) && user.mayWritePrefix(key('write:')))
  for (const prefix of ['', 'both', 'read:', 'other']) assert.not(user.mayWritePrefix(key(prefix)), prefix)
})

test('patterns are globs, and `~*` is every key', () => {
  assert.ok(userWith('~h?llo:[ab]').mayRead(key('hello:b')))
  assert.not(userWith('~h?llo:[ab]').mayRead(key('hello:c')))
  assert.ok(userWith('~*').readsAllKeys && userWith('allkeys').writesAllKeys)
  assert.ok(userWith('%R~*').readsAllKeys)
  assert.not(userWith('%R~*').writesAllKeys)
  assert.not(userWith('~* resetkeys ~a').readsAllKeys)
})

test('a costly pattern allows each valid name that it matches', () => {
  const pattern = `*${'a'.repeat(500)}b`
  const user = userWith(`~${pattern} &${pattern}`)
  const name = key(`${'a'.repeat(1000)}b`)
  assert.ok(user.mayRead(name) && user.mayUseChannel(name))
  assert.not(user.mayRead(key(`${'x'.repeat(65_535)}${name}`)))
})

test('channels: PSUBSCRIBE needs the very pattern of the rule', () => {
  const user = userWith('&news.*')
  assert.ok(user.mayUseChannel(key('news.art')))
  assert.not(user.mayUseChannel(key('other')))
  assert.ok(user.mayUsePattern(key('news.*')))
  assert.not(user.mayUsePattern(key('news.a*')))
  assert.ok(userWith('allchannels').mayUsePattern(key('x*')))
})

test('an alias needs the permission of its command', () => {
  const user = userWith('+@all -flushall -del')
  for (const command of ['flushall', 'flush', 'del', 'delete']) assert.not(user.mayRun(command), command)
  assert.ok(userWith('+flush').mayRun('flushall'))
})

test('`reset` returns to the beginning', () => {
  assert.equal(userWith('on >a ~* &* +@all reset').rules, userWith('').rules)
})

test('blank lines and comments are ignored', () => {
  const users = parseUsers('# users\n\nuser a on nopass\r\n  user b off sanitize-payload\n', INDEX)
  assert.equal(
    users.map(({ name }) => name),
    ['a', 'b'],
  )
})

test('rules of Redis and Valkey that Jackdaw does not have allow nothing, and are named in one warning', () => {
  const warnings: string[] = []
  const rules = 'on alldbs ~a +get -migrate (~* +@all) +select|0 +json.get +@search +function|list'
  const [user] = parseUsers(`\nuser someone ${rules}`, INDEX, (warning) => warnings.push(warning))
  assert.equal(user?.rules, userWith('on ~a +get').rules)
  assert.is(warnings.length, 1)
  assert.match(
    warnings.join(),
    /^line 2: .*: -migrate, selectors, \+select\|0, \+json.get, \+@search, \+function\|list$/,
  )
})

for (const [text, error] of [
  ['# nobody', 'there is no user'],
  ['user a on\nuser b +nothing', "line 2: rule 1 of user 'b': there is no command 'nothing'"],
  ['user a +@nothing', "line 1: rule 1 of user 'a': there is no category '@nothing'"],
  ['user a on\nuser a off', "line 2: the user 'a' occurs twice"],
  ['users a', "line 1: the line must begin with 'user' and a name"],
  ['user', "line 1: the line must begin with 'user' and a name"],
  ['user a ~* ~b', "line 1: rule 2 of user 'a': a pattern after all keys has no effect: put 'resetkeys' before it"],
  [
    'user a &* &b',
    "line 1: rule 2 of user 'a': a channel after all channels has no effect: put 'resetchannels' before it",
  ],
  ['user a %X~b', "line 1: rule 1 of user 'a': '%X~b' must begin with %R~, %W~ or %RW~"],
  ['user a (~b +get', "line 1: rule 1 of user 'a': a selector must end with a parenthesis"],
  ['user a -config|sett', "line 1: rule 1 of user 'a': there is no command 'config|sett'"],
  [
    'user a db=0',
    "line 1: rule 1 of user 'a': a user cannot be restricted to specific databases: use key patterns instead",
  ],
  ['user a #SECRET', "line 1: rule 1 of user 'a': a password hash must be 64 lowercase hexadecimal digits"],
  ['user a <SECRET', "line 1: rule 1 of user 'a': the user does not have this password"],
  ['user a >SOME SECRET', "line 1: rule 2 of user 'a': there is no such rule"],
] as const) {
  test(`'${text.replace('\n', '\\n')}' is refused without a word that may be a secret`, () => {
    assert.throws(
      () => parseUsers(text, INDEX),
      (thrown: Error) => thrown.message === error,
    )
  })
}

test.run()
