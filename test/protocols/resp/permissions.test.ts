/** Logins and permissions of Redis clients. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseUsers } from '../../../src/access/index.ts'
import { SystemClock } from '../../../src/lib/clock.ts'
import { COMMANDS } from '../../../src/protocols/resp/index.ts'
import { accessWith, INDEX } from '../../support/access.ts'
import { serversOf } from './harness.ts'

const test = suite('protocols/resp/permissions')
const start = serversOf(test)

const NOAUTH = '-NOAUTH Authentication required.\r\n'
const WRONGPASS = '-WRONGPASS invalid username-password pair or user is disabled.\r\n'
const NO_KEY = '-NOPERM this user has no permissions to access one of the keys used as arguments\r\n'
const NO_CHANNEL = '-NOPERM this user has no permissions to access one of the channels used as arguments\r\n'
const noCommand = (name: string): string => `-NOPERM this user has no permissions to run the '${name}' command\r\n`

/** Containers need a subcommand that exists. */
const SUBCOMMANDS: ReadonlyMap<string, readonly string[]> = new Map(
  COMMANDS.flatMap(({ name, action }) => (action.kind === 'container' ? [[name, ['HELP']]] : [])),
)

/** Runs ahead of the clock of the machine. */
class LeapingClock extends SystemClock {
  leapMs = 0

  override now(): number {
    return super.now() + this.leapMs
  }
}

const WEB = 'user web on >secret ~a* &news* +@all -@dangerous'

test('without configured users, another machine may set notify-keyspace-events and no other parameter', async () => {
  const access = accessWith()
  const remote = access.anonymous(false)
  access.anonymous = () => remote
  const one = await (await start({ access })).client()
  const refusal = "-NOPERM without configured users, other machines may set only 'notify-keyspace-events'\r\n"
  await one.ask('CONFIG SET NOTIFY-keyspace-events Ex', '+OK\r\n')
  await one.ask('CONFIG SET maxclients 1', refusal)
  await one.ask('CONFIG SET notify-keyspace-events KA maxclients 1', refusal)
  await one.ask('CONFIG GET notify-keyspace-events', '*2\r\n$22\r\nnotify-keyspace-events\r\n$2\r\nxE\r\n')
  await one.ask('CONFIG GET maxclients', '*2\r\n$10\r\nmaxclients\r\n$3\r\n100\r\n')
})

test('a client that has to log in may only do that', async () => {
  const { client } = await start({ access: accessWith(WEB) })
  const one = await client()
  await one.ask('PING', NOAUTH)
  await one.ask('GET a', NOAUTH)
  await one.ask('GET a\nSET a 1\nGET a', NOAUTH + NOAUTH + NOAUTH)
  await one.ask('AUTH web wrong', WRONGPASS)
  await one.ask('AUTH nobody secret', WRONGPASS)
  await one.ask('AUTH secret', WRONGPASS)
  await one.ask('AUTH web secret', '+OK\r\n')
  await one.ask('ACL WHOAMI', '$3\r\nweb\r\n')
  await one.ask('SET a 1\nGET a', '+OK\r\n$1\r\n1\r\n')
  await one.ask('RESET', '+RESET\r\n')
  await one.ask('GET a', NOAUTH)
})

test('TOP shows keys, so it is only for users who may read all of them', async () => {
  const { client } = await start({
    access: accessWith('user default on nopass ~a* +top\nuser ops on >secret %R~* +top'),
  })
  const one = await client()
  await one.ask('TOP', '-NOPERM TOP needs permission to read all keys\r\n')
  await one.ask('AUTH ops secret', '+OK\r\n')
  await one.ask('TOP', '$2\r\n{}\r\n')
})

test('clients cannot publish to the channel that carries scripts between members', async () => {
  const { client } = await start({ access: accessWith('user default on nopass &* +publish') })
  const one = await client()
  await one.ask('PUBLISH "\\x00scripts" F', '-ERR this channel is reserved for messages between members\r\n')
  await one.ask('PUBLISH scripts F', ':0\r\n')
})

