/** The slow log of a real member, with a threshold of 0. */
import { Redis } from 'ioredis'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GrpcClient } from '../protocols/grpc/grpc-client.ts'
import { CACHE } from '../protocols/grpc/running.ts'
import { LineClient } from '../protocols/text/line-client.ts'
import { kill, startLoneMember } from '../support/lone-member.ts'
import { getValue, setPairs } from '../support/processes.ts'

const test = suite('integration: slow log')

test('SLOWLOG EXPLAIN has the requests of all protocols with their first keys, and no probes or lease reads', async () => {
  const member = await startLoneMember()
  const url = `http://127.0.0.1:${member.ports.http}`
  const redis = new Redis(member.ports.resp, '127.0.0.1', { protocol: 2, db: 3 })
  const grpc = new GrpcClient(member.ports.grpc, CACHE, 'cache.proto')
  const text = new LineClient(member.ports.text)
  try {
    await redis.config('SET', 'slowlog-log-slower-than', 0)
    await setPairs(url, { a: 1, other: 2 })
    await getValue(url, 'b')
    await fetch(`${url}/ready`)
    assert.ok((await fetch(`${url}/v1/leased`, { headers: { 'cache-lease': '10s' } })).headers.has('cache-lease-token'))
    await grpc.call('Get', { key: Buffer.from('c') })
    await text.send('SET d 1\nPING\n').lines(2)
    await redis.get('e')
    await redis.eval('return 1', 1, 'f')
    const entries = (await redis.call('SLOWLOG', 'EXPLAIN', 7)) as unknown[][]
    const shown = entries
      .reverse()
      .map((entry) => ['protocol', 'command', 'key'].map((name) => entry[entry.indexOf(name) + 1]))
    assert.equal(shown, [
      ['http', 'POST /set', 'a'],
      ['http', 'GET /get/{key}', 'b'],
      ['grpc', `${CACHE}/Get`, 'c'],
      ['text', 'set', 'd'],
      ['text', 'ping', null],
      ['resp', 'get', 'e'],
      ['resp', 'eval', 'f'],
    ])
  } finally {
    redis.disconnect()
    grpc.close()
    text.close()
    await kill(member)
  }
})

test.run()
