import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cache } from '../../../src/cache/cache.ts'
import { MAX_OPERATIONS } from '../../../src/commands/execute/transaction-unit.ts'
import { CacheError } from '../../../src/model/errors.ts'
import { localCache } from '../../support/local-cache.ts'
import { until } from '../../support/until.ts'
import { fullCache, HeldCache, serversOf, withCluster, withMethod } from './harness.ts'

const test = suite('protocols/resp/transactions')

const start = serversOf(test)

/**
 * A cache that treats slots as a cluster does; those of some keys are not served. `transactions`
 * are the keys of each `transact`.
 */
function cacheOfCluster(isAway: (key: string) => boolean): { cache: Cache; transactions: string[] } {
  const real = localCache().cache
  const transactions: string[] = []
  const transact: Cache['transact'] = (operations, each, done) => {
    const keys = operations.map((operation) => operation.keyBytes())
    transactions.push(keys.join(' '))
    if (isAway(String(keys[0]))) done(new CacheError('TRY_AGAIN', 'nobody serves it'))
    else real.transact(operations, each, done)
  }
  return { cache: withCluster(withMethod(real, 'transact', transact), { alone: false }), transactions }
}

test('EXEC returns the replies of the queued commands in order', async () => {
  const client = await (await start()).client()
  await client.ask(
    'MULTI\nSET a 5\nINCR a\nMGET a b\nDEL a b\nGET a\nEXEC',
    '+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*5\r\n+OK\r\n:6\r\n*2\r\n$1\r\n6\r\n$-1\r\n:1\r\n$-1\r\n',
  )
  await client.ask('MULTI\nEXEC', '+OK\r\n*0\r\n')
})

test('a command that fails does not stop the others', async () => {
  const client = await (await start()).client()
  await client.ask(
    'SET s text\nMULTI\nINCR s\nSET s 1 NX XX\nSET t 2\nRENAME nokey x\nEXEC\nGET t',
    [
      '+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n',
      '*4\r\n-ERR value is not an integer or out of range\r\n-ERR syntax error\r\n+OK\r\n-ERR no such key\r\n$1\r\n2\r\n',
    ].join(''),
  )
})

test('a command that cannot be queued aborts all', async () => {
  const client = await (await start()).client()
  for (const bad of ['nope', 'GET', 'CLIENT nope', 'MULTI x']) {
    client.send(`MULTI\r\nSET a 1\r\n${bad}\r\nEXEC\r\nGET a\r\n`)
    const text = await client.readTo('$-1\r\n')
    assert.ok(text.startsWith('+OK\r\n+QUEUED\r\n-ERR '), text)
    assert.ok(text.endsWith('-EXECABORT Transaction discarded because of previous errors.\r\n$-1\r\n'), text)
  }
})

test('invalid use of transaction commands is refused as in Redis, and aborts nothing', async () => {
  const client = await (await start()).client()
  await client.ask(
    'EXEC\nDISCARD\nMULTI\nMULTI\nWATCH a\nSET a 1\nEXEC',
    [
      '-ERR EXEC without MULTI\r\n-ERR DISCARD without MULTI\r\n+OK\r\n-ERR MULTI calls can not be nested\r\n',
      '-ERR WATCH inside MULTI is not allowed\r\n+QUEUED\r\n*1\r\n+OK\r\n',
    ].join(''),
  )
})

test('DISCARD drops the queued commands', async () => {
  const client = await (await start()).client()
  await client.ask('MULTI\nSET a 1\nDISCARD\nGET a', '+OK\r\n+QUEUED\r\n+OK\r\n$-1\r\n')
})

test('EXEC does nothing if a watched key has changed, and executes otherwise', async () => {
  const server = await start()
  const client = await server.client()
  const other = await server.client()
  await client.ask('SET a 1\nWATCH a b\nMULTI\nSET a 2', '+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n')
  await other.ask('SET b 1', '+OK\r\n')
  await client.ask('EXEC\nGET a', '*-1\r\n$1\r\n1\r\n')
  await client.ask(
    'WATCH a b\nGET a\nMULTI\nSET a 3\nEXEC\nGET a',
    '+OK\r\n$1\r\n1\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n$1\r\n3\r\n',
  )
  await client.ask('HELLO 3', '%7\r\n')
  await client.readTo('modules\r\n*0\r\n')
  await client.ask('WATCH a', '+OK\r\n')
  await other.ask('DEL a', ':1\r\n')
  await client.ask('MULTI\nGET a\nEXEC', '+OK\r\n+QUEUED\r\n_\r\n')
})

const OOM = "OOM command not allowed when used memory > 'maxmemory'."

test('without memory for new values, MULTI queues only commands that need none', async () => {
  const client = await (await start({ cache: fullCache() })).client()
  await client.ask('MULTI\nDEL n\nSET m 2', `+OK\r\n+QUEUED\r\n-${OOM}\r\n`)
  await client.ask('EXEC\nGET n', '-EXECABORT Transaction discarded because of previous errors.\r\n$1\r\n1\r\n')
  await client.ask('MULTI\nDEL n\nEXEC', '+OK\r\n+QUEUED\r\n*1\r\n:1\r\n')
})

