import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Flag } from '../../../src/cache/operation.ts'
import { SLOT_COUNT, slotOf } from '../../../src/model/slot.ts'
import type { InfoSection } from '../../../src/protocols/resp/index.ts'
import { COMMANDS } from '../../../src/protocols/resp/index.ts'
import { localCache } from '../../support/local-cache.ts'
import { serversOf, withCluster, withMethod } from './harness.ts'

const test = suite('protocols/resp/server-commands')

const start = serversOf(test)

test('INFO returns all sections in order, or the requested ones', async () => {
  const server = await start()
  const client = await server.client()
  client.send('SET a 1\r\nINFO\r\nPING\r\n')
  const text = await client.readTo('+PONG\r\n')
  assert.equal(
    [...text.matchAll(/# (\w+)/g)].map((match) => match[1]),
    ['Server', 'Clients', 'Memory', 'Stats', 'Errorstats', 'Cluster', 'Keyspace'],
  )
  assert.match(text, /redis_version:7\.2\.4\r\n/)
  assert.match(text, /jackdaw_version:1\.2\.3\r\n/)
  assert.match(text, new RegExp(`tcp_port:${server.port}\r\n`))
  assert.match(text, /used_memory:42\r\n/)
  assert.match(text, /connected_clients:1\r\n/)
  client.send('INFO commandstats memory\r\nPING\r\n')
  const part = await client.readTo('+PONG\r\n')
  assert.match(
    part,
    /# Memory\r\nused_memory_lua:0\r\nmem_clients_normal:\d+\r\nnumber_of_cached_scripts:0\r\nused_memory:42\r\n\r\n# Commandstats\r\n[^#]*cmdstat_set:calls=1,usec=\d+,usec_per_call=\d+\.\d\d,rejected_calls=0,failed_calls=0\r\n/,
  )
  assert.not.match(part, /# Server/)
  await client.ask('CONFIG RESETSTAT', '+OK\r\n')
  client.send('INFO everything\r\nPING\r\n')
  assert.not.match(await client.readTo('+PONG\r\n'), /cmdstat_set/)
  assert.is(server.resp.stats().commandsTotal['set'], 1)
})

test('INFO counts the errors that clients get, also late ones and those of scripts and transactions', async () => {
  const server = await start()
  const client = await server.client()
  client.send(
    'GET\r\nDEBUG SLEEP\r\nMULTI\r\nSET a x\r\nINCR a\r\nEXEC\r\nEVAL "return redis.error_reply(\'MINE it is\')" 0\r\n',
  )
  client.send("EVAL \"return redis.pcall('INCR', 'a').err\" 0\r\nINFO errorstats stats commandstats\r\nPING\r\n")
  const text = await client.readTo('+PONG\r\n')
  assert.match(text, /total_error_replies:4\r\n/)
  assert.match(text, /cmdstat_get:calls=0,.*,rejected_calls=1,failed_calls=0\r\n/)
  assert.match(text, /cmdstat_incr:calls=1,.*,rejected_calls=0,failed_calls=1\r\n/)
  assert.match(text, /# Errorstats\r\nerrorstat_ERR:count=3\r\nerrorstat_MINE:count=1\r\n/)
  await client.ask('CONFIG RESETSTAT', '+OK\r\n')
  client.send('INFO errorstats\r\nPING\r\n')
  assert.match(await client.readTo('+PONG\r\n'), /# Errorstats\r\n\r\n/)
})

test('only clients that ask for it are notified to reconnect before a stop, in both protocols', async () => {
  const server = await start()
  const [old, current, other] = [await server.client(), await server.client(), await server.client()]
  const ask = 'CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type'
  await old.ask(`${ask} internal-ip\n${ask} none`, '-ERR the only supported MOVING-ENDPOINT-TYPE is NONE\r\n+OK\r\n')
  await current.ask('HELLO 3', '%7\r\n')
  await current.readTo('modules\r\n*0\r\n')
  await current.ask(`${ask} none`, '+OK\r\n')
  await other.ask(`${ask} none\nCLIENT MAINT_NOTIFICATIONS OFF`, '+OK\r\n+OK\r\n')
  server.resp.drain(5900)
  await old.expect('>4\r\n$6\r\nMOVING\r\n:1\r\n:5\r\n$-1\r\n')
  await current.expect('>4\r\n$6\r\nMOVING\r\n:1\r\n:5\r\n_\r\n')
  await other.ask('PING', '+PONG\r\n')
  await other.ask(`${ask} none`, '+OK\r\n>4\r\n$6\r\nMOVING\r\n:1\r\n:5\r\n$-1\r\n')
})

test('CONFIG returns the matching parameters and changes the writable ones', async () => {
  const client = await (await start()).client()
  await client.ask('CONFIG GET MAXMEM* sav? nothing', '*4\r\n$9\r\nmaxmemory\r\n$4\r\n1024\r\n$4\r\nsave\r\n$0\r\n\r\n')
  await client.ask(
    'CONFIG SET maxmemory 5\nCONFIG GET maxmemory\nCONFIG SET save x\nCONFIG SET nope 1\nCONFIG SET timeout x',
    [
      '+OK\r\n*2\r\n$9\r\nmaxmemory\r\n$1\r\n5\r\n',
      "-ERR CONFIG SET failed (possibly related to argument 'save') - can't set immutable config\r\n",
      "-ERR Unknown option or number of arguments for CONFIG SET - 'nope'\r\n",
      "-ERR CONFIG SET failed (possibly related to argument 'timeout') - argument couldn't be parsed into an integer\r\n",
    ].join(''),
  )
})

test('CONFIG SET of several parameters changes all or none, and refuses duplicates', async () => {
  const client = await (await start()).client()
  await client.ask(
    'CONFIG SET maxmemory 5 timeout x\nCONFIG SET maxclients 7 save x\nCONFIG SET maxmemory 5 MAXMEMORY 5\nCONFIG GET maxmemory maxclients',
    [
      "-ERR CONFIG SET failed (possibly related to argument 'timeout') - argument couldn't be parsed into an integer\r\n",
      "-ERR CONFIG SET failed (possibly related to argument 'save') - can't set immutable config\r\n",
      "-ERR CONFIG SET failed (possibly related to argument 'maxmemory') - duplicate parameter\r\n",
      '*4\r\n$9\r\nmaxmemory\r\n$4\r\n1024\r\n$10\r\nmaxclients\r\n$3\r\n100\r\n',
    ].join(''),
  )
  await client.ask(
    'CONFIG SET maxmemory 5 timeout 60\nCONFIG GET maxmemory timeout',
    '+OK\r\n*4\r\n$9\r\nmaxmemory\r\n$1\r\n5\r\n$7\r\ntimeout\r\n$2\r\n60\r\n',
  )
})

test('COMMAND returns the command table', async () => {
  const client = await (await start()).client()
  await client.ask('COMMAND COUNT', `:${COMMANDS.length}\r\n`)
  await client.ask(
    'COMMAND GETKEYS MSET a 1 b 2\nCOMMAND GETKEYS PING\nCOMMAND GETKEYS nope\nCOMMAND GETKEYS GET\nCOMMAND GETKEYS COPY x y DB 0',
    [
      '*2\r\n$1\r\na\r\n$1\r\nb\r\n-ERR The command has no key arguments\r\n-ERR Invalid command specified\r\n',
      '-ERR Invalid number of arguments specified for command\r\n*2\r\n$1\r\nx\r\n$1\r\ny\r\n',
    ].join(''),
  )
  await client.ask(
    'COMMAND INFO nope get',
    '*2\r\n*-1\r\n*10\r\n$3\r\nget\r\n:2\r\n*2\r\n+readonly\r\n+fast\r\n:1\r\n:1\r\n:1\r\n',
  )
  await client.readTo('$5\r\nlimit\r\n:0\r\n*0\r\n')
  await client.ask('COMMAND LIST FILTERBY PATTERN config|g*', '*1\r\n$10\r\nconfig|get\r\n')
  await client.ask('COMMAND LIST FILTERBY PATTERN MGE*', '*1\r\n$4\r\nmget\r\n')
  client.send('COMMAND DOCS client|id\r\n')
  await client.expect('*2\r\n$9\r\nclient|id\r\n*8\r\n$7\r\nsummary\r\n')
})

test('every command is in the table once, with a sentence about it', () => {
  const names = COMMANDS.map(({ name }) => name)
  assert.is(new Set(names).size, names.length)
  const issue =
    'GET SET SETNX SETEX PSETEX GETSET GETDEL GETEX MGET MSET MSETNX APPEND STRLEN SETRANGE GETRANGE SUBSTR INCR DECR INCRBY DECRBY INCRBYFLOAT LCS ' +
    'DEL UNLINK EXISTS TYPE TOUCH RENAME RENAMENX COPY RANDOMKEY KEYS SCAN DBSIZE EXPIRE PEXPIRE EXPIREAT PEXPIREAT TTL PTTL EXPIRETIME PEXPIRETIME ' +
    'PERSIST FLUSHALL FLUSHDB SELECT SWAPDB MULTI EXEC DISCARD WATCH UNWATCH SUBSCRIBE PSUBSCRIBE UNSUBSCRIBE PUNSUBSCRIBE PUBLISH PUBSUB PING ECHO ' +
    'QUIT RESET AUTH HELLO CLIENT COMMAND CONFIG INFO MEMORY MONITOR SLOWLOG LATENCY ROLE OBJECT TIME LOLWUT WAIT DEBUG DELETE FLUSH SEARCH'
  for (const name of issue.split(' ')) assert.ok(names.includes(name), name)
  for (const row of COMMANDS) {
    const children = row.action.kind === 'container' ? row.action.subcommands : []
    for (const { name, summary, since } of [row, ...children]) {
      assert.match(summary, /^[A-Z].*\.$/, name)
      assert.match(since, /^\d+\.\d+/, name)
    }
  }
})

test('HELP of each container lists its subcommands', async () => {
  const client = await (await start()).client()
  for (const name of ['CLIENT', 'CONFIG', 'COMMAND', 'PUBSUB', 'MEMORY', 'SLOWLOG', 'LATENCY']) {
    client.send(`${name} HELP\r\n`)
    const text = await client.readTo('+    Prints this help.\r\n')
    assert.ok(text.includes(`+${name} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:\r\n`), text)
  }
})

test('DEBUG works only where it is allowed', async () => {
  const guarded = await start()
  const client = await guarded.client()
  client.send('DEBUG SLEEP 0\r\n')
  assert.ok((await client.readTo('\r\n')).startsWith('-ERR DEBUG command not allowed.'))
  await guarded.close()
  const other = await (await start({ debugCommands: true })).client()
  await other.ask('DEBUG SLEEP 0\nDEBUG ERROR "OOPS x"', '+OK\r\n-OOPS x\r\n')
})

test('TIME, WAIT, LOLWUT and ECHO answer', async () => {
  const client = await (await start()).client()
  const before = Math.floor(Date.now() / 1000)
  client.send('TIME\r\n')
  const [, seconds] = /^\*2\r\n\$10\r\n(\d+)\r\n/.exec(await client.readTo('000\r\n')) ?? []
  assert.ok(Number(seconds) >= before && Number(seconds) <= Date.now() / 1000)
  await client.ask('WAIT 1 10\nWAIT 1 -1\nECHO x', ':0\r\n-ERR timeout is negative\r\n$1\r\nx\r\n')
  client.send('LOLWUT\r\n')
  assert.match(await client.readTo('1.2.3\n\r\n'), /Jackdaw ver\. 1\.2\.3/)
})

test('WAIT asks for all slots at first, then for those the client has written to since', async () => {
  const asked: number[][] = []
  const cache = withCluster(localCache().cache, {
    confirm: (slots, _since, wanted, timeoutMs, done) => {
      asked.push([...slots])
      assert.is(timeoutMs, 50)
      done(wanted)
    },
  })
  const client = await (await start({ cache })).client()
  await client.ask(
    'SET a 1\nWAIT 2 50\nSET b 1\nGET c\nMSET d 1 b 2\nWAIT 1 50',
    '+OK\r\n:2\r\n+OK\r\n$-1\r\n+OK\r\n:1\r\n',
  )
  assert.is(asked[0]?.length, SLOT_COUNT)
  assert.equal(asked[1], [slotOf(Buffer.from('b')), slotOf(Buffer.from('d'))])
  await client.ask('MULTI\nSET e 1\nEXEC\nWAIT 0 50', '+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n:0\r\n')
  assert.is(asked[2]?.length, SLOT_COUNT)
})

test('WAIT after a script asks for the slots of its keys, if the script can write to no others', async () => {
  const asked: number[] = []
  const cache = withCluster(localCache().cache, {
    alone: false,
    confirm: (slots, _since, wanted, _timeoutMs, done) => {
      asked.push([...slots].length)
      done(wanted)
    },
  })
  const client = await (await start({ cache })).client()
  await client.ask('WAIT 1 50\nEVAL return(7) 1 a\nWAIT 1 50', ':1\r\n:7\r\n:1\r\n')
  await client.ask('SET a 1\nEVAL return(7) 0\nWAIT 1 50', '+OK\r\n:7\r\n:1\r\n')
  assert.equal(asked, [SLOT_COUNT, 1, SLOT_COUNT])
})

test('WAIT does not block in a transaction, and blocks again after it', async () => {
  const cache = withCluster(localCache().cache, {
    confirm: (_slots, _since, _wanted, timeoutMs, done) => done(timeoutMs),
  })
  const client = await (await start({ cache })).client()
  await client.ask('MULTI\nWAIT 1 0\nWAIT 1 500\nEXEC', '+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:1\r\n')
  await client.ask('WAIT 1 500', ':500\r\n')
})

test('WAIT counts from the first unconfirmed write, repeats that until the client writes again, and then starts over', async () => {
  const asked: number[] = []
  let replicas = 1
  const real = localCache().cache
  let cachedNowMs = 3
  const cache = withCluster(real, {
    get cachedNowMs() {
      return cachedNowMs
    },
    confirm: (_slots, since, _wanted, _timeoutMs, done) => {
      asked.push(since)
      done(replicas)
    },
  })
  const server = await start({ cache })
  const client = await server.client()
  const waits = async (commands: string, reply: string): Promise<number[]> => {
    asked.length = 0
    await client.ask(commands, reply)
    return [...asked]
  }
  assert.equal(await waits('WAIT 1 50', ':1\r\n'), [3], 'nothing was written')
  await client.ask('SET a 1', '+OK\r\n')
  cachedNowMs = 4
  replicas = 0
  assert.equal(await waits('SET b 1\nWAIT 1 50\nGET a\nWAIT 1 50', '+OK\r\n:0\r\n$1\r\n1\r\n:0\r\n'), [3, 3])
  replicas = 1
  assert.equal(await waits('INCR c\nWAIT 1 50\nWAIT 1 50', ':1\r\n:1\r\n:1\r\n'), [4, 4])
  cachedNowMs = 5
  assert.equal(await waits('WAIT 1 50', ':1\r\n'), [5], 'all is confirmed')
  assert.equal(await waits('MULTI\nSET e 1\nEXEC', '+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n'), [])
  cachedNowMs = 6
  assert.equal(await waits('MSET d 1 b 2\nWAIT 1 50', '+OK\r\n:1\r\n'), [5], 'a transaction and what came after it')
  // Batches of plain requests are not tracked key by key.
  const other = await server.client()
  await other.ask('SET a 1\nSET b 1', '+OK\r\n+OK\r\n')
  cachedNowMs = 7
  asked.length = 0
  await other.ask('WAIT 1 50', ':1\r\n')
  assert.equal(asked, [6])
})

test('CLIENT NO-TOUCH applies to all kinds of reads', async () => {
  const flags: number[] = []
  const real = localCache().cache
  const cache = withMethod(real, 'execute', (operation, done) => {
    flags.push(operation.flags & Flag.NoTouch)
    real.execute(operation, done)
  })
  const client = await (await start({ cache })).client()
  await client.ask(
    'GET a\nCLIENT NO-TOUCH ON\nGET a\nMGET a\nCLIENT NO-TOUCH OFF\nGET a',
    '$-1\r\n+OK\r\n$-1\r\n*1\r\n$-1\r\n+OK\r\n$-1\r\n',
  )
  assert.equal(flags, [0, Flag.NoTouch, Flag.NoTouch, 0])
})

test('RESP3 uses its own types where RESP2 has none', async () => {
  const client = await (await start({ debugCommands: true })).client()
  client.send('HELLO 3\r\n')
  await client.readTo('modules\r\n*0\r\n')
  const samples: Record<string, string> = {
    double: ',2.5\r\n',
    null: '_\r\n',
    set: '~3\r\n:0\r\n:1\r\n:2\r\n',
    map: '%3\r\n:0\r\n#f\r\n:1\r\n#t\r\n:2\r\n#f\r\n',
    true: '#t\r\n',
    verbatim: '=29\r\ntxt:This is a verbatim\nstring\r\n',
    bignum: '(1234567999999999999999999999999999999\r\n',
  }
  for (const [type, reply] of Object.entries(samples)) await client.ask(`DEBUG PROTOCOL ${type}`, reply)
})

test('COMMAND GETKEYSANDFLAGS says what a command does with each key', async () => {
  const client = await (await start()).client()
  await client.ask(
    'COMMAND GETKEYSANDFLAGS COPY a b',
    '*2\r\n*2\r\n$1\r\na\r\n*2\r\n+RO\r\n+access\r\n*2\r\n$1\r\nb\r\n*2\r\n+OW\r\n+update\r\n',
  )
})

test('commands that only Redis has get an error that says so', async () => {
  const client = await (await start()).client()
  for (const [command, feature] of [
    ['geoadd', 'geo commands'],
    ['arset', 'arrays'],
    ['FCALL', 'functions'],
    ['HEXPIRE', 'hash field expiration'],
    ['JSON.GET', 'modules'],
    ['MIGRATE', 'this command'],
  ])
    await client.ask(`${command} a`, `-ERR unknown command '${command}': Jackdaw does not support ${feature}\r\n`)
  await client.ask(
    'SENTINEL masters',
    "-ERR unknown command 'SENTINEL': Jackdaw needs no Sentinel, connect to it as a standalone server\r\n",
  )
  await client.ask('CLUSTER MEET', "-ERR unknown subcommand 'MEET'. Jackdaw does not support this command.\r\n")
})

test('CONFIG RESETSTAT also resets the counters of the cache, but no other of its figures', async () => {
  let count = 5
  const info = (): InfoSection[] => [
    { name: 'Memory', fields: [['used_memory', count]] },
    { name: 'Stats', fields: [['keyspace_hits', count]] },
  ]
  const client = await (await start({ info })).client()
  await client.ask('CONFIG RESETSTAT', '+OK\r\n')
  count += 2
  client.send('INFO memory stats\nPING\n')
  assert.match(await client.readTo('+PONG'), /used_memory:7\r.*keyspace_hits:2\r/s)
})

test('INFO counts a key once, however many clients watch it', async () => {
  const server = await start()
  const [one, other] = [await server.client(), await server.client()]
  for (const client of [one, other]) await client.ask('WATCH a', '+OK\r\n')
  one.send('INFO clients\nPING\n')
  assert.match(await one.readTo('+PONG'), 'watching_clients:2\r\ntotal_watched_keys:1\r\n')
})

test('COMMAND has the key flags of Redis, and no request policy for what covers the whole cluster', async () => {
  const client = await (await start()).client()
  const say = async (command: string): Promise<string> => {
    client.send(`COMMAND ${command}\r\nPING\r\n`)
    return (await client.readTo('+PONG\r\n')).replaceAll('\r\n', ' ')
  }
  assert.match(await say('GETKEYSANDFLAGS SET k v'), 'k *2 +OW +update')
  assert.match(await say('GETKEYSANDFLAGS SET k v GET'), 'k *3 +RW +access +update')
  assert.match(await say('GETKEYSANDFLAGS RPOPLPUSH a b'), 'a *3 +RW +access +delete *2 $1 b *2 +RW +insert')
  assert.match(await say('INFO del'), 'request_policy:multi_shard $23 response_policy:agg_sum')
  assert.not.match(await say('INFO dbsize keys flushall'), '_policy')
})

test.run()
