/** The choice of the own address by the route to the other members. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { routedAddress } from '../../src/config/route.ts'

const test = suite('route')

const ADDRESSES = ['172.17.0.1', '10.0.0.1', 'fd00::1']
const ROUTES: Readonly<Record<string, readonly string[]>> = {
  '10.0.0.2': ['10.0.0.1'],
  'fd00::1': ['fd00::1'],
  'own-name': ['127.0.1.1'],
  members: ['fd00::1'],
}

function routed(seeds: Readonly<Record<string, string>>, dnsName: string | null = null): Promise<string | null> {
  const list = Object.entries(seeds).map(([name, host]) => ({ name, address: `${host}:7946` }))
  return routedAddress({ name: 'self', seeds: list, dnsName }, ADDRESSES, async (host) => ROUTES[host] ?? [])
}

test('the own seed comes first, then the first other seed with a route', async () => {
  assert.is(await routed({ other: '10.0.0.2', self: '[fd00::1]' }), 'fd00::1')
  assert.is(await routed({ absent: 'unknown', other: '10.0.0.2' }), '10.0.0.1')
})

test('a name that resolves to the loopback does not count', async () => {
  assert.is(await routed({ self: 'own-name', other: '10.0.0.2' }), '10.0.0.1')
  assert.is(await routed({ self: 'own-name' }), null)
})

test('the DNS name counts like a seed', async () => {
  assert.is(await routed({}, 'members'), 'fd00::1')
})

test('the kernel knows the route to an address of this machine', async () => {
  const seeds = [{ name: 'other', address: '127.0.0.1:7946' }]
  assert.is(await routedAddress({ name: 'self', seeds, dnsName: null }, ['10.0.0.1', '127.0.0.1']), '127.0.0.1')
})

test.run()
