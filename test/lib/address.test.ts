/** Parsing and formatting of `host:port`. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { formatAddress, isLoopback, parseAddress } from '../../src/lib/address.ts'

const test = suite('address')

for (const [address, host, port] of [
  ['10.0.0.1:7946', '10.0.0.1', 7946],
  ['[fd00::1]:7946', 'fd00::1', 7946],
  ['jackdaw-0.jackdaw:1', 'jackdaw-0.jackdaw', 1],
] as const) {
  test(`${address} is parsed and formatted again`, () => {
    assert.equal(parseAddress(address), { host, port })
    assert.is(formatAddress(host, port), address)
  })
}

for (const address of [
  '',
  ':1',
  'host',
  'host:',
  'host:0',
  'host:65536',
  'host:1x',
  'host:-1',
  'fd00::1:7946',
  '[]:1',
  'host:123456',
]) {
  test(`'${address}' is not a valid address`, () => assert.is(parseAddress(address), null))
}

test('loopback addresses are this machine, names that look like them are not', () => {
  for (const host of ['localhost', '127.0.0.1', '127.8.0.1', '::1']) assert.ok(isLoopback(host), host)
  for (const host of ['127.example.com', '10.0.0.1', 'fd00::1', '']) assert.not(isLoopback(host), host)
})

test.run()
