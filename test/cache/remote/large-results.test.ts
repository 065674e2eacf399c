/** Results that exist only after a write reach the member that has forwarded the request. */
import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Flag, Op } from '../../../src/cache/operation.ts'
import { type ResponseRoom, UNKNOWN_BYTES } from '../../../src/cache/response-room.ts'
import { ListCommand, writeString } from '../../../src/collections/index.ts'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import { ask, getOf, operationOf, setOf } from '../../support/operations.ts'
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

/** A room that has nothing until `grant`. It stays that way for further results. */
function emptyRoom(): ResponseRoom & { readonly asked: number[]; grant(): void } {
  const asked: number[] = []
  const waiting: ((error: null) => void)[] = []
  return {
    asked,
    account: {},
    isWaiting: false,
    take: (bytes) => bytes === UNKNOWN_BYTES && asked.length === 0,
    wait: (bytes, done) => {
      asked.push(bytes)
      waiting.push(done)
    },
    grant: () => waiting.shift()?.(null),
    collected: () => {},
    release: () => {},
  }
}

test('a forwarded write waits for room for its result, and later ones on its key wait behind it', () => {
  const cluster = new CacheCluster(['a', 'b'], {}, MIB)
  const primary = cluster.cache(cluster.ownerOf('k').name)
  const other = cluster.cache(cluster.ownerOf('k').name === 'a' ? 'b' : 'a')
  ask(primary, setOf('k', 'v'.repeat(100_000)))
  cluster.clock.advance(100)
  const room = emptyRoom()
  const told: string[] = []
  const take = operationOf(Op.Delete, 'k', '', { flags: Flag.WantOld })
  const set = setOf('k', 'new')
  for (const operation of [take, set]) {
    operation.setRoom(room)
    operation.batch = take.batch
    other.execute(operation, (error, outcome) => told.push(error?.code ?? String(outcome?.entry?.valueBytes().length)))
  }
  const lengthAtPrimary = (): number => {
    let length = -1
    primary.execute(getOf('k'), (_, outcome) => {
      length = outcome?.length ?? -1
    })
    return length
  }
  // Longer than any deadline.
  cluster.clock.advance(60_000)
  assert.equal([room.asked, told, lengthAtPrimary()], [[100_000], [], 100_000])
  room.grant()
  cluster.clock.advance(100)
  assert.equal([told, lengthAtPrimary()], [['100000', 'undefined'], 3])
})

test('a primary returns functions unexecuted while a window of large results is on its way', () => {
  const cluster = new CacheCluster(['a', 'b'])
  let executed = 0
  cluster.cache(cluster.ownerOf('k').name).handleAtomic(() => Buffer.alloc(3 * MIB, ++executed))
  const rooms = Array.from({ length: 4 }, emptyRoom)
  const told: string[] = []
  for (const room of rooms)
    cluster.cache(cluster.ownerOf('k').name === 'a' ? 'b' : 'a').atomically({
      ...{ keys: [Buffer.from('k')], stores: false, ack: AckMode.Local, requester: null, origin: '', room },
      run: () => {},
      encode: () => Buffer.of(),
      onResult: () => {},
      done: (error) => told.push(error?.code ?? 'done'),
    })
  cluster.clock.advance(100)
  assert.is(executed, 2)
  for (const room of rooms) room.grant()
  cluster.clock.advance(100)
  assert.equal([executed, told], [4, ['done', 'done', 'done', 'done']])
})

test.run()
