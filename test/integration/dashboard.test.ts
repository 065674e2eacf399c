/**
 * The queries of the dashboard, evaluated by `promtool` on the metrics of three members under a
 * known load. The increase of each counter during that load counts as its rate per second.
 */
import '../support/few-slots.ts'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { suite } from 'uvu'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { GrpcClient } from '../protocols/grpc/grpc-client.ts'
import { type Member, Servers } from '../server/harness.ts'
import { call } from '../support/http-client.ts'
import { assertQueries } from '../support/promtool.ts'
import { missing, skipIf } from '../support/skip.ts'

const test = skipIf(missing('promtool'), suite('integration: dashboard'))

const PANELS: { title: string; targets: { expr: string; legendFormat?: string }[] }[] = JSON.parse(
  readFileSync(new URL('../../charts/jackdaw/dashboards/jackdaw.json', import.meta.url), 'utf8'),
).panels

const REDIS = {
  writes: [
    'SET s 1',
    'INCR s',
    'EXPIRE s 99',
    'HSET h f v',
    'LPUSH l x',
    'SADD t x',
    'ZADD z 1 x',
    'XADD x * f v',
    "EVAL return(redis.call('set',KEYS[1],1)) 1 e",
  ],
  hits: ['GET s', 'HGET h f', 'LLEN l'],
  others: ['GET missing', 'DEL t', `EVALSHA ${'0'.repeat(40)} 0`],
  failing: ['SET s 1 EX x', 'DELEX h IFNE x', "EVAL return(redis.call('set',KEYS[1],1,'EX','x')) 1 s"],
}

/** Sends `REDIS` and an unknown command, and a write, a hit and an error in each other protocol. */
async function sendLoad(member: Member): Promise<void> {
  for (const command of [...Object.values(REDIS).flat(), 'HEXPIRE h 9 FIELDS 1 f']) await member.ask(command)
  await call(member.ports.http, '/set', { body: '{"a":1}' })
  for (const path of ['/get/a', '/get/a?ttl=x', '/ready']) await call(member.ports.http, path)
  await once(connect(member.ports.text, '127.0.0.1').end('set b 1\nget b\nget\n').resume(), 'close')
  const grpc = new GrpcClient(member.ports.grpc, 'jackdaw.cache.v1.Cache', 'cache.proto')
  const key = Buffer.from('c')
  await grpc.call('Set', { key, value: key })
  await grpc.call('Get', { key })
  await grpc.call('Get', {}).catch(() => {})
  grpc.close()
}

/** Half an hour of one member's metrics, at an interval of a minute. */
async function seriesOf({ ports }: Member, ordinal: number): Promise<object[]> {
  const { text } = await call(ports.admin, '/metrics')
  return Array.from(text.matchAll(/^(\w+)(?:\{(.*)\})? ([\d.]+)$/gm), ([, name = '', labels = '', value]) => ({
    series: `${name}{namespace="caches",pod="jackdaw-${ordinal}",${labels}}`,
    values: name.endsWith('_total') ? `0+${60 * Number(value)}x30` : `${value}+0x30`,
  }))
}

function query(title: string, legend?: string, pod: string = '.*'): string {
  const { targets = [] } = PANELS.find((panel) => panel.title === title) ?? {}
  const variables: Record<string, string> = { namespace: 'caches', release: 'jackdaw', pod, __rate_interval: '5m' }
  const { expr = '' } = targets.find(({ legendFormat }) => legend === undefined || legendFormat === legend) ?? {}
  return expr.replace(/\$(\w+)/g, (_, name) => variables[name] ?? '')
}

/** Asserts the sum of the series that each query returns after half an hour. */
async function assertSums(members: readonly Member[], expected: readonly [string, number][]): Promise<void> {
  const expectations = expected.map(([expr, value]) => ({
    expr: `round(sum(${expr}), 0.125)`,
    eval_time: '30m',
    exp_samples: [{ labels: '{}', value }],
  }))
  assertQueries(60, (await Promise.all(members.map(seriesOf))).flat(), expectations)
}

for (const profile of ['cache', 'store']) {
  test(`${profile}: the panels show the load of each protocol, and refused commands raise an alert`, async () => {
    await using servers = new Servers()
    const members = await servers.cluster(3, [`--profile=${profile}`])
    await servers.finish(sendLoad(members[1]))
    // The failing DELEX has found its key too.
    const hits = REDIS.hits.length + 1 + 3
    const expected: [string, number][] = [
      [query('Operations', 'writes'), REDIS.writes.length + 3],
      [query('Operations', 'reads'), hits + 1],
      [query('Operations', 'deletes'), 1],
      [query('Operations', 'other'), 0],
      [`${hits + 1} * ${query('Hit ratio')}`, hits],
      [query('Requests by protocol', 'RESP'), Object.values(REDIS).flat().length],
      [query('Requests by protocol', 'HTTP'), 3],
      [query('Requests by protocol', 'text'), 3],
      [query('Requests by protocol', 'gRPC'), 3],
      [query('Errors'), REDIS.failing.length + 1 + 3],
      [`count(${query('Errors by protocol')} > 0)`, 4],
      [`${query('Overloaded members')} + count(${query('Overload')})`, 3],
      [query('Members alive'), 3],
      profile === 'store'
        ? [query('Primaries', '{{pod}}', 'jackdaw-1'), 1]
        : [query('Primaries', 'slots', 'jackdaw-1'), SLOT_COUNT],
      ['ALERTS{alertstate="firing",alertname=~"JackdawCommandsRefused|JackdawErrorRateHigh"}', 1],
    ]
    await assertSums(members, expected)
  })

  test(`${profile}: requests with several keys count each key, and errors in an HTTP pipeline raise an alert`, async () => {
    await using servers = new Servers()
    const members = await servers.cluster(3, [`--profile=${profile}`])
    const post = (path: string, ...commands: string[]) =>
      servers.finish(
        call(members[1].ports.http, path, { body: JSON.stringify(commands.map((text) => text.split(' '))) }),
      )
    await post('/pipeline', 'MSET a 1 b 2 c 3', 'MGET a b c missing', 'SET a 1 EX x')
    await post('/multi-exec', 'INCR a', 'HSET h f v', 'GET b')
    await servers.finish(call(members[1].ports.http, '/search?prefix=a'))
    await assertSums(members, [
      [query('Operations', 'writes'), 5],
      [query('Operations', 'reads'), 5],
      [query('Requests by protocol', 'HTTP'), 3],
      [query('Errors'), 1],
      ['ALERTS{alertstate="firing",alertname="JackdawCommandsRefused"}', 1],
    ])
  })
}

test.run()
