import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Flag, OperationBatch } from '../../../src/cache/operation.ts'
import { readCommandBatch } from '../../../src/cache/remote/batch-messages.ts'
import { writeOperation } from '../../../src/cache/remote/operation-messages.ts'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { httpServer } from '../../protocols/http/harness.ts'
import { getOf } from '../../support/operations.ts'
import { until } from '../../support/until.ts'
import { CacheCluster } from '../cache-cluster.ts'

const test = suite('batch messages')

test('a read that accepts any type takes the fast path, and one with another flag does not', () => {
  const writer = new ByteWriter()
  for (const flags of [0, Flag.AnyType, Flag.AnyType | Flag.NoValue])
    writeOperation(writer.u16(slotOf(Buffer.from('k'))), getOf('k', { flags }))
  assert.is(readCommandBatch(writer.view(), 0, 3, new OperationBatch()), 2)
})

test('a forwarded HTTP GET takes the fast path at its primary', async () => {
  const all = new CacheCluster(['a', 'b'])
  all.owners.fill('b')
  all.settle()
  all.put(['k'])
  const server = httpServer({ cache: all.cache('a') })
  try {
    const port = await server.listen('127.0.0.1', 0)
    const responses = ['/get/k', '/v1/k', '/keys/k'].map((path) => fetch(`http://127.0.0.1:${port}${path}`))
    await until(() => {
      all.clock.advance(10)
      return all.caches.get('a')?.stats().getsTotal === 3
    }, 'the reads to end')
    for (const response of await Promise.all(responses)) assert.match(await response.text(), 'value of k')
    // Of the requests of other members, only those on the fast path are counted here.
    assert.is(all.caches.get('b')?.requestsTotal, 3)
  } finally {
    await server.close(0)
  }
})

test.run()
