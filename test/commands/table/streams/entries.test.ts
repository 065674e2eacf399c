/** What streams do differently from Redis. `stream-differential.test.ts` has the rest. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Speaker } from '../speaker.ts'

const test = suite('commands/table/streams/entries')

test('an approximate trim is exact, up to its limit', () => {
  const speaker = new Speaker()
  for (let id = 1; id <= 9; id++) speaker.say('XADD', 's', id, 'a', 'b')
  assert.is(speaker.say('XTRIM', 's', 'MAXLEN', '~', 2, 'LIMIT', 3), ':3\r\n')
  assert.is(speaker.say('XTRIM', 's', 'MINID', '~', 8), ':4\r\n')
})

test('an entry that would bring a stream over 48 MiB is refused with this limit, and leaves no ID behind', () => {
  const speaker = new Speaker({ maxMemoryBytes: 256 * 2 ** 20, limits: { maxKeyBytes: 1024, maxValueBytes: 2 ** 25 } })
  const value = 'x'.repeat(25 * 2 ** 20)
  speaker.say('XADD', 's', 1, 'a', value)
  assert.is(speaker.say('XADD', 's', 2, 'a', value), '-ERR The collection would be over the limit of 48 MiB.\r\n')
  assert.is(speaker.say('XADD', 's', 2, 'a', 'b'), '$3\r\n2-0\r\n')
})

test('XREAD stops reading at the limit of a result, however often it names a stream', () => {
  const speaker = new Speaker()
  speaker.say('XADD', 's', 1, 'a', 'x'.repeat(1_000_000))
  assert.throws(() => speaker.say('XREAD', 'STREAMS', ...Array(60).fill('s'), ...Array(60).fill(0)), /too large/)
})

test.run()
