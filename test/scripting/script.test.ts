import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseScript } from '../../src/scripting/index.ts'

const test = suite('scripting/script')

test('a script that names all its commands stays in its slot', () => {
  for (const source of [
    `local n = redis.call('incr', KEYS[1]) return redis.pcall( "PTTL" , KEYS[1])`,
    `-- don't let redis publish\n--[==[ redis ]] ]==] return redis.error_reply('redis \\' publish')`,
  ])
    assert.not(parseScript(Buffer.from(source)).mayLeaveSlot, source)
})

test('every other script may publish or scan', () => {
  for (const source of [
    `redis.call('Publish', 'c', 'm')`,
    `server.pcall("spublish", 'c', 'm')`,
    `redis.call('SCAN', 0)`,
    `redis.call('PUB' .. 'LISH', 'c', 'm')`,
    `redis.call('\\80UBLISH', 'c', 'm')`,
    `local dashes = '--' redis.call(unpack(ARGV))`,
    'local call = redis.call',
    `_G['re' .. 'dis'].call(ARGV[1])`,
    'loadstring(ARGV[1])()',
  ])
    assert.ok(parseScript(Buffer.from(source)).mayLeaveSlot, source)
})

test.run()
