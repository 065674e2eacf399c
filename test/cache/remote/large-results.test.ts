/** Results that exist only after a write reach the member that has forwarded the request. */
import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Op } from '../../../src/cache/operation.ts'
import { ListCommand, writeString } from '../../../src/collections/index.ts'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import { operationOf } from '../../support/operations.ts'
import { CacheCluster } from '../cache-cluster.ts'
import { MIB, trio } from '../trio.ts'

const test = suite('large results')

test('a forwarded transaction returns all items of a large collection that it pops', () => {
  const { a, b, clock } = trio({ maxMemoryBytes: 256 * MIB })
  const push = new ByteWriter().u8(ListCommand.PushRight)
  for (let i = 0; i < 40; i++) writeString(push, Buffer.alloc(MIB))
  b.transact([operationOf(Op.WriteCollection, 'k', push.view())])
  const pop = new ByteWriter().u8(ListCommand.PopLeft)
  writeString(pop, Buffer.from('100'))
  const asked = a.transact([operationOf(Op.WriteCollection, 'k', pop.view())])
  clock.advance(100)
  assert.is(asked.state, 'done')
  assert.ok((asked.told.get(0)?.entry?.value.length ?? 0) > 40 * MIB)
})

test('a forwarded function returns a result of the size of the largest collection', () => {
  const cluster = new CacheCluster(['a', 'b'])
  cluster.cache(cluster.ownerOf('k').name).handleAtomic(() => Buffer.alloc(48 * MIB))
  const told: unknown[] = []
  cluster.cache(cluster.ownerOf('k').name === 'a' ? 'b' : 'a').atomically({
    keys: [Buffer.from('k')],
    stores: false,
    ack: AckMode.Local,
    requester: null,
    origin: '',
    run: () => {},
    encode: () => Buffer.of(),
    onResult: ({ length }) => told.push(length),
    done: (error) => told.push(error?.code ?? 'done'),
  })
  cluster.clock.advance(100)
  assert.equal(told, [48 * MIB, 'done'])
})

test.run()
