/** Scripts in time slices on three members: their deletions, and what outlives their client. */
import '../../support/few-slots.ts'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseUsers } from '../../../src/access/index.ts'
import type { Cache } from '../../../src/cache/cache.ts'
import { CacheError } from '../../../src/model/errors.ts'
import type { RespServerOptions } from '../../../src/protocols/resp/index.ts'
import { accessWith, INDEX } from '../../support/access.ts'
import { encodeCommand } from '../../support/raw-resp.ts'
import { type Say, SimulatedResp } from '../../support/simulated-resp.ts'

const test = suite('commands/scripts/sliced-calls')

interface Scene {
  readonly members: SimulatedResp
  /** A client of the member that runs the scripts, and one of another member. */
  readonly say: Say
  readonly other: Say
  /** The cache of the member that runs the scripts. */
  readonly cache: Cache
}

const VIA = 'jackdaw-0'

async function withKeys(
  count: number,
  run: (scene: Scene) => Promise<void>,
  options: Partial<RespServerOptions> = {},
): Promise<void> {
  const members = new SimulatedResp({ nodes: 3, seed: 1 }, options)
  try {
    const [say, other] = [await members.connect(VIA), await members.connect('jackdaw-1')]
    await say('MSET', ...Array.from({ length: count }, (_, i) => [`old:${i}`, '1']).flat())
    await run({ members, say, other, cache: members.run.instance(VIA).node.cache.select(0) })
  } finally {
    await members.close()
  }
}

/** A script that runs `body` for each `key` that SCAN returns. */
const forEachKey = (body: string): string => `local at, n = '0', 0
repeat
  local page = redis.call('SCAN', at, 'MATCH', 'old:*')
  for _, key in ipairs(page[2]) do ${body} end
  at = page[1]
until at == '0'
`
const FLUSH = forEachKey("n = n + redis.call('DEL', key)")
/** Waits until the key `go` exists. */
const WAIT = "while redis.call('DBSIZE') and not redis.call('GET', 'go') do end "

/** Starts a script, and closes its connection once the script has created the key `begun`. */
async function leave({ members, other }: Scene, source: string, close: (socket: Socket) => void): Promise<void> {
  const socket = connect(await members.portOf(VIA), '127.0.0.1')
  socket.write(encodeCommand(['EVAL', `redis.call('DBSIZE') redis.call('SET', 'begun', 1) ${source}`, '0']))
  while ((await other('DEL begun')) !== ':1');
  close(socket)
  await members.during(once(socket, 'close'))
  await members.advance(2000)
}

const reset = (socket: Socket): void => void socket.resetAndDestroy()

test('the keys that a script has listed are deleted together, and counted', () =>
  withKeys(1200, async ({ say, cache }) => {
    let requests = 0
    const executeParts = cache.executeParts.bind(cache)
    cache.executeParts = (request) => {
      requests++
      executeParts(request)
    }
    assert.is(await say('EVAL', `${FLUSH} return n`, '0'), ':1200')
    assert.is(await say('DBSIZE'), ':0')
    assert.ok(requests >= 3 && requests < 10, `${requests} requests`)
  }))

test('a script sees its own deletions, and only the first deletion of a listed key counts', async () => {
  const list = "local keys = redis.call('KEYS', 'old:*') local function del(key) return redis.call('UNLINK', key) end"
  for (const [calls, reply] of [
    ['del(keys[1]), del(keys[1]), del("absent")', '*3 :1 :0 :0'],
    ['del(keys[2]), del(keys[1]), del(keys[2])', '*3 :1 :1 :0'],
    ['del(keys[1]), redis.call("EXISTS", keys[1]), del(keys[2]), redis.call("DBSIZE")', '*4 :1 :0 :1 :1'],
    ['del(keys[1]), redis.call("INCR", keys[1]), redis.call("GET", keys[1])', '*3 :1 :1 $1 1'],
    ['redis.call("PEXPIRE", keys[1], 0), del(keys[1])', '*2 :1 :0'],
    ['del(redis.call("SCAN", 0)[1])', '*1 :0'],
  ] as const)
    await withKeys(3, async ({ say }) => assert.is(await say('EVAL', `${list} return {${calls}}`, '0'), reply, calls))
})