test('no command but those that log in is executed without a login', async () => {
  const { client } = await start({ access: accessWith(WEB) })
  const one = await client()
  for (const { name, arity } of COMMANDS) {
    if (['AUTH', 'HELLO', 'QUIT', 'RESET'].includes(name)) continue
    const subcommand = SUBCOMMANDS.get(name) ?? []
    const words = [name, ...subcommand, ...Array.from({ length: Math.abs(arity) - 1 - subcommand.length }, () => '1')]
    // As in Redis.
    const prefix = name === 'EXEC' ? '-EXECABORT Transaction discarded because of: ' : '-'
    await one.ask(words.join(' '), `${prefix}${NOAUTH.slice(1)}`)
  }
})

test('a client that has not logged in can neither send large requests nor stay idle', async () => {
  const clock = new LeapingClock()
  const { client } = await start({ access: accessWith(WEB), clock })
  const [large, idle, web] = [await client(), await client(), await client()]
  await web.ask('AUTH web secret', '+OK\r\n')
  large.send(`*2\r\n$3\r\nGET\r\n$1000000\r\n${'x'.repeat(20_000)}`)
  await large.expect('-ERR Protocol error: the request is too large for a client that has not logged in\r\n')
  await large.closed()
  await idle.ask('PING', NOAUTH)
  clock.leapMs += 11_000
  await idle.closed()
  await web.ask('PING', '+PONG\r\n')
})

test('HELLO logs in, and is refused without a login', async () => {
  const { client } = await start({ access: accessWith(WEB) })
  const one = await client()
  one.send('HELLO 3\r\n')
  await one.until(() => one.received.startsWith('-NOAUTH HELLO must be called'), 'NOAUTH')
  await one.expect(one.received)
  await one.ask('HELLO 3 AUTH web wrong', WRONGPASS)
  one.send('HELLO 3 AUTH web secret\r\n')
  await one.until(() => one.received.startsWith('%7'), 'the reply of HELLO')
})

test('keys: every path of execution refuses them', async () => {
  const { client } = await start({ access: accessWith(`${WEB}\nuser default on nopass ~b* +@all`) })
  const one = await client()
  await one.ask('SET b 1\nSET a 1\nGET a\nGET b\nGET b', `+OK\r\n${NO_KEY}${NO_KEY}$1\r\n1\r\n$1\r\n1\r\n`)
  await one.ask('MGET b a', NO_KEY)
  await one.ask('INCR a', NO_KEY)
  await one.ask('RENAME b a', NO_KEY)
  await one.ask('SORT bl STORE a', NO_KEY)
  await one.ask('SORT bl BY nosort STORE b2', ':0\r\n')
  for (const option of ['BY b*', 'GET b*', 'GET #']) await one.ask(`SORT bl ${option}`, NO_KEY)
  await one.ask(
    'MULTI\nSET a 1\nEXEC',
    `+OK\r\n${NO_KEY}-EXECABORT Transaction discarded because of previous errors.\r\n`,
  )
  await one.ask('EVAL "return 1" 1 a', NO_KEY)
  await one.ask('WATCH a', NO_KEY)
})

test('commands and channels of other categories are refused', async () => {
  const { client } = await start({ access: accessWith(WEB) })
  const one = await client()
  await one.ask('AUTH web secret', '+OK\r\n')
  await one.ask('FLUSHALL', noCommand('flushall'))
  await one.ask('INVALIDATE PREFIX b', NO_KEY)
  await one.ask('INVALIDATE DRYRUN PREFIX b', NO_KEY)
  await one.ask('INVALIDATE TAG a:1', NO_KEY)
  await one.ask('INVALIDATE DRYRUN TAG a:1', NO_KEY)
  await one.ask('INVALIDATE PREFIX a:1', '+OK\r\n')
  await one.ask('CONFIG SET maxclients 1', noCommand('config|set'))
  await one.ask('SUBSCRIBE news other', NO_CHANNEL)
  await one.ask('PSUBSCRIBE news.*', NO_CHANNEL)
  await one.ask('PUBLISH other 1', NO_CHANNEL)
  await one.ask('PUBLISH news 1', ':0\r\n')
})

