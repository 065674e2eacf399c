/** The order and the number of transmissions of updates. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Dissemination, retransmitLimit } from '../../../src/membership/gossip/dissemination.ts'

const test = suite('dissemination')

const texts = (taken: Buffer[]): string[] => taken.map(String)
const ALL = 10_000

for (const [members, limit] of [
  [1, 4],
  [9, 4],
  [10, 8],
  [99, 8],
  [100, 12],
] as const) {
  test(`with ${members} members, an update is sent ${limit} times`, () => assert.is(retransmitLimit(members), limit))
}

test('new updates are sent first, then those with the fewest transmissions', () => {
  const update = new Dissemination()
  update.put('a', Buffer.from('a1'))
  update.put('b', Buffer.from('b1'))
  assert.equal(texts(update.take(ALL, 1, 4)), ['b1'])
  assert.equal(texts(update.take(ALL, 1, 4)), ['a1'])
  update.put('c', Buffer.from('c1'))
  assert.equal(texts(update.take(ALL, 9, 4)), ['c1', 'b1', 'a1'])
})

test('a newer update about a member replaces the older one, and starts again', () => {
  const update = new Dissemination()
  update.put('a', Buffer.from('a1'))
  update.take(ALL, 9, 2)
  update.put('a', Buffer.from('a2'))
  assert.is(update.size, 1)
  assert.equal(texts(update.take(ALL, 9, 2)), ['a2'])
  assert.equal(texts(update.take(ALL, 9, 2)), ['a2'])
  assert.not(update.has('a'))
  assert.equal(update.take(ALL, 9, 2), [])
})

test('an update that does not fit waits without being counted, and smaller ones are sent', () => {
  const update = new Dissemination()
  update.put('small', Buffer.alloc(10))
  update.put('large', Buffer.alloc(100))
  assert.equal(
    update.take(50, 9, 1).map((message) => message.length),
    [10],
  )
  assert.equal(
    update.take(100, 9, 1).map((message) => message.length),
    [100],
  )
  assert.is(update.size, 0)
})

test.run()
