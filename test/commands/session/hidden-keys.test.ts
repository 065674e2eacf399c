/** Messages that a client has not asked for by name show only keys that its user may read. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseUsers } from '../../../src/access/index.ts'
import { randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import { type Client, type Running, serversOf } from '../../protocols/resp/harness.ts'
import { accessWith, INDEX } from '../../support/access.ts'
import { rounds } from '../../support/rounds.ts'

const test = suite('commands: hidden keys')
const start = serversOf(test)

const GROUPS = ['a', 'b', 'c', 'd']
const KEYS = GROUPS.map((group) => `${group}:key`)
/** Always readable. Its message is the last one. */
const LAST = 'z:last'
const ALL = [...KEYS, LAST]

const LISTENERS: readonly string[] = [
  'SUBSCRIBE __keyevent@0__:set',
  'PSUBSCRIBE __keyspace@0__:*',
  'PSUBSCRIBE *',
  'CLIENT TRACKING ON BCAST',
  `CLIENT TRACKING ON\n${ALL.map((key) => `GET ${key}`).join('\n')}`,
  `CLIENT TRACKING ON\n${ALL.map((key) => `EVAL "return redis.pcall('get', '${key}')" 0`).join('\n')}`,
]

function usersWith(rules: readonly string[]): string {
  const patterns = rules.map((rule, i) => (rule === '' ? '' : `${rule}${GROUPS[i]}:*`))
  return `user admin on >pw ~* &* +@all\nuser a on >pw ~z:* ${patterns.join(' ')} &* +@all`
}

/** Returns the replies. */
function say(client: Client, lines: string): Promise<string> {
  client.send(`${lines}\nECHO end\n`)
  return client.readTo('\r\nend\r\n')
}

async function logIn(server: Running, user: string): Promise<Client> {
  const client = await server.client()
  await say(client, `HELLO 3 AUTH ${user} pw`)
  return client
}

test('notifications and invalidations name a key only if the user may read it when they are sent', async () => {
  const random = new SeededRandom(1)
  const drawRules = (): string[] => GROUPS.map(() => ['', '~', '%R~', '%W~'][randomBelow(random, 4)] as string)
  const reads = (rule: string | undefined): boolean => rule === '~' || rule === '%R~'
  const access = accessWith(usersWith([]))
  const server = await start({ access, notifyKeyspaceEvents: 'KEA' })
  const admin = await logIn(server, 'admin')
  for (let round = 0; round < rounds(8, 80); round++) {
    for (const listener of LISTENERS) {
      const [before, after] = [drawRules(), drawRules()]
      access.replace(parseUsers(usersWith(before), INDEX))
      const client = await logIn(server, 'a')
      await say(client, listener)
      access.replace(parseUsers(usersWith(after), INDEX))
      await say(admin, ALL.map((key) => `SET ${key} 1`).join('\n'))
      const heard = await client.readTo(LAST)
      const hasToRead = listener.startsWith('CLIENT TRACKING ON\n')
      assert.equal(
        KEYS.filter((key) => heard.includes(key)),
        KEYS.filter((_, i) => reads(after[i]) && (!hasToRead || reads(before[i]))),
        `${listener}: ${before} to ${after}`,
      )
      client.destroy()
    }
  }
})

test('PUBSUB CHANNELS omits the channels of keys that the user may not read', async () => {
  const server = await start({ access: accessWith(usersWith(['~'])) })
  await say(await logIn(server, 'admin'), 'SUBSCRIBE __keyspace@0__:a:key __keyspace@0__:b:key')
  assert.match(await say(await logIn(server, 'a'), 'PUBSUB CHANNELS'), /^\*1\r\n.*a:key/s)
})

test('invalidations are redirected only to a connection that has the same user', async () => {
  const server = await start({ access: accessWith(usersWith(['~'])) })
  const [receiver, client] = [await logIn(server, 'admin'), await logIn(server, 'a')]
  const track = `CLIENT TRACKING ON BCAST REDIRECT ${Number.parseInt((await say(receiver, 'CLIENT ID')).slice(1), 10)}`
  assert.match(await say(client, track), /^-NOPERM/)
  await say(receiver, 'AUTH a pw')
  assert.match(await say(client, track), /^\+OK/)
  await say(receiver, 'AUTH admin pw')
  client.send('SET a:key 1\n')
  await client.readTo('tracking-redir-broken')
  assert.not.match(await say(receiver, 'PING'), 'a:key')
})

for (const login of ['AUTH admin pw', 'HELLO 3 AUTH admin pw', 'RESET\nHELLO 3 AUTH admin pw']) {
  test(`a receiver that has another user after ${JSON.stringify(login)} gets null for each change`, async () => {
    const server = await start({ access: accessWith(usersWith(['~'])) })
    const [receiver, client] = [await logIn(server, 'a'), await logIn(server, 'a')]
    await say(client, `CLIENT TRACKING ON REDIRECT ${/\d+/.exec(await say(receiver, 'CLIENT ID'))}`)
    await say(receiver, login)
    for (let i = 0; i < 2; i++) {
      client.send('GET a:key\nSET a:key 1\n')
      await client.readTo('tracking-redir-broken')
      assert.is(await say(receiver, ''), '>2\r\n$10\r\ninvalidate\r\n_\r\n$3\r\nend\r\n')
    }
  })
}

test.run()