test('with several members, EXEC finds that there is no memory, and executes nothing', async () => {
  const client = await (await start({ cache: withCluster(fullCache(), { alone: false }) })).client()
  const refused = `-EXECABORT Transaction discarded because of: ${OOM}\r\n`
  await client.ask('MULTI\nDEL n\nSET {n}m 2\nEXEC\nGET n', `+OK\r\n+QUEUED\r\n+QUEUED\r\n${refused}$1\r\n1\r\n`)
})

test('a watch guards a transaction with a command on several collections like any other', async () => {
  const client = await (await start()).client()
  const move = 'MULTI\nRPOPLPUSH a b\nEXEC'
  await client.ask(`RPUSH a x y\nWATCH a\n${move}`, ':2\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\ny\r\n')
  await client.ask(`WATCH a\nRPUSH a z\n${move}`, '+OK\r\n:2\r\n+OK\r\n+QUEUED\r\n*-1\r\n')
})

test('the same key can be watched in several databases', async () => {
  const servers = await start()
  const client = await servers.client()
  const other = await servers.client()
  await client.ask('WATCH a\nSELECT 1\nWATCH a', '+OK\r\n+OK\r\n+OK\r\n')
  await other.ask('SELECT 1\nSET a 1', '+OK\r\n+OK\r\n')
  await client.ask('MULTI\nPING\nEXEC', '+OK\r\n+QUEUED\r\n*-1\r\n')
})

test('a watched key that was deleted and created again has changed, and UNWATCH, DISCARD and EXEC end the watch', async () => {
  const server = await start()
  const client = await server.client()
  const other = await server.client()
  await client.ask('SET a 1\nWATCH a', '+OK\r\n+OK\r\n')
  await other.ask('DEL a\nSET a 1', ':1\r\n+OK\r\n')
  await client.ask('MULTI\nEXEC', '+OK\r\n*-1\r\n')
  await client.ask('MULTI\nEXEC', '+OK\r\n*0\r\n')
  for (const forget of ['UNWATCH', 'MULTI\nDISCARD']) {
    client.send('WATCH a\r\n')
    await client.expect('+OK\r\n')
    await other.ask('INCR a', `:${forget === 'UNWATCH' ? 2 : 3}\r\n`)
    await client.ask(
      `${forget}\nMULTI\nPING\nEXEC`,
      `${'+OK\r\n'.repeat(forget.split('\n').length + 1)}+QUEUED\r\n*1\r\n+PONG\r\n`,
    )
  }
})

test('commands that are not cache operations are executed in their place', async () => {
  const client = await (await start()).client()
  await client.ask(
    'MULTI\nSET a 1\nPING\nDBSIZE\nSET b 2\nECHO x\nDBSIZE\nEXEC',
    `+OK\r\n${'+QUEUED\r\n'.repeat(6)}*6\r\n+OK\r\n+PONG\r\n:1\r\n+OK\r\n$1\r\nx\r\n:2\r\n`,
  )
})

test('SELECT applies to the commands after it, also to scripts, and a refused one does not', async () => {
  const client = await (await start()).client()
  const script = 'EVAL "return redis.call(\'INCR\', KEYS[1])" 1 a'
  for (const increment of ['INCR a', script]) {
    await client.ask(
      `FLUSHALL\nSELECT 1\nMULTI\nINCRBY a 5\nSELECT 0\n${increment}\nSELECT 99\nRENAME a b\nEXEC\nGET b\nSELECT 1\nGET a`,
      [
        `+OK\r\n+OK\r\n+OK\r\n${'+QUEUED\r\n'.repeat(5)}`,
        '*5\r\n:5\r\n+OK\r\n:1\r\n-ERR DB index is out of range\r\n+OK\r\n$1\r\n1\r\n+OK\r\n$1\r\n5\r\n',
      ].join(''),
    )
  }
})

test('a watch guards the commands after one without a key', async () => {
  const { cache, transactions } = cacheOfCluster(() => false)
  const client = await (await start({ cache })).client()
  await client.ask(
    'WATCH w\nMULTI\nPING\nSET a 1\nPUBLISH c m\nSET b 2\nEXEC',
    `+OK\r\n+OK\r\n${'+QUEUED\r\n'.repeat(4)}*4\r\n+PONG\r\n+OK\r\n:0\r\n+OK\r\n`,
  )
  assert.equal(transactions, ['w a b'])
})

test('a long queue of commands that are not cache operations does not overflow the stack', async () => {
  const client = await (await start()).client()
  const count = 15_000
  client.send(`MULTI\r\n${'PING\r\n'.repeat(count)}EXEC\r\n`)
  await client.expect(`+OK\r\n${'+QUEUED\r\n'.repeat(count)}*${count}\r\n${'+PONG\r\n'.repeat(count)}`)
})

