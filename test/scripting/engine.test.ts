import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../src/lib/random.ts'
import { type Protocol, parseScript, ScriptEngine } from '../../src/scripting/index.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { encodeCommand, RawClient } from '../support/raw-resp.ts'
import { RedisServer } from '../support/redis-server.ts'
import { missing, skipIf } from '../support/skip.ts'
import { SCRIPTS } from './scripts.ts'

const KEYS = [Buffer.from('k1'), Buffer.from('k2')]
const ARGS = [Buffer.from('a1'), Buffer.from('a\0b')]

/** Each look at the clock takes a tenth of a millisecond. */
class TickingClock extends FakeClock {
  override now(): number {
    this.advance(0.1)
    return super.now()
  }
}

function newEngine(log: (level: number, message: string) => void = () => {}): ScriptEngine {
  return new ScriptEngine({ clock: new TickingClock(), random: new SeededRandom(1), redisVersion: '7.0.15', log })
}

/** Runs a script with a host that returns the arguments of each command. */
function run(engine: ScriptEngine, source: string, protocol: Protocol = 2): string {
  const script = parseScript(Buffer.from(source, 'latin1'))
  const reply = engine.run({ script, keys: KEYS, args: ARGS, protocol }, (memory, start, end) =>
    encodeCommand(argumentsOf(memory.subarray(start, end))),
  )
  return reply.toString('latin1')
}

/** The arguments of a command, as the engine passes them. */
function argumentsOf(request: Buffer): Buffer[] {
  const args: Buffer[] = []
  for (let at = 0; at < request.length; ) {
    const end = at + 4 + request.readUInt32LE(at)
    args.push(request.subarray(at + 4, end))
    at = end
  }
  return args
}

const test = suite('scripting: engine')

test('a script runs without a promise, and strings keep their zero bytes', () => {
  assert.is(
    run(newEngine(), "return redis.call('set', KEYS[1], ARGV[2])"),
    '*3\r\n$3\r\nset\r\n$2\r\nk1\r\n$3\r\na\0b\r\n',
  )
})

test('a script that runs for too long is stopped, also within pcall, coroutines and pattern matches', () => {
  const engine = newEngine()
  for (const endless of [
    'while true do end',
    'while true do pcall(function() while true do end end) end',
    'local function f() while true do end end while true do coroutine.wrap(f)() end',
    'while true do local ok, e = xpcall(function() while true do end end, function() while true do end end) end',
    "return string.find(string.rep('a', 5000), string.rep('.-', 50) .. 'b')",
  ]) {
    assert.match(
      run(engine, endless),
      /^-ERR The script ran for too long and was stopped\. Its earlier writes were kept\./,
      endless,
    )
    assert.is(run(engine, 'return 1'), ':1\r\n')
  }
})

test('a script that needs too much memory or stack ends alone', () => {
  const engine = newEngine()
  for (const greedy of [
    "local t = {} for i = 1, 1e9 do t[i] = string.rep('x', 1e6) .. i end",
    "return string.rep('x', 2^31 - 1)",
    "local s = 'x' while true do s = s .. s end",
    "return cjson.encode(string.rep('x', 3e7))",
    "return string.find(string.rep('a', 300000), string.rep('a?', 300000))",
    'local t = {} for i = 1, 1e6 do t = {t} end return cjson.encode(t)',
    "return cmsgpack.unpack(string.rep('\\145', 1e6))",
  ]) {
    assert.match(run(engine, greedy), /^-ERR /, greedy)
    assert.is(run(engine, 'return #KEYS'), ':2\r\n')
  }
})

test('a reply that contains itself ends with an error', () => {
  const reply = run(newEngine(), 'local t = {} t[1] = t return t')
  assert.match(reply, /^(\*1\r\n){1001}-ERR reached lua stack limit\r\n$/)
})

test('nothing that a script changes is seen by the next one', () => {
  const engine = newEngine()
  const cases = [
    ['KEYS[1] = 5 ARGV = nil', 'return KEYS[1]', '$2\r\nk1\r\n'],
    ["getmetatable('').__index = nil", "return ('x'):rep(2)", '$2\r\nxx\r\n'],
    ['cjson.encode_number_precision(3)', 'return cjson.encode(1234.5)', '$6\r\n1234.5\r\n'],
    ['cjson.encode_sparse_array(true) error()', 'return pcall(cjson.encode, {[100] = 1})', '$-1\r\n'],
    ["collectgarbage('stop')", 'return 1', ':1\r\n'],
    ['redis.setresp(3)', 'return false', '$-1\r\n'],
  ] as const
  for (const [first, second, expected] of cases) {
    run(engine, first)
    assert.is(run(engine, second), expected, first)
  }
  run(engine, 'math.randomseed(7)')
  const next = run(engine, 'return tostring(math.random())')
  run(engine, 'math.randomseed(7)')
  assert.is.not(run(engine, 'return tostring(math.random())'), next)
})

