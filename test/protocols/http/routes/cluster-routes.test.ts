/** `/cluster` and `/register`. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CacheError } from '../../../../src/model/errors.ts'
import { SLOT_COUNT } from '../../../../src/model/slot.ts'
import type { HttpServer } from '../../../../src/protocols/http/index.ts'
import { FakeCache } from '../../../support/fake-cache.ts'
import { clusterMember, memberStats } from '../../../support/fake-topology.ts'
import { call } from '../../../support/http-client.ts'
import { httpServer } from '../harness.ts'

interface Context {
  cache: FakeCache
  server: HttpServer
  port: number
}

const test = suite<Context>('cluster routes')

test.before.each(async (context) => {
  context.cache = new FakeCache()
  context.server = httpServer({ cache: context.cache })
  context.port = await context.server.listen('127.0.0.1', 0)
})

test.after.each(async ({ server }) => {
  await server.close(0)
})

test('the report has members, addresses, slots and the statistics of members that responded', async ({
  cache,
  port,
}) => {
  const { topology } = cache
  topology.members = [
    clusterMember('fake', { zone: 'z' }),
    clusterMember('six', { host: 'fd00::6', state: 'suspect', leaving: true }),
  ]
  topology.ranges = [
    { from: 0, to: 9, owner: 'fake', minorityTerm: false, copies: [{ name: 'six', complete: true }] },
    { from: 10, to: 19, owner: 'fake', minorityTerm: true, copies: [{ name: 'six', complete: false }] },
    { from: 20, to: SLOT_COUNT - 1, owner: 'six', minorityTerm: false, copies: [{ name: 'fake', complete: true }] },
  ]
  const stats = memberStats({ replicas: [{ name: 'six', lagMs: 12, backlogBytes: 34, outOfSyncSlots: 10 }] })
  topology.answers = new Map([['fake', stats]])
  const answer = await call(port, '/cluster')
  assert.is(`${answer.status} ${answer.headers['content-type']}`, '200 application/json; charset=utf-8')
  const report = JSON.parse(answer.text)
  const { members, ...rest } = report
  assert.equal(rest, {
    seenBy: 'fake',
    absent: [],
    version: 1,
    slots: SLOT_COUNT,
    unservedSlots: 0,
    slotsWithoutReplica: 10,
  })
  assert.equal(members[0].stats, stats)
  assert.equal(
    [members[0].slots, members[0].minoritySlots, members[0].zone, members[0].addresses.cluster],
    [20, 10, 'z', 'host-fake:6380'],
  )
  assert.equal([members[1].state, members[1].leaving, members[1].stats], ['suspect', true, null])
  assert.is(members[1].addresses.http, '[fd00::6]:8080')
  const detailed = JSON.parse((await call(port, '/cluster?ranges=true')).text)
  assert.equal(detailed.members[0].ranges, [[0, 19]])
  assert.is((await call(port, '/cluster?ranges=1')).status, 400)
  assert.is((await call(port, '/cluster', { method: 'HEAD' })).status, 200)
})

test('an address is registered, already known, or rejected', async ({ cache, port }) => {
  const { topology } = cache
  const register = (body: string): Promise<string> =>
    call(port, '/register', { body }).then(({ status, text }) => `${status} ${text}`)
  assert.is(await register('{"address":"10.0.0.8:7946"}'), '202 {"address":"10.0.0.8:7946","state":"asked"}')
  topology.joining = 'met'
  assert.is(await register('{"address":"10.0.0.8:7946"}'), '200 {"address":"10.0.0.8:7946","state":"member"}')
  topology.joining = 'malformed'
  assert.match(await register('{"address":"nonsense"}'), /^400 .*body_invalid/)
  topology.joining = 'refused'
  assert.match(await register('{"address":"10.0.0.8:80"}'), /^400 .*gossip port/)
  assert.equal(topology.joined, ['10.0.0.8:7946', '10.0.0.8:7946', 'nonsense', '10.0.0.8:80'])
  for (const body of [
    '',
    '{',
    '[]',
    'null',
    '"10.0.0.8:1"',
    '{"address":7}',
    '{"address":"10.0.0.8:1","port":1}',
    `{"address":"${'x'.repeat(300)}:1"}`,
  ]) {
    assert.match(await register(body), /^400 .*body_invalid/, body)
  }
  assert.is(topology.joined.length, 4)
})

test('a member is decommissioned by its name or address', async ({ cache, port }) => {
  const { topology } = cache
  const unregister = (member: string): Promise<string> =>
    call(port, `/register/${member}`, { method: 'DELETE' }).then(({ status, text }) => `${status} ${text}`)
  assert.is(await unregister('10.0.0.8:7946'), '202 {"member":"fake","state":"leaving"}')
  assert.is(await unregister('%5Bfd00::6%5D:7946'), '202 {"member":"fake","state":"leaving"}')
  topology.decommissionedName = null
  assert.is(await unregister('10.0.0.9:7946'), '202 {"member":null,"state":"forgotten"}')
  topology.refusal = new CacheError('MEMBER_NOT_FOUND', 'nobody')
  assert.match(await unregister('nobody'), /^404 .*member_not_found/)
  topology.refusal = new CacheError('TRY_AGAIN', 'it could not be asked')
  assert.match(await unregister('somebody'), /^503 .*try_again/)
  assert.equal(topology.decommissioned, ['10.0.0.8:7946', '[fd00::6]:7946', '10.0.0.9:7946', 'nobody', 'somebody'])
  assert.is((await call(port, '/register/a/b', { method: 'DELETE' })).status, 404)
  assert.is((await call(port, '/register', { method: 'DELETE' })).status, 405)
})

test.run()
