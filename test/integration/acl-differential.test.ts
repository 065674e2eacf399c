/**
 * ACL rules compared with redis-server: random users, and for each of them random commands, whose
 * `ACL DRYRUN` must have the same reply. `JACKDAW_SEED` repeats a run.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type AccessControl, parseUsers } from '../../src/access/index.ts'
import { randomBelow, SeededRandom, SystemRandom } from '../../src/lib/random.ts'
import { COMMANDS, commandPermissions, type RespServer } from '../../src/protocols/resp/index.ts'
import { accessWith, INDEX } from '../support/access.ts'
import { localCache } from '../support/local-cache.ts'
import { RawClient } from '../support/raw-resp.ts'
import { missingRedis7, RedisServer } from '../support/redis-server.ts'
import { respClient } from '../support/resp-server.ts'
import { skipIf } from '../support/skip.ts'

const USERS = 100
const COMMANDS_EACH = 40

const KEYS = ['a', 'a1', 'ab', 'b', 'b1', 'c:1']
const PATTERNS = ['a*', 'a', 'b?', '[ac]*', '*1', 'c:*', '*']
const CATEGORIES = [
  'read',
  'write',
  'keyspace',
  'string',
  'fast',
  'slow',
  'dangerous',
  'admin',
  'connection',
  'scripting',
  'pubsub',
  'hash',
]
const WORDS = ['GET', 'get', '1', '2', 'EX', 'NX', '0', '*']
/**
 * As in Redis 7.2: WAIT is in the category `blocking`, COMMAND GETKEYS and GETKEYSANDFLAGS need one
 * argument, and ZRANK has an option.
 */
const DIFFERENT: ReadonlySet<string> = new Set([
  'wait',
  'command|getkeys',
  'command|getkeysandflags',
  'zrank',
  'zrevrank',
])
/**
 * Jackdaw checks the keys of these commands more strictly: BITFIELD always needs the right to
 * write, and Redis refuses the patterns of SORT only when it executes the command. It checks no key
 * of a PFMERGE without sources.
 */
const STRICTER: ReadonlySet<string> = new Set(['bitfield', 'pfmerge', 'sort', 'sort_ro'])

interface Context {
  redis: RedisServer
  server: RespServer
  access: AccessControl
  port: number
}

const test = skipIf(missingRedis7(), suite<Context>('integration: ACL rules as in Redis'))

test.before(async (context) => {
  context.redis = await RedisServer.start()
  context.access = accessWith('user default on nopass ~* &* +@all')
  context.server = respClient({ cache: localCache().cache, access: context.access })
  context.port = await context.server.listen('127.0.0.1', 0)
})

test.after(async ({ redis, server }) => {
  await redis?.close()
  await server?.close(0)
})

test('each command is in the same categories', async ({ redis }) => {
  const theirs = await RawClient.connect({ path: redis.path })
  const differences: string[] = []
  for (const { name, categories } of commandPermissions(COMMANDS)) {
    const info = (await theirs.ask('COMMAND', 'INFO', name)).toString()
    // Further lists of categories belong to subcommands.
    const [own = ''] = /(?:\+@\w+\r\n)+/.exec(info) ?? []
    const wanted = (own.match(/\w+/g) ?? []).sort().join()
    const got = [...categories].sort().join()
    if (wanted !== '' && !DIFFERENT.has(name) && got !== wanted) differences.push(`${name}: ${got}, not ${wanted}`)
  }
  theirs.close()
  assert.equal(differences, [])
})

test('ACL DRYRUN has the same reply for random rules and commands', async ({ redis, port, access }) => {
  const given = process.env['JACKDAW_SEED']
  const seed = given === undefined ? randomBelow(new SystemRandom(), 2 ** 31) : Number(given)
  const random = new SeededRandom(seed)
  const pick = <T>(list: readonly T[]): T => list[randomBelow(random, list.length)] as T
  const theirs = await RawClient.connect({ path: redis.path })
  const ours = await RawClient.connect({ port, host: '127.0.0.1' })
  const known: string[] = []
  for (const { name } of commandPermissions(COMMANDS)) {
    const info = await theirs.ask('COMMAND', 'INFO', name)
    if (info.length > 20 && !DIFFERENT.has(name) && !STRICTER.has(name)) known.push(name)
  }
  const rules: readonly (() => string)[] = [
    () => `~${pick(PATTERNS)}`,
    () => `%${pick(['R', 'W', 'RW', 'WR', 'r'])}~${pick(PATTERNS)}`,
    () => `&${pick(PATTERNS)}`,
    () => `${pick(['+', '-'])}${pick(known)}`,
    () => `${pick(['+', '-'])}@${pick(CATEGORIES)}`,
    () =>
      pick([
        'allkeys',
        'resetkeys',
        'allchannels',
        'resetchannels',
        'allcommands',
        'nocommands',
        '+@all',
        '-@all',
        'reset',
        'on',
      ]),
  ]
  let denied = 0
  try {
    for (let i = 0; i < USERS; i++) {
      const words = Array.from({ length: 1 + randomBelow(random, 8) }, () => pick(rules)())
      const file = `user default on nopass ~* &* +@all\nuser someone ${words.join(' ')}`
      const accepted = (await theirs.ask('ACL', 'SETUSER', 'someone', 'reset', ...words)).toString() === '+OK\r\n'
      if (!accepted) {
        assert.throws(() => parseUsers(file, INDEX), /^line \d+: /, `seed ${seed}: Redis refuses ${words.join(' ')}`)
        continue
      }
      access.replace(parseUsers(file, INDEX))
      for (let k = 0; k < COMMANDS_EACH; k++) {
        const args = Array.from({ length: randomBelow(random, 5) }, () =>
          pick(randomBelow(random, 4) === 0 ? WORDS : KEYS),
        )
        const line = ['ACL', 'DRYRUN', 'someone', ...pick(known).split('|'), ...args]
        const wanted = (await theirs.ask(...line)).toString('latin1')
        const got = (await ours.ask(...line)).toString('latin1')
        assert.is(got, wanted, `seed ${seed}: ${words.join(' ')}: ${line.join(' ')}`)
        if (wanted.includes('no permissions')) denied++
      }
    }
  } finally {
    theirs.close()
    ours.close()
  }
  assert.ok(denied > 100, `${denied} commands were denied`)
})

test.run()
