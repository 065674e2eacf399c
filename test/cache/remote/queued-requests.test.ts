/**
 * When a fence ends or a member takes over a slot, the cache is told a turn later. A request that
 * arrives in between must not overtake the queued ones, whichever way it takes.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cache } from '../../../src/cache/cache.ts'
import { AckMode } from '../../../src/cache/operation.ts'
import { argumentsOf } from '../../../src/commands/arguments.ts'
import { KeyBatch } from '../../../src/commands/execute/key-batch.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { ask, askTransaction, getOf, setOf } from '../../support/operations.ts'
import { CacheCluster } from '../cache-cluster.ts'

const test = suite('queued requests')

const KEY = Buffer.from('k')

/** `a` has queued a write of the key, and may execute its slot from now on. */
function justAvailable(): CacheCluster {
  const all = new CacheCluster(['a', 'b'])
  all.owners.fill('a')
  all.settle()
  all.member('a').routes.set(slotOf(KEY), null)
  ask(all.cache('a'), setOf('k', 'old'))
  all.member('a').routes.set(slotOf(KEY), 'here')
  return all
}

const WAYS: Record<string, (cache: Cache) => void> = {
  'an operation': (cache) => ask(cache, setOf('k', 'new')),
  'a transaction': (cache) => askTransaction(cache, [setOf('k', 'new'), getOf('k')]),
  'a transaction over several slots': (cache) => askTransaction(cache, [setOf('k', 'new'), getOf('other')]),
  'a script': (cache) =>
    cache.atomically({
      keys: [KEY],
      stores: true,
      ack: AckMode.Local,
      requester: null,
      origin: '',
      run: (execute) => void execute(setOf('k', 'new')),
      encode: () => Buffer.of(),
      onResult: () => {},
      done: () => {},
    }),
}

for (const [way, write] of Object.entries(WAYS)) {
  test(`${way} is executed after the queued write, also if it is forwarded`, () => {
    for (const name of ['a', 'b']) {
      const all = justAvailable()
      all.cache('a').handleAtomic((request, _keys, execute) => {
        execute(setOf('k', 'new'))
        return request
      })
      write(all.cache(name))
      all.clock.advance(100)
      assert.is(ask(all.cache('a'), getOf('k')).told?.entry?.value, 'new', `through ${name}`)
    }
  })
}

test('a batch stops at the slot with the queue', () => {
  const cache = justAvailable().cache('a')
  const executed = (access: 'get' | 'set', line: string): number =>
    new KeyBatch().execute(cache, argumentsOf(line.split(' ').map((word) => Buffer.from(word))), access, 2, 0)
  assert.equal([executed('get', 'MGET other k'), executed('set', 'MSET other 1 k new')], [1, 0])
})

test.run()
