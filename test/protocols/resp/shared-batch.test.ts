/** All connections parse their commands into one batch object. */
import { suite } from 'uvu'
import { localCache } from '../../support/local-cache.ts'
import { until } from '../../support/until.ts'
import { bulks, HeldCache, serversOf } from './harness.ts'

const test = suite('protocols/resp/shared batch')
const start = serversOf(test)

test('a connection in the middle of a command does not execute the last batch of another one', async () => {
  const held = new HeldCache(localCache().cache, (key) => key === 'slow')
  const { client } = await start({ cache: held.cache })
  const [one, other] = [await client(), await client()]
  const echo = bulks('ECHO', 'value')
  one.send(bulks('PING') + echo.slice(0, -4))
  await one.expect('+PONG\r\n')
  // The second command waits for the first, and stays in the batch.
  other.send(bulks('GET', 'slow') + bulks('GET', 'slow'))
  await until(() => held.held.length === 1, 'the first read')
  one.send(echo.slice(-4))
  await one.expect('$5\r\nvalue\r\n')
  held.release('slow')
  await until(() => held.held.length === 1, 'the second read')
  held.release('slow')
  await other.expect('$-1\r\n$-1\r\n')
})

test.run()
