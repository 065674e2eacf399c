import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SingleFlight, untilAborted } from '../../packages/client/src/single-flight.ts'

const test = suite('client: single flight')

test('concurrent callers share one fetch, and the next caller starts a new one', async () => {
  const flights = new SingleFlight<number>()
  let fetched = 0
  const fetch = async (): Promise<number> => ++fetched
  assert.equal(
    await Promise.all([flights.fly('a', fetch), flights.fly('a', fetch), flights.fly('b', fetch)]),
    [1, 1, 2],
  )
  assert.is(await flights.fly('a', fetch), 3)
})

test('an error goes to all waiting callers, and is not cached', async () => {
  const flights = new SingleFlight<number>()
  const failing = [1, 2].map(() => flights.fly('a', () => Promise.reject(new Error('no'))))
  for (const { status } of await Promise.allSettled(failing)) assert.is(status, 'rejected')
  assert.is(await flights.fly('a', async () => 4), 4)
})

test('after a write of the key, the next caller starts a new fetch, and the old one does not affect it', async () => {
  const flights = new SingleFlight<string>()
  const [old, fresh] = [Promise.withResolvers<string>(), Promise.withResolvers<string>()]
  const signals: AbortSignal[] = []
  const fetching = (source: Promise<string>) => (written: AbortSignal) => {
    signals.push(written)
    return source
  }
  const before = flights.fly('a', fetching(old.promise))
  flights.end('b')
  assert.is(signals[0]?.aborted, false)
  flights.end('a')
  assert.is(signals[0]?.aborted, true)
  const after = flights.fly('a', fetching(fresh.promise))
  old.resolve('old')
  assert.is(await before, 'old')
  const joined = flights.fly('a', fetching(old.promise))
  fresh.resolve('new')
  assert.equal(await Promise.all([after, joined]), ['new', 'new'])
  assert.equal([signals.length, flights.size], [2, 0])
})

test('a caller that aborts does not affect the others', async () => {
  const { promise, resolve } = Promise.withResolvers<number>()
  const controller = new AbortController()
  const leaving = untilAborted(promise, controller.signal)
  const staying = untilAborted(promise, new AbortController().signal)
  controller.abort(new Error('enough'))
  const error = await leaving.catch((caught: Error) => caught)
  assert.is((error as Error).name, 'AbortError')
  assert.is(((error as Error).cause as Error).message, 'enough')
  resolve(5)
  assert.is(await staying, 5)
  assert.is(
    ((await untilAborted(promise, controller.signal).catch((caught: Error) => caught)) as Error).name,
    'AbortError',
  )
})

test.run()