test('the queue has a limit in bytes', async () => {
  const client = await (await start({ maxRequestBytes: 2000 })).client()
  client.send(`MULTI\r\n${`SET a ${'v'.repeat(900)}\r\n`.repeat(3)}EXEC\r\n`)
  await client.expect(
    '+OK\r\n+QUEUED\r\n+QUEUED\r\n-OVERLIMIT the transaction is over the limit of 2000 bytes\r\n-EXECABORT',
  )
})

test('WATCH waits for versions that come late', async () => {
  const held = new HeldCache(localCache().cache, (key) => key === 'far')
  const server = await start({ cache: held.cache })
  const client = await server.client()
  client.send('WATCH far near\r\nMULTI\r\nGET near\r\nEXEC\r\n')
  await until(() => held.keys().length === 1, 'the request to reach the cache')
  assert.is(client.received, '')
  held.release('far')
  await client.expect('+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n')
})

test('in a cluster, EXEC reads the keys of each slot together, and errors of one slot leave the others alone', async () => {
  const { cache, transactions } = cacheOfCluster((key) => key.includes('{away}'))
  const client = await (await start({ cache })).client()
  await client.ask('SET a 1\nSET b{a} 2', '+OK\r\n+OK\r\n')
  await client.ask(
    'MULTI\nGET a\nGET {away}c\nMGET a b{a} d\nMGET a {away}d\nEXEC',
    [
      `+OK\r\n${'+QUEUED\r\n'.repeat(4)}*4\r\n$1\r\n1\r\n-TRYAGAIN nobody serves it\r\n`,
      '*3\r\n$1\r\n1\r\n$1\r\n2\r\n$-1\r\n-TRYAGAIN nobody serves it\r\n',
    ].join(''),
  )
  assert.equal(transactions, ['a a b{a} a', '{away}c {away}d'])
})

test('a script that lists keys does not fail with TRYAGAIN once it has written', async () => {
  const client = await (await start(cacheOfCluster((key) => key.includes('{away}')))).client()
  const [list, fail] = ["redis.call('KEYS', '*')", "redis.call('GET', '{away}')"]
  client.send(`EVAL "${list} ${fail}" 0\r\nEVAL "${list} redis.call('MSET', 'a', 1, 'b', 2) ${fail}" 0\r\n`)
  assert.match(await client.readTo('\r\n-OUTCOMEUNKNOWN '), /^-TRYAGAIN /)
})

test('a script that lists keys does not fail with CLUSTERDOWN once it has written', async () => {
  const client = await (await start()).client()
  const [list, fail] = ["redis.call('KEYS', '*')", "return redis.error_reply('CLUSTERDOWN no majority')"]
  client.send(`EVAL "${list} ${fail}" 0\r\nEVAL "${list} redis.call('INCR', 'a') ${fail}" 0\r\n`)
  assert.match(await client.readTo('\r\n-OUTCOMEUNKNOWN '), /^-CLUSTERDOWN /)
})

test('in a cluster, a command that needs several slots, or a watched key, makes EXEC one transaction', async () => {
  const { cache, transactions } = cacheOfCluster(() => false)
  const client = await (await start({ cache })).client()
  await client.ask(
    'SET a 1\nMULTI\nRENAME a b\nMSETNX c 1 d 2\nGET b\nEXEC',
    `+OK\r\n+OK\r\n${'+QUEUED\r\n'.repeat(3)}*3\r\n+OK\r\n:1\r\n$1\r\n1\r\n`,
  )
  await client.ask(
    'WATCH b\nMULTI\nSET b 2\nSET c 3\nEXEC\nMGET b c',
    '+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n*2\r\n$1\r\n2\r\n$1\r\n3\r\n',
  )
  assert.equal(transactions, ['a c d c d b', 'b b c'])
})

for (const slots of [1, 8]) {
  test(`a long transaction that reads ${slots} slots has few operations at a time`, async () => {
    const real = localCache().cache
    let [open, most] = [0, 0]
    const transact: Cache['transact'] = (operations, each, done) => {
      open += operations.length
      most = Math.max(most, open)
      setImmediate(() => {
        open -= operations.length
        real.transact(operations, each, done)
      })
    }
    const running = await start({ cache: withCluster(withMethod(real, 'transact', transact), { alone: false }) })
    const client = await running.client()
    const all = Array.from({ length: 2 * MAX_OPERATIONS }, (_, i) => i)
    for (let key = 0; key < slots; key++) await client.ask(`SET ${key} ${key}`, '+OK\r\n')
    await client.ask(
      `MULTI\n${all.map((i) => `GET ${i % slots}\n`).join('')}EXEC`,
      `+OK\r\n${'+QUEUED\r\n'.repeat(all.length)}*${all.length}\r\n${all.map((i) => `$1\r\n${i % slots}\r\n`).join('')}`,
    )
    assert.ok(most <= MAX_OPERATIONS, `${most} operations`)
    assert.is(running.resp.stats().splitTransactionsTotal, 0)
  })
}

test('RESET ends a transaction', async () => {
  const client = await (await start()).client()
  await client.ask('MULTI\nSET a 1\nRESET\nEXEC', '+OK\r\n+QUEUED\r\n+RESET\r\n-ERR EXEC without MULTI\r\n')
})

test.run()
