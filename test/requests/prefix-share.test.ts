import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../src/lib/logger.ts'
import { MIN_RULE_MS } from '../../src/model/invalidation-rule.ts'
import { MAX_PREFIX_RULES } from '../../src/store/options.ts'
import { type Request, startAllServers } from '../protocols/all-servers.ts'
import { startServer } from '../protocols/resp/harness.ts'
import { accessWith } from '../support/access.ts'
import { FakeClock, SteppedClock } from '../support/fake-clock.ts'
import { localCache } from '../support/local-cache.ts'

const test = suite('shares of users')

const USERS = 'user a on >pw ~a:* +@all\nuser b on >pw ~b:* +@all'
const INVALIDATIONS: readonly ((prefix: string) => Request)[] = [
  (prefix) => ['resp', `INVALIDATE PREFIX ${prefix}`],
  (prefix) => ['http', `POST /invalidate?prefix=${prefix}`],
  (prefix) => ['grpc', 'Invalidate', { prefix: Buffer.from(prefix) }],
]

test('a user cannot fill the table of prefixes, on any protocol', async () => {
  const clock = new FakeClock()
  const { ask, close } = await startAllServers(localCache().cache, accessWith(USERS, clock))
  try {
    const many = Array.from({ length: MAX_PREFIX_RULES }, (_, i) => `INVALIDATE PREFIX a:${i}`)
    await ask(['resp', many.join('\n')], 'a')
    for (const invalidate of INVALIDATIONS) {
      assert.match(await ask(invalidate('a:new'), 'a'), /TRYAGAIN|try_again/)
      assert.match(await ask(invalidate('a:0'), 'a'), /^(\+OK\r\n){3}|^20|"unreached":\[\]/)
      assert.match(await ask(invalidate('b:'), 'b'), /^(\+OK\r\n){3}|^20|"unreached":\[\]/)
    }
    clock.advance(MIN_RULE_MS)
    assert.is(await ask(['resp', 'INVALIDATE PREFIX a:new'], 'a'), '+OK\r\n'.repeat(3))
  } finally {
    await close()
  }
})

test('the scripts of a user cannot flood the log', async () => {
  const lines: string[] = []
  const logger = { ...SILENT, warn: (_: object, line: string) => lines.push(line) }
  const server = await startServer({ access: accessWith(USERS), clock: new SteppedClock(), logger })
  try {
    const client = await server.client()
    for (const user of ['a', 'b'])
      await client.ask(`AUTH ${user} pw\nEVAL "for i = 1, 500 do redis.log(3, i) end" 1 ${user}:k`, '+OK\r\n$-1\r\n')
    assert.is(lines.length, 200)
  } finally {
    await server.close()
  }
})

test.run()