test('a script that fails keeps the deletions for which it has had a reply', () =>
  withKeys(5, async ({ say }) => {
    assert.match(await say('EVAL', `${FLUSH} error('late')`, '0'), /^-.*late/)
    assert.is(await say('DBSIZE'), ':0')
  }))

test('a failed deletion fails the script, which cannot catch it and makes no further write', () =>
  withKeys(20, async ({ say, cache }) => {
    cache.executeParts = ({ done }) => done(new CacheError('TRY_AGAIN', 'no primary'))
    for (const rest of ['', "pcall(redis.pcall, 'SET', 'flushed', 1)"])
      assert.match(await say('EVAL', `${FLUSH} ${rest} return n`, '0'), /^-OUTCOMEUNKNOWN .*no primary/)
    assert.is(await say('DBSIZE'), ':20')
  }))

test('each deletion of a listed key needs its permission, and a script that may write', () =>
  withKeys(
    3,
    async ({ say }) => {
      assert.match(await say('EVAL_RO', FLUSH, '0'), /Write commands are not allowed/)
      await say('AUTH app secret')
      await say('EVAL', forEachKey("redis.pcall('DEL', key)"), '0')
      assert.is(await say('KEYS *'), '*2 $5 old:0 $5 old:2')
    },
    { access: accessWith('user default on nopass ~* +@all\nuser app on >secret %R~* ~old:1 +@all') },
  ))

for (const [how, close] of Object.entries({ closed: (socket: Socket): void => void socket.destroy(), reset }))
  test(`a script that has written goes on after its client has ${how} the connection`, () =>
    withKeys(20, async (scene) => {
      await leave(scene, `${WAIT} redis.call('DEL', unpack(redis.call('KEYS', 'old:1*'))) ${FLUSH}`, close)
      await scene.other('SET go 1')
      await scene.members.advance(10_000)
      assert.is(await scene.other('KEYS *'), '*1 $2 go')
    }))

test('a script that has not written is stopped after its client has left', () =>
  withKeys(20, async ({ members, other }) => {
    const socket = connect(await members.portOf(VIA), '127.0.0.1')
    socket.end(encodeCommand(['EVAL', WAIT + FLUSH, '0']))
    assert.match(String(await members.during(once(socket, 'data'))), /^-ERR The client has left/)
    assert.is(await other('DBSIZE'), ':20')
  }))

test('a script without a connection loses the permissions that its user loses', () => {
  const access = accessWith('user default on nopass ~* +@all')
  return withKeys(
    20,
    async (scene) => {
      await leave(scene, WAIT + FLUSH, reset)
      access.replace(parseUsers('user default on nopass ~* +@all -del', INDEX))
      const say = await scene.members.connect('jackdaw-1')
      await say('SET go 1')
      await scene.members.advance(10_000)
      assert.is(await say('DBSIZE'), ':21')
    },
    { access },
  )
})

test('a member that stops waits for a script without a connection, but not for ever', async () => {
  for (const isInTime of [true, false])
    await withKeys(20, async (scene) => {
      const { members, other } = scene
      await leave(scene, WAIT + FLUSH, reset)
      let isClosed = false
      const closed = members.closeServer(VIA).then(() => (isClosed = true))
      await members.advance(9000)
      assert.not(isClosed)
      if (!isInTime) await members.during(closed)
      await other('SET go 1')
      await members.during(closed)
      if (!isInTime) await members.advance(10_000)
      assert.is(await other('DBSIZE'), isInTime ? ':1' : ':21')
    })
})

test.run()