test('a command that is answered later suspends the script, within pcall and coroutines too', async () => {
  const engine = newEngine()
  const source =
    "local co = coroutine.wrap(function() return select(2, pcall(redis.call, 'x', ARGV[1])) end) return {co(), redis.call('y')}"
  const open: ((reply: string) => void)[] = []
  const start = (arg: string): Promise<Buffer> => {
    const input = { script: parseScript(Buffer.from(source)), keys: [], args: [Buffer.from(arg)], protocol: 2 } as const
    return engine.start(input, (request) => {
      const [, text = ''] = argumentsOf(request)
      return new Promise((resolve) => open.push((reply) => resolve(Buffer.from(`${reply}${text}\r\n`))))
    })
  }
  const replies = [start('first'), start('other')]
  assert.is(open.length, 2)
  // The second script resumes before the first, and a third one runs in between.
  open[1]?.('$5\r\n')
  await new Promise((resolve) => setImmediate(resolve))
  assert.is(run(engine, 'return 3'), ':3\r\n')
  open[0]?.('$5\r\n')
  await new Promise((resolve) => setImmediate(resolve))
  open[2]?.(':2')
  open[3]?.(':1')
  assert.equal((await Promise.all(replies)).map(String), ['*2\r\n$5\r\nfirst\r\n:1\r\n', '*2\r\n$5\r\nother\r\n:2\r\n'])
})

test('at most 32 scripts wait for commands at a time', async () => {
  const engine = newEngine()
  const script = parseScript(Buffer.from("return redis.call('x')"))
  const open: ((reply: Buffer) => void)[] = []
  const replies = Array.from({ length: 40 }, () =>
    engine.start({ script, keys: [], args: [], protocol: 2 }, () => new Promise((resolve) => open.push(resolve))),
  )
  await new Promise((resolve) => setImmediate(resolve))
  assert.is(open.length, 32)
  while (open.length > 0) {
    open.shift()?.(Buffer.from(':1\r\n'))
    await new Promise((resolve) => setImmediate(resolve))
    assert.ok(open.length <= 32)
  }
  assert.equal(new Set((await Promise.all(replies)).map(String)), new Set([':1\r\n']))
})

test('redis.log passes its level and all its texts', () => {
  const lines: unknown[] = []
  run(
    newEngine((...line) => lines.push(line)),
    "redis.log(redis.LOG_WARNING, 'a', 1, 'b')",
  )
  assert.equal(lines, [[3, 'a 1 b']])
})

test('a script that cannot be compiled is refused', () => {
  const engine = newEngine()
  assert.is(engine.check(parseScript(Buffer.from('return 1'))), null)
  assert.is(
    engine.check(parseScript(Buffer.from('return return'))),
    "ERR Error compiling script (new function): user_script:1: unexpected symbol near 'return'",
  )
})

test('the first line of a script has its flags', () => {
  assert.equal(
    parseScript(Buffer.from('#!lua flags=no-writes,allow-oom\nreturn 1')).flags,
    new Set(['no-writes', 'allow-oom']),
  )
  assert.equal(parseScript(Buffer.from('#!lua\nreturn 1')).flags, new Set())
  assert.is(parseScript(Buffer.from('return 1')).flags, null)
})

/** The error of Redis for a command that is refused in a script. */
function inScript(reply: Buffer): Buffer {
  const text = reply.toString('latin1')
  if (text.startsWith('-ERR unknown command')) return Buffer.from('-ERR Unknown Redis command called from script\r\n')
  return text.startsWith('-ERR wrong number')
    ? Buffer.from('-ERR Wrong number of args calling Redis command from script\r\n')
    : reply
}

const withRedis = skipIf(missing('redis-server'), test)

for (const protocol of [2, 3] as const) {
  withRedis(`${SCRIPTS.length} scripts are answered as by Redis, in RESP${protocol}`, async () => {
    const redis = await RedisServer.start()
    const [client, resp2, resp3] = [
      await RawClient.connect(redis),
      await RawClient.connect(redis),
      await RawClient.connect(redis),
    ]
    try {
      await client.ask('HELLO', String(protocol))
      await resp3.ask('HELLO', '3')
      const engine = newEngine()
      for (const source of SCRIPTS) {
        await client.ask('FLUSHALL')
        const theirs = await client.ask('EVAL', source, String(KEYS.length), ...KEYS, ...ARGS)
        await client.ask('FLUSHALL')
        const input = { script: parseScript(Buffer.from(source, 'latin1')), keys: KEYS, args: ARGS, protocol }
        const ours = await engine.start(input, async (request, types) =>
          inScript(await (types === 3 ? resp3 : resp2).ask(...argumentsOf(request))),
        )
        assert.is(ours.toString('latin1'), theirs.toString('latin1'), source)
      }
    } finally {
      for (const each of [client, resp2, resp3]) each.close()
      await redis.close()
    }
  })
}

test.run()
