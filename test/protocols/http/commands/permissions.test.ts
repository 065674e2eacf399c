/** The permissions of commands are the same over HTTP and over RESP. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CommandTable } from '../../../../src/commands/table/command-table.ts'
import { COMMANDS } from '../../../../src/protocols/resp/index.ts'
import { accessWith } from '../../../support/access.ts'
import { type Command, errorOf, Member, type Value } from './both-protocols.ts'

const test = suite('commands over HTTP: permissions')

const PATHS = ['/', '/pipeline', '/multi-exec']
const USERS = `
user ops on >pw ~* &* +@all
user web on >pw ~a* %W~c* &news* +@all -@dangerous +keys -setex
user nothing on >pw +multi +exec
user single on >pw >token ~* +get +set
`

/** The reply to one command over RESP, and over each route. */
async function repliesOf(member: Member, command: Command, user?: string): Promise<Value[]> {
  const replies = await member.overResp([command], user)
  for (const path of PATHS) {
    const reply = await member.overHttp(path, path === '/' ? command : [command], user)
    replies.push(path !== '/' && Array.isArray(reply) ? reply[0] : reply)
  }
  return replies
}

test('a user without permissions can run no command of the table', () =>
  Member.during({ access: accessWith(USERS) }, async (member) => {
    for (const { name, arity, action, row } of new CommandTable(COMMANDS).all) {
      if (action.kind === 'container' || row.flags.includes('no_auth') || ['multi', 'exec'].includes(name)) continue
      const words = name.split('|')
      const command = [...words, ...new Array(Math.abs(arity) - words.length).fill('1')]
      const [overResp, ...overHttp] = (await repliesOf(member, command, 'nothing')).map(errorOf)
      assert.match(String(overResp), /^NOPERM/, name)
      for (const error of overHttp) assert.ok(error === overResp || error?.includes('needs a connection'), name)
    }
  }))

test('keys, channels, categories and the commands of scripts are refused alike', () =>
  Member.during({ access: accessWith(USERS) }, async (member) => {
    await member.overResp([['MSET', 'a1', '1', 'b1', 'SECRET', 'c1', 'SECRET']], 'ops')
    const refused = [
      ...['GET b1', 'GET c1', 'SET b1 1', 'SET c1 1 GET', 'MGET a1 b1', 'RENAME b1 a2', 'SORT al BY b*'],
      ...['INVALIDATE PREFIX b', 'PUBLISH other 1', 'FLUSHALL', 'CONFIG SET maxclients 1', 'TOP', 'EVAL return 1 b1'],
      "EVAL return(redis.call('get','b1')) 0",
      "EVAL return(redis.call('get','b1')) 1 a1",
      "EVAL return(redis.call('setex',KEYS[1],9,9)) 1 a1",
    ]
    for (const line of refused) {
      const errors = (await repliesOf(member, line.split(' '), 'web')).map(errorOf)
      assert.match(String(errors[0]), /^NOPERM|The user executing the script can't/, line)
      assert.equal(errors, new Array(4).fill(errors[0]), line)
    }
    assert.equal(await repliesOf(member, ['KEYS', '*'], 'web'), new Array(4).fill(['a1']))
    assert.equal(await repliesOf(member, ['ACL', 'WHOAMI'], 'web'), new Array(4).fill('web'))
    assert.equal(await member.overResp([['GET', 'b1']], 'ops'), ['SECRET'])
  }))

test('each request on a connection has the user of its own header', () =>
  Member.during({ access: accessWith(USERS) }, async (member) => {
    assert.is(await member.overHttp('/', ['SET', 'b', '1'], 'ops'), 'OK')
    assert.match(String(errorOf(await member.overHttp('/', ['GET', 'b'], 'web'))), /^NOPERM/)
    assert.is(await member.post('/', ['GET', 'b'], { authorization: 'Bearer token' }), '200 {"result":"1"}')
    for (const path of PATHS) {
      assert.is(await member.post(path, []), '401 {"error":"NOAUTH a login is required"}')
      assert.match(await member.post(path, [], { authorization: 'Bearer wrong' }), /^401 {"error":"NOAUTH /)
    }
  }))

test('a user who may not run MULTI or SELECT gets neither a transaction nor another database', () =>
  Member.during({ access: accessWith(USERS) }, async (member) => {
    const set = ['SET', 'k', '1']
    assert.match(String(errorOf(await member.overHttp('/multi-exec', [set], 'single'))), /^NOPERM .* 'multi'/)
    assert.match(String(errorOf(await member.overHttp('/?database=1', set, 'single'))), /^NOPERM .*'select'/)
    assert.is(await member.overHttp('/', ['GET', 'k'], 'single'), null)
    assert.is(await member.overHttp('/?database=1', ['GET', 'k'], 'ops'), null)
  }))

test('a web page of another origin can run no command', () =>
  Member.during({}, async (member) => {
    for (const path of PATHS) {
      for (const headers of [{ origin: 'https://example.com' }, { origin: 'null' }, { 'sec-fetch-site': 'cross-site' }])
        assert.match(await member.post(path, path === '/' ? ['INCR', 'k'] : [['INCR', 'k']], headers), /^403 /)
    }
    assert.equal(await member.overResp([['GET', 'k']]), [null])
  }))

test('without configured users, a request for a public name cannot administrate', () =>
  Member.during({}, async (member) => {
    const rebound = { host: 'example.com' }
    assert.is(await member.post('/', ['SLOWLOG', 'RESET']), '200 {"result":"OK"}')
    assert.match(await member.post('/', ['SLOWLOG', 'RESET'], rebound), /^400 {"error":"NOPERM/)
    assert.match(await member.post('/', ['CONFIG', 'SET', 'maxclients', 1], rebound), /^400 {"error":"NOPERM/)
    assert.is(await member.post('/', ['PING'], rebound), '200 {"result":"PONG"}')
  }))

test.run()
