import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readSlotMap, slotOf } from '../../packages/client/src/slot-map.ts'
import { slotOf as slotOfServer } from '../../src/model/slot.ts'

const test = suite('client: slot map')

test('the client and the server compute the same slot for a key', () => {
  const keys = [
    '',
    'foo',
    'grün',
    '{user1}:name',
    '{}x',
    'a{b',
    'a}b{c}d',
    '{{a}}',
    '{a}{b}',
    ...Array.from({ length: 500 }, (_, i) => `key-${i}`),
  ]
  for (const key of keys) {
    assert.is(slotOf(key), slotOfServer(Buffer.from(key)), key)
    assert.is(slotOf(Buffer.from(key)), slotOf(key), key)
  }
})

test('a key belongs to the member at the index of its slot, or to none', () => {
  const owners = Buffer.alloc(16_384)
  owners[slotOf('a')] = 1
  owners[slotOf('b')] = 2
  const member = (name: string, health: string) => [Buffer.from(name), Buffer.from('::1'), 6380, Buffer.from(health)]
  const map = readSlotMap([owners, [member('first', 'online'), member('second', 'failed')]])
  assert.equal(map?.ownerOf('a'), {
    runId: 'first',
    address: { host: '::1', port: 6380, text: '[::1]:6380' },
    online: true,
  })
  assert.is(map?.ownerOf('b')?.online, false)
  assert.is(map?.ownerOf('c'), undefined)
  assert.is(readSlotMap([owners, [member('alone', 'online')]]), null)
})

test.run()
