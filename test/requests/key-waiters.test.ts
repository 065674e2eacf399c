import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SystemClock } from '../../src/lib/clock.ts'
import { EventCode, keyEvent } from '../../src/model/key-event.ts'
import { type Attempt, KeyWaiters } from '../../src/requests/key-waiters.ts'

const test = suite('requests/key-waiters')

const KEY = Buffer.from('queue')

/** Clients that wait for elements of a list. */
class Workers {
  elements = 0
  readonly served: string[] = []
  observed = 0
  readonly waiters = new KeyWaiters(
    {
      observe: (_listener, ready) => {
        this.observed++
        ready()
        return () => this.observed--
      },
    },
    new SystemClock(),
    ({ cause }) => cause === 'set',
  )

  wait(
    name: string,
    keys: readonly Buffer[] = [KEY],
    attempt: () => Attempt = () => this.#take(name),
  ): () => Promise<boolean> {
    return this.waiters.wait({ database: 0, keys, attempt: async () => attempt() })
  }

  async push(count: number, key: Buffer = KEY): Promise<void> {
    this.elements += count
    this.waiters.changed(key.toString('latin1'), 0, keyEvent(EventCode.Set))
    await settled()
  }

  #take(name: string): Attempt {
    if (this.elements === 0) return 'nothing'
    this.elements--
    this.served.push(name)
    return 'done'
  }
}

/** What was due has happened. */
async function settled(): Promise<void> {
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve))
}

test('waiters are served in order of arrival, one for each element', async () => {
  const workers = new Workers()
  for (const name of ['a', 'b', 'c']) workers.wait(name)
  await settled()
  await workers.push(1)
  assert.equal(workers.served, ['a'])
  workers.wait('a')
  await workers.push(3)
  assert.equal(workers.served, ['a', 'b', 'c', 'a'])
  assert.is(workers.observed, 0, 'changes are not observed without waiters')
})

test('a client that comes after a change does not overtake those that wait', async () => {
  const workers = new Workers()
  workers.wait('first')
  await settled()
  const pushed = workers.push(1)
  workers.wait('second')
  await pushed
  assert.equal(workers.served, ['first'])
})

test('a request that something else would help does not stop the others', async () => {
  const workers = new Workers()
  workers.wait('other type', [KEY], () => 'unfit')
  workers.wait('a', [KEY, Buffer.from('more'), KEY])
  await settled()
  await workers.push(1, Buffer.from('more'))
  assert.equal(workers.served, ['a'])
})

test('a request that was ended is not tried again, and deletions help nobody', async () => {
  const workers = new Workers()
  const end = workers.wait('a')
  workers.wait('b')
  await settled()
  workers.elements = 1
  workers.waiters.changed(KEY.toString('latin1'), 0, keyEvent(EventCode.Delete))
  workers.waiters.changed(KEY.toString('latin1'), 1, keyEvent(EventCode.Set))
  await settled()
  assert.equal(workers.served, [])
  assert.is(await end(), false)
  await workers.push(0)
  assert.equal(workers.served, ['b'])
})

test('an attempt that is in progress when its request is ended can still succeed', async () => {
  const { waiters } = new Workers()
  let finish: (result: Attempt) => void = () => {}
  const end = waiters.wait({
    database: 0,
    keys: [KEY],
    attempt: () =>
      new Promise((resolve) => {
        finish = resolve
      }),
  })
  await settled()
  const ended = end()
  finish('done')
  assert.is(await ended, true)
})

test('an invalidation of its stream wakes a consumer, and other invalidations do not', async () => {
  const { waiters } = new Workers()
  let attempts = 0
  const attempt = async (): Promise<Attempt> => {
    attempts++
    return 'nothing'
  }
  waiters.wait({ database: 0, keys: [KEY], group: 'g', attempt })
  await settled()
  attempts = 0
  waiters.invalidated('other', 0)
  waiters.invalidated('que', 1)
  await settled()
  assert.is(attempts, 0)
  waiters.invalidated('que', 0)
  await settled()
  assert.is(attempts, 1)
})

test('one attempt covers all keys of a request, and a later change causes another', async () => {
  const workers = new Workers()
  const keys = ['a', 'b', 'c'].map((key) => Buffer.from(key))
  let attempts = 0
  workers.wait('many', keys, () => {
    attempts++
    return 'nothing'
  })
  await settled()
  assert.is(attempts, 1)
  await workers.push(0, keys[1])
  assert.is(attempts, 2)
})

test.run()