test('the commands of a script are checked, too', async () => {
  const { client } = await start({ access: accessWith(`${WEB}\nuser default on nopass ~* &news +@all -set`) })
  const one = await client()
  const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`
  const denied = "ERR The user executing the script can't"
  const command = bulk(`${denied} run this command or subcommand`)
  await one.ask(`EVAL "return redis.pcall('set', KEYS[1], 1).err" 1 b`, command)
  await one.ask(`EVAL "return redis.pcall('set', 'b', 1).err" 0`, command)
  await one.ask(`EVAL "return redis.call('get', KEYS[1])" 1 b`, '$-1\r\n')
  await one.ask('AUTH web secret', '+OK\r\n')
  await one.ask(
    `EVAL "return redis.pcall('get', 'b').err" 0`,
    bulk(`${denied} access at least one of the keys mentioned in the command arguments`),
  )
})

test('SEARCH with VALUES needs the permission for GET', async () => {
  const { client } = await start({ access: accessWith('user default on nopass ~* +search') })
  const one = await client()
  await one.ask('SEARCH', '*2\r\n$0\r\n\r\n*0\r\n')
  await one.ask('SEARCH VALUES', noCommand('get'))
})

test('lists show only keys that the user may read', async () => {
  const { client } = await start({
    access: accessWith('user default on nopass ~* +@all\nuser web on >secret ~a* %W~c* +@all'),
  })
  const one = await client()
  await one.ask('MSET a1 1 a2 1 b1 1 c1 1', '+OK\r\n')
  await one.ask('KEYS *', '*4\r\n$2\r\na1\r\n$2\r\na2\r\n$2\r\nb1\r\n$2\r\nc1\r\n')
  await one.ask('AUTH web secret', '+OK\r\n')
  await one.ask('KEYS *', '*2\r\n$2\r\na1\r\n$2\r\na2\r\n')
  await one.ask('SEARCH', '*2\r\n$0\r\n\r\n*2\r\n$2\r\na1\r\n$2\r\na2\r\n')
  await one.ask('SEARCH VALUES', '*2\r\n$0\r\n\r\n*4\r\n$2\r\na1\r\n$1\r\n1\r\n$2\r\na2\r\n$1\r\n1\r\n')
  await one.ask('DEL a2', ':1\r\n')
  await one.ask('SCAN 0 COUNT 1000', '*2\r\n$1\r\n0\r\n*1\r\n$2\r\na1\r\n')
  await one.ask('RANDOMKEY', '$2\r\na1\r\n')
  await one.ask('DEL a1', ':1\r\n')
  await one.ask('RANDOMKEY', '$-1\r\n')
})

test('new rules apply to open connections, and a connection whose user is gone is closed', async () => {
  const access = accessWith(`${WEB}\nuser ops on >secret ~* +@all\nuser default on nopass ~* &* +@all`)
  const { client } = await start({ access })
  const [web, ops, other, subscriber] = [await client(), await client(), await client(), await client()]
  await web.ask('AUTH web secret\nGET a', '+OK\r\n$-1\r\n')
  await ops.ask('AUTH ops secret', '+OK\r\n')
  await other.ask('GET a', '$-1\r\n')
  await other.ask('MULTI\nFLUSHALL', '+OK\r\n+QUEUED\r\n')
  await subscriber.ask('SUBSCRIBE x', '*3\r\n$9\r\nsubscribe\r\n$1\r\nx\r\n:1\r\n')
  access.replace(parseUsers('user web on >new ~b* +@all\nuser default on nopass ~* &y +@all -flushall', INDEX))
  await web.ask('GET a', NO_KEY)
  await web.ask('GET b', '$-1\r\n')
  await other.ask('EXEC', '-EXECABORT Transaction discarded because the permissions of the user have changed.\r\n')
  await ops.closed()
  await subscriber.closed()
  access.replace(parseUsers('user web on >new ~b* +@all', INDEX))
  await other.ask('GET a', NOAUTH)
})

test('ACL LOG counts equal refusals', async () => {
  const { client } = await start({ access: accessWith('user default on nopass ~a +@all') })
  const one = await client()
  await one.ask('GET b\nGET b', NO_KEY + NO_KEY)
  one.send('ACL LOG\r\n')
  await one.until(() => one.received.includes('timestamp-last-updated'), 'an entry')
  assert.match(one.received, /^\*1\r\n\*20\r\n\$5\r\ncount\r\n:2\r\n\$6\r\nreason\r\n\$3\r\nkey\r\n/)
})

test('users cannot be changed by a command', async () => {
  const { client } = await start()
  const one = await client()
  const refused = '-ERR users are defined in the ACL file (the aclFile option): edit that file\r\n'
  await one.ask('ACL SETUSER a on\nACL DELUSER a\nACL SAVE', refused + refused + refused)
  await one.ask('ACL LOAD', '-ERR there is no ACL file: set the aclFile option\r\n')
})

test.run()
