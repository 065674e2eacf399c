/** Logins and refusals: how fast failures are answered, and what the log shows. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AuditLog, type LoggedClient } from '../../src/access/audit-log.ts'
import type { Logger } from '../../src/lib/logger.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('access/audit-log')

const CLIENT: LoggedClient = { protocol: 'resp', address: '10.0.0.1:5000' }

function setUp(): { log: AuditLog; clock: FakeClock; lines: string[] } {
  const lines: string[] = []
  const keep = (fields: object, message: string): void => void lines.push(`${message} ${JSON.stringify(fields)}`)
  const logger: Logger = { debug: keep, info: keep, warn: keep, error: keep }
  const clock = new FakeClock()
  return { log: new AuditLog(clock, logger), clock, lines }
}

test('an address has ten failed logins, then one a second', () => {
  const { log, clock } = setUp()
  for (let i = 0; i < 10; i++) assert.is(log.loginFailed(CLIENT, 'a'), 0)
  assert.is(log.loginFailed({ ...CLIENT, address: '10.0.0.1:6000' }, 'b'), 1000)
  assert.is(log.loginFailed(CLIENT, 'c'), 2000)
  assert.is(log.loginFailed({ ...CLIENT, address: '10.0.0.2:5000' }, 'a'), 0)
  for (let i = 0; i < 100; i++) assert.ok(log.loginFailed(CLIENT, 'a') <= 10_000)
  clock.advance(30_000)
  assert.is(log.loginFailed(CLIENT, 'a'), 0)
})

test('equal refusals within a minute are one entry and one line, which does not name the key', () => {
  const { log, clock, lines } = setUp()
  for (let i = 0; i < 3; i++) log.denied(CLIENT, 'web', 'key', 'private:1')
  log.denied(CLIENT, 'web', 'command', 'flushall')
  assert.equal(
    log.refusals.map(({ reason, object, user, count }) => [reason, object, user, count]),
    [
      ['command', 'flushall', 'web', 1],
      ['key', 'private:1', 'web', 3],
    ],
  )
  assert.is(lines.length, 2)
  assert.not(lines.join().includes('private'))
  assert.ok(lines.every((line) => line.includes('"audit":true')))
  clock.advance(61_000)
  log.denied(CLIENT, 'web', 'command', 'flushall')
  assert.is(log.refusals.length, 3)
  assert.is(log.counters.resp.denied, 5)
})

test('a failed login is logged without the name, which may be a password', () => {
  const { log, lines } = setUp()
  log.loginFailed(CLIENT, 'SECRET')
  assert.is(lines.length, 1)
  assert.not(lines.join().includes('SECRET'))
  assert.is(log.refusals[0]?.user, 'SECRET')
})

test('failures with many names, and refusals of many keys, are one line a minute', () => {
  const { log, lines } = setUp()
  for (let i = 0; i < 100; i++) log.loginFailed(CLIENT, `user-${i}`)
  for (let i = 0; i < 100; i++) log.denied(CLIENT, 'web', 'key', `key-${i}`)
  assert.is(lines.length, 2)
})

test('logins of one user from one host are one line a minute', () => {
  const { log, clock, lines } = setUp()
  log.loggedIn(CLIENT, 'web')
  log.loggedIn({ ...CLIENT, address: '10.0.0.1:6000' }, 'web')
  assert.is(lines.length, 1)
  clock.advance(61_000)
  log.loggedIn(CLIENT, 'web')
  assert.is(lines.length, 2)
  assert.is(log.counters.resp.succeeded, 3)
})

test.run()
