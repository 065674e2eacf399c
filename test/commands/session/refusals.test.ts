/** Error replies in the refusal log: their commands, their clients, and what is left out. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RequestLog } from '../../../src/observability/request-log.ts'
import type { RefusedCommand } from '../../../src/observability/top/top-report.ts'
import { bulks, serversOf } from '../../protocols/resp/harness.ts'
import { FakeClock } from '../../support/fake-clock.ts'

const test = suite('resp: refusals')
const start = serversOf(test)

/** Sends the commands in one pipeline. A string is a command whose words have no spaces. */
async function refusalsOf(...commands: readonly (string | readonly string[])[]): Promise<RefusedCommand[]> {
  const requests = new RequestLog(new FakeClock())
  const client = await (await start({ requests })).client()
  for (const command of ['CLIENT SETNAME web', 'SET text secret', ...commands, 'ECHO done'])
    client.send(bulks(...(typeof command === 'string' ? command.split(' ') : command)))
  await client.readTo('$4\r\ndone\r\n')
  return requests.refusals.rows()
}

function brief(rows: readonly RefusedCommand[]): string[] {
  return rows.map(({ command, inScript, code }) => `${command}${inScript ? ' in a script' : ''} ${code}`)
}

test('an error belongs to its own command and client, also in pipelines and transactions', async () => {
  const rows = await refusalsOf(
    ...['GET text', 'INCR text', 'LPUSH text a', 'SET a b EX x', 'GET', 'SINTER text b', 'LMOVE text b LEFT LEFT'],
    ...['MULTI', 'HSET text a b', 'SET a b', 'SELECT 99', 'EXEC'],
    ...['MULTI', 'SMOVE text b c', 'SET a b', 'EXEC', 'MULTI', 'GEOADD a', 'EXEC', 'CONFIG NOTHING'],
  )
  assert.equal(brief(rows), [
    ...['incr ERR', 'lpush WRONGTYPE', 'set ERR', 'get ERR', 'sinter WRONGTYPE', 'lmove WRONGTYPE'],
    ...['hset WRONGTYPE', 'select ERR', 'smove WRONGTYPE', 'geoadd ERR', 'exec EXECABORT', 'config|nothing ERR'],
  ])
  for (const { clients } of rows) assert.equal(clients, [{ host: '127.0.0.1', name: 'web' }])
  assert.is(rows[9]?.reason, "unknown command 'GEOADD': Jackdaw does not support geo commands")
})

test('the commands of scripts are reported, also if the script hides their errors', async () => {
  const rows = await refusalsOf(
    ['EVAL', "redis.pcall('lpush', KEYS[1], 'a')", '1', 'text'],
    ['EVAL', "redis.pcall('incr', 'text')", '0'],
    ['EVAL', "\nredis.call('geoadd', KEYS[1])", '1', 'text'],
  )
  assert.equal(brief(rows), [
    'lpush in a script WRONGTYPE',
    'incr in a script ERR',
    'geoadd in a script ERR',
    'eval ERR',
  ])
  assert.match(rows[2]?.reason ?? '', 'does not support geo commands')
  assert.match(rows[3]?.reason ?? '', /^script [0-9a-f]{8} failed in line 2$/)
})

test('no row contains an argument or a value', async () => {
  const rows = await refusalsOf(
    ...['NOTHING secret', 'secret1', 'EXPIRE text 1 secret', 'HELLO 3 secret', 'AUTH user secret', 'CLIENT secret:1'],
    ['HELLO', '3', "a' secret 'b"],
    ['EVAL', "error(redis.call('get', 'text'))", '0'],
    ['EVAL', "error({err = 'ERR secret'})", '0'],
    ['EVAL', "return {err = 'secret'}", '1', 'text'],
    ['EVAL', "x 'secret' secret", '0'],
    ['EVAL', "redis.pcall('expire', 'text', 1, 'secret')", '0'],
    ...['MULTI', ['EVAL', "return {err = 'ERR secret'}", '1', 'text'], 'EXEC'],
  )
  assert.is(
    rows.reduce((sum, { count }) => sum + count, 0),
    13,
  )
  assert.not.match(JSON.stringify(rows), 'secret')
})

test('probes and missing scripts are routine, but a failed login is not', async () => {
  const rows = await refusalsOf('HELLO 4', 'SENTINEL MASTERS', `EVALSHA ${'0'.repeat(40)} 0`, 'HELLO 2 AUTH a b')
  assert.equal(brief(rows.filter(({ isRoutine }) => isRoutine)), ['hello NOPROTO', 'sentinel ERR', 'evalsha NOSCRIPT'])
  assert.equal(brief(rows.filter(({ isRoutine }) => !isRoutine)), ['hello WRONGPASS'])
})

test.run()
