import type { Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AccessControl } from '../../src/access/index.ts'
import { ClientLogin, type Permission } from '../../src/connections/client-login.ts'
import { SILENT } from '../../src/lib/logger.ts'
import type { CacheError } from '../../src/model/errors.ts'
import { accessWith, INDEX } from '../support/access.ts'
import { THROWING } from '../support/boundaries.ts'
import { FakeCache } from '../support/fake-cache.ts'
import { FakeClock } from '../support/fake-clock.ts'

const test = suite('client login')

const ELSEWHERE = { remoteAddress: '10.0.0.9', remotePort: 4000, localAddress: '10.0.0.1' } as Socket
const HERE = { remoteAddress: '127.0.0.1', remotePort: 4000, localAddress: '127.0.0.1' } as Socket

function loginOf(access: AccessControl, socket: Socket, clock: FakeClock = new FakeClock()): ClientLogin {
  return new ClientLogin({ access, clock, cache: new FakeCache() }, 'http', socket, THROWING)
}

/** Returns the codes of the errors in the order of the requests. */
function refusals(login: ClientLogin, permissions: readonly Permission[], header?: string): (string | undefined)[] {
  const codes: (string | undefined)[] = []
  for (const permission of permissions) login.authorize(header, permission, (error) => codes.push(error?.code))
  return codes
}

test('without configured users, other machines may not add or remove members, and headers are ignored', () => {
  const access = accessWith()
  const permissions = ['get', 'flushall', 'cluster|report', 'cluster|join', 'cluster|retire'] as const
  for (const header of [undefined, 'Basic eDp5', 'Bearer of-a-proxy']) {
    const [none, denied] = [undefined, 'PERMISSION_DENIED']
    assert.equal(refusals(loginOf(access, ELSEWHERE), permissions, header), [none, none, none, denied, denied])
    assert.equal(refusals(loginOf(access, HERE), permissions, header), [none, none, none, none, none])
  }
})

test('protected mode refuses other machines and does not ask for a login', () => {
  const access = new AccessControl({ commands: INDEX, clock: new FakeClock(), logger: SILENT, protectedMode: true })
  assert.equal(refusals(loginOf(access, ELSEWHERE), ['get']), ['PERMISSION_DENIED'])
  assert.equal(refusals(loginOf(access, HERE), ['get']), [undefined])
})

test('the password is checked once for a repeated header, and again after a change of the users', () => {
  const access = accessWith('user web on >password ~* +get')
  const login = loginOf(access, ELSEWHERE)
  const header = 'Bearer password'
  assert.equal(refusals(login, ['get', 'get', 'get'], header), [undefined, undefined, undefined])
  assert.is(access.log.counters.http.succeeded, 1)
  access.replace(access.users)
  assert.equal(refusals(login, ['get'], header), [undefined])
  assert.is(access.log.counters.http.succeeded, 2)
  assert.equal(refusals(login, ['get']), ['UNAUTHENTICATED'])
  assert.is(access.log.counters.http.anonymous, 0)
})

test('an old password ends also if the users change during a request', () => {
  const access = accessWith('user web on >old ~* +get')
  const login = loginOf(access, ELSEWHERE)
  assert.equal(refusals(login, ['get'], 'Bearer old'), [undefined])
  access.replace(accessWith('user web on >new ~* +get').users)
  assert.is(login.grant.cache.user.name, 'web')
  assert.equal(refusals(login, ['get'], 'Bearer old'), ['UNAUTHENTICATED'])
})

test('requests without a login are counted, so that operators know when they can require one', () => {
  const access = accessWith('user default on nopass ~* +get\nuser web on >password ~* +get')
  const login = loginOf(access, ELSEWHERE)
  refusals(login, ['get', 'get'])
  refusals(login, ['get'], 'Bearer password')
  assert.is(access.log.counters.http.anonymous, 2)
})

test('many failed logins are answered late', () => {
  const clock = new FakeClock()
  const login = loginOf(accessWith('user web on >password ~* +get', clock), ELSEWHERE, clock)
  const errors: (CacheError | null)[] = []
  for (let i = 0; i < 12; i++) login.login('web', Buffer.from('wrong'), (error) => errors.push(error))
  assert.is(errors.length, 10)
  clock.advance(2000)
  assert.is(errors.length, 12)
  assert.ok(errors.every((error) => error?.code === 'UNAUTHENTICATED'))
})

test.run()
