import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseAddress } from '../../packages/client/src/address.ts'
import { type ClientOptions, readOptions } from '../../packages/client/src/options.ts'

const test = suite('client: options')

test('an address is a host with an optional port', () => {
  for (const [text, host, port, full] of [
    ['cache:7000', 'cache', 7000, 'cache:7000'],
    ['10.0.0.1', '10.0.0.1', 6379, '10.0.0.1:6379'],
    ['[::1]:7000', '::1', 7000, '[::1]:7000'],
    ['[fe80::1]', 'fe80::1', 6379, '[fe80::1]:6379'],
  ] as const) {
    assert.equal(parseAddress(text), { host, port, text: full })
  }
})

test('an invalid address is rejected', () => {
  for (const text of ['', ':6379', 'a:0', 'a:65536', 'a:x', '::1', 'a b', 'http://a:1', 'a:1:2', '[a]:1']) {
    assert.throws(() => parseAddress(text), /must be host:port/, text)
  }
})

test('missing options have defaults', () => {
  const settings = readOptions({ maxPending: 7 })
  assert.is(settings.maxPending, 7)
  assert.is(settings.requestTimeoutMs, 5000)
  assert.is(settings.addresses[0]?.text, '127.0.0.1:6379')
  assert.is(settings.ack, null)
})

test('TLS is on with the scheme or the option', () => {
  assert.is(readOptions({}).tls, null)
  const { addresses, tls } = readOptions({ addresses: ['rediss://a:1', 'rediss://b'] })
  assert.equal([addresses.map(({ text }) => text), tls], [['a:1', 'b:6379'], {}])
  assert.equal(readOptions({ addresses: ['rediss://a'], tls: { servername: 's' } }).tls, { servername: 's' })
})

test('an address can be a URL, and an error does not repeat its password', () => {
  const { addresses, tls } = readOptions({ addresses: ['redis://a:1', 'redis://b/', 'c'] })
  assert.equal([addresses.map(({ text }) => text), tls], [['a:1', 'b:6379', 'c:6379'], null])
  const full = readOptions({ addresses: ['redis://web:p%2F@ss@[::1]:7/3'] })
  assert.equal(
    [full.addresses[0]?.text, full.auth, full.database],
    ['[::1]:7', { username: 'web', password: 'p/@ss' }, 3],
  )
  assert.equal(readOptions({ addresses: ['rediss://:pw@a'] }).auth, { password: 'pw' })
  for (const url of ['redis://u:secret@a:x', 'rediss://a?password=secret', 'secret@a']) {
    for (const options of [{ addresses: [url] }, url as ClientOptions]) {
      assert.throws(
        () => readOptions(options),
        (error: Error) =>
          /valid address|have the form|options are an object/.test(error.message) && !error.message.includes('secret'),
      )
    }
  }
})

test('invalid numbers and contradictions are rejected with a message', () => {
  const wrong: readonly (readonly [ClientOptions, RegExp])[] = [
    [{ maxPending: 0 }, /maxPending is 0, but must be a whole number from 1 to/],
    [{ requestTimeoutMs: 1.5 }, /requestTimeoutMs is 1.5/],
    [{ maxStaleMs: Number.NaN }, /maxStaleMs is NaN/],
    [{ requestTimeoutMs: 2 ** 31 }, /requestTimeoutMs/],
    [{ addresses: [] }, /addresses must be a list of 1 to/],
    [{ addresses: 'here:6379' as unknown as string[] }, /addresses must be a list of 1 to/],
    [{ address: 'here:6379' } as ClientOptions, /unknown option `address`/],
    ['here:6379' as ClientOptions, /options are an object, not a string/],
    [{ addresses: [undefined as never] }, /addresses must be a list of 1 to/],
    [{ addresses: ['redis://a/1', 'b'] }, /the same user, password and database/],
    [{ addresses: ['a/1'] }, /is not a valid address/],
    [{ auth: { user: 'web', password: 'p' } as never }, /unknown option `user`/],
    [{ auth: { password: undefined as never } }, /auth.password must be a string/],
    [{ addresses: ['nowhere:'] }, /`nowhere:` is not a valid address/],
    [{ addresses: ['rediss://a', 'b'] }, /either all addresses begin with rediss:\/\/, or none/],
    [{ near: ['a', 'ab'] }, /none of which begins with another/],
    [{ near: [''] }, /prefixes/],
    [{ near: ['a'], maxStaleMs: 5 }, /near and maxStaleMs are mutually exclusive/],
    [{ ack: 'some' as 'all' }, /ack is some, but must be one of local, replica, all/],
  ]
  for (const [options, message] of wrong) assert.throws(() => readOptions(options), message)
})

test.run()
