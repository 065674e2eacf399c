import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { executeMany, readsOf } from '../../src/cache/many-operations.ts'
import { CacheCluster } from './cache-cluster.ts'

const test = suite('many operations')

test('long lists share the limit for unanswered operations, and all of them end', () => {
  const cluster = new CacheCluster(['a', 'b'])
  cluster.owners.fill('b')
  cluster.settle()
  const cache = cluster.cache('a')
  const keys = Array.from({ length: 1000 }, (_, i) => Buffer.from(`key-${i}`))
  const errors: unknown[] = []
  const ignore = (): void => {}
  for (let i = 0; i < 8; i++) executeMany(cache, cluster.clock, readsOf(keys, 0), ignore, (error) => errors.push(error))
  assert.is(cluster.caches.get('a')?.stats().getsTotal, 500 + 7 * 32)
  cluster.clock.advance(1000)
  assert.equal([errors, cache.isCongested], [Array(8).fill(null), false])
})

test.run()
